//! Messages as the bytes of a stream. A codec works on two buffers, and knows no connection.
//!
//! In reading order: `buffer` has the bytes, `codec` the trait, `prefixed` the mapping of TCP, TLS and IPC,
//! `upgrade` the handshake of WebSocket, and `websocket` its frames.

mod buffer;
mod codec;
mod prefixed;
mod upgrade;
mod websocket;

pub use buffer::{Input, Output};
pub use codec::Codec;
pub use prefixed::Prefixed;
pub use websocket::WebSocket;
