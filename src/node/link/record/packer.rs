//! `Packer`: copies short runs of bytes into shared blocks, so that few of them need an allocation.

use bytes::{Bytes, BytesMut};

/// A copy that is kept keeps its whole block.
const BLOCK_BYTES: usize = 4 << 10;

#[derive(Debug, Default)]
pub(crate) struct Packer {
    /// The unused end of the newest block.
    free: BytesMut,
    /// The size of that block. The first blocks are smaller, so that a single copy takes only its own size.
    block_bytes: usize,
}

impl Packer {
    /// A longer run gets memory of its own. So at most an eighth of a block stays unused.
    pub(crate) const PACKED_MAX: usize = BLOCK_BYTES / 8;

    #[inline]
    pub(crate) fn copy(&mut self, bytes: &[u8]) -> Bytes {
        if bytes.len() > Self::PACKED_MAX {
            return Bytes::copy_from_slice(bytes);
        }
        if bytes.len() > self.free.capacity() {
            self.begin_block(bytes.len());
        }
        self.free.extend_from_slice(bytes);
        self.free.split().freeze()
    }

    fn begin_block(&mut self, bytes_min: usize) {
        self.block_bytes = (8 * self.block_bytes).clamp(bytes_min, BLOCK_BYTES);
        if !self.free.try_reclaim(self.block_bytes) {
            self.free = BytesMut::with_capacity(self.block_bytes);
        }
    }
}
