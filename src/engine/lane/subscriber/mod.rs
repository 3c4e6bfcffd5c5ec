//! A subscriber's cursor: where one member of a group reads the lane of a broadcaster.
//!
//! A broadcaster's lane has one tail, and a head for each subscriber. A slot is free when the slowest has passed it.
//!
//! ```text
//!   head      JOINING ─▶ position ─▶ position | READING ─▶ position … ─▶ DONE | received
//!   written   at birth   dispatcher  subscriber                          subscriber, when it reads no more
//!
//!   removed   the subscriber must not begin to read     one flag for all cursors of a member, by the removing thread
//!   revoked   a heavy barrier has passed since          one flag for each cursor, by the same thread
//! ```
//!
//! **Joining.** A new cursor keeps every slot in use. The pass that adds the subscriber sets its head to the position
//! after the last message with a sequence number, before it hands out anything that follows. A sender that needs a free
//! slot reads all heads, and *then* whether the list of subscribers has changed. If a head that it has read has moved
//! past the new subscriber's start, the sender sees the change, and begins again with the new subscriber in its list.
//!
//! **Removal** can happen while the subscriber reads:
//!
//! ```text
//!   subscriber                   removing thread               sender
//!     head = position | READING    removed = true                reads revoked
//!     light barrier                heavy barrier                 reads the head
//!     removed? then it stops       revoked = true                revoked, and not READING: the slots are free
//! ```
//!
//! *If the subscriber reads `removed` before it is set*, its READING is visible before `revoked` is. *Otherwise* it
//! stops. So a sender that sees `revoked`, and then a head without READING, knows that the subscriber will never read
//! again. The sender waits for a subscriber that is in the middle of a message: it may hold a reference, which cannot
//! be revoked.
//!
//! **Skipping.** If only skipping subscribers hold the oldest slot of a full lane, the sender removes them from the
//! older half of the lane. It leaves them the slots that it could not use anyway. That happens often, so each side
//! passes a fence in place of its barrier:
//!
//! ```text
//!   subscriber                       sender
//!     head = position | READING        skip_to = tail - capacity / 2
//!     fence                            fence
//!     below skip_to? then it stops     reads the head: if not READING, the slots before skip_to are free
//! ```
//!
//! **Reports.** How many messages the subscriber has received follows from its head and its start. At the end, the head
//! itself has that number. The head does not move for messages that a removed subscriber loses, and a skipping one has
//! a count of its own. So the number never falls.
//!
//! [`list`] has all cursors of one lane.

mod list;

pub(crate) use list::{CursorCache, Subscribers};

use std::mem::offset_of;

use super::state::{LaneCounts, LaneState};
use crate::engine::trace::LabelCell;
use crate::sync::atomic::{AtomicBool, AtomicU8, AtomicU64};
use crate::sync::{Arc, Ordering::Relaxed};

/// In `head`: the subscriber is reading messages from this position on.
const READING: u64 = 1 << 62;
/// In `head`: the dispatcher has not added the subscriber yet. Every slot stays in use.
const JOINING: u64 = 1 << 63;
/// In `head`: the subscriber reads no more, and keeps no slot in use. The other bits say how many messages it has
/// received.
const DONE: u64 = JOINING | READING;
/// In `start`: the dispatcher has not added the subscriber yet.
const UNKNOWN: u64 = u64::MAX;

/// Says that a member was removed from its group. All cursors of the membership share it.
pub(crate) struct RemovalFlag {
    /// 0, [`SKIPS`] or [`REMOVED`]. So a plain member tests one word for each message.
    state: AtomicU8,
    skips: bool,
}

const SKIPS: u8 = 1;
const REMOVED: u8 = 2;

/// See the module's documentation. The first cache line has all that the subscriber needs to read a message.
#[repr(C, align(64))]
pub(crate) struct SubscriberCursor {
    /// Written by the subscriber, once it has joined.
    head: AtomicU64,
    removal: Arc<RemovalFlag>,
    /// The position of the subscriber's first message. Written once, by the dispatcher, before it hands out a run.
    start: AtomicU64,
    skipping: Option<Skipping>,
    /// The position after the subscriber's last message, once that is known. Written by the dispatcher.
    end: AtomicU64,
    /// The lane's tail when the cursor was made. Reports count from here until the subscriber has its start.
    made_at: u64,
    /// Written by the thread that removes the subscriber.
    revoked: AtomicBool,
    /// Names the subscriber in traces.
    pub(crate) receiver_label: LabelCell,
}

// Only `obeyed_to` lies beyond the first line.
const _: () = assert!(offset_of!(SubscriberCursor, end) <= 64 + 8);

#[derive(Default)]
#[repr(C)]
struct Skipping {
    /// The subscriber must not begin to read below this position. Written by the sender.
    skip_to: AtomicU64,
    /// The subscriber reads nothing below this position either. Written by the dispatcher, and frees no slot.
    expired_to: AtomicU64,
    /// How many messages the subscriber has passed over, and how many it has received.
    skipped: AtomicU64,
    received: AtomicU64,
    /// The sender has seen that the subscriber obeys a `skip_to` of this position. Only the sender uses it.
    obeyed_to: AtomicU64,
}

impl Skipping {
    fn set_skip_to(&self, position: u64) {
        // Relaxed: the fence orders it.
        self.skip_to.store(position, Relaxed);
        // Pairs with the fence in `begin_if_kept`.
        fence!("skip.sender.fence", SeqCst);
    }
}

impl RemovalFlag {
    pub(crate) fn new(skips: bool) -> Self {
        Self { state: AtomicU8::new(if skips { SKIPS } else { 0 }), skips }
    }

    /// Forbids the member to begin to read. [`SubscriberCursor::revoke`] has to follow for each of its cursors.
    pub(crate) fn remove(&self) {
        // Relaxed: the barrier orders it.
        self.state.store(REMOVED, Relaxed);
        // Pairs with the light barrier in `SubscriberCursor::begin_read`.
        heavy!("tap.remove.heavy");
    }
}

impl SubscriberCursor {
    pub(crate) fn new(removal: Arc<RemovalFlag>, made_at: u64) -> Arc<Self> {
        let skips = removal.skips;
        Arc::new(Self {
            removal,
            made_at,
            head: AtomicU64::new(JOINING),
            revoked: AtomicBool::new(false),
            skipping: skips.then(Skipping::default),
            start: AtomicU64::new(UNKNOWN),
            end: AtomicU64::new(u64::MAX),
            receiver_label: LabelCell::default(),
        })
    }

    // ── the dispatcher's side ──────────────────────────────────────────────────────────────────────────────

    /// Adds the subscriber: it gets the messages from this position on.
    pub(crate) fn join_at(&self, position: u64) {
        // Relaxed: the entry of the first run releases it to the subscriber.
        self.start.store(position, Relaxed);
        // By compare and exchange, since the subscriber may be gone already. Relaxed: messages that get their sequence
        // numbers from now on are published after it. A sender that has read the heads of their readers (Acquire) sees
        // it.
        self.head.compare_exchange(JOINING, position, Relaxed, Relaxed).ok();
    }

    /// Ends the subscription: the subscriber gets no message from this position on.
    pub(crate) fn end_at(&self, position: u64) {
        // Relaxed: a head that has reached it is final, whenever the sender sees that. The sender is woken to check.
        self.end.store(position, Relaxed);
    }

    /// Has a skipping subscriber lose the messages below this position. See `inbox/skipping.rs`.
    pub(super) fn expire_below(&self, position: u64) {
        // Relaxed: a subscriber that misses it reads a message whose slot is still its own.
        self.skipping.as_ref().inspect(|it| _ = it.expired_to.fetch_max(position, Relaxed));
    }

    /// Whether the subscriber will begin no message below this position.
    pub(super) fn has_lost_below(&self, position: u64) -> bool {
        position <= self.lost_to() || self.is_removed()
    }

    // ── the subscriber's side ──────────────────────────────────────────────────────────────────────────────

    /// Returns the position of the first message. The caller has read a run of this lane.
    pub(crate) fn start(&self) -> u64 {
        // Relaxed: the entry of the run was read with Acquire.
        self.start.load(Relaxed)
    }

    /// Marks the cursor as reading from `head` on. False if the subscriber was removed, or has to skip this message:
    /// then it must not read.
    #[inline]
    pub(crate) fn begin_read(&self, head: u64) -> bool {
        // Release: replaces the store of `advance`, with the same partner. The barrier orders it before what follows.
        self.head.store(head | READING, ord!("tap.begin.publish", Release));
        // Pairs with the heavy barrier in `RemovalFlag::remove`: that thread's sender sees READING, or we see
        // `removed`.
        light!("tap.begin.light");
        // Relaxed: the barrier orders it.
        self.removal.state.load(Relaxed) == 0 || self.begin_if_kept(head)
    }

    /// Counts a message as received if the sender keeps it for a skipping subscriber, whose cursor says READING.
    #[cold]
    fn begin_if_kept(&self, position: u64) -> bool {
        let Some(skipping) = self.skipping.as_ref().filter(|_| !self.is_removed()) else {
            return false;
        };
        // Pairs with the fence in `set_skip_to`: the sender sees READING, or we see `skip_to`.
        fence!("skip.reader.fence", SeqCst);
        let is_kept = position >= self.lost_to();
        if is_kept {
            // Relaxed: a report.
            skipping.received.store(self.received_before(position + 1), Relaxed);
        }
        is_kept
    }

    /// Whether the subscriber loses messages instead of applying backpressure.
    #[inline]
    pub(crate) fn skips(&self) -> bool {
        self.skipping.is_some()
    }

    /// Returns the position below which the subscriber has to skip. 0 unless it is a skipping one.
    #[inline]
    pub(super) fn lost_to(&self) -> u64 {
        // Relaxed: see `expire_below`.
        let expired_to = self.skipping.as_ref().map_or(0, |it| it.expired_to.load(Relaxed));
        self.skip_to().max(expired_to)
    }

    #[inline]
    fn skip_to(&self) -> u64 {
        // Relaxed: the fences order it for a subscriber that reads, and the sender reads its own store.
        self.skipping.as_ref().map_or(0, |it| it.skip_to.load(Relaxed))
    }

    /// Notes that the subscriber's next head lies behind so many messages that it has not read.
    pub(crate) fn add_skipped(&self, count: u64) {
        // Relaxed: only the subscriber uses it.
        self.skipping.as_ref().inspect(|it| _ = it.skipped.fetch_add(count, Relaxed));
    }

    /// Returns how many messages the subscriber has received, if its head is here. For the subscriber.
    fn received_before(&self, head: u64) -> u64 {
        // Relaxed: see `add_skipped`.
        let skipped = self.skipping.as_ref().map_or(0, |it| it.skipped.load(Relaxed));
        head.saturating_sub(self.start() + skipped)
    }

    /// Whether the subscriber was removed.
    #[inline]
    pub(crate) fn is_removed(&self) -> bool {
        // Relaxed: the barrier of `begin_read` orders it. A cursor that says READING keeps its slots anyway.
        self.removal.state.load(Relaxed) == REMOVED
    }

    /// Frees the slots before `head`, and ends the reading.
    #[inline]
    pub(crate) fn advance(&self, head: u64) {
        // Release: pairs with `needed_from`: the messages were read before the sender drops them.
        self.head.store(head, ord!("tap.head.publish", Release));
    }

    /// Notes that the subscriber has read its last message, before `head`.
    pub(crate) fn finish_at(&self, head: u64) {
        self.finish_with(self.received_before(head));
    }

    /// Notes that the subscriber reads no more, and is in no report.
    pub(crate) fn finish(&self) {
        self.finish_with(0);
    }

    fn finish_with(&self, received: u64) {
        // By swap, since the dispatcher may be in `join_at`. Release: pairs with `needed_from`.
        self.head.swap(DONE | received, ord!("tap.head.finish", Release));
    }

    // ── the sender's side ──────────────────────────────────────────────────────────────────────────────────

    /// Returns the position from which on the subscriber may still read. None if it reads no more, which is final.
    #[inline]
    pub(crate) fn needed_from(&self) -> Option<u64> {
        self.needed_beyond(0)
    }

    /// Returns the position from which on the sender keeps the slots. Only the sender may call this.
    fn kept_from(&self) -> Option<u64> {
        // A subscriber says READING for a moment before it finds that it has to skip.
        // Relaxed: the sender's own store.
        let obeyed_to = self.skipping.as_ref().map_or(0, |it| it.obeyed_to.load(Relaxed));
        self.needed_beyond(self.skip_to()).map(|position| position.max(obeyed_to))
    }

    /// Returns the position from which on the subscriber keeps the slots, even if it is told to skip.
    fn pinned_from(&self) -> Option<u64> {
        // Relaxed: a slot is freed only after `needed_beyond`. A subscriber that stops reading wakes the sender.
        let is_at_rest = || self.head.load(Relaxed) & DONE == 0;
        if self.skips() && is_at_rest() { None } else { self.needed_from() }
    }

    /// Has a skipping subscriber go on at `skip_to`, if it still needs the `oldest` message. True if it does.
    fn skip_if_behind(&self, oldest: u64, skip_to: u64) -> bool {
        let is_behind = || self.kept_from().is_some_and(|kept_from| kept_from <= oldest);
        let Some(skipping) = self.skipping.as_ref().filter(|_| is_behind()) else {
            return false;
        };
        // First the one slot. If the subscriber begins to read it at this moment, the send can fail. That must not cost
        // the subscriber further messages.
        skipping.set_skip_to(oldest + 1);
        if !is_behind() {
            // Relaxed: only the sender uses it.
            skipping.obeyed_to.store(oldest + 1, Relaxed);
            if skip_to > oldest + 1 {
                skipping.set_skip_to(skip_to);
            }
        }
        true
    }

    #[inline(always)]
    fn needed_beyond(&self, skip_to: u64) -> Option<u64> {
        // Acquire: pairs with `revoke`: the head that is read next is not older than the barrier.
        let revoked = self.revoked.load(ord!("tap.revoked.read", Acquire));
        // Acquire: pairs with `advance` and `finish`.
        match self.head.load(ord!("tap.head.read", Acquire)) {
            head if head & DONE == DONE => None,
            JOINING => Some(0),
            head if head & READING != 0 => Some(head & !READING),
            // Relaxed: see `end_at`.
            head if revoked || head >= self.end.load(Relaxed) => None,
            head => Some(head.max(skip_to)),
        }
    }

    /// Whether the dispatcher has yet to add the subscriber. It never will if it has forgotten the lane.
    pub(crate) fn is_joining(&self) -> bool {
        // Relaxed: no other data depends on it.
        self.head.load(Relaxed) == JOINING
    }

    /// Returns the position after the subscriber's last message, or the highest one while it is a member.
    pub(crate) fn end(&self) -> u64 {
        // Relaxed: an old value is too high. The caller then takes a message for its own that is not.
        self.end.load(Relaxed)
    }

    /// Returns the subscriber's head. None before it was added, after it has finished, and after its removal.
    pub(crate) fn position(&self) -> Option<u64> {
        let is_joining = self.is_joining();
        let is_removed = self.is_removed();
        self.needed_beyond(self.lost_to()).filter(|_| !is_joining && !is_removed)
    }

    // ── the removing thread's side ─────────────────────────────────────────────────────────────────────────

    /// Tells the sender that the member [was removed](RemovalFlag::remove).
    pub(crate) fn revoke(&self) {
        // Release: pairs with `needed_from`.
        self.revoked.store(true, ord!("tap.revoked.publish", Release));
    }

    // ── reports ────────────────────────────────────────────────────────────────────────────────────────────

    /// Whether the subscriber blocks the sender if it is a whole lane behind. A skipping one does only while it reads.
    fn applies_backpressure(&self) -> bool {
        self.pinned_from().is_some()
    }

    /// Returns how many slots the sender cannot use until the subscriber reads on. If the subscriber has left, not all
    /// of these messages are for it.
    pub(crate) fn kept_slots(&self, lane: &LaneState) -> u64 {
        // The tail first, so that the result is never too high.
        let (tail, is_joining) = (lane.published().0, self.is_joining());
        self.pinned_from().filter(|_| !is_joining).map_or(0, |head| tail.saturating_sub(head))
    }

    /// Returns the counts of the lane as far as they concern this subscriber, as of some moment during the call.
    pub(crate) fn counts(&self, lane: LaneCounts) -> LaneCounts {
        // Relaxed: a report.
        let start = self.start.load(Relaxed);
        // Relaxed: a report.
        let (end, removed) = (self.end.load(Relaxed), self.is_removed());
        // Relaxed: a report.
        let head = match self.head.load(Relaxed) {
            head if head & DONE == DONE => {
                let received = head & !DONE;
                return LaneCounts { sent: received, assigned: received, received };
            }
            head if head == JOINING || start == UNKNOWN => {
                let sent =
                    if removed { 0 } else { lane.sent.min(end).saturating_sub(self.made_at) };
                return LaneCounts { sent, assigned: 0, received: 0 };
            }
            head => head & !READING,
        };
        let received = match &self.skipping {
            // Relaxed: a report.
            Some(skipping) => skipping.received.load(Relaxed),
            None => head.saturating_sub(start),
        };
        // Lost messages count neither as sent nor as received.
        let next = if removed { u64::MAX } else { head.max(start).max(self.lost_to()) };
        let own = |position: u64| received + position.min(end).saturating_sub(next);
        LaneCounts { sent: own(lane.sent), assigned: own(lane.assigned), received }
    }
}

impl LaneState {
    /// Whether the lane has ended, or has a message that its receiver has yet to read; of a lane with several readers,
    /// the subscriber with this cursor.
    #[inline]
    pub(crate) fn has_news(&self, cursor: Option<&SubscriberCursor>) -> bool {
        // Relaxed: the caller has written the head.
        let own_head = || Some(self.receiver.head.load(Relaxed));
        self.has_news_from(cursor.map_or_else(own_head, SubscriberCursor::needed_from))
    }
}
