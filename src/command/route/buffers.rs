//! The memory in which lines travel: a pool of buffers with a limit in bytes.
//!
//! ```text
//!  BufferPool ──take()──▶ Buffer ──filled──▶ Chunk ──▶ writer threads ─┐ dropping the chunk
//!   ▲                                                                  │ returns the buffer
//!   └──────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The pool lends no more than its limit. The reader waits until enough bytes have come back.
//!
//! *That wait always ends.* The reader holds only the buffer that it fills; it has sent every line of every other
//! chunk. The writer threads need no buffer to write them. So all other buffers come back. A line that is larger
//! than the limit is read when no other buffer is out.
//!
//! The pool keeps buffers of the usual size, and reuses the one that came back last: it is still in the cache, and its
//! pages are mapped. Lent and kept buffers together stay within the limit.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

/// Lends buffers up to a limit of bytes.
#[derive(Debug)]
pub(super) struct BufferPool {
    state: Mutex<PoolState>,
    returned: Condvar,
    /// In bytes.
    limit: usize,
    buffer_size: usize,
}

#[derive(Debug)]
struct PoolState {
    /// Bytes of all buffers that are lent.
    lent: usize,
    /// Unused buffers of the usual size.
    kept: Vec<Vec<u8>>,
}

/// A buffer that the reader reads into.
#[derive(Debug)]
pub(super) struct Buffer {
    /// Initialized in its whole length, so that `read` can take any part of it.
    bytes: Vec<u8>,
    /// So many bytes, from the first on, are the file's.
    filled: usize,
    pool: Arc<BufferPool>,
}

impl BufferPool {
    /// Lends buffers of `buffer_size` bytes, up to `limit` bytes together, but at least one.
    pub(super) fn new(limit: usize, buffer_size: usize) -> Arc<Self> {
        let state = Mutex::new(PoolState { lent: 0, kept: Vec::new() });
        Arc::new(Self { state, returned: Condvar::new(), limit, buffer_size })
    }

    /// Takes a buffer of the usual size. Blocks until the pool has the capacity.
    pub(super) fn take(self: &Arc<Self>) -> Buffer {
        let mut state = self.lend(0, self.buffer_size);
        let kept = state.kept.pop();
        self.trim(state);
        let bytes = kept.unwrap_or_else(|| vec![0; self.buffer_size]);
        Buffer { bytes, filled: 0, pool: Arc::clone(self) }
    }

    /// The usual size of a buffer, and of one read.
    pub(super) fn buffer_size(&self) -> usize {
        self.buffer_size
    }

    /// Waits until `additional` bytes are free, and counts them as lent. The reader has `held` bytes already.
    fn lend(&self, held: usize, additional: usize) -> MutexGuard<'_, PoolState> {
        // If no other buffer is out, the request may exceed the limit.
        let is_short =
            |state: &mut PoolState| state.lent > held && state.lent + additional > self.limit;
        let state = self.returned.wait_while(self.lock(), is_short);
        let mut state = state.unwrap_or_else(PoisonError::into_inner);
        state.lent += additional;
        state
    }

    /// Frees kept buffers that exceed the limit.
    fn trim(&self, mut state: MutexGuard<'_, PoolState>) {
        let free = self.limit.saturating_sub(state.lent) / self.buffer_size;
        let keep = free.min(state.kept.len());
        let excess = state.kept.split_off(keep);
        drop(state);
        drop(excess); // Outside the lock: the allocator may return the pages to the system.
    }

    fn give_back(&self, bytes: Vec<u8>) {
        let mut state = self.lock();
        state.lent -= bytes.len();
        if bytes.len() == self.buffer_size {
            state.kept.push(bytes);
        }
        drop(state);
        self.returned.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, PoolState> {
        // A panic under the lock cannot leave the state half changed.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Buffer {
    /// Appends the start of a line that did not end in the previous chunk.
    pub(super) fn put(&mut self, bytes: &[u8]) {
        self.bytes[self.filled..][..bytes.len()].copy_from_slice(bytes);
        self.filled += bytes.len();
    }

    /// Where the next bytes of the file go: at most one read of the usual size, and half of it in a long line.
    pub(super) fn unfilled(&mut self) -> &mut [u8] {
        let usual = self.pool.buffer_size;
        let end = self.bytes.len().min(usual.max(self.filled + usual / 2));
        &mut self.bytes[self.filled..end]
    }

    pub(super) fn advance(&mut self, read: usize) {
        self.filled += read;
    }

    pub(super) fn is_full(&self) -> bool {
        self.filled == self.bytes.len()
    }

    pub(super) fn filled(&self) -> &[u8] {
        &self.bytes[..self.filled]
    }

    /// Enlarges the buffer for a line that has not ended, to `max` bytes at most. Blocks until the pool has them.
    pub(super) fn grow(&mut self, max: usize) {
        let held = self.bytes.len();
        let additional = (held * 2).min(max) - held;
        self.pool.trim(self.pool.lend(held, additional));
        self.bytes.reserve_exact(additional);
        self.bytes.resize(held + additional, 0);
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        self.pool.give_back(std::mem::take(&mut self.bytes));
    }
}
