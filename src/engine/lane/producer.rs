//! The write end of a lane.
//!
//! A sender pushes messages into free slots, and then publishes them together by one store of the tail. The producer
//! keeps a copy of the receiver's head, as the limit up to which it may write.
//!
//! The producer *looks* at the head again when its [ring](super::growth) seems full, and at the end of a piece. Each
//! look takes a cache line from the receiver. So a sender that finds its lane nearly full spins for a moment: if it
//! looked again at once, it would keep the lane full.

use std::mem::needs_drop;
use std::ops::Range;

use super::backlog::{Cursor, Demand, GroupLane, Holder};
use super::growth::Rings;
use super::keys::Keys;
use super::ring::{Lane, LaneRef, Memory, read_exclusive};
use super::state::{ClosingFlag, LaneState, UnreadMessages};
use crate::sync::{
    Arc, Local, PAGE_LEN, UnsafeCell, drop_catching, prefetch_to_write, resume_panic,
};

/// A writer fetches its slots so many bytes ahead, if it stamps or its messages are large.
const WRITE_AHEAD_LEN: usize = 128;
/// At least each second message of this size begins a new cache line. Smaller ones would fetch each line many times.
const LARGE_MESSAGE_LEN: usize = 32;

/// The write end of a lane. What each message needs stands together, at the end.
#[repr(C)]
pub(crate) struct Producer<T> {
    /// How many of the messages before `tail` have returned to the sender, because the receiver had left.
    returned: u32,
    /// Nothing more can be sent, and it is decided what becomes of the messages in the lane.
    is_closed: bool,
    /// The logarithm of the current ring's length.
    ring_log: u8,
    /// None unless the lane is that of a broadcaster.
    group: Option<Box<GroupEnd>>,
    /// A copy of the lane's capacity.
    capacity: u64,
    /// The receiver's head at the last look.
    known_head: u64,
    /// The position at which the next piece of the ring begins.
    piece_end: u64,
    closing: ClosingFlag,
    lane: LaneRef<T>,
    /// The next position to write. Ahead of the published tail between `push` and `publish`.
    tail: u64,
    /// Positions below are free. An old value is too low, never too high.
    limit: u64,
    /// Positions below can be written without a look at the head. At most `limit`.
    look_at: u64,
}

impl<T> Producer<T> {
    /// Makes the write end. The component that has made the lane calls this at most once.
    pub(crate) fn new(lane: Arc<Lane<T>>, closing: ClosingFlag) -> Self {
        Self {
            capacity: lane.capacity as u64,
            known_head: 0,
            ring_log: 0,
            piece_end: 0,
            look_at: 0,
            lane: LaneRef::new(lane),
            tail: 0,
            limit: 0,
            returned: 0,
            is_closed: false,
            group: None,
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
        self.capacity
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
        self.group_lane().inspect(|lane| lane.note_key());
        self.state().keys.get_or_init(|| Keys::new(self.lane.capacity)).set(self.tail, key);
    }

    /// Writes a message, which stays invisible until [`publish`](Self::publish). Returns it if the lane is full.
    #[inline]
    pub(crate) fn push(&mut self, value: T) -> Result<(), T> {
        if self.has_free_slot() { self.write(value) } else { Err(value) }
    }

    /// [Pushes](Self::push) a message if the engine is open, and no look is due. Returns the message otherwise.
    #[inline]
    pub(crate) fn push_if_known_free(&mut self, value: T) -> Result<(), T> {
        if self.closing.is_set() || self.is_unheard() { Err(value) } else { self.write(value) }
    }

    /// [Pushes](Self::push) a message into a slot that is known to be free. The caller has found the engine open.
    #[inline]
    pub(crate) fn push_admitted(&mut self, value: T) -> Result<(), T> {
        if self.tail >= self.look_at && self.tail < self.limit {
            self.read_head();
        }
        self.write(value)
    }

    /// [Pushes](Self::push_admitted) a message into a slot that is known to be free, if the engine is open.
    pub(crate) fn push_if_open(&mut self, value: T) -> Result<(), T> {
        if self.closing.is_set() { Err(value) } else { self.push_admitted(value) }
    }

    #[inline]
    fn write(&mut self, value: T) -> Result<(), T> {
        let tail = self.tail;
        if tail >= self.look_at {
            return Err(value);
        }
        self.lane.slot(tail).with_mut(|slot| {
            // SAFETY: below `look_at`, the slots of the current piece hold no message (I1, I3), and belong to the
            // producer. There is one producer, borrowed mutably.
            unsafe { (*slot).write(value) };
        });
        self.tail = tail + 1;
        if size_of::<T>() >= LARGE_MESSAGE_LEN {
            self.prefetch_to_write();
        }
        Ok(())
    }

    /// Writes up to `max` messages into the free slots, invisible until [`publish`](Self::publish). True if the
    /// iterator has ended.
    #[inline(always)]
    pub(crate) fn fill(&mut self, values: &mut impl Iterator<Item = T>, max: u64) -> bool {
        // The iterator may have ended, so no member has to skip yet.
        if !self.may_push() && !self.look_without_skip() {
            return false;
        }
        let last = self.limit.min(self.tail.saturating_add(max));
        loop {
            let (end, mut tail) = (last.min(self.look_at), Local::of(&mut self.tail));
            while tail.value < end {
                for slot in self.lane.span(tail.value, end - tail.value) {
                    let Some(value) = values.next() else { return true };
                    // SAFETY: as in `write`: the span ends at `look_at` or before it.
                    slot.with_mut(|slot| unsafe { slot.cast::<T>().write(value) });
                    tail.value += 1;
                }
            }
            drop(tail);
            if end == last || !self.look_without_skip() {
                return false;
            }
        }
    }

    /// Has the processor fetch the slot of the next message.
    #[inline]
    pub(crate) fn prefetch(&self) {
        self.lane.prefetch(self.tail);
    }

    /// [Fetches a later slot](Self::prefetch_to_write) for a stamped send, unless its push has done that.
    #[inline]
    pub(crate) fn prefetch_for_stamp(&self) {
        if size_of::<T>() < LARGE_MESSAGE_LEN {
            self.prefetch_to_write();
        }
    }

    /// Has the processor fetch a later slot for writing, if that is free. A locked instruction waits for the stores
    /// before it, and so does a load that spans two fresh stores, as the move of the next message often does.
    #[inline]
    fn prefetch_to_write(&self) {
        let ahead = const {
            WRITE_AHEAD_LEN.div_ceil(if size_of::<T>() == 0 { 1 } else { size_of::<T>() })
        };
        // The receiver may be about to read a slot that is not free.
        if self.tail + (ahead as u64) < self.look_at {
            prefetch_to_write(self.lane.address(self.tail + ahead as u64));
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
        self.known_head
    }

    /// Publishes all messages that were pushed. Returns the flags of the lane, nearly always 0.
    #[inline]
    pub(crate) fn publish(&self) -> u32 {
        self.state().publish(self.tail);
        self.state().check_flags()
    }

    /// Ends the lane: nothing more will be written. Idempotent.
    pub(crate) fn end(&mut self) {
        self.close();
        self.state().end(self.tail);
    }

    /// Refuses every further message.
    pub(crate) fn close(&mut self) {
        self.is_closed = true;
        (self.limit, self.look_at) = (0, 0);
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

// Finding free slots.
impl<T> Producer<T> {
    /// Whether there is a free slot. Reads the receiver's head only if a look is due.
    #[inline]
    pub(crate) fn has_free_slot(&mut self) -> bool {
        self.may_push() || self.find_free_slot()
    }

    #[inline]
    fn may_push(&self) -> bool {
        !self.is_look_due(1) && !self.closing.is_set()
    }

    /// Whether the producer should look before it writes so many messages.
    #[inline]
    pub(crate) fn is_look_due(&self, messages: u64) -> bool {
        self.tail + messages > self.look_at || self.is_unheard()
    }

    /// Reads how far the receiver has come. Returns whether there is a free slot.
    #[cold]
    pub(crate) fn find_free_slot(&mut self) -> bool {
        if self.limit == 0 || self.group.is_some() || self.closing.is_set() {
            return self.look(self.demand(0), None);
        }
        self.read_head()
    }

    /// Reads the head. Before that, allocates the slots of a new lane, or reclaims those of a group's lane. A closed
    /// producer comes here, too: its limit is 0.
    #[inline(never)]
    fn look(&mut self, demand: Demand, old: Option<&mut Vec<T>>) -> bool {
        if self.is_closed || self.closing.is_set() {
            self.close();
            return false;
        }
        if self.limit == 0 {
            self.allocate(Rings::new(self.lane.capacity, size_of::<T>()));
            if self.state().has_bell() {
                // The first message allocates anyway, and so a later one need not.
                self.state().prepare_allotments();
            }
        } else if self.group.is_some() {
            self.reclaim_on_look(demand, old);
        }
        self.read_head()
    }

    /// Reads the head, and goes on to the next ring or piece if that is due. Runs no user code. True if a slot is free.
    #[inline(never)]
    fn read_head(&mut self) -> bool {
        self.state().waits().withdraw_slot_wait(self.tail);
        let head = self.update_head();
        self.limit = head + self.capacity;

        if self.tail - head > self.ring_len() / 2 && self.ring_len() < self.capacity {
            self.lane.memory().rings.grow_at(self.tail);
            self.begin_ring();
        } else if self.tail == self.piece_end {
            self.piece_end = self.lane.enter_piece(self.tail).end;
        }
        self.look_at = self.piece_end.min(head + self.ring_len());
        self.look_sooner_for_destructors();
        self.tail < self.limit
    }

    #[inline]
    fn update_head(&mut self) -> u64 {
        self.known_head = self.state().free_below().unwrap_or(self.known_head);
        self.known_head
    }

    /// Returns how many slots the current ring has.
    fn ring_len(&self) -> u64 {
        1 << self.ring_log
    }

    fn begin_ring(&mut self) {
        let piece = self.lane.enter_piece(self.tail);
        self.ring_log = self.lane.memory().rings.current_len().ilog2() as u8;
        self.piece_end = piece.end;
        self.state().receiver.rings.set(piece.rings.into());
    }

    fn allocate(&mut self, rings: Rings) {
        self.group_lane().inspect(|lane| lane.reserve());
        let slots = UnsafeCell::uninit_slice(self.lane.capacity);
        self.lane.memory.with_mut(|empty| {
            // SAFETY: nothing was published yet (limit is 0 only before the first message), so no other thread reads
            // `memory`. There is one producer, borrowed by its only owner.
            unsafe { *empty = Memory { slots, rings } };
        });
        self.begin_ring();
    }

    /// Allocates one ring for a new lane, and writes to each of its pages, so that no message has to.
    pub(crate) fn prefaulted_if(mut self, is_wanted: bool) -> Self {
        assert!(self.limit == 0, "the lane has its slots");
        if !is_wanted || self.is_closed || self.closing.is_set() {
            return self;
        }
        self.keep_old_messages();
        self.allocate(Rings::whole(self.lane.capacity));
        self.read_head();
        for slot in self.lane.span(0, self.capacity) {
            for offset in (0..size_of::<T>()).step_by(PAGE_LEN) {
                // SAFETY: the byte lies within a slot, which holds no message (I1), and belongs to the producer.
                slot.with_mut(|slot| unsafe {
                    slot.cast::<u8>().wrapping_add(offset).write_volatile(0);
                });
            }
        }
        self
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// What only the producer of a group's lane does: it drops the messages that all members have passed.
//
// No member frees a slot of such a lane (I4). The producer does so in each look. If its messages have destructors, it
// also looks every few messages, and before each message to a group without members.

/// Old broadcasts are dropped after so many further ones. A look reads each member, so a large group has fewer.
const SENDS_PER_LOOK_MIN: u64 = 32;
const MEMBERS_PER_SEND: u64 = 2;

/// What the producer of a group's lane has beyond the others.
struct GroupEnd {
    lane: GroupLane,
    holder: Option<Holder>,
    /// Old messages are dropped before their slots are needed.
    drops_early: bool,
    /// The tail at the last look.
    looked_at: u64,
}

impl<T> Producer<T> {
    /// Makes this the write end of a group's lane.
    pub(crate) fn in_group(self, lane: GroupLane) -> Self {
        let group = GroupEnd { lane, holder: None, drops_early: true, looked_at: 0 };
        Self { group: Some(Box::new(group)), ..self }
    }

    /// Returns the lane's place in its group.
    pub(crate) fn group_lane(&self) -> Option<&GroupLane> {
        self.group.as_ref().map(|group| &group.lane)
    }

    /// Whether a pass can free slots: in the lane of a broadcaster, a slot is free after its message has its sequence
    /// number.
    pub(crate) fn needs_pass(&self) -> bool {
        self.group.is_some() && self.state().assigned() < self.tail
    }

    /// Returns the member that is furthest behind, and its head.
    pub(crate) fn slowest(&self) -> Option<(Arc<Cursor>, u64)> {
        self.group_lane()?.with_slowest(|cursor, head| (cursor.clone(), head))
    }

    /// Returns how many messages the slowest member has yet to read.
    pub(crate) fn max_lag(&self) -> u64 {
        let head = self.group_lane().and_then(|lane| lane.with_slowest(|_, head| head));
        head.map_or(0, |head| self.tail.saturating_sub(head))
    }

    #[inline]
    fn group_that_drops_early(&self) -> Option<&GroupEnd> {
        self.group.as_deref().filter(|group| needs_drop::<T>() && group.drops_early)
    }

    /// Whether the last message has to be dropped before the next one, since the group has no member.
    #[inline]
    fn is_unheard(&self) -> bool {
        self.group_that_drops_early()
            .is_some_and(|it| it.lane.backlog.current_members() == 0 && it.looked_at != self.tail)
    }

    /// [Reads](Self::find_free_slot) how far the receivers have come, for a caller that holds a lock. The messages that
    /// all members have passed go to `old`, since their destructors are user code.
    ///
    /// A lane whose free slots are all `reserved` counts as full.
    pub(crate) fn find_free_slot_locked(&mut self, reserved: u64, old: &mut Vec<T>) {
        self.look(self.demand(reserved), Some(old));
    }

    /// Looks for free slots, and has no skipping member lose a message for that.
    fn look_without_skip(&mut self) -> bool {
        self.look(if self.free_slots() > 0 { Demand::Low } else { Demand::Passed }, None)
    }

    /// Returns how urgently the producer needs slots, if permits have `reserved` some of them.
    fn demand(&self, reserved: u64) -> Demand {
        if self.limit == 0 || self.free_slots() > reserved {
            return Demand::Low;
        }
        // The tail is below the limit if permits have the last slots.
        Demand::Slot {
            position: self.known_head(),
            skip_to: self.tail.min(self.limit - self.capacity / 2),
        }
    }

    /// Has old messages stay until their slots are needed, so that a send makes no look of its own for them.
    fn keep_old_messages(&mut self) {
        self.group.iter_mut().for_each(|group| group.drops_early = false);
    }

    /// Has the next look come within a few messages, if it has old messages to drop.
    #[inline]
    fn look_sooner_for_destructors(&mut self) {
        if let Some(group) = self.group_that_drops_early() {
            let sends =
                SENDS_PER_LOOK_MIN.max(group.lane.backlog.current_members() / MEMBERS_PER_SEND);
            self.look_at = self.look_at.min(self.tail + sends);
        }
    }

    /// The part of a look that frees the slots which all members have passed.
    fn reclaim_on_look(&mut self, demand: Demand, old: Option<&mut Vec<T>>) {
        if self.is_unheard() {
            // The next message can be dropped only when it has its number.
            self.state().set_needs_pass();
        }
        self.reclaim_for(if self.state().is_closed() { Demand::Passed } else { demand }, old);
    }

    /// Drops the messages that every member has passed, in the lane of a broadcaster. With `old`, moves them there.
    pub(crate) fn reclaim(&mut self, old: Option<&mut Vec<T>>) {
        self.reclaim_for(Demand::Passed, old);
    }

    fn reclaim_for(&mut self, demand: Demand, mut old: Option<&mut Vec<T>>) {
        let (Some(group), state) = (&mut self.group, self.lane.state()) else { return };
        group.looked_at = self.tail;
        let is_parked = matches!(demand, Demand::Slot { .. }) && state.parker().has_own_waiter();
        let head = state.head();
        if !is_parked && !matches!(demand, Demand::Passed) && state.assigned() == head {
            // No slot is free before its message has a number, and the thread that assigns it needs the lock.
            return;
        }
        let Some(free) =
            group.lane.free(demand, is_parked, &mut group.holder).filter(|&free| free > head)
        else {
            return;
        };
        // First the head, then the destructors: after a panic, no message is dropped twice.
        state.set_head_as_sender(free);
        if !needs_drop::<T>() {
            return;
        }
        let (mut position, mut panic) = (head, None);
        while position < free {
            let slots = self.lane.find_span(position, free - position);
            position += slots.len() as u64;
            // SAFETY: the slot holds a message (I1) that has its sequence number, and that every member has passed or
            // will never read (I4). So it belongs to the only producer. The head has just been moved past it.
            let messages = slots.iter().map(|slot| unsafe { read_exclusive(slot) });
            match &mut old {
                Some(old) => old.extend(messages),
                None => messages.for_each(|message| drop_catching(message, &mut panic)),
            }
        }
        resume_panic(panic);
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// How the producer of a closed lane takes back the messages that nothing will deliver.
//
// Each method first moves the published index, and then moves the messages out. Nothing in between can panic, so no
// message is dropped twice.

impl<T> Producer<T> {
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
        // The new head must not let the producer write to the slots that the receiver has kept.
        self.close();
        self.state().set_taken_back(self.tail);
        let first = head.max(self.tail.saturating_sub(count as u64));
        // At most the capacity, and only once: the producer is closed.
        self.returned += (self.tail - first) as u32;
        // SAFETY: the receiver has drained up to `head`, and touches no later slot (DRAINED, Acquire). So the slots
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
    /// The caller has kept it by `keep_last`, for ever: a receiver that leaves drops all messages but this.
    pub(crate) fn take_back_last(&mut self) -> T {
        self.close();
        self.tail -= 1;
        self.state().publish(self.tail);
        // SAFETY: the message was published (I1), and no run will name it, since no pass runs any more. A drain does
        // not touch it: it sees that it is kept, or the new tail. So the message belongs to the producer.
        unsafe { self.lane.read(self.tail) }
    }
}
