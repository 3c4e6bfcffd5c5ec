//! The write end of a lane.
//!
//! A sender pushes messages into free slots, and then publishes them together by one store of the tail. The producer
//! keeps a copy of the receiver's head, as the limit up to which it may write. It reads the head again only when the
//! lane seems full.
//!
//! If the lane is closed, the producer takes back the messages that nothing will deliver (`take_back…`). These methods
//! first move the published index, and then move the messages out. Nothing in between can panic, so no message is
//! dropped twice.

use std::mem::needs_drop;
use std::ops::Range;

use super::close::ClosingFlag;
use super::drain::UnreadMessages;
use super::keys::Keys;
use super::ring::{Lane, LaneRef};
use super::state::LaneState;
use super::subscriber::{CursorCache, SubscriberCursor};
use crate::sync::{Arc, Local, PAGE_LEN, UnsafeCell, drop_catching, resume_panic};

/// A producer that [prefaults](Producer::prefaulted_if) has memory for so many subscribers.
const SUBSCRIBERS_RESERVED: usize = 64;

/// The write end of a lane. What each message needs stands together, at the end.
#[repr(C)]
pub(crate) struct Producer<T> {
    /// How many of the messages before `tail` have returned to the sender, because the receiver had left.
    returned: u32,
    /// Nothing more can be sent, and it is decided what becomes of the messages in the lane.
    is_closed: bool,
    /// None unless the lane is that of a broadcaster.
    cursors: Option<Box<CursorCache>>,
    closing: ClosingFlag,
    lane: LaneRef<T>,
    /// The next position to write. Ahead of the published tail between `push` and `publish`.
    tail: u64,
    /// Positions below are free. An old value is too low, never too high.
    limit: u64,
}

impl<T> Producer<T> {
    /// Makes the write end. The component that has made the lane calls this at most once.
    pub(crate) fn new(lane: Arc<Lane<T>>, closing: ClosingFlag) -> Self {
        let cursors = lane.subscribers.is_some().then(Box::default);
        Self {
            lane: LaneRef::new(lane),
            tail: 0,
            limit: 0,
            returned: 0,
            is_closed: false,
            cursors,
            closing,
        }
    }

    pub(crate) fn lane(&self) -> &Arc<Lane<T>> {
        &self.lane
    }

    #[inline]
    pub(crate) fn state(&self) -> &LaneState {
        self.lane.state()
    }

    /// Returns how many messages the lane can hold.
    #[inline]
    pub(crate) fn capacity(&self) -> u64 {
        self.lane.slot_count()
    }

    /// Returns how many messages were pushed since the lane began.
    pub(crate) fn tail(&self) -> u64 {
        self.tail
    }

    /// Returns how many of the last messages have come back, because the receiver had left.
    pub(crate) fn returned(&self) -> u64 {
        self.returned.into()
    }

    /// Sets the hash of the next message's key.
    pub(crate) fn set_key(&self, key: Option<u64>) {
        self.state().keys.get_or_init(|| Keys::new(self.lane.capacity)).set(self.tail, key);
    }

    /// Writes a message, which stays invisible until [`publish`](Self::publish). Returns it if the lane is full.
    #[inline]
    pub(crate) fn push(&mut self, value: T) -> Result<(), T> {
        if self.has_free_slot() { self.push_admitted(value) } else { Err(value) }
    }

    /// [Pushes](Self::push) a message if that takes no look at the receiver's head, and the engine is open.
    #[inline(always)]
    pub(crate) fn push_if_known_free(&mut self, value: T) -> Result<(), T> {
        if self.closing.is_set() { Err(value) } else { self.push_admitted(value) }
    }

    /// [Pushes](Self::push) a message into a slot that is known to be free. The caller has found the engine open.
    #[inline(always)]
    pub(crate) fn push_admitted(&mut self, value: T) -> Result<(), T> {
        let tail = self.tail;
        if tail >= self.limit {
            return Err(value);
        }
        self.lane.slot(tail).with_mut(|slot| {
            // SAFETY: tail < limit ≤ head + capacity, so this slot holds no message (I1, I3) and belongs to the
            // producer. There is one producer, borrowed mutably.
            unsafe { (*slot).write(value) };
        });
        self.tail = tail + 1;
        Ok(())
    }

    /// Writes up to `max` messages into the free slots, invisible until [`publish`](Self::publish). True if the
    /// iterator has ended.
    #[inline(always)]
    pub(crate) fn fill(&mut self, values: &mut impl Iterator<Item = T>, max: u64) -> bool {
        // The iterator may have ended, so no subscriber has to skip yet.
        if !self.may_push() && !self.prepare_and_read_head(None) {
            return false;
        }
        let end = self.limit.min(self.tail.saturating_add(max));
        let mut tail = Local::of(&mut self.tail);
        while tail.value < end {
            for slot in self.lane.span(tail.value, end - tail.value) {
                let Some(value) = values.next() else { return true };
                // SAFETY: as in `push_admitted`: the span ends at the limit or before it.
                slot.with_mut(|slot| unsafe { slot.cast::<T>().write(value) });
                tail.value += 1;
            }
        }
        false
    }

    /// Has the processor fetch the slot of the next message.
    #[inline(always)]
    pub(crate) fn prefetch(&self) {
        self.lane.prefetch(self.tail);
    }

    /// Whether there is a free slot. Reads the receiver's head only if the lane seems full.
    #[inline]
    pub(crate) fn has_free_slot(&mut self) -> bool {
        self.may_push() || self.find_free_slot()
    }

    #[inline(always)]
    fn may_push(&self) -> bool {
        self.tail < self.limit && !self.closing.is_set()
    }

    /// Reads how far the receiver has come. Returns whether there is a free slot.
    #[cold]
    pub(crate) fn find_free_slot(&mut self) -> bool {
        if self.limit == 0 || self.cursors.is_some() || self.closing.is_set() {
            return self.prepare_and_read_head(None)
                || self.skip_older_half() && self.prepare_and_read_head(None);
        }
        self.read_head()
    }

    /// [Reads](Self::find_free_slot) how far the receivers have come, for a caller that holds a lock. The messages that
    /// all subscribers have passed go to `old`, since their destructors are user code. A lane whose free slots are all
    /// `reserved` counts as full.
    pub(crate) fn find_free_slot_locked(&mut self, reserved: u64, old: &mut Vec<T>) {
        if self.cursors.is_none() {
            self.find_free_slot();
            return;
        }
        self.prepare_and_read_head(Some(old));
        if self.free_slots() <= reserved && self.skip_older_half() {
            self.prepare_and_read_head(Some(old));
        }
    }

    #[inline(always)]
    fn read_head(&mut self) -> bool {
        self.state().waits().withdraw_slot_wait(self.tail);
        self.limit = self.state().head() + self.capacity();
        self.tail < self.limit
    }

    /// Allocates the slots before the first message, and reclaims those that all subscribers have passed. A closed
    /// producer comes here, too: its limit is 0.
    #[inline(never)]
    fn prepare_and_read_head(&mut self, old: Option<&mut Vec<T>>) -> bool {
        if self.is_closed || self.closing.is_set() {
            self.close();
            return false;
        }
        if self.limit == 0 {
            self.allocate();
            self.lane.find_slots();
        }
        self.reclaim(old);
        self.read_head()
    }

    /// Has the skipping subscribers lose the older half of a full lane, as far as that frees slots. False if it frees
    /// none.
    ///
    /// Those messages need their numbers first, or the subscriber would report the one loss as two gaps.
    fn skip_older_half(&self) -> bool {
        let Some(cursors) =
            self.cursors.as_ref().filter(|_| !self.is_closed && !self.state().is_closed())
        else {
            return false;
        };
        // The tail is below the limit if permits have the last slots.
        let (oldest, middle) = (self.known_head(), self.tail.min(self.limit - self.capacity() / 2));
        let skip_to = cursors.skippable_up_to(middle);
        skip_to > oldest
            && self.state().assigned() >= middle
            && cursors.skip_behind(oldest, skip_to)
    }

    /// Allocates the slots of a new lane, and writes to each of their pages, so that no message has to.
    pub(crate) fn prefaulted_if(mut self, is_wanted: bool) -> Self {
        if is_wanted {
            self.prefault();
        }
        self
    }

    fn prefault(&mut self) {
        assert!(self.tail == 0, "the lane has had a message");
        if let Some(cursors) = &mut self.cursors {
            cursors.reserve(SUBSCRIBERS_RESERVED);
        }
        if !self.has_free_slot() {
            return;
        }
        for slot in self.lane.span(0, self.capacity()) {
            for offset in (0..size_of::<T>()).step_by(PAGE_LEN) {
                // SAFETY: the byte lies within a slot, which holds no message (I1), and belongs to the producer.
                slot.with_mut(|slot| unsafe {
                    slot.cast::<u8>().wrapping_add(offset).write_volatile(0);
                });
            }
        }
    }

    /// Returns how many slots are free, as far as the producer knows.
    #[inline]
    pub(crate) fn free_slots(&self) -> u64 {
        self.limit.saturating_sub(self.tail)
    }

    /// Returns the receiver's head, as the producer has last read it. The producer is not closed.
    #[inline]
    pub(crate) fn known_head(&self) -> u64 {
        self.limit - self.capacity()
    }

    /// Whether a pass can free slots: in the lane of a broadcaster, a slot is free after its message has its sequence
    /// number.
    pub(crate) fn needs_pass(&self) -> bool {
        let Some(subscribers) = &self.lane.subscribers else { return false };
        self.state().assigned() < self.tail || subscribers.is_any_joining()
    }

    fn allocate(&self) {
        let slots = UnsafeCell::uninit_slice(self.lane.capacity());
        self.lane().slots.with_mut(|empty| {
            // SAFETY: nothing was published yet (limit is 0 only before the first message), so no consumer has a run,
            // and none reads `slots`. There is one producer, borrowed by its only owner.
            unsafe { *empty = slots };
        });
    }

    /// Drops the messages that every subscriber has passed, in the lane of a broadcaster. With `old`, moves them there.
    pub(crate) fn reclaim(&mut self, old: Option<&mut Vec<T>>) {
        let (Some(subscribers), Some(cursors)) = (&self.lane.subscribers, &mut self.cursors) else {
            return;
        };
        let head = self.lane.state().head();
        let free = subscribers.free_up_to(self.lane.state(), cursors);
        if free <= head {
            return;
        }
        // First the head, then the destructors: after a panic, no message is dropped twice.
        self.state().set_head_as_sender(free);
        if !needs_drop::<T>() {
            return;
        }
        // SAFETY: the slot holds a message (I1) that has its sequence number, and that every subscriber has passed or
        // will never read (I4). So it belongs to the only producer. The head has just been moved past it.
        let messages = (head..free).map(|position| unsafe { self.lane.read_exclusive(position) });
        let mut panic = None;
        match old {
            Some(old) => old.extend(messages),
            None => messages.for_each(|message| drop_catching(message, &mut panic)),
        }
        resume_panic(panic);
    }

    /// Returns the subscriber that is furthest behind, and its head.
    pub(crate) fn slowest(&self) -> Option<(Arc<SubscriberCursor>, u64)> {
        self.lane.subscribers.as_ref()?.slowest()
    }

    /// Returns how many messages the slowest subscriber has yet to read.
    pub(crate) fn max_lag(&self) -> u64 {
        self.slowest().map_or(0, |(_, head)| self.tail.saturating_sub(head))
    }

    /// Publishes all messages that were pushed. Returns the flags of the lane, nearly always 0.
    #[inline]
    pub(crate) fn publish(&self) -> u32 {
        self.state().publish(self.tail);
        self.state().check_flags()
    }

    /// Takes messages back after a publication that has found `RECEIVER_GONE`. Returns those among the last `count`
    /// that the receiver does not drop, in order.
    ///
    /// A message before them can still be in the lane: the receiver has left it there for a future that was
    /// cancelled. It goes to `unread`. The caller drops it where it holds no lock.
    pub(crate) fn take_back(&mut self, count: usize, unread: &mut Vec<T>) -> Vec<T> {
        match self.state().claim_unread() {
            UnreadMessages::LeftToReceiver => Vec::new(),
            UnreadMessages::Returned { from } => self.take_back_from(from, count, unread),
        }
    }

    /// Takes back the messages from `head` on, up to which the receiver has drained the lane. Returns the last `count`
    /// of them, in order. The others go to `unread`.
    pub(crate) fn take_back_from(
        &mut self,
        head: u64,
        count: usize,
        unread: &mut Vec<T>,
    ) -> Vec<T> {
        self.state().set_head_as_sender(self.tail);
        let first = head.max(self.tail.saturating_sub(count as u64));
        // At most the capacity, and only once: the producer is closed after this.
        self.returned += (self.tail - first) as u32;
        // SAFETY: the receiver has drained up to `head`, and touches no slot any more (DRAINED, Acquire). So the slots
        // of head..tail hold messages (I1) that belong to the producer. The head has just been moved past them.
        unsafe { self.move_out(head..self.tail, count, unread) }
    }

    /// Moves the messages at some positions out. Returns the last `count`, in order. The others go to `unread`.
    ///
    /// # Safety
    ///
    /// The slots hold messages (I1) that belong to the producer, and that count as moved already.
    unsafe fn move_out(&self, positions: Range<u64>, count: usize, unread: &mut Vec<T>) -> Vec<T> {
        let (mut returned, end) = (Vec::new(), positions.end);
        for position in positions {
            let values = if end - position > count as u64 { &mut *unread } else { &mut returned };
            // SAFETY: the caller promises it, and the loop visits each position once.
            values.push(unsafe { self.lane.read(position) });
        }
        returned
    }

    /// Takes back the messages from `position` on, where a fence has revoked the sender. Returns the last `count` of
    /// them, in order. The others go to `unread`.
    ///
    /// None if there is no such message, or if the receiver had left before: then its drain decides.
    pub(crate) fn take_back_revoked(
        &mut self,
        position: u64,
        count: usize,
        unread: &mut Vec<T>,
    ) -> Option<Vec<T>> {
        if position >= self.tail || !self.state().claim_from(position) {
            return None;
        }
        let end = self.tail;
        self.tail = position;
        self.state().publish(self.tail);
        // SAFETY: the messages were published (I1). No run will name them, since the lane, or its outbox's log, ends
        // before them. A receiver that leaves drains no further than to `position` (TAKEN_BACK, `drain_end`). So they
        // belong to the producer, and the tail has just been moved before them.
        Some(unsafe { self.move_out(position..end, count, unread) })
    }

    /// Takes back those of the last `count` messages that will never have a sequence number, in order, after the engine
    /// was closed.
    pub(crate) fn take_back_unassigned(&mut self, count: usize) -> Vec<T> {
        self.close();
        let from = self.tail.saturating_sub(count as u64).max(self.state().final_assigned());
        let end = self.tail;
        self.tail = from.min(end);
        self.state().publish(self.tail);
        // SAFETY: the messages were published (I1). No run will name them, since no pass runs any more (CLOSED). A
        // receiver that leaves drains only messages with a sequence number (`drain_end`). So they belong to the
        // producer, and the tail has just been moved before them.
        unsafe { self.move_out(self.tail..end, count, &mut Vec::new()) }
    }

    /// Takes back the last message, which will never have a sequence number, after a pass has panicked.
    ///
    /// The caller has [kept](LaneState::keep_last) it, for ever: a receiver that leaves drops all messages but this.
    pub(crate) fn take_back_last(&mut self) -> T {
        self.close();
        self.tail -= 1;
        self.state().publish(self.tail);
        // SAFETY: the message was published (I1), and no run will name it, since no pass runs any more. A drain does
        // not touch it: it sees that it is kept, or the new tail. So the message belongs to the producer.
        unsafe { self.lane.read(self.tail) }
    }

    /// Ends the lane: nothing more will be written. Idempotent.
    pub(crate) fn end(&mut self) {
        self.close();
        self.state().end(self.tail);
    }

    /// Refuses every further message.
    pub(crate) fn close(&mut self) {
        self.is_closed = true;
        self.limit = 0;
    }

    /// Whether the producer refuses every message.
    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Whether the producer is closed, or has to close because its lane or its engine accepts nothing more.
    #[inline]
    pub(crate) fn is_refused(&self) -> bool {
        self.is_closed || self.closing.is_set() || self.state().is_closed()
    }

    /// Whether a fence has revoked the sender.
    pub(crate) fn is_revoked(&self) -> bool {
        self.state().is_revoked()
    }
}
