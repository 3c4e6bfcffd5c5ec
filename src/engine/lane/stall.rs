//! A lane that has to wait: the count of its stalls, and how a sender that waits for free slots is woken.
//!
//! ```text
//!   sender                              receiver
//!     registers at the lane's parker      publishes its head
//!     heavy barrier, or a fence           light barrier, or a fence
//!     reads the head once more            is the sender registered? → wakes it
//! ```
//!
//! A sender that parks seldom passes the heavy barrier, and costs its receiver nothing. A sender that parks again after
//! a few messages asks for fences (`wait/parker.rs`). Then the receiver passes a fence each time that it frees slots,
//! and the sender needs no further heavy barrier. The sender ends the fences when it has not parked for a while.

use crate::engine::wait::Parker;
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::{AtomicU64, AtomicUsize};

/// The fences for this many messages cost about as much as one heavy barrier.
const FENCED_SLOTS: u64 = 256;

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

/// The lane's tail when its sender last parked for free slots, or 0. Only the sender uses it.
#[derive(Default)]
pub(super) struct LastPark(AtomicU64);

impl LastPark {
    #[inline]
    fn is_recent(&self, tail: u64) -> bool {
        // Relaxed: a hint.
        let last = self.0.load(Relaxed);
        last > 0 && tail <= last + FENCED_SLOTS
    }

    /// The sender is about to park for free slots. It asks for fences if it has parked a short while ago.
    pub(super) fn note(&self, parker: &Parker, tail: u64) {
        if self.is_recent(tail) {
            parker.request_fences(false);
        }
        // Relaxed: see `is_recent`.
        self.0.store(tail, Relaxed);
    }

    /// Spares the receiver its fences if the sender has not parked for many messages.
    #[inline]
    pub(super) fn end_unused_fences(&self, parker: &Parker, tail: u64) {
        if !self.is_recent(tail) {
            parker.end_fences();
        }
    }
}

/// Wakes the sender that waits for free slots at a lane's parker, after a head has moved.
#[inline]
pub(super) fn wake_sender(parker: &Parker) {
    if may_sender_wait(parker) {
        parker.wake_if_parked();
    }
}

/// The first step of [`wake_sender`], which runs no waker. True if the caller has to call
/// [`wake_if_parked`](Parker::wake_if_parked).
#[inline]
pub(crate) fn may_sender_wait(parker: &Parker) -> bool {
    // Pairs with the heavy barrier of a sender that finds the lane full: it sees the head, or we see its waiter.
    light!("lane.head.light");
    parker.may_have_waiter()
}
