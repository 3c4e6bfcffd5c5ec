//! `InFlight`: the jobs that one worker was given, and has not finished. It owns them, and the worker's place in its
//! pool.
//!
//! **Query.** Only the worker's node knows which jobs have begun. So each tick asks it, while a job may still wait. The
//! answer starts the time limits. If a job does wait, the pool has the links of its other workers ask, too.
//!
//! **Recall.** On request, the worker's node withdraws the jobs that have not begun, and says which. The worker is
//! *paused* from the request until its receiver has passed them.
//!
//! **Early queries.** A link also needs answers to go on: while the jobs that have not begun are at their limit in
//! bytes, and while its worker closes. It then asks at once, and after growing pauses until the ticks take over.
//!
//! The drop removes the worker. So a task that returns early, panics or is cancelled gives back what is unfinished: a
//! job goes to another worker or is undelivered, and a request ends with an error.
//!
//! `held` has the jobs, and `watch` the time and what the worker has answered. `timers` says when it is asked.

mod held;
mod timers;
mod watch;

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, ready};

use super::feeder::join_group;
use super::handle::WorkerHandle;
use super::job::{AskError, Job, Responded, Response, Retry, Tag};
use super::schedule::{Recall, Wait};
use super::work::Loss;
use super::worker::{Health, Profile};
use super::{Pool, Rules};
use crate::Address;
use crate::engine::Selectable;
use crate::node::link::record::{Request, Status};
use crate::node::link::{Hub, Reporter, discard};
use crate::node::loss::is_recall;
use crate::node::{Ended, NodeId, Undeliverable};
use held::HeldJobs;
use timers::Timers;
use watch::Watch;

/// How many jobs a link takes at once.
const JOBS: usize = 1024;
/// A worker counts as failing after so many refusals in a row.
const REFUSALS_MAX: u32 = 2;

pub(super) struct InFlight {
    hub: Arc<Hub>,
    /// Keeps the receivers of what is undelivered open until the last report.
    _reporter: Reporter,
    pub(super) worker: WorkerHandle,
    /// The worker's node.
    node: NodeId,
    /// Names the worker among the topic's subscribers. Its receiver has gone, so it refuses senders.
    name: Address<()>,

    held: HeldJobs,
    watch: Watch,
    /// The indices of the jobs that the worker still runs after their time limit.
    overdue: Vec<u64>,
    /// The count and the cause of the recall after which the worker is not ready yet.
    recall: Option<(u64, Recall)>,
    timers: Timers,
    closing: Closing,
    refusals: u32,

    /// What the pool has yet to be told.
    health: Health,
    told_health: Health,
    finished: Vec<Tag>,
    returned: Vec<Job>,
    has_ended: bool,
}

/// How far a worker is with the close of its receiver.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Closing {
    No,
    Asked,
    /// It has begun all its jobs, and waits for more. Until then, a job that it gives back can return to it.
    Idle,
    /// No further job comes, and the worker has yet to be told.
    Complete,
    Told,
}

/// Why the link of a worker has woken.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum News {
    Jobs,
    /// The workers may have changed, or an ask may be abandoned. There may be jobs, too.
    Change,
    Tick,
    /// An early query is due.
    Query,
}

impl InFlight {
    /// Adds a worker to a pool.
    pub(super) fn new(hub: &Arc<Hub>, pool: Arc<Pool>, profile: Profile) -> Self {
        let node = profile.node.clone();
        let name = hub.core.engine.options().name(format!("{} at {node}", hub.name));
        let name = name.receiver().expect("the capacity is valid").address();

        let mut inlets = pool.inlets.lock();
        let before = pool.count_active();
        pool.join(name.id(), profile);
        // The topic may have closed its pools before it had this one.
        if hub.source.lock().is_none() {
            pool.close(None);
        }
        if before == 0 && !pool.is_closed() {
            join_group(hub, &pool, &mut inlets, Selectable::Always);
        }
        hub.subscriber_count.add_workers(pool.count_active() as isize - before as isize);
        drop(inlets);

        Self {
            hub: hub.clone(),
            _reporter: hub.undelivered.reporter(),
            watch: Watch::new(pool.rules.job_timeout),
            worker: WorkerHandle { pool, id: name.id() },
            node,
            name,
            held: HeldJobs::default(),
            overdue: Vec::new(),
            recall: None,
            timers: Timers::default(),
            closing: Closing::No,
            refusals: 0,
            health: Health::default(),
            told_health: Health::default(),
            finished: Vec::new(),
            returned: Vec::new(),
            has_ended: false,
        }
    }

    fn rules(&self) -> &Rules {
        &self.worker.pool.rules
    }

    pub(super) fn address(&self) -> Address<()> {
        self.name.clone()
    }

    /// How many jobs the worker was given.
    pub(super) fn given(&self) -> u64 {
        self.held.given()
    }

    pub(super) fn unfinished(&self) -> u64 {
        self.held.len() as u64
    }

    /// Waits for news. If the worker `can_take` jobs, these are moved to `jobs`. The caller [holds](Self::hold) them,
    /// and then calls [`review`](Self::review). Cancel safe.
    pub(super) async fn news(
        &mut self,
        can_take: bool,
        jobs: &mut VecDeque<Job>,
    ) -> Result<News, Ended> {
        poll_fn(|cx| {
            if self.timers.has_ticked(cx, self.needs_ticks()) {
                return Poll::Ready(Ok(News::Tick));
            }
            if self.needs_early_query() && self.timers.is_query_due(cx) {
                return Poll::Ready(Ok(News::Query));
            }
            let has_changed =
                ready!(self.worker.poll_news(cx, if can_take { JOBS } else { 0 }, jobs))?;
            Poll::Ready(Ok(if has_changed { News::Change } else { News::Jobs }))
        })
        .await
    }

    /// Takes all of `jobs`, and has each one sent to the worker with its index. `send` returns how many bytes that has
    /// taken, and a job is given up if it fails. The jobs beyond the limit in bytes return to the pool.
    pub(super) fn hold(
        &mut self,
        jobs: &mut VecDeque<Job>,
        mut send: impl FnMut(u64, &Job) -> Result<usize, Undeliverable>,
    ) {
        let mut unbegun_bytes = self.held.unbegun_bytes();
        let mut sent = 0;
        while let Some(job) = jobs.get(sent)
            && unbegun_bytes < self.rules().unbegun_bytes_max
        {
            let outcome = match job.retry_at(self.worker.id) {
                Some(Retry::Never(reason)) => Err(reason.clone()),
                _ => send(self.held.given(), job),
            };
            match outcome {
                Ok(bytes) => {
                    self.held.add_place(bytes, self.watch.now());
                    unbegun_bytes += bytes;
                    sent += 1;
                }
                Err(reason) => self.give_up(jobs.remove(sent).expect("it was found"), &reason),
            }
        }
        if sent > 0 {
            self.timers.hurry();
        }
        self.returned.extend(jobs.drain(sent..));
        self.held.append(jobs);
    }

    /// No worker gets this job.
    fn give_up(&mut self, job: Job, reason: &Undeliverable) {
        self.finished.push(job.tag);
        let error = AskError::Undeliverable(reason.clone());
        let loss = Loss { node: &self.node, reason: reason.clone(), error };
        self.rules().work.give_up(&self.hub, vec![job], loss);
    }

    /// The worker has failed at the job with this index. That is repeated, if it has repeats left.
    fn repeat(&mut self, index: u64, mut job: Job, reason: &Undeliverable) {
        let may_pass = matches!(reason, Undeliverable::TimedOut | Undeliverable::GivenBack);
        let retry = match may_pass {
            true => Retry::From(self.watch.delay_retry(job.repeats)),
            false => Retry::Never(reason.clone()),
        };
        job.note_failure(self.worker.id, retry, self.health.finished_below.max(index + 1));

        // A key would select the same worker.
        let has_chance = may_pass || job.tag.key.is_none() && self.worker.has_untried_worker(&job);
        if has_chance && job.repeats < self.rules().repeats_max {
            self.return_as_repeat(job);
        } else {
            self.give_up(job, reason);
        }
    }

    fn return_as_repeat(&mut self, mut job: Job) {
        job.repeats += 1;
        job.tag.moves = 0;
        job.tag.is_last_try = job.repeats == self.rules().repeats_max;
        self.returned.push(job);
    }

    fn return_unbegun(&mut self, mut job: Job) {
        if let Some((_, Recall::Move)) = self.recall {
            job.tag.moves = job.tag.moves.saturating_add(1);
        }
        // A worker that ends gives its jobs back without a request.
        self.health.is_paused = true;
        if job.tag.is_abandoned { self.finish(job) } else { self.returned.push(job) }
    }

    // ── what the worker says ───────────────────────────────────────────────────────────────────────────────

    pub(super) fn handle_request(&mut self, request: &Request) {
        match *request {
            Request::Acknowledged(jobs) => {
                self.overdue.retain(|index| *index >= jobs);
                if let Some(index) = self.held.finish_below(jobs, &mut self.finished) {
                    self.note_success(index);
                }
            }
            Request::Finished(index) => {
                if let Some(job) = self.release(index) {
                    self.note_success(index);
                    self.finish(job);
                }
            }
            Request::Rejected(index, ref cause) => match self.release(index) {
                Some(job) if is_recall(cause) => self.return_unbegun(job),
                Some(job) => {
                    // The job is to blame if the worker has finished another one since it first failed at it.
                    if !job.is_passed_by(self.worker.id, self.health.finished_below) {
                        self.refusals = self.refusals.saturating_add(1);
                        self.health.has_just_refused = true;
                    }
                    self.repeat(index, job, &Undeliverable::from_wire(cause));
                }
                None => {}
            },
            Request::Ready(jobs) if self.recall.is_some_and(|(open, _)| open == jobs) => {
                self.health.is_paused = false;
                self.recall = None;
                self.held.note_begun(jobs, self.watch.now());
                self.watch.note_progress(0);
            }
            Request::Status(status) => self.handle_status(status),
            Request::Running(jobs) => {
                self.health.exempt =
                    jobs.min(self.unfinished() + self.overdue.len() as u64) as usize;
            }
            // Each new stream repeats the request.
            Request::Close(_) => {
                let is_complete = matches!(self.closing, Closing::Complete | Closing::Told);
                self.closing = if is_complete { Closing::Complete } else { Closing::Asked };
                self.timers.hurry();
            }
            _ => {}
        }
    }

    /// Passes a response to its asker. Another stream may have brought it before.
    pub(super) fn respond(&mut self, index: u64, response: Response) {
        let Some(mut job) = self.release(index) else { return };
        if let Response::Recalled = response {
            return self.return_unbegun(job);
        }
        let asker = job.asker.take();
        self.finish(job);
        if let Some(asker) = asker {
            // The ask may be abandoned.
            drop(asker.send(Ok(Responded { server: self.node.clone(), response })));
        }
    }

    fn note_success(&mut self, index: u64) {
        self.refusals = 0;
        self.health.finished_below = self.health.finished_below.max(index + 1);
    }

    fn finish(&mut self, job: Job) {
        self.refusals = 0;
        self.finished.push(job.tag);
        discard(job.message);
    }

    fn release(&mut self, index: u64) -> Option<Job> {
        self.overdue.retain(|overdue| *overdue != index);
        self.held.remove(index)
    }

    /// Returns the indices of the requests that were abandoned since the last call.
    pub(super) fn find_abandoned(&mut self) -> Vec<u64> {
        self.held
            .iter_mut()
            .filter_map(|(index, job)| job.note_abandoned().then_some(index))
            .collect()
    }

    /// Returns the indices of all requests of a server that are known to be abandoned.
    pub(super) fn abandoned(&self) -> impl Iterator<Item = u64> {
        self.held.iter().filter(|(_, job)| job.tag.is_abandoned).map(|(index, _)| index)
    }

    /// Tells the pool what has changed, so that the worker has credit again.
    pub(super) fn update(&mut self) {
        if !self.finished.is_empty() {
            self.watch.note_finished(self.finished.len());
            self.timers.hurry();
        }
        self.watch.report(&mut self.health);
        self.health.running = self.held.count_running();
        self.health.waiting = self.held.waiting();
        self.health.is_full = self.held.unbegun_bytes() >= self.rules().unbegun_bytes_max;
        self.health.overdue = self.overdue.len();
        self.health.hangs = self.health.overdue > 0 || self.watch.is_stuck();
        self.health.is_failing = self.refusals >= REFUSALS_MAX;
        let is_told = std::mem::replace(&mut self.told_health, self.health) == self.health;
        if !(is_told && self.finished.is_empty() && self.returned.is_empty()) {
            self.worker.update(self.health, &mut self.finished, std::mem::take(&mut self.returned));
        }
    }

    /// Returns whether the worker has to be told now that no further job comes. The call follows an update.
    pub(super) fn take_completion(&mut self) -> bool {
        if self.closing == Closing::Idle {
            self.closing =
                if self.worker.try_complete() { Closing::Complete } else { Closing::Asked };
        }
        let is_due = self.closing == Closing::Complete;
        if is_due {
            self.closing = Closing::Told;
        }
        is_due
    }

    /// Removes the worker, for this reason. Returns how many jobs are given up with it.
    pub(super) fn end(&mut self, reason: Ended) -> u64 {
        self.has_ended = true;
        let (hub, worker, node) = (self.hub.clone(), self.worker.clone(), self.node.clone());
        // First this: the worker gets no further job, and no key moves twice.
        worker.pool.change_workers(&hub, || worker.end(reason));

        let Rules { work, repeats_max, .. } = worker.pool.rules;
        let (repeated, lost): (Vec<_>, Vec<_>) =
            self.held.drain().partition(|job| job.repeats < repeats_max);
        repeated.into_iter().for_each(|job| self.return_as_repeat(job));

        let lost_count = lost.len();
        self.finished.extend(lost.iter().map(|job| job.tag));
        let error = AskError::Lost { node: node.clone(), reason };
        work.give_up(&hub, lost, Loss { node: &node, reason: Undeliverable::Ended(reason), error });
        self.health.is_paused = true;
        self.update();

        worker.leave(node, reason);
        (lost_count + worker.pool.give_up_orphans(&hub)) as u64
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if !self.has_ended {
            self.end(Ended::Down);
        }
    }
}

/// What the link has to ask the worker's node. Each has the count of the jobs that the worker was given before.
#[derive(Clone, Copy)]
pub(super) enum Question {
    Recall(u64),
    Query(u64),
}

/// What the link of a worker asks: queries, and recalls. Its ticks also enforce the time limits.
impl InFlight {
    fn needs_ticks(&self) -> bool {
        self.held.len() > 0
            || self.health.has_just_refused
            || self.may_hang()
            || self.health.is_paused && !self.watch.is_quiet()
            || self.watch.has_delayed_retry()
    }

    /// Whether only the answer to a new query lets the link go on.
    fn needs_early_query(&self) -> bool {
        (self.health.is_full || self.closing == Closing::Asked) && self.watch.open_query().is_none()
    }

    /// Repeats the overdue jobs, and decides what the worker has to be asked. At a tick, `has_moved` says that the
    /// connection has delivered a part of a backlog.
    pub(super) fn review(&mut self, news: News, has_moved: bool) -> Option<Question> {
        let (cause, wants_status) = match news {
            News::Jobs => return None,
            News::Change => (self.find_recall(None), self.worker.take_survey()),
            News::Query => (None, true),
            News::Tick => (
                self.tick(has_moved),
                self.held.has_unbegun() || self.may_hang() || self.needs_early_query(),
            ),
        };
        match cause.and_then(|cause| self.begin_recall(cause)) {
            Some(jobs) => Some(Question::Recall(jobs)),
            None if wants_status => self.watch.begin_query(self.held.given()).map(Question::Query),
            None => None,
        }
    }

    /// Returns the questions that a new stream has to repeat.
    pub(super) fn open_questions(&self) -> impl Iterator<Item = Question> + use<> {
        let recall = self.recall.map(|(jobs, _)| Question::Recall(jobs));
        recall.into_iter().chain(self.watch.open_query().map(Question::Query))
    }

    fn handle_status(&mut self, status: Status) {
        if self.watch.handle_status(status) {
            self.held.note_begun(status.begun_below, self.watch.now());
            self.held.note_waiting(status.query);
            if self.closing == Closing::Asked && status.is_idle && !self.held.has_unbegun() {
                self.closing = Closing::Idle;
            }
            self.survey_if_waiting();
        }
    }

    /// Whether the keys of a paused worker have to move if it stays away. It may hang in a job of another publisher.
    fn may_hang(&self) -> bool {
        self.health.is_paused && self.watch.has_limit()
    }

    /// Returns the cause of a recall, if one is due.
    fn tick(&mut self, has_moved: bool) -> Option<Recall> {
        let is_awaited = self.held.has_unbegun() || self.health.is_paused;
        self.watch.tick(is_awaited, self.held.len() > 0, has_moved);
        self.health.has_just_refused = false;
        while let Some((index, job)) = self.held.pop_if(|since| self.watch.is_overdue(since)) {
            self.overdue.push(index);
            self.repeat(index, job, &Undeliverable::TimedOut);
        }
        if self.watch.is_silent() {
            self.held.note_waiting(self.held.given());
            self.survey_if_waiting();
        }
        self.update();

        let given_at = self.held.first_unbegun_at();
        let wait = given_at.and_then(|given_at| self.watch.wait_since(given_at));
        self.worker.note_tick(wait.is_some());
        if self.has_overdue_unbegun() {
            return Some(Recall::Forced);
        }
        self.find_recall(wait.filter(|_| !self.watch.is_in_transit()))
    }

    fn find_recall(&self, wait: Option<Wait>) -> Option<Recall> {
        if self.health.is_paused {
            return None;
        }
        self.worker.find_recall(self.held.unbegun(), wait)
    }

    /// Whether a job was repeated that a silent worker may still begin.
    fn has_overdue_unbegun(&self) -> bool {
        self.overdue.iter().any(|index| !self.held.has_begun(*index))
    }

    /// Has the other workers asked what they do, if one of them could take a job of this one.
    fn survey_if_waiting(&self) {
        if self.held.unbegun().any(|job| job.tag.key.is_none()) {
            self.worker.survey();
        }
    }

    /// Returns the count of the recall, if the worker has to be asked for one.
    fn begin_recall(&mut self, cause: Recall) -> Option<u64> {
        if self.health.is_paused {
            return None;
        }
        let jobs = self.held.given();
        let has_unbegun = self.held.has_unbegun() || self.has_overdue_unbegun();

        // The pool takes back what it has assigned, and the link has not taken.
        self.health.is_paused = true;
        self.update();
        self.health.is_paused = has_unbegun;
        self.recall = has_unbegun.then_some((jobs, cause));
        has_unbegun.then_some(jobs)
    }
}
