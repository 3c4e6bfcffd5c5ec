//! `Schedule`: which worker gets which job, and when. A state machine without I/O.
//!
//! ```text
//!   add ──▶ waiting ──a worker has credit──▶ assigned ──take──▶ with the worker's seat ──▶ finish
//!              ▲                                                         │
//!              └──────────────────── remove: the worker is lost ◀────────┘
//! ```
//!
//! - A worker has *credit* while it holds fewer jobs than its prefetch.
//! - A job without a key goes to the worker that holds the fewest.
//! - A job with a key goes to the key's *owner*: the worker with the greatest weight for it, as in a group.
//! - All unfinished jobs of a key are with one worker, its *holder*. If the owner is another one, the next jobs of the
//!   key are parked until the holder has finished. So a key stays in order when its owner changes.
//! - A worker holds one repeated job at a time. A job that ends each of its workers then uses up only its own repeats.

use std::collections::VecDeque;
use std::collections::hash_map::{Entry, HashMap};
use std::task::Waker;

use super::job::{Job, Tag};
use crate::engine::key_hash::mix;
use crate::node::reason::Ended;
use crate::sync::WakeUps;

/// A worker gets at most one of so many portions of its even share of the waiting jobs at once.
const PORTIONS: usize = 4;

/// Decides over a worker's keys. Of two workers with one id, that of the later process gets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::node::topic) struct Rank {
    pub(in crate::node::topic) share: u64,
    pub(in crate::node::topic) life: u64,
    pub(in crate::node::topic) subscription: u64,
}

/// In the order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    Active,
    /// The worker gets further jobs only if no worker is active.
    Draining,
    /// The worker has to end at once.
    Ended(Ended),
}

pub(super) struct Worker<T> {
    pub(super) id: u64,
    pub(super) duty: Duty,
    rank: Rank,
    prefetch: usize,
    /// How many jobs are assigned or taken, and not finished.
    pub(super) held: usize,
    holds_repeated: bool,
    pub(super) assigned: VecDeque<Job<T>>,
    /// The jobs whose keys it owns, until it has credit.
    keyed: VecDeque<Job<T>>,
    /// Something other than its assigned jobs has changed since its seat last looked.
    pub(super) has_news: bool,
    pub(super) waker: Option<Waker>,
}

impl<T> Worker<T> {
    fn has_credit_for(&self, tag: Tag) -> bool {
        self.held < self.prefetch && !(tag.is_repeated && self.holds_repeated)
    }
}

struct Holder<T> {
    worker: u64,
    /// How many jobs of the key it holds.
    jobs: usize,
    parked: Vec<Job<T>>,
}

pub(super) struct Schedule<T> {
    workers: Vec<Worker<T>>,
    /// The jobs without a key. Without workers, all jobs.
    unkeyed: VecDeque<Job<T>>,
    holders: HashMap<u64, Holder<T>>,
    /// How many jobs are not assigned.
    waiting: usize,
    added: u64,
    /// The worker from which the search for a free one begins.
    turn: usize,
    /// The owner of the schedule takes these, and drops them outside its lock.
    pub(super) wake_ups: WakeUps,
}

impl<T> Schedule<T> {
    pub(super) fn new() -> Self {
        Self {
            workers: Vec::new(),
            unkeyed: VecDeque::new(),
            holders: HashMap::new(),
            waiting: 0,
            added: 0,
            turn: 0,
            wake_ups: WakeUps::default(),
        }
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting
    }

    /// How many jobs there have been.
    pub(super) fn added(&self) -> u64 {
        self.added
    }

    pub(super) fn workers(&self) -> impl Iterator<Item = &Worker<T>> {
        self.workers.iter()
    }

    pub(super) fn worker(&mut self, id: u64) -> Option<&mut Worker<T>> {
        self.workers.iter_mut().find(|worker| worker.id == id)
    }

    pub(super) fn count_active(&self) -> usize {
        self.workers.iter().filter(|worker| worker.duty == Duty::Active).count()
    }

    pub(super) fn join(&mut self, id: u64, rank: Rank, prefetch: usize, duty: Duty) {
        self.workers.push(Worker {
            id,
            duty,
            rank,
            prefetch,
            held: 0,
            holds_repeated: false,
            assigned: VecDeque::new(),
            keyed: VecDeque::new(),
            has_news: false,
            waker: None,
        });
        self.reroute(Vec::new());
    }

    /// Moves the chosen workers on to a later duty, all at once.
    pub(super) fn set_duty(&mut self, is_chosen: impl Fn(u64) -> bool, duty: Duty) {
        let may_change = |worker: &&mut Worker<T>| !matches!(worker.duty, Duty::Ended(_));
        for worker in self.workers.iter_mut().filter(may_change) {
            if is_chosen(worker.id) {
                worker.duty = duty;
            }
        }
        self.reroute(Vec::new());
    }

    /// Removes a worker. Other workers get the jobs that it had not taken, and the `returned` ones.
    pub(super) fn remove(&mut self, id: u64, mut returned: Vec<Job<T>>) {
        returned.iter_mut().for_each(|job| job.tag.is_repeated = true);
        for worker in self.workers.extract_if(.., |worker| worker.id == id) {
            returned.extend(worker.assigned.into_iter().chain(worker.keyed));
        }
        let released = self.holders.extract_if(|_, holder| holder.worker == id);
        returned.extend(released.flat_map(|(_, holder)| holder.parked));
        self.reroute(returned);
    }

    /// Takes all jobs if there is no worker.
    pub(super) fn take_orphans(&mut self) -> Vec<Job<T>> {
        if !self.workers.is_empty() {
            return Vec::new();
        }
        self.waiting = 0;
        std::mem::take(&mut self.unkeyed).into()
    }

    /// Adds a job. [`assign`](Self::assign) has to follow.
    pub(super) fn add(&mut self, mut job: Job<T>) -> Tag {
        job.tag.order = self.added;
        self.added += 1;
        self.waiting += 1;
        let tag = job.tag;
        self.queue_for(tag).push_back(job);
        tag
    }

    /// Returns how many jobs a new one with this tag would wait behind.
    pub(super) fn ahead_of(&mut self, tag: Tag) -> usize {
        let holder = tag.key.and_then(|key| self.holders.get(&key));
        holder.map_or(0, |holder| holder.parked.len()) + self.queue_for(tag).len()
    }

    /// Takes all `jobs`. [`assign`](Self::assign) has to follow.
    pub(super) fn add_all(&mut self, jobs: &mut Vec<Job<T>>) {
        if jobs.iter().any(|job| job.tag.key.is_some()) {
            return jobs.drain(..).for_each(|job| _ = self.add(job));
        }
        jobs.iter_mut().zip(self.added..).for_each(|(job, order)| job.tag.order = order);
        self.added += jobs.len() as u64;
        self.waiting += jobs.len();
        self.unkeyed.extend(jobs.drain(..));
    }

    /// A worker is through with these jobs. [`assign`](Self::assign) has to follow.
    pub(super) fn finish(&mut self, id: u64, tags: &[Tag]) {
        if let Some(worker) = self.worker(id) {
            worker.held -= tags.len();
            worker.holds_repeated =
                worker.holds_repeated && !tags.iter().any(|tag| tag.is_repeated);
        }
        tags.iter().filter_map(|tag| tag.key).for_each(|key| self.release(key));
    }

    /// The holder of a key has one job fewer.
    fn release(&mut self, key: u64) {
        let Entry::Occupied(mut holder) = self.holders.entry(key) else { return };
        holder.get_mut().jobs -= 1;
        if holder.get().jobs == 0 {
            // The parked jobs are the oldest of their key.
            for job in holder.remove().parked.into_iter().rev() {
                self.queue_for(job.tag).push_front(job);
            }
        }
    }

    /// Takes a job back, unless a worker has taken it.
    pub(super) fn withdraw(&mut self, tag: Tag) -> Option<Job<T>> {
        let take = |queue: &mut VecDeque<Job<T>>| {
            queue.remove(queue.iter().position(|job| job.tag == tag)?)
        };
        let holder = tag.key.and_then(|key| self.holders.get_mut(&key));
        let parked = holder.and_then(|it| it.parked.extract_if(.., |job| job.tag == tag).next());
        if let Some(job) = parked.or_else(|| take(self.queue_for(tag))) {
            self.waiting -= 1;
            return Some(job);
        }
        let mut workers = self.workers.iter_mut();
        let (id, job) = workers.find_map(|it| Some((it.id, take(&mut it.assigned)?)))?;
        self.finish(id, &[tag]);
        Some(job)
    }

    /// Assigns the waiting jobs for which there is credit, the older ones first.
    pub(super) fn assign(&mut self) {
        let duty = self.preferred_duty();
        loop {
            let next = self.unkeyed.front().map(|job| job.tag);
            let before = next.map_or(u64::MAX, |tag| tag.order);
            (0..self.workers.len()).for_each(|index| self.assign_keyed(index, before));
            let Some(index) = next.and_then(|tag| self.find_free(duty, tag)) else { break };
            self.turn = index + 1;
            self.assign_unkeyed(index);
        }
        if duty == Duty::Draining && self.waiting == 0 {
            self.tell_all();
        }
    }

    /// Has the seat of each worker look again.
    pub(super) fn tell_all(&mut self) {
        for worker in &mut self.workers {
            worker.has_news = true;
            self.wake_ups.add(worker.waker.take());
        }
    }

    /// Of many jobs, a worker gets several at once. The later and smaller portions even that out.
    fn assign_unkeyed(&mut self, index: usize) {
        let portion = self.unkeyed.len() / (PORTIONS * self.workers.len());
        let worker = &mut self.workers[index];
        let jobs = self.unkeyed.iter().take(portion.min(worker.prefetch - worker.held));
        let count = jobs.take_while(|job| !job.tag.is_repeated).count().max(1);

        worker.holds_repeated |= self.unkeyed[0].tag.is_repeated;
        move_jobs(&mut self.unkeyed, count, &mut worker.assigned);
        self.count_given(index, count);
    }

    /// Assigns the jobs of a worker's keys that are older than `before`.
    fn assign_keyed(&mut self, index: usize, before: u64) {
        while let worker = &mut self.workers[index]
            && worker
                .keyed
                .front()
                .is_some_and(|job| job.tag.order < before && worker.has_credit_for(job.tag))
            && let Some(job) = worker.keyed.pop_front()
        {
            let key = job.tag.key.expect("the queue has only jobs with keys");
            let new = || Holder { worker: worker.id, jobs: 0, parked: Vec::new() };
            let holder = self.holders.entry(key).or_insert_with(new);
            if holder.worker == worker.id {
                holder.jobs += 1;
                worker.holds_repeated |= job.tag.is_repeated;
                worker.assigned.push_back(job);
                self.count_given(index, 1);
            } else {
                holder.parked.push(job);
            }
        }
    }

    fn count_given(&mut self, index: usize, jobs: usize) {
        let worker = &mut self.workers[index];
        worker.held += jobs;
        self.waiting -= jobs;
        self.wake_ups.add(worker.waker.take());
    }

    /// The duty of the workers that get new jobs.
    fn preferred_duty(&self) -> Duty {
        if self.count_active() > 0 { Duty::Active } else { Duty::Draining }
    }

    fn find_free(&self, duty: Duty, tag: Tag) -> Option<usize> {
        let count = self.workers.len();
        let first = self.turn.min(count);
        let free = (first..count).chain(0..first).filter(|&index| {
            let worker = &self.workers[index];
            worker.duty == duty && worker.has_credit_for(tag)
        });
        free.min_by_key(|&index| self.workers[index].held)
    }

    /// Returns the queue in which a job waits.
    fn queue_for(&mut self, tag: Tag) -> &mut VecDeque<Job<T>> {
        let Some(key) = tag.key else { return &mut self.unkeyed };
        let duty = self.preferred_duty();
        let candidates = self.workers.iter_mut().filter(|worker| worker.duty == duty);
        let owner = candidates.max_by_key(|it| (mix(key ^ mix(it.rank.share)), it.rank));
        owner.map_or(&mut self.unkeyed, |owner| &mut owner.keyed)
    }

    /// The workers have changed: sorts all waiting jobs into their queues again, with `more` ones.
    fn reroute(&mut self, mut more: Vec<Job<T>>) {
        more.extend(self.unkeyed.drain(..));
        more.extend(self.workers.iter_mut().flat_map(|worker| worker.keyed.drain(..)));
        more.extend(self.holders.values_mut().flat_map(|holder| holder.parked.drain(..)));
        more.sort_by_cached_key(|job| job.tag.order);

        self.waiting = more.len();
        for job in more {
            self.queue_for(job.tag).push_back(job);
        }
        self.assign();
        self.tell_all();
    }
}

/// Moves the first jobs of one queue to the end of another one, `max` at most.
pub(super) fn move_jobs<T>(from: &mut VecDeque<Job<T>>, max: usize, to: &mut VecDeque<Job<T>>) {
    if from.len() <= max && to.is_empty() {
        std::mem::swap(from, to);
    } else {
        to.extend(from.drain(..max.min(from.len())));
    }
}
