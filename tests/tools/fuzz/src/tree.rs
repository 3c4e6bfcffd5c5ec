//! The links of a tree of exchanges, fed with any bytes at any moment of a conversation.

#![no_main]

#[path = "../../../tree/decoding.rs"]
#[allow(dead_code, reason = "the tests need more of it")]
mod decoding;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| decoding::check_bytes(bytes));
