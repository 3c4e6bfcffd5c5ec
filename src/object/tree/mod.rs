//! Trees of exchanges. A *client* has one *upstream*, to whose *listener* it connects. The root elects.
//!
//! ```text
//!   leaf                     router                                 root
//!   ClientLink ══ bytes ══ ListenerLink ─▶ table ─▶ ClientLink ══ ListenerLink ─▶ table
//! ```
//!
//! Both ends run the [link](super::link) of a cluster, without its choice of a home. A listener holds the contracts of
//! its clients as its own, so it passes them on if it has an upstream or a home itself.
//!
//! A listener takes nothing from a client but contracts within its rights, and states for the sinks that it was
//! granted. It keeps nothing of a client beyond one connection. Only `websocket` has I/O.
//!
//! | file | content |
//! |---|---|
//! | `reason` | why a connection ends |
//! | `rights` | what a client may observe and expose |
//! | `handshake` | the first message in each direction |
//! | `pieces` | frames and large states in one stream of bytes |
//! | `listener_link` | the listener's end of one connection |
//! | `client_link` | a client's end of one connection after the other |
//! | `websocket` | listeners and connectors on tokio |

mod client_link;
mod handshake;
mod listener_link;
mod pieces;
mod reason;
mod rights;
#[cfg(feature = "websocket")]
#[clippy::msrv = "1.100"]
pub(super) mod websocket;

pub use client_link::ClientLink;
pub use handshake::Hello;
pub use listener_link::ListenerLink;
pub use reason::CloseReason;
pub use rights::Rights;
