//! The decoder of a stream's messages, and the assembly of their pieces, fed with any bytes.

#![no_main]

#[path = "../../../standby/decoding.rs"]
mod decoding;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    decoding::check_bytes(bytes);
});
