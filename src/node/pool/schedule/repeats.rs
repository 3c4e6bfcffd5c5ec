//! Which worker gets a repeated job without a key.
//!
//! A worker that has not tried the job is the best choice, but it may hang. A worker that has tried it may be broken,
//! and then always looks free. So beside an untried worker, the job returns there only after a delay, and its last try
//! waits for the untried worker. But jobs that fail everywhere must not fill the pool. So a worker that has shown by
//! another job that it works gets the last try, too, while each untried worker is quiet.

use super::Schedule;
use crate::node::pool::job::{Job, Retry};
use crate::node::pool::worker::{Duty, Worker};

impl Schedule {
    /// Returns the workers that get new jobs, do not hang, and have not failed at this job.
    pub(crate) fn untried(&self, job: &Job) -> impl Iterator<Item = &Worker> {
        self.eligible().filter(|worker| job.retry_at(worker.id).is_none())
    }

    /// Whether the failures of a job allow it to go to this worker now.
    pub(super) fn may_try(&self, worker: &Worker, job: &Job) -> bool {
        let Some(retry) = job.retry_at(worker.id) else { return true };
        let is_working = job.is_passed_by(worker.id, worker.health.finished_below);
        let outlasts = |other: &Worker| is_working && other.health.is_quiet;
        match *retry {
            Retry::From(tick) => {
                let is_due = tick <= worker.health.retries_due && !worker.health.hangs;
                self.untried(job).all(|other| is_due && (!job.tag.is_last_try || outlasts(other)))
            }
            // The link does not send the job, and reports it with this worker's reason. Another worker may have a newer
            // type, so the job waits for that one unless the repeated jobs begin to fill the pool.
            Retry::Never(_) => self.eligible().all(|other| {
                matches!(job.retry_at(other.id), Some(Retry::Never(_)))
                    || self.has_excess_repeats() && outlasts(other)
            }),
        }
    }

    pub(super) fn assign_repeated(&mut self, duty: Duty) {
        let mut at = 0;
        while let Some(job) = self.repeated.get(at) {
            let Some(allowed) = self.find_free(duty, job.tag, |it| self.may_try(it, job)) else {
                if self.find_free(duty, job.tag, |_| true).is_none() {
                    return;
                }
                at += 1;
                continue;
            };
            let untried = self.find_free(duty, job.tag, |it| job.retry_at(it.id).is_none());
            let job = self.repeated.remove(at).expect("it was found");
            self.give(untried.unwrap_or(allowed), job);
        }
    }
}
