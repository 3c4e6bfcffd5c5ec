//! The life of a pool in its topic.
//!
//! ```text
//!   a worker is active ──the last one goes──▶ it lingers ──its time is up──▶ it is absent ──an hour──▶ it is forgotten
//!           ▲                                     │                               │
//!           └──────────── a worker joins ─────────┴───────────────────────────────┘
//! ```
//!
//! A pool that lingers stays a member of the group, so its jobs wait under the usual backpressure. Its time begins when
//! the last draining worker has gone. After that time, its jobs are undelivered. An absent pool is still a member, but
//! reports each job at once.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::sleep;

use super::job::{AskError, Job};
use super::{Limits, Orphans, Period, Pool};
use crate::engine::Selectable;
use crate::node::event::Event;
use crate::node::identity::NodeId;
use crate::node::link::{Reporter, Slow, TopicState};
use crate::node::loss::Undeliverable;
use crate::node::reason::Ended;

/// The default of how many jobs may wait for a worker.
pub(crate) const POOL_CAPACITY: usize = 1024;
/// For how long a topic reports the jobs that an absent pool misses.
const ABSENCE_MAX: Duration = Duration::from_secs(3600);

impl TopicState {
    /// Returns the pool of this name.
    pub(crate) fn pool(&self, name: &str) -> Arc<Pool> {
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
        let is_required = policy.required_pools.iter().any(|name| name == pool);
        let linger = if is_required { Duration::MAX } else { policy.linger };
        Limits {
            jobs: settings.capacity.unwrap_or(POOL_CAPACITY),
            bytes: settings.capacity_bytes,
            waits: policy.slow == Slow::Wait,
            linger,
        }
    }

    pub(crate) fn all_pools(&self) -> Vec<Arc<Pool>> {
        self.pools.lock().iter().filter_map(Weak::upgrade).collect()
    }

    /// Lets workers drain or end, or the pool itself. A pool that leaves the group still gets what was sent before.
    pub(crate) fn change_workers(&self, pool: &Arc<Pool>, change: impl FnOnce()) {
        let mut inlets = pool.inlets.lock();
        let before = pool.count_active();
        change();
        let active = pool.count_active();
        self.subscriber_count.add_workers(active as isize - before as isize);

        let lingers = before > 0 && active == 0 && !self.is_service();
        let period = lingers.then(|| pool.begin_lingering()).flatten();
        if let Some(member) = inlets.member.take_if(|_| pool.is_closed()) {
            self.dismiss_member(&member);
        } else if let Some(member) = inlets.member.as_ref().filter(|_| active == 0) {
            let takes_jobs = pool.lingering().is_some();
            self.group.set_selectable(
                member,
                if takes_jobs { Selectable::AsFallback } else { Selectable::Never },
            );
        }
        let is_member = inlets.member.is_some();
        drop(inlets);

        period.into_iter().for_each(|period| self.linger(pool, period));
        // Before the reports: a program that has read one finds the pool absent.
        if let Some(ended) = is_member.then(|| pool.begin_absence()).flatten() {
            self.watch_absence(pool, ended);
        }
        self.give_up_orphans(pool);
        self.count_subscribers();
    }

    /// Starts the task that follows an absent pool until its absence has `ended`, or the pool is forgotten.
    fn watch_absence(&self, pool: &Arc<Pool>, ended: oneshot::Receiver<()>) {
        if pool.has_empty_lanes() {
            pool.note_earlier_jobs();
        }
        let fed = pool.fed(self.core.engine.clock());
        let (topic, pool) = (self.this.clone(), Arc::downgrade(pool));
        let absence = async move {
            let upgrade = || topic.upgrade().zip(pool.upgrade());
            // Backpressure has kept earlier jobs in the lanes. The pool has not missed these, and an outbox may have
            // sent them to no other subscriber.
            fed.await;
            if let Some((topic, pool)) = upgrade() {
                pool.note_earlier_jobs();
                topic.give_up_orphans(&pool);
            }

            sleep(ABSENCE_MAX).await;
            if let Some((topic, pool)) = upgrade() {
                topic.forget_pool(&pool);
            }
        };
        self.core.tasks.spawn(async move {
            tokio::select! {
                biased;
                _ = ended => {}
                () = absence => {}
            }
        });
    }

    /// Takes a pool without an active worker out of the group. False if it has one, or is no member.
    pub(crate) fn forget_pool(&self, pool: &Arc<Pool>) -> bool {
        let mut inlets = pool.inlets.lock();
        let Some(member) = inlets.member.take_if(|_| pool.count_active() == 0) else {
            return false;
        };
        self.dismiss_member(&member);
        pool.lingering().into_iter().for_each(|period| pool.end_lingering(period));
        drop(inlets);

        self.give_up_orphans(pool);
        self.core.tell(&Event::PoolForgotten { topic: self.name.clone(), pool: pool.name.clone() });
        true
    }

    /// Starts the task that ends a time without an active worker. A node that leaves waits for it.
    pub(crate) fn linger(&self, pool: &Arc<Pool>, period: Period) {
        let topic = self.this.upgrade().expect("the caller has a handle of the topic");
        let fed = pool.fed(self.core.engine.clock());
        let lingering =
            Lingering { _reporter: self.messages.reporter(), topic, pool: pool.clone(), period };
        self.core.tasks.spawn_link(lingering.run(fed));
    }

    /// No worker gets these jobs any more. Messages are undelivered for the reason, and requests end with the error.
    pub(crate) fn give_up(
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
    pub(crate) fn give_up_orphans(&self, pool: &Pool) -> usize {
        let Some(Orphans { jobs, last_end, were_missed }) = pool.take_orphans() else { return 0 };
        let (node, ended) = last_end.unwrap_or_else(|| (self.core.id.clone(), Ended::Left));
        let reason = match were_missed {
            true => Undeliverable::NoWorker { pool: pool.name.clone() },
            false => Undeliverable::Ended(ended),
        };
        let tags: Vec<_> = jobs.iter().map(|job| job.tag).collect();
        let error = if pool.is_closed() { AskError::Left } else { AskError::NoServer };
        self.give_up(jobs, &node, &reason, &error);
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
