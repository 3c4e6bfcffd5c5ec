//! `WorkerHandle`: what the link of one worker asks of its pool, and tells it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};

use super::Pool;
use super::job::{Asker, Job, Tag};
use super::schedule::{Recall, Schedule, Wait, move_jobs};
use super::worker::{Duty, Health};
use crate::node::link::discard;
use crate::node::time::now;
use crate::node::{Ended, NodeId};

/// Names a worker of a pool.
#[derive(Clone)]
pub(crate) struct WorkerHandle {
    pub(crate) pool: Arc<Pool>,
    pub(crate) id: u64,
}

impl WorkerHandle {
    /// The worker finishes what it has begun. It gets further jobs only if no other worker is active.
    pub(crate) fn drain(&self) {
        self.set_duty(Duty::Draining);
    }

    /// The worker's link has to end at once.
    pub(crate) fn end(&self, reason: Ended) {
        self.set_duty(Duty::Ended(reason));
    }

    fn set_duty(&self, duty: Duty) {
        self.pool.change(|state| state.schedule.set_duty(|id| id == self.id, duty));
    }

    /// Returns how many jobs the worker holds, if it is active.
    pub(crate) fn held_if_active(&self) -> Option<u64> {
        let mut state = self.pool.state.lock();
        let worker = state.schedule.worker(self.id)?;
        (worker.duty == Duty::Active).then(|| worker.load() as u64)
    }

    /// Moves at most `max` assigned jobs to `jobs`. Is ready if there were some, and with true if something else has
    /// changed. The error says that the link has to end.
    pub(crate) fn poll_news(
        &self,
        cx: &Context<'_>,
        max: usize,
        jobs: &mut VecDeque<Job>,
    ) -> Poll<Result<bool, Ended>> {
        let state = &mut *self.pool.state.lock();
        let is_finished = state.is_finished();
        let worker = state.schedule.worker(self.id).expect("only its link removes a worker");
        match worker.duty {
            Duty::Ended(reason) => return Poll::Ready(Err(reason)),
            _ if is_finished => return Poll::Ready(Err(Ended::Left)),
            _ => {}
        }

        let has_changed = std::mem::take(&mut worker.has_news);
        if !has_changed && (max == 0 || worker.assigned.is_empty()) {
            worker.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        move_jobs(&mut worker.assigned, max, jobs);
        Poll::Ready(Ok(has_changed))
    }

    /// Returns why the jobs should be recalled that the worker has not begun, or that the link has yet to take.
    /// `wait` is none unless a tick has found that one of them waits.
    pub(crate) fn find_recall<'a>(
        &'a self,
        unbegun: impl Iterator<Item = &'a Job> + Clone,
        wait: Option<Wait>,
    ) -> Option<Recall> {
        self.pool.state.lock().schedule.find_recall(self.id, unbegun, wait)
    }

    /// The link has ticked, and a job `has_waited` at the worker or none has.
    pub(crate) fn note_tick(&self, has_waited: bool) {
        self.pool.state.lock().schedule.note_tick(self.id, has_waited);
    }

    /// Has the links of the other workers ask for their status.
    pub(crate) fn survey(&self) {
        self.pool.change(|state| state.schedule.survey(self.id, now()));
    }

    /// Returns whether the link has to ask for the worker's status, once for each survey.
    pub(crate) fn take_survey(&self) -> bool {
        let mut state = self.pool.state.lock();
        state.schedule.worker(self.id).is_some_and(|it| std::mem::take(&mut it.is_surveyed))
    }

    /// Whether the pool has a worker that has not failed at this job.
    pub(crate) fn has_untried_worker(&self, job: &Job) -> bool {
        self.pool.state.lock().schedule.untried(job).next().is_some()
    }

    /// The `finished` jobs of the worker are handled or reported, and the `returned` ones wait again. Takes both.
    pub(crate) fn update(&self, health: Health, finished: &mut Vec<Tag>, mut returned: Vec<Job>) {
        let abandoned = self.pool.change(|state| {
            // Under the lock: an ask that is abandoned later finds its request in the schedule.
            let is_abandoned = |job: &mut Job| job.asker.as_ref().is_some_and(Asker::is_closed);
            let abandoned: Vec<_> = returned.extract_if(.., is_abandoned).collect();
            finished.extend(abandoned.iter().map(|job| job.tag));
            state.schedule.update(self.id, health, finished, returned);
            state.settle(finished);
            abandoned
        });
        finished.clear();
        abandoned.into_iter().for_each(discard);
    }

    /// Whether the worker drains, holds no job, and is not needed for the rest.
    pub(crate) fn is_through(&self) -> bool {
        let state = &mut *self.pool.state.lock();
        match state.schedule.worker(self.id).map(|worker| (worker.duty, worker.held)) {
            Some((Duty::Finishing, 0)) => true,
            Some((Duty::Draining, 0)) | None => {
                !state.needs_draining_worker(Schedule::has_jobs_to_drain)
            }
            Some(_) => false,
        }
    }

    /// Gives a draining worker no further job, unless it is needed for the rest. Returns whether that holds now.
    pub(crate) fn try_complete(&self) -> bool {
        self.pool.change(|state| {
            let worker = state.schedule.worker(self.id);
            let has_all =
                worker.is_some_and(|it| it.duty == Duty::Draining && it.assigned.is_empty());
            let is_complete =
                has_all && !state.needs_draining_worker(|it| it.has_jobs_for(self.id));
            if is_complete {
                state.schedule.set_duty(|id| id == self.id, Duty::Finishing);
            }
            is_complete
        })
    }

    /// Removes the worker, which was on this node. It has ended, and has returned its jobs.
    pub(crate) fn leave(&self, node: NodeId, reason: Ended) {
        self.pool.change(|state| {
            state.last_end = Some((node, reason));
            state.schedule.remove(self.id);
        });
    }
}
