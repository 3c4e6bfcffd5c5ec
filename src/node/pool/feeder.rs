//! `Feeder`: the task that moves messages from the topic's group into a pool.
//!
//! A worker may join a pool that was forgotten while its feeder still runs. The pool then joins the group
//! again, and the new feeder begins when the old one has ended.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::timeout;

use super::job::Job;
use super::{Inlets, Pool};
use crate::engine::Selectable;
use crate::node::link::{Reporter, TopicState, share};
use crate::node::loss::Undeliverable;
use crate::node::topic::JobReader;
use crate::{Address, RecvError};

/// How many jobs a feeder adds at once.
const JOBS: usize = 1024;
/// So many messages at once are taken for a stream, of which more is about to come.
const STREAM: usize = 64;
/// How often a feeder that waits counts the messages in its lanes. That tells their ages.
const LOOK: Duration = Duration::from_millis(100);

struct Feeder {
    topic: Arc<TopicState>,
    /// Keeps the receivers of what is undelivered open until the last report.
    _reporter: Reporter,
    pool: Arc<Pool>,
    address: Address<()>,
    /// None only in the drop.
    member: Option<Box<dyn JobReader>>,
    jobs: Vec<Job>,
}

/// Begins a pool of a new topic, before it has a worker.
pub(crate) fn require_pool(topic: &Arc<TopicState>, name: &str) {
    let pool = topic.pool(name);
    let Some(period) = pool.begin_lingering() else { return };
    join_group(topic, &pool, &mut pool.inlets.lock(), Selectable::AsFallback);
    topic.linger(&pool, period);
}

/// Makes a pool a member of the group, unless it is one.
pub(crate) fn join_group(
    topic: &Arc<TopicState>,
    pool: &Arc<Pool>,
    inlets: &mut Inlets,
    selectable: Selectable,
) {
    let member = inlets.member.take().unwrap_or_else(|| start_feeder(topic, pool, inlets));
    topic.group.set_selectable(inlets.member.insert(member), selectable);
}

fn start_feeder(topic: &Arc<TopicState>, pool: &Arc<Pool>, inlets: &mut Inlets) -> Address<()> {
    let name = format!("{}, pool {}", topic.name, pool.name);
    let share = share(Some(&pool.name), &topic.core.id, 0);
    let mut member = topic.messages.admit_pool(topic, (name, share));
    let (address, progress) = member.become_stage();
    inlets.receivers.retain(|(address, _)| !address.has_left());
    inlets.receivers.push((address.clone(), progress));

    pool.add_feeder();
    let feeder = Feeder {
        topic: topic.clone(),
        _reporter: topic.messages.reporter(),
        pool: pool.clone(),
        address: address.clone(),
        member: Some(member),
        jobs: Vec::new(),
    };
    let (running, ended) = tokio::sync::oneshot::channel();
    let earlier = inlets.last_feeder.replace(ended);
    topic.core.tasks.spawn_link(async move {
        if let Some(earlier) = earlier {
            earlier.await.ok();
        }
        feeder.run().await;
        drop(running);
    });
    address
}

impl Feeder {
    async fn run(mut self) {
        while self.feed().await.is_ok() {}
        // The pool has not left the group: the engine is closed.
        let is_member = self.pool.inlets.lock().member.as_ref() == Some(&self.address);
        if is_member {
            self.topic.change_workers(&self.pool, || self.pool.close(None));
        }
    }

    /// Adds some jobs, or waits for space.
    async fn feed(&mut self) -> Result<(), RecvError> {
        let space = self.pool.free_space().min(JOBS);
        if space > 0 {
            self.take(space).await?;
            self.gather(space).await;
            self.add_jobs();
        } else if self.pool.limits.waits {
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
        let (topic, pool) = (self.topic.clone(), self.pool.clone());
        let mut slow_queues = Vec::new();
        loop {
            tokio::select! {
                biased;
                () = pool.relief() => return Ok(()),
                taken = self.take(pool.limits.jobs.min(JOBS)) => taken?,
            }
            pool.add_unsorted(&mut self.jobs);
            loop {
                let (skipped, full_queue) = pool.sort(&mut slow_queues);
                topic.messages.report_jobs(
                    &topic,
                    skipped,
                    &topic.core.id,
                    &Undeliverable::Skipped,
                );
                let Some(queue) = full_queue else { break };
                topic.give_up_orphans(&pool);
                if !topic.pace().is_relieved(wait_for_relief(&pool, &self.address)).await {
                    slow_queues.push(queue);
                }
            }
            self.mark_handled();
        }
    }

    /// Waits for messages, and makes jobs of `max` at most. Cancel safe.
    async fn take(&mut self, max: usize) -> Result<(), RecvError> {
        let member = self.member.as_mut().ok_or(RecvError::Closed)?;
        member.take_next(&self.topic, &mut self.jobs).await?;
        self.take_present(max);
        Ok(())
    }

    fn take_present(&mut self, max: usize) {
        self.member.iter_mut().for_each(|it| it.take_present(&self.topic, max, &mut self.jobs));
    }

    fn add_jobs(&mut self) {
        self.pool.add(&mut self.jobs);
        self.mark_handled();
    }

    fn mark_handled(&mut self) {
        self.topic.give_up_orphans(&self.pool);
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
