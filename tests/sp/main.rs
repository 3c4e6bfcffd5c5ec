//! The scalability protocols: sockets, their machines and codecs, and `mainspring cat` against the real tools.

#![cfg(all(unix, not(loom)))]

mod bad_input;
#[cfg(feature = "cli")]
mod cat;
mod decoding;
#[path = "../support/descriptors.rs"]
mod descriptors;
mod devices;
mod ends;
#[cfg(feature = "cli")]
mod interop;
mod lingers;
mod machines;
#[cfg(feature = "cli")]
mod process;
mod protocols;
mod replies;
#[path = "../support/skipped.rs"]
mod skipped;
mod sockets;
mod support;
mod tls;
mod transports;
mod wakes;
mod websocket;
mod wire;

// `decoding` is also a part of the fuzzer, which has a module of this name.
use mainspring::sp;
