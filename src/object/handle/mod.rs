//! What programs hold. The home holds the same handles for the contracts of other nodes.
//!
//! | file | content |
//! |---|---|
//! | `leased` | what streams and sinks have in common |
//! | `wait` | the wait of a thread |
//! | `stream`, `sink` | reading and writing one object |
//! | `contract` | the four contracts, which yield streams or sinks |
//! | `question` | the wait for the answers of the home |
//! | `read` | one live state, in one call |
//! | `till_next` | a future for each item of a stream |

pub(super) mod contract;
pub(super) mod leased;
pub(super) mod question;
pub(super) mod read;
pub(super) mod sink;
pub(super) mod stream;
pub(super) mod till_next;
mod wait;
