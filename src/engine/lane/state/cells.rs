//! The cells of an open lane: a ring with the numbers of its [stamps](super::stamps), until these are handed out.
//!
//! No thread clears a cell: it is old if it is not above the lane's last number.
//!
//! **The cells follow the backlog.** The writer goes on in a larger ring when it finds more than half of the cells in
//! use. Each ring owns the next one. So the holder of the shard finds the later rings, and frees a ring by leaving it.

use std::ops::Range;

use spin::RwLock;

use crate::engine::clock::{ClockCell, Seq, SeqCell, SeqState};
use crate::engine::lane::Run;
use crate::sync::{Arc, Count, FIRST_CELLS, OnceBox, prefetch, prefetch_to_write};

/// Each ring of cells is so many times as long as the last.
const GROWTH: u64 = 4;
const CELLS_PER_LINE: u64 = 8;
/// The holder has the processor fetch at most so many cells before it reads the first.
const CELLS_AHEAD: u64 = 32 * CELLS_PER_LINE;

/// A ring of cells, for the positions from `start` on, and before the start of the next.
pub(crate) struct Cells {
    start: u64,
    numbers: Arc<[SeqCell]>,
    /// The time of each claim. Empty without timestamps.
    times: Box<[Count]>,
    next: OnceBox<Arc<Self>>,
}

/// The oldest ring that a lane may need. The holder finds it here when the lane opens, and so do reports.
///
/// The writer replaces it while the lane is closed, and the holder while the lane is open. No thread waits for the
/// lock, and a thread that fails to get it only frees a ring or opens the lane later. So loom does not control it.
#[derive(Default)]
pub(super) struct OldestCells(RwLock<Option<Arc<Cells>>>);

/// The writer's end of the cells.
pub(crate) struct CellWriter {
    /// The last ring.
    ring: Arc<Cells>,
    /// Its cells, one load nearer. Each stamp waits for that address.
    numbers: Arc<[SeqCell]>,
    /// The cells of the positions before this one are free.
    free_end: u64,
    /// The number of slots of the lane.
    capacity: u64,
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
    fn new(start: u64, len: u64, has_times: bool) -> Arc<Self> {
        Arc::new(Self {
            start,
            numbers: (0..len).map(|_| SeqCell::default()).collect(),
            times: (0..if has_times { len } else { 0 }).map(|_| Count::default()).collect(),
            next: OnceBox::default(),
        })
    }

    /// Returns the ring that has the cell of a position: this one, or a later one.
    #[inline(always)]
    pub(super) fn ring_of(self: &Arc<Self>, position: u64) -> &Arc<Self> {
        self.later_ring_of(position).unwrap_or(self)
    }

    /// Returns the ring that has the cell of a position, unless that is this one.
    #[inline(always)]
    pub(super) fn later_ring_of(&self, position: u64) -> Option<&Arc<Self>> {
        let mut cells = self.next.get().filter(|next| next.start <= position)?;
        while let Some(next) = cells.next.get().filter(|next| next.start <= position) {
            cells = next;
        }
        Some(cells)
    }

    /// Whether the writer has begun a larger ring.
    #[inline(always)]
    pub(crate) fn is_outgrown(&self) -> bool {
        self.next.get().is_some()
    }

    /// Returns where this ring ends, or `end` if that comes first.
    #[inline(always)]
    fn end_or(&self, end: u64) -> u64 {
        self.next.get().map_or(end, |next| next.start.min(end))
    }

    #[inline(always)]
    fn index(&self, position: u64) -> usize {
        index_of(position, &self.numbers)
    }

    #[inline(always)]
    pub(super) fn cell(&self, position: u64) -> &SeqCell {
        &self.numbers[self.index(position)]
    }

    /// Returns the time of a stamp, or 0 without timestamps.
    pub(super) fn time(&self, position: u64) -> u64 {
        self.times.get(self.index(position)).map_or(0, Count::get)
    }
}

#[inline(always)]
fn index_of(position: u64, cells: &[SeqCell]) -> usize {
    position as usize & cells.len().wrapping_sub(1)
}

/// Returns the number in a cell, unless that is an old one.
#[inline(always)]
pub(super) fn number_above(state: SeqState, last: u64) -> Option<u64> {
    state.seq().map(Seq::get).filter(|&seq| seq > last)
}

impl OldestCells {
    /// Returns the ring, unless the lane has none, or another thread is replacing it. Other readers are no obstacle.
    pub(super) fn try_get(&self) -> Option<Arc<Cells>> {
        self.0.try_read()?.clone()
    }

    /// Replaces the ring. False while another thread reads it.
    pub(super) fn try_set(&self, cells: Option<Arc<Cells>>) -> bool {
        // The old ring is freed after the lock is released.
        self.0.try_write().map(|mut held| std::mem::replace(&mut *held, cells)).is_some()
    }
}

impl CellWriter {
    /// Allocates the first ring of a lane with this capacity. With `is_whole`, that has a cell for each slot.
    pub(crate) fn new(capacity: u64, is_whole: bool, has_times: bool) -> Self {
        let len = if is_whole { capacity } else { capacity.min(FIRST_CELLS) };
        let ring = Cells::new(0, len, has_times);
        Self { numbers: ring.numbers.clone(), ring, free_end: 0, capacity }
    }

    /// Whether the last ring is one that a backlog has made necessary.
    pub(crate) fn has_grown(&self) -> bool {
        self.ring.start > 0
    }

    /// Returns how much memory the last ring and all outgrown ones can take.
    pub(crate) fn bytes_max(&self) -> usize {
        2 * (size_of_val(&*self.ring.numbers) + size_of_val(&*self.ring.times))
    }

    pub(super) fn ring(&self) -> &Arc<Cells> {
        &self.ring
    }

    fn len(&self) -> u64 {
        self.ring.numbers.len() as u64
    }

    /// Whether the cell of a position is known to be free.
    #[inline(always)]
    pub(crate) fn is_free(&self, position: u64) -> bool {
        position < self.free_end
    }

    /// Frees the cells before the position `assigned`, and begins a larger ring at `position` if that is due.
    #[cold]
    pub(crate) fn make_free(&mut self, position: u64, assigned: u64) {
        let len = self.len();
        if len < self.capacity && position - assigned.max(self.ring.start) > len / 2 {
            let (len, has_times) = (self.capacity.min(len * GROWTH), !self.ring.times.is_empty());
            let next = || Box::new(Cells::new(position, len, has_times));
            self.ring = self.ring.next.get_or_init(next).clone();
            self.numbers = self.ring.numbers.clone();
        }

        // With a cell for each slot, a free slot has a free cell.
        let (start, len) = (self.ring.start, self.len());
        self.free_end = if len < self.capacity { assigned.max(start) + len } else { u64::MAX };
    }

    /// With timestamps: notes the time of the next stamp, whose cell is free.
    pub(crate) fn set_time(&self, position: u64, at: u64) {
        self.ring.times[self.ring.index(position)].set(at);
    }

    /// Returns the cell of the next stamp, and has the processor fetch later ones.
    #[inline(always)]
    pub(super) fn next_cell(&self, position: u64) -> &SeqCell {
        // A locked instruction waits for the stores before it. So their cache lines should be here already.
        let cell = |position| &self.numbers[index_of(position, &self.numbers)];
        prefetch_to_write(cell(position + 2 * CELLS_PER_LINE));
        cell(position)
    }
}

impl<'a> Stamps<'a> {
    /// Begins to read at the start of `positions`. The message before that has the number `last`.
    #[inline(always)]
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

    /// Returns the number of the next message, if that is a stamp whose claim has happened.
    #[inline(always)]
    pub(crate) fn peek(&mut self) -> Option<u64> {
        if self.position >= self.cells_end {
            if self.have_ended() {
                return None;
            }
            self.cells = self.cells.later_ring_of(self.position)?;
            self.cells_end = self.cells.end_or(self.end);
        }
        number_above(self.cells.cell(self.position).get(self.clock), self.last)
    }

    /// Returns the time of the stamp that [`peek`](Self::peek) has found, or 0 without timestamps.
    pub(crate) fn time(&self) -> u64 {
        self.cells.time(self.position)
    }

    /// Has the processor fetch the cells, which are with the writer's core.
    #[inline(always)]
    pub(crate) fn prefetch(&self) {
        let mut position = self.position + CELLS_PER_LINE;
        while position < self.cells_end.min(self.position + CELLS_AHEAD) {
            prefetch(self.cells.cell(position));
            position += CELLS_PER_LINE;
        }
    }

    /// Takes the next stamp, which has the number `first_seq`, and those up to `until` that fit into one run with it.
    /// The run has no key yet.
    #[inline(always)]
    pub(crate) fn take_run(&mut self, first_seq: u64, until: u64, may_have_gaps: bool) -> Run {
        let (numbers, start) = (&*self.cells.numbers, self.position);
        let number_at = |position, after, until| {
            let cell =
                (position < self.cells_end).then(|| &numbers[index_of(position, numbers)])?;
            cell.get_between(after, until)
        };

        let (mut end, mut last) = (start + 1, first_seq);
        while last < until && number_at(end, last, last + 1).is_some() {
            (end, last) = (end + 1, last + 1);
        }

        let (adjacent, mut mask) = (end - start, 0);
        let until = until.min(first_seq + u64::from(u64::BITS - 1));
        while may_have_gaps && let Some(seq) = number_at(end, last, until) {
            mask |= 1 << (seq - first_seq);
            (end, last) = (end + 1, seq);
        }

        // A claim that has ended just now can leave no gap.
        let has_gaps = last - first_seq >= end - start;
        let detail = if has_gaps { mask | ((1 << adjacent) - 1) } else { 0 };
        (self.position, self.last) = (end, last);
        Run { len: (end - start) as u32, first_seq, detail, ..Run::default() }
    }
}
