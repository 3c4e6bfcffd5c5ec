//! Padding for the parts that each channel has.

use std::ops::Deref;

/// A value that shares no cache line of 64 bytes with another one.
///
/// `CachePadded` aligns to a pair of lines, which suits what an engine has only once. With thousands of channels it
/// spreads them over more pages, and puts their busy lines into half of a cache's sets.
#[repr(align(64))]
pub(crate) struct LineAligned<T>(pub(crate) T);

impl<T> Deref for LineAligned<T> {
    type Target = T;

    #[inline(always)]
    fn deref(&self) -> &T {
        &self.0
    }
}
