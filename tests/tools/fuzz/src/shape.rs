//! The decoder of `journal cat --decode`, fed with any shape and any message.

#![no_main]

#[path = "../../../journal/any_shape.rs"]
mod any_shape;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    any_shape::check_bytes(bytes).ok();
});
