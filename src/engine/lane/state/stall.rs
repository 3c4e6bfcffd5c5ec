//! A full lane: how a sender that waits for free slots is woken.
//!
//! ```text
//!   sender                              receiver
//!     registers at the lane's parker      publishes its head
//!     announces that beside the head      light barrier
//!     heavy barrier, or a fence           an announcement? → a fence, if it asks for one
//!     reads the head once more            is the sender registered? → wakes it
//! ```
//!
//! A sender that parks seldom passes the heavy barrier. A sender that parks again after a few messages asks for fences
//! (`wait/parker.rs`). Then the receiver passes a fence each time that it frees slots, and the sender needs no further
//! heavy barrier. The sender takes its announcement back when it has not parked for a while. From then on the receiver
//! reads nothing but one word that is seldom written.
//!
//! **Between two runs**, no announcement needs the heavy barrier. If no unread message has a number, the receiver frees
//! its next slot only after a claim, and each claim passes a fence. A task finds a small lane like that when it has
//! just filled it. So it asks for fences at once, before it yields and a claim numbers the lane.
//!
//! The writer of a group's lane announces nothing here. Its last look leaves a call (`lane/backlog/calls.rs`).
//!
//! A close of the engine that waits until the lane is read announces itself in the same word. So the receiver needs
//! no further check for it.

use super::LaneState;
use crate::engine::wait::{Parker, SeqWaiters};
use crate::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use crate::sync::{Arc, Ordering::Relaxed};

/// The fences for this many messages cost about as much as one heavy barrier.
pub(in crate::engine::lane) const FENCED_MESSAGES: u64 = 256;

/// In `for_slots`: the sender has not parked for many messages.
const NOT_PARKING: u32 = 0;
/// In `for_slots`: the sender may be parked, and has passed a heavy barrier.
const SELDOM: u32 = 1;
/// In `for_slots`: the sender may be parked, and relies on a fence.
const OFTEN: u32 = 2;
/// In `for_slots`: one close waits. The bits from here on count them.
const ONE_CLOSE: u32 = 4;

/// What the sender of a lane may wait for. Only the sender writes it, apart from what concerns a close.
#[derive(Default)]
pub(crate) struct SenderWaits {
    for_slots: AtomicU32,
    /// Whether the sender has ever parked for a sequence number.
    for_seq: AtomicBool,
    /// Whether the sender is a `SharedSender`, which takes a lock for each message.
    for_lock: AtomicBool,
    /// The lane's tail when the sender last parked for free slots, or 0.
    parked_at: AtomicU64,
}

/// The closes of the lane's engine.
pub(super) struct Closes {
    waiters: Arc<SeqWaiters>,
    /// The state is that of a group, so its head does not tell when a member has read everything.
    is_broadcast: bool,
}

impl SenderWaits {
    #[inline]
    fn announcements(&self) -> u32 {
        // Relaxed: the sender reads its own store, and for the receiver the barriers order it.
        self.for_slots.load(Relaxed)
    }

    #[inline]
    fn for_slots(&self) -> u32 {
        self.announcements() % ONE_CLOSE
    }

    /// Replaces the sender's announcement `before`, and leaves those of closes.
    fn change_for_slots(&self, before: u32, now: u32) {
        if before != now {
            // Relaxed: see `announcements`. A receiver that misses a withdrawal looks once too often.
            self.for_slots.fetch_xor(before ^ now, Relaxed);
        }
    }

    #[inline]
    fn has_parked_lately(&self, tail: u64) -> bool {
        // Relaxed: the sender reads its own store.
        let parked_at = self.parked_at.load(Relaxed);
        parked_at > 0 && tail <= parked_at + FENCED_MESSAGES
    }

    /// Whether the sender has announced a wait, and has not parked for many messages.
    #[inline]
    pub(in crate::engine::lane) fn is_slot_wait_stale(&self, tail: u64) -> bool {
        self.for_slots() != NOT_PARKING && !self.has_parked_lately(tail)
    }

    /// Takes the announcement back if it [is stale](Self::is_slot_wait_stale).
    #[inline]
    pub(in crate::engine::lane) fn withdraw_slot_wait(&self, tail: u64) {
        if self.is_slot_wait_stale(tail) {
            self.change_for_slots(self.for_slots(), NOT_PARKING);
        }
    }

    /// Whether the receiver passes a fence when it frees slots.
    pub(crate) fn has_receiver_fences(&self) -> bool {
        self.for_slots() == OFTEN
    }

    /// Tells the receiver that the sender takes a lock for each message from now on.
    pub(crate) fn announce_lock(&self) {
        // Relaxed: a hint, on which only a pause depends.
        self.for_lock.store(true, Relaxed);
    }

    /// Whether the sender takes a lock for each message.
    #[inline]
    pub(crate) fn takes_lock(&self) -> bool {
        // Relaxed: see `announce_lock`.
        self.for_lock.load(Relaxed)
    }

    #[inline]
    fn may_sender_wait(&self) -> bool {
        order_head_before_check();
        self.announcements() != NOT_PARKING
    }

    #[inline]
    fn is_sender_parked(&self, parker: &Arc<Parker>) -> bool {
        if self.has_receiver_fences() {
            // Pairs with the fence of a sender that is about to park: it sees the head, or we see its waiter.
            fence!("lane.head.fence", SeqCst);
        }
        parker.has_waiter()
    }
}

impl LaneState {
    /// Announces that the sender is about to park for free slots. True if a heavy barrier has to follow.
    ///
    /// `is_settled` says whether the lane's shard has handed out all numbers that it has claimed.
    #[inline]
    pub(crate) fn announce_slot_wait(&self, tail: u64, is_settled: impl Fn() -> bool) -> bool {
        if self.is_of_group() {
            return false;
        }
        let waits = self.waits();
        let (before, is_frequent) = (waits.for_slots(), waits.has_parked_lately(tail));
        if before == NOT_PARKING {
            self.note_wait();
        }
        waits.change_for_slots(before, if is_frequent { OFTEN } else { SELDOM });
        // Relaxed: see its readers.
        waits.parked_at.store(tail, Relaxed);
        !(before == OFTEN && is_frequent || self.is_between_runs(is_settled))
    }

    /// Asks for fences if that takes no heavy barrier now. For a task that has found its lane full, and may park soon.
    #[inline]
    pub(crate) fn ask_for_fences_early(&self, tail: u64, is_settled: impl Fn() -> bool) {
        let waits = self.waits();
        let before = waits.for_slots();
        if before != OFTEN {
            self.note_wait();
            waits.change_for_slots(before, OFTEN);
            if !self.is_between_runs(is_settled) {
                return waits.change_for_slots(OFTEN, before);
            }
        }
        // Relaxed: see its readers.
        waits.parked_at.store(tail, Relaxed);
    }

    /// Whether the receiver has read each message that has a number, so that it sees the caller's announcement.
    fn is_between_runs(&self, is_settled: impl Fn() -> bool) -> bool {
        if !self.has_bell() {
            return false;
        }
        // Pairs with the fence after each claim: this thread sees the claim, or its receiver sees the announcement.
        fence!("lane.stall.fence", SeqCst);
        // The shard first: a pass hands a run out before it notes that in the lane.
        is_settled() && self.numbered() <= self.head()
    }

    /// Has the receivers wake `waiters` when they may have read everything. A heavy barrier has to follow.
    pub(crate) fn announce_close(&self, waiters: &Arc<SeqWaiters>, is_broadcast: bool) {
        self.receiver
            .closes
            .get_or_init(|| Box::new(Closes { waiters: waiters.clone(), is_broadcast }));
        self.note_wait();
        // Relaxed: the barrier orders it.
        self.waits().for_slots.fetch_add(ONE_CLOSE, Relaxed);
    }

    /// Undoes one call of [`announce_close`](Self::announce_close).
    pub(crate) fn withdraw_close(&self) {
        // Relaxed: a receiver that sees the old value looks once too often.
        self.waits().for_slots.fetch_sub(ONE_CLOSE, Relaxed);
    }

    /// Asks to be woken whenever messages of this lane get their numbers. A fence has to follow.
    pub(crate) fn announce_seq_wait(&self) {
        self.note_wait();
        // Relaxed: the fence orders it.
        self.waits().for_seq.store(true, Relaxed);
    }

    fn note_wait(&self) {
        // Relaxed: see `has_sender_waited`.
        self.receiver.has_sender_waited.store(true, Relaxed);
    }

    #[inline(always)]
    fn has_sender_waited(&self) -> bool {
        // Relaxed: it is part of the announcement, so the same barriers order it.
        self.receiver.has_sender_waited.load(Relaxed)
    }

    /// Whether the sender may wait for a sequence number. Meaningful after a fence.
    #[inline(always)]
    pub(crate) fn has_seq_waiter(&self) -> bool {
        // Relaxed: the fences of both sides order it.
        let may_wait = self.has_sender_waited() && self.waits().for_seq.load(Relaxed);
        may_wait && self.parker.has_own_waiter()
    }

    /// Wakes a sender that waits for free slots, after a head has moved.
    #[inline]
    pub(crate) fn wake_sender(&self) {
        if self.waits().may_sender_wait() {
            self.wake_waiters();
        }
    }

    #[cold]
    #[inline(never)]
    fn wake_waiters(&self) {
        if self.waits().is_sender_parked(&self.parker) {
            self.parker.wake();
        }
        if let Some(Closes { waiters, is_broadcast }) = self.receiver.closes.get()
            && waiters.has_waiters()
            && (*is_broadcast || self.depth() == 0)
        {
            waiters.wake(0);
        }
    }

    /// The same after a single message. If the sender has never waited, this reads only the cache line of the head.
    #[inline(always)]
    pub(in crate::engine::lane) fn wake_sender_after_single(&self) {
        order_head_before_check();
        if self.has_sender_waited() {
            self.wake_sender();
        }
    }

    /// Returns the parker at which the caller has to wake the sender, after a head has moved. Runs no waker.
    #[inline]
    pub(crate) fn sender_to_wake(&self) -> Option<Arc<Parker>> {
        let (waits, parker) = (self.waits(), &self.parker);
        (waits.may_sender_wait() && waits.is_sender_parked(parker)).then(|| parker.clone())
    }
}

#[inline(always)]
fn order_head_before_check() {
    // Pairs with the heavy barrier of a sender that finds the lane full: it sees the head, or we its announcement.
    light!("lane.head.light");
}
