//! How full the queues of a schedule are, for the limits of its pool.
//!
//! Repeated jobs run one at a time on each worker. If they counted, they would keep new jobs from the free threads.
//! Neither do the jobs count that only `unhandled_max` keeps from their workers.

use super::Schedule;
use crate::node::pool::job::Job;
use crate::node::pool::worker::Worker;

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
