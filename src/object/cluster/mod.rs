//! Objects across nodes. One node is the *home*: it knows all contracts, elects, and relays the states.
//!
//! ```text
//!   exposer's node               home                                observer's node
//!   sink ─▶ Uplink ══ stream ═▶ Session ─▶ cell ─▶ Session ══ stream ═▶ Uplink ─▶ cell ─▶ streams
//! ```
//!
//! The home holds ordinary contracts, streams and sinks for the other nodes. So there is one election and one
//! conflation, with or without a cluster. Only `network` has I/O.
//!
//! | file | content |
//! |---|---|
//! | `wire` | the frames |
//! | `delta` | a state as its difference from the one before |
//! | `agenda` | what a link has to send, in turn |
//! | `transfer` | states over a link: whole or as differences, large ones apart |
//! | `hold` | an object that stays while the home changes |
//! | `session` | the home's side of a link |
//! | `uplink` | a member's side |
//! | `site` | one node: its links, and the choice of the home |
//! | `network` | a site on the connections of a node |

mod agenda;
mod delta;
mod hold;
mod network;
mod session;
mod site;
mod transfer;
mod uplink;
mod wire;

pub(super) use network::Network;
pub use site::{Site, Transmit};
pub use wire::{HomeOffer, Violation};
