//! The inbox of a skipping member: a broadcast never waits for it, and its memory stays bounded.
//!
//! If the ring is full, broadcasts go to the overflow queue. If that has as many of them as the ring has entries, the
//! older half is *lost*, and so is each broadcast before them. The dispatcher cannot take entries out of the ring. So
//! it publishes the last lost sequence number, and the receiver passes over each broadcast up to there.
//!
//! The receiver has to learn how many messages of each lane it has lost. So the lost runs of a lane become one run with
//! the sum of their lengths. Its `first_seq` is the number of the last of its messages, which keeps it in its place.

use std::collections::VecDeque;

use super::{Inbox, Run};
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicU64;

/// A queue has memory for the lost runs of so many lanes from the beginning.
const LANES_RESERVED: usize = 64;

/// Each broadcast up to this sequence number is lost, unless the receiver has begun its run.
pub(super) type LossLimit = AtomicU64;

/// Makes an empty overflow queue for an inbox with this capacity, and touches its memory.
pub(super) fn new_queue(capacity: usize) -> VecDeque<Run> {
    let mut queue = VecDeque::from(vec![Run::default(); capacity + LANES_RESERVED]);
    queue.clear();
    queue
}

impl Inbox {
    /// Whether the receiver is a skipping member.
    #[inline]
    pub(crate) fn skips(&self) -> bool {
        self.loss_limit.is_some()
    }

    /// Makes the queue that the receiver exchanges for the overflow queue.
    pub(crate) fn new_spare_queue(&self) -> VecDeque<Run> {
        if self.skips() { new_queue(self.capacity) } else { VecDeque::new() }
    }

    /// Whether a run of broadcasts is lost because the inbox was full.
    pub(crate) fn has_lost(&self, run: &Run) -> bool {
        // Relaxed: for a run that was joined with others, the lock of the queue orders it. Any other run can be read.
        self.loss_limit.as_ref().is_some_and(|limit| run.first_seq <= limit.load(Relaxed))
    }

    /// Loses the older half of the queue's `skippable` runs if they fill the capacity. Returns how many are left.
    pub(super) fn lose_oldest(&self, queue: &mut VecDeque<Run>, skippable: usize) -> usize {
        let kept = self.capacity.div_ceil(2);
        let Some(limit) = self.loss_limit.as_ref().filter(|_| skippable >= 2 * kept) else {
            return skippable;
        };
        let mut newest_first = (0..queue.len()).rev().filter(|&at| queue[at].is_skippable);
        let end = newest_first.nth(kept).map_or(0, |last_lost| last_lost + 1);

        // Relaxed: written under the lock of the queue.
        let mut last_lost = limit.load(Relaxed);
        for run in queue.range_mut(..end).filter(|run| run.is_skippable) {
            if let Some(last) = run.last_seq().filter(|_| run.first_seq > last_lost) {
                (run.first_seq, last_lost) = (last, last);
            }
        }
        // Relaxed: see `has_lost`.
        limit.store(last_lost, Relaxed);

        (0..end).for_each(|at| self.join_with_next(queue, at, end));
        queue.retain(|run| run.len > 0 || run.last);
        kept
    }

    /// Moves the messages of a lost run to the next run of its lane, if that is before `end`, and so lost, too. Nothing
    /// that the receiver gets may lie between them: each gap has its own count.
    fn join_with_next(&self, queue: &mut VecDeque<Run>, at: usize, end: usize) {
        let run = queue[at];
        let mut lost = queue.range_mut(at + 1..end).take_while(|next| next.is_skippable);
        if run.is_skippable
            && !run.last
            && let Some(next) = lost.find(|next| next.key == run.key)
            && let Some(len) = next.len.checked_add(run.len).filter(|_| next.len > 0)
            && !self.notices.has_between(run.first_seq, next.first_seq)
        {
            next.len = len;
            queue[at].len = 0;
        }
    }
}
