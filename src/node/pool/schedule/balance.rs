//! When the jobs that wait at a worker are recalled, and where they go.
//!
//! A publisher knows only its own jobs, and a recalled job goes to the end of another queue. So a recall is worthwhile
//! only if another worker has said that it is idle, or if the workers' own counts show that this one falls behind.
//! Even that knowledge is old when the job arrives. So a job is *moved* twice at most, and then leaves only a worker
//! that stalls for longer each time. The job therefore begins, whatever the other publishers do.
//!
//! A recall is forced, and is no move, if the worker drains beside an active one, if a key has another owner, or if the
//! worker has begun nothing for a whole time limit. A job without a key is moved in two cases:
//!
//! - It has waited for a whole tick, and another worker is idle. An idle worker first gets the jobs that wait in the
//!   pool, so it causes no move while there are any.
//! - It has waited while the other workers have begun more jobs than all prefetches together, and its worker less than
//!   a quarter of its share. That finds a hung or slow worker under a steady backlog.
//!
//! Moved jobs wait in the pool again. They go to idle workers first, and a worker gets only as many as it will soon
//! begin. So long jobs also reach the workers that join later.

use std::time::{Duration, Instant};

use super::Schedule;
use crate::node::pool::job::{Job, Tag};
use crate::node::pool::worker::{Lag, Occupation, Worker};

/// How often a job is moved without regard to a stall.
const MOVES_MAX: u8 = 2;
/// After these moves, a job leaves a worker that has begun nothing for so long. Each further move multiplies that.
const FIRST_STALL: Duration = Duration::from_secs(2);
const STALL_FACTOR: u32 = 4;
/// A worker falls behind while it begins less than such a part of its share of the jobs.
const SLOWNESS: u64 = 4;
/// A worker takes a further moved job for so many jobs of other publishers that wait there.
const OTHERS_PER_JOB: usize = 4;
/// The links of several workers can want a survey in each tick. One is enough.
const SURVEY_PAUSE: Duration = Duration::from_millis(50);

/// The cause of a recall.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recall {
    /// A job must not stay: its worker drains or hangs, or its key has another owner.
    Forced,
    /// A job may begin earlier elsewhere. That counts as a move for each job that comes back.
    Move,
}

/// A job has waited at a worker for a whole tick.
#[derive(Clone, Copy)]
pub(crate) struct Wait {
    /// For how long the worker has begun no job of any publisher.
    pub(crate) stalled: Duration,
    /// That is longer than the time limit of a job.
    pub(crate) is_stuck: bool,
}

impl Schedule {
    /// Has the links of all other workers ask for their status, unless they have just done so.
    pub(crate) fn survey(&mut self, holder: u64, now: Instant) {
        if self.surveyed_at.is_some_and(|last| now < last + SURVEY_PAUSE) {
            return;
        }
        self.surveyed_at = Some(now);
        for worker in self.workers.iter_mut().filter(|worker| worker.id != holder) {
            worker.is_surveyed = true;
            worker.has_news = true;
            self.wake_ups.add(worker.waker.take());
        }
    }

    /// Updates the lag of a worker. The answers of all workers come once in a tick, so only whole ticks compare.
    pub(crate) fn note_tick(&mut self, holder: u64, has_waited: bool) {
        let (all, prefetch_sum) = (self.begun_total, self.prefetch_sum() as u64);
        let Some(worker) = self.worker(holder) else { return };
        if !has_waited {
            worker.lag = Lag::default();
            return;
        }

        let own = worker.health.begun_total;
        let (all_before, own_before) = worker.lag.totals.replace((all, own)).unwrap_or((all, own));
        let weight = SLOWNESS * prefetch_sum / worker.profile.prefetch as u64;
        let made_up = own.wrapping_sub(own_before).saturating_mul(weight);
        let lag = worker.lag.jobs.saturating_add(all.wrapping_sub(all_before));
        worker.lag.jobs = lag.saturating_sub(made_up);
    }

    /// Returns why the jobs should be recalled that a worker has not begun, or that its link has yet to take.
    pub(crate) fn find_recall<'a>(
        &self,
        holder: u64,
        unbegun: impl Iterator<Item = &'a Job> + Clone,
        wait: Option<Wait>,
    ) -> Option<Recall> {
        let holder = self.workers.iter().find(|worker| worker.id == holder)?;
        let any_job = |holds: &dyn Fn(&Job) -> bool| {
            unbegun.clone().any(holds) || holder.assigned.iter().any(holds)
        };

        let is_stuck = wait.is_some_and(|wait| wait.is_stuck);
        if any_job(&|job| self.must_leave(job, holder, is_stuck)) {
            return Some(Recall::Forced);
        }

        // A recall takes all jobs, so the one that was moved most often decides.
        let stalled = wait?.stalled;
        let may_move = !any_job(&|job| stalled < least_stall(job.tag.moves));
        (may_move && any_job(&|job| self.has_better_worker(job, holder))).then_some(Recall::Move)
    }

    fn must_leave(&self, job: &Job, holder: &Worker, is_stuck: bool) -> bool {
        match job.tag.key {
            Some(key) => {
                self.owner_of(key).is_some_and(|owner| self.workers[owner].id != holder.id)
            }
            None => self.rivals(job, holder).any(|other| is_stuck || other.duty != holder.duty),
        }
    }

    fn has_better_worker(&self, job: &Job, holder: &Worker) -> bool {
        // Under a steady backlog no worker is ever idle, but the others would have run the job by now.
        let is_overtaken = holder.lag.jobs > self.prefetch_sum() as u64;
        // An idle worker first gets the jobs that wait here.
        let needs_job = |other: &Worker| {
            let is_idle = other.health.occupation == Occupation::Idle;
            self.unkeyed.is_empty() && is_idle && self.credit_for(other, job.tag) > 0
        };
        let is_better = |other: &Worker| is_overtaken || needs_job(other);
        job.tag.key.is_none() && self.rivals(job, holder).any(is_better)
    }

    /// Returns the workers that could get a job without a key in place of its holder.
    fn rivals(&self, job: &Job, holder: &Worker) -> impl Iterator<Item = &Worker> {
        self.eligible().filter(|other| other.id != holder.id && self.may_try(other, job))
    }

    /// Chooses the worker for a job that was moved, among those that are `free`. None if the job has to wait here.
    ///
    /// A worker gets only what it will soon begin. The other jobs stay here, where the next free worker can have them
    /// without a further move.
    pub(super) fn choose_for_moved(
        &self,
        tag: Tag,
        free: impl Iterator<Item = usize> + Clone,
    ) -> Option<usize> {
        let occupation = |index: usize| self.workers[index].health.occupation;
        let best = free.clone().map(occupation).min()?;

        // New jobs pass a repeated one, so they would keep each queue too long for it.
        let takes_it = |index: usize| tag.is_repeated || takes_moved_job(&self.workers[index]);
        free.filter(|&index| occupation(index) == best && takes_it(index))
            .min_by_key(|&index| self.workers[index].load())
    }
}

fn takes_moved_job(Worker { held, health, .. }: &Worker) -> bool {
    // One job waits for each thread, and short jobs need some more for the round trip. Behind the jobs of other
    // publishers, each turn takes long, so a single job in each would starve this publisher.
    let window =
        health.running.max(1) + health.finished_lately + health.others_waiting / OTHERS_PER_JOB;
    held.saturating_sub(health.running) < window
}

/// Returns for how long a worker has to stall before a job with so many moves may leave it.
fn least_stall(moves: u8) -> Duration {
    let further_moves = moves.checked_sub(MOVES_MAX);
    further_moves.map_or(Duration::ZERO, |it| FIRST_STALL * STALL_FACTOR.saturating_pow(it.into()))
}
