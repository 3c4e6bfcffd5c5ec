//! How jobs and requests get into a pool, within its limits.
//!
//! A pool that waits has one capacity for all jobs. A service, and a pool that skips, admit each job by the queue that
//! it would join. Beyond the limit in bytes, a pool still takes a job for a worker that has less than its even share.
//! So stuck workers cannot use up what the others need.

use std::future::poll_fn;
use std::task::Poll;

use super::job::{AskError, Job, Tag};
use super::schedule::QueueId;
use super::{Pool, State};

impl Pool {
    /// Returns how many further jobs may be added at once.
    pub(crate) fn free_space(&self) -> usize {
        let state = self.state.lock();
        let free = self.rules.jobs.saturating_sub(state.schedule.backlog());
        // The size of the next job is not known yet.
        self.rules.bytes.map_or(free, |_| free.min(self.has_bytes_for_any(&state).into()))
    }

    /// Whether the limit in bytes allows a job whose key is not known yet.
    fn has_bytes_for_any(&self, state: &State) -> bool {
        // Short jobs give their bytes back soon. A job with a key may be for the stuck worker, so only one at a time
        // exceeds the limit.
        let schedule = &state.schedule;
        let may_exceed = || {
            self.rules.pace.waits() && schedule.has_slow_worker() && state.keyed_excess.is_none()
        };
        self.has_bytes(state, |max| may_exceed() && schedule.is_within_share(None, max))
    }

    fn has_bytes(&self, state: &State, is_within_share: impl FnOnce(usize) -> bool) -> bool {
        let Some(max) = self.rules.bytes else { return true };
        let repeat_bytes = state.schedule.repeat_bytes();
        // Neither the limit nor a share counts the repeats that wait, so these need a bound of their own. Stuck
        // workers can hold twice the limit by themselves, and then a few repeats must not stop a free worker.
        let is_bounded = repeat_bytes == 0
            || state.open_bytes / 2 < max
            || repeat_bytes <= max && state.schedule.has_worker_without_jobs();
        is_bounded && (state.open_bytes - repeat_bytes < max || is_within_share(max))
    }

    /// Whether a job would wait behind fewer than `ahead_max` others, and the limit in bytes allows it.
    fn fits(&self, state: &State, job: &Job, ahead_max: usize) -> bool {
        let (schedule, key) = (&state.schedule, job.tag.key);
        schedule.ahead_of(key) < ahead_max
            && self.has_bytes(state, |max| schedule.is_within_share(key, max))
    }

    /// Whether at most half of the capacity is in use: for the next unsorted job, or else for the whole pool.
    pub(super) fn is_relieved(&self, state: &State) -> bool {
        let half = self.rules.jobs / 2;
        match state.unsorted.front() {
            Some(job) => self.fits(state, job, half + 1),
            None => state.schedule.backlog() <= half && self.has_bytes_for_any(state),
        }
    }

    /// Waits until the pool [is relieved](Self::is_relieved).
    pub(crate) fn relief(&self) -> impl Future<Output = ()> {
        poll_fn(|cx| {
            let mut state = self.state.lock();
            if self.is_relieved(&state) {
                return Poll::Ready(());
            }
            state.feeder = Some(cx.waker().clone());
            Poll::Pending
        })
    }

    /// So many messages wait in the lanes of their senders.
    pub(crate) fn note_unread(&self, unread: u64) {
        let now_ms = self.age_ms();
        self.state.lock().lane_ages.note(unread, now_ms);
    }

    /// Notes the time and the size of new jobs. That runs the program's code, so no lock is held.
    fn measure(&self, jobs: &mut [Job]) {
        let now_ms = self.age_ms();
        for job in jobs {
            job.added_at_ms = now_ms;
            if let Some(max) = self.rules.bytes {
                job.tag.bytes = job.message.size().min(max).try_into().unwrap_or(u32::MAX);
            }
        }
    }

    /// Takes all `jobs`, behind those that a cancelled feeder has left unsorted. They may be orphans then.
    pub(crate) fn add(&self, jobs: &mut Vec<Job>) {
        self.measure(jobs);
        self.change(|state| {
            while let Some(job) = state.unsorted.pop_front() {
                state.add(job);
            }
            state.lane_ages.date(jobs);
            if jobs.first().is_some_and(|job| job.tag.key.is_some())
                && !self.has_bytes(state, |_| false)
            {
                state.keyed_excess = Some(state.schedule.added());
            }
            jobs.iter().for_each(|job| state.count_open(job));
            state.schedule.add_all(jobs);
            state.schedule.assign();
        });
    }

    /// Takes all `jobs`, to [sort](Self::sort) them.
    pub(crate) fn add_unsorted(&self, jobs: &mut Vec<Job>) {
        self.measure(jobs);
        let mut state = self.state.lock();
        state.lane_ages.date(jobs);
        state.unsorted.extend(jobs.drain(..));
    }

    /// Admits the unsorted jobs, and returns those of `slow_queues`. A queue that is half empty is slow no longer.
    ///
    /// Stops at a job whose queue is full and not slow, and returns that queue, too.
    pub(crate) fn sort(&self, slow_queues: &mut Vec<QueueId>) -> (Vec<Job>, Option<QueueId>) {
        self.change(|state| {
            let mut skipped = Vec::new();
            while let Some(job) = state.unsorted.front() {
                let queue = state.schedule.queue_id(job.tag.key);
                let is_slow = slow_queues.contains(&queue);
                let fits = if is_slow {
                    self.is_relieved(state)
                } else {
                    self.fits(state, job, self.rules.jobs)
                };
                if !fits && !is_slow {
                    return (skipped, Some(queue));
                }

                let job = state.unsorted.pop_front().expect("it was found");
                if fits {
                    slow_queues.retain(|slow| *slow != queue);
                    state.add(job);
                    state.schedule.assign();
                } else {
                    skipped.push(job);
                }
            }
            (skipped, None)
        })
    }

    /// Takes a request, if a server is active and there is space. Otherwise it stays in `job`.
    pub(crate) fn ask(&self, job: &mut Option<Job>) -> Result<Tag, AskError> {
        self.measure(job.as_mut_slice());
        self.change(|state| {
            if state.is_closed {
                return Err(AskError::Left);
            }
            if state.schedule.count_active() == 0 {
                return Err(AskError::NoServer);
            }
            let job = job.take_if(|job| self.fits(state, job, self.rules.jobs));
            let tag = state.add(job.ok_or(AskError::Busy)?);
            state.schedule.assign();
            Ok(tag)
        })
    }
}
