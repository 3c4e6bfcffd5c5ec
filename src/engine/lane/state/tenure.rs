//! Which part of a lane belongs to its current sender. A clone can take over the lane of a dropped one, with the
//! messages that are still unread: see `send/sender/spares.rs`.
//!
//! ```text
//!   head                       start                        tail
//!     │ of the earlier senders   │ of the current sender      │
//! ```
//!
//! The lock of the spare lanes passes these words from one sender to the next. Other threads read them only for reports
//! and as hints, so loom does not control them.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::{LaneCounts, LaneState};
use crate::sync::Count;

/// What changes when a clone takes a lane over.
#[derive(Default)]
pub(crate) struct Tenure {
    start: Count,
    is_spare: AtomicBool,
    /// Whether the sweeper has a note of a first message. One note serves all senders until the next sweep.
    is_noted: AtomicBool,
}

impl Tenure {
    /// Returns the position of the current sender's first message.
    #[inline]
    pub(crate) fn start(&self) -> u64 {
        self.start.get()
    }

    /// Notes that a clone has the lane from this position on.
    #[inline]
    pub(in crate::engine::lane) fn begin(&self, start: u64) {
        self.start.set(start);
        // Relaxed: for reports.
        self.is_spare.store(false, Relaxed);
    }

    /// Notes that the sender was dropped, and that its lane waits for a clone.
    #[inline]
    pub(crate) fn end(&self) {
        // Relaxed: for reports.
        self.is_spare.store(true, Relaxed);
    }

    /// Whether the lane was kept for a clone, and none has taken it.
    pub(crate) fn is_spare(&self) -> bool {
        // Relaxed: a report.
        self.is_spare.load(Relaxed)
    }

    /// Notes that the sweeper has to learn of a first message. True if the caller has to leave it a note.
    pub(crate) fn set_noted(&self) -> bool {
        // Relaxed, both: an old value needs a sweep that is under way, and no stamped call waits for such a sweep.
        !self.is_noted.load(Relaxed) && !self.is_noted.swap(true, Relaxed)
    }

    /// Notes that a sweep has taken the note. It reads the lane next.
    pub(crate) fn clear_noted(&self) {
        // Relaxed: see `set_noted`.
        self.is_noted.store(false, Relaxed);
    }

    /// Splits the counts of the lane: the unread messages of the earlier senders, and all of the current one.
    pub(crate) fn split(&self, counts: LaneCounts) -> (LaneCounts, LaneCounts) {
        let start = self.start();
        let earlier = counts.map(|count| count.min(start).saturating_sub(counts.received));
        (earlier, counts.map(|count| count.saturating_sub(start)))
    }
}

impl LaneCounts {
    fn map(self, f: impl Fn(u64) -> u64) -> Self {
        Self { sent: f(self.sent), assigned: f(self.assigned), received: f(self.received) }
    }
}

impl LaneState {
    /// Returns how many messages of the current sender are unread, as of some moment during the call.
    pub(crate) fn own_depth(&self) -> u64 {
        self.tenure.split(self.counts()).1.depth()
    }
}
