//! How full the queues of a schedule are, for the limits of its pool.
//!
//! Repeated jobs run one at a time on each worker. If they counted, they would keep new jobs from the free threads.

use super::Schedule;
use crate::node::topic::pool::job::Job;
use crate::node::topic::pool::worker::Worker;

/// The repeated jobs that wait do not count, up to so many times what the workers could hold. So the memory stays
/// bounded if the workers fail at each job.
const FREE_REPEATS: usize = 4;

/// Names the queue of the jobs whose keys one worker owns, or that of all other jobs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::node::topic) struct QueueId(Option<u64>);

impl Schedule {
    fn free_repeats(&self) -> usize {
        self.repeats.min(FREE_REPEATS * self.prefetch_peak)
    }

    /// Returns how many of the waiting jobs count for the capacity.
    pub(in crate::node::topic::pool) fn backlog(&self) -> usize {
        self.waiting - self.free_repeats()
    }

    /// Returns the bytes of the repeated jobs that wait.
    pub(in crate::node::topic::pool) fn repeat_bytes(&self) -> usize {
        self.repeat_bytes
    }

    /// Whether a worker holds a job with a key.
    pub(in crate::node::topic::pool) fn has_keys(&self) -> bool {
        !self.holders.is_empty()
    }

    /// Whether a worker holds a job for so long that a query has found it.
    pub(in crate::node::topic::pool) fn has_slow_worker(&self) -> bool {
        self.workers.iter().any(|worker| worker.health.running + worker.health.waiting.jobs > 0)
    }

    fn owner(&self, key: Option<u64>) -> Option<&Worker> {
        Some(&self.workers[self.owner_of(key?)?])
    }

    /// Returns the queue that a new job with this key would join.
    pub(in crate::node::topic::pool) fn queue_id(&self, key: Option<u64>) -> QueueId {
        QueueId(self.owner(key).map(|owner| owner.id))
    }

    /// Returns how many jobs that count a new one with this key would wait behind.
    pub(in crate::node::topic::pool) fn ahead_of(&self, key: Option<u64>) -> usize {
        let ahead = match self.owner(key) {
            Some(owner) => owner.keyed.len() + owner.deferred.len() + self.parked(key).len(),
            None => self.unkeyed.len() + self.repeated.len(),
        };
        ahead.saturating_sub(self.free_repeats())
    }

    fn parked(&self, key: Option<u64>) -> &[Job] {
        key.and_then(|key| self.holders.get(&key)).map_or(&[], |holder| &holder.parked)
    }

    /// Whether a new job with this key would go to a worker that has less than its even share of `bytes_max`.
    pub(in crate::node::topic::pool) fn is_within_share(
        &self,
        key: Option<u64>,
        bytes_max: usize,
    ) -> bool {
        let share = bytes_max.div_ceil(self.workers.len().max(1));
        if let Some(owner) = self.owner(key) {
            let waiting = owner.keyed.iter().chain(&owner.deferred).chain(self.parked(key));
            return owner.held_bytes + waiting.map(|job| job.tag.bytes as usize).sum::<usize>()
                < share;
        }

        let is_starved = |worker: &Worker| worker.credit() > 0 && worker.held_bytes < share;
        self.unkeyed.is_empty() && self.eligible(&[]).any(is_starved)
    }
}
