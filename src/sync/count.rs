//! `Count`: a number for reports. No other data depends on it, so a model need not explore it.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    pub(crate) fn get(&self) -> u64 {
        // Relaxed, here and below: a count.
        self.0.load(Relaxed)
    }

    /// Adds to the count, and returns it.
    pub(crate) fn add(&self, more: u64) -> u64 {
        // Relaxed: see `get`.
        self.0.fetch_add(more, Relaxed).wrapping_add(more)
    }

    /// Adds 1, and returns the count. The caller is its only writer, so this takes no locked instruction.
    #[inline]
    pub(crate) fn increment_alone(&self) -> u64 {
        let count = self.get() + 1;
        // Relaxed: see `get`.
        self.0.store(count, Relaxed);
        count
    }

    /// Raises the count to at least `least`, and returns it.
    pub(crate) fn raise(&self, least: u64) -> u64 {
        // Relaxed: see `get`.
        self.0.fetch_max(least, Relaxed).max(least)
    }
}
