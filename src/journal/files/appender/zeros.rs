//! Chooses the zeros that the appender writes ahead of its blocks.
//!
//! A sync of a file that grows also has to write the file's size, which doubles its time. With zeros ahead, only one
//! sync in many does that. The zeros follow the size of the recent blocks:
//!
//! - They are written in *pieces* of about one block. A write can get a page of the cache that is as large as itself,
//!   and each sync may write that page whole. But many small pages are slow to write.
//! - They last for tens of blocks.
//! - Large blocks get none, since writing each byte twice would cost more than the syncs save. Neither do the
//!   blocks on a disk that is nearly full.

use std::ops::Range;

const PIECE_BYTES_MIN: usize = 4 << 10;
const PIECE_BYTES_MAX: usize = 32 << 10;
/// So many pieces are written at once, up to [`AHEAD_BYTES_MAX`].
const PIECES: usize = 64;
/// This bounds the delay of the block that waits for the zeros.
const AHEAD_BYTES_MAX: usize = 1 << 20;
/// Blocks of this mean size get no zeros.
const LARGE_BLOCK_BYTES: usize = 64 << 10;
/// The last block counts for one part in so many of the mean. Under load, small and large blocks take turns.
const RECENT_BLOCKS: usize = 8;
/// When zeros have filled the disk, the next so many blocks get none.
const BLOCKS_AFTER_FULL: u32 = 1024;

static ZEROS: [u8; PIECE_BYTES_MAX] = [0; _];

#[derive(Default)]
pub(super) struct ZerosAhead {
    mean_block_bytes: usize,
    blocks_without_zeros: u32,
}

impl ZerosAhead {
    pub(super) fn note_block(&mut self, bytes: usize) {
        self.mean_block_bytes -= self.mean_block_bytes / RECENT_BLOCKS;
        self.mean_block_bytes += bytes / RECENT_BLOCKS;
        self.blocks_without_zeros = self.blocks_without_zeros.saturating_sub(1);
    }

    pub(super) fn note_full_disk(&mut self) {
        self.blocks_without_zeros = BLOCKS_AFTER_FULL;
    }

    /// Returns the pieces to write, one behind the other, from the start of this part of the file.
    pub(super) fn pieces(&self, room: Range<u64>) -> impl Iterator<Item = &'static [u8]> + use<> {
        let piece = 1 << self.mean_block_bytes.clamp(PIECE_BYTES_MIN, PIECE_BYTES_MAX).ilog2();
        let pays = self.mean_block_bytes < LARGE_BLOCK_BYTES && self.blocks_without_zeros == 0;
        let ahead = if pays { AHEAD_BYTES_MAX.min(PIECES * piece) } else { 0 };
        let (mut offset, end) = (room.start, room.end.min(room.start + ahead as u64));
        std::iter::from_fn(move || {
            // A page of the cache begins at a multiple of its size.
            let len = (piece as u64 - offset % piece as u64).min(end.saturating_sub(offset));
            offset += len;
            (len > 0).then(|| &ZEROS[..len as usize])
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lengths of the pieces behind a hundred blocks, which take turns in these sizes.
    fn pieces_after(sizes: &[usize], room: Range<u64>) -> Vec<usize> {
        let mut zeros = ZerosAhead::default();
        sizes.iter().cycle().take(100).for_each(|bytes| zeros.note_block(*bytes));
        zeros.pieces(room).map(<[u8]>::len).collect()
    }

    #[test]
    fn the_zeros_follow_the_size_of_the_recent_blocks() {
        assert_eq!(pieces_after(&[60], 0..u64::MAX), [4 << 10; 64]);
        assert_eq!(pieces_after(&[9_000], 0..u64::MAX), [8 << 10; 64]);
        assert_eq!(pieces_after(&[10_000, 70_000], 0..u64::MAX), [32 << 10; 32]);
        assert!(pieces_after(&[200_000, 60], 0..u64::MAX).is_empty());
    }

    #[test]
    fn the_pieces_keep_to_the_pages_and_to_their_room() {
        assert_eq!(pieces_after(&[60], 4_000..9_000), [96, 4096, 808]);
        // The last block of a segment can pass the segment's size.
        assert!(pieces_after(&[60], Range { start: 9_000, end: 4_000 }).is_empty());
    }

    #[test]
    fn a_full_disk_pauses_the_zeros() {
        let mut zeros = ZerosAhead::default();
        zeros.note_full_disk();
        let first = (1..2000).find(|_| {
            zeros.note_block(60);
            zeros.pieces(0..u64::MAX).next().is_some()
        });
        assert_eq!(first, Some(BLOCKS_AFTER_FULL));
    }
}
