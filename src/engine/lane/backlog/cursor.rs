//! A member's cursor: how far the member has read the broadcasts of one group.
//!
//! A member touches a slot only while its head says READING. A plain member keeps all slots from its head on. A member
//! that skips, or was removed, keeps only the slot that it is reading: it may hold a reference, which cannot be
//! revoked.
//!
//! ```text
//!   member                       removing thread          writer of a full lane, under the lock
//!     head = index | READING       state = REMOVED          raises `lost_below`
//!     light barrier                heavy barrier            fence
//!     REMOVED? then it stops       tells the backlog        reads the heads
//!     if it skips: fence                                    frees what no member is reading
//!     below `lost_below`? then it asks under the lock
//! ```
//!
//! *If the member reads the state, or `lost_below`, before it is written*, its READING is visible to the writer.
//! *Otherwise* it stops, or learns under the lock what the writer has decided. So a send that fails costs it no
//! message.

use super::{GroupBacklog, NO_INDEX};
use crate::engine::trace::Label;
use crate::sync::atomic::{AtomicU8, AtomicU64};
use crate::sync::{Arc, Count, Ordering::Relaxed, thread_id};

/// In `head`: the member is reading messages from this index on.
const READING: u64 = 1 << 63;
/// In `head` and `start`: the dispatcher has not begun the membership. It is beyond every broadcast.
const NOT_BEGUN: u64 = READING - 1;

/// In `state`. A plain member has 0, and so tests one word for each message.
const SKIPS: u8 = 1;
const REMOVED: u8 = 2;

/// In `id`: the backlog does not have the member yet, or not any more.
const UNKNOWN: u64 = u32::MAX as u64;
const FINISHED: u64 = UNKNOWN - 1;

/// The head of one member in its group, and whether the member is reading there.
///
/// The first cache line has all that the member needs to read a message.
#[repr(C, align(64))]
pub(crate) struct Cursor {
    head: AtomicU64,
    /// The member [calls back](super::calls) when it has passed this index. Written under the lock.
    call_at: AtomicU64,
    state: AtomicU8,
    skips: bool,
    pub(crate) backlog: Arc<GroupBacklog>,
    /// The index of the first message, plus the number of those that the member has passed over.
    start: Count,
    /// How many messages the member has received, once its head does not tell that any more.
    received: Count,
    /// A skipping member that has left reads nothing below this index. That frees no slot.
    pub(super) expired_to: Count,
    /// The thread that has begun the member's last run.
    thread: Count,
    /// The member's place in the backlog. Read and written under the lock.
    id: Count,
    /// The stalls of the group's earlier lanes, which do not concern the member.
    pub(super) stalls_before: Count,
    pub(crate) receiver_id: u64,
    pub(crate) receiver_label: Label,
}

impl Cursor {
    pub(crate) fn new(
        backlog: Arc<GroupBacklog>,
        skips: bool,
        receiver_id: u64,
        receiver_label: Label,
    ) -> Arc<Self> {
        let cursor = Self {
            head: AtomicU64::new(NOT_BEGUN),
            call_at: AtomicU64::new(NO_INDEX),
            state: AtomicU8::new(if skips { SKIPS } else { 0 }),
            skips,
            backlog,
            start: Count::default(),
            received: Count::default(),
            expired_to: Count::default(),
            id: Count::default(),
            thread: Count::default(),
            stalls_before: Count::default(),
            receiver_id,
            receiver_label,
        };
        cursor.start.set(NOT_BEGUN);
        cursor.id.set(UNKNOWN);
        Arc::new(cursor)
    }

    /// Whether the member loses messages instead of applying backpressure.
    #[inline]
    pub(crate) fn skips(&self) -> bool {
        self.skips
    }

    /// Whether the group has removed the member.
    #[inline]
    pub(crate) fn is_removed(&self) -> bool {
        // Relaxed: the barrier of `begin_read` orders it. A cursor that says READING keeps its slot anyway.
        self.state.load(Relaxed) == REMOVED
    }

    /// Whether the member reads no more.
    pub(crate) fn is_finished(&self) -> bool {
        self.id.get() == FINISHED
    }

    /// Returns how many messages the member has received. That never falls.
    pub(crate) fn received(&self) -> u64 {
        if self.skips {
            return self.received.get();
        }
        // The head first: the start is raised before it.
        let (head, _) = self.head();
        self.received.raise(if head == NOT_BEGUN {
            0
        } else {
            head.saturating_sub(self.start.get())
        })
    }

    /// Returns how often the group's writers had to wait for a free slot.
    pub(crate) fn stalls(&self) -> u64 {
        self.backlog.common.stalls.get().saturating_sub(self.stalls_before.get())
    }

    // ── the member's side ──────────────────────────────────────────────────────────────────────────────────

    /// Returns the index of the first message. The member has an entry of the group, and has begun none.
    pub(crate) fn start(&self) -> u64 {
        self.start.get()
    }

    /// Notes that the calling thread begins a run.
    #[inline(always)]
    pub(crate) fn note_thread(&self) {
        self.thread.set(thread_id() as u64);
    }

    /// Whether the calling thread has read all messages before this index for the member.
    #[inline(always)]
    pub(super) fn was_read_here(&self, index: u64) -> bool {
        self.thread.get() == thread_id() as u64 && self.head().0 == index
    }

    /// Marks the cursor as reading from `head` on. False if the member was removed, or has lost this message: then it
    /// must not read.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn begin_read(&self, head: u64) -> bool {
        // Release: replaces the store of `advance`, with the same partner. The barrier orders it before what follows.
        self.head.store(head | READING, ord!("tap.begin.publish", Release));
        // Pairs with the heavy barrier in `set_removed`.
        light!("tap.begin.light");
        // Relaxed: the barrier orders it.
        self.state.load(Relaxed) == 0 || self.begin_if_kept(head)
    }

    #[cold]
    fn begin_if_kept(&self, head: u64) -> bool {
        if self.is_removed() {
            return false;
        }
        // Pairs with the fence in `announce_loss`.
        fence!("skip.reader.fence", SeqCst);
        let is_kept = self.lost_from(head) == 0;
        if is_kept {
            self.received.increment_alone();
        }
        is_kept
    }

    /// Returns how many messages a skipping member has lost of the run that goes on at `index`, or more if it has lost
    /// all of them.
    #[inline]
    pub(crate) fn lost_from(&self, index: u64) -> u64 {
        if self.may_have_lost(index) { self.kept_from(index).saturating_sub(index) } else { 0 }
    }

    #[inline]
    pub(super) fn may_have_lost(&self, index: u64) -> bool {
        // Relaxed: the fences order it for a member that reads.
        index < self.backlog.lost_below.load(Relaxed).max(self.expired_to.get())
    }

    /// Notes that the member's next head lies behind so many messages that it has not read.
    pub(crate) fn add_skipped(&self, count: u64) {
        self.start.set(self.start.get() + count);
    }

    /// Frees the slots before `head`, and ends the reading.
    #[inline]
    pub(crate) fn advance(&self, head: u64) {
        // Release: pairs with `head`: the messages were read before their writer drops them.
        self.head.store(head, ord!("tap.head.publish", Release));
    }

    /// Whether a lane waits until the member has come to `head`.
    #[inline(always)]
    pub(crate) fn is_call_due(&self, head: u64) -> bool {
        // Relaxed: the barriers of the call order it.
        head > self.call_at.load(Relaxed)
    }

    // ── the backlog's side ─────────────────────────────────────────────────────────────────────────────────

    pub(super) fn id(&self) -> usize {
        self.id.get() as usize
    }

    /// Gives the member its place in the backlog; with none, takes it away for good.
    pub(super) fn set_id(&self, id: Option<usize>) {
        self.id.set(id.map_or(FINISHED, |id| id as u64));
    }

    pub(super) fn has_begun(&self) -> bool {
        self.start.get() != NOT_BEGUN
    }

    pub(super) fn begin_at(&self, index: u64) {
        self.start.set(index);
        self.advance(index);
    }

    /// Returns the member's head, and whether it is reading there.
    #[inline]
    pub(super) fn head(&self) -> (u64, bool) {
        // Acquire: pairs with `advance`.
        let head = self.head.load(ord!("tap.head.read", Acquire));
        (head & !READING, head & READING != 0)
    }

    pub(super) fn set_call_at(&self, index: u64) {
        // Relaxed: see `is_call_due`.
        self.call_at.store(index, Relaxed);
    }

    /// Forbids the member to begin to read.
    pub(super) fn set_removed(&self) {
        // Relaxed: the barrier orders it.
        self.state.store(REMOVED, Relaxed);
        // Pairs with the light barrier in `begin_read`.
        heavy!("tap.remove.heavy");
    }
}

impl GroupBacklog {
    /// Has skipping members ask under the lock, which the caller holds, before they read below this index. Returns the
    /// earlier one.
    pub(super) fn announce_loss(&self, below: u64) -> u64 {
        // Relaxed, both: the lock admits one writer, and the fence orders the store.
        let before = self.lost_below.load(Relaxed);
        if below > before {
            self.lost_below.store(below, Relaxed);
            // Pairs with the fence in `begin_if_kept`.
            fence!("skip.sender.fence", SeqCst);
        }
        before
    }

    /// Takes back the part of an announced loss that has not happened, so that members read those messages without the
    /// lock.
    pub(super) fn limit_loss(&self, below: u64) {
        // Relaxed: each value covers all losses so far.
        self.lost_below.store(below, Relaxed);
    }
}
