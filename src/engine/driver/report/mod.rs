//! What reports ask of a shard: its counts and times.
//!
//! [`receiver`] has what receivers report about themselves, and [`registry`] finds them.

mod receiver;
mod registry;

pub(crate) use receiver::{AnyReceiver, LaneReport};
pub use receiver::{HeldUp, LaneStats, ReceiverStats};
pub(crate) use registry::{Alive, Registry};

use std::time::Duration;

use super::Shard;
use crate::engine::dispatcher::Dispatcher;
use crate::engine::wait::now;
use crate::sync::{Ordering::Relaxed, back_off_while};

impl Shard {
    /// Reads something from the shard. None if another thread holds it.
    pub(crate) fn try_query<R>(&self, query: impl FnOnce(&Dispatcher) -> R) -> Option<R> {
        let held = self.try_lock()?;
        let answer = query(&held.dispatcher);
        held.release();
        Some(answer)
    }

    /// When the shard assigned a sequence number, or somewhat earlier. None if that is not known, or no pass runs any
    /// more. Waits for a pass that is running, and never holds the shard.
    pub(crate) fn assigned_at(&self, seq: u64) -> Option<u64> {
        // A pass notes its time when it ends.
        back_off_while(|| self.live().board.lock.seems_held() && !self.is_poisoned());
        self.live().board.times.as_ref().filter(|_| !self.is_poisoned())?.assigned_at(seq)
    }

    /// How many passes there were, how many runs receivers have assigned by the fast path, and how often a pass was
    /// requested. None of them falls.
    pub(crate) fn pass_counts(&self) -> [u64; 3] {
        // In this order: a shard that is dropped meanwhile is left out, and not counted twice.
        let mut sums = self.engine.past_counts.each_ref().map(|count| count.get());
        for shard in self.shards() {
            for (sum, count) in sums.iter_mut().zip(shard.board.counts()) {
                *sum += count.get();
            }
        }
        let reported = self.engine.reported_counts.each_ref();
        std::array::from_fn(|index| reported[index].raise(sums[index]))
    }

    /// How many passes the shard has run that does this one's work now.
    #[cfg(feature = "parts")]
    pub(crate) fn own_passes(&self) -> u64 {
        self.live().board.passes.get()
    }

    /// How many changes of the topology no pass has applied yet, in all shards.
    #[cfg(feature = "parts")]
    pub(crate) fn pending_changes(&self) -> usize {
        self.shards().iter().map(|shard| shard.board.topology.pending()).sum()
    }

    /// Returns the clock, and when it was published; 0 without timestamps. Lock-free.
    pub(crate) fn read_clock(&self) -> (u64, u64) {
        let (now, record) = (self.now(), &self.global.record);
        if self.time_origin().is_none() {
            return (now, 0);
        }
        // The thread that has claimed the number may be suspended before its record.
        if record.read().0 < now {
            record.publish(now, self.timestamp());
        }
        record.read()
    }

    /// Counts messages that a leaving receiver has not received, and drops.
    pub(crate) fn add_discarded(&self, messages: u64) {
        // Relaxed: a count.
        self.engine.discarded.fetch_add(messages, Relaxed);
    }

    /// How many messages were dropped with their receivers. Never falls.
    pub(crate) fn discarded(&self) -> u64 {
        // Relaxed: a count.
        self.engine.discarded.load(Relaxed)
    }

    /// The time since a timestamp. None if timestamps are off.
    pub(crate) fn elapsed_since(&self, timestamp: u64) -> Option<Duration> {
        let origin = self.time_origin()?;
        Some((now() - origin).saturating_sub(Duration::from_nanos(timestamp)))
    }
}

impl Drop for Shard {
    fn drop(&mut self) {
        for (past, own) in self.engine.past_counts.iter().zip(self.board.counts()) {
            past.add(own.get());
        }
        self.engine.note_drop();
    }
}
