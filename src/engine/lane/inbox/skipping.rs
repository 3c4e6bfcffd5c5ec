//! The inbox of a skipping member: a broadcast never waits for it, and its memory stays bounded.
//!
//! If the ring is full, broadcasts go to the overflow queue. If that has as many of them as the ring has entries, the
//! older half is *lost*, and so is each broadcast before them. The dispatcher cannot take entries out of the ring. So
//! it publishes the number of the last lost run, and the receiver passes over each broadcast up to there.
//!
//! The receiver has to learn how many messages of each lane it has lost. So the lost runs of a lane become one run with
//! the sum of their lengths. It stands at the place of the first of them.
//!
//! Broadcasters may come and go while the member does not read. If it has lost all of an ended lane, only the count is
//! kept, in a run with the key [`NO_LANE`].

use std::collections::vec_deque::{IterMut, VecDeque};

use super::{Inbox, Run};
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicU64;

/// A queue has memory for the lost runs of so many lanes from the beginning.
const LANES_RESERVED: usize = 64;

/// The key of a lost run whose lane was released.
pub(crate) const NO_LANE: u32 = u32::MAX;

/// Each run of broadcasts that begins at this sequence number or before is lost, unless the receiver has begun it.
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
        let mut newest_first = queue.iter().enumerate().rev().filter(|(_, run)| run.can_be_lost());
        let Some((last_lost, run)) = newest_first.nth(kept) else { return skippable };
        // Relaxed: see `has_lost`.
        limit.store(run.first_seq, Relaxed);

        let mut left = 0;
        for at in 0..=last_lost {
            let run = queue[at];
            if !self.join_with_earlier(run, queue.range_mut(..left)) {
                queue[left] = run;
                left += 1;
            }
        }
        queue.drain(left..=last_lost);
        kept
    }

    /// Adds a lost run to the last run of its lane, and returns true. Nothing that the receiver gets may lie between
    /// them: each gap has its own count.
    fn join_with_earlier(&self, run: Run, before: IterMut<'_, Run>) -> bool {
        let mut lost = before.rev().take_while(|earlier| earlier.is_skippable);
        if run.is_skippable
            && let Some(earlier) = lost.find(|earlier| earlier.key == run.key)
            && let Some(len) = earlier.len.checked_add(run.len)
            && (run.len == 0 || !self.notices.has_between(earlier.first_seq, run.first_seq))
        {
            (earlier.len, earlier.last) = (len, run.last);
            return true;
        }
        false
    }

    /// Finds the lost runs that end a lane, and that `is_whole_lane`. Returns the keys, which no run has afterwards.
    pub(crate) fn detach_lost_lanes(&self, is_whole_lane: impl Fn(&Run) -> bool) -> Vec<u32> {
        let mut queue = self.lock_overflow();
        let lost = queue.iter_mut().filter(|run| run.can_be_lost());
        let lost = lost.take_while(|run| self.has_lost(run));
        let detach = |run: &mut Run| {
            run.last = false;
            std::mem::replace(&mut run.key, NO_LANE)
        };
        lost.filter(|run| run.last && is_whole_lane(run)).map(detach).collect()
    }
}

impl Run {
    /// Whether the run counts among those of which a skipping member keeps the newest. The end of a lane does not.
    pub(super) fn can_be_lost(&self) -> bool {
        self.is_skippable && self.len > 0
    }
}
