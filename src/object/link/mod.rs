//! The link between two exchanges, without I/O. The upper one holds the contracts of the lower one.
//!
//! ```text
//!   exposer's node               home                                observer's node
//!   sink ─▶ Uplink ══ stream ═▶ Session ─▶ cell ─▶ Session ══ stream ═▶ Uplink ─▶ cell ─▶ streams
//! ```
//!
//! A session holds ordinary contracts, streams and sinks. So there is one election and one conflation, in a process,
//! in a cluster and in a tree. This folder says *home* and *member* for the two ends. In a tree they are the listener
//! and its client.
//!
//! | file | content |
//! |---|---|
//! | `wire` | the frames |
//! | `codes` | the numbers of the public enums in them |
//! | `delta` | a state as its difference from the one before |
//! | `agenda` | what a link has to send, in turn |
//! | `transfer` | states over a link: whole or as differences, large ones apart |
//! | `hold` | an object that stays while the home changes |
//! | `session` | the home's side of a link |
//! | `uplink` | a member's side |

pub(super) mod agenda;
mod codes;
mod delta;
pub(super) mod hold;
pub(super) mod session;
pub(super) mod transfer;
pub(super) mod uplink;
pub(super) mod wire;
