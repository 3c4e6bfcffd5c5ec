//! The clock's record: the last sequence number with its time, published through a seqlock.
//!
//! ```text
//!   version   [ how many records were published | which buffer has the last one ]
//!   buffers   (seq, at) (seq, at) …
//!   in_use    a bit for each buffer: the published one, and those that writers are filling
//! ```
//!
//! A writer fills a buffer of its own. It then installs the buffer by an exchange of the version, unless a newer record
//! is there, and frees the buffer that it has replaced. So the version is never odd: a suspended writer delays no
//! reader and no other writer. A reader tries again only if a record was published during its read.
//!
//! *Orderings.* Relaxed words between fences, so the seqlock needs no unsafe.
//! - Writer: takes a buffer, Release fence, the words, the version with Release.
//! - Reader: the version with Acquire, the words, Acquire fence, the version again.
//!
//! *Source.* Boehm, "Can seqlocks get along with programming language memory models?" (2012).

use crate::sync::atomic::{AtomicU32, AtomicU64};
use crate::sync::{Ordering::Relaxed, RECORD_BUFFERS};

/// A sequence number and its time, which readers get as a pair without a lock.
#[derive(Debug)]
pub struct ClockRecord {
    version: AtomicU64,
    in_use: AtomicU32,
    buffers: [Buffer; RECORD_BUFFERS],
}

#[derive(Debug)]
struct Buffer {
    seq: AtomicU64,
    /// Nanoseconds since the engine began; 0 before the first record.
    at: AtomicU64,
}

impl ClockRecord {
    /// Makes the record of a clock that stands at `seq`.
    pub fn new(seq: u64) -> Self {
        let buffer = |_| Buffer { seq: AtomicU64::new(seq), at: AtomicU64::new(0) };
        Self {
            version: AtomicU64::new(0),
            in_use: AtomicU32::new(1),
            buffers: std::array::from_fn(buffer),
        }
    }

    /// Returns the last record: `(seq, at)`. Lock-free.
    pub fn read(&self) -> (u64, u64) {
        self.read_with_version().1
    }

    fn read_with_version(&self) -> (u64, (u64, u64)) {
        loop {
            // Acquire: pairs with `install`: the words are at least those of this version.
            let version = self.version.load(ord!("clock.version.read", Acquire));
            let Buffer { seq, at } = &self.buffers[index_of(version)];
            // Relaxed: between the version's two loads; the fence below keeps them there.
            let record = (seq.load(Relaxed), at.load(Relaxed));
            // Pairs with the writer's fence: if a word above is a later one, so is the version below.
            fence!("clock.read.fence", Acquire);
            // Relaxed: ordered by the fence.
            if self.version.load(Relaxed) == version {
                return (version, record);
            }
        }
    }

    /// Publishes a record, unless the last one has at least this number. Its time is no earlier than the last one's.
    ///
    /// Lock-free. If other writers have all buffers, the record is left out.
    pub fn publish(&self, seq: u64, at: u64) {
        let Some(own) = self.take_buffer() else { return };
        // Pairs with the reader's fence. The version that has named this buffer last was replaced before it was freed.
        fence!("clock.write.fence", Release);
        let unused = self.install(own, seq, at);
        // Release: pairs with `take_buffer`.
        self.in_use.fetch_and(!(1 << unused), ord!("clock.buffer.free", Release));
    }

    fn take_buffer(&self) -> Option<usize> {
        let first_free = |in_use: u32| in_use.trailing_ones() as usize;
        let take = |in_use| (first_free(in_use) < RECORD_BUFFERS).then(|| in_use | (in_use + 1));
        // Acquire: pairs with `publish`, which has replaced the version. Relaxed on failure: the loop tries again.
        let before = self.in_use.try_update(ord!("clock.buffer.take", Acquire), Relaxed, take);
        before.ok().map(first_free)
    }

    /// Fills a buffer and installs it. Returns the buffer that is not used after that.
    fn install(&self, own: usize, seq: u64, at: u64) -> usize {
        loop {
            let (version, (last_seq, last_at)) = self.read_with_version();
            if last_seq >= seq {
                return own;
            }

            // Relaxed, both: between the fence and the version.
            self.buffers[own].seq.store(seq, Relaxed);
            self.buffers[own].at.store(at.max(last_at), Relaxed);

            let next = (version / RECORD_BUFFERS as u64 + 1) * RECORD_BUFFERS as u64 + own as u64;
            // Release: pairs with the reader's first load. Relaxed on failure: the loop reads again.
            let publish = ord!("clock.version.publish", Release);
            if self.version.compare_exchange(version, next, publish, Relaxed).is_ok() {
                return index_of(version);
            }
        }
    }
}

fn index_of(version: u64) -> usize {
    (version % RECORD_BUFFERS as u64) as usize
}
