//! `Reassembly`: puts the pieces of a stream in order. It does no I/O.
//!
//! ```text
//!   position                                                 position + len
//!      ▼                                                           ▼
//!      [ ready bytes ][ gap ][ received ][   gap   ][   received   ]
//! ```
//!
//! The pieces are copied into one ring, so a short piece keeps no packet buffer alive. The ring always ends with a
//! received byte. Pieces never overlap, because quinn discards duplicates.

use std::collections::{BTreeMap, VecDeque};
use std::io::Read;

/// Bounds the table of gaps, and quinn's table of received ranges, against a peer that sends tiny scattered pieces.
const GAPS_MAX: usize = 1 << 16;

#[derive(Default)]
pub(super) struct Reassembly {
    /// The offset in the stream of the first unread byte.
    position: u64,
    /// The stream from `position` on, with zeros in the gaps. An empty ring has no allocation.
    bytes: VecDeque<u8>,
    /// The offsets at which each gap starts and ends.
    gaps: BTreeMap<u64, u64>,
    /// The ring is [full](Self::is_full) if it is longer than this.
    pub(super) bytes_max: usize,
}

impl Reassembly {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, ..Self::default() }
    }

    /// How many bytes the ring has, including its gaps.
    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Whether only the piece that starts the [first gap](Self::first_gap) may be added. That piece takes no memory.
    pub(super) fn is_full(&self) -> bool {
        self.len() > self.bytes_max || self.gaps.len() >= GAPS_MAX
    }

    /// Returns the offset at which the first gap starts.
    pub(super) fn first_gap(&self) -> Option<u64> {
        self.gaps.first_key_value().map(|(&start, _)| start)
    }

    /// Adds a piece. If it is the next one to read and fits, it goes straight into `space`, and its length is returned.
    pub(super) fn add(&mut self, offset: u64, piece: &[u8], space: &mut [u8]) -> usize {
        let end = self.position + self.len() as u64;
        if offset < end {
            self.fill_gap(offset, piece);
        } else if offset == self.position && piece.len() <= space.len() {
            space[..piece.len()].copy_from_slice(piece);
            self.position += piece.len() as u64;
            return piece.len();
        } else {
            if offset > end {
                self.gaps.insert(end, offset);
            }
            self.append((offset - self.position) as usize, piece);
        }
        0
    }

    fn append(&mut self, index: usize, piece: &[u8]) {
        // Left to itself, the ring would grow to twice the limit.
        let needed = index + piece.len();
        let capacity = needed.next_power_of_two().min(self.bytes_max).max(needed);
        if needed > self.bytes.capacity() {
            self.bytes.reserve_exact(capacity - self.len());
        }
        self.bytes.resize(index, 0);
        self.bytes.extend(piece);
    }

    fn fill_gap(&mut self, offset: u64, piece: &[u8]) {
        let piece_end = offset + piece.len() as u64;
        let gap = self.gaps.range(..=offset).next_back().filter(|(_, end)| piece_end <= **end);
        let Some((&start, &end)) = gap else {
            return debug_assert!(false, "the piece at {offset} overlaps another one");
        };
        self.gaps.remove(&start);
        let rests = [(start, offset), (piece_end, end)];
        self.gaps.extend(rests.into_iter().filter(|(start, end)| start < end));

        let slots = self.bytes.range_mut((offset - self.position) as usize..);
        slots.zip(piece).for_each(|(slot, byte)| *slot = *byte);
    }

    /// Moves the bytes before the first gap into `space`, as far as they fit. Returns their number.
    pub(super) fn read(&mut self, space: &mut [u8]) -> usize {
        if self.bytes.is_empty() {
            return 0;
        }
        let ready = self.first_gap().map_or(self.len(), |gap| (gap - self.position) as usize);
        let len = ready.min(space.len());
        self.bytes.read_exact(&mut space[..len]).expect("the ring has the ready bytes");
        self.position += len as u64;
        if self.bytes.is_empty() {
            self.bytes = VecDeque::new();
        }
        len
    }

    /// Returns the rest of a stream that has arrived as a whole.
    pub(super) fn into_vec(self) -> Vec<u8> {
        debug_assert!(self.gaps.is_empty());
        self.bytes.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_in_order_bypass_the_ring() {
        let (mut reassembly, mut space) = (Reassembly::new(100), [0; 5]);
        assert_eq!(reassembly.add(0, b"ab", &mut space), 2);
        assert_eq!(reassembly.add(2, b"cde", &mut space[2..]), 3);
        assert_eq!((&space, reassembly.bytes.capacity()), (b"abcde", 0));
    }

    #[test]
    fn each_order_of_pieces_gives_the_stream() {
        const STREAM: &[u8] = b"abcdefghijkl";
        for space_len in [1, 3, 20] {
            for mut order in 0..720 {
                let mut pieces = vec![0..1, 1..4, 4..6, 6..7, 7..10, 10..12];
                let (mut reassembly, mut space) = (Reassembly::new(100), vec![0; space_len]);
                let mut read = Vec::new();
                while !pieces.is_empty() {
                    let count = pieces.len();
                    let piece = pieces.remove(order % count);
                    order /= count;
                    let mut len = reassembly.add(piece.start as u64, &STREAM[piece], &mut space);
                    len += reassembly.read(&mut space[len..]);
                    read.extend_from_slice(&space[..len]);
                }
                read.extend(reassembly.into_vec());
                assert_eq!(read, STREAM);
            }
        }
    }

    #[test]
    fn a_far_piece_fills_the_ring_until_its_gap_is_read() {
        let mut reassembly = Reassembly::new(1000);
        reassembly.add(1100, b"z", &mut []);
        assert!(reassembly.is_full() && reassembly.first_gap() == Some(0));

        reassembly.add(0, &[1; 1100], &mut []);
        assert_eq!(reassembly.bytes.capacity(), 1101);
        assert_eq!(reassembly.read(&mut [0; 2000]), 1101);
        assert!(!reassembly.is_full() && reassembly.bytes.capacity() == 0);
    }

    #[test]
    fn scattered_bytes_fill_the_ring_before_its_limit() {
        let mut reassembly = Reassembly::new(usize::MAX);
        for gap in 0..GAPS_MAX as u64 {
            assert!(!reassembly.is_full());
            reassembly.add(2 * gap + 1, b"x", &mut []);
        }
        assert!(reassembly.is_full());
    }
}
