//! `Worker`: what the schedule knows of one worker, and the jobs that wait for this worker alone.

use std::collections::{HashSet, VecDeque};
use std::task::Waker;

use super::PREFETCH_MAX;
use super::job::{Job, Tag, Tick};
use crate::engine::key_hash::mix;
use crate::node::link::share;
use crate::node::wire::PoolTerms;
use crate::node::{Ended, NodeId};

/// What a worker joins with.
pub(crate) struct Profile {
    pub(crate) node: NodeId,
    /// The id that its program has chosen.
    pub(crate) name: Option<String>,
    pub(crate) subscription: u64,
    /// Decides over its keys.
    pub(crate) share: u64,
    pub(crate) prefetch: usize,
}

impl Profile {
    pub(super) fn new(
        node: &NodeId,
        subscription: u64,
        name: &Option<String>,
        terms: &PoolTerms,
    ) -> Self {
        let (share, prefetch) =
            (share(name.as_deref(), node, subscription), terms.prefetch.clamp(1, PREFETCH_MAX));
        Self { node: node.clone(), name: name.clone(), subscription, share, prefetch }
    }
}

/// In the order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    Active,
    /// The worker gets further jobs only if no worker is active.
    Draining,
    /// The worker has been told that no further job comes.
    Finishing,
    /// The worker has to end at once.
    Ended(Ended),
}

/// What the link of a worker has found out about it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Health {
    /// Its jobs were recalled. It gets none until it asks for the next one.
    pub(crate) is_paused: bool,
    /// The jobs that it has not begun have reached `unhandled_max`. It gets none until it begins one.
    pub(crate) is_full: bool,
    /// It may get the jobs again whose [delays](super::job::Retry) have ended by this time.
    pub(crate) retries_due: Tick,
    /// How many jobs it runs beyond their time limit. They use up its credit.
    pub(crate) overdue: usize,
    /// It has an overdue job, or has left jobs waiting and begun none for a whole time limit. Its keys move meanwhile.
    pub(crate) hangs: bool,
    /// It has refused its last jobs. Beside a better worker, it gets one job at a time.
    pub(crate) is_failing: bool,
    /// It has refused a job just now. If it is failing, it gets not even that one.
    pub(crate) has_just_refused: bool,
    /// It has had work for five seconds, and has neither finished nor begun a job.
    pub(crate) is_quiet: bool,
    /// The index after that of the latest job that it has finished without a failure.
    pub(crate) finished_below: u64,
    pub(crate) occupation: Occupation,
    /// Grows with each job of any publisher that it is known to have begun.
    pub(crate) begun_total: u64,
    /// How many of the jobs that it holds are known to have begun.
    pub(crate) running: usize,
    /// How many of them do not count against its prefetch, since several threads share it.
    pub(crate) exempt: usize,
    pub(crate) waiting: WaitingJobs,
    /// How many jobs of this publisher it has finished between the last two ticks.
    pub(crate) finished_lately: usize,
    /// How many jobs of other publishers waited there at its last answer.
    pub(crate) others_waiting: usize,
}

impl Health {
    pub(super) fn takes_jobs(&self) -> bool {
        !self.is_paused && !self.is_full
    }
}

/// What a worker did at its last answer. In the order of preference for a job that was moved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Occupation {
    /// It waits for a job, or polls for one.
    Idle,
    /// It has begun a job since the answer before.
    Moving,
    /// It has begun none, or has not answered.
    #[default]
    Still,
}

/// The jobs that are known to wait at a worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WaitingJobs {
    pub(crate) jobs: usize,
    /// Of the oldest one, if there is any.
    pub(crate) added_at_ms: u32,
}

/// How far a worker has fallen behind, since jobs have waited there.
#[derive(Default)]
pub(super) struct Lag {
    /// How many jobs the pool has begun that the worker has not made up for.
    pub(super) jobs: u64,
    /// The counts of begun jobs of the pool and of the worker, at the last tick.
    pub(super) totals: Option<(u64, u64)>,
}

pub(super) struct Worker {
    pub(super) id: u64,
    pub(super) profile: Profile,
    pub(super) duty: Duty,
    pub(super) health: Health,
    /// How many jobs are assigned or taken, and not finished.
    pub(super) held: usize,
    pub(super) held_bytes: usize,
    pub(super) lag: Lag,
    holds_repeated: bool,
    pub(super) assigned: VecDeque<Job>,
    /// The jobs whose keys it owns, until it has credit.
    pub(super) keyed: VecDeque<Job>,
    /// Repeated jobs of its keys while it holds another repeated one, and the later jobs of the same keys.
    pub(super) deferred: Vec<Job>,
    deferred_keys: HashSet<u64>,
    /// Something other than its assigned jobs has changed since its link last looked.
    pub(super) has_news: bool,
    /// Its link has to ask for its status.
    pub(super) is_surveyed: bool,
    pub(super) waker: Option<Waker>,
}

impl Worker {
    pub(super) fn new(id: u64, profile: Profile, duty: Duty) -> Self {
        Self {
            id,
            profile,
            duty,
            health: Health::default(),
            held: 0,
            held_bytes: 0,
            lag: Lag::default(),
            holds_repeated: false,
            assigned: VecDeque::new(),
            keyed: VecDeque::new(),
            deferred: Vec::new(),
            deferred_keys: HashSet::new(),
            has_news: false,
            is_surveyed: false,
            waker: None,
        }
    }

    pub(super) fn load(&self) -> usize {
        self.held + self.health.overdue
    }

    /// Returns how many further jobs it may hold.
    pub(super) fn credit(&self) -> usize {
        if self.health.takes_jobs() { self.free_prefetch() } else { 0 }
    }

    /// Returns how many further jobs a full worker could hold by its prefetch. So many wait in the pool instead.
    pub(super) fn withheld(&self) -> usize {
        if self.health.is_full { self.free_prefetch() } else { 0 }
    }

    fn free_prefetch(&self) -> usize {
        self.profile.prefetch.saturating_sub(self.load().saturating_sub(self.health.exempt))
    }

    /// A worker holds one repeated job at a time.
    pub(super) fn admits(&self, tag: Tag) -> bool {
        !(tag.is_repeated && self.holds_repeated)
    }

    /// The greatest weight owns a key. Of two workers with one id, that of the later process does.
    pub(super) fn weight(&self, key: u64) -> impl Ord + use<> {
        let Profile { share, subscription, ref node, .. } = self.profile;
        (!self.health.hangs, mix(key ^ mix(share)), node.life, subscription)
    }

    pub(super) fn assign(&mut self, job: Job) {
        self.holds_repeated |= job.tag.is_repeated;
        self.assigned.push_back(job);
    }

    /// Defers a job that must wait for the repeated job that the worker holds. Returns any other job.
    pub(super) fn defer_if_blocked(&mut self, key: u64, job: Job) -> Option<Job> {
        if self.admits(job.tag) && !self.deferred_keys.contains(&key) {
            return Some(job);
        }
        self.deferred_keys.insert(key);
        self.deferred.push(job);
        None
    }

    /// The worker no longer holds these jobs.
    pub(super) fn release(&mut self, tags: &[Tag]) {
        self.held -= tags.len();
        self.held_bytes -= tags.iter().map(|tag| tag.bytes as usize).sum::<usize>();
        if self.holds_repeated && tags.iter().any(|tag| tag.is_repeated) {
            self.holds_repeated = false;
            self.requeue_deferred();
        }
    }

    pub(super) fn requeue_deferred(&mut self) {
        self.deferred_keys.clear();
        self.deferred.drain(..).rev().for_each(|job| self.keyed.push_front(job));
    }
}
