//! `Pool`: the workers of one name, and the jobs of this node for them. The servers of a service are a pool, too.
//!
//! ```text
//!   group ──▶ feeder ──┐                   ┌──▶ seat ══ link ═▶ worker on another node
//!                      ├──▶ Pool: Schedule ┤
//!   Service::ask ──────┘                   └──▶ seat ─────────▶ worker on this node
//! ```
//!
//! Each publisher's node has its own pool, so nodes need not agree on anything. `job` has what passes, and `schedule`
//! decides. The pool puts the schedule behind a lock. Feeders and seats are tasks: see `publish`.

mod job;
mod schedule;

pub use job::AskError;
pub(super) use job::{AnyFormat, Asker, Job, Responded, Response, Tag};
pub(super) use schedule::Rank;

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::node::identity::NodeId;
use crate::node::reason::Ended;
use crate::{Address, Clock, Progress, Seq};
use schedule::{Duty, Schedule, move_jobs};

/// The most jobs that a worker may hold.
pub(super) const PREFETCH_MAX: usize = 1 << 16;

pub(super) struct Pool<T> {
    /// How many jobs may wait for a worker.
    pub(super) capacity: usize,
    /// This lock orders the changes of the workers. It comes before that of `state`.
    pub(super) inlets: Mutex<Inlets<T>>,
    state: Mutex<State<T>>,
}

/// How the messages of the topic's group reach the pool.
pub(super) struct Inlets<T> {
    /// The pool's member of the group, while a worker is active.
    pub(super) member: Option<Address<T>>,
    /// That member, and former ones whose feeders may still run.
    pub(super) receivers: Vec<(Address<T>, Progress)>,
    /// Closes at the end of the last feeder. The next one begins then.
    pub(super) last_feeder: Option<oneshot::Receiver<()>>,
}

struct State<T> {
    schedule: Schedule<T>,
    feeders: usize,
    /// The feeder that waits for free space.
    feeder: Option<Waker>,
    /// How many jobs are neither finished nor reported.
    open: u64,
    flushes: Vec<Flush>,
    /// The last worker that has left, and why.
    last_end: Option<(NodeId, Ended)>,
    /// The node has left, or the engine is closed.
    is_closed: bool,
}

/// Waits for the jobs with an order below `before`.
struct Flush {
    before: u64,
    open: u64,
    done: oneshot::Sender<()>,
}

/// Names a worker of a pool.
pub(super) struct Post<T> {
    pub(super) pool: Arc<Pool<T>>,
    pub(super) worker: u64,
}

/// What a seat finds when it looks at the pool.
pub(super) struct News {
    /// Something other than the worker's jobs has changed. An ask may be abandoned.
    pub(super) has_changed: bool,
    pub(super) is_closed: bool,
}

/// Jobs that no worker is left for, with the node of the last one, and the reason of its end.
pub(super) type Orphans<T> = Option<(Vec<Job<T>>, NodeId, Ended)>;

impl<T> Pool<T> {
    pub(super) fn new(capacity: usize) -> Self {
        let inlets = Inlets { member: None, receivers: Vec::new(), last_feeder: None };
        let state = State {
            schedule: Schedule::new(),
            feeders: 0,
            feeder: None,
            open: 0,
            flushes: Vec::new(),
            last_end: None,
            is_closed: false,
        };
        Self { capacity, inlets: Mutex::new(inlets), state: Mutex::new(state) }
    }

    /// Changes the state, and then wakes the tasks that the change concerns.
    fn change<R>(&self, change: impl FnOnce(&mut State<T>) -> R) -> R {
        let mut state = self.state.lock();
        let result = change(&mut state);
        let mut wake_ups = std::mem::take(&mut state.schedule.wake_ups);
        if state.schedule.waiting() <= self.capacity / 2 {
            wake_ups.add(state.feeder.take());
        }
        drop(state);
        result
    }

    pub(super) fn count_active(&self) -> usize {
        self.state.lock().schedule.count_active()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().is_closed
    }

    /// Returns the ids of the workers.
    pub(super) fn workers(&self) -> Vec<u64> {
        self.state.lock().schedule.workers().map(|worker| worker.id).collect()
    }

    pub(super) fn join(&self, worker: u64, rank: Rank, prefetch: usize) {
        self.change(|state| {
            let duty = if state.is_closed { Duty::Draining } else { Duty::Active };
            state.schedule.join(worker, rank, prefetch.clamp(1, PREFETCH_MAX), duty);
        });
    }

    /// Takes no further requests and workers. The workers finish what there is, or end for this `reason`.
    pub(super) fn close(&self, reason: Option<Ended>) {
        self.change(|state| {
            state.is_closed = true;
            state.schedule.set_duty(|_| true, reason.map_or(Duty::Draining, Duty::Ended));
        });
    }

    pub(super) fn add_feeder(&self) {
        self.state.lock().feeders += 1;
    }

    pub(super) fn remove_feeder(&self) {
        self.change(|state| {
            state.feeders -= 1;
            state.schedule.tell_all();
        });
    }

    /// Returns how many further jobs may wait.
    pub(super) fn free_space(&self) -> usize {
        self.capacity.saturating_sub(self.state.lock().schedule.waiting())
    }

    /// Waits until at most half of the capacity is in use.
    pub(super) fn half_free(&self) -> impl Future<Output = ()> {
        poll_fn(|cx| {
            let mut state = self.state.lock();
            if state.schedule.waiting() <= self.capacity / 2 {
                return Poll::Ready(());
            }
            state.feeder = Some(cx.waker().clone());
            Poll::Pending
        })
    }

    /// Takes all `jobs`. The caller reports the orphans, and [settles](Self::settle) them.
    pub(super) fn add(&self, jobs: &mut Vec<Job<T>>) -> Orphans<T> {
        self.change(|state| {
            state.open += jobs.len() as u64;
            state.schedule.add_all(jobs);
            state.schedule.assign();
            state.take_orphans()
        })
    }

    /// Takes the `jobs` that would wait behind less than half of the capacity. So a stuck worker costs only its own.
    pub(super) fn add_some(&self, jobs: &mut Vec<Job<T>>) -> Orphans<T> {
        self.change(|state| {
            for job in std::mem::take(jobs) {
                if state.schedule.ahead_of(job.tag) < self.capacity.div_ceil(2) {
                    state.open += 1;
                    state.schedule.add(job);
                    state.schedule.assign();
                } else {
                    jobs.push(job);
                }
            }
            state.take_orphans()
        })
    }

    /// Takes a request, if a server is active and there is space. Otherwise it stays in `job`.
    pub(super) fn ask(&self, job: &mut Option<Job<T>>) -> Result<Tag, AskError> {
        self.change(|state| {
            if state.is_closed {
                return Err(AskError::Left);
            }
            if state.schedule.count_active() == 0 {
                return Err(AskError::NoServer);
            }
            let job = job.take_if(|job| state.schedule.ahead_of(job.tag) < self.capacity);
            let tag = state.schedule.add(job.ok_or(AskError::Busy)?);
            state.open += 1;
            state.schedule.assign();
            Ok(tag)
        })
    }

    /// Nothing waits for an answer any more. Returns the request if no server has taken it.
    pub(super) fn abandon(&self, tag: Tag) -> Option<Job<T>> {
        self.change(|state| {
            let job = state.schedule.withdraw(tag);
            match job {
                Some(_) => state.settle(&[tag]),
                None => state.schedule.tell_all(),
            }
            state.schedule.assign();
            job
        })
    }

    /// These orphans are reported.
    pub(super) fn settle(&self, tags: &[Tag]) {
        self.state.lock().settle(tags);
    }

    /// Waits until the jobs that the pool has now are finished or reported.
    fn flushed(&self) -> impl Future<Output = ()> + use<T> {
        let (done, wait) = oneshot::channel();
        let state = &mut *self.state.lock();
        state.flushes.retain(|flush| !flush.done.is_closed());
        if state.open > 0 {
            state.flushes.push(Flush { before: state.schedule.added(), open: state.open, done });
        }
        async { drop(wait.await) }
    }
}

impl<T: Send + Sync + 'static> Pool<T> {
    /// Waits until the messages that were sent to the pool by now are finished or reported.
    pub(super) fn flush(self: Arc<Self>, clock: Clock) -> impl Future<Output = ()> {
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
            self.flushed().await;
        }
    }
}

impl<T> State<T> {
    fn settle(&mut self, tags: &[Tag]) {
        self.open -= tags.len() as u64;
        // The drop of a flush ends its wait.
        self.flushes.retain_mut(|flush| {
            flush.open -= tags.iter().filter(|tag| tag.order < flush.before).count() as u64;
            flush.open > 0
        });
    }

    fn take_orphans(&mut self) -> Orphans<T> {
        let jobs = Some(self.schedule.take_orphans()).filter(|jobs| !jobs.is_empty())?;
        let (node, reason) = self.last_end.clone().expect("a pool has a worker before it has jobs");
        Some((jobs, node, reason))
    }
}

impl<T> Post<T> {
    /// The worker finishes what it has. It gets further jobs only if no other worker is active.
    pub(super) fn drain(&self) {
        self.set_duty(Duty::Draining);
    }

    /// The worker's seat has to end at once.
    pub(super) fn end(&self, reason: Ended) {
        self.set_duty(Duty::Ended(reason));
    }

    fn set_duty(&self, duty: Duty) {
        self.pool.change(|state| state.schedule.set_duty(|id| id == self.worker, duty));
    }

    /// Returns how many jobs the worker holds, if it is active.
    pub(super) fn held_if_active(&self) -> Option<u64> {
        let mut state = self.pool.state.lock();
        let worker = state.schedule.worker(self.worker)?;
        (worker.duty == Duty::Active).then_some(worker.held as u64)
    }

    /// Moves at most `max` assigned jobs to `jobs`. Is ready if there were some, or if something else has changed.
    /// The error says that the seat has to end.
    pub(super) fn poll_news(
        &self,
        cx: &Context<'_>,
        max: usize,
        jobs: &mut VecDeque<Job<T>>,
    ) -> Poll<Result<News, Ended>> {
        let state = &mut *self.pool.state.lock();
        let worker = state.schedule.worker(self.worker).expect("only its seat removes a worker");
        if let Duty::Ended(reason) = worker.duty {
            return Poll::Ready(Err(reason));
        }
        let has_changed = std::mem::take(&mut worker.has_news);
        if !has_changed && (max == 0 || worker.assigned.is_empty()) {
            worker.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        move_jobs(&mut worker.assigned, max, jobs);
        Poll::Ready(Ok(News { has_changed, is_closed: state.is_closed }))
    }

    /// These jobs of the worker are finished, or reported.
    pub(super) fn finish(&self, tags: &[Tag]) {
        self.pool.change(|state| {
            state.schedule.finish(self.worker, tags);
            state.settle(tags);
            state.schedule.assign();
        });
    }

    /// Whether the worker drains, holds no job, and is not needed for the rest.
    pub(super) fn is_through(&self) -> bool {
        let state = &mut *self.pool.state.lock();
        let is_needed = state.schedule.count_active() == 0
            && (state.feeders > 0 || state.schedule.waiting() > 0);
        let worker = state.schedule.worker(self.worker);
        !is_needed && worker.is_none_or(|worker| worker.duty == Duty::Draining && worker.held == 0)
    }

    /// Removes the worker, which was on this node. Other workers get the `returned` jobs.
    pub(super) fn leave(&self, node: NodeId, reason: Ended, returned: Vec<Job<T>>) -> Orphans<T> {
        self.pool.change(|state| {
            state.last_end = Some((node, reason));
            state.schedule.remove(self.worker, returned);
            state.take_orphans()
        })
    }
}

impl<T> Clone for Post<T> {
    fn clone(&self) -> Self {
        Self { pool: self.pool.clone(), worker: self.worker }
    }
}
