//! Counts how often a lane had to wait, and names the receiver that it waits for.

use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::{AtomicU64, AtomicUsize};

/// How often a lane had to wait. Only slow paths write it, and only reports read it.
#[derive(Default)]
pub(crate) struct StallCount {
    /// How often the sender waited for a free slot, or the dispatcher for a free entry in the inbox.
    count: AtomicU64,
    /// The id of the full inbox that the lane waits for, or 0.
    waits_for: AtomicUsize,
}

impl StallCount {
    /// Notes that the sender waits for a free slot.
    pub(crate) fn increment(&self) {
        // Relaxed: a count.
        self.count.fetch_add(1, Relaxed);
    }

    /// Notes that the lane waits for a free entry in the inbox with this id.
    pub(crate) fn begin_wait(&self, inbox: usize) {
        self.increment();
        // Relaxed: a report.
        self.waits_for.store(inbox, Relaxed);
    }

    /// Notes that the lane waits for no inbox any more.
    pub(crate) fn end_wait(&self) {
        // Relaxed: a report.
        self.waits_for.store(0, Relaxed);
    }

    /// Returns how often the lane had to wait, and the id of the inbox that it waits for now.
    pub(crate) fn read(&self) -> (u64, Option<usize>) {
        // Relaxed, both: a report.
        let waits_for = Some(self.waits_for.load(Relaxed)).filter(|&inbox| inbox != 0);
        (self.count.load(Relaxed), waits_for)
    }
}
