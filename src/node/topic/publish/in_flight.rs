//! `InFlight`: the jobs that one worker was given, and has not finished. It owns them, and the worker's place in its
//! pool.
//!
//! **Recall.** Only the worker's node knows which jobs have begun. On request it withdraws the others, and says which.
//! The worker is *paused* from the request until its receiver asks for the next job. So a job that is still in flight
//! after a recall has begun, and its time limit counts from there.
//!
//! The drop removes the worker. So a task that returns early, panics or is cancelled gives back what is unfinished: a
//! job goes to another worker or is undelivered, and a request ends with an error.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use tokio::time::{Sleep, sleep};

use super::feeder::join_group;
use crate::Address;
use crate::engine::Selectable;
use crate::node::identity::NodeId;
use crate::node::link::Request;
use crate::node::reason::Ended;
use crate::node::time::now;
use crate::node::topic::loss::{Undeliverable, is_recall};
use crate::node::topic::pool::{
    AskError, Asker, Health, Job, Profile, Responded, Response, Tag, WorkerHandle,
};
use crate::node::topic::reports::{Reporter, discard};
use crate::node::topic::state::TopicState;

/// How many jobs a link takes at once.
const JOBS: usize = 1024;
/// How often the jobs in flight are reviewed. A job that has waited for a whole tick can go to a freer worker.
const TICK: Duration = Duration::from_millis(100);
/// A worker counts as failing after so many refusals in a row.
const REFUSALS_MAX: u32 = 2;
/// A recall finds out whether a job has begun after one or two such parts of its time limit.
const PROBES_PER_LIMIT: u32 = 8;

pub(in crate::node::topic) struct InFlight {
    topic: Arc<TopicState>,
    /// Keeps the receivers of what is undelivered open until the last report.
    _reporter: Reporter,
    pub(in crate::node::topic) worker: WorkerHandle,
    /// The worker's node, and whether its release knows recalls.
    node: NodeId,
    can_recall: bool,
    /// Names the worker among the topic's subscribers. Its receiver has gone, so it refuses senders.
    name: Address<()>,

    held: VecDeque<Held>,
    held_bytes: usize,
    given: u64,
    /// The indices of the jobs that the worker still runs after their time limit.
    overdue: Vec<u64>,
    /// The last recall was for the jobs below this index.
    recalled_below: u64,
    /// When the jobs below an index are overdue.
    deadlines: VecDeque<(u64, Instant)>,
    /// When the worker hangs if it is still paused. The job that keeps it busy may be of another publisher.
    pause_limit: Option<Instant>,
    /// The jobs below this index were given by this time.
    given_by: Option<(u64, Instant)>,
    timer: Option<Pin<Box<Sleep>>>,
    given_at_tick: u64,
    refusals: u32,

    /// What the pool has yet to be told.
    health: Health,
    told_health: Health,
    finished: Vec<Tag>,
    returned: Vec<Job>,
    has_ended: bool,
}

struct Held {
    /// How many jobs the worker was given before.
    index: u64,
    /// The job's size on the link.
    bytes: usize,
    job: Job,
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
        can_recall: bool,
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
            can_recall,
            name,
            held: VecDeque::new(),
            held_bytes: 0,
            given: 0,
            overdue: Vec::new(),
            recalled_below: 0,
            deadlines: VecDeque::new(),
            pause_limit: None,
            given_by: None,
            timer: None,
            given_at_tick: 0,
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
        self.given
    }

    pub(super) fn unfinished(&self) -> u64 {
        self.held.len() as u64
    }

    pub(super) fn unfinished_bytes(&self) -> usize {
        self.held_bytes
    }

    /// Waits for news. If the worker `can_take` jobs, these are moved to `jobs`. The caller [holds](Self::hold) or
    /// [gives up](Self::give_up) each of them, and then calls [`review`](Self::review). Cancel safe.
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
        let is_watched =
            !self.held.is_empty() || self.health.has_just_refused || self.pause_limit.is_some();
        if self.timer.is_none() && is_watched {
            self.timer = Some(Box::pin(sleep(TICK)));
        }
        self.timer.take_if(|timer| timer.as_mut().poll(cx).is_ready()).is_some()
    }

    /// The worker is given this job next.
    pub(super) fn hold(&mut self, job: Job, bytes: usize) {
        self.held.push_back(Held { index: self.given, bytes, job });
        self.held_bytes += bytes;
        self.given += 1;
    }

    /// No worker gets this job.
    pub(super) fn give_up(&mut self, job: Job, reason: &Undeliverable) {
        self.finished.push(job.tag);
        self.topic.give_up(vec![job], &self.node, reason, &AskError::Undeliverable(reason.clone()));
    }

    // ── recalls and time limits ────────────────────────────────────────────────────────────────────────────

    /// Repeats the overdue jobs, and decides on a recall. Returns its number if the worker has to be asked for one.
    pub(super) fn review(&mut self, news: News) -> Option<u64> {
        if news == News::Jobs {
            return None;
        }
        let (mut have_waited, mut needs_probe) = (false, false);
        if news == News::Tick {
            self.repeat_overdue();
            self.health.has_just_refused = false;
            let first = self.since_recall().next().map(|held| held.index);
            have_waited = first.is_none_or(|first| first < self.given_at_tick);
            needs_probe = first.is_some_and(|first| self.needs_probe(first));
            self.given_at_tick = self.given;
        }

        let jobs = || self.since_recall().map(|held| &held.job);
        let is_due = !self.health.is_paused
            && (needs_probe || self.can_recall && self.worker.should_recall(jobs(), have_waited));
        if is_due { self.begin_recall() } else { None }
    }

    /// Returns the jobs that may not have begun.
    fn since_recall(&self) -> impl Iterator<Item = &Held> {
        self.held.range(self.held.partition_point(|held| held.index < self.recalled_below)..)
    }

    /// Whether a job has been in flight for so long that it may reach its time limit.
    fn needs_probe(&mut self, first: u64) -> bool {
        let Some(limit) = self.topic.settings.policy.job_timeout else { return false };
        self.given_by.take_if(|(below, _)| *below <= first);
        let (_, since) = *self.given_by.get_or_insert_with(|| (self.given, now()));
        now() - since >= limit / PROBES_PER_LIMIT
    }

    fn begin_recall(&mut self) -> Option<u64> {
        // The pool takes back what it has assigned, and the link has not taken.
        self.health.is_paused = true;
        self.update();

        let has_new = self.since_recall().next().is_some();
        self.health.is_paused = has_new && self.can_recall;
        self.recalled_below = self.given;
        let limit = self.topic.settings.policy.job_timeout.filter(|_| has_new);
        let due = limit.and_then(|limit| now().checked_add(limit));
        self.deadlines.extend(due.map(|due| (self.given, due)));
        self.pause_limit = due.filter(|_| self.health.is_paused);
        self.open_recall()
    }

    /// Returns the number of the recall after which the worker is not ready yet.
    pub(super) fn open_recall(&self) -> Option<u64> {
        self.health.is_paused.then_some(self.recalled_below)
    }

    fn repeat_overdue(&mut self) {
        while let Some(&Held { index, .. }) = self.held.front() {
            while self.deadlines.pop_front_if(|(below, _)| *below <= index).is_some() {}
            if self.deadlines.front().is_none_or(|(_, due)| now() < *due) {
                break;
            }
            let job = self.release(index).expect("it is the first");
            self.overdue.push(index);
            self.repeat(job, &Undeliverable::TimedOut);
        }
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
        self.returned.push(job);
    }

    fn return_unbegun(&mut self, job: Job) {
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
                while let Some(held) = self.held.pop_front_if(|held| held.index < jobs) {
                    self.held_bytes -= held.bytes;
                    self.finish(held.job);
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
            Request::Ready(recall) if recall == self.recalled_below => {
                self.health.is_paused = false;
                self.pause_limit = None;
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

    #[inline(always)]
    fn finish(&mut self, job: Job) {
        self.refusals = 0;
        self.finished.push(job.tag);
        discard(job.message);
    }

    fn release(&mut self, index: u64) -> Option<Job> {
        self.overdue.retain(|overdue| *overdue != index);
        let position = self.held.binary_search_by_key(&index, |held| held.index).ok()?;
        let Held { bytes, job, .. } = self.held.remove(position)?;
        self.held_bytes -= bytes;
        Some(job)
    }

    /// Returns the indices of the requests that were abandoned since the last call.
    pub(super) fn find_abandoned(&mut self) -> Vec<u64> {
        let is_closed = |asker: &mut Asker| asker.is_closed();
        let held = self.held.iter_mut();
        held.filter_map(|held| held.job.asker.take_if(is_closed).map(|_| held.index)).collect()
    }

    /// Returns the indices of all requests of a server that are known to be abandoned.
    pub(super) fn abandoned(&self) -> impl Iterator<Item = u64> {
        self.held.iter().filter(|held| held.job.asker.is_none()).map(|held| held.index)
    }

    /// Tells the pool what has changed, so that the worker has credit again.
    pub(super) fn update(&mut self) {
        self.health.overdue = self.overdue.len();
        self.health.hangs =
            self.health.overdue > 0 || self.pause_limit.is_some_and(|limit| limit <= now());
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
        let unfinished = self.held.drain(..).map(|held| held.job);
        let (repeated, lost): (Vec<_>, Vec<_>) =
            unfinished.partition(|job| job.repeats < repeats_max);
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
