//! Gives the parts of a runtime cache lines of their own.
//!
//! Otherwise they fall into the holes that the last contender has left in the heap. Two workers that share a line by
//! chance take up to twice as long.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// Processors fetch cache lines in pairs.
const LINE_PAIR: usize = 128;

thread_local!(static IS_PADDING: Cell<bool> = const { Cell::new(false) });

/// Calls `make`, whose allocations on this thread share no cache line with others.
pub(crate) fn padded<R>(make: impl FnOnce() -> R) -> R {
    IS_PADDING.set(true);
    let made = make();
    IS_PADDING.set(false);
    made
}

struct Padding;

#[global_allocator]
static ALLOCATOR: Padding = Padding;

#[expect(unsafe_code, reason = "an allocator")]
// SAFETY: each block is the system's, and has at least the size and the alignment that were asked for. Only Unix pads:
// its `free` and `realloc` need no layout.
unsafe impl GlobalAlloc for Padding {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let padded = layout.align_to(LINE_PAIR).ok().filter(|_| cfg!(unix) && IS_PADDING.get());
        // SAFETY: the size is at least the caller's, which is not zero.
        unsafe { System.alloc(padded.map_or(layout, |padded| padded.pad_to_align())) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's promises are passed on.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the block is the system's.
        unsafe { System.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the block is the system's.
        unsafe { System.realloc(block, layout, size) }
    }
}
