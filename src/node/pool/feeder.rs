//! `Feeder`: the task that moves messages from the topic's group into a pool.
//!
//! A worker may join a pool that was forgotten while its feeder still runs. The pool then joins the group
//! again, and the new feeder begins when the old one has ended.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::timeout;

use super::job::{AskError, Job};
use super::work::{JobReader, Loss};
use super::{Inlets, Pool};
use crate::engine::Selectable;
use crate::node::Undeliverable;
use crate::node::link::{Hub, Reporter, share};
use crate::{Address, RecvError};

/// How many jobs a feeder adds at once.
const JOBS: usize = 1024;
/// So many messages at once are taken for a stream, of which more is about to come.
const STREAM: usize = 64;
/// How often a feeder that waits counts the messages in its lanes. That tells their ages.
const LOOK: Duration = Duration::from_millis(100);

struct Feeder {
    hub: Arc<Hub>,
    /// Keeps the receivers of what is undelivered open until the last report.
    _reporter: Reporter,
    pool: Arc<Pool>,
    address: Address<()>,
    /// None only in the drop.
    member: Option<Box<dyn JobReader>>,
    jobs: Vec<Job>,
}

/// Makes a pool a member of the group, unless it is one, or its jobs do not pass the group.
pub(super) fn join_group(
    hub: &Arc<Hub>,
    pool: &Arc<Pool>,
    inlets: &mut Inlets,
    selectable: Selectable,
) {
    inlets.member = inlets.member.take().or_else(|| start_feeder(hub, pool, inlets));
    inlets.member.iter().for_each(|member| hub.group.set_selectable(member, selectable));
}

fn start_feeder(hub: &Arc<Hub>, pool: &Arc<Pool>, inlets: &mut Inlets) -> Option<Address<()>> {
    let name = format!("{}, pool {}", hub.name, pool.name);
    let share = share(Some(&pool.name), &hub.core.id, 0);
    let mut member = pool.rules.work.admit(hub, name, share)?;
    let (address, progress) = member.become_stage();
    inlets.receivers.retain(|(address, _)| !address.has_left());
    inlets.receivers.push((address.clone(), progress));

    pool.add_feeder();
    let feeder = Feeder {
        hub: hub.clone(),
        _reporter: hub.undelivered.reporter(),
        pool: pool.clone(),
        address: address.clone(),
        member: Some(member),
        jobs: Vec::new(),
    };
    let (running, ended) = tokio::sync::oneshot::channel();
    let earlier = inlets.last_feeder.replace(ended);
    hub.core.tasks.spawn_link(async move {
        if let Some(earlier) = earlier {
            earlier.await.ok();
        }
        feeder.run().await;
        drop(running);
    });
    Some(address)
}

impl Feeder {
    async fn run(mut self) {
        while self.feed().await.is_ok() {}
        // The pool has not left the group: the engine is closed.
        let is_member = self.pool.inlets.lock().member.as_ref() == Some(&self.address);
        if is_member {
            self.pool.change_workers(&self.hub, || self.pool.close(None));
        }
    }

    /// Adds some jobs, or waits for space.
    async fn feed(&mut self) -> Result<(), RecvError> {
        let space = self.pool.free_space().min(JOBS);
        if space > 0 {
            self.take(space).await?;
            self.gather(space).await;
            self.add_jobs();
        } else if self.pool.rules.pace.waits() {
            wait_for_relief(&self.pool, &self.address).await;
        } else {
            self.sort().await?;
        }
        Ok(())
    }

    /// Lets a stream's sender go on, if it is a task of this thread. Each link then writes fewer and larger packets.
    async fn gather(&mut self, max: usize) {
        let mut before = 0;
        while (before + STREAM..max).contains(&self.jobs.len()) {
            before = self.jobs.len();
            yield_now().await;
            self.take_present(max);
        }
    }

    /// Until the pool has space again, admits each job by the queue that it would join. A queue that stays full for the
    /// patience is slow, and its jobs are skipped. So a stuck worker costs only its own jobs.
    async fn sort(&mut self) -> Result<(), RecvError> {
        let (hub, pool) = (self.hub.clone(), self.pool.clone());
        let mut slow_queues = Vec::new();
        loop {
            tokio::select! {
                biased;
                () = pool.relief() => return Ok(()),
                taken = self.take(pool.rules.jobs.min(JOBS)) => taken?,
            }
            pool.add_unsorted(&mut self.jobs);
            loop {
                let (skipped, full_queue) = pool.sort(&mut slow_queues);
                let (reason, error) = (Undeliverable::Skipped, AskError::Busy);
                pool.rules.work.give_up(&hub, skipped, Loss { node: &hub.core.id, reason, error });
                let Some(queue) = full_queue else { break };
                pool.give_up_orphans(&hub);
                let mut pace = pool.rules.pace;
                if !pace.is_relieved(wait_for_relief(&pool, &self.address)).await {
                    slow_queues.push(queue);
                }
            }
            self.mark_handled();
        }
    }

    /// Waits for messages, and makes jobs of `max` at most. Cancel safe.
    async fn take(&mut self, max: usize) -> Result<(), RecvError> {
        let member = self.member.as_mut().ok_or(RecvError::Closed)?;
        member.take_next(&self.hub, &mut self.jobs).await?;
        self.take_present(max);
        Ok(())
    }

    fn take_present(&mut self, max: usize) {
        self.member.iter_mut().for_each(|it| it.take_present(&self.hub, max, &mut self.jobs));
    }

    fn add_jobs(&mut self) {
        self.pool.add(&mut self.jobs);
        self.mark_handled();
    }

    fn mark_handled(&mut self) {
        self.pool.give_up_orphans(&self.hub);
        self.member.iter_mut().for_each(|member| member.mark_handled());
    }
}

/// Waits until a full pool takes jobs again, and meanwhile tells it of the messages that wait for its `member`.
async fn wait_for_relief(pool: &Pool, member: &Address<()>) {
    let mut relief = pin!(pool.relief());
    loop {
        pool.note_unread(member.unread());
        if timeout(LOOK, &mut relief).await.is_ok() {
            return;
        }
    }
}

impl Drop for Feeder {
    fn drop(&mut self) {
        // The task may have been cancelled with its runtime.
        self.take_present(usize::MAX);
        self.add_jobs();
        self.member.take().into_iter().for_each(|member| member.take_rest(&mut self.jobs));
        self.add_jobs();
        self.pool.remove_feeder();
    }
}
