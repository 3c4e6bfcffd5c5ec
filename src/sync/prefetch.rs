//! A hint to the processor.

use super::Mechanism;

/// Has the processor fetch the cache line at an address, while the caller does something else.
#[inline(always)]
pub(crate) fn prefetch<T>(_address: *const T) {
    if Mechanism::Prefetch.is_on() {
        #[cfg(all(target_arch = "x86_64", not(miri)))]
        // SAFETY: every x86-64 processor has SSE, and a prefetch is no access.
        unsafe {
            use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
            _mm_prefetch(_address.cast(), _MM_HINT_T0);
        }
    }
}

/// Has the processor fetch the first and the last cache line of a value.
#[inline(always)]
pub(crate) fn prefetch_ends<T>(address: *const T) {
    prefetch(address);
    prefetch(address.wrapping_add(1).wrapping_byte_sub(1));
}
