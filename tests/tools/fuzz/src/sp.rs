//! The frames and the protocol headers of the scalability protocols, fed with any bytes.

#![no_main]

#[path = "../../../sp/decoding.rs"]
mod decoding;

// What the wire imports.
#[path = "../../../../src/base"]
mod base {
    pub mod http;
    pub mod origin;
}

/// The parts without I/O. The feature `net` would add QUIC and TLS to the build of every fuzzer.
#[path = "../../../../src/sp"]
#[allow(dead_code, unused_imports, reason = "the fuzzer only reads")]
mod sp {
    mod error;
    mod message;
    mod options;
    pub mod protocol;
    pub mod wire;

    pub use error::Fault;
    pub use message::PipeId;
}

// What a message imports.
use mainspring::Seq;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let [mode, bytes @ ..] = bytes {
        decoding::check_frames(*mode, bytes);
        decoding::check_headers(bytes);
    }
});
