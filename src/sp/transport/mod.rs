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
//! | `framed` | a pipe over any byte stream |
//! | `trust`, `tls` | certificates; an encrypted stream |
//! | `address`, `tcp` | `tcp://`, `tls+tcp://`, `ws://`, `wss://` |
//! | `ipc`, `inproc` | `ipc://`, `inproc://` |

mod address;
mod framed;
mod inproc;
mod ipc;
mod tcp;
mod tls;
mod traits;
mod trust;

pub use super::mailbox::Watcher;
pub use framed::{Framed, Stream};
pub use inproc::Inproc;
pub use ipc::Ipc;
pub use tcp::Tcp;
pub use traits::{Connector, Incoming, Pipe, Setup, Transport};
pub use trust::Tls;
