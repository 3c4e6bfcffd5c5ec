//! `Schedule`: which worker gets which job, and when. A state machine without I/O.
//!
//! ```text
//!   add ──▶ waiting ──a worker has credit──▶ assigned ──take──▶ in flight ──▶ finished
//!              ▲                                                    │
//!              └── recalled, refused, overdue, or the worker is lost ┘
//! ```
//!
//! - A worker has *credit* while it holds fewer jobs than its prefetch.
//! - A job without a key goes to the worker that holds the fewest.
//! - A job with a key goes to the key's *owner*: the worker with the greatest weight for it, as in a group.
//! - All unfinished jobs of a key are with one worker, its *holder*. If the owner is another one, the next jobs of the
//!   key are parked until the holder has finished. So a key stays in order when its owner changes.
//! - A worker holds one repeated job at a time. A job that ends each of its workers then uses up only its own repeats.
//!   A repeated job that waits blocks only the later jobs of its key.
//!
//! `balance` decides which jobs leave the worker at which they wait.

mod balance;

pub(crate) use balance::{Recall, Wait};

use std::collections::VecDeque;
use std::collections::hash_map::{Entry, HashMap};
use std::time::Instant;

use super::job::{Job, Retry, Tag};
use super::worker::{Duty, Health, Worker};
use crate::sync::WakeUps;

/// A worker gets at most one of so many portions of its even share of the waiting jobs at once.
const PORTIONS: usize = 4;

struct Holder {
    worker: u64,
    /// How many jobs of the key it holds.
    jobs: usize,
    parked: Vec<Job>,
}

#[derive(Default)]
pub(super) struct Schedule {
    workers: Vec<Worker>,
    /// The new jobs without a key. Without workers, also the jobs with keys.
    unkeyed: VecDeque<Job>,
    /// The repeated jobs without a key.
    repeated: VecDeque<Job>,
    holders: HashMap<u64, Holder>,
    /// How many jobs are not assigned.
    waiting: usize,
    /// How many of these are repeated, and their bytes.
    repeats: usize,
    repeat_bytes: usize,
    /// The greatest sum of the prefetches that there has been.
    prefetch_peak: usize,
    added: u64,
    /// The sum of the [`begun_total`](Health::begun_total) of all workers that there have been.
    begun_total: u64,
    surveyed_at: Option<Instant>,
    /// While no worker is active: the jobs from this order on wait for a new worker, so that a drain ends.
    pub(super) drain_limit: Option<u64>,
    /// The worker from which the search for a free one begins.
    turn: usize,
    /// The owner of the schedule takes these, and drops them outside its lock.
    pub(super) wake_ups: WakeUps,
}

impl Schedule {
    pub(super) fn waiting_jobs(&self) -> impl Iterator<Item = &Job> {
        let keyed = self.workers.iter().flat_map(|it| it.keyed.iter().chain(&it.deferred));
        let parked = self.holders.values().flat_map(|holder| &holder.parked);
        self.repeated.iter().chain(&self.unkeyed).chain(keyed).chain(parked)
    }

    /// Whether a job waits that the draining workers have to take.
    pub(super) fn has_jobs_to_drain(&self) -> bool {
        self.waiting_jobs().any(|job| job.tag.order < self.limit())
    }

    /// Whether such a job needs this worker. The jobs of a key that has left it may wait until it has finished.
    ///
    /// A key that another draining worker holds can stay there. Otherwise two workers could wait for each other's keys.
    pub(super) fn has_jobs_for(&self, id: u64) -> bool {
        let drains = |id| self.workers.iter().any(|it| it.id == id && it.duty == Duty::Draining);
        let can_stay =
            |key| self.holders.get(&key).is_some_and(|it| it.worker != id && drains(it.worker));
        let is_own = |key| self.owner_of(key).is_some_and(|owner| self.workers[owner].id == id);
        self.waiting_jobs().any(|job| {
            job.tag.order < self.limit()
                && job.tag.key.is_none_or(|key| is_own(key) && !can_stay(key))
        })
    }

    /// How many jobs there have been.
    pub(super) fn added(&self) -> u64 {
        self.added
    }

    pub(super) fn workers(&self) -> &[Worker] {
        &self.workers
    }

    pub(super) fn worker(&mut self, id: u64) -> Option<&mut Worker> {
        self.workers.iter_mut().find(|worker| worker.id == id)
    }

    pub(super) fn count_active(&self) -> usize {
        self.workers.iter().filter(|worker| worker.duty == Duty::Active).count()
    }

    fn prefetch_sum(&self) -> usize {
        self.workers.iter().map(|worker| worker.profile.prefetch).sum()
    }

    pub(super) fn join(&mut self, worker: Worker) {
        self.workers.push(worker);
        self.prefetch_peak = self.prefetch_peak.max(self.prefetch_sum());
        self.reroute(Vec::new());
    }

    /// Moves the chosen workers on to a later duty, all at once.
    pub(super) fn set_duty(&mut self, is_chosen: impl Fn(u64) -> bool, duty: Duty) {
        let may_change = |worker: &&mut Worker| {
            !matches!((worker.duty, duty), (Duty::Ended(_), _) | (Duty::Finishing, Duty::Draining))
        };
        for worker in self.workers.iter_mut().filter(may_change) {
            if is_chosen(worker.id) {
                worker.duty = duty;
            }
        }
        self.reroute(Vec::new());
    }

    /// Removes a worker that has ended, and has returned all its jobs.
    pub(super) fn remove(&mut self, id: u64) {
        self.workers.retain(|worker| worker.id != id);
    }

    /// Takes all jobs if there is no worker.
    pub(super) fn take_orphans(&mut self) -> Vec<Job> {
        if !self.workers.is_empty() {
            return Vec::new();
        }
        (self.waiting, self.repeats, self.repeat_bytes) = (0, 0, 0);
        self.repeated.drain(..).chain(self.unkeyed.drain(..)).collect()
    }

    /// Adds a job. [`assign`](Self::assign) has to follow.
    pub(super) fn add(&mut self, mut job: Job) -> Tag {
        self.number(&mut job);
        let tag = job.tag;
        self.queue_for(tag).push_back(job);
        tag
    }

    /// [Adds](Self::add) all `jobs`. Without keys they have one queue, and move there together.
    pub(super) fn add_all(&mut self, jobs: &mut Vec<Job>) {
        if jobs.iter().any(|job| job.tag.key.is_some()) {
            return jobs.drain(..).for_each(|job| _ = self.add(job));
        }
        jobs.iter_mut().for_each(|job| self.number(job));
        let mut queue = VecDeque::from(std::mem::take(jobs));
        move_jobs(&mut queue, usize::MAX, &mut self.unkeyed);
        // The caller gets an empty buffer back, and need not allocate one.
        *jobs = queue.into();
    }

    fn number(&mut self, job: &mut Job) {
        job.tag.order = self.added;
        self.added += 1;
        self.waiting += 1;
    }

    /// A worker is through with the `finished` jobs, and the `returned` ones wait again.
    pub(super) fn update(
        &mut self,
        id: u64,
        health: Health,
        finished: &[Tag],
        mut returned: Vec<Job>,
    ) {
        let Some(worker) = self.workers.iter_mut().find(|it| it.id == id) else { return };
        let newly_begun = health.begun_total.wrapping_sub(worker.health.begun_total);
        self.begun_total = self.begun_total.wrapping_add(newly_begun);
        let moves_keys = std::mem::replace(&mut worker.health, health).hangs != health.hangs;
        if !health.takes_jobs() {
            returned.extend(worker.assigned.drain(..));
        }
        self.release(id, finished);
        if returned.is_empty() && !moves_keys {
            return self.assign();
        }

        for job in &mut returned {
            self.release(id, &[job.tag]);
            job.tag.is_repeated = job.repeats > 0;
        }
        // A full worker returns jobs each time that it gets some, so that must not sort the whole backlog.
        let is_plain = |job: &Job| job.tag.key.is_none() && !job.tag.is_repeated;
        if health.is_full && !moves_keys && returned.iter().all(is_plain) {
            return self.put_back(returned);
        }
        self.reroute(returned);
    }

    /// Puts new jobs without keys back at their places, which are near the front.
    fn put_back(&mut self, jobs: Vec<Job>) {
        self.waiting += jobs.len();
        for job in jobs.into_iter().rev() {
            let place = self.unkeyed.partition_point(|other| other.tag.order < job.tag.order);
            self.unkeyed.insert(place, job);
        }
        self.assign();
    }

    /// A worker no longer holds these jobs.
    fn release(&mut self, id: u64, tags: &[Tag]) {
        self.worker(id).into_iter().for_each(|worker| worker.release(tags));
        for key in tags.iter().filter_map(|tag| tag.key) {
            let Entry::Occupied(mut holder) = self.holders.entry(key) else { continue };
            holder.get_mut().jobs -= 1;
            if holder.get().jobs == 0 {
                // The parked jobs are the oldest of their key.
                for job in holder.remove().parked.into_iter().rev() {
                    self.queue_for(job.tag).push_front(job);
                }
            }
        }
    }

    /// Takes a request back, unless a worker has taken it. [`assign`](Self::assign) has to follow.
    pub(super) fn withdraw(&mut self, tag: Tag) -> Option<Job> {
        let is_it = |job: &Job| job.tag.order == tag.order;
        let take = |queue: &mut VecDeque<Job>| queue.remove(queue.iter().position(is_it)?);
        let holder = tag.key.and_then(|key| self.holders.get_mut(&key));
        let parked = holder.and_then(|it| it.parked.extract_if(.., |job| is_it(job)).next());
        if let Some(job) = parked.or_else(|| take(self.queue_for(tag))) {
            self.waiting -= 1;
            return Some(job);
        }
        let mut workers = self.workers.iter_mut();
        let (id, job) = workers.find_map(|it| Some((it.id, take(&mut it.assigned)?)))?;
        self.release(id, &[tag]);
        Some(job)
    }

    /// Returns the workers that get new jobs, and do not hang.
    fn eligible(&self) -> impl Iterator<Item = &Worker> {
        let duty = self.preferred_duty();
        self.workers.iter().filter(move |it| it.duty == duty && !it.health.hangs)
    }

    /// Assigns the waiting jobs for which there is credit: the repeated ones, and then the older ones first.
    pub(super) fn assign(&mut self) {
        let duty = self.preferred_duty();
        self.assign_repeated(duty);
        loop {
            let next = self.unkeyed.front().map(|job| job.tag).filter(|it| it.order < self.limit());
            let before = next.map_or_else(|| self.limit(), |tag| tag.order);
            (0..self.workers.len()).for_each(|index| self.assign_keyed(index, before));
            let Some(index) = next.and_then(|tag| self.find_free(duty, tag, |_| true)) else {
                break;
            };
            self.turn = index + 1;
            self.assign_unkeyed(index);
        }
        if duty == Duty::Draining && !self.workers.is_empty() && !self.has_jobs_to_drain() {
            self.tell_all();
        }
    }

    /// Has the link of each worker look again.
    pub(super) fn tell_all(&mut self) {
        for worker in &mut self.workers {
            worker.has_news = true;
            self.wake_ups.add(worker.waker.take());
        }
    }

    /// Of many jobs, a worker gets several at once. The later and smaller portions even that out.
    fn assign_unkeyed(&mut self, index: usize) {
        let count_below = |limit| self.unkeyed.partition_point(|job| job.tag.order < limit);
        let due = self.drain_limit.map_or(self.unkeyed.len(), count_below);
        let first = self.unkeyed[0].tag;
        let max = if first.moves > 0 { 1 } else { self.credit_for(&self.workers[index], first) };
        let count = (due / (PORTIONS * self.workers.len())).clamp(1, max);
        let bytes = self.unkeyed.range(..count).map(|job| job.tag.bytes as usize).sum();
        move_jobs(&mut self.unkeyed, count, &mut self.workers[index].assigned);
        self.count_given(index, count, bytes);
    }

    /// Assigns the jobs of a worker's keys that are older than `before`.
    fn assign_keyed(&mut self, index: usize, before: u64) {
        while let worker = &mut self.workers[index]
            && worker.credit() > 0
            && let Some(job) = worker.keyed.pop_front_if(|job| job.tag.order < before)
        {
            let key = job.tag.key.expect("the queue has only jobs with keys");
            match self.holders.entry(key) {
                Entry::Occupied(mut holder) if holder.get().worker != worker.id => {
                    holder.get_mut().parked.push(job);
                }
                holder => {
                    let Some(job) = worker.defer_if_blocked(key, job) else { continue };
                    let new = Holder { worker: worker.id, jobs: 0, parked: Vec::new() };
                    holder.or_insert(new).jobs += 1;
                    self.give(index, job);
                }
            }
        }
    }

    fn give(&mut self, index: usize, job: Job) {
        let bytes = job.tag.bytes as usize;
        if job.tag.is_repeated {
            self.repeats -= 1;
            self.repeat_bytes -= bytes;
        }
        self.workers[index].assign(job);
        self.count_given(index, 1, bytes);
    }

    fn count_given(&mut self, index: usize, jobs: usize, bytes: usize) {
        let worker = &mut self.workers[index];
        worker.held += jobs;
        worker.held_bytes += bytes;
        self.waiting -= jobs;
        self.wake_ups.add(worker.waker.take());
    }

    /// No job from this order on is assigned.
    fn limit(&self) -> u64 {
        self.drain_limit.unwrap_or(u64::MAX)
    }

    /// The duty of the workers that get new jobs.
    fn preferred_duty(&self) -> Duty {
        if self.count_active() > 0 { Duty::Active } else { Duty::Draining }
    }

    /// Returns how many such jobs without a key a worker may get now.
    fn credit_for(&self, worker: &Worker, tag: Tag) -> usize {
        let credit = if worker.admits(tag) { worker.credit() } else { 0 };
        // A refusal frees a worker at once, so it would draw the whole queue.
        let is_better = |other: &Worker| other.duty == worker.duty && !other.health.is_failing;
        if worker.health.is_failing && self.workers.iter().any(is_better) {
            return credit.min(usize::from(worker.held == 0 && !worker.health.has_just_refused));
        }
        credit
    }

    fn find_free(
        &self,
        duty: Duty,
        tag: Tag,
        is_allowed: impl Fn(&Worker) -> bool,
    ) -> Option<usize> {
        let count = self.workers.len();
        let first = self.turn.min(count);
        let free = (first..count).chain(0..first).filter(|&index| {
            let worker = &self.workers[index];
            worker.duty == duty && self.credit_for(worker, tag) > 0 && is_allowed(worker)
        });
        if tag.moves > 0 {
            return self.choose_for_moved(tag, free);
        }
        free.min_by_key(|&index| self.workers[index].load())
    }

    fn owner_of(&self, key: u64) -> Option<usize> {
        let duty = self.preferred_duty();
        let candidates = (0..self.workers.len()).filter(|&index| self.workers[index].duty == duty);
        candidates.max_by_key(|&index| self.workers[index].weight(key))
    }

    /// Returns the queue in which a job waits.
    fn queue_for(&mut self, tag: Tag) -> &mut VecDeque<Job> {
        match tag.key.and_then(|key| self.owner_of(key)) {
            Some(owner) => &mut self.workers[owner].keyed,
            None if tag.is_repeated && tag.key.is_none() => &mut self.repeated,
            None => &mut self.unkeyed,
        }
    }

    /// The workers have changed: sorts all waiting jobs into their queues again, with `more` ones.
    fn reroute(&mut self, mut more: Vec<Job>) {
        self.workers.iter_mut().for_each(Worker::requeue_deferred);
        more.extend(self.repeated.drain(..).chain(self.unkeyed.drain(..)));
        more.extend(self.workers.iter_mut().flat_map(|worker| worker.keyed.drain(..)));
        more.extend(self.holders.values_mut().flat_map(|holder| holder.parked.drain(..)));
        more.sort_by_cached_key(|job| job.tag.order);

        let repeats = || more.iter().filter(|job| job.tag.is_repeated);
        self.waiting = more.len();
        self.repeats = repeats().count();
        self.repeat_bytes = repeats().map(|job| job.tag.bytes as usize).sum();
        for job in more {
            self.queue_for(job.tag).push_back(job);
        }
        self.assign();
        self.tell_all();
    }
}

/// Moves the first jobs of one queue to the end of another one, `max` at most.
pub(super) fn move_jobs(from: &mut VecDeque<Job>, max: usize, to: &mut VecDeque<Job>) {
    if from.len() <= max && to.is_empty() {
        std::mem::swap(from, to);
    } else {
        to.extend(from.drain(..max.min(from.len())));
    }
}

/// Which worker gets a repeated job without a key.
///
/// A worker that has not tried the job is the best choice, but it may hang. A worker that has tried it may be broken,
/// and then always looks free. So beside an untried worker, the job returns there only after a delay, and its last try
/// waits for the untried worker. But jobs that fail everywhere must not fill the pool. So a worker that has shown by
/// another job that it works gets the last try, too, while each untried worker is quiet.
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

/// The repeated jobs that wait do not count, up to so many times what the workers could hold. So the memory stays
/// bounded if the workers fail at each job.
const FREE_REPEATS: usize = 4;

/// Names the queue in which a job would wait.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum QueueId {
    Unkeyed,
    /// For the keys that this worker owns.
    Owner(u64),
    /// For the keys that have moved away from this worker, which has yet to finish their jobs.
    Holder(u64),
}

/// How full the queues of a schedule are, for the limits of its pool.
///
/// Repeated jobs run one at a time on each worker. If they counted, they would keep new jobs from the free threads.
/// Neither do the jobs count that only `unhandled_max` keeps from their workers.
impl Schedule {
    fn free_repeats(&self) -> usize {
        self.repeats.min(FREE_REPEATS * self.prefetch_peak)
    }

    /// Whether some of the repeated jobs count for the capacity.
    pub(super) fn has_excess_repeats(&self) -> bool {
        self.repeats > self.free_repeats()
    }

    fn withheld(&self) -> usize {
        self.workers.iter().map(Worker::withheld).sum()
    }

    /// Returns how many of the waiting jobs count for the capacity.
    pub(crate) fn backlog(&self) -> usize {
        (self.waiting - self.free_repeats()).saturating_sub(self.withheld())
    }

    /// Returns the bytes of the repeated jobs that wait.
    pub(crate) fn repeat_bytes(&self) -> usize {
        self.repeat_bytes
    }

    pub(crate) fn has_worker_without_jobs(&self) -> bool {
        self.eligible().any(|worker| worker.held == 0 && worker.credit() > 0)
    }

    /// Whether a worker holds a job for so long that a query has found it.
    pub(crate) fn has_slow_worker(&self) -> bool {
        self.workers.iter().any(|worker| worker.health.running + worker.health.waiting.jobs > 0)
    }

    fn owner(&self, key: Option<u64>) -> Option<&Worker> {
        Some(&self.workers[self.owner_of(key?)?])
    }

    /// Returns the queue that a new job with this key would join.
    pub(crate) fn queue_id(&self, key: Option<u64>) -> QueueId {
        let Some(owner) = self.owner(key) else { return QueueId::Unkeyed };
        self.former_owner(key, owner).map_or(QueueId::Owner(owner.id), QueueId::Holder)
    }

    /// Returns how many jobs that count a new one with this key would wait behind.
    pub(crate) fn ahead_of(&self, key: Option<u64>) -> usize {
        let owner = self.owner(key);
        let withheld = owner.map_or_else(|| self.withheld(), Worker::withheld);
        let ahead = match owner {
            Some(owner) => {
                owner.keyed.len()
                    + owner.deferred.len()
                    + self.parked(key, owner).map(Vec::len).sum::<usize>()
            }
            None => self.unkeyed.len() + self.repeated.len(),
        };
        ahead.saturating_sub(self.free_repeats() + withheld)
    }

    /// Returns the worker that still holds jobs of a key, unless that is its `owner`.
    fn former_owner(&self, key: Option<u64>, owner: &Worker) -> Option<u64> {
        Some(self.holders.get(&key?)?.worker).filter(|holder| *holder != owner.id)
    }

    /// Returns the jobs that wait for the same former owner as a job with this key, one list for each key.
    fn parked(&self, key: Option<u64>, owner: &Worker) -> impl Iterator<Item = &Vec<Job>> {
        let of_worker = |worker| self.holders.values().filter(move |it| it.worker == worker);
        self.former_owner(key, owner).into_iter().flat_map(of_worker).map(|holder| &holder.parked)
    }

    /// Whether a new job with this key would go to a worker that has less than its even share of `bytes_max`.
    pub(crate) fn is_within_share(&self, key: Option<u64>, bytes_max: usize) -> bool {
        let share = bytes_max.div_ceil(self.workers.len().max(1));
        if let Some(owner) = self.owner(key) {
            let waiting =
                owner.keyed.iter().chain(&owner.deferred).chain(self.parked(key, owner).flatten());
            return owner.held_bytes + waiting.map(|job| job.tag.bytes as usize).sum::<usize>()
                < share;
        }

        let is_starved = |worker: &Worker| worker.credit() > 0 && worker.held_bytes < share;
        self.unkeyed.is_empty() && self.eligible().any(is_starved)
    }
}
