//! `HeldJobs`: the unfinished jobs of one worker, in the order in which it was given them.
//!
//! ```text
//!   index ──▶   running         │  waiting          │  not asked about yet
//!                          begun_below        waiting_below                 given
//! ```
//!
//! A worker begins its jobs in that order. The two bounds are what its node has last said, so they lag behind.

use std::collections::VecDeque;

use super::watch::{Since, Tick};
use crate::node::topic::pool::{Job, Waiting};

#[derive(Default)]
pub(super) struct HeldJobs {
    jobs: VecDeque<Held>,
    given: u64,
    begun_below: u64,
    waiting_below: u64,
    /// Of the oldest job that waited at the last answer.
    added_at_ms: u32,
}

struct Held {
    /// How many jobs the worker was given before.
    index: u64,
    /// When the job was given. Once it is known to have begun, when that became known.
    since: Tick,
    job: Job,
}

impl HeldJobs {
    pub(super) fn len(&self) -> usize {
        self.jobs.len()
    }

    /// Returns how many jobs there have been.
    pub(super) fn given(&self) -> u64 {
        self.given
    }

    /// Returns the jobs with their indices.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &Job)> {
        self.jobs.iter().map(|held| (held.index, &held.job))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (u64, &mut Job)> {
        self.jobs.iter_mut().map(|held| (held.index, &mut held.job))
    }

    #[inline]
    pub(super) fn push(&mut self, job: Job, now: Tick) {
        self.jobs.push_back(Held { index: self.given, since: now, job });
        self.given += 1;
    }

    /// Takes the first job if its index is below `end`.
    #[inline]
    pub(super) fn pop_below(&mut self, end: u64) -> Option<Job> {
        self.jobs.pop_front_if(|held| held.index < end).map(|held| held.job)
    }

    /// Takes the first job and its index, if it `is_due`.
    pub(super) fn pop_if(&mut self, is_due: impl Fn(Since) -> bool) -> Option<(u64, Job)> {
        let &Held { index, since, .. } = self.jobs.front()?;
        let since = if self.has_begun(index) { Since::Begun(since) } else { Since::Given(since) };
        self.jobs.pop_front_if(|_| is_due(since)).map(|held| (index, held.job))
    }

    pub(super) fn remove(&mut self, index: u64) -> Option<Job> {
        let position = self.jobs.binary_search_by_key(&index, |held| held.index).ok()?;
        self.jobs.remove(position).map(|held| held.job)
    }

    pub(super) fn drain(&mut self) -> impl Iterator<Item = Job> {
        self.jobs.drain(..).map(|held| held.job)
    }

    /// Returns how many jobs have an index below `end`. Short jobs are past both bounds, and need no search.
    fn count_below(&self, end: u64) -> usize {
        match self.jobs.front() {
            Some(first) if first.index < end => self.jobs.partition_point(|held| held.index < end),
            _ => 0,
        }
    }

    /// The jobs below this index have begun.
    pub(super) fn note_begun(&mut self, end: u64, now: Tick) {
        if end > self.begun_below {
            let newly_begun = self.count_running()..self.count_below(end);
            self.jobs.range_mut(newly_begun).for_each(|held| held.since = now);
            self.begun_below = end;
        }
    }

    /// The jobs below this index wait, unless they have begun.
    pub(super) fn note_waiting(&mut self, end: u64) {
        self.waiting_below = self.waiting_below.max(end);
        let oldest = self.unbegun().take(self.waiting().jobs).min_by_key(|job| job.tag.order);
        self.added_at_ms = oldest.map_or(0, |job| job.added_at_ms);
    }

    pub(super) fn has_begun(&self, index: u64) -> bool {
        index < self.begun_below
    }

    pub(super) fn count_running(&self) -> usize {
        self.count_below(self.begun_below)
    }

    pub(super) fn waiting(&self) -> Waiting {
        let jobs = self.count_below(self.waiting_below).saturating_sub(self.count_running());
        Waiting { jobs, added_at_ms: self.added_at_ms }
    }

    /// Returns the jobs that may not have begun.
    pub(super) fn unbegun(&self) -> impl Iterator<Item = &Job> + Clone {
        self.jobs.range(self.count_running()..).map(|held| &held.job)
    }

    pub(super) fn has_unbegun(&self) -> bool {
        self.first_unbegun_at().is_some()
    }

    /// Returns when the first job was given that may not have begun.
    pub(super) fn first_unbegun_at(&self) -> Option<Tick> {
        self.jobs.get(self.count_running()).map(|held| held.since)
    }
}
