//! What programs hold. The home holds the same handles for the contracts of other nodes.
//!
//! | file | content |
//! |---|---|
//! | `leased` | what streams and sinks have in common |
//! | `stream`, `sink` | reading and writing one object |
//! | `contract` | the four contracts, which yield streams or sinks |
//! | `till_next` | a future for each item of a stream |

pub(super) mod contract;
pub(super) mod leased;
pub(super) mod sink;
pub(super) mod stream;
pub(super) mod till_next;
