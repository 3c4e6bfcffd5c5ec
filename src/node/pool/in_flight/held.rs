//! `HeldJobs`: the unfinished jobs of one worker, in the order in which it was given them.
//!
//! ```text
//!   index ──▶   running         │  waiting          │  not asked about yet
//!                          begun_below        waiting_below                 given
//! ```
//!
//! A worker begins its jobs in that order. The two bounds are what its node has last said, so they lag behind.

use std::collections::VecDeque;

use super::watch::Since;
use crate::node::link::discard;
use crate::node::pool::job::{Job, Tag, Tick};
use crate::node::pool::worker::WaitingJobs;

#[derive(Default)]
pub(super) struct HeldJobs {
    jobs: VecDeque<Job>,
    /// One for each job. They are kept apart, so that jobs arrive by one copy for all of them.
    places: VecDeque<Place>,
    given: u64,
    /// How many bytes the link has sent for all these jobs.
    given_bytes: u64,
    begun_below: u64,
    waiting_below: u64,
    /// Of the oldest job that waited at the last answer.
    added_at_ms: u32,
}

#[derive(Clone, Copy)]
struct Place {
    /// How many jobs the worker was given before.
    index: u64,
    /// When the job was given. Once it is known to have begun, when that became known.
    since: Tick,
    /// How many bytes the jobs before it have had.
    offset: u64,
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
        self.places.iter().map(|place| place.index).zip(&self.jobs)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (u64, &mut Job)> {
        self.places.iter().map(|place| place.index).zip(&mut self.jobs)
    }

    /// Counts a job that was sent in so many bytes. [`append`](Self::append) has to follow.
    #[inline]
    pub(super) fn add_place(&mut self, bytes: usize, now: Tick) {
        self.places.push_back(Place { index: self.given, since: now, offset: self.given_bytes });
        self.given += 1;
        self.given_bytes += bytes as u64;
    }

    /// Takes all of `jobs`, each of which has its place.
    pub(super) fn append(&mut self, jobs: &mut VecDeque<Job>) {
        self.jobs.append(jobs);
        debug_assert_eq!(self.jobs.len(), self.places.len());
    }

    /// Drops the jobs with an index below `end`, and adds their tags to `finished`. Returns the last one's index.
    pub(super) fn finish_below(&mut self, end: u64, finished: &mut Vec<Tag>) -> Option<u64> {
        // The tags are read in place, which spares a copy of each whole job.
        let count = self.count_below(end);
        finished.extend(self.jobs.range(..count).map(|job| job.tag));
        self.jobs.drain(..count).for_each(|job| discard(job.message));
        self.places.drain(..count).next_back().map(|place| place.index)
    }

    /// Takes the first job and its index, if it `is_due`.
    pub(super) fn pop_if(&mut self, is_due: impl Fn(Since) -> bool) -> Option<(u64, Job)> {
        let &Place { index, since, .. } = self.places.front()?;
        let since = if self.has_begun(index) { Since::Begun(since) } else { Since::Given(since) };
        is_due(since).then(|| self.remove(index)).flatten().map(|job| (index, job))
    }

    pub(super) fn remove(&mut self, index: u64) -> Option<Job> {
        let position = self.count_below(index);
        self.places.get(position).filter(|place| place.index == index)?;
        self.places.remove(position);
        self.jobs.remove(position)
    }

    pub(super) fn drain(&mut self) -> impl Iterator<Item = Job> {
        self.places.clear();
        self.jobs.drain(..)
    }

    /// Returns how many jobs have an index below `end`. Short jobs are past both bounds, and need no search.
    fn count_below(&self, end: u64) -> usize {
        match self.places.front() {
            Some(first) if first.index < end => self.places.partition_point(|it| it.index < end),
            _ => 0,
        }
    }

    /// The jobs below this index have begun.
    pub(super) fn note_begun(&mut self, end: u64, now: Tick) {
        if end > self.begun_below {
            let newly_begun = self.count_running()..self.count_below(end);
            self.places.range_mut(newly_begun).for_each(|place| place.since = now);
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

    pub(super) fn waiting(&self) -> WaitingJobs {
        let jobs = self.count_below(self.waiting_below).saturating_sub(self.count_running());
        WaitingJobs { jobs, added_at_ms: self.added_at_ms }
    }

    /// Returns the jobs that may not have begun.
    pub(super) fn unbegun(&self) -> impl Iterator<Item = &Job> + Clone {
        self.jobs.range(self.count_running()..)
    }

    /// Returns how many bytes were sent from the first job on that may not have begun.
    pub(super) fn unbegun_bytes(&self) -> usize {
        let first = self.places.get(self.count_running());
        first.map_or(0, |place| self.given_bytes - place.offset) as usize
    }

    pub(super) fn has_unbegun(&self) -> bool {
        self.first_unbegun_at().is_some()
    }

    /// Returns when the first job was given that may not have begun.
    pub(super) fn first_unbegun_at(&self) -> Option<Tick> {
        self.places.get(self.count_running()).map(|place| place.since)
    }
}
