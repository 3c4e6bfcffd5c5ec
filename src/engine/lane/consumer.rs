//! The read end of a lane. It belongs to the lane's one receiver. A member has one for all lanes of its group.
//!
//! The receiver [grants](Consumer::grant) the messages of a run to the consumer, which then reads them:
//!
//! ```text
//!          published           head               granted
//!              ▼                 ▼                   ▼
//!   ── free ───┤ read, not freed │ to be read        ├── not named by a run yet ──
//! ```
//!
//! The consumer moves each message out of its slot, or lends it there. Then it publishes the head, which frees the
//! slot, and wakes a sender that waits for one (`state/mod.rs`). The member of a group reads in another way:
//! each `is_member` here leads to the part on members, below.
//!
//! *Panics.* A message counts as read before any user code runs (`clone`, a closure, a destructor). So no message is
//! read twice if that code panics.

use std::marker::PhantomData;
use std::mem::needs_drop;
use std::ops::{Deref, Range};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use super::backlog::{Cursor, Released};
use super::inbox::{Losses, Run};
use super::ring::{Lane, LaneRef, Slot, borrow_slot, read_slot};
use super::state::{FENCED_MESSAGES, LaneState};
use crate::engine::clock::Seq;
use crate::sync::{Arc, Local, YOUNG_MESSAGES, drop_catching, resume_panic};

/// The read end of a lane.
pub(crate) struct Consumer<T> {
    /// For a member: the blank lane of its group, with the slots of the current run.
    lane: LaneRef<T>,
    /// The next position to read.
    head: u64,
    /// Positions below were named by a run, and may be read.
    granted: u64,
    /// Positions below may be moved out: `granted` or `piece_end`; 0 for a member. So one test is enough.
    movable: u64,
    /// The published head may be behind `head`: a batch is under way, or a message is lent.
    owes_slots: bool,
    /// A member has [lanes to drop](Self::take_freed_lanes).
    owes_lanes: bool,
    /// For a member, whose positions are the indexes of its group.
    cursor: Option<Arc<Cursor>>,
    /// Messages that were granted, and that the member must not read since it was removed, or has to skip.
    missed: u64,
    /// Where the current [piece](super::growth) ends, unless the lane has begun more than `rings` rings.
    piece_end: u64,
    rings: u8,
    /// For a member: it knows the streams of its group up to this serial number.
    pub(crate) known_streams: u64,
    pub(crate) fences: SenderFences,
}

impl<T> Consumer<T> {
    /// Makes the read end. The receiver makes at most one for a lane, or for a cursor of it.
    pub(crate) fn new(lane: Arc<Lane<T>>, cursor: Option<Arc<Cursor>>) -> Self {
        let head = cursor.as_ref().map_or(0, |cursor| cursor.start());
        let fences = SenderFences::new(&lane.state, head);
        let lane = LaneRef::new(lane);
        Self {
            lane,
            head,
            granted: head,
            movable: 0,
            owes_slots: false,
            owes_lanes: false,
            cursor,
            missed: 0,
            piece_end: 0,
            rings: 0,
            known_streams: 0,
            fences,
        }
    }

    #[inline]
    pub(crate) fn state(&self) -> &LaneState {
        self.lane.state()
    }

    /// Returns how many messages the lane can hold.
    #[inline]
    pub(crate) fn capacity(&self) -> u64 {
        self.lane.capacity as u64
    }

    /// Whether the lane has ended, or has a message that no run has named.
    #[inline]
    pub(crate) fn has_news(&self) -> bool {
        // The mark of the end makes the word higher than each position.
        self.state().tail_word() > self.granted
    }

    /// Whether the consumer has lanes or slots to [free](Self::release_slots).
    #[inline]
    pub(crate) fn owes_release(&self) -> bool {
        self.owes_slots | self.owes_lanes
    }

    /// Calls a method of [`fences`](Self::fences) that needs the lane and the receiver's position.
    #[inline]
    pub(crate) fn with_fences<R>(
        &mut self,
        change: fn(&mut SenderFences, &LaneState, u64) -> R,
    ) -> R {
        change(&mut self.fences, self.lane.state(), self.granted)
    }

    /// Allows `len` more messages of a lane with one receiver to be read. The caller has read a run that names them
    /// (I2).
    #[inline(always)]
    pub(crate) fn grant(&mut self, len: u64) {
        self.granted += len;
        self.movable = self.granted;
        if self.granted > self.piece_end
            || self.state().receiver.rings.get() != u64::from(self.rings)
        {
            self.enter_piece();
        }
        debug_assert!(self.left() <= self.capacity(), "a run beyond what the lane can hold");
    }

    /// Finds the piece of the next granted message, if there is one.
    #[cold]
    #[inline(never)]
    fn enter_piece(&mut self) {
        if self.has_more() {
            let piece = self.lane.enter_piece(self.head);
            (self.piece_end, self.rings) = (piece.end, piece.rings);
            self.movable = self.granted.min(piece.end);
        }
    }

    /// A run can go on in the next piece. Not for a member.
    #[inline]
    fn leave_ended_piece(&mut self) {
        if self.head >= self.movable && self.has_more() {
            self.enter_piece();
        }
    }

    /// Grants one message of a lane with one receiver, and [pops](Self::pop) it.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn grant_and_pop(&mut self, seq: Seq) -> Option<(Seq, T)> {
        self.grant(1);
        self.pop_moved_and(|| seq, LaneState::wake_sender_after_single)
    }

    /// Returns the position after the last message that was granted.
    pub(crate) fn granted(&self) -> u64 {
        self.granted
    }

    /// Whether a granted message is left.
    #[inline]
    pub(crate) fn has_more(&self) -> bool {
        self.head != self.granted
    }

    /// Returns how many granted messages are left.
    #[inline]
    pub(crate) fn left(&self) -> u64 {
        self.granted - self.head
    }

    /// Moves the next granted message out, or clones it, and frees its slot. Calls `next_seq` once the message counts
    /// as read. None also if the member was removed. If `clone` panics, the number goes to `lost`.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn pop(
        &mut self,
        next_seq: impl FnOnce() -> Seq,
        lost: &mut Losses,
    ) -> Option<(Seq, T)> {
        if self.is_member() && self.has_more() {
            return self.pop_cloned(next_seq, lost);
        }
        self.leave_ended_piece();
        self.pop_moved(next_seq)
    }

    /// [Pops](Self::pop) a message, unless it has to be cloned, or begins a piece.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn pop_moved(&mut self, next_seq: impl FnOnce() -> Seq) -> Option<(Seq, T)> {
        self.pop_moved_and(next_seq, LaneState::wake_sender)
    }

    /// Moves the next granted message out, unless it begins a piece. `wake_sender` has to wake a parked sender.
    #[inline(always)]
    pub(crate) fn pop_moved_and(
        &mut self,
        next_seq: impl FnOnce() -> Seq,
        wake_sender: impl FnOnce(&LaneState),
    ) -> Option<(Seq, T)> {
        let head = self.head;
        if head >= self.movable {
            return None;
        }
        // SAFETY: head < granted, so the slot was published (I2) and not read yet (I1). The lane has one consumer,
        // borrowed mutably. The next line counts the message as read, and nothing in between can panic.
        let value = unsafe { read_slot(self.lane.slot(head)) };
        self.head = head + 1;
        self.prefetch_ahead(head);
        let seq = next_seq();
        self.lane.state().publish_head(head + 1);
        wake_sender(self.lane.state());
        Some((seq, value))
    }

    /// Whether a granted message is left. If so, the caller has to [lend](Self::lend) it at once.
    #[inline]
    pub(crate) fn begin_lending(&mut self) -> bool {
        if self.head == self.granted {
            return false;
        }
        if self.is_member() {
            return self.begin_reading();
        }
        self.leave_ended_piece();
        true
    }

    /// Lends the next message, after [`begin_lending`](Self::begin_lending) has returned true. It counts as read.
    ///
    /// # Panics
    ///
    /// If no granted message is left.
    #[inline]
    pub(crate) fn lend(&mut self) -> MessageRef<'_, T> {
        assert!(self.head < self.granted, "nothing to lend");
        self.prefetch_ahead(self.head);
        (self.head, self.owes_slots) = (self.head + 1, true);
        MessageRef { consumer: self, message: PhantomData }
    }

    /// Begins a part of a batch: at most `max` granted messages, and a quarter of the lane. Returns how many. The
    /// caller [frees their slots](Self::release_slots) afterwards, also after a panic.
    #[inline]
    fn begin_chunk(&mut self, max: u64) -> u64 {
        self.owes_slots = true;
        let end = if self.is_member() {
            self.granted
        } else {
            self.leave_ended_piece();
            self.movable
        };
        let len = max.min(end - self.head).min((self.lane.capacity as u64).div_ceil(4));
        self.prefetch_after_chunk(len);
        len
    }

    /// Passes a [chunk](Self::begin_chunk) of messages to `f`, each with the result of `next_seq`. Returns how many.
    #[inline(always)]
    pub(crate) fn pop_chunk(
        &mut self,
        max: u64,
        mut next_seq: impl FnMut() -> Seq,
        lost: &mut Losses,
        mut f: impl FnMut(Seq, T),
    ) -> usize {
        let len = self.begin_chunk(max);
        if self.is_member() {
            return self.clone_chunk(len, next_seq, lost, f);
        }
        let (slots, mut head) = (self.lane.span(self.head, len), Local::of(&mut self.head));
        for slot in slots {
            // SAFETY: as in `pop_moved`: the span ends at `granted` or before, and the message counts as read before
            // `f` runs.
            let value = unsafe { read_slot(slot) };
            head.value += 1;
            f(next_seq(), value);
        }
        slots.len()
    }

    /// Lends a [chunk](Self::begin_chunk) of messages to `f`, one after the other. Returns how many.
    ///
    /// With `stops_early`, a member that is removed meanwhile is not lent the rest of the chunk.
    #[inline(always)]
    pub(crate) fn lend_chunk(
        &mut self,
        max: u64,
        stops_early: bool,
        mut f: impl FnMut(&T),
    ) -> usize {
        if self.is_member() {
            return self.lend_shared_chunk(max, stops_early, f);
        }
        let len = self.begin_chunk(max);
        let (slots, mut head) = (self.lane.span(self.head, len), Local::of(&mut self.head));
        for slot in slots {
            head.value += 1;
            let _lent = DropGuard(slot);
            // SAFETY: the span ends at `granted` or before, so the message was published (I2). It belongs to the
            // consumer until that publishes its head, and the guard drops it only after `f`.
            f(unsafe { borrow_slot(slot) });
        }
        slots.len()
    }

    /// Frees the slots of the messages that were read.
    #[inline]
    pub(crate) fn release_slots(&mut self) {
        if self.owes_slots {
            self.owes_slots = false;
            if self.is_member() {
                self.advance_cursor();
            } else {
                self.state().publish_head(self.head);
                self.state().wake_sender();
            }
        }
    }

    /// Whether the consumer has lanes or slots to [free](Self::release_slots), or [skipped](Self::take_missed)
    /// messages.
    #[inline]
    pub(crate) fn is_unsettled(&self) -> bool {
        self.owes_release() | (self.missed != 0)
    }

    /// Returns how many messages a single receiver was lent and has forgotten, and that are still in their slots.
    pub(crate) fn forgotten(&self) -> u64 {
        if self.owes_slots && !self.is_member() { self.head - self.state().head() } else { 0 }
    }

    /// Begins the next granted message. False if it was recalled, which a broadcast never is.
    pub(crate) fn begin_unless_recalled(&self) -> bool {
        self.is_member() || !self.state().decide_below(self.head + 1).is_empty()
    }
}

/// Drops a message that counts as read and is still in its slot, also if its borrower panics.
struct DropGuard<'a, T>(&'a Slot<T>);

impl<T> Drop for DropGuard<'_, T> {
    #[inline]
    fn drop(&mut self) {
        // SAFETY: as in `pop_moved`: the message counts as read, and this guard is the only one for its slot.
        drop(unsafe { read_slot(self.0) });
    }
}

/// Borrows a message in its slot. Dropping this frees the slot.
///
/// If it is forgotten (`mem::forget`), the next message that is received frees the slot. Then the message is never
/// dropped, unless it has other members.
pub(crate) struct MessageRef<'a, T> {
    /// The message is the one before the consumer's head.
    consumer: &'a mut Consumer<T>,
    /// Makes this `Send` and `Sync` under the same conditions as a reference to the message.
    message: PhantomData<&'a T>,
}

impl<T> MessageRef<'_, T> {
    /// Returns the hash of the message's key, if the sender has set one.
    pub(crate) fn key(&self) -> Option<u64> {
        self.consumer.last_key().flatten()
    }

    /// Returns how many of the next messages surely have no key: the rest of the run, if the lane has had none.
    pub(crate) fn followers_without_key(&self) -> usize {
        if self.consumer.last_key().is_none() { self.consumer.left() as usize } else { 0 }
    }
}

impl<T> Deref for MessageRef<'_, T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        let Consumer { lane, head, .. } = &*self.consumer;
        // SAFETY: the message was published (I2), and belongs to the consumer until that publishes its head. The
        // consumer is borrowed, and publishes its head when this is dropped. A member's cursor says READING since
        // `begin_lending`.
        unsafe { borrow_slot(lane.slot(*head - 1)) }
    }
}

impl<T> Drop for MessageRef<'_, T> {
    fn drop(&mut self) {
        let consumer = &mut *self.consumer;
        let value = (!consumer.is_member()).then(|| {
            // SAFETY: as in `pop_moved`: the message counts as read since it was lent, and is still in its slot.
            unsafe { read_slot(consumer.lane.slot(consumer.head - 1)) }
        });
        consumer.release_slots();
        // Last: its destructor may panic.
        drop(value);
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// What only the consumer of a group's member does. It knows no lane: each run has the address of its slots.
//
// All members read the same slots. So a member clones each message, or borrows it, and frees no slot. Its cursor says
// READING meanwhile, which keeps the producer from dropping the message (I4).

/// Tells the closes and the lanes that wait for a member of its new head. `common` is the state of its group. True if
/// that has freed lanes.
#[inline(always)]
#[must_use]
fn notify(common: &LaneState, cursor: &Cursor, head: u64) -> bool {
    // This passes the member's barrier.
    common.wake_sender();
    cursor.is_call_due(head) && cursor.call_back(head)
}

impl<T> Consumer<T> {
    /// The size of a slot, in bytes.
    pub(crate) const SLOT_LEN: u64 = size_of::<Slot<T>>() as u64;

    /// Returns the cursor, if this is a member.
    #[inline]
    pub(crate) fn cursor(&self) -> Option<&Arc<Cursor>> {
        self.cursor.as_ref()
    }

    /// Allows a member to read its next run (I2). The last one is consumed.
    #[inline]
    pub(crate) fn grant_broadcasts(&mut self, run: Run) {
        debug_assert!(!self.has_more(), "each run has its own slots");
        self.cursor.as_ref().inspect(|cursor| cursor.note_thread());
        self.lane.point_at(self.head, run.detail);
        self.granted = self.head + u64::from(run.len);
    }

    /// Whether the consumer reads the lanes of a group.
    #[inline]
    fn is_member(&self) -> bool {
        self.cursor.is_some()
    }

    /// Marks the cursor as reading. False if the member was removed, or has lost the message.
    #[inline]
    fn begin_reading(&mut self) -> bool {
        let may_read = self.cursor.as_ref().is_some_and(|cursor| cursor.begin_read(self.head));
        if !may_read {
            self.skip_granted();
        }
        may_read
    }

    /// Publishes the member's head, which ends its reading.
    #[inline]
    fn advance_cursor(&mut self) {
        let Some(cursor) = &self.cursor else { return };
        cursor.advance(self.head);
        self.owes_lanes |= notify(self.state(), cursor, self.head);
    }

    /// Clones the next granted message. None if the member was removed, or has lost the message.
    #[inline(always)]
    fn pop_cloned(
        &mut self,
        next_seq: impl FnOnce() -> Seq,
        lost: &mut Losses,
    ) -> Option<(Seq, T)> {
        let cursor = self.cursor.as_deref()?;
        if !cursor.begin_read(self.head) {
            self.skip_granted();
            return None;
        }
        let message =
            self.lane.clone_at(self.lane.clone_fn(), cursor, &mut self.head, next_seq(), lost);
        if notify(self.lane.state(), cursor, self.head) {
            self.owes_lanes = true;
        }
        Some(message)
    }

    /// Passes clones of the next `len` granted messages to `f`. Returns how many: fewer if the member loses the rest.
    #[inline(always)]
    fn clone_chunk(
        &mut self,
        len: u64,
        mut next_seq: impl FnMut() -> Seq,
        lost: &mut Losses,
        mut f: impl FnMut(Seq, T),
    ) -> usize {
        let (lane, mut head) = (&self.lane, Local::of(&mut self.head));
        let cursor = self.cursor.as_deref().expect("the lane has members");
        let skips = cursor.skips();
        let clone = lane.clone_fn();
        for count in 0..len as usize {
            if !cursor.begin_read(head.value) {
                drop(head);
                self.skip_granted();
                return count;
            }
            // The cursor is not marked as reading while `f` runs: a member that is stuck there can be removed.
            let (seq, value) = lane.clone_at(clone, cursor, &mut head.value, next_seq(), lost);
            if skips {
                std::hint::cold_path();
                // Its broadcaster may wait for the clone, but not for `f`.
                self.owes_lanes |= notify(lane.state(), cursor, head.value);
            }
            f(seq, value);
        }
        len as usize
    }

    /// Lends up to `max` granted messages to `f`. Returns how many. With `stops_early`, a removal ends the chunk.
    #[inline(always)]
    fn lend_shared_chunk(&mut self, max: u64, stops_early: bool, mut f: impl FnMut(&T)) -> usize {
        // A skipping member keeps only the message that it is reading.
        let max = if self.skips() { max.min(1) } else { max };
        let len = if self.begin_lending() { self.begin_chunk(max) } else { return 0 };
        let (slots, mut head) = (self.lane.span(self.head, len), Local::of(&mut self.head));
        let cursor = self.cursor.as_deref().expect("the lane has members");
        for (count, slot) in (1..).zip(slots) {
            // Before `f`, which may panic: the message is not lent again.
            head.value += 1;
            // SAFETY: as in `clone_at`: the cursor says READING from before this message until the head is published.
            f(unsafe { borrow_slot(slot) });
            if stops_early && cursor.is_removed() {
                return count;
            }
        }
        slots.len()
    }

    /// Returns the address of the slot at which the member has stopped.
    pub(crate) fn next_address(&self) -> u64 {
        self.lane.address(self.head).addr() as u64
    }

    /// Skips the granted messages that are left, since the member was removed or has lost the next one. The head stays,
    /// because it says how many messages were read.
    #[cold]
    fn skip_granted(&mut self) {
        self.missed += self.granted - self.head;
        (self.granted, self.owes_slots) = (self.head, false);
        if let Some(cursor) = &self.cursor {
            cursor.advance(self.head);
            // The cursor has said READING, and a lane may wait for that to end.
            self.owes_lanes |= notify(self.lane.state(), cursor, self.head + 1);
        }
    }

    /// Returns how many messages were skipped since the last call.
    pub(crate) fn take_missed(&mut self) -> u64 {
        std::mem::take(&mut self.missed)
    }

    /// Takes the ended lanes of which the member was the last reader. It drops them between two runs, where a
    /// destructor that panics costs it no message.
    pub(crate) fn take_freed_lanes(&mut self) -> Option<Released> {
        let cursor = self.cursor.as_ref().filter(|_| std::mem::take(&mut self.owes_lanes))?;
        Some(cursor.backlog.take_garbage())
    }

    /// Whether this is a skipping member.
    fn skips(&self) -> bool {
        self.cursor.as_ref().is_some_and(|cursor| cursor.skips())
    }

    /// Returns the cursor of a skipping member, unless that was removed.
    #[inline]
    pub(crate) fn skipping_cursor(&self) -> Option<&Cursor> {
        self.cursor.as_deref().filter(|cursor| cursor.skips() && !cursor.is_removed())
    }

    /// Returns how many of its next `len` messages a skipping member has lost. They are of one run.
    #[inline(always)]
    pub(crate) fn lost_ahead(&self, len: u32) -> u32 {
        let cursor = self.skipping_cursor().filter(|_| len > 0);
        cursor.map_or(0, |cursor| cursor.lost_from(self.head).min(len.into()) as u32)
    }

    /// Has a member pass over its next messages, which were not granted.
    pub(crate) fn pass_over(&mut self, count: u64) {
        self.cursor.as_ref().expect("only a member skips").add_skipped(count);
        (self.head, self.granted) = (self.head + count, self.head + count);
        self.owes_slots = true;
        self.release_slots();
    }

    /// Returns the hash of the key of the message that is lent. None if its lane has had no key.
    fn last_key(&self) -> Option<Option<u64>> {
        match &self.cursor {
            Some(cursor) => cursor.key_at(self.head - 1),
            None => Some(self.state().keys.get()?.get(self.head - 1)),
        }
    }
}

impl<T> LaneRef<T> {
    #[inline]
    fn clone_fn(&self) -> fn(&T) -> T {
        self.clone.expect("a cursor is of a lane with members")
    }

    /// Clones the message at a member's head, which is marked as READING, and publishes the next head.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn clone_at(
        &self,
        clone: fn(&T) -> T,
        cursor: &Cursor,
        head: &mut u64,
        seq: Seq,
        lost: &mut Losses,
    ) -> (Seq, T) {
        // SAFETY: a run has named the message (I2). The cursor says READING at its position, so the producer does not
        // drop it (I4) until the head is published, which is after the last use of the reference.
        let value = unsafe { borrow_slot(self.slot(*head)) };
        // Before the clone, which may panic: it is not tried again.
        let next = *head + 1;
        *head = next;
        // A guard would be written to the stack for each message.
        let value = catch_unwind(AssertUnwindSafe(|| clone(value))).unwrap_or_else(|panic| {
            end_failed_read(self.state(), cursor, next, seq, lost);
            resume_unwind(panic)
        });
        cursor.advance(next);
        (seq, value)
    }
}

/// Ends the reading of a message whose `clone` has panicked.
#[cold]
#[inline(never)]
fn end_failed_read(lane: &LaneState, cursor: &Cursor, head: u64, seq: Seq, lost: &mut Losses) {
    lost.add(seq.get()..=seq.get());
    cursor.advance(head);
    // The next member or writer that ends drops a lane that is freed here.
    _ = notify(lane, cursor, head);
}

// ---------------------------------------------------------------------------------------------------------------------
// Prefetches of the slots that a receiver reads soon. Their cache lines are with the sender's core.
//
// A stream fetches only messages that have numbers. The sender may still write to other lines, and would have to get
// them back. Within a run, a member fetches none, because its time goes to its cursor.
//
// Only a sender that stamps prefetches its slots for writing. With plain messages, that slows polling loops.

const LINE_LEN: usize = 64;
/// So many bytes ahead, a line has arrived by the time that the receiver comes to it.
const AHEAD_LEN: usize = 12 * LINE_LEN;

impl<T> Consumer<T> {
    const SLOTS_PER_LINE: u64 = slots_in::<T>(LINE_LEN);
    const SLOTS_AHEAD: u64 = slots_in::<T>(AHEAD_LEN);

    /// Has the processor fetch the next message, and the words that go with it.
    #[inline]
    pub(crate) fn prefetch(&self) {
        self.lane.prefetch(self.granted);
        self.state().prefetch();
    }

    /// Has the processor fetch the slot behind the last run. Most often, the next run of a stream begins there.
    #[inline]
    pub(crate) fn prefetch_behind_run(&self) {
        self.lane.prefetch(self.granted);
    }

    /// Has the processor fetch the next messages that have numbers. A masked run is too short for the calls below.
    #[inline(never)]
    pub(crate) fn prefetch_assigned(&self) {
        let mut position = self.head;
        let end = self.state().assigned_relaxed().min(self.head + Self::SLOTS_AHEAD);
        while position < end {
            self.lane.prefetch(position);
            position += Self::SLOTS_PER_LINE;
        }
    }

    /// Has the processor fetch a later message than the one at `position`.
    #[inline]
    fn prefetch_ahead(&self, position: u64) {
        if position + Self::SLOTS_AHEAD < self.movable {
            self.lane.prefetch(position + Self::SLOTS_AHEAD);
        }
    }

    /// Has the processor fetch messages that follow the next `len`, from where the last call has stopped.
    #[inline]
    fn prefetch_after_chunk(&self, len: u64) {
        let mut position = self.head + len.max(Self::SLOTS_AHEAD);
        let end = self.movable.min(self.head + len + Self::SLOTS_AHEAD);
        while position < end {
            self.lane.prefetch(position);
            position += Self::SLOTS_PER_LINE;
        }
    }
}

/// Returns how many slots fit into so many bytes, but at least one.
const fn slots_in<T>(bytes: usize) -> u64 {
    match bytes.checked_div(size_of::<T>()) {
        Some(slots @ 1..) => slots as u64,
        _ => 1,
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// For how long a receiver has the sender of a lane pass a fence after each publication.
//
// A sender with a bell passes its fence by ringing. Fences cost some nanoseconds a message, and spare the receiver a
// heavy barrier when it parks. So they last for a number of messages, and a park renews them.

/// Whether the sender of one lane rings or passes fences for its receiver, and until when.
///
/// In each method, `granted` is the position after the receiver's last run.
pub(crate) struct SenderFences {
    /// The fences last at least until this position is granted. 0 if there are none.
    until: u64,
    /// The position at which the receiver last considered fences.
    parked_at: u64,
    /// The lane has a bit in the receiver's doorbell.
    pub(crate) has_bell: bool,
}

impl SenderFences {
    /// A sender with a bell rings from its first message on.
    fn new(lane: &LaneState, granted: u64) -> Self {
        let has_bell = lane.has_bell();
        let until = if has_bell { FENCED_MESSAGES } else { 0 };
        Self { until, parked_at: granted, has_bell }
    }

    /// Whether the sender passes fences for this receiver.
    #[inline]
    pub(crate) fn are_on(&self) -> bool {
        self.until != 0
    }

    /// Whether the sender does not ring, so that the receiver has to read the lane's tail.
    #[inline]
    pub(crate) fn is_polled(&self) -> bool {
        !(self.has_bell & self.are_on())
    }

    /// The receiver is about to park. Asks for fences if they would have lasted from its last park to this one. True if
    /// a heavy barrier has to follow.
    pub(crate) fn request_if_frequent(&mut self, lane: &LaneState, granted: u64) -> bool {
        let (were_on, is_frequent) = (self.are_on(), self.note_park(granted));
        if is_frequent && !were_on {
            lane.request_fences();
        }
        if is_frequent || were_on {
            self.until = granted + FENCED_MESSAGES;
        }
        !were_on
    }

    /// Asks a sender with a bell to ring: only until the next run, if parks are rare. A heavy barrier has to follow.
    pub(crate) fn request_rings(&mut self, lane: &LaneState, granted: u64) {
        lane.request_fences();
        self.until = granted + if self.note_park(granted) { FENCED_MESSAGES } else { 0 };
    }

    /// True if the last park was only a few messages ago.
    fn note_park(&mut self, granted: u64) -> bool {
        granted <= std::mem::replace(&mut self.parked_at, granted) + FENCED_MESSAGES
    }

    /// Notes that the receiver parks, and relies on the fences that it has.
    #[inline]
    pub(crate) fn renew(&mut self, _: &LaneState, granted: u64) {
        if self.are_on() {
            self.until = self.until.max(granted + FENCED_MESSAGES);
        }
    }

    /// Whether there are fences, and the receiver has not parked for many messages.
    #[inline]
    pub(crate) fn are_unused(&self, granted: u64) -> bool {
        (1..granted).contains(&self.until)
    }

    /// Ends the fences as soon as the lane is no longer [young](LaneState::is_young). So an actor that finds its first
    /// message at once still parks and ends without a heavy barrier.
    pub(crate) fn end_after_youth(&mut self, lane: &LaneState, granted: u64) {
        if lane.is_young() { self.until = YOUNG_MESSAGES } else { self.end(lane, granted) }
    }

    /// Takes the request for fences back, if there is one.
    #[cold]
    pub(crate) fn end(&mut self, lane: &LaneState, _: u64) {
        if std::mem::take(&mut self.until) != 0 {
            lane.end_fences();
        }
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// The messages of a lane whose receiver has left. `LaneState` decides which these are.

/// The messages that a leaving receiver has taken, oldest first. Dropping this drops them, which runs user code.
pub(crate) struct Unread<T> {
    lane: Arc<Lane<T>>,
    positions: Range<u64>,
}

impl<T> Unread<T> {
    /// Takes the messages that a lane still holds. None if there are none.
    ///
    /// The caller calls this once for a lane, after `set_receiver_gone` and a heavy barrier. The lane's consumer, if
    /// there ever was one, is gone or will not be used again. The caller has to wake the sender afterwards.
    pub(crate) fn drain(lane: Arc<Lane<T>>) -> Option<Self> {
        let head = lane.state.head();
        let mut positions = head..head;
        loop {
            positions.end = positions.end.max(lane.state.drain_end());
            if lane.state.finish_drain(&positions) {
                return (!positions.is_empty()).then(|| Self { lane, positions });
            }
        }
    }

    /// Returns how many messages are left.
    pub(crate) fn len(&self) -> u64 {
        self.positions.end - self.positions.start
    }
}

impl<T> Iterator for Unread<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        let position = self.positions.next()?;
        // SAFETY: the slots from the receiver's head to a published tail hold messages (I1), and the drain has made
        // these its own. The sender takes back only later ones, and writes to none of these slots (`SLOTS_KEPT`). The
        // line above has counted the message as moved.
        Some(unsafe { self.lane.read(position) })
    }
}

impl<T> Drop for Unread<T> {
    fn drop(&mut self) {
        let mut panic = None;
        if needs_drop::<T>() {
            self.for_each(|value| drop_catching(value, &mut panic));
        }
        self.lane.state.free_kept_slots();
        resume_panic(panic);
    }
}
