//! The scalability protocols: sockets, their machines and codecs, and `mainspring cat` against the real tools.

#![cfg(all(unix, not(loom)))]

mod bad_input;
#[cfg(feature = "cli")]
mod cat;
mod decoding;
mod devices;
#[cfg(feature = "cli")]
mod interop;
mod machines;
#[cfg(feature = "cli")]
mod process;
mod protocols;
mod sockets;
mod support;
mod transports;
mod wire;

// `decoding` is also a part of the fuzzer, which has a module of this name.
use mainspring::sp;
