//! What the inbox of a [skipping member](super::skipping) knows of its lanes: what expires, and what is lost.
//!
//! Now and then the dispatcher *compacts* the overflow queue: adjacent lost runs become one entry, whatever their
//! lanes.
//!
//! ```text
//!   before   a1 b1 a2 │ c1 │ b2 a3 end of b │ a4        a4 and c1 are kept
//!   after    3 lost   │ c1 │ 2 lost         │ a4        b is a lost lane
//! ```
//!
//! The newest queued run of a lane that goes on stays, also if it is lost. It tells the receiver its position in that
//! lane. The lane's next run may go to the ring, whose entries have no position.
//!
//! A lane is *lost* if all of its runs have gone that way. The receiver never hears of it, so any thread can release
//! it.

use std::cmp::Ordering;
use std::collections::{BinaryHeap, VecDeque};

use super::SubscriberCursor;
use super::notices::NoticeQueue;
use super::run::{Lost, Queued, Run, SkippableRun};
use crate::sync::{Arc, shrink_list};

/// The end of a lane pays for the compaction of so many entries. So a short queue keeps no lost lane for long.
const ENTRIES_PER_END: usize = 64;

/// The lanes in which a skipping member can lose messages.
#[derive(Default)]
pub(super) struct SkippableLanes {
    /// By key.
    lanes: Vec<Option<SkippableLane>>,
    /// The keys of the lost lanes that no thread has released yet.
    lost: Vec<u32>,
    /// How many lanes have ended since the last compaction.
    ends: usize,
    /// The runs of ended lanes that have not expired. The oldest ones may have been read.
    ended_runs: BinaryHeap<EndedRun>,
    /// How many messages these have, and may have: the greatest capacity of a lane.
    ended_len: u64,
    ended_len_max: u64,
}

struct SkippableLane {
    cursor: Arc<SubscriberCursor>,
    /// How many of its messages compactions have counted as lost.
    compacted: u64,
    /// The sequence number at which its newest run in the overflow queue begins, or began.
    newest_seq: u64,
    /// How many messages it has had for the member, once it has ended.
    total: Option<u64>,
}

/// The heap has the run with the lowest sequence number on top.
pub(super) struct EndedRun {
    pub(super) first_seq: u64,
    pub(super) position: u64,
    pub(super) len: u64,
    pub(super) cursor: Arc<SubscriberCursor>,
}

impl SkippableLanes {
    pub(super) fn add(&mut self, key: u32, capacity: usize, cursor: Arc<SubscriberCursor>) {
        self.lanes.resize_with(self.lanes.len().max(key as usize + 1), || None);
        self.lanes[key as usize] =
            Some(SkippableLane { cursor, compacted: 0, newest_seq: 0, total: None });
        // A compaction must not allocate.
        self.lost.reserve(self.lanes.len());
        self.ended_len_max = self.ended_len_max.max(capacity as u64);
    }

    pub(super) fn remove(&mut self, key: u32) {
        self.lanes.get_mut(key as usize).map(Option::take);
        while self.lanes.pop_if(|lane| lane.is_none()).is_some() {}
        let len = self.lanes.len();
        shrink_list(&mut self.lanes, len);
        shrink_list(&mut self.lost, len);

        while let Some(run) = self.ended_runs.peek().filter(|run| run.is_past()) {
            self.ended_len -= run.len;
            self.ended_runs.pop();
        }
        if self.ended_runs.is_empty() {
            self.ended_runs = BinaryHeap::new();
        }
    }

    pub(super) fn has_lost(&self) -> bool {
        !self.lost.is_empty()
    }

    pub(super) fn take_lost(&mut self) -> impl Iterator<Item = u32> {
        self.lost.drain(..)
    }

    fn lane(&mut self, key: u32) -> Option<&mut SkippableLane> {
        self.lanes.get_mut(key as usize)?.as_mut()
    }

    /// Notes a run that is about to go to the overflow queue.
    pub(super) fn note_run(&mut self, run: SkippableRun) {
        self.lane(run.key).into_iter().for_each(|lane| lane.newest_seq = run.first_seq);
    }

    /// Notes that a lane has ended. Returns the sequence number after which none of its queued runs begins.
    pub(super) fn note_end(&mut self, key: u32, total: u64) -> u64 {
        self.ends += 1;
        let Some(lane) = self.lane(key) else { return 0 };
        lane.total = Some(total);
        lane.newest_seq
    }

    /// Returns the sequence number below which a further message of an ended lane would expire at once, or 0.
    pub(super) fn oldest_seq_if_full(&self) -> u64 {
        let oldest = self.ended_runs.peek().filter(|_| self.ended_len >= self.ended_len_max);
        oldest.map_or(0, |run| run.first_seq)
    }

    pub(super) fn add_ended(&mut self, run: EndedRun) {
        self.ended_len += run.len;
        self.ended_runs.push(run);
    }

    /// The member reads in order. So the messages that it has read expire first, which costs it nothing.
    pub(super) fn expire_oldest(&mut self) {
        while self.ended_len > self.ended_len_max
            && let Some(mut run) = self.ended_runs.pop()
        {
            let count = run.len.min(self.ended_len - self.ended_len_max);
            self.ended_len -= count;
            (run.first_seq, run.position, run.len) =
                (run.first_seq + count, run.position + count, run.len - count);
            run.cursor.expire_below(run.position);
            self.ended_runs.extend((run.len > 0).then_some(run));
        }
    }

    /// Compacts the queue before it grows, and after lanes have ended.
    pub(super) fn compact_if_due(&mut self, queue: &mut VecDeque<Queued>, notices: &NoticeQueue) {
        let is_full = queue.len() == queue.capacity();
        if is_full || self.ends * ENTRIES_PER_END > queue.len() {
            self.compact(queue, notices);
        }
        // The next compaction must not follow at once.
        if is_full && queue.len() > queue.capacity() / 4 * 3 {
            queue.reserve(queue.len());
        }
    }

    #[cold]
    fn compact(&mut self, queue: &mut VecDeque<Queued>, notices: &NoticeQueue) {
        self.ends = 0;
        // How many entries are left, and the one to which the next lost messages can be added.
        let (mut len, mut open_gap) = (0, None);
        for at in 0..queue.len() {
            let Some(entry) = self.reduce(queue[at]) else { continue };
            if let Queued::Lost(lost) = entry {
                if let Some(Queued::Lost(gap)) = open_gap.map(|at| &mut queue[at])
                    && !notices.has_between(gap.last_seq, lost.first_seq)
                {
                    gap.add(lost);
                    continue;
                }
                open_gap = Some(len);
            } else if entry.first_seq().is_some() {
                open_gap = None;
            }
            queue[len] = entry;
            len += 1;
        }
        queue.truncate(len);
    }

    /// Returns what the receiver still has to learn of an entry.
    fn reduce(&mut self, entry: Queued) -> Option<Queued> {
        match entry {
            Queued::Skippable(SkippableRun { key, len, first_seq, position })
                if let Some(lane) = self.lane(key)
                    && (lane.total.is_some() || first_seq < lane.newest_seq)
                    && lane.cursor.has_lost_below(position + u64::from(len)) =>
            {
                lane.compacted += u64::from(len);
                Some(Queued::Lost(Lost::adjacent(first_seq, len)))
            }
            Queued::Run(Run { key, last: true, .. })
                if let Some(lane) = self.lane(key)
                    && lane.total == Some(lane.compacted) =>
            {
                lane.cursor.finish();
                self.lost.push(key);
                None
            }
            _ => Some(entry),
        }
    }
}

impl EndedRun {
    /// Whether the member has read the run, or has lost it.
    fn is_past(&self) -> bool {
        self.cursor.position().is_none_or(|next| next >= self.position + self.len)
    }
}

impl Ord for EndedRun {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.first_seq, other.position).cmp(&(self.first_seq, self.position))
    }
}

impl PartialOrd for EndedRun {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for EndedRun {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for EndedRun {}
