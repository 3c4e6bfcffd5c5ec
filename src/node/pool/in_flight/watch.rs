//! `Watch`: the time of a worker's link, and what the answers to its queries have said. A state machine without I/O.
//!
//! The time is counted in ticks of the link's task. So a publisher that was suspended does not blame its workers for
//! that: the whole pause is one tick. The node reads what has arrived before the next tick comes.

use std::time::Duration;

use crate::node::link::record::Status;
use crate::node::pool::job::Tick;
use crate::node::pool::schedule::Wait;
use crate::node::pool::worker::{Health, Occupation};

/// The least time between two ticks.
pub(super) const TICK: Duration = Duration::from_millis(100);
/// Something has lasted for a whole tick when so many ticks have come since it began.
const WHOLE_TICK: Tick = 2;
/// A worker that was stuck and has gone on may stall so many times as long before it is stuck again.
const STUCK_FACTOR: Tick = 4;
/// A worker gets a job again a whole tick after it has failed at it. Each repeat doubles that, up to so many times.
const RETRY_DOUBLINGS_MAX: u32 = 5;
/// After so long without progress, the last tries of other workers no longer wait for a worker: five seconds.
const QUIET: Tick = 50;

/// What is known of the beginning of a job.
#[derive(Clone, Copy)]
pub(super) enum Since {
    /// It was sent then, and may still wait.
    Given(Tick),
    /// It had begun by then.
    Begun(Tick),
}

/// A query that has no answer yet.
#[derive(Clone, Copy)]
struct Query {
    count: u64,
    /// When it was asked, or when the bytes in front of it have last moved.
    since: Tick,
    /// The worker's stall before the query.
    stalled: Tick,
}

pub(super) struct Watch {
    now: Tick,
    /// The time limit of a job. A whole tick is added, in which the node can read that the job is finished.
    limit: Option<Tick>,
    occupation: Occupation,
    query: Option<Query>,
    /// The open query may only wait behind other bytes, which have moved in the last tick.
    is_in_transit: bool,
    /// The worker's own count of begun jobs, at its last answer.
    last_total: Option<u64>,
    /// How many jobs the worker is known to have begun since the link began.
    begun_total: u64,
    /// For how long the worker has begun no job, although the publisher waits for that.
    stalled: Tick,
    /// For how long the worker has had work, and has neither finished nor begun a job.
    quiet: Tick,
    /// After how many time limits of such a stall the worker is stuck. Without its growth, a job could go back and
    /// forth for ever between workers that always take longer than the limit to ask for their next job.
    limits_until_stuck: Tick,
    /// How many jobs of this publisher the worker has finished since the last tick, and in the tick before.
    finished: usize,
    finished_lately: usize,
    others_waiting: usize,
    /// When the last delay of a repeat ends.
    last_retry: Tick,
}

impl Watch {
    pub(super) fn new(limit: Option<Duration>) -> Self {
        let in_ticks = |limit: Duration| Tick::try_from(limit.as_nanos().div_ceil(TICK.as_nanos()));
        Self {
            now: 0,
            limit: limit.and_then(|limit| in_ticks(limit).ok()?.checked_add(WHOLE_TICK)),
            occupation: Occupation::Still,
            query: None,
            is_in_transit: false,
            last_total: None,
            begun_total: 0,
            stalled: 0,
            quiet: 0,
            limits_until_stuck: 1,
            finished: 0,
            finished_lately: 0,
            others_waiting: 0,
            last_retry: 0,
        }
    }

    pub(super) fn now(&self) -> Tick {
        self.now
    }

    /// `is_awaited` says that the worker has to begin a job of this publisher, or to pass recalled ones. This may be
    /// the last tick for a long time, unless the worker `holds_jobs`. `has_moved` says that the connection has
    /// delivered a part of a backlog since the last tick.
    pub(super) fn tick(&mut self, is_awaited: bool, holds_jobs: bool, has_moved: bool) {
        self.now += 1;
        self.finished_lately = if holds_jobs { self.finished } else { 0 };
        self.finished = 0;
        self.stalled = if is_awaited { self.stalled + 1 } else { 0 };
        self.quiet = if is_awaited || holds_jobs { self.quiet + 1 } else { 0 };

        self.is_in_transit = has_moved && self.query.is_some();
        if let Some(query) = self.query.as_mut().filter(|_| has_moved) {
            query.since = self.now;
            self.stalled = self.stalled.min(query.stalled);
        }
        if self.is_silent() {
            self.occupation = Occupation::Still;
        }
    }

    /// Returns the count of a new query, unless one is open.
    pub(super) fn begin_query(&mut self, given: u64) -> Option<u64> {
        let can_ask = self.query.is_none();
        let query = Query { count: given, since: self.now, stalled: self.stalled };
        can_ask.then(|| self.query.insert(query).count)
    }

    pub(super) fn open_query(&self) -> Option<u64> {
        self.query.map(|query| query.count)
    }

    /// Returns false if the status does not answer the open query.
    pub(super) fn handle_status(&mut self, status: Status) -> bool {
        if self.query.take_if(|query| query.count == status.query).is_none() {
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
        self.quiet = 0;
    }

    /// The worker has finished so many jobs of this publisher.
    pub(super) fn note_finished(&mut self, jobs: usize) {
        self.query = self.query.map(|query| Query { since: self.now, ..query });
        self.stalled = 0;
        self.quiet = 0;
        self.finished = self.finished.saturating_add(jobs);
        self.limits_until_stuck = 1;
    }

    /// Whether the last tick has found jobs on their way. A recall would only wait behind them.
    pub(super) fn is_in_transit(&self) -> bool {
        self.is_in_transit
    }

    /// The worker has failed at a job with so many repeats. Returns from when it may get that job again.
    pub(super) fn delay_retry(&mut self, repeats: u32) -> Tick {
        let retry = self.now + 1 + (1 << repeats.min(RETRY_DOUBLINGS_MAX));
        self.last_retry = self.last_retry.max(retry);
        retry
    }

    pub(super) fn has_delayed_retry(&self) -> bool {
        self.now < self.last_retry
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.quiet >= QUIET
    }

    /// Writes what the pool has to know of the worker.
    pub(super) fn report(&self, health: &mut Health) {
        health.occupation = self.occupation;
        health.is_quiet = self.is_quiet();
        health.retries_due = self.now.min(self.last_retry);
        health.begun_total = self.begun_total;
        health.finished_lately = self.finished_lately;
        health.others_waiting = self.others_waiting;
    }

    /// Whether a query has had no answer for a whole tick.
    pub(super) fn is_silent(&self) -> bool {
        self.query.is_some_and(|query| self.now - query.since >= WHOLE_TICK)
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
            Since::Given(given_at) => self.query.map(|query| query.since.max(given_at)),
        };
        start.zip(self.limit).is_some_and(|(start, limit)| self.now - start >= limit)
    }
}
