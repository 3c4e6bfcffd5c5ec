//! The decoders of typed messages, fed with any bytes: `decoding` checks the values, and this file the memory.

#![no_main]

/// The codecs alone. The feature `net` would add QUIC and TLS to the build of every fuzzer.
#[path = "../../../../src/node"]
mod node {
    #[allow(dead_code, unused_imports, reason = "the fuzzer has no topics")]
    mod codec;
    #[path = "codec/decoding.rs"]
    pub mod decoding;
}

// What the codecs import.
#[path = "../../../../src/codec/mod.rs"]
#[allow(dead_code, unused_imports, reason = "the fuzzer names no codec")]
#[allow(unexpected_cfgs, reason = "it has none of the library's features")]
mod codec;
#[path = "../../../../src/base"]
#[allow(dead_code, reason = "the links need more of it")]
mod base {
    pub mod varint;
}

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The memory that any input may take. It is less than the 1 MiB that serde reserves for a length that it believes.
const BASE_BYTES: usize = 256 << 10;
/// The memory that each byte may add. Three bytes can make a node of a `BTreeMap`, and the check holds copies.
const BYTES_PER_BYTE: usize = 2 << 10;

static IN_USE: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: each call is passed on to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        PEAK.fetch_max(IN_USE.fetch_add(layout.size(), Relaxed) + layout.size(), Relaxed);
        // SAFETY: the caller keeps the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        IN_USE.fetch_sub(layout.size(), Relaxed);
        // SAFETY: the caller keeps the same contract.
        unsafe { System.dealloc(memory, layout) }
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let before = IN_USE.load(Relaxed);
    PEAK.store(before, Relaxed);
    node::decoding::check_bytes(bytes);
    let taken = PEAK.load(Relaxed) - before;
    assert!(taken <= BASE_BYTES + BYTES_PER_BYTE * bytes.len(), "{taken} bytes of memory");
});
