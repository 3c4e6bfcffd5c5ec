//! `InFlight`: the jobs that one worker was given, and has not finished. It owns them, and the worker's place in its
//! pool.
//!
//! **Query.** Only the worker's node knows which jobs have begun. So each tick asks it, while a job may still wait. The
//! answer starts the time limits. If a job does wait, the pool has the links of its other workers ask, too.
//!
//! **Recall.** On request, the worker's node withdraws the jobs that have not begun, and says which. The worker is
//! *paused* from the request until its receiver has passed them. A node of an earlier release knows no queries, so a
//! time limit uses a recall there: a job that is still in flight after it has begun.
//!
//! The drop removes the worker. So a task that returns early, panics or is cancelled gives back what is unfinished: a
//! job goes to another worker or is undelivered, and a request ends with an error.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::time::{Sleep, sleep};

use super::feeder::join_group;
use super::held::HeldJobs;
use super::watch::{TICK, Watch};
use crate::Address;
use crate::engine::Selectable;
use crate::node::identity::NodeId;
use crate::node::link::{Request, Status};
use crate::node::reason::Ended;
use crate::node::topic::loss::{Undeliverable, is_recall};
use crate::node::topic::pool::{
    AskError, Asker, Health, Job, Profile, Recall, Responded, Response, Tag, Wait, WorkerHandle,
};
use crate::node::topic::reports::{Reporter, discard};
use crate::node::topic::state::TopicState;
use crate::node::wire::Abilities;

/// How many jobs a link takes at once.
const JOBS: usize = 1024;
/// A worker counts as failing after so many refusals in a row.
const REFUSALS_MAX: u32 = 2;

pub(in crate::node::topic) struct InFlight {
    topic: Arc<TopicState>,
    /// Keeps the receivers of what is undelivered open until the last report.
    _reporter: Reporter,
    pub(in crate::node::topic) worker: WorkerHandle,
    /// The worker's node, and what its release knows.
    node: NodeId,
    abilities: Abilities,
    /// Names the worker among the topic's subscribers. Its receiver has gone, so it refuses senders.
    name: Address<()>,

    held: HeldJobs,
    watch: Watch,
    /// The indices of the jobs that the worker still runs after their time limit.
    overdue: Vec<u64>,
    /// The count and the cause of the recall after which the worker is not ready yet.
    recall: Option<(u64, Recall)>,
    timer: Option<Pin<Box<Sleep>>>,
    refusals: u32,

    /// What the pool has yet to be told.
    health: Health,
    told_health: Health,
    finished: Vec<Tag>,
    returned: Vec<Job>,
    has_ended: bool,
}

/// What the link has to ask the worker's node. Each has the count of the jobs that the worker was given before.
#[derive(Clone, Copy)]
pub(super) enum Question {
    Recall(u64),
    Query(u64),
}

/// Why the link of a worker has woken.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum News {
    Jobs,
    /// The workers may have changed, or an ask may be abandoned. There may be jobs, too.
    Change,
    Tick,
}

impl InFlight {
    /// Adds a worker to a pool.
    pub(in crate::node::topic) fn new(
        topic: &Arc<TopicState>,
        pool: &str,
        profile: Profile,
        abilities: Abilities,
    ) -> Self {
        let node = profile.node.clone();
        let name = topic.core.engine.options().name(format!("{} at {node}", topic.name));
        let name = name.inbox(1).receiver().expect("the size is valid").address();
        let pool = topic.pool(pool);

        let mut inlets = pool.inlets.lock();
        let before = pool.count_active();
        pool.join(name.id(), profile);
        // The topic may have closed its pools before it had this one.
        if topic.source.lock().is_none() {
            pool.close(None);
        }
        if before == 0 && !topic.is_service() && !pool.is_closed() {
            join_group(topic, &pool, &mut inlets, Selectable::Always);
        }
        topic.subscriber_count.add_workers(pool.count_active() as isize - before as isize);
        drop(inlets);

        Self {
            topic: topic.clone(),
            _reporter: topic.messages.reporter(),
            worker: WorkerHandle { pool, id: name.id() },
            node,
            abilities,
            name,
            held: HeldJobs::default(),
            watch: Watch::new(topic.settings.policy.job_timeout, abilities.has_queries()),
            overdue: Vec::new(),
            recall: None,
            timer: None,
            refusals: 0,
            health: Health::default(),
            told_health: Health::default(),
            finished: Vec::new(),
            returned: Vec::new(),
            has_ended: false,
        }
    }

    pub(in crate::node::topic) fn address(&self) -> Address<()> {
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
            if self.has_ticked(cx) {
                return Poll::Ready(Ok(News::Tick));
            }
            let has_changed =
                ready!(self.worker.poll_news(cx, if can_take { JOBS } else { 0 }, jobs))?;
            Poll::Ready(Ok(if has_changed { News::Change } else { News::Jobs }))
        })
        .await
    }

    fn has_ticked(&mut self, cx: &mut Context<'_>) -> bool {
        let is_watched = self.held.len() > 0 || self.health.has_just_refused || self.may_hang();
        if self.timer.is_none() && is_watched {
            self.timer = Some(Box::pin(sleep(TICK)));
        }
        self.timer.take_if(|timer| timer.as_mut().poll(cx).is_ready()).is_some()
    }

    /// Takes all of `jobs`, and has each one sent to the worker with its index. A job is given up if that fails.
    pub(super) fn hold(
        &mut self,
        jobs: &mut VecDeque<Job>,
        mut send: impl FnMut(u64, &Job) -> Result<(), Undeliverable>,
    ) {
        let mut sent = 0;
        while let Some(job) = jobs.get(sent) {
            match send(self.held.given() + sent as u64, job) {
                Ok(()) => sent += 1,
                Err(reason) => self.give_up(jobs.remove(sent).expect("it was found"), &reason),
            }
        }
        self.held.append(jobs, self.watch.now());
    }

    /// No worker gets this job.
    fn give_up(&mut self, job: Job, reason: &Undeliverable) {
        self.finished.push(job.tag);
        self.topic.give_up(vec![job], &self.node, reason, &AskError::Undeliverable(reason.clone()));
    }

    // ── queries, recalls and time limits ───────────────────────────────────────────────────────────────────

    /// Repeats the overdue jobs, and decides what the worker has to be asked.
    pub(super) fn review(&mut self, news: News) -> Option<Question> {
        let (cause, wants_status) = match news {
            News::Jobs => return None,
            News::Change => (self.find_recall(None), self.worker.take_survey()),
            News::Tick => (self.tick(), self.held.has_unbegun() || self.may_hang()),
        };
        match cause.and_then(|cause| self.begin_recall(cause)) {
            Some(jobs) => Some(Question::Recall(jobs)),
            None if wants_status => self.watch.begin_query(self.held.given()).map(Question::Query),
            None => None,
        }
    }

    /// The stream has taken a part of the jobs in front of a question.
    pub(super) fn note_transfer(&mut self) {
        self.watch.note_transfer();
    }

    /// Returns the questions that a new stream has to repeat.
    pub(super) fn open_questions(&self) -> impl Iterator<Item = Question> + use<> {
        let recall = self.recall.map(|(jobs, _)| Question::Recall(jobs));
        recall.into_iter().chain(self.watch.open_query().map(Question::Query))
    }

    /// Whether the keys of a paused worker have to move if it stays away. It may hang in a job of another publisher.
    fn may_hang(&self) -> bool {
        self.health.is_paused && self.watch.has_limit()
    }

    /// Returns the cause of a recall, if one is due.
    fn tick(&mut self) -> Option<Recall> {
        self.watch.tick(self.held.has_unbegun() || self.health.is_paused, self.held.len() > 0);
        self.health.has_just_refused = false;
        while let Some((index, job)) = self.held.pop_if(|since| self.watch.is_overdue(since)) {
            self.overdue.push(index);
            self.repeat(job, &Undeliverable::TimedOut);
        }
        if self.watch.is_silent() {
            self.held.note_waiting(self.held.given());
        }
        if self.watch.is_silent() || !self.abilities.has_queries() {
            self.survey_if_waiting();
        }
        self.update();

        let given_at = self.held.first_unbegun_at();
        let wait = given_at.and_then(|given_at| self.watch.wait_since(given_at));
        self.worker.note_tick(wait.is_some());
        let needs_probe = given_at.is_some_and(|given_at| self.watch.needs_probe(given_at));
        if needs_probe || self.has_overdue_unbegun() {
            return Some(Recall::Forced);
        }
        self.find_recall(wait)
    }

    fn find_recall(&self, wait: Option<Wait>) -> Option<Recall> {
        let can_recall = self.abilities.has_recalls() && !self.health.is_paused;
        can_recall.then(|| self.worker.find_recall(self.held.unbegun(), wait)).flatten()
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
        let (jobs, has_unbegun) =
            (self.held.given(), self.held.has_unbegun() || self.has_overdue_unbegun());
        if !self.abilities.has_recalls() {
            // Only the time limit makes a recall due. It includes the wait at such a worker.
            self.held.note_begun(jobs, self.watch.now());
            return None;
        }

        // The pool takes back what it has assigned, and the link has not taken.
        self.health.is_paused = true;
        self.update();
        self.health.is_paused = has_unbegun;
        self.recall = has_unbegun.then_some((jobs, cause));
        if !self.abilities.has_queries() {
            self.held.note_begun(jobs, self.watch.now());
            self.watch.note_progress(0);
        }
        has_unbegun.then_some(jobs)
    }

    /// The worker has failed at a job. Another one gets it, if it has repeats left.
    fn repeat(&mut self, mut job: Job, reason: &Undeliverable) {
        if !job.avoids.contains(&self.worker.id) {
            job.avoids = [&job.avoids[..], &[self.worker.id]].concat().into();
        }
        // The same worker would refuse the job again, and a key selects that worker.
        let has_chance = matches!(reason, Undeliverable::TimedOut | Undeliverable::GivenBack)
            || job.tag.key.is_none() && self.worker.has_untried_worker(&job);
        if has_chance && job.repeats < self.topic.settings.policy.repeats_max {
            self.return_as_repeat(job);
        } else {
            self.give_up(job, reason);
        }
    }

    fn return_as_repeat(&mut self, mut job: Job) {
        job.repeats += 1;
        job.tag.moves = 0;
        self.returned.push(job);
    }

    fn return_unbegun(&mut self, mut job: Job) {
        if let Some((_, Recall::Move)) = self.recall {
            job.tag.moves = job.tag.moves.saturating_add(1);
        }
        // A worker that ends gives its jobs back without a request.
        self.health.is_paused = true;
        let is_abandoned = self.topic.is_service() && job.asker.is_none();
        if is_abandoned { self.finish(job) } else { self.returned.push(job) }
    }

    // ── what the worker says ───────────────────────────────────────────────────────────────────────────────

    pub(super) fn handle_request(&mut self, request: &Request) {
        match *request {
            Request::Acknowledged(jobs) => {
                self.overdue.retain(|index| *index >= jobs);
                if self.held.finish_below(jobs, &mut self.finished) {
                    self.refusals = 0;
                }
            }
            Request::Finished(index) => {
                self.release(index).into_iter().for_each(|it| self.finish(it));
            }
            Request::Rejected(index, ref cause) => match self.release(index) {
                Some(job) if is_recall(cause) => self.return_unbegun(job),
                Some(job) => {
                    self.refusals = self.refusals.saturating_add(1);
                    self.health.has_just_refused = true;
                    self.repeat(job, &Undeliverable::from_wire(cause));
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
            _ => {}
        }
    }

    fn handle_status(&mut self, status: Status) {
        if self.watch.handle_status(status) {
            self.held.note_begun(status.begun_below, self.watch.now());
            self.held.note_waiting(status.query);
            self.survey_if_waiting();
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
        let is_closed = |asker: &mut Asker| asker.is_closed();
        let held = self.held.iter_mut();
        held.filter_map(|(index, job)| job.asker.take_if(is_closed).map(|_| index)).collect()
    }

    /// Returns the indices of all requests of a server that are known to be abandoned.
    pub(super) fn abandoned(&self) -> impl Iterator<Item = u64> {
        self.held.iter().filter(|(_, job)| job.asker.is_none()).map(|(index, _)| index)
    }

    /// Tells the pool what has changed, so that the worker has credit again.
    pub(super) fn update(&mut self) {
        if !self.finished.is_empty() {
            self.watch.note_finished(self.finished.len());
        }
        self.watch.report(&mut self.health);
        self.health.running = self.held.count_running();
        self.health.waiting = self.held.waiting();
        self.health.overdue = self.overdue.len();
        self.health.hangs = self.health.overdue > 0 || self.watch.is_stuck();
        self.health.is_failing = self.refusals >= REFUSALS_MAX;
        let is_told = std::mem::replace(&mut self.told_health, self.health) == self.health;
        if !(is_told && self.finished.is_empty() && self.returned.is_empty()) {
            self.worker.update(self.health, &mut self.finished, std::mem::take(&mut self.returned));
        }
    }

    /// Removes the worker, for this reason. Returns how many jobs are given up with it.
    pub(super) fn end(&mut self, reason: Ended) -> u64 {
        self.has_ended = true;
        let (topic, worker, node) = (self.topic.clone(), self.worker.clone(), self.node.clone());
        // First this: the worker gets no further job, and no key moves twice.
        topic.change_workers(&worker.pool, || worker.end(reason));

        let repeats_max = if topic.is_service() { 0 } else { topic.settings.policy.repeats_max };
        let (repeated, lost): (Vec<_>, Vec<_>) =
            self.held.drain().partition(|job| job.repeats < repeats_max);
        repeated.into_iter().for_each(|job| self.return_as_repeat(job));

        let lost_count = lost.len();
        self.finished.extend(lost.iter().map(|job| job.tag));
        let error = AskError::Lost { node: node.clone(), reason };
        topic.give_up(lost, &node, &Undeliverable::Ended(reason), &error);
        self.health.is_paused = true;
        self.update();

        worker.leave(node, reason);
        (lost_count + topic.give_up_orphans(&worker.pool)) as u64
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if !self.has_ended {
            self.end(Ended::Down);
        }
    }
}
