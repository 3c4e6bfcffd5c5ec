//! Pools: workers that share the messages of a topic. The servers of a service are a pool, too.
//!
//! ```text
//!   group ──▶ Feeder ──┐                   ┌──▶ WorkerLink ══ link ══▶ Recalls ──▶ worker on another node
//!                      ├──▶ Pool: Schedule ┤
//!   Service::ask ──────┘                   └──▶ LocalWorker ─────────────────────▶ worker on this node
//! ```
//!
//! Each publisher's node has its own [`Pool`], so nodes need not agree on anything.
//!
//! # The path of a job
//!
//! | | file | function |
//! |---|---|---|
//! | `Publisher::send` broadcasts into the topic's group. | `topic/publisher/call` | `send`, `offer`, `fill` |
//! | The feeder copies a message from the pool's member of the group. | `feeder`, `work` | `feed`, `take_next` |
//! | The pool admits the job within its limits. | `intake` | `add` |
//! | The schedule assigns it to a worker, and wakes the task of that worker. | `schedule` | `assign` |
//! | That task takes the job, and keeps it until it is finished. | `handle`, `in_flight` | `poll_news`, `hold` |
//! | It sends the job over a [link](super::link), | `worker_link` | `push_jobs` |
//! | or hands a copy to a worker of this node. | `local_worker` | `run` |
//! | The worker's node decodes it into a lane of the worker. | `link/receive/arrivals` | `deliver`, `send_run` |
//! | The worker has handled it, by default when it asks for the next job. | | [`Progress`] |
//! | Its node turns that progress into an outcome, | `recalls`, `link/subscription/receipts` | `take_news` |
//! | and writes that to the link's stream. | `link/receive/stream` | `exchange` |
//! | The publisher's node reads the outcome. | `link/send`, `worker_link` | `hear`, `handle_data` |
//! | The job is finished or repeated, and the worker has credit again. | `in_flight` | `handle_request`, `update` |
//!
//! `WorkerLink` is the link's `Source`, and `Recalls` its `Reception`. A link's `Request` is anything that the worker's
//! node writes back, such as an outcome. It is not the request of a service.
//!
//! # Other files
//!
//! | file | content |
//! |---|---|
//! | `job`, `worker` | what passes; what the schedule knows of a worker |
//! | `lane_ages` | how long the messages have waited that a full pool has not admitted |
//! | `life` | a pool without a worker lingers, is absent, and is forgotten |
//! | `responder` | the requests that a server holds, and their answers |
//! | `pools` | the pools of one topic, and how a worker joins one |

mod feeder;
mod handle;
mod in_flight;
mod intake;
mod job;
mod lane_ages;
mod life;
mod local_worker;
mod pools;
mod recalls;
mod responder;
mod schedule;
mod work;
mod worker;
mod worker_link;

pub use job::AskError;
pub(super) use job::{Job, Responded, Response, Tag};
pub(super) use pools::{POOL_CAPACITY, Pools, worker_of};
pub(super) use work::{Messages, Work};

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, Instant};

use tokio::sync::{Notify, oneshot};

use crate::node::link::Pace;
use crate::node::tasks::wait_until;
use crate::node::time::now;
use crate::node::{Ended, NodeId, PoolStats, WorkerStats};
use crate::sync::{Mutex, unique_id};
use crate::{Address, Clock, Progress, Seq};
use lane_ages::LaneAges;
use schedule::Schedule;
use work::Requests;
use worker::{Duty, Profile, Worker};

/// The most jobs that a worker may hold.
pub(super) const PREFETCH_MAX: usize = 1 << 16;

pub(super) struct Pool {
    pub(super) name: String,
    pub(super) rules: Rules,
    /// This lock orders the changes of the workers. It comes before that of `state`.
    pub(super) inlets: Mutex<Inlets>,
    state: Mutex<State>,
    /// Tells of each change while the pool lingers.
    changed: Notify,
    created_at: Instant,
}

#[derive(Clone, Copy)]
pub(super) struct Rules {
    pub(super) work: &'static dyn Work,
    /// Whether a reply finishes a job, and not the worker's progress.
    pub(super) has_replies: bool,
    /// How many jobs may wait for a worker.
    pub(super) jobs: usize,
    /// With so many bytes of unfinished jobs, the pool takes no further one.
    pub(super) bytes: Option<usize>,
    /// A worker gets no further job while those that it has not begun have so many bytes.
    pub(super) unbegun_bytes_max: usize,
    /// Whether a full pool applies backpressure, or skips.
    pub(super) pace: Pace,
    /// How long the pool outlives its last worker, if at all.
    pub(super) linger: Option<Duration>,
    /// How often a job goes to another worker.
    pub(super) repeats_max: u32,
    pub(super) job_timeout: Option<Duration>,
}

impl Rules {
    /// Returns the rules for the servers of a service. A request runs at most once, and waits for no new server.
    pub(super) fn for_requests(self) -> Self {
        let unbegun_bytes_max = usize::MAX;
        Self {
            work: &Requests,
            has_replies: true,
            unbegun_bytes_max,
            linger: None,
            repeats_max: 0,
            ..self
        }
    }
}

/// How the messages of the topic's group reach the pool.
#[derive(Default)]
pub(super) struct Inlets {
    /// The pool's member of the group, until the pool is closed or forgotten.
    pub(super) member: Option<Address<()>>,
    /// That member, and former ones whose feeders may still run.
    pub(super) receivers: Vec<(Address<()>, Progress)>,
    /// Closes at the end of the last feeder. The next one begins then.
    pub(super) last_feeder: Option<oneshot::Receiver<()>>,
}

#[derive(Default)]
struct State {
    schedule: Schedule,
    feeders: usize,
    /// The feeder that waits for free space.
    feeder: Option<Waker>,
    /// The jobs that a full pool has yet to admit or to skip.
    unsorted: VecDeque<Job>,
    lane_ages: LaneAges,
    /// How many jobs are neither finished nor reported, and their bytes if there is a limit for them.
    open: u64,
    open_bytes: usize,
    /// The order of an unfinished job with a key that was admitted beyond the limit in bytes.
    keyed_excess: Option<u64>,
    flushes: Vec<Flush>,
    /// The last worker that has left, and why.
    last_end: Option<(NodeId, Ended)>,
    /// Set while the pool keeps its jobs for a worker that has yet to come.
    lingering: Option<Period>,
    /// Set while the pool has no worker after that time. Its drop ends the timer that would forget the pool.
    absence: Option<oneshot::Sender<()>>,
    /// The absent pool has had all jobs that were sent before its absence.
    has_earlier_jobs: bool,
    /// It has also given them up, so it misses each further job.
    misses_jobs: bool,
    /// The node leaves, or the engine is closed.
    is_closed: bool,
    /// Each worker has to end at once, for this reason.
    aborted: Option<Ended>,
}

/// Tells one time without an active worker from the next.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Period(u64);

/// Waits for the jobs with an order below `before`.
struct Flush {
    before: u64,
    open: u64,
    done: oneshot::Sender<()>,
}

/// Jobs that no worker is left for.
pub(super) struct Orphans {
    pub(super) jobs: Vec<Job>,
    /// The node of the last worker, and the reason of its end.
    pub(super) last_end: Option<(NodeId, Ended)>,
    /// The jobs were sent when the pool did not linger any more.
    pub(super) were_missed: bool,
}

impl Pool {
    pub(super) fn new(name: String, rules: Rules) -> Self {
        Self {
            name,
            rules,
            inlets: Mutex::default(),
            state: Mutex::default(),
            changed: Notify::new(),
            created_at: now(),
        }
    }

    /// Returns the time since the pool was created. It wraps after 49 days, so only differences count.
    fn age_ms(&self) -> u32 {
        now().saturating_duration_since(self.created_at).as_millis() as u32
    }

    /// Changes the state, and then wakes the tasks that the change concerns.
    fn change<R>(&self, change: impl FnOnce(&mut State) -> R) -> R {
        let mut state = self.state.lock();
        let lingers = state.lingering.is_some();
        let result = change(&mut state);
        if state.is_finished() {
            state.schedule.tell_all();
        }
        let mut wake_ups = std::mem::take(&mut state.schedule.wake_ups);
        if state.feeder.is_some() && self.is_relieved(&state) {
            wake_ups.add(state.feeder.take());
        }
        drop(state);
        if lingers {
            self.changed.notify_waiters();
        }
        result
    }

    // ── workers ────────────────────────────────────────────────────────────────────────────────────────────

    pub(super) fn count_active(&self) -> usize {
        self.state.lock().schedule.count_active()
    }

    /// Returns the ids of the workers.
    pub(super) fn workers(&self) -> Vec<u64> {
        self.state.lock().schedule.workers().iter().map(|worker| worker.id).collect()
    }

    pub(super) fn join(&self, id: u64, profile: Profile) {
        self.change(|state| {
            state.stop_lingering();
            state.absence = None;
            state.has_earlier_jobs = false;
            state.misses_jobs = false;
            let duty = state.aborted.map_or(Duty::Active, Duty::Ended);
            state.schedule.join(Worker::new(id, profile, duty));
        });
    }

    /// Takes no further requests. The workers finish what there is, or end at once for this `reason`.
    pub(super) fn close(&self, reason: Option<Ended>) {
        self.change(|state| {
            state.is_closed = true;
            if let Some(reason) = reason {
                state.aborted = Some(reason);
                state.stop_lingering();
                state.schedule.set_duty(|_| true, Duty::Ended(reason));
            }
        });
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().is_closed
    }

    /// Whether a new worker could get a job.
    pub(super) fn takes_workers(&self) -> bool {
        self.state.lock().takes_workers()
    }

    // ── the time without a worker ──────────────────────────────────────────────────────────────────────────

    /// Keeps the jobs for a new worker from now on, unless that is of no use.
    pub(super) fn begin_lingering(&self) -> Option<Period> {
        let mut state = self.state.lock();
        state.lingering = state.takes_workers().then(|| Period(unique_id()));
        state.lingering
    }

    pub(super) fn lingering(&self) -> Option<Period> {
        self.state.lock().lingering
    }

    /// Makes a pool absent that has no worker, and does not linger. The result is ready when that ends.
    pub(super) fn begin_absence(&self) -> Option<oneshot::Receiver<()>> {
        let mut state = self.state.lock();
        if state.absence.is_some()
            || state.lingering.is_some()
            || !state.schedule.workers().is_empty()
        {
            return None;
        }
        let (absence, ended) = oneshot::channel();
        state.absence = Some(absence);
        Some(ended)
    }

    /// An absent pool has had all jobs that were sent before. It misses those that follow its present orphans.
    pub(super) fn note_earlier_jobs(&self) {
        let mut state = self.state.lock();
        state.has_earlier_jobs = state.absence.is_some();
    }

    pub(super) fn has_empty_lanes(&self) -> bool {
        let receivers = self.inlets.lock().receivers.clone();
        receivers.iter().all(|(address, _)| address.backlog().is_received())
    }

    pub(super) fn is_absent(&self) -> bool {
        self.state.lock().absence.is_some()
    }

    /// The draining workers get only the jobs that the pool has by now.
    pub(super) fn limit_drain(&self, period: Period) {
        self.change_within(period, |state| {
            state.schedule.drain_limit = Some(state.schedule.added());
        });
    }

    pub(super) fn end_lingering(&self, period: Period) {
        self.change_within(period, State::stop_lingering);
    }

    fn change_within(&self, period: Period, change: fn(&mut State)) {
        self.change(|state| {
            if state.lingering == Some(period) {
                change(state);
                state.schedule.assign();
            }
        });
    }

    /// Waits until a pool that lingers has no worker at all.
    pub(super) async fn emptied(&self) {
        wait_until(&self.changed, || self.state.lock().schedule.workers().is_empty()).await;
    }

    /// Waits until the pool has a new worker, or needs none any more.
    pub(super) async fn period_ended(&self, period: Period) {
        let has_ended = |state: &State| state.lingering != Some(period) || state.is_finished();
        wait_until(&self.changed, || has_ended(&self.state.lock())).await;
    }

    /// Takes the jobs of a pool that has ended. The caller reports them, and [settles](Self::settle) them.
    pub(super) fn take_orphans(&self) -> Option<Orphans> {
        let state = &mut *self.state.lock();
        let jobs =
            if state.lingering.is_none() { state.schedule.take_orphans() } else { return None };
        let were_missed = std::mem::replace(&mut state.misses_jobs, state.has_earlier_jobs);
        (!jobs.is_empty()).then(|| Orphans { jobs, last_end: state.last_end.clone(), were_missed })
    }

    /// These orphans are reported.
    pub(super) fn settle(&self, tags: &[Tag]) {
        self.change(|state| state.settle(tags));
    }

    // ── jobs ───────────────────────────────────────────────────────────────────────────────────────────────

    pub(super) fn add_feeder(&self) {
        self.state.lock().feeders += 1;
    }

    pub(super) fn remove_feeder(&self) {
        self.change(|state| {
            state.feeders -= 1;
            state.schedule.tell_all();
        });
    }

    /// Nothing waits for an answer any more. Ends the request, and returns true, if no server has taken it.
    pub(super) fn abandon(&self, tag: Tag) -> bool {
        let job = self.change(|state| {
            let job = state.schedule.withdraw(tag);
            match job {
                Some(_) => state.settle(&[tag]),
                None => state.schedule.tell_all(),
            }
            state.schedule.assign();
            job
        });
        let Some(asker) = job.and_then(|job| job.asker) else { return false };
        // The ask may have gone.
        drop(asker.send(Err(AskError::Timeout { may_have_run: false })));
        true
    }

    /// Waits until the messages that were sent to the pool by now are finished or reported.
    pub(super) fn flush(self: Arc<Self>, clock: Clock) -> impl Future<Output = ()> {
        let fed = self.fed(clock);
        async move {
            fed.await;
            let (done, wait) = oneshot::channel();
            self.state.lock().add_flush(done);
            wait.await.ok();
        }
    }

    /// Waits until the pool has the messages that were sent to it by now.
    pub(super) fn fed(&self, clock: Clock) -> impl Future<Output = ()> + use<> {
        let receivers = self.inlets.lock().receivers.clone();
        let backlogs: Vec<_> = receivers.iter().map(|(address, _)| address.backlog()).collect();
        async move {
            for ((address, progress), backlog) in receivers.iter().zip(backlogs) {
                loop {
                    let (now, is_received) = (clock.now(), backlog.is_received());
                    progress.reached(address.assign_sent()).await.ok();
                    if is_received || address.has_left() {
                        break;
                    }
                    // In an engine that only its program drives, messages may have no numbers yet.
                    if !backlog.is_received()
                        && clock.reached(Seq::new(now.get() + 1)).await.is_err()
                    {
                        break;
                    }
                }
            }
        }
    }

    pub(super) fn stats(&self) -> PoolStats {
        let in_lanes: u64 = self.inlets.lock().receivers.iter().map(|(it, _)| it.unread()).sum();
        let State { schedule, unsorted, lane_ages, .. } = &*self.state.lock();

        // A link takes its assigned jobs at once, unless jobs wait at its worker.
        let behind = || schedule.workers().iter().filter(|worker| worker.health.waiting.jobs > 0);
        let here =
            || schedule.waiting_jobs().chain(unsorted).chain(behind().flat_map(|it| &it.assigned));
        let at_workers: usize = behind().map(|worker| worker.health.waiting.jobs).sum();

        let now_ms = self.age_ms();
        let added_at_ms = here()
            .map(|job| job.added_at_ms)
            .chain(behind().map(|worker| worker.health.waiting.added_at_ms))
            .chain((in_lanes > 0).then(|| lane_ages.oldest_ms().unwrap_or(now_ms)));
        let oldest_ms = added_at_ms.map(|ms| now_ms.wrapping_sub(ms)).max();

        let stats_of = |worker: &Worker| WorkerStats {
            node: worker.profile.node.clone(),
            id: worker.profile.name.clone(),
            held: worker.load() as u64,
        };
        PoolStats {
            name: self.name.clone(),
            waiting: in_lanes + (here().count() + at_workers) as u64,
            // Rounded up, so that 0 says that no job waits.
            oldest: Duration::from_millis(oldest_ms.map_or(0, |ms| u64::from(ms) + 1)),
            workers: schedule.workers().iter().map(stats_of).collect(),
        }
    }
}

impl State {
    fn add(&mut self, job: Job) -> Tag {
        self.count_open(&job);
        self.schedule.add(job)
    }

    fn count_open(&mut self, job: &Job) {
        self.open += 1;
        self.open_bytes += job.tag.bytes as usize;
    }

    fn settle(&mut self, tags: &[Tag]) {
        self.open -= tags.len() as u64;
        self.open_bytes -= tags.iter().map(|tag| tag.bytes as usize).sum::<usize>();
        self.keyed_excess.take_if(|order| tags.iter().any(|tag| tag.order == *order));
        // The drop of a flush ends its wait.
        self.flushes.retain_mut(|flush| {
            flush.open -= tags.iter().filter(|tag| tag.order < flush.before).count() as u64;
            flush.open > 0
        });
    }

    /// Drops `done` when the jobs that the pool has now are finished or reported.
    fn add_flush(&mut self, done: oneshot::Sender<()>) {
        self.flushes.retain(|flush| !flush.done.is_closed());
        if self.open > 0 {
            self.flushes.push(Flush { before: self.schedule.added(), open: self.open, done });
        }
    }

    fn stop_lingering(&mut self) {
        self.lingering = None;
        self.schedule.drain_limit = None;
    }

    /// Whether the pool has no job, and will never have one.
    fn is_finished(&self) -> bool {
        self.is_closed && self.feeders == 0 && self.open == 0
    }

    /// Whether a draining worker may have to take further jobs. `has_jobs` says whether any wait for it.
    fn needs_draining_worker(&self, has_jobs: impl FnOnce(&Schedule) -> bool) -> bool {
        let expects_more = self.feeders > 0 && self.schedule.drain_limit.is_none();
        self.schedule.count_active() == 0 && (expects_more || has_jobs(&self.schedule))
    }

    fn takes_workers(&self) -> bool {
        self.aborted.is_none() && !self.is_finished()
    }
}
