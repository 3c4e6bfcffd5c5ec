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

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::sleep;

use super::job::AskError;
use super::work::Loss;
use super::{Orphans, Period, Pool};
use crate::engine::Selectable;
use crate::node::link::{Hub, Reporter};
use crate::node::{Ended, Event, Undeliverable};

/// For how long a topic reports the jobs that an absent pool misses.
const ABSENCE_MAX: Duration = Duration::from_secs(3600);

impl Pool {
    /// Lets workers drain or end, or the pool itself. A pool that leaves the group still gets what was sent before.
    pub(super) fn change_workers(self: &Arc<Self>, hub: &Hub, change: impl FnOnce()) {
        let mut inlets = self.inlets.lock();
        let before = self.count_active();
        change();
        let active = self.count_active();
        hub.subscriber_count.add_workers(active as isize - before as isize);

        let lingers = before > 0 && active == 0 && self.rules.linger.is_some();
        let period = lingers.then(|| self.begin_lingering()).flatten();
        if let Some(member) = inlets.member.take_if(|_| self.is_closed()) {
            hub.dismiss_member(&member);
        } else if let Some(member) = inlets.member.as_ref().filter(|_| active == 0) {
            let takes_jobs = self.lingering().is_some();
            hub.group.set_selectable(
                member,
                if takes_jobs { Selectable::AsFallback } else { Selectable::Never },
            );
        }
        let is_member = inlets.member.is_some();
        drop(inlets);

        period.into_iter().for_each(|period| self.linger(hub, period));
        // Before the reports: a program that has read one finds the pool absent.
        if let Some(ended) = is_member.then(|| self.begin_absence()).flatten() {
            self.watch_absence(hub, ended);
        }
        self.give_up_orphans(hub);
        hub.count_subscribers();
    }

    /// Starts the task that follows an absent pool until its absence has `ended`, or the pool is forgotten.
    fn watch_absence(self: &Arc<Self>, hub: &Hub, ended: oneshot::Receiver<()>) {
        if self.has_empty_lanes() {
            self.note_earlier_jobs();
        }
        let fed = self.fed(hub.core.engine.clock());
        let (weak_hub, pool) = (hub.this.clone(), Arc::downgrade(self));
        let absence = async move {
            let upgrade = || weak_hub.upgrade().zip(pool.upgrade());
            // Backpressure has kept earlier jobs in the lanes. The pool has not missed these, and an outbox may have
            // sent them to no other subscriber.
            fed.await;
            if let Some((hub, pool)) = upgrade() {
                pool.note_earlier_jobs();
                pool.give_up_orphans(&hub);
            }

            sleep(ABSENCE_MAX).await;
            if let Some((hub, pool)) = upgrade() {
                pool.forget(&hub);
            }
        };
        hub.core.tasks.spawn(async move {
            tokio::select! {
                biased;
                _ = ended => {}
                () = absence => {}
            }
        });
    }

    /// Takes a pool without an active worker out of the group. False if it has one, or is no member.
    pub(crate) fn forget(&self, hub: &Hub) -> bool {
        let mut inlets = self.inlets.lock();
        let Some(member) = inlets.member.take_if(|_| self.count_active() == 0) else {
            return false;
        };
        hub.dismiss_member(&member);
        self.lingering().into_iter().for_each(|period| self.end_lingering(period));
        drop(inlets);

        self.give_up_orphans(hub);
        hub.core.tell(&Event::PoolForgotten { topic: hub.name.clone(), pool: self.name.clone() });
        true
    }

    /// Starts the task that ends a time without an active worker. A node that leaves waits for it.
    pub(super) fn linger(self: &Arc<Self>, hub: &Hub, period: Period) {
        let hub = hub.this.upgrade().expect("the caller has a handle of the hub");
        let fed = self.fed(hub.core.engine.clock());
        let lingering = Lingering {
            _reporter: hub.undelivered.reporter(),
            hub: hub.clone(),
            pool: self.clone(),
            period,
        };
        hub.core.tasks.spawn_link(lingering.run(fed));
    }

    /// Gives up the jobs of a pool that has no worker, and does not linger. Returns how many there were.
    pub(super) fn give_up_orphans(&self, hub: &Hub) -> usize {
        let Some(Orphans { jobs, last_end, were_missed }) = self.take_orphans() else { return 0 };
        let (node, ended) = last_end.unwrap_or_else(|| (hub.core.id.clone(), Ended::Left));
        let reason = match were_missed {
            true => Undeliverable::NoWorker { pool: self.name.clone() },
            false => Undeliverable::Ended(ended),
        };
        let tags: Vec<_> = jobs.iter().map(|job| job.tag).collect();
        let error = if self.is_closed() { AskError::Left } else { AskError::NoServer };
        self.rules.work.give_up(hub, jobs, Loss { node: &node, reason, error });
        self.settle(&tags);
        tags.len()
    }
}

/// Keeps a pool without an active worker. Its drop ends that, so a task that is cancelled reports the jobs, too.
struct Lingering {
    hub: Arc<Hub>,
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
            sleep(pool.rules.linger.unwrap_or_default()).await;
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
        self.pool.change_workers(&self.hub, || self.pool.end_lingering(self.period));
    }
}
