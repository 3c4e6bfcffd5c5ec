//! `Watch`: the time of a worker's link, and what the answers to its queries have said. A state machine without I/O.
//!
//! The time is counted in ticks of the link's task. So a publisher that was suspended does not blame its workers for
//! that: the whole pause is one tick. The node reads what has arrived before the next tick comes.

use std::time::Duration;

use crate::node::link::Status;
use crate::node::topic::pool::{Health, Occupation, Wait};

/// The least time between two ticks.
pub(super) const TICK: Duration = Duration::from_millis(100);
/// Something has lasted for a whole tick when so many ticks have come since it began.
const WHOLE_TICK: Tick = 2;
/// At a worker without queries, a recall finds out whether a job has begun after such a part of its time limit.
const PROBES_PER_LIMIT: Tick = 8;
/// A worker that was stuck and has gone on may stall so many times as long before it is stuck again.
const STUCK_FACTOR: Tick = 4;

/// A count of ticks.
pub(super) type Tick = u64;

/// What is known of the beginning of a job.
#[derive(Clone, Copy)]
pub(super) enum Since {
    /// It was sent then, and may still wait.
    Given(Tick),
    /// It had begun by then.
    Begun(Tick),
}

pub(super) struct Watch {
    now: Tick,
    /// The time limit of a job. A whole tick is added, in which the node can read that the job is finished.
    limit: Option<Tick>,
    occupation: Occupation,
    /// The count of the query that has no answer yet, and its time.
    query: Option<(u64, Tick)>,
    /// The worker's own count of begun jobs, at its last answer.
    last_total: Option<u64>,
    /// How many jobs the worker is known to have begun since the link began.
    begun_total: u64,
    /// For how long the worker has begun no job, although the publisher waits for that.
    stalled: Tick,
    /// After how many time limits of such a stall the worker is stuck. Without its growth, a job could go back and
    /// forth for ever between workers that always take longer than the limit to ask for their next job.
    limits_until_stuck: Tick,
    /// How many jobs of this publisher the worker has finished since the last tick, and in the tick before.
    finished: usize,
    finished_lately: usize,
    others_waiting: usize,
}

impl Watch {
    pub(super) fn new(limit: Option<Duration>, has_queries: bool) -> Self {
        let in_ticks = |limit: Duration| Tick::try_from(limit.as_nanos().div_ceil(TICK.as_nanos()));
        Self {
            now: 0,
            limit: limit.and_then(|limit| in_ticks(limit).ok()?.checked_add(WHOLE_TICK)),
            occupation: if has_queries { Occupation::Still } else { Occupation::Unknown },
            query: None,
            last_total: None,
            begun_total: 0,
            stalled: 0,
            limits_until_stuck: 1,
            finished: 0,
            finished_lately: 0,
            others_waiting: 0,
        }
    }

    fn has_queries(&self) -> bool {
        self.occupation != Occupation::Unknown
    }

    pub(super) fn now(&self) -> Tick {
        self.now
    }

    /// `is_awaited` says that the worker has to begin a job of this publisher, or to pass recalled ones. This may be
    /// the last tick for a long time, unless the worker `holds_jobs`.
    pub(super) fn tick(&mut self, is_awaited: bool, holds_jobs: bool) {
        self.now += 1;
        self.finished_lately = if holds_jobs { self.finished } else { 0 };
        self.finished = 0;
        self.stalled = if is_awaited { self.stalled + 1 } else { 0 };
        if self.is_silent() {
            self.occupation = Occupation::Still;
        }
    }

    /// Returns the count of a new query, unless one is open or the worker would not answer.
    pub(super) fn begin_query(&mut self, given: u64) -> Option<u64> {
        let can_ask = self.has_queries() && self.query.is_none();
        can_ask.then(|| self.query.insert((given, self.now)).0)
    }

    pub(super) fn open_query(&self) -> Option<u64> {
        self.query.map(|(count, _)| count)
    }

    /// Returns false if the status does not answer the open query.
    pub(super) fn handle_status(&mut self, status: Status) -> bool {
        if self.query.take_if(|(count, _)| *count == status.query).is_none() {
            return false;
        }
        let before = self.last_total.replace(status.begun_total);
        let begun = before.map(|before| status.begun_total.saturating_sub(before));
        if begun != Some(0) {
            self.note_progress(begun.unwrap_or(0));
        }
        self.others_waiting = status.others_waiting.min(u32::MAX.into()) as usize;
        self.occupation = match begun {
            _ if status.is_idle => Occupation::Idle,
            Some(1..) => Occupation::Moving,
            _ => Occupation::Still,
        };
        true
    }

    /// The worker does not hang, and has begun so many further jobs.
    pub(super) fn note_progress(&mut self, begun: u64) {
        self.begun_total = self.begun_total.wrapping_add(begun);
        if self.is_stuck() {
            self.limits_until_stuck = self.limits_until_stuck.saturating_mul(STUCK_FACTOR);
        }
        self.stalled = 0;
    }

    /// The worker has finished so many jobs of this publisher.
    pub(super) fn note_finished(&mut self, jobs: usize) {
        if !self.has_queries() {
            self.note_progress(jobs as u64);
        }
        self.note_transfer();
        self.finished = self.finished.saturating_add(jobs);
        self.limits_until_stuck = 1;
    }

    /// Jobs still get through. An open query may only wait behind large ones, so its time begins again.
    pub(super) fn note_transfer(&mut self) {
        self.query = self.query.map(|(count, _)| (count, self.now));
        self.stalled = 0;
    }

    /// Writes what the pool has to know of the worker.
    pub(super) fn report(&self, health: &mut Health) {
        health.occupation = self.occupation;
        health.begun_total = self.begun_total;
        health.finished_lately = self.finished_lately;
        health.others_waiting = self.others_waiting;
    }

    /// Whether a query has had no answer for a whole tick.
    pub(super) fn is_silent(&self) -> bool {
        self.query.is_some_and(|(_, asked_at)| self.now - asked_at >= WHOLE_TICK)
    }

    /// Returns how a job waits that was given at this time, once it has waited for a whole tick.
    pub(super) fn wait_since(&self, given_at: Tick) -> Option<Wait> {
        let stalled = TICK.saturating_mul(self.stalled.try_into().unwrap_or(u32::MAX));
        (self.now - given_at >= WHOLE_TICK).then(|| Wait { stalled, is_stuck: self.is_stuck() })
    }

    pub(super) fn has_limit(&self) -> bool {
        self.limit.is_some()
    }

    /// Whether the worker has been stalled for a whole time limit, or for longer if it was stuck before.
    pub(super) fn is_stuck(&self) -> bool {
        self.limit
            .is_some_and(|limit| self.stalled >= limit.saturating_mul(self.limits_until_stuck))
    }

    /// Whether a job has exceeded its time limit. Without an answer, the limit also counts for a job that may wait.
    pub(super) fn is_overdue(&self, since: Since) -> bool {
        let start = match since {
            Since::Begun(begun_at) => Some(begun_at),
            Since::Given(given_at) => self.query.map(|(_, asked_at)| asked_at.max(given_at)),
        };
        start.zip(self.limit).is_some_and(|(start, limit)| self.now - start >= limit)
    }

    /// Whether only a recall can start the time limit of a job that was given at this time.
    pub(super) fn needs_probe(&self, given_at: Tick) -> bool {
        let is_due = |limit| self.now - given_at > limit / PROBES_PER_LIMIT;
        !self.has_queries() && self.limit.is_some_and(is_due)
    }
}
