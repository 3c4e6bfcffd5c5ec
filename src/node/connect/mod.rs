//! Opening and accepting connections, and the handshake on each of them.
//!
//! A node dials the addresses that it was given, for ever, and each member of the cluster to which it has no
//! connection. It dials again when a connection breaks. [`peers`](super::peers) has the rule for two nodes that dial
//! each other at once.
//!
//! | file | content |
//! |---|---|
//! | `lookup` | addresses as users write them, and host names |
//! | `introduction` | what extends the first frames |
//! | `serve` | the answers to what comes over a connection |
//! | `dial`, `accept` | the two sides of a handshake |
//! | `join` | the addresses that the node was given |
//! | `reach` | a wait until all nodes are reached |

mod accept;
mod dial;
mod introduction;
mod join;
mod lookup;
mod reach;
mod serve;

pub(super) use accept::accept;
pub(super) use dial::{dial_members, review};
pub(super) use join::{advertise, join, join_neighbour};
pub(super) use lookup::{Host, Resolver};
pub use reach::Unreached;
pub(super) use reach::{ask_for_subscriptions, release_publishers, wait_for_all};
pub(super) use serve::ask_for_stats;
