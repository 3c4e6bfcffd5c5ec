//! Objects across nodes. One node is the *home*: it knows all contracts, elects, and relays the states.
//!
//! Each other node has a [link](super::link) to the home.
//!
//! | file | content |
//! |---|---|
//! | `site` | one node, without I/O: its links, and the choice of the home |
//! | `network` | a site on the connections of a node |

mod network;
mod site;

pub(super) use network::Network;
pub use site::{Site, Transmit};
