//! The overflow queue: the runs of an inbox that its ring had no free entry for, and the memory that they take.
//!
//! Each run has a message of a lane, or ends a lane. So the capacities of the lanes bound the queue.
//!
//! The queue grows when it has to, and the receiver decides what remains of that (`taken.rs`). An inbox that must not
//! allocate has the memory for all runs of a lane from the moment at which that lane joins.
//!
//! Under the same lock, the dispatcher hands a lane with a bell to the receiver, just before that lane's first run. So
//! the receiver needs no lock that a thread holds while it clones a sender.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::Weak;

use super::Inbox;
use super::former::Skipping;
use super::run::{Queued, Run};
use crate::sync::{Arc, Guard, Ordering::Relaxed, lock_spinning};

/// A lane with a bell that has had no run.
pub(crate) struct NewLane {
    pub(crate) key: u32,
    pub(crate) capacity: usize,
    /// The receiver's table owns it. The dispatcher must not: the last owner of a lane drops its messages.
    pub(crate) lane: Weak<dyn Any + Send + Sync>,
}

/// What the lock of an inbox protects.
#[derive(Default)]
pub(super) struct Overflow {
    /// The oldest entry first.
    pub(super) queue: VecDeque<Queued>,
    /// The lanes whose first run the receiver has not begun, in the order of these runs.
    new_lanes: VecDeque<NewLane>,
    lane_count: usize,
    /// How many runs the receiver's lanes can have together.
    runs_max: usize,
    is_preallocated: bool,
    /// How many bookmarks the receiver has, also outside the queue.
    pub(super) bookmarks: u32,
    /// The last number for which an earlier one has stood.
    pub(super) caught_up_seq: u64,
    /// The keys of the memberships that have ended without an entry for the receiver, until a thread frees them.
    pub(super) lost_keys: Vec<u32>,
    /// Made when a skipping member first needs it.
    pub(super) skipping: Option<Box<Skipping>>,
}

impl Overflow {
    /// Returns how many entries the queue has to have memory for, also while it is empty.
    fn capacity_min(&self) -> usize {
        if self.is_preallocated { self.runs_max } else { 0 }
    }

    /// Allocates that memory, and touches it.
    fn reserve(&mut self, skips: bool) {
        if self.is_preallocated {
            self.new_lanes.reserve(self.lane_count.saturating_sub(self.new_lanes.len()));
        }
        let (len, needed) = (self.queue.len(), self.capacity_min());
        if skips && needed > 0 {
            let own_seqs = &mut self.skipping().own_seqs;
            own_seqs.reserve(needed.saturating_sub(own_seqs.len()));
        }
        if self.queue.capacity() < needed {
            self.queue.reserve(needed - len);
            self.queue.resize(self.queue.capacity(), Queued::Run(Run::default()));
            self.queue.truncate(len);
        }
    }

    /// Frees the memory that neither the entries nor a preallocated inbox need.
    pub(super) fn shrink(&mut self) {
        if self.queue.capacity() / 4 >= self.capacity_min().max(self.queue.len()) {
            self.queue.shrink_to(self.capacity_min());
        }
    }
}

impl Inbox {
    pub(super) fn lock_overflow(&self) -> Guard<'_, Overflow> {
        // No thread may park there: a spinning one would have to wake it.
        if self.serves_spinning() { lock_spinning(&self.overflow) } else { self.overflow.lock() }
    }

    /// Adds an entry to the queue, whose lock the caller holds.
    pub(super) fn append(&self, Overflow { queue, .. }: &mut Overflow, queued: Queued) {
        queue.push_back(queued);
        if self.overflow_first_seq.get() == 0 {
            self.overflow_first_seq.set(queued.first_seq().unwrap_or(0));
        }
        // Release: pairs with `InboxReader::has_overflow`: the look at the ring that follows finds what is older. (The
        // lock passes on the slots of the run.)
        self.overflow_len.store(queue.len(), ord!("inbox.overflow.publish", Release));
    }

    /// Whether a thread that must make no system call may write or read the inbox.
    pub(crate) fn serves_spinning(&self) -> bool {
        // Relaxed: it only chooses between ways to wait.
        self.serves_spinning.load(Relaxed)
    }

    pub(crate) fn set_serves_spinning(&self) {
        if !self.serves_spinning() {
            // Relaxed: see above.
            self.serves_spinning.store(true, Relaxed);
            self.preallocate();
        }
    }

    /// From now on, no run allocates.
    pub(crate) fn preallocate(&self) {
        let mut overflow = self.lock_overflow();
        overflow.is_preallocated = true;
        overflow.reserve(self.skips);
    }

    /// The receiver gets a lane of this capacity. A membership counts as a lane of one slot, for its bookmark.
    pub(crate) fn add_lane(&self, capacity: usize) {
        let mut overflow = self.lock_overflow();
        overflow.runs_max += capacity + 1;
        overflow.lane_count += 1;
        overflow.reserve(self.skips);
    }

    /// Returns how many runs the receiver's lanes can have together.
    pub(crate) fn runs_max(&self) -> usize {
        self.lock_overflow().runs_max
    }

    /// Hands a lane to the receiver. Its first run follows.
    pub(crate) fn push_new_lane(&self, lane: NewLane) {
        self.lock_overflow().new_lanes.push_back(lane);
    }

    /// Takes the lane whose first run the receiver begins. None if that has no bell.
    pub(crate) fn take_new_lane(&self, key: u32) -> Option<Arc<dyn Any + Send + Sync>> {
        let Overflow { new_lanes, is_preallocated, .. } = &mut *self.lock_overflow();
        let next = new_lanes.pop_front_if(|next| next.key == key)?;
        if new_lanes.is_empty() && !*is_preallocated {
            *new_lanes = VecDeque::new();
        }
        next.lane.upgrade()
    }

    /// The inbox has no run of this lane any more. A lane with a bell gives no `key`, since that may have a new lane.
    pub(crate) fn remove_lane(&self, key: Option<u32>, capacity: usize) {
        let mut overflow = self.lock_overflow();
        overflow.runs_max -= capacity + 1;
        overflow.lane_count -= 1;
        if overflow.is_preallocated {
            overflow.shrink();
        }
        overflow.skipping.iter_mut().zip(key).for_each(|(skipping, key)| skipping.remove(key));
    }

    /// A membership has ended, and the receiver never hears of its key.
    pub(in crate::engine::lane) fn add_lost_key(&self, key: u32) {
        self.lock_overflow().lost_keys.push(key);
    }

    /// Returns such keys. The caller frees them.
    pub(crate) fn take_lost_keys(&self) -> Vec<u32> {
        std::mem::take(&mut self.lock_overflow().lost_keys)
    }

    /// Frees the memory of the queue, after the receiver was dropped. Senders can keep the inbox for long.
    pub(crate) fn clear_overflow(&self) {
        let mut overflow = self.lock_overflow();
        (overflow.queue, overflow.is_preallocated) = (VecDeque::new(), false);
        (overflow.new_lanes, overflow.skipping) = (VecDeque::new(), None);
    }
}
