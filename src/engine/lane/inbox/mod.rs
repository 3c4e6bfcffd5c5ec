//! A receiver's inbox: the runs that the dispatcher hands out, in the order of their sequence numbers.
//!
//! ```text
//!   word                 content                                                       written by
//!   entries              [ lap | last | masked | key | len ][ first seq ][ mask ] …    dispatcher
//!   head                 how many entries were read                                    receiver
//!   capacity_requested   a lane waits for a free entry                                 both
//!   overflow             a queue of runs that must not wait for a free entry           both
//!   notices              a queue of its own                                            any thread
//!   closed               no source is left: nothing will follow                        dispatcher, once
//!   last_seq             the sequence number that was handed out last                  dispatcher
//! ```
//!
//! An entry is a **run**: `len` adjacent messages of one lane, with sequence numbers from `first_seq` on. `key` is the
//! receiver's index for the lane. A receiver learns of a lane by its first run. `last` says that the lane ends after
//! the run, so its key is free when the run is read. The messages of an outbox to one of its targets need not have
//! adjacent numbers. Then the run is *masked*: the numbers are `first_seq` plus the positions of the bits of `mask`.
//!
//! *Orderings.* The dispatcher writes the first word of an entry last, with Release, and the receiver reads it first,
//! with Acquire. An entry is there if its lap bit is the one of this turn of the ring. So the ring needs no tail, and
//! the receiver polls the very word that will be written. A receiver that reads t as handed out
//! (`board/floor.rs`), and then finds nothing, has received everything up to t.
//!
//! *Overflow.* An ended lane must not wait: a receiver that does not read would delay the news of the end for every
//! other component. So if the inbox is full, the pass appends the runs of ended lanes to a queue behind a lock.
//! The last runs of members that have left go the same way. While the queue is not empty, the inbox
//! counts as full, so nothing passes a run that waits there. The receiver first reads what is left in the ring, which
//! is older. Then it takes the whole queue, and reads that before it returns to the ring. The queue has at most a run
//! for each message of the ended lanes, and one for each end. The inbox of a pool's worker lets the runs of all its
//! lanes overflow.
//!
//! *Free entries.* The receiver frees an entry as soon as it has read the entry, not at its next call: that can come
//! late. If a lane has to wait, the dispatcher sets `capacity_requested`, passes a fence, and reads the head
//! again. The receiver publishes its head, passes a fence, and reads `capacity_requested`. At least one of them sees
//! what the other has written. A receiver that finds the request requests a pass.
//!
//! [`run`] has an entry, [`notices`] the queue of notices, [`skipping`] the overflow of a skipping member, and
//! [`stats`] what reports say.

mod notices;
mod run;
mod skipping;
mod stats;

use std::collections::VecDeque;

use crate::engine::wait::Parker;
use crate::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use crate::sync::{Arc, Guard, LineAligned, Mutex, Ordering::Relaxed, lock_spinning, prefetch};
use notices::NoticeQueue;
pub(crate) use run::Run;
use skipping::LossLimit;
pub(crate) use skipping::NO_LANE;

/// The largest number of entries of an inbox.
pub(crate) const ENTRIES_MAX: usize = 1 << 31;

/// The largest number of lanes that a receiver can have at once.
pub(crate) const LANES_MAX: usize = 1 << 28;

const LAP: u64 = 1 << 63;
const LAST: u64 = 1 << 62;
const MASKED: u64 = 1 << 61;
const KEY_SHIFT: u32 = 32;
const KEY_MASK: u64 = (LANES_MAX as u64 - 1) << KEY_SHIFT;
const LEN_MASK: u64 = u32::MAX as u64;

/// In `joined_at`: the dispatcher has not added the inbox yet.
const NOT_JOINED: u64 = u64::MAX;
/// In `destination_id`: the dispatcher does not know this inbox, or no longer.
const NO_DESTINATION: u32 = u32::MAX;

/// What the dispatcher and one receiver share. The first cache line has what the fast path needs. Its writers, and the
/// readers that ask for the receiver's progress, would disturb the other fields.
#[repr(C)]
pub(crate) struct Inbox {
    /// The last sequence number that was handed to the receiver.
    last_seq: AtomicU64,
    /// Whether the receiver has ever had two lanes at once.
    has_had_two_lanes: AtomicBool,
    pub(crate) notices: NoticeQueue,
    /// How many entries the receiver has read.
    head: LineAligned<AtomicU64>,
    entries: Arc<[Entry]>,
    /// The capacity that reports show. An inbox of capacity 1 has a second entry, which is reserved for broadcasts: see
    /// `dispatcher/destination.rs`.
    capacity: usize,
    /// Whether a lane waits for a free entry. The receiver reads it for each entry.
    capacity_requested: AtomicBool,
    /// Whether `overflow` has a run. Written under the lock.
    has_overflow: AtomicBool,
    /// Whether the runs of lanes that have not ended may go to `overflow`, too.
    allows_overflow: AtomicBool,
    closed: AtomicBool,
    /// Whether the receiver shares its shard with an end that spins. Set by the dispatcher.
    serves_spinning: AtomicBool,
    /// How often the receiver has set `NEEDS_PASS` on its lanes. Written by the receiver.
    park_count: AtomicU32,
    /// The clock when the dispatcher added this inbox.
    joined_at: AtomicU64,
    /// The dispatcher's index for this inbox. Only the dispatcher reads it.
    destination_id: AtomicU32,
    /// Where the receiver waits.
    parker: Arc<Parker>,
    /// The overflow queue, the oldest run first.
    overflow: Mutex<VecDeque<Run>>,
    /// None unless the receiver is a skipping member.
    loss_limit: Option<LossLimit>,
}

#[derive(Default)]
struct Entry {
    /// Everything but the sequence numbers.
    run: AtomicU64,
    first_seq: AtomicU64,
    /// Written and read in masked runs only.
    mask: AtomicU64,
}

/// Returns the entry of a position, and its lap bit in that turn of the ring.
#[inline]
fn entry_at(entries: &[Entry], position: u64) -> (&Entry, u64) {
    let capacity = entries.len() as u64;
    let lap = if position & capacity == 0 { LAP } else { 0 };
    (&entries[(position & (capacity - 1)) as usize], lap)
}

impl Inbox {
    /// Makes an inbox of at least `capacity` entries. With `skips`, it is that of a skipping member.
    pub(crate) fn new(capacity: usize, skips: bool) -> Self {
        assert!((1..=ENTRIES_MAX).contains(&capacity), "inbox of {capacity} entries");
        let capacity = capacity.next_power_of_two();
        Self {
            entries: (0..capacity.max(2)).map(|_| Entry::default()).collect(),
            capacity,
            head: LineAligned(AtomicU64::new(0)),
            capacity_requested: AtomicBool::new(false),
            has_overflow: AtomicBool::new(false),
            allows_overflow: AtomicBool::new(false),
            overflow: Mutex::new(if skips {
                skipping::new_queue(capacity)
            } else {
                VecDeque::new()
            }),
            loss_limit: skips.then(LossLimit::default),
            notices: NoticeQueue::default(),
            closed: AtomicBool::new(false),
            serves_spinning: AtomicBool::new(false),
            park_count: AtomicU32::new(0),
            joined_at: AtomicU64::new(NOT_JOINED),
            destination_id: AtomicU32::new(NO_DESTINATION),
            parker: Arc::new(Parker::default()),
            last_seq: AtomicU64::new(0),
            has_had_two_lanes: AtomicBool::new(false),
        }
    }

    /// Returns a number that no other inbox has at the same time, and that is not 0.
    pub(crate) fn id(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }

    /// Returns where the receiver waits.
    pub(crate) fn parker(&self) -> &Arc<Parker> {
        &self.parker
    }

    /// Notes that the receiver gets a lane beside another one. That lane has had no message.
    pub(crate) fn note_second_lane(&self) {
        // Relaxed: see `has_had_two_lanes`.
        self.has_had_two_lanes.store(true, Relaxed);
    }

    /// Whether the receiver has ever had two lanes at once. Until then, only one lane can ring its doorbell.
    #[inline(always)]
    pub(crate) fn has_had_two_lanes(&self) -> bool {
        // Relaxed: it is written before the second lane rings, so whatever orders that ring orders this, too.
        self.has_had_two_lanes.load(Relaxed)
    }

    /// Whether a thread that must make no system call may write or read the inbox.
    pub(crate) fn serves_spinning(&self) -> bool {
        // Relaxed: it only chooses between ways to wait.
        self.serves_spinning.load(Relaxed)
    }

    pub(crate) fn set_serves_spinning(&self) {
        // Relaxed: see above.
        self.serves_spinning.store(true, Relaxed);
    }

    /// From now on, only a broadcast waits for a free entry. The capacities of the lanes bound the overflow queue.
    pub(crate) fn allow_overflow(&self) {
        // Relaxed: it is set before the first message is sent, and a pass acquires it with that message.
        self.allows_overflow.store(true, Relaxed);
    }

    pub(crate) fn allows_overflow(&self) -> bool {
        // Relaxed: see above.
        self.allows_overflow.load(Relaxed)
    }

    fn lock_overflow(&self) -> Guard<'_, VecDeque<Run>> {
        // No thread may park there: a spinning one would have to wake it.
        if self.serves_spinning() { lock_spinning(&self.overflow) } else { self.overflow.lock() }
    }

    /// Closes the inbox: no source is left, and nothing more will be handed out.
    pub(crate) fn close(&self) {
        self.notices.close();
        // Release: pairs with `is_closed`: all entries and notices were written before.
        self.closed.store(true, ord!("inbox.close", Release));
    }

    /// Whether nothing more will be handed out. The receiver reads this *before* the look that finds nothing.
    #[inline]
    pub(crate) fn is_closed(&self) -> bool {
        // Acquire: pairs with `close`: the look that follows finds everything that was ever handed out.
        self.closed.load(ord!("inbox.closed.read", Acquire))
    }

    /// Returns how often the receiver has set `NEEDS_PASS` on its lanes. While the count stays the same, the dispatcher
    /// need not read the flags of an outbox's lane again, which would take the cache line from the sender.
    pub(crate) fn park_count(&self) -> u32 {
        // Acquire: pairs with `count_park`: the flags that it counts are visible. A flag that is missed stays set for
        // longer, which costs a request for a pass.
        self.park_count.load(ord!("inbox.sleeps.read", Acquire))
    }

    /// Notes that the dispatcher has added the inbox, under this index and at this clock.
    pub(crate) fn set_destination(&self, id: u32, seq: u64) {
        // Relaxed: only the dispatcher reads it, under its lock.
        self.destination_id.store(id, Relaxed);
        // Relaxed: no other data depends on it.
        self.joined_at.store(seq, Relaxed);
    }

    /// Notes that the inbox has moved to another shard, where it has this index.
    pub(crate) fn move_destination(&self, id: u32) {
        // Relaxed: see `set_destination`.
        self.destination_id.store(id, Relaxed);
    }

    /// Notes that the dispatcher has forgotten the inbox.
    pub(crate) fn clear_destination(&self) {
        // Relaxed: see `set_destination`.
        self.destination_id.store(NO_DESTINATION, Relaxed);
    }

    /// Returns the dispatcher's index for the inbox, if there is one.
    pub(crate) fn destination_id(&self) -> Option<usize> {
        // Relaxed: see `set_destination`.
        let id = self.destination_id.load(Relaxed);
        (id != NO_DESTINATION).then_some(id as usize)
    }

    /// Returns the clock when the dispatcher added the inbox, if it has.
    pub(crate) fn joined_at(&self) -> Option<u64> {
        // Relaxed: see `set_destination`.
        Some(self.joined_at.load(Relaxed)).filter(|&at| at != NOT_JOINED)
    }

    /// Notes that everything handed to the receiver has at most this sequence number. The dispatcher calls this before
    /// it lifts the shard's floor.
    #[inline]
    pub(crate) fn set_last_seq(&self, seq: u64) {
        // Relaxed: released with the floor.
        self.last_seq.store(seq, Relaxed);
    }

    /// Returns the last sequence number that was handed to the receiver. It covers everything that the caller has
    /// read as handed out.
    pub(crate) fn last_seq(&self) -> u64 {
        // Relaxed: acquired with the floor.
        self.last_seq.load(Relaxed).max(self.notices.last_seq())
    }
}

/// The dispatcher's end of an inbox.
pub(crate) struct InboxWriter {
    inbox: Arc<Inbox>,
    /// How many entries were written.
    tail: u64,
    /// Entries below may be written. An old value is too low, never too high.
    limit: u64,
    /// How many runs of the overflow queue are skippable, and not lost yet.
    skippable: usize,
}

impl InboxWriter {
    pub(crate) fn new(inbox: Arc<Inbox>) -> Self {
        let limit = inbox.entries.len() as u64;
        Self { inbox, tail: 0, limit, skippable: 0 }
    }

    pub(crate) fn inbox(&self) -> &Arc<Inbox> {
        &self.inbox
    }

    /// Returns how many entries are free. Reads the receiver's head if they seem to be fewer than `least`.
    #[inline]
    pub(crate) fn free_entries(&mut self, least: u64) -> u64 {
        // Relaxed: only the receiver empties the queue, and every entry that is written after that is younger than the
        // queue's runs. A late "not empty" makes a lane wait, and then the receiver requests a pass.
        if self.inbox.has_overflow.load(Relaxed) {
            return 0;
        }
        if self.limit - self.tail < least {
            // Acquire: pairs with `InboxReader::next`: the receiver has read the entries that are written next.
            let head = self.inbox.head.load(ord!("inbox.head.read", Acquire));
            self.limit = head + self.inbox.entries.len() as u64;
        }
        self.limit - self.tail
    }

    /// Returns how many entries there are beyond the capacity: one for broadcasts, in an inbox of capacity 1.
    pub(crate) fn reserved(&self) -> u64 {
        (self.inbox.entries.len() - self.inbox.capacity) as u64
    }

    /// Writes an entry. One must be [free](Self::free_entries).
    pub(crate) fn write(&mut self, run: Run) {
        debug_assert!(self.tail < self.limit, "no free entry");
        let (entry, lap) = entry_at(&self.inbox.entries, self.tail);
        // Relaxed: the last store releases it.
        entry.first_seq.store(run.first_seq, Relaxed);
        let mut word = lap | u64::from(run.key) << KEY_SHIFT | u64::from(run.len);
        if run.last {
            word |= LAST;
        }
        if run.mask != 0 {
            word |= MASKED;
            // Relaxed: see above.
            entry.mask.store(run.mask, Relaxed);
        }
        // Release: pairs with `InboxReader::next`. Passes on the slots of the run, too.
        entry.run.store(word, ord!("inbox.entry.publish", Release));
        self.tail += 1;
        if let Some(last) = run.last_seq() {
            self.inbox.set_last_seq(last);
        }
    }

    /// Appends a run to the overflow queue. From now on, no entry is [free](Self::free_entries) until the receiver has
    /// taken the queue.
    pub(crate) fn push_overflow(&mut self, run: Run) {
        let mut overflow = self.inbox.lock_overflow();
        if overflow.is_empty() {
            self.skippable = 0;
        }
        if run.can_be_lost() {
            self.skippable = self.inbox.lose_oldest(&mut overflow, self.skippable) + 1;
        }
        if let Some(last) = run.last_seq() {
            self.inbox.set_last_seq(last);
        }
        overflow.push_back(run);
        // Release: pairs with `InboxReader::has_overflow`: the look at the ring that follows finds what is older. (The
        // lock passes on the slots of the run.)
        self.inbox.has_overflow.store(true, ord!("inbox.overflow.publish", Release));
    }

    /// Asks the receiver to request a pass when it has freed an entry. The caller then has to check again whether one
    /// is free.
    pub(crate) fn request_capacity(&mut self) {
        // Relaxed: if it is still set, no head was published since it was set, and the earlier fence is enough.
        if !self.inbox.capacity_requested.load(Relaxed) {
            // Relaxed: the fence orders it. By swap, since the receiver swaps it, too.
            self.inbox.capacity_requested.swap(true, Relaxed);
            // Pairs with the fence in `InboxReader::take_capacity_request`: it sees the request, or we see its head.
            fence!("inbox.waited.core", SeqCst);
        }
        // Reads the head again.
        self.free_entries(u64::MAX);
    }
}

/// The receiver's end of an inbox.
#[repr(C)] // a claim needs only the first field
pub(crate) struct InboxReader {
    inbox: Arc<Inbox>,
    /// The entries of the inbox, one load closer.
    entries: Arc<[Entry]>,
    /// How many entries were read.
    head: u64,
    /// See [`Inbox::park_count`].
    park_count: u32,
}

impl InboxReader {
    pub(crate) fn new(inbox: Arc<Inbox>) -> Self {
        Self { entries: inbox.entries.clone(), inbox, head: 0, park_count: 0 }
    }

    pub(crate) fn inbox(&self) -> &Arc<Inbox> {
        &self.inbox
    }

    /// Whether there is a run or a notice to read.
    #[inline(always)]
    pub(crate) fn has_next(&self) -> bool {
        let (entry, lap) = entry_at(&self.entries, self.head);
        let Inbox { has_overflow, notices, .. } = &*self.inbox;
        // Relaxed, both: a caller that relies on "nothing" holds the shard, under which both are written, or has
        // passed a barrier.
        (entry.run.load(Relaxed) & LAP == lap) | has_overflow.load(Relaxed) | notices.has_any()
    }

    /// Has the processor fetch the words that the fast path needs.
    #[inline(always)]
    pub(crate) fn prefetch(&self) {
        prefetch(&raw const self.inbox.last_seq);
    }

    /// Reads the next run, and frees its entry. Also returns whether a lane waited for that: then the caller has to
    /// request a pass.
    #[inline]
    pub(crate) fn next(&mut self) -> Option<(Run, bool)> {
        let (entry, lap) = entry_at(&self.entries, self.head);
        // Acquire: pairs with `InboxWriter::write`.
        let word = entry.run.load(ord!("inbox.entry.read", Acquire));
        if word & LAP != lap {
            return None;
        }
        let run = Run {
            key: ((word & KEY_MASK) >> KEY_SHIFT) as u32,
            len: (word & LEN_MASK) as u32,
            // Relaxed: written before the word that was just read with Acquire.
            first_seq: entry.first_seq.load(Relaxed),
            // Relaxed: see above.
            mask: if word & MASKED != 0 { entry.mask.load(Relaxed) } else { 0 },
            last: word & LAST != 0,
            is_skippable: false,
        };
        self.head += 1;
        // Release: pairs with `InboxWriter::free_entries`: the entry was read before it is written again.
        self.inbox.head.store(self.head, ord!("inbox.head.publish", Release));
        Some((run, self.take_capacity_request()))
    }

    /// Notes that the receiver has set `NEEDS_PASS` on its lanes.
    pub(crate) fn count_park(&mut self) {
        self.park_count = self.park_count.wrapping_add(1);
        // Release: pairs with `park_count`.
        self.inbox.park_count.store(self.park_count, ord!("inbox.sleeps.publish", Release));
    }

    /// Returns how often the receiver has parked. The count wraps.
    pub(crate) fn park_count(&self) -> u32 {
        self.park_count
    }

    /// Clears the request for a free entry, after one was freed. True if there was a request.
    fn take_capacity_request(&self) -> bool {
        // Pairs with the fence in `InboxWriter::request_capacity`.
        fence!("inbox.waited.receiver", SeqCst);
        // Relaxed: the fence orders it. Read first: a swap would take the cache line from the dispatcher each time.
        self.inbox.capacity_requested.load(Relaxed)
            && self.inbox.capacity_requested.swap(false, Relaxed)
    }

    /// Whether the overflow queue has a run. The receiver must read all entries of the ring before it takes the queue.
    pub(crate) fn has_overflow(&self) -> bool {
        // Acquire: the look that follows finds the entries that were written before the queue was filled.
        self.inbox.has_overflow.load(ord!("inbox.overflow.look", Acquire))
    }

    /// Exchanges the overflow queue for an empty one. Returns whether a lane waited for that: then the caller has to
    /// request a pass.
    pub(crate) fn take_overflow(&self, empty: &mut VecDeque<Run>) -> bool {
        let mut overflow = self.inbox.lock_overflow();
        std::mem::swap(&mut *overflow, empty);
        // Relaxed: under the lock. A run that is pushed after the ring has free entries again is taken another time,
        // later than the entries that were written meanwhile.
        self.inbox.has_overflow.store(false, Relaxed);
        drop(overflow);
        self.take_capacity_request()
    }
}
