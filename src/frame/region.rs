//! The memory of frames. A *region* is one allocation, divided into *blocks* of equal length.
//!
//! ```text
//!   blocks   │    0    │    1    │    2    │    3    │    4    │    5    │
//!   chunks   │ f f f f │         │ f ─ ─ ─ ─ ─ f ─   │ f f ▸   │         │
//!              closed     free     closed              open       free
//! ```
//!
//! The region's owner *opens* a *chunk* of adjacent free blocks, cuts frames from its front, and *closes* it when it is
//! full. The first block of a chunk counts the chunk's frames. A closed chunk without frames is free again. The owner
//! finds that out by reading the count. So there is no list of free blocks, and the drop of a frame is one subtraction.
//!
//! | a block's count | changed by |
//! |---|---|
//! | + [`OWNER_SHARE`] | the owner: from the beginning until it drops the region |
//! | + the number of frames that were cut | the owner, once, when it closes the chunk |
//! | + 1, − 1 | the clone of a frame, and its drop |
//!
//! # Invariants
//!
//! - **F1**: A block lives until its count is 0, and the memory until the last block has gone. While a chunk is open,
//!   drops can precede the addition. The owner's share is so large that the count stays above 0.
//! - **F2**: The bytes of a frame lie before the `used` of the open chunk, or in a closed chunk whose count is above
//!   the owner's share. The owner writes only to the open chunk, from `used` on.
//! - **F3**: All bytes are initialised: they are zero at first.

use std::ops::Deref;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::ptr::NonNull;

use crate::sync::atomic::AtomicU64;
use crate::sync::{Arc, Ordering::Relaxed, PAGE_LEN, UnsafeCell};

/// No program makes or clones so many frames of one chunk.
const OWNER_SHARE: u64 = 1 << 62;

/// Each frame begins at a multiple of this.
const ALIGNMENT: usize = size_of::<u64>();

/// A frame keeps its start in so many bits, and its length in the others.
const START_BITS: u32 = 20;

/// Bytes that were written into an [`Arena`](crate::Arena). Dereferences to `[u8]`.
///
/// A frame is an ordinary message of two words. Each sender, group, outbox, merge and stage carries it as it is, and a
/// clone shares the bytes. It can outlive its arena. The bytes begin at a multiple of 8.
///
/// A frame keeps its arena from reusing the memory around it, usually 32 KiB. Once the arena is dropped, a single frame
/// keeps the whole allocation that it lies in, usually the arena's capacity. To store a few frames for long, copy their
/// bytes.
///
/// The members of a group each clone a frame, which writes to a count that they share.
/// [`recv_ref`](crate::Receiver::recv_ref) lends the frame instead. With the feature `net`, `Bytes::from(frame)` makes
/// a message for a topic without a copy.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let engine = mainspring::Engine::new();
/// let (mut tx, mut rx) = engine.channel();
/// tx.send(mainspring::Arena::new().copy(b"hello"))?;
/// let (_, frame) = rx.recv()?;
/// assert_eq!(&frame[..], b"hello");
/// # Ok(()) }
/// ```
pub struct Frame {
    /// The first block of the frame's chunk. The frame owns 1 of its count.
    block: NonNull<Block>,
    /// The frame's start in the chunk, and above that its length.
    place: u64,
}

// SAFETY: a frame only reads its bytes (F2), and changes its count atomically.
unsafe impl Send for Frame {}
// SAFETY: as above.
unsafe impl Sync for Frame {}
impl UnwindSafe for Frame {}
impl RefUnwindSafe for Frame {}

/// Alone in its pair of cache lines: receivers write one count while the owner reads the next.
#[repr(align(128))]
struct Block {
    count: AtomicU64,
    start: NonNull<u8>,
    /// Stands for the bytes in a loom model, which cannot see plain memory. It has no size otherwise.
    accesses: UnsafeCell<()>,
    _memory: Arc<Memory>,
}

/// Owns the allocation.
struct Memory(NonNull<[u64]>);

// SAFETY: it only frees the allocation, which any thread may do.
unsafe impl Send for Memory {}
// SAFETY: a shared reference allows nothing.
unsafe impl Sync for Memory {}

/// The owner's end of a region.
pub(super) struct Region {
    open: Option<Chunk>,
    blocks: Box<[OwnedBlock]>,
    block_len: usize,
    /// The block behind the chunk that was closed last. It is not within a closed chunk.
    next: usize,
}

// SAFETY: only the owner writes to the open chunk (F2), by a mutable reference. The counts are atomic.
unsafe impl Send for Region {}
// SAFETY: a shared reference only reads the open chunk.
unsafe impl Sync for Region {}
impl UnwindSafe for Region {}
impl RefUnwindSafe for Region {}

/// A block, of whose count the owner has its share.
struct OwnedBlock {
    block: NonNull<Block>,
    /// How many blocks the closed chunk has that begins here. 0 if none begins here.
    chunk_blocks: usize,
}

/// The open chunk.
struct Chunk {
    /// The index of its first block, that block, and the block's start.
    index: usize,
    block: NonNull<Block>,
    start: NonNull<u8>,
    /// A multiple of [`ALIGNMENT`], as is `used`.
    len: usize,
    /// At most `len`, and below 2 to the power of [`START_BITS`].
    used: usize,
    frames: u64,
}

impl Region {
    /// Allocates so many blocks of at least `block_len` bytes. The system provides the pages at their first use.
    pub(super) fn new(count: usize, block_len: usize) -> Self {
        let block_words = block_len.div_ceil(ALIGNMENT).max(1);
        let words = vec![0_u64; count.saturating_mul(block_words)];
        let words = NonNull::from(Box::leak(words.into_boxed_slice()));
        let memory = Arc::new(Memory(words));
        let make_block = |index: usize| {
            let block = Box::new(Block {
                count: AtomicU64::new(OWNER_SHARE),
                // SAFETY: the allocation has `count` times `block_words` words, and `index` is below `count`.
                start: unsafe { words.cast::<u64>().add(index * block_words) }.cast(),
                accesses: UnsafeCell::new(()),
                _memory: memory.clone(),
            });
            OwnedBlock { block: NonNull::from(Box::leak(block)), chunk_blocks: 0 }
        };
        let blocks = (0..count).map(make_block).collect();
        Self { open: None, blocks, block_len: block_words * ALIGNMENT, next: 0 }
    }

    /// Returns how many bytes the region has.
    pub(super) fn capacity(&self) -> usize {
        self.blocks.len() * self.block_len
    }

    /// Writes to each page of a region without frames, so that the system provides them now.
    pub(super) fn touch(&mut self) {
        self.open(self.capacity());
        let bytes = self.free_bytes_mut();
        let last = bytes.len().checked_sub(1);
        for at in (0..bytes.len()).step_by(PAGE_LEN).chain(last) {
            // SAFETY: the pointer is a reference. Volatile, because the compiler knows that the byte is 0 already.
            unsafe { std::ptr::write_volatile(&raw mut bytes[at], 0) };
        }
        self.close();
    }

    /// Whether the open chunk has `len` bytes left.
    #[inline]
    pub(super) fn fits(&self, len: usize) -> bool {
        self.open.as_ref().is_some_and(|chunk| len <= chunk.len - chunk.used)
    }

    /// Closes the open chunk, and opens one of at least `len` bytes. False if there are not enough adjacent free
    /// blocks.
    pub(super) fn open(&mut self, len: usize) -> bool {
        self.close();
        let needed = len.div_ceil(self.block_len).max(1);
        // The blocks take turns. To write again at once what another core has just read is several times slower.
        let found = self.find_free(self.next, needed).or_else(|| self.find_free(0, needed));
        let Some(index) = found else { return false };

        // A long claim often becomes a short frame. With one more block, the next claims fit into this chunk, too.
        let has_spare = len > self.block_len / 4 && self.reclaim(index + needed);
        let len = (needed + usize::from(has_spare)) * self.block_len;
        let owned = &self.blocks[index];
        let (block, start) = (owned.block, owned.get().start);
        self.open = Some(Chunk { index, block, start, len, used: 0, frames: 0 });
        true
    }

    /// Returns the first of `needed` adjacent free blocks. `from` is not within a closed chunk.
    fn find_free(&mut self, from: usize, needed: usize) -> Option<usize> {
        let (mut first, mut end) = (from, from);
        while end - first < needed {
            if self.reclaim(end) {
                end += 1;
            } else {
                end += self.blocks.get(end)?.chunk_blocks;
                first = end;
            }
        }
        Some(first)
    }

    /// Whether there is a free block at an index, which is not within a closed chunk. A chunk that begins there and has
    /// no frames left becomes free blocks.
    fn reclaim(&mut self, index: usize) -> bool {
        let Some(owned) = self.blocks.get_mut(index) else { return false };
        // Acquire: pairs with `release`: the frames were read before their bytes are written again.
        if owned.chunk_blocks > 0
            && owned.get().count.load(ord!("frame.reclaim", Acquire)) == OWNER_SHARE
        {
            owned.get().accesses.with_mut(|_| ());
            owned.chunk_blocks = 0;
        }
        owned.chunk_blocks == 0
    }

    /// Closes the open chunk, if there is one. Its unused blocks are free.
    #[cold]
    fn close(&mut self) {
        let Some(Chunk { index, used, frames, .. }) = self.open.take() else { return };
        let owned = &mut self.blocks[index];
        // Relaxed: only this thread decides anything by the count while the owner has its share.
        owned.get().count.fetch_add(frames, Relaxed);
        owned.chunk_blocks = used.div_ceil(self.block_len).max(1);
        self.next = index + owned.chunk_blocks;
    }

    /// Returns the bytes that the open chunk has left.
    #[inline]
    pub(super) fn free_bytes(&self) -> &[u8] {
        // SAFETY: no frame has these bytes (F2), and they are initialised (F3). The region is borrowed.
        unsafe { self.free_part().as_ref() }
    }

    /// Returns the bytes that the open chunk has left.
    #[inline]
    pub(super) fn free_bytes_mut(&mut self) -> &mut [u8] {
        // SAFETY: no frame has these bytes (F2), and they are initialised (F3). The region is borrowed mutably.
        unsafe { self.free_part().as_mut() }
    }

    #[inline]
    fn free_part(&self) -> NonNull<[u8]> {
        let Some(Chunk { start, len, used, .. }) = self.open else {
            return NonNull::slice_from_raw_parts(NonNull::dangling(), 0);
        };
        // SAFETY: `used` is at most the chunk's length, and the chunk lies within the allocation.
        NonNull::slice_from_raw_parts(unsafe { start.add(used) }, len - used)
    }

    /// Makes a frame of the first `len` free bytes.
    ///
    /// # Panics
    ///
    /// Unless they [fit](Self::fits).
    #[inline]
    pub(super) fn cut(&mut self, len: usize) -> Frame {
        let chunk = self.open.as_mut().filter(|chunk| len <= chunk.len - chunk.used);
        let chunk = chunk.expect("a frame is no longer than its claim");
        // Bits of a length above 16 TiB would be lost. That makes the frame shorter, so it is still sound.
        let place = (len as u64) << START_BITS | chunk.used as u64;
        let frame = Frame { block: chunk.block, place };
        chunk.used += len.next_multiple_of(ALIGNMENT);
        chunk.frames += 1;
        if chunk.used >> START_BITS != 0 {
            self.close();
        }
        frame
    }
}

impl Drop for Region {
    fn drop(&mut self) {
        self.close();
        for owned in &self.blocks {
            // SAFETY: the owner has this share, and uses the block no more.
            unsafe { release(owned.block, OWNER_SHARE) };
        }
    }
}

impl OwnedBlock {
    fn get(&self) -> &Block {
        // SAFETY: the owner's share keeps the block (F1).
        unsafe { self.block.as_ref() }
    }
}

impl Frame {
    /// The greatest length of a frame: 1 TiB, or 1 GiB on a 32-bit system.
    pub const LEN_MAX: usize = 1 << if usize::BITS > 32 { 40 } else { 30 };

    #[inline]
    fn block(&self) -> &Block {
        // SAFETY: the frame's part of the count keeps the block (F1).
        unsafe { self.block.as_ref() }
    }
}

impl Deref for Frame {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        let (start, len) = (self.place % (1 << START_BITS), self.place >> START_BITS);
        self.block().accesses.with(|_| ());
        // SAFETY: the frame was cut from the chunk that begins with its block.
        let start = unsafe { self.block().start.add(start as usize) };
        // SAFETY: the bytes stay (F1), are not written while the frame lives (F2), and are initialised (F3).
        unsafe { std::slice::from_raw_parts(start.as_ptr(), len as usize) }
    }
}

impl Clone for Frame {
    /// Makes another frame with the same bytes, by one atomic addition.
    #[inline]
    fn clone(&self) -> Self {
        // Relaxed: this frame keeps the chunk in use, and its own drop comes later in the order of the count.
        self.block().count.fetch_add(1, Relaxed);
        Self { block: self.block, place: self.place }
    }
}

impl Drop for Frame {
    #[inline]
    fn drop(&mut self) {
        // SAFETY: the frame has 1 of the count, and is used no more.
        unsafe { release(self.block, 1) };
    }
}

/// Lowers the count of a block, and frees the block if that was the rest.
///
/// # Safety
///
/// The caller has `share` of the count, and uses neither the block nor its bytes afterwards.
#[inline]
unsafe fn release(block: NonNull<Block>, share: u64) {
    // SAFETY: the caller's share keeps the block until the subtraction (F1).
    let count = unsafe { &(*block.as_ptr()).count };
    // Release: pairs with `reclaim` and `free`.
    if count.fetch_sub(share, ord!("frame.release", Release)) == share {
        // SAFETY: the count is 0.
        unsafe { free(block) };
    }
}

/// Frees a block, and with the last block the memory.
///
/// # Safety
///
/// The caller has lowered the block's count to 0.
#[cold]
unsafe fn free(block: NonNull<Block>) {
    // SAFETY: only this thread frees the block, below.
    let count = unsafe { &(*block.as_ptr()).count };
    // Acquire: pairs with each `release`: the bytes were used before they are freed. A load, which thread sanitizers
    // understand, in place of a fence.
    count.load(ord!("frame.free", Acquire));
    // SAFETY: the block came from a box in `Region::new`, and has no other user (F1).
    let block = unsafe { Box::from_raw(block.as_ptr()) };
    block.accesses.with_mut(|_| ());
}

impl Drop for Memory {
    fn drop(&mut self) {
        // SAFETY: the allocation came from a box in `Region::new`, and its last block has gone (F1).
        drop(unsafe { Box::from_raw(self.0.as_ptr()) });
    }
}
