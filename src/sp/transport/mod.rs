//! The transports: connections that move frames.
//!
//! A [`Transport`] turns an address into a [`Connector`], which makes [`Pipe`]s. The socket decides when to connect
//! again, and enforces the timeouts.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | `traits` | what a transport implements |
//! | `system`, `stream` | calls that the standard library lacks; a byte stream |
//! | `drain`, `framed` | a connection after the end of its pipe; a pipe over any byte stream |
//! | `trust`, `tls` | the settings of TLS; an encrypted stream |
//! | `address`, `tcp` | `tcp://`, `tls+tcp://`, `ws://`, `wss://` |
//! | `ipc`, `inproc` | `ipc://`, `inproc://` |

mod address;
mod drain;
mod framed;
mod inproc;
mod ipc;
mod stream;
mod system;
mod tcp;
mod tls;
mod traits;
mod trust;

pub use super::mailbox::Watcher;
pub(super) use address::Family;
pub use framed::Framed;
pub use inproc::Inproc;
pub use ipc::Ipc;
pub use stream::Stream;
pub use tcp::Tcp;
pub use traits::{Connector, Incoming, Pipe, Setup, Transport};
pub use trust::Tls;
