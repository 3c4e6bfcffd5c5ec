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
use crate::sync::{Count, unique_id};

/// What changes when a clone takes a lane over.
#[derive(Default)]
pub(crate) struct Tenure {
    start: Count,
    is_spare: AtomicBool,
    /// 0 unless the lane has replaced a spare.
    rank: Count,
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

    /// Notes that a new lane replaces a spare, whose unread messages are older than its own.
    pub(crate) fn rank_last(&self) {
        self.rank.set(unique_id() + 1);
    }

    /// Returns a number that is above the rank of the spare which the lane has replaced, or 0 if there is none.
    pub(crate) fn rank(&self) -> u64 {
        self.rank.get()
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
