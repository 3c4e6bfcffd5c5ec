//! Reservations: numbers that a sweep claims for unread messages of a shard, without the shard's lock.
//!
//! A sweeping thread works with another channel. If it held this shard, its suspension would stop this channel. So it
//! only claims the numbers, and leaves the runs to the shard's next pass.
//!
//! ```text
//!   sweep                                  `above`       the shard's next holder
//!     opens                                OPEN            finds that `above` is not NONE
//!     finds the shard's lock free                          moves `above` to the floor, and writes NONE
//!     reads the lane                                       takes the list
//!     lists a reservation                                  settles each claim, and hands out its messages
//!     commits: reads the clock, c          c               lifts the floor
//!     claims the numbers
//! ```
//!
//! **No message gets two numbers.** A thread that locks the shard after the sweep has found it free finds `above` open,
//! and writes NONE before it does anything else. If that is before the commit, the commit fails. Otherwise the holder
//! finds the reservation, and settles its claim (`clock/range_cell.rs`).
//!
//! **No receiver passes over a reserved message.** `above` limits the clock of the shard's receivers, as the floor
//! does. It is written before the claim, and the floor takes its place until the runs are written. A receiver may
//! ignore `above` if each message in its lanes has its run.
//!
//! Only the holder of the sweeper's list reserves. A reservation has at least one message of a lane, so the capacities
//! of the lanes bound the list.

use crate::engine::clock::RangeCell;
use crate::engine::wait::{Node, Stack};
use crate::sync::atomic::{AtomicBool, AtomicU64};
use crate::sync::{Arc, Ordering::Relaxed, SPARE_RESERVATIONS};

/// In `above`: no sweep has come since the last pass began.
const NONE: u64 = u64::MAX;
/// In `above`: a sweep has come, and has committed nothing. Lower values are numbers.
const OPEN: u64 = NONE - 1;

/// See the module's documentation.
pub(crate) struct Reservations {
    above: AtomicU64,
    list: Stack<Arc<Reservation>>,
}

/// What a sweep has to know of a shard. Written by the holder of the shard.
#[derive(Default)]
pub(crate) struct Description {
    /// Whether another pass follows the last one.
    needs_pass: AtomicBool,
    /// Whether a reservation may concern only some of the shard's receivers, or none.
    may_be_for_others: AtomicBool,
}

/// The memory of a few reservations, so that a sweep need not allocate.
pub(crate) struct Spares(Stack<Arc<Reservation>>);

/// A reservation with the memory for its place in a list.
type Entry = Box<Node<Arc<Reservation>>>;

/// The numbers for the next messages of one source.
pub(crate) struct Reservation {
    pub(crate) source: u32,
    /// The position after the last of the messages.
    pub(crate) end: u64,
    /// The time of the claim, or 0 without timestamps.
    pub(crate) at: u64,
    pub(crate) numbers: RangeCell,
}

impl Default for Reservations {
    fn default() -> Self {
        Self { above: AtomicU64::new(NONE), list: Stack::default() }
    }
}

impl Reservations {
    /// Returns how much of a clock is below all reserved numbers. The caller has read the clock before, and reads the
    /// floor next. Wait-free.
    #[inline]
    pub(crate) fn cap(&self, clock: u64) -> u64 {
        // Acquire: pairs with `take`, so that the floor is that holder's or a later one.
        let above = self.above.load(ord!("reserved.read", Acquire));
        if above < OPEN { clock.min(above) } else { clock }
    }

    // The sweep's side.

    /// Announces a sweep to the shard's next holder. The caller checks next that the shard is free.
    pub(crate) fn open(&self) {
        // Relaxed: that check releases it.
        self.above.fetch_min(OPEN, Relaxed);
    }

    /// Lists a reservation whose numbers will be above `clock`. The caller may claim them if it gets the reservation
    /// back. Otherwise a thread has locked the shard since [`open`](Self::open).
    pub(crate) fn commit(&self, entry: Entry, clock: u64) -> Option<Arc<Reservation>> {
        let reservation = entry.value.clone();
        self.list.push(entry);

        let lower = |above: u64| (above != NONE).then(|| above.min(clock));
        // Release: pairs with `take`, which finds the node. Relaxed on failure: nothing follows.
        self.above.fetch_update(ord!("reserved.commit", Release), Relaxed, lower).ok()?;
        Some(reservation)
    }

    // The holder's side.

    /// Whether a sweep has come. Then the holder has to [`take`](Self::take) the reservations before it claims a number
    /// or changes a source.
    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        // Relaxed: the shard's lock orders it after the sweeps that have found the shard free.
        self.above.load(Relaxed) != NONE
    }

    /// Calls `hand_out` for each reservation, the oldest first. The caller has set the floor to the [`cap`](Self::cap).
    pub(crate) fn take(&self, spares: &Spares, mut hand_out: impl FnMut(&Reservation)) {
        // Release: pairs with `cap`. Acquire: pairs with `commit`.
        self.above.swap(NONE, ord!("reserved.take", AcqRel));
        let (mut taken, mut room) = (self.list.take(), 0..SPARE_RESERVATIONS);
        while let Some(entry) = taken.next_node() {
            hand_out(&entry.value);
            if room.next().is_some() {
                spares.0.push(entry);
            }
        }
    }
}

impl Description {
    pub(crate) fn needs_pass(&self) -> bool {
        // Relaxed: the caller has found the shard free. If a pass has begun since, the commit fails.
        self.needs_pass.load(Relaxed)
    }

    /// Whether a reservation that limits the [`cap`](Reservations::cap) may be for others than a given receiver.
    pub(crate) fn may_be_for_others(&self) -> bool {
        // Relaxed: written before the sweep found the shard free. An old value only keeps the cap.
        self.may_be_for_others.load(Relaxed)
    }

    /// Tells the sweeper what a pass has left.
    pub(crate) fn set(&self, needs_pass: bool, may_be_for_others: bool) {
        // Relaxed, both: the release of the shard publishes them.
        self.needs_pass.store(needs_pass, Relaxed);
        self.may_be_for_others.store(may_be_for_others, Relaxed);
    }
}

impl Default for Spares {
    fn default() -> Self {
        let unused = || Reservation { source: 0, end: 0, at: 0, numbers: RangeCell::new(1) };
        let spares = Stack::default();
        (0..SPARE_RESERVATIONS).for_each(|_| spares.push(Node::new(Arc::new(unused()))));
        Self(spares)
    }
}

impl Spares {
    /// Puts a reservation into spare memory, or into new memory.
    pub(crate) fn fill(&self, reservation: Reservation) -> Entry {
        let mut taken = self.0.take();
        let spare = taken.next_node();
        let others = std::iter::from_fn(|| taken.next_node());
        others.take(SPARE_RESERVATIONS).for_each(|entry| self.0.push(entry));

        if let Some(mut entry) = spare
            && let Some(place) = Arc::get_mut(&mut entry.value)
        {
            *place = reservation;
            return entry;
        }
        Node::new(Arc::new(reservation))
    }
}
