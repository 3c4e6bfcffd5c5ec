//! Counts for reports and tests. No other data depends on them, so a model need not explore them.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread::LocalKey;

/// A number for reports.
#[derive(Debug, Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    #[inline]
    pub(crate) fn get(&self) -> u64 {
        // Relaxed, here and below: a count.
        self.0.load(Relaxed)
    }

    /// Adds to the count, and returns it.
    pub(crate) fn add(&self, more: u64) -> u64 {
        // Relaxed: see `get`.
        self.0.fetch_add(more, Relaxed).wrapping_add(more)
    }

    pub(crate) fn decrement(&self) {
        // Relaxed: see the type.
        self.0.fetch_sub(1, Relaxed);
    }

    /// Adds 1, and returns the count. The caller is its only writer, so this takes no locked instruction.
    #[inline]
    pub(crate) fn increment_alone(&self) -> u64 {
        let count = self.get() + 1;
        // Relaxed: see `get`.
        self.0.store(count, Relaxed);
        count
    }

    /// Replaces the count. An addition at the same moment can be lost.
    #[inline]
    pub(crate) fn set(&self, count: u64) {
        // Relaxed: see `get`.
        self.0.store(count, Relaxed);
    }

    /// Raises the count to at least `least`, and returns it.
    pub(crate) fn raise(&self, least: u64) -> u64 {
        // Relaxed: see `get`.
        self.0.fetch_max(least, Relaxed).max(least)
    }
}

// What a thread has done, for the tests of costs. Only the feature `parts` counts.
thread_local! {
    static READS: Cell<u64> = const { Cell::new(0) };
    static HEAVY_BARRIERS: Cell<u64> = const { Cell::new(0) };
    static BURST_PAUSES: Cell<u64> = const { Cell::new(0) };
    static YIELDS: Cell<u64> = const { Cell::new(0) };
}

#[inline]
fn count(counter: &'static LocalKey<Cell<u64>>) {
    if cfg!(feature = "parts") {
        counter.set(counter.get() + 1);
    }
}

/// Counts that the calling thread reads the tail of a lane. Does nothing without debug assertions.
#[inline]
pub(crate) fn count_read() {
    if cfg!(debug_assertions) {
        count(&READS);
    }
}

/// Returns how often the calling thread has read the tail of a lane; 0 without debug assertions.
#[cfg(feature = "parts")]
pub fn lane_reads() -> u64 {
    READS.get()
}

/// Counts that the calling thread passes a heavy barrier.
pub(crate) fn count_heavy_barrier() {
    count(&HEAVY_BARRIERS);
}

/// Returns how many heavy barriers the calling thread has passed.
#[cfg(feature = "parts")]
pub fn heavy_barriers() -> u64 {
    HEAVY_BARRIERS.get()
}

/// Counts that the calling thread pauses after a burst from a shared sender, or of stamps.
pub(crate) fn count_burst_pause() {
    count(&BURST_PAUSES);
}

/// Returns how often the calling thread has paused after a burst from a shared sender, or of stamps.
#[cfg(feature = "parts")]
pub fn burst_pauses() -> u64 {
    BURST_PAUSES.get()
}

/// Counts that the calling thread yields its core.
#[cfg_attr(loom, expect(dead_code, reason = "a model has no cores"))]
pub(super) fn count_yield() {
    count(&YIELDS);
}

/// Returns how often the engine has had the calling thread yield its core.
#[cfg(feature = "parts")]
pub fn yields() -> u64 {
    YIELDS.get()
}
