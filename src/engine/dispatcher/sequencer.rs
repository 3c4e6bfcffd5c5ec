//! The sequencer: the last sequence number that was assigned, and the clock that publishes it.

use super::seq_times::SeqTimes;
use crate::engine::clock::{ClockCell, ClockWriter};

/// See the module's documentation. For the order of the fields, see [`Dispatcher`](super::Dispatcher).
#[repr(C)]
pub(super) struct Sequencer {
    /// The last sequence number that was assigned.
    last: u64,
    clock: ClockWriter,
    /// When sequence numbers were assigned, if the engine keeps timestamps.
    times: Option<SeqTimes>,
}

impl Sequencer {
    pub(super) fn new(last: u64, timestamps: bool) -> Self {
        Self { last, clock: ClockWriter::default(), times: timestamps.then(SeqTimes::new) }
    }

    /// The last sequence number that was assigned.
    #[inline]
    pub(super) fn last(&self) -> u64 {
        self.last
    }

    /// The sequence number that comes next.
    #[inline]
    pub(super) fn next(&self) -> u64 {
        self.last + 1
    }

    /// Assigns the next `len` sequence numbers. Returns the first.
    #[inline]
    pub(super) fn assign(&mut self, len: u64) -> u64 {
        let first = self.last + 1;
        self.last += len;
        first
    }

    /// In a follower: everything up to `seq` was handed out.
    pub(super) fn advance_to(&mut self, seq: u64) {
        self.last = self.last.max(seq);
    }

    /// Publishes the clock, which now covers the sequence numbers from `first` on, too. `now` is 0 without timestamps.
    #[inline]
    pub(super) fn publish(&mut self, clock: &ClockCell, first: u64, now: u64) {
        if now > 0
            && let Some(times) = &mut self.times
        {
            times.add(first, now);
        }
        self.clock.publish(clock, self.last, now);
    }

    pub(super) fn times(&self) -> Option<&SeqTimes> {
        self.times.as_ref()
    }
}

#[test]
fn the_fast_path_writes_one_shared_cache_line() {
    use std::mem::offset_of;
    let clock_and_lock = size_of::<ClockCell>() + align_of::<super::Dispatcher>();
    let written = offset_of!(super::Dispatcher, sequencer) + offset_of!(Sequencer, times);
    assert!(clock_and_lock + written <= 64);
}
