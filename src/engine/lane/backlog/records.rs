//! The runs of a group, in the order of their indexes.
//!
//! A record is *dead* when the writer has taken its slots back. Before the queue grows, it forgets what all members
//! have read, and each row of dead records becomes one. So the capacities of the lanes bound it, also beside a skipping
//! member that never reads, and an old message of a quiet lane keeps only its own record.

use std::collections::VecDeque;

use crate::engine::lane::inbox::{RecentPeak, Run};

/// In `lane`: the record stands for dead ones. Its numbers need not be adjacent.
const NO_LANE: usize = usize::MAX;

/// A compaction leaves a free place for so many records, so that the next one does not follow at once.
const RECORDS_PER_FREE_PLACE: usize = 4;

/// Messages of one lane whose indexes, sequence numbers and slots are adjacent.
#[derive(Clone, Copy, Default)]
pub(super) struct Record {
    pub(super) index: u64,
    pub(super) first_seq: u64,
    pub(super) last_seq: u64,
    /// The address of the first slot.
    slots: u64,
    pub(super) lane: usize,
}

/// A ring with a record of each run that a member may still read.
#[derive(Default)]
pub(super) struct Records {
    queue: VecDeque<Record>,
    /// The index of the next broadcast.
    pub(super) end: u64,
    /// The number of the last one, or 0.
    pub(super) last_seq: u64,
    /// The size of a slot, in bytes.
    pub(super) slot_len: u64,
    pub(super) peak: RecentPeak,
}

impl Records {
    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    #[inline]
    pub(super) fn is_full(&self) -> bool {
        self.queue.len() == self.queue.capacity()
    }

    /// Allocates the memory for so many records, and touches it.
    pub(super) fn reserve(&mut self, records: usize) {
        let len = self.queue.len();
        if self.queue.capacity() < records {
            self.queue.resize(records, Record::default());
            self.queue.truncate(len);
        }
    }

    /// Allocates so much memory that a compaction which leaves so many records allocates none.
    pub(super) fn reserve_with_slack(&mut self, records: usize) {
        self.reserve(records.saturating_add(records.div_ceil(RECORDS_PER_FREE_PLACE)));
    }

    /// Frees the memory beyond so many records. False if that is little.
    pub(super) fn shrink_to(&mut self, records: usize) -> bool {
        let is_sparse = self.queue.capacity() / 4 >= records.max(self.queue.len());
        if is_sparse {
            self.queue.shrink_to(records);
        }
        is_sparse
    }

    /// Appends a run. It can become a part of the last record if it `follows` a message of its own lane.
    #[inline]
    pub(super) fn push(&mut self, lane: usize, run: Run, follows: bool) {
        let (index, last_seq) = (self.end, run.first_seq + u64::from(run.len - 1));
        (self.end, self.last_seq) = (index + u64::from(run.len), last_seq);
        match self.queue.back_mut() {
            Some(last)
                if follows
                    && last.last_seq + 1 == run.first_seq
                    && last.slots + (index - last.index) * self.slot_len == run.detail
                    && self.end - last.index <= u64::from(u32::MAX) =>
            {
                last.last_seq = last_seq;
            }
            _ => self.queue.push_back(Record {
                index,
                first_seq: run.first_seq,
                last_seq,
                slots: run.detail,
                lane,
            }),
        }
    }

    /// Returns the place of the record with an index that a member has yet to pass.
    pub(super) fn find(&self, index: u64) -> usize {
        self.queue.partition_point(|record| record.index <= index).saturating_sub(1)
    }

    /// Returns the place of the first record that begins after a sequence number.
    pub(super) fn find_after(&self, seq: u64) -> usize {
        self.queue.partition_point(|record| record.first_seq <= seq)
    }

    pub(super) fn get(&self, place: usize) -> Option<&Record> {
        self.queue.get(place)
    }

    /// Returns the index behind a record.
    pub(super) fn end_of(&self, place: usize) -> u64 {
        self.queue.get(place + 1).map_or(self.end, |next| next.index)
    }

    /// Returns a part of a record that is not dead, as a run for a member.
    pub(super) fn run(&self, record: &Record, key: u32, indexes: std::ops::Range<u64>) -> Run {
        let whole =
            Run::of_broadcasts((indexes.end - record.index) as u32, record.first_seq, record.slots);
        Run { key, ..whole.without_first((indexes.start - record.index) as u32, self.slot_len) }
    }

    /// Forgets the records that lie before an index.
    pub(super) fn forget_below(&mut self, index: u64) {
        let count = if index >= self.end { self.queue.len() } else { self.find(index) };
        self.queue.drain(..count);
    }

    /// Joins adjacent dead records. `kept_from` returns the index of the oldest message that a lane has.
    pub(super) fn compact(&mut self, kept_from: impl Fn(usize) -> u64) {
        let mut len = 0;
        for place in 0..self.queue.len() {
            let mut record = self.queue[place];
            if kept_from(record.lane) >= self.end_of(place) {
                record.lane = NO_LANE;
            }
            if record.lane == NO_LANE && len > 0 && self.queue[len - 1].lane == NO_LANE {
                self.queue[len - 1].last_seq = record.last_seq;
            } else {
                self.queue[len] = record;
                len += 1;
            }
        }
        self.queue.truncate(len);

        if len + len.div_ceil(RECORDS_PER_FREE_PLACE) > self.queue.capacity() {
            self.queue.reserve(len);
        }
    }
}
