//! Read points: sequence numbers at which cuts read many slots. The slots keep their versions for these numbers.
//!
//! ```text
//!   cell   FREE ─▶ PENDING + id ──heavy barrier, then the clock──▶ a sequence number ─▶ FREE
//! ```
//!
//! **Why a read point is pending first.** If a reader read the clock first and registered that number afterwards, a
//! publisher could prune the version in between. So the reader registers a pending read point, and then reads the clock
//! to resolve it. A publisher that meets a pending read point resolves it itself, so it need not keep all versions
//! meanwhile.
//!
//! **Why pruning is safe.** A publisher reads the clock at t, passes a light barrier, and looks at the read points. It
//! prunes only versions that have a successor up to t.
//!
//! - If the publisher misses a read point, the heavy barrier of that read point comes later, and the read point is at t
//!   or above.
//! - If the publisher meets a pending one, it passes a heavy barrier of its own before it reads the clock for it. So
//!   that clock is no lower than the clock of any publisher that has missed the read point.
//!
//! **The id** in a pending cell is unique. So a publisher that resolves it too late, when the cell is in use again,
//! changes nothing.
//!
//! **Pruning later.** A slot that keeps a version for a read point registers itself, so that the release of a read
//! point prunes the slot.

use std::any::Any;
use std::sync::Weak;

use crate::engine::clock::{ClockCell, Seq};
use crate::engine::wait::{Node, Stack};
use crate::sync::atomic::{AtomicU64, AtomicUsize};
use crate::sync::{Arc, Ordering::Relaxed, READ_POINTS_MAX, resume_panic};

/// The cell is not in use.
const FREE: u64 = u64::MAX;
/// From here on the cell holds a pending read point, and no sequence number.
const PENDING: u64 = 3 << 62;

/// A slot that keeps versions for read points.
pub(crate) trait VersionStore: Send + Sync {
    /// Removes the versions that no read point needs any more. Adds the panic of a destructor to `panic`.
    fn prune_released(self: Arc<Self>, panic: &mut Option<Box<dyn Any + Send>>);
}

/// The sequence numbers at which the cuts of an engine read.
#[allow(missing_debug_implementations, reason = "for the engine and its models")]
pub struct ReadPoints {
    /// How many cells are in use, or about to be.
    used: AtomicUsize,
    /// The id of the next pending read point.
    next_id: AtomicU64,
    cells: [Cell; READ_POINTS_MAX],
    stores: Stack<Weak<dyn VersionStore>>,
}

struct Cell {
    state: AtomicU64,
}

impl Default for ReadPoints {
    fn default() -> Self {
        Self {
            used: AtomicUsize::new(0),
            next_id: AtomicU64::new(0),
            cells: std::array::from_fn(|_| Cell { state: AtomicU64::new(FREE) }),
            stores: Stack::default(),
        }
    }
}

impl ReadPoints {
    /// Registers a read point at the clock. Returns its key and its sequence number, or none if all cells are in use.
    pub fn acquire(&self, clock: &ClockCell) -> Option<(usize, Seq)> {
        // Relaxed: the heavy barrier below orders it before the clock is read.
        self.used.fetch_add(1, Relaxed);
        // Relaxed: the id only has to be unique.
        let pending = PENDING + self.next_id.fetch_add(1, Relaxed);
        let free = self.cells.iter().position(|cell| {
            // Release: a publisher that resolves the read point reads no older clock than this thread has seen.
            cell.state
                .compare_exchange(FREE, pending, ord!("pins.pending", Release), Relaxed)
                .is_ok()
        });
        let Some(key) = free else {
            // Relaxed: nothing was registered.
            self.used.fetch_sub(1, Relaxed);
            return None;
        };
        // Pairs with the light barrier of the publishers that prune.
        heavy!("pins.take.heavy");
        let seq = clock.now();
        // Relaxed: other threads only compare the value. Acquire on failure: pairs with `Cell::resolve`. The publisher
        // has read the clock, and a reader at this sequence number must see what that clock covers.
        let resolved = ord!("pins.helped", Acquire);
        match self.cells[key].state.compare_exchange(pending, seq, Relaxed, resolved) {
            Ok(_) => Some((key, Seq::new(seq))),
            Err(resolved) => Some((key, Seq::new(resolved))),
        }
    }

    /// Removes a read point, and prunes the slots that have kept versions for one.
    pub fn release(&self, key: usize) {
        // Relaxed: a publisher that sees this too late keeps a version for longer. The reader owns the versions that it
        // has read at this sequence number.
        self.cells[key].state.store(FREE, Relaxed);
        // AcqRel: pairs with `register`.
        self.used.fetch_sub(1, ord!("pins.release", AcqRel));
        let mut panic = None;
        for store in self.stores.take().filter_map(|store| store.upgrade()) {
            store.prune_released(&mut panic);
        }
        resume_panic(panic);
    }

    /// Registers a slot that keeps versions for read points. The caller views the read points once more after this: it
    /// sees a read point that was released before, and a later release finds the slot.
    pub(crate) fn register(&self, store: Weak<dyn VersionStore>) {
        self.stores.push(Node::new(store));
        // AcqRel: pairs with `release`. One of the two writes of this word is first.
        self.used.fetch_add(0, ord!("pins.register", AcqRel));
    }

    /// Returns the sequence numbers of all read points. The caller has read the clock before, and prunes only versions
    /// that have a successor up to that clock.
    pub fn view(&self, clock: &ClockCell) -> ReadPointsView {
        if self.any() { self.scan(clock) } else { ReadPointsView::EMPTY }
    }

    /// The first half of [`view`](Self::view): whether there may be a read point.
    #[inline]
    pub(crate) fn any(&self) -> bool {
        // Pairs with the heavy barrier in `acquire`.
        light!("pins.look.light");
        // Relaxed: as below.
        self.used.load(Relaxed) != 0
    }

    /// The second half of [`view`](Self::view). Its result is large, and most publishers do not need it.
    #[cold]
    pub(crate) fn scan(&self, clock: &ClockCell) -> ReadPointsView {
        let mut view = ReadPointsView::EMPTY;
        for cell in &self.cells {
            // Relaxed: ordered by the barriers. That of `resolve` makes this load pair with a pending read point.
            let mut seq = cell.state.load(Relaxed);
            if (PENDING..FREE).contains(&seq) {
                seq = cell.resolve(seq, clock);
            }
            if seq < PENDING {
                view.seqs[view.len] = seq;
                view.len += 1;
            }
        }
        view
    }
}

impl Cell {
    /// Resolves a pending read point. Returns the cell's state after that.
    #[cold]
    fn resolve(&self, pending: u64, clock: &ClockCell) -> u64 {
        // Pairs with the light barriers of the publishers that have missed the read point: this clock is no lower than
        // theirs. Also pairs with the exchange that has made the read point pending.
        heavy!("pins.help.heavy");
        let seq = clock.now();
        // Release: pairs with the exchange in `acquire`. Relaxed on failure: the value is only compared.
        match self.state.compare_exchange(pending, seq, ord!("pins.help", Release), Relaxed) {
            Ok(_) => seq,
            Err(now) => now,
        }
    }
}

/// The sequence numbers of all read points, as a publisher saw them.
#[derive(Debug)]
pub struct ReadPointsView {
    seqs: [u64; READ_POINTS_MAX],
    len: usize,
}

impl ReadPointsView {
    const EMPTY: Self = Self { seqs: [0; READ_POINTS_MAX], len: 0 };

    /// Whether a read point needs a version: the one numbered `from`, whose successor is numbered `to`.
    pub fn contains_any(&self, from: Seq, to: Seq) -> bool {
        self.seqs[..self.len].iter().any(|seq| (from.get()..to.get()).contains(seq))
    }
}

/// A weak reference to a slot, for [`ReadPoints::register`].
pub(crate) fn weak_store<S: VersionStore + 'static>(store: &Arc<S>) -> Weak<dyn VersionStore> {
    let weak: Weak<S> = Arc::downgrade(store);
    weak
}
