//! Replaces the C library's random bytes in this test program, so that a seed repeats its history.
//!
//! Hash tables, quinn, and the order of tokio's `select!` and wake-ups draw on them. Stable tokio takes no seed.

#![expect(
    unsafe_code,
    reason = "only a symbol of the same name replaces a function of the C library"
)]

use std::cell::Cell;

thread_local! {
    static STATE: Cell<u64> = const { Cell::new(0) };
}

/// Fills a buffer from a sequence that is the same in each thread.
///
/// # Safety
///
/// `buffer` is valid for writes of `len` bytes. The symbol can replace that of the C library, because it has the same
/// signature and contract.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, len: usize, _flags: u32) -> isize {
    let mut rng = fastrand::Rng::with_seed(STATE.get());
    for offset in 0..len {
        // SAFETY: the offset is within the caller's buffer.
        unsafe { buffer.wrapping_add(offset).write(rng.u8(..)) };
    }
    STATE.set(rng.get_seed());
    len.cast_signed()
}
