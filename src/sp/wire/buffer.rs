//! The bytes that have arrived, and those that wait to leave. Small messages share a system call, and large ones are
//! not copied.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::ops::Deref;

use bytes::{Buf, Bytes, BytesMut};

const CHUNK_MIN: usize = 256;
const CHUNK_MAX: usize = 96 << 10;
/// A frame from this size gets a buffer of its own.
const FRAME_LARGE: usize = 32 << 10;
/// No mapping has a longer prefix before a frame.
const PREFIX_MAX: usize = 14;
/// Up to this size, a copy is cheaper than another slice in the system call.
const COPY_MAX: usize = 4 << 10;
const SLICES_MAX: usize = 64;

/// The bytes that are not decoded yet. Memory follows what has arrived: an announced length allocates nothing.
#[derive(Debug, Default)]
pub struct Input {
    /// `filled` bytes of input, and then free space.
    buffer: BytesMut,
    filled: usize,
    /// The size of the incomplete frame at the front, or 0.
    wanted: usize,
    /// How much space is added when none is left. It doubles each time.
    chunk: usize,
}

impl Input {
    /// Reads once, and returns the number of new bytes.
    pub fn fill(&mut self, from: &mut impl Read) -> io::Result<usize> {
        if self.filled == self.buffer.len() {
            self.grow();
        }
        let count = from.read(&mut self.buffer[self.filled..])?;
        self.filled += count;
        Ok(count)
    }

    fn grow(&mut self) {
        self.chunk = (self.chunk * 2).clamp(CHUNK_MIN, CHUNK_MAX);
        let size = if self.wanted >= FRAME_LARGE.max(self.filled) {
            // The buffer ends behind the next prefix, so no part of the next body has to move.
            self.wanted.saturating_add(PREFIX_MAX).min(self.filled * 2 + self.chunk)
        } else {
            self.filled + self.chunk
        };
        self.buffer.resize(size, 0);
    }

    /// Drops `prefix` bytes and takes the next `length`, if all of them have arrived.
    #[inline]
    pub(super) fn take(&mut self, prefix: usize, length: u64) -> Option<BytesMut> {
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        self.wanted = prefix.saturating_add(length);
        self.filled = self.filled.checked_sub(self.wanted)?;
        self.wanted = 0;
        self.buffer.advance(prefix);
        Some(self.buffer.split_to(length))
    }
}

impl Deref for Input {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.buffer[..self.filled]
    }
}

/// The bytes that are not written yet: `chunks`, and then `tail`.
#[derive(Debug, Default)]
pub struct Output {
    chunks: VecDeque<Bytes>,
    tail: BytesMut,
    queued: usize,
}

impl Output {
    /// Returns the number of bytes.
    pub fn queued(&self) -> usize {
        self.queued
    }

    /// Appends a copy, and returns it.
    #[inline]
    pub(super) fn copy(&mut self, bytes: &[u8]) -> &mut [u8] {
        let start = self.tail.len();
        self.tail.extend_from_slice(bytes);
        self.queued += bytes.len();
        &mut self.tail[start..]
    }

    /// Appends bytes, without a copy if they are many.
    #[inline]
    pub(super) fn share(&mut self, bytes: &Bytes) {
        if bytes.len() <= COPY_MAX {
            self.copy(bytes);
        } else {
            self.chunks.extend([self.tail.split().freeze(), bytes.clone()]);
            self.queued += bytes.len();
        }
    }

    /// Writes until nothing is left, or until `to` fails.
    pub fn drain(&mut self, to: &mut impl Write) -> io::Result<()> {
        while self.queued > 0 {
            let parts = self.chunks.iter().map(|chunk| &chunk[..]).chain([&self.tail[..]]);
            let slices: Vec<_> = parts.take(SLICES_MAX).map(IoSlice::new).collect();
            let mut count = to.write_vectored(&slices)?;
            if count == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
            self.queued -= count;
            while let Some(chunk) = self.chunks.pop_front_if(|chunk| chunk.len() <= count) {
                count -= chunk.len();
            }
            match self.chunks.front_mut() {
                Some(chunk) => chunk.advance(count),
                None => self.tail.advance(count),
            }
        }
        to.flush()
    }
}
