//! The reader of a journal's segments, its check and its recovery, fed with any blocks.

#![no_main]

#[path = "../../../journal/decoding.rs"]
mod decoding;
#[path = "../../../journal/disk.rs"]
#[allow(dead_code, reason = "no call of the disk fails here")]
mod disk;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    decoding::check_bytes(bytes);
});
