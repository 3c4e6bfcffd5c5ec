//! The life of a pool in its topic.
//!
//! ```text
//!   a worker is active ──the last one drains or is lost──▶ the pool lingers ──its time is up──▶ it leaves the group
//!           ▲                                                     │
//!           └──────────────────── a worker joins ─────────────────┘
//! ```
//!
//! A pool that lingers stays a member of the group, so its jobs wait under the usual backpressure. Its time begins when
//! the last draining worker has gone. After that time, its jobs are undelivered.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::sleep;

use super::TopicState;
use crate::engine::Selectable;
use crate::node::identity::NodeId;
use crate::node::reason::Ended;
use crate::node::topic::feed::Slow;
use crate::node::topic::loss::Undeliverable;
use crate::node::topic::pool::{AskError, Job, Limits, Orphans, Period, Pool};
use crate::node::topic::reports::Reporter;

/// The default of how many jobs may wait for a worker.
const POOL_CAPACITY: usize = 1024;

impl TopicState {
    /// Returns the pool of this name.
    pub(in crate::node::topic) fn pool(&self, name: &str) -> Arc<Pool> {
        let mut pools = self.pools.lock();
        pools.retain(|pool| pool.strong_count() > 0);
        let known = pools.iter().filter_map(Weak::upgrade).find(|pool| pool.name == name);
        known.unwrap_or_else(|| {
            let pool = Arc::new(Pool::new(name.to_owned(), self.limits_of(name)));
            pools.push(Arc::downgrade(&pool));
            pool
        })
    }

    fn limits_of(&self, pool: &str) -> Limits {
        let (settings, policy) = (&self.settings, &self.settings.policy);
        let linger = if self.is_service() {
            Duration::ZERO
        } else if policy.required_pools.iter().any(|name| name == pool) {
            Duration::MAX
        } else {
            policy.linger
        };
        Limits {
            jobs: settings.capacity.unwrap_or(POOL_CAPACITY),
            bytes: settings.capacity_bytes,
            waits: policy.slow == Slow::Wait,
            linger,
        }
    }

    pub(in crate::node::topic) fn all_pools(&self) -> Vec<Arc<Pool>> {
        self.pools.lock().iter().filter_map(Weak::upgrade).collect()
    }

    /// Lets workers drain or end, or the pool itself. A pool that leaves the group still gets what was sent before.
    pub(in crate::node::topic) fn change_workers(&self, pool: &Arc<Pool>, change: impl FnOnce()) {
        let mut inlets = pool.inlets.lock();
        let before = pool.count_active();
        change();
        let active = pool.count_active();
        self.subscriber_count.add_workers(active as isize - before as isize);

        let period = (before > 0 && active == 0).then(|| pool.begin_lingering()).flatten();
        let leaves = pool.is_closed() || active == 0 && pool.lingering().is_none();
        if let Some(member) = inlets.member.take_if(|_| leaves) {
            self.dismiss_member(&member);
        } else if let (Some(member), Some(_)) = (&inlets.member, period) {
            self.group.set_selectable(member, Selectable::AsFallback);
        }
        drop(inlets);

        period.into_iter().for_each(|period| self.linger(pool, period));
        self.give_up_orphans(pool);
        self.count_subscribers();
    }

    /// Starts the task that ends a time without an active worker. A node that leaves waits for it.
    pub(in crate::node::topic) fn linger(&self, pool: &Arc<Pool>, period: Period) {
        let topic = self.this.upgrade().expect("the caller has a handle of the topic");
        let fed = pool.fed(self.core.engine.clock());
        let lingering =
            Lingering { _reporter: self.messages.reporter(), topic, pool: pool.clone(), period };
        self.core.tasks.spawn_link(lingering.run(fed));
    }

    /// No worker gets these jobs any more. Messages are undelivered for the reason, and requests end with the error.
    pub(in crate::node::topic) fn give_up(
        &self,
        jobs: Vec<Job>,
        node: &NodeId,
        reason: &Undeliverable,
        error: &AskError,
    ) {
        if self.is_service() {
            // An ask may be abandoned.
            let askers = jobs.into_iter().filter_map(|job| job.asker);
            askers.for_each(|asker| drop(asker.send(Err(error.clone()))));
        } else {
            self.messages.report_jobs(self, jobs, node, reason);
        }
    }

    /// Gives up the jobs of a pool that has no worker, and does not linger. Returns how many there were.
    pub(in crate::node::topic) fn give_up_orphans(&self, pool: &Pool) -> usize {
        let Some(Orphans { jobs, last_end }) = pool.take_orphans() else { return 0 };
        let (node, reason) = last_end.unwrap_or_else(|| (self.core.id.clone(), Ended::Left));
        let tags: Vec<_> = jobs.iter().map(|job| job.tag).collect();
        let error = if pool.is_closed() { AskError::Left } else { AskError::NoServer };
        self.give_up(jobs, &node, &Undeliverable::Ended(reason), &error);
        pool.settle(&tags);
        tags.len()
    }
}

/// Keeps a pool without an active worker. Its drop ends that, so a task that is cancelled reports the jobs, too.
struct Lingering {
    topic: Arc<TopicState>,
    _reporter: Reporter,
    pool: Arc<Pool>,
    period: Period,
}

impl Lingering {
    /// `fed` is ready when the pool has what was sent before its last worker began to drain.
    async fn run(self, fed: impl Future<Output = ()>) {
        let (pool, period) = (&self.pool, self.period);
        let time_is_up = async {
            tokio::select! {
                biased;
                () = pool.emptied() => {}
                () = fed => pool.limit_drain(period),
            }
            pool.emptied().await;
            sleep(pool.limits.linger).await;
        };
        tokio::select! {
            biased;
            () = pool.period_ended(period) => {}
            () = time_is_up => {}
        }
    }
}

impl Drop for Lingering {
    fn drop(&mut self) {
        self.topic.change_workers(&self.pool, || self.pool.end_lingering(self.period));
    }
}
