//! `Arena` and `Claim`: where a sending thread writes the bytes of its frames.
//!
//! An arena keeps one region, its *home*. If a claim does not fit there, the arena allocates an *overflow* region of
//! one block. It drops that region as soon as it has moved on, so the last frame frees the memory.

use std::ops::{Deref, DerefMut};
use std::{fmt, io, mem};

use super::error::ClaimError;
use super::region::{Frame, Region};

/// The capacity of [`Arena::new`].
const CAPACITY: usize = 1 << 20;

/// A home has blocks of this length, unless it is small. A longer block saves little, and a kept frame holds more.
const BLOCK_LEN_MAX: usize = 32 << 10;
const BLOCK_LEN_MIN: usize = 64;

/// A small home has about so many blocks, so that one frame does not keep most of it in use.
const BLOCKS_MIN: usize = 16;

/// An overflow region has so many bytes for the claims that follow its first.
const OVERFLOW_LEN: usize = 256 << 10;

/// Memory into which one thread writes bytes, to send them as [frames](Frame) without a copy or an allocation.
///
/// [Hot threads](crate::manual::hot_threads#frames) says how to choose the capacity.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use std::io::{Read, Write};
/// let engine = mainspring::Engine::new();
/// let (mut tx, mut rx) = engine.channel();
/// let mut arena = mainspring::Arena::with_capacity(1 << 20);
///
/// let mut socket = &b"a packet"[..];
/// let mut claim = arena.claim(1500);
/// let len = socket.read(&mut claim)?;
/// tx.send(claim.commit(len))?;
///
/// let mut claim = arena.claim(64);
/// write!(claim, "{len} bytes")?;
/// tx.send(claim.commit_written())?;
///
/// assert_eq!(&rx.recv()?.1[..], b"a packet");
/// assert_eq!(&rx.recv()?.1[..], b"8 bytes");
/// # Ok(()) }
/// ```
pub struct Arena {
    /// The region of the last claim.
    current: Region,
    /// The home, while `current` is an overflow region.
    home: Option<Region>,
}

/// Bytes of an [`Arena`] that can be written, and then become a [`Frame`]. Dereferences to `[u8]`.
///
/// A new claim holds zeros, or bytes that were written into its own arena before. So commit only what you have written.
/// A claim that is dropped or forgotten costs nothing: the next one of its length gets the same bytes.
///
/// As an [`io::Write`], a claim is filled from its beginning. It accepts no bytes beyond its length.
#[must_use = "commit it to get a frame"]
pub struct Claim<'a> {
    arena: &'a mut Arena,
    len: usize,
    written: usize,
}

impl Arena {
    /// Creates an arena with a capacity of 1 MiB. The system provides its pages at their first use.
    pub fn new() -> Self {
        Self::untouched(CAPACITY)
    }

    /// Creates an arena that keeps at least `bytes` of memory, and writes to each page of it now.
    ///
    /// Within this memory, neither a claim nor the drop of a frame takes a lock, allocates or frees.
    ///
    /// # Panics
    ///
    /// If `bytes` is above `isize::MAX`.
    pub fn with_capacity(bytes: usize) -> Self {
        let mut arena = Self::untouched(bytes);
        arena.current.touch();
        arena
    }

    fn untouched(bytes: usize) -> Self {
        let block_len =
            (bytes / BLOCKS_MIN).next_power_of_two().clamp(BLOCK_LEN_MIN, BLOCK_LEN_MAX);
        Self { current: Region::new(bytes.div_ceil(block_len), block_len), home: None }
    }

    /// Returns how many bytes the arena keeps.
    pub fn capacity(&self) -> usize {
        self.home.as_ref().unwrap_or(&self.current).capacity()
    }

    /// Claims `len` bytes, to write a frame in place.
    ///
    /// If the arena's own memory has no free space, the call allocates more. That is freed when its frames are dropped,
    /// and the arena has moved on. [`try_claim`](Self::try_claim) never allocates.
    ///
    /// Such an allocation has the length of the claim, and 256 KiB more.
    ///
    /// # Panics
    ///
    /// If `len` is above [`Frame::LEN_MAX`].
    #[inline]
    pub fn claim(&mut self, len: usize) -> Claim<'_> {
        if !self.fits_at_home(len) {
            self.find_or_allocate(len);
        }
        Claim { arena: self, len, written: 0 }
    }

    /// Claims `len` bytes of the memory that the arena has. Never allocates, so the capacity is a fixed budget.
    ///
    /// A broadcaster keeps frames for some sends after all members have read them. So
    /// [`reclaim`](crate::Broadcaster::reclaim) can help if the arena is full.
    ///
    /// # Errors
    ///
    /// [`Full`](ClaimError::Full) if frames keep too much of the memory in use, and [`TooLong`](ClaimError::TooLong) if
    /// `len` is above the capacity.
    #[inline]
    pub fn try_claim(&mut self, len: usize) -> Result<Claim<'_>, ClaimError> {
        if !self.fits_at_home(len) {
            self.find_at_home(len)?;
        }
        Ok(Claim { arena: self, len, written: 0 })
    }

    /// Makes a frame with a copy of the bytes. Allocates if the arena's own memory has no free space.
    ///
    /// ```
    /// let (mut tx, mut rx) = mainspring::Engine::new().channel();
    /// let mut arena = mainspring::Arena::new();
    /// tx.send(arena.copy(b"a packet"))?;
    /// assert_eq!(&*rx.recv()?.1, b"a packet");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Panics
    ///
    /// If there are more than [`Frame::LEN_MAX`] bytes.
    #[inline]
    pub fn copy(&mut self, bytes: &[u8]) -> Frame {
        self.claim(bytes.len()).fill(bytes)
    }

    /// Makes a frame with a copy of the bytes, in the memory that the arena has. Never allocates.
    ///
    /// # Errors
    ///
    /// [`Full`](ClaimError::Full) if frames keep too much of the memory in use, and [`TooLong`](ClaimError::TooLong) if
    /// there are more bytes than the capacity.
    #[inline]
    pub fn try_copy(&mut self, bytes: &[u8]) -> Result<Frame, ClaimError> {
        Ok(self.try_claim(bytes.len())?.fill(bytes))
    }

    #[inline]
    fn fits_at_home(&self, len: usize) -> bool {
        self.home.is_none() && self.current.fits(len)
    }

    #[cold]
    fn find_at_home(&mut self, len: usize) -> Result<(), ClaimError> {
        let max = self.capacity().min(Frame::LEN_MAX);
        if len > max {
            return Err(ClaimError::TooLong { len, max });
        }
        self.return_home();
        if self.current.open(len) { Ok(()) } else { Err(ClaimError::Full) }
    }

    #[cold]
    fn find_or_allocate(&mut self, len: usize) {
        assert!(len <= Frame::LEN_MAX, "{}", ClaimError::TooLong { len, max: Frame::LEN_MAX });
        // The overflow region of a much longer claim would stay for as long as short ones fit into it.
        let stays = self.current.fits(len) && self.current.capacity() <= len + 2 * OVERFLOW_LEN;
        if !stays && self.find_at_home(len).is_err() {
            self.return_home();
            let mut overflow = Region::new(1, len + OVERFLOW_LEN);
            overflow.open(len);
            self.home = Some(mem::replace(&mut self.current, overflow));
        }
    }

    /// Leaves an overflow region to its frames.
    #[cold]
    fn return_home(&mut self) {
        if let Some(home) = self.home.take() {
            self.current = home;
        }
    }
}

impl Claim<'_> {
    /// Makes a frame of the first `len` bytes. The others go to the next claim.
    ///
    /// # Panics
    ///
    /// If `len` is above the length of the claim.
    #[inline]
    #[track_caller]
    pub fn commit(self, len: usize) -> Frame {
        let Self { arena, len: claimed, .. } = self;
        assert!(len <= claimed, "cannot commit {len} bytes of a claim of {claimed}");
        let frame = arena.current.cut(len);
        if len > OVERFLOW_LEN {
            // An arena that is not used again would keep a large overflow region for ever.
            arena.return_home();
        }
        frame
    }

    /// Makes a frame of the bytes that were written through [`io::Write`].
    #[inline]
    pub fn commit_written(self) -> Frame {
        let len = self.written;
        self.commit(len)
    }

    /// Returns how many bytes were written through [`io::Write`].
    pub fn written(&self) -> usize {
        self.written
    }

    #[inline]
    fn fill(mut self, bytes: &[u8]) -> Frame {
        self.copy_from_slice(bytes);
        self.commit(bytes.len())
    }
}

impl Deref for Claim<'_> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.arena.current.free_bytes()[..self.len]
    }
}

impl DerefMut for Claim<'_> {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.arena.current.free_bytes_mut()[..self.len]
    }
}

impl io::Write for Claim<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.written;
        let count = (&mut self[written..]).write(bytes)?;
        self.written += count;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Default for Arena {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Arena {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Arena").field("capacity", &self.capacity()).finish_non_exhaustive()
    }
}

impl fmt::Debug for Claim<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { len, written, .. } = self;
        f.debug_struct("Claim").field("len", len).field("written", written).finish()
    }
}
