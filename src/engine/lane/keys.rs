//! `Keys`: the hashes of the keys of a lane's messages, for a receiver that passes the messages on by key.

use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicU64;

/// Has one entry more than the lane has slots: a sender sets the key before it waits for a free slot.
///
/// All accesses are relaxed. The sender writes an entry before it publishes the message, and a receiver reads it while
/// it keeps the message's slot. So the tail and the head of the lane order them, as they order the message.
pub(crate) struct Keys(Box<[Entry]>);

struct Entry {
    /// The position after that of the message with this key, or 0.
    end: AtomicU64,
    key: AtomicU64,
}

impl Keys {
    pub(super) fn new(capacity: usize) -> Self {
        let entry = |_| Entry { end: AtomicU64::new(0), key: AtomicU64::new(0) };
        Self((0..=capacity).map(entry).collect())
    }

    fn entry(&self, position: u64) -> &Entry {
        &self.0[(position % self.0.len() as u64) as usize]
    }

    pub(super) fn set(&self, position: u64, key: Option<u64>) {
        let entry = self.entry(position);
        // Relaxed, both: see the type.
        entry.key.store(key.unwrap_or(0), Relaxed);
        entry.end.store(key.map_or(0, |_| position + 1), Relaxed);
    }

    pub(super) fn get(&self, position: u64) -> Option<u64> {
        let entry = self.entry(position);
        // Relaxed, both: see the type.
        (entry.end.load(Relaxed) == position + 1).then(|| entry.key.load(Relaxed))
    }
}
