//! The receiver's side of the overflow queue: the runs that it has taken and not begun, and when memory is freed.
//!
//! A receiver that often has a backlog must not allocate for each one. But a single large backlog must not keep its
//! memory in a receiver that rests afterwards. The engine has no timer for that, so the receiver counts runs:
//!
//! | at the end of a backlog that | the memory |
//! |---|---|
//! | was large, and more than twice as large as any recent one | is freed at once |
//! | was small, or has repeated a recent one | stays, until many runs have passed that did not need it |

use std::collections::VecDeque;

use super::Inbox;
use super::run::Queued;
use crate::sync::Ordering::Relaxed;

/// The receiver takes at most so many runs under one lock.
const BATCH_LEN: usize = 32;
/// It can put back so many more: a run that it has not finished, or that comes after a notice or a gap.
const PUT_BACK_MAX: usize = 4;

/// A backlog of up to so many runs is small.
const SMALL_BACKLOG_MAX: usize = 1024;
/// A backlog is recent until so many times as many runs have passed, and at least `RECENT_RUNS_MIN`.
const RECENT_FACTOR: usize = 16;
const RECENT_RUNS_MIN: usize = 1 << 16;

/// The runs that a receiver has taken out of its inbox, and has not begun.
#[derive(Default)]
pub(crate) struct TakenRuns {
    /// They come before the runs of the ring.
    runs: VecDeque<Queued>,
    peak: RecentPeak,
    /// The greatest length that the current backlog has had.
    longest: usize,
    /// The memory of `runs` is freed when they are read.
    frees_runs: bool,
    is_preallocated: bool,
}

impl TakenRuns {
    /// From now on, no run allocates.
    pub(crate) fn preallocate(&mut self) {
        self.runs.reserve(BATCH_LEN + PUT_BACK_MAX);
        (self.is_preallocated, self.frees_runs) = (true, false);
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = u32> {
        self.runs.iter().filter_map(Queued::key)
    }

    pub(crate) fn pop(&mut self) -> Option<Queued> {
        let next = self.runs.pop_front();
        if self.frees_runs && self.runs.is_empty() {
            (self.runs, self.frees_runs) = (VecDeque::new(), false);
        }
        next
    }

    /// Makes an entry the next one.
    pub(crate) fn put_back(&mut self, next: Queued) {
        self.runs.push_front(next);
    }

    /// Takes the first runs of the overflow queue. The caller has read all other runs, also those of the ring.
    ///
    /// Returns whether the inbox has [lost memberships](Inbox::take_lost_keys).
    pub(crate) fn take_from(&mut self, inbox: &Inbox) -> bool {
        let mut overflow = inbox.lock_overflow();
        let len = overflow.queue.len();
        let count = len.min(BATCH_LEN);
        self.runs.extend(overflow.queue.drain(..count));
        // Otherwise these were only ends of lanes, and the first message is the same.
        if self.runs.iter().any(|taken| taken.first_seq().is_some()) {
            let first = overflow.queue.iter().find_map(Queued::first_seq);
            inbox.overflow_first_seq.set(first.unwrap_or(0));
        }
        // Relaxed: under the lock. A writer that misses the 0 goes on with the queue, which is in order, too.
        inbox.overflow_len.store(len - count, Relaxed);

        self.longest = self.longest.max(len);
        if count == len && !self.peak.keeps_memory_after(std::mem::take(&mut self.longest)) {
            overflow.shrink();
            self.frees_runs = !self.is_preallocated;
        }
        !overflow.lost_keys.is_empty()
    }

    /// The receiver has had so many runs that did not pass through the overflow queue.
    #[inline]
    pub(crate) fn count_other_runs(&mut self, runs: usize, inbox: &Inbox) {
        if self.peak.runs_left > 0 && !self.peak.is_recent_after(runs) {
            self.free_memory(inbox);
        }
    }

    #[cold]
    fn free_memory(&mut self, inbox: &Inbox) {
        if !self.is_preallocated {
            inbox.lock_overflow().shrink();
            self.runs.shrink_to_fit();
        }
    }
}

/// The longest recent backlog of a queue, which decides whether the queue keeps its memory.
#[derive(Default)]
pub(in crate::engine::lane) struct RecentPeak {
    /// For how many further runs it is recent. 0 if no backlog is.
    runs_left: usize,
    len: usize,
}

impl RecentPeak {
    /// A backlog of so many runs was read. Returns whether its memory stays.
    pub(in crate::engine::lane) fn keeps_memory_after(&mut self, len: usize) -> bool {
        if len < self.len / 4 {
            return self.is_recent_after(len);
        }
        let keeps = len <= SMALL_BACKLOG_MAX || len / 2 <= self.len;
        self.len = self.len.max(len);
        self.runs_left = self.len.saturating_mul(RECENT_FACTOR).max(RECENT_RUNS_MIN);
        keeps
    }

    /// So many runs have not needed the memory. Returns whether it stays.
    pub(in crate::engine::lane) fn is_recent_after(&mut self, runs: usize) -> bool {
        self.runs_left = self.runs_left.saturating_sub(runs);
        if self.runs_left == 0 {
            self.len = 0;
        }
        self.runs_left > 0
    }
}
