//! How long the writer may gather one block while further messages wait.
//!
//! Large blocks need few syncs, but the readers get nothing of a block until all of it is encoded. So the first block
//! of a burst gathers for half the time of a sync, and the readers work on it while the writer encodes the next one.
//! For as long as the senders keep up with the writer, each further block gathers twice as long.
//!
//! A large block shows a *stream*, whose senders do not wait for the readers. Its lanes are often empty for a moment,
//! while a sender wakes from its wait for a free slot. So the writer waits that moment, and begins with no small block.

use std::time::Duration;

/// Also a fast disk gets no smaller blocks, since each one costs some system calls.
const GATHER_MIN: Duration = Duration::from_micros(250);
/// This bounds the delay of a block's first record.
const GATHER_MAX: Duration = Duration::from_millis(5);
/// A block of this size shows a stream.
const STREAM_BYTES: usize = 256 << 10;
/// So many blocks behind it may gather for the longest time.
const STREAM_BLOCKS: u32 = 64;
/// How long the writer waits for the empty lanes of a stream: about the time of a wake-up.
const REFILL: Duration = Duration::from_micros(30);
/// Each such wait needs so many new bytes. Fewer come from no full lane, but from senders that keep their own pace.
const REFILL_BYTES: usize = 16 << 10;

#[derive(Default)]
pub(super) struct Gathering {
    /// How long a quick sync has taken lately. None before the first one.
    sync: Option<Duration>,
    /// The time of the last block, if that has used it up.
    used_up: Duration,
    /// How many further blocks count as those of a stream.
    stream_blocks: u32,
    /// The size of the block when its lanes were last empty.
    bytes_at_empty: usize,
}

impl Gathering {
    /// Returns the time that the next block may gather.
    pub(super) fn begin_block(&mut self) -> Duration {
        self.bytes_at_empty = 0;
        let doubled = 2 * std::mem::take(&mut self.used_up);
        let sync = self.sync.filter(|_| self.stream_blocks == 0);
        sync.map_or(GATHER_MAX, |sync| doubled.max(sync / 2).clamp(GATHER_MIN, GATHER_MAX))
    }

    /// The lanes are empty at this size of the block. Returns how long it waits for further messages, if it does.
    pub(super) fn time_to_refill(&mut self, bytes: usize) -> Option<Duration> {
        let new = bytes.saturating_sub(std::mem::replace(&mut self.bytes_at_empty, bytes));
        (self.stream_blocks > 0 && new >= REFILL_BYTES).then_some(REFILL)
    }

    pub(super) fn note_used_up(&mut self, time: Duration) {
        self.used_up = time;
    }

    pub(super) fn note_sync(&mut self, bytes: usize, took: Duration) {
        self.stream_blocks =
            if bytes < STREAM_BYTES { self.stream_blocks.saturating_sub(1) } else { STREAM_BLOCKS };
        // Under load, many syncs also wait for a core. So the time falls at once, and rises only by a quarter.
        self.sync = Some(self.sync.map_or(took, |sync| took.min(sync.max(GATHER_MIN) * 5 / 4)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the microseconds of each block, on a disk with such syncs. A block says whether it uses them up.
    fn times<const N: usize>(sync_micros: u64, blocks: [bool; N]) -> [u128; N] {
        let mut gathering = Gathering::default();
        blocks.map(|uses_up| {
            gathering.note_sync(100, Duration::from_micros(sync_micros));
            let time = gathering.begin_block();
            if uses_up {
                gathering.note_used_up(time);
            }
            time.as_micros()
        })
    }

    #[test]
    fn a_long_burst_gets_larger_blocks_and_the_next_one_begins_with_a_small_one() {
        let blocks = [true, true, true, true, true, false, true];
        assert_eq!(times(800, blocks), [400, 800, 1600, 3200, 5000, 5000, 400]);
    }

    #[test]
    fn a_slow_disk_gets_large_blocks_at_once_and_a_fast_one_no_tiny_ones() {
        assert_eq!(times(20_000, [false, true]), [5000, 5000]);
        assert_eq!(times(3, [false, true, true]), [250, 250, 500]);
    }

    #[test]
    fn a_stream_keeps_its_large_blocks_through_some_small_ones() {
        let mut gathering = Gathering::default();
        let sizes = std::iter::once(STREAM_BYTES).chain([100; 99]);
        let times = sizes.map(|bytes| {
            gathering.note_sync(bytes, GATHER_MIN);
            gathering.begin_block()
        });
        assert_eq!(times.filter(|time| *time == GATHER_MAX).count(), 64);
    }

    #[test]
    fn a_block_waits_only_in_a_stream_and_only_behind_many_new_bytes() {
        let mut gathering = Gathering::default();
        gathering.note_sync(STREAM_BYTES - 1, GATHER_MIN);
        assert_eq!(gathering.time_to_refill(STREAM_BYTES), None);
        gathering.note_sync(STREAM_BYTES, GATHER_MIN);
        gathering.begin_block();
        let sizes = [REFILL_BYTES, 2 * REFILL_BYTES, 2 * REFILL_BYTES + 100];
        let times = sizes.map(|bytes| gathering.time_to_refill(bytes));
        assert_eq!(times, [Some(REFILL), Some(REFILL), None]);
    }

    #[test]
    fn one_slow_sync_changes_little_and_many_do() {
        let mut gathering = Gathering::default();
        let mut time_after = |micros| {
            gathering.note_sync(100, Duration::from_micros(micros));
            gathering.begin_block().as_micros()
        };
        assert_eq!([800, 20_000, 800, 0].map(&mut time_after), [400, 500, 400, 250]);
        assert_eq!([20_000; 20].map(time_after)[19], 5000);
    }
}
