//! The cells of an open lane: a ring with the numbers of its [stamps](super::stamps), until these are handed out.
//!
//! No thread clears a cell: it is old if it is not above the lane's last number.
//!
//! **A batch is one stamp.** Its last cell gets its last number, and its first cell says where it ends. Such an entry
//! is old if that end is not ahead. The cells in between stay as they are.
//!
//! **The cells follow the backlog.** The writer goes on in a larger ring when it finds more than half of the cells in
//! use. Each ring owns the next one. So the holder of the shard finds the later rings, and frees a ring by leaving it.
//!
//! **The writer owns no ring**, since it may never call again. When a backlog is handed out and no stamp has followed,
//! the holder closes the lane, and frees a [long](Cells::is_long) ring.

#![expect(unsafe_code, reason = "the writer has the address of its cells")]

use std::ops::Range;
use std::ptr::NonNull;
use std::sync::Weak;

use spin::RwLock;

use crate::engine::clock::{ClockCell, Seq, SeqCell, SeqState};
use crate::engine::lane::Run;
use crate::sync::{
    Arc, CELLS_KEPT, Count, FIRST_CELLS, Loan, OnceBox, prefetch, prefetch_to_write,
};

/// In the first cell of a batch, plus the position behind that batch. It is above all numbers of an engine.
const BATCH_END: u64 = 3 << 62;

const CELLS_PER_LINE: u64 = 8;
/// The holder has the processor fetch at most so many cells before it reads the first.
const CELLS_AHEAD: u64 = 32 * CELLS_PER_LINE;

/// A ring of cells, for the positions from `start` on, and before the start of the next.
pub(crate) struct Cells {
    start: u64,
    numbers: Box<[SeqCell]>,
    /// The time of each claim. Empty without timestamps.
    times: Box<[Count]>,
    next: OnceBox<Arc<Self>>,
    is_long: bool,
    /// The writer uses the ring without a reference that counts.
    pub(super) loan: Loan,
}

/// Owns the oldest ring that a lane may need. The holder finds it here when the lane opens, and so do reports.
///
/// The writer sets a first ring while the lane is closed. The holder replaces only a ring that it knows. No thread
/// waits for the lock, and a thread that fails to get it only frees a ring or opens the lane later. So loom does not
/// control it.
#[derive(Default)]
pub(super) struct OldestCells(RwLock<Option<Arc<Cells>>>);

/// The writer's end of the cells.
pub(crate) struct CellWriter {
    /// The last ring. The lane owns it.
    ring: Weak<Cells>,
    /// Its cells, one load nearer. Each stamp waits for that address.
    numbers: NonNull<[SeqCell]>,
    /// Whether that ring is [long](Cells::is_long), so that the holder may have freed it.
    is_long: bool,
    /// The cells of the positions before this one are free.
    free_end: u64,
    /// The number of slots of the lane.
    capacity: u64,
}

/// The adjacent numbers of one stamp.
#[derive(Clone, Copy)]
pub(crate) struct Stamp {
    pub(crate) first: u64,
    pub(crate) len: u64,
}

/// Reads the stamps of one lane that are not handed out. Only for the holder of the shard.
pub(crate) struct Stamps<'a> {
    /// The position of the next message.
    pub(crate) position: u64,
    /// The number of the last stamp before it, or of the last message that was handed out.
    pub(crate) last: u64,
    cells: &'a Cells,
    /// Where `cells` or the stamps end.
    cells_end: u64,
    end: u64,
    clock: &'a ClockCell,
}

impl Cells {
    fn new(start: u64, len: u64, has_times: bool, is_long: bool) -> Arc<Self> {
        Arc::new(Self {
            start,
            numbers: (0..len).map(|_| SeqCell::default()).collect(),
            times: (0..if has_times { len } else { 0 }).map(|_| Count::default()).collect(),
            next: OnceBox::default(),
            is_long,
            loan: Loan::default(),
        })
    }

    fn len(&self) -> u64 {
        self.numbers.len() as u64
    }

    /// Whether a backlog has made the ring so long that a silent lane must not keep it. Its later rings are long, too.
    /// A prefaulted lane keeps its only ring.
    #[inline]
    pub(crate) fn is_long(&self) -> bool {
        self.is_long
    }

    /// Returns the ring that has the cell of a position: this one, or a later one.
    #[inline]
    pub(super) fn ring_of(self: &Arc<Self>, position: u64) -> &Arc<Self> {
        self.later_ring_of(position).unwrap_or(self)
    }

    /// Returns the ring that has the cell of a position, unless that is this one.
    #[inline]
    pub(super) fn later_ring_of(&self, position: u64) -> Option<&Arc<Self>> {
        let mut cells = self.next.get().filter(|next| next.start <= position)?;
        while let Some(next) = cells.next.get().filter(|next| next.start <= position) {
            cells = next;
        }
        Some(cells)
    }

    /// Whether the writer has begun a larger ring.
    #[inline]
    pub(crate) fn is_outgrown(&self) -> bool {
        self.next.get().is_some()
    }

    /// Returns where this ring ends, or `end` if that comes first.
    #[inline]
    fn end_or(&self, end: u64) -> u64 {
        self.next.get().map_or(end, |next| next.start.min(end))
    }

    #[inline]
    fn index(&self, position: u64) -> usize {
        index_of(position, &self.numbers)
    }

    #[inline]
    pub(super) fn cell(&self, position: u64) -> &SeqCell {
        &self.numbers[self.index(position)]
    }

    /// Returns the stamp that begins at a position, unless its cells are old. `last` is the number before it.
    #[inline(always)]
    pub(super) fn stamp_at(
        &self,
        position: u64,
        last: u64,
        read: impl Fn(&SeqCell) -> SeqState,
    ) -> Option<Stamp> {
        let value_at = |position| read(self.cell(position)).seq().map(Seq::get);
        let (mut value, mut len) = (value_at(position)?, 1);
        if let Some(end) = value.checked_sub(BATCH_END) {
            len = end.checked_sub(position).filter(|&len| len > 0)?;
            value = value_at(end - 1).filter(|&value| value < BATCH_END)?;
        }
        (value > last).then(|| Stamp { first: value + 1 - len, len })
    }

    /// Notes in the first cell of a batch where that ends.
    #[inline]
    pub(super) fn set_batch(&self, positions: &Range<u64>) {
        self.cell(positions.start).set_before_claim(BATCH_END + positions.end);
    }

    /// Returns the time of a stamp, or 0 without timestamps.
    pub(super) fn time(&self, position: u64) -> u64 {
        self.times.get(self.index(position)).map_or(0, Count::get)
    }

    /// With timestamps: notes the time of a stamp, whose cell is free.
    pub(super) fn set_time(&self, position: u64, at: u64) {
        self.times[self.index(position)].set(at);
    }
}

#[inline]
fn index_of(position: u64, cells: &[SeqCell]) -> usize {
    position as usize & cells.len().wrapping_sub(1)
}

impl Stamp {
    #[inline]
    pub(crate) fn last(self) -> u64 {
        self.first + (self.len - 1)
    }
}

impl OldestCells {
    /// Returns the ring, unless the lane has none, or another thread is replacing it. Other readers are no obstacle.
    pub(super) fn try_get(&self) -> Option<Arc<Cells>> {
        self.0.try_read()?.clone()
    }

    /// Replaces the ring if `is_due` is true for it. False if it is not, or while another thread reads the ring.
    fn try_replace_if(
        &self,
        is_due: impl FnOnce(Option<&Arc<Cells>>) -> bool,
        new: Option<Arc<Cells>>,
    ) -> bool {
        let held = self.0.try_write().filter(|held| is_due(held.as_ref()));
        // The old ring is freed after the lock is released.
        held.map(|mut held| std::mem::replace(&mut *held, new)).is_some()
    }

    /// Replaces the ring `old`. False if the lane has another one, or while another thread reads it.
    pub(super) fn try_replace(&self, old: &Arc<Cells>, new: Option<Arc<Cells>>) -> bool {
        self.try_replace_if(|held| held.is_some_and(|held| Arc::ptr_eq(held, old)), new)
    }

    /// Replaces all rings by a first one for a lane with this capacity. With `is_whole`, that has a cell for each slot.
    /// None while another thread reads the old ones.
    pub(super) fn try_renew(
        &self,
        capacity: u64,
        is_whole: bool,
        has_times: bool,
    ) -> Option<CellWriter> {
        let len = if is_whole { capacity } else { capacity.min(FIRST_CELLS) };
        let ring = Cells::new(0, len, has_times, false);
        let writer = CellWriter::at(&ring, capacity);
        self.try_replace_if(|_| true, Some(ring)).then_some(writer)
    }
}

// SAFETY: the pointer stands for a shared reference to atomics.
unsafe impl Send for CellWriter {}
// SAFETY: the same.
unsafe impl Sync for CellWriter {}

impl CellWriter {
    fn at(ring: &Arc<Cells>, capacity: u64) -> Self {
        let (numbers, is_long) = (NonNull::from(&*ring.numbers), ring.is_long());
        Self { ring: Arc::downgrade(ring), numbers, is_long, free_end: 0, capacity }
    }

    /// Whether the last ring is [long](Cells::is_long). The lane must not open again with it.
    pub(crate) fn is_long(&self) -> bool {
        self.is_long
    }

    /// Returns the address of the next stamp's cell, and has the processor fetch later ones.
    #[inline]
    pub(super) fn next_cell(&self, position: u64) -> *const SeqCell {
        let (first, mask) = (self.numbers.cast::<SeqCell>().as_ptr(), self.numbers.len() - 1);
        let cell = |position| first.wrapping_add(position as usize & mask).cast_const();
        // A locked instruction waits for the stores before it. So their cache lines should be here already.
        prefetch_to_write(cell(position + 2 * CELLS_PER_LINE));
        cell(position)
    }

    /// Returns the address of the last ring.
    #[inline]
    pub(super) fn ring(&self) -> *const Cells {
        debug_assert!(self.ring.strong_count() > 0, "the holder has freed the ring");
        self.ring.as_ptr()
    }

    /// Whether the cell of a position is known to be free.
    #[inline]
    pub(crate) fn is_free(&self, position: u64) -> bool {
        position < self.free_end
    }

    /// Frees the cells before the position `assigned`, and begins a larger ring for a stamp if that is due. False if
    /// the holder has freed the rings.
    #[cold]
    pub(crate) fn make_free(&mut self, stamp: &Range<u64>, assigned: u64) -> bool {
        let Some(mut ring) = self.ring.upgrade() else { return false };
        if ring.len() < self.capacity && stamp.end - 1 - assigned.max(ring.start) > ring.len() / 2 {
            // A writer of batches keeps the cells for a few of them.
            let batch = stamp.end - stamp.start;
            let kept = CELLS_KEPT.max(if batch > 1 { 4 * batch.next_power_of_two() } else { 0 });
            let len = (2 * ring.len()).max(kept).min(self.capacity);
            let is_long = len > kept || ring.is_long;
            let next = || Box::new(Cells::new(stamp.start, len, !ring.times.is_empty(), is_long));
            ring = ring.next.get_or_init(next).clone();
            *self = Self::at(&ring, self.capacity);
        }

        // With a cell for each slot, a free slot has a free cell.
        let (start, len) = (ring.start, ring.len());
        self.free_end = if len < self.capacity { assigned.max(start) + len } else { u64::MAX };
        true
    }
}

impl<'a> Stamps<'a> {
    /// Begins to read at the start of `positions`. The message before that has the number `last`.
    #[inline]
    pub(super) fn new(
        cells: &'a Arc<Cells>,
        positions: Range<u64>,
        last: u64,
        clock: &'a ClockCell,
    ) -> Self {
        let (position, end) = (positions.start, positions.end);
        let cells = cells.ring_of(position);
        Self { position, last, cells, cells_end: cells.end_or(end), end, clock }
    }

    /// Whether all stamps were read.
    pub(crate) fn have_ended(&self) -> bool {
        self.position >= self.end
    }

    /// Returns the stamp that begins with the next message, if there is one whose claim has happened.
    #[inline(always)]
    pub(crate) fn peek(&mut self) -> Option<Stamp> {
        if self.position >= self.cells_end {
            if self.have_ended() {
                return None;
            }
            self.cells = self.cells.later_ring_of(self.position)?;
            self.cells_end = self.cells.end_or(self.end);
        }
        self.cells.stamp_at(self.position, self.last, |cell| cell.get(self.clock))
    }

    /// Goes on behind the stamp that [`peek`](Self::peek) has found.
    #[inline]
    pub(crate) fn pass(&mut self, stamp: Stamp) {
        (self.position, self.last) = (self.position + stamp.len, stamp.last());
    }

    /// Returns the time of the stamp that [`peek`](Self::peek) has found, or 0 without timestamps.
    pub(crate) fn time(&self) -> u64 {
        self.cells.time(self.position)
    }

    /// Has the processor fetch the cells, which are with the writer's core.
    #[inline]
    pub(crate) fn prefetch(&self) {
        let mut position = self.position + CELLS_PER_LINE;
        while position < self.cells_end.min(self.position + CELLS_AHEAD) {
            prefetch(self.cells.cell(position));
            position += CELLS_PER_LINE;
        }
    }

    /// Takes the stamp that [`peek`](Self::peek) has found, and those up to `until` that fit into one run with it. The
    /// run has no key yet.
    #[inline]
    pub(crate) fn take_run(&mut self, first: Stamp, until: u64, may_have_gaps: bool) -> Run {
        let (start, first_seq) = (self.position, first.first);
        let next = |this: &Self, until| {
            let cells = (this.position < this.cells_end).then_some(this.cells)?;
            cells
                .stamp_at(this.position, this.last, SeqCell::get_final)
                .filter(|it| it.last() <= until)
        };

        self.pass(first);
        while self.last < until
            && let Some(stamp) = next(self, until).filter(|it| it.first == self.last + 1)
        {
            self.pass(stamp);
        }

        let (adjacent, mut mask) = (self.position - start, 0);
        let until = until.min(first_seq + u64::from(u64::BITS - 1));
        while may_have_gaps && let Some(stamp) = next(self, until) {
            mask |= ((1 << stamp.len) - 1) << (stamp.first - first_seq);
            self.pass(stamp);
        }

        // A claim that has ended just now can leave no gap.
        let len = self.position - start;
        let has_gaps = self.last - first_seq >= len;
        let detail = if has_gaps { mask | ((1 << adjacent) - 1) } else { 0 };
        Run { len: len as u32, first_seq, detail, ..Run::default() }
    }
}
