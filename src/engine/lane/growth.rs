//! The rings of a lane: resident memory follows the largest backlog so far, and not the capacity.
//!
//! ```text
//!   one allocation   [16][  64  ][      256      ][              1,024: the capacity              ]
//! ```
//!
//! The producer begins in the smallest ring. When it finds that more than half full, it writes its next message to the
//! next ring, and never returns. No message is moved. Pages that are never written take no memory.
//!
//! *Orderings.* The producer notes where a ring ends before it publishes the message behind that. So each thread that
//! may read a message finds its ring.

use crate::sync::{Count, FIRST_RING_BYTES};

/// A lane has at most so many rings before the one of its capacity.
const SMALL_RINGS_MAX: u32 = 5;

/// One ring of a lane.
#[derive(Clone, Copy)]
pub(super) struct RingPlace {
    /// Counts from 1.
    pub(super) nth: u64,
    /// How many slots the earlier rings have.
    pub(super) offset: usize,
    /// A power of two.
    pub(super) len: usize,
    /// The position at which the next ring begins, or one beyond all.
    pub(super) end: u64,
}

/// See the module's documentation.
pub(super) struct Rings {
    /// Where each small ring ends, or 0 while it goes on.
    ends: [Count; SMALL_RINGS_MAX as usize],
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
        Self { ends: Default::default(), first: capacity.ilog2() - range / step * step, step }
    }

    /// Plans a single ring.
    pub(super) fn whole(capacity: usize) -> Self {
        Self::new(capacity, 0)
    }

    /// Returns how many slots all rings have together.
    pub(super) fn slots(&self, capacity: usize) -> usize {
        (self.first..=capacity.ilog2()).step_by(self.step as usize).map(|log| 1 << log).sum()
    }

    /// Returns the ring of a position.
    #[inline]
    pub(super) fn find(&self, position: u64) -> RingPlace {
        let mut ring = RingPlace { nth: 1, offset: 0, len: 1 << self.first, end: u64::MAX };
        for end in self.ends.iter().map(Count::get).take_while(|&end| end > 0) {
            if position < end {
                return RingPlace { end, ..ring };
            }
            ring = RingPlace {
                nth: ring.nth + 1,
                offset: ring.offset + ring.len,
                len: ring.len << self.step,
                ..ring
            };
        }
        ring
    }

    /// Ends the last ring, which is a small one, before a position.
    pub(super) fn end_at(&self, position: u64) {
        self.ends[self.find(position).nth as usize - 1].set(position);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rings_lie_side_by_side_and_end_with_the_capacity() {
        for (log, slot_len) in (0..31).flat_map(|log| [0, 1, 8, 100, 5000].map(|len| (log, len))) {
            let (capacity, rings) = (1 << log, Rings::new(1 << log, slot_len));
            let (mut ring, mut position) = (rings.find(0), 0);
            while ring.len < capacity {
                position += 7;
                rings.end_at(position);
                assert_eq!(
                    (rings.find(position - 1).offset, rings.find(position - 1).end),
                    (ring.offset, position)
                );
                assert_eq!(rings.find(position).offset, ring.offset + ring.len);
                ring = rings.find(position);
            }
            assert_eq!((ring.len, ring.offset + ring.len), (capacity, rings.slots(capacity)));
            assert!(ring.offset <= capacity / 3);
        }
    }
}
