//! The rings of a lane: resident memory follows the largest backlog so far, and not the capacity.
//!
//! The producer begins with a small ring at the start of the slots. When it finds that more than half full, it goes on
//! in a larger ring, which contains the small one. Pages that are never written take no memory.
//!
//! No message is moved, so the new slots join the ring at the tail. Here, a ring of 4 has grown to 16 at position 6:
//!
//! ```text
//!   slots       [ the small ring ][ the new slots                                ]
//!   positions      4   5   2   3     6   7   8   9  10  11  12  13  14  15  16  17
//!   next round    20  21  18  19    22  23 ...
//! ```
//!
//! So a round has a few [pieces](Piece). Each end of the lane keeps its current one, and looks for the next at its end.
//!
//! *Orderings.* The producer notes a growth before it publishes the message behind it. So each thread that may read
//! that message sees the growth. An earlier message has the same slot with the growth and without it.

use crate::sync::{Count, FIRST_RING_BYTES};

/// A lane has at most so many rings before the one of its capacity.
const SMALL_RINGS_MAX: u32 = 5;

/// Consecutive positions whose slots follow from one formula.
#[derive(Clone, Copy)]
pub(super) struct Piece {
    /// Wraps around below 0.
    pub(super) origin: usize,
    pub(super) mask: usize,
    /// The position at which the next piece begins, or one beyond all.
    pub(super) end: u64,
    /// How many rings the lane has begun. A further one can end the piece sooner.
    pub(super) rings: u8,
}

impl Piece {
    /// Returns the index of a position's slot.
    #[inline]
    pub(super) fn slot(&self, position: u64) -> usize {
        self.origin.wrapping_add(position as usize & self.mask)
    }

    /// Returns how many positions from this one on have adjacent slots.
    #[inline]
    pub(super) fn adjacent(&self, position: u64) -> u64 {
        (self.end - position).min((!position & self.mask as u64).saturating_add(1))
    }
}

/// The rings that one lane has begun within its slots, each longer than the last.
pub(super) struct Rings {
    /// The position at which each small ring has grown, or 0.
    grown_at: [Count; SMALL_RINGS_MAX as usize],
    /// The logarithms of the first ring's length, and of the factor between two rings.
    first: u32,
    step: u32,
}

impl Rings {
    /// Plans the rings for a capacity, which is a power of two, and for slots of this size.
    pub(super) fn new(capacity: usize, slot_len: usize) -> Self {
        let first_min =
            FIRST_RING_BYTES.checked_div(slot_len).map_or(capacity, |slots| slots.max(2));
        let range = capacity.ilog2().saturating_sub(first_min.ilog2());
        let step = range.div_ceil(SMALL_RINGS_MAX).max(2);
        Self { grown_at: Default::default(), first: capacity.ilog2() - range / step * step, step }
    }

    /// Plans a single ring.
    pub(super) fn whole(capacity: usize) -> Self {
        Self::new(capacity, 0)
    }

    /// Returns how many slots the current ring has.
    pub(super) fn current_len(&self) -> u64 {
        self.len_after(self.growths())
    }

    #[inline]
    fn growths(&self) -> usize {
        self.grown_at.iter().take_while(|at| at.get() > 0).count()
    }

    #[inline]
    fn len_after(&self, growths: usize) -> u64 {
        1 << (self.first + growths as u32 * self.step)
    }

    /// Returns the piece of a position whose slot the producer has not yet used again.
    #[inline]
    pub(super) fn find(&self, position: u64) -> Piece {
        if self.grown_at[0].get() == 0 {
            self.first_ring()
        } else {
            self.find_in_grown_ring(position)
        }
    }

    #[inline]
    fn first_ring(&self) -> Piece {
        Piece { origin: 0, mask: self.len_after(0) as usize - 1, end: u64::MAX, rings: 1 }
    }

    fn find_in_grown_ring(&self, position: u64) -> Piece {
        let growths = self.growths();
        let (rings, mut end) = (growths as u8 + 1, u64::MAX);
        for (nth, grown_at) in self.grown_at[..growths].iter().enumerate().rev() {
            let (inner_len, len) = (self.len_after(nth), self.len_after(nth + 1));
            // A round begins with the inner ring, and reaches the new slots at `grown_at`.
            let in_round = (position + inner_len).wrapping_sub(grown_at.get()) & (len - 1);
            if in_round >= inner_len {
                let origin = in_round.wrapping_sub(position) as usize;
                let end = end.min(position + len - in_round);
                return Piece { origin, mask: usize::MAX, end, rings };
            }
            end = end.min(position + inner_len - in_round);
        }
        Piece { end, rings, ..self.first_ring() }
    }

    /// Lets the current ring, which is a small one and not empty, grow at the tail.
    pub(super) fn grow_at(&self, tail: u64) {
        self.grown_at[self.growths()].set(tail);
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    /// Returns the slots of some positions, as an end finds them that goes from piece to piece.
    fn slots(rings: &Rings, positions: Range<u64>) -> Vec<usize> {
        let mut piece = rings.find(positions.start);
        let slots = positions.map(|position| {
            if position == piece.end {
                piece = rings.find(position);
            }
            let (slot, further) = (piece.slot(position), piece.adjacent(position) - 1);
            assert_eq!(rings.find(position).slot(position), slot);
            let last = position + further;
            assert_eq!(rings.find(last).slot(last), slot + further as usize);
            slot
        });
        slots.collect()
    }

    #[test]
    fn a_growth_moves_no_message_and_each_round_uses_each_slot_once() {
        for (capacity, gap) in (1..70).flat_map(|gap| [(128, gap), (256, gap * gap)]) {
            let (rings, mut tail) = (Rings::new(capacity, 5000), 0_u64);
            while rings.current_len() < capacity as u64 {
                tail += gap;
                let unread = tail.saturating_sub(rings.current_len())..tail;
                let before = slots(&rings, unread.clone());
                rings.grow_at(tail);
                assert_eq!(slots(&rings, unread.clone()), before);

                let len = rings.current_len();
                let mut round = slots(&rings, unread.start..unread.start + 2 * len);
                assert_eq!(round.split_off(len as usize), round);
                round.sort_unstable();
                assert!(round.into_iter().eq(0..len as usize));
            }
        }
    }

    #[test]
    fn the_last_ring_has_the_capacity() {
        for (log, slot_len) in (0..32).flat_map(|log| [0, 1, 8, 100, 5000].map(|len| (log, len))) {
            let rings = Rings::new(1 << log, slot_len);
            while rings.current_len() < 1 << log {
                rings.grow_at(rings.current_len());
            }
            assert_eq!(rings.current_len(), 1 << log);
        }
    }
}
