//! `Feeder`: the task that moves messages from the topic's group into a pool.
//!
//! A pool is a member of the group while it has an active worker. A worker may join while the last one still drains.
//! The pool then joins the group again, and the new feeder begins when the old one has ended.

use std::sync::Arc;

use tokio::task::yield_now;
use tokio::time::timeout;

use crate::engine::MemberOptions;
use crate::node::codec::Message;
use crate::node::topic::feed::{Slow, Visit};
use crate::node::topic::loss::{Undeliverable, Undelivered};
use crate::node::topic::pool::{Inlets, Job, Pool};
use crate::node::topic::reports::{Reporter, try_clone};
use crate::node::topic::state::TopicState;
use crate::node::topic::subscription::share;
use crate::{Receiver, RecvError, Seq, TryRecvError};

/// How many jobs a feeder adds at once.
const JOBS: usize = 1024;
/// So many messages at once are taken for a stream, of which more is about to come.
const STREAM: usize = 64;

struct Feeder<T: Message> {
    topic: Arc<TopicState<T>>,
    /// Keeps the receivers of what is undelivered open until the last report.
    _reporter: Reporter<Undelivered<T>>,
    pool: Arc<Pool<T>>,
    /// A stage: a message is handled when the pool has it. None only in the drop.
    member: Option<Receiver<T>>,
    jobs: Vec<Job<T>>,
}

/// Makes a pool a member of the group.
pub(super) fn open_inlet<T: Message>(
    topic: &Arc<TopicState<T>>,
    pool: &Arc<Pool<T>>,
    name: &str,
    inlets: &mut Inlets<T>,
) {
    let share = share(Some(name), &topic.core.id, 0);
    let (mut member, _) = topic.group.admit(
        format!("{}, pool {name}", topic.name),
        share,
        MemberOptions { gets_keys: true, ..MemberOptions::default() },
    );
    inlets.member = Some(member.address());
    inlets.receivers.retain(|(address, _)| !address.has_left());
    inlets.receivers.push((member.address(), member.stage()));

    pool.add_feeder();
    let feeder = Feeder {
        topic: topic.clone(),
        _reporter: topic.undelivered.reporter(),
        pool: pool.clone(),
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
}

impl<T: Message> Feeder<T> {
    async fn run(mut self) {
        while self.feed().await.is_ok() {}
        // The pool has not left the group: the engine is closed.
        let is_member =
            self.pool.inlets.lock().member == self.member.as_ref().map(Receiver::address);
        if is_member {
            self.topic.change_workers(&self.pool, || self.pool.close(None));
        }
    }

    /// Adds some jobs, or waits for space.
    async fn feed(&mut self) -> Result<(), RecvError> {
        let (pool, settings) = (self.pool.clone(), &self.topic.settings);
        match pool.free_space() {
            0 if settings.slow == Slow::Wait => pool.half_free().await,
            0 => {
                if timeout(settings.patience, pool.half_free()).await.is_err() {
                    self.skip().await?;
                }
            }
            space => {
                self.take(space.min(JOBS)).await?;
                self.gather(space.min(JOBS)).await;
                self.add_jobs();
            }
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

    /// Until the pool has space again, reports the messages whose workers are far behind.
    async fn skip(&mut self) -> Result<(), RecvError> {
        let pool = self.pool.clone();
        loop {
            tokio::select! {
                biased;
                () = pool.half_free() => return Ok(()),
                taken = self.take(JOBS) => taken?,
            }
            self.topic.give_up_orphans(&pool, pool.add_some(&mut self.jobs));
            let skipped = self.jobs.drain(..).map(|job| (job.seq, Some(job.message)));
            self.topic.report(skipped, &self.topic.core.id, &Undeliverable::Skipped);
            self.mark_handled();
        }
    }

    /// Waits for messages, and makes jobs of `max` at most. Cancel safe.
    async fn take(&mut self, max: usize) -> Result<(), RecvError> {
        let member = self.member.as_mut().ok_or(RecvError::Closed)?;
        match member.recv_ref_async().await {
            Ok(it) => self.jobs.extend(to_job(&self.topic, it.seq(), &*it, it.key_hash())),
            Err(RecvError::Notice) => {}
            Err(closed) => return Err(closed),
        }
        self.take_present(max);
        Ok(())
    }

    fn take_present(&mut self, max: usize) {
        let Self { member: Some(member), topic, jobs, .. } = self else { return };
        while jobs.len() < max {
            let taken = member.try_recv_ref().map(|it| {
                jobs.extend(to_job(topic, it.seq(), &*it, it.key_hash()));
                it.followers_without_key()
            });
            match taken {
                // A batch is faster, and has no keys.
                Ok(followers) => {
                    let count = followers.min(max - jobs.len());
                    let keep: Visit<'_, T> =
                        &mut |seq, it| jobs.extend(to_job(topic, seq, it, None));
                    member.try_recv_batch_ref(count, keep).ok();
                }
                Err(TryRecvError::Notice) => drop(member.try_recv_event()),
                Err(_) => break,
            }
        }
    }

    fn add_jobs(&mut self) {
        self.topic.give_up_orphans(&self.pool, self.pool.add(&mut self.jobs));
        self.mark_handled();
    }

    fn mark_handled(&mut self) {
        if let Some(member) = &mut self.member {
            member.handled(Seq::MAX);
        }
    }
}

/// A message whose `clone` panics is only counted as undelivered.
#[inline]
fn to_job<T: Message>(
    topic: &TopicState<T>,
    seq: Seq,
    message: &T,
    key: Option<u64>,
) -> Option<Job<T>> {
    let copy = try_clone(message);
    if copy.is_none() {
        topic.report([(None, None)].into_iter(), &topic.core.id, &Undeliverable::Skipped);
    }
    Some(Job::new(copy?, Some(seq), key))
}

impl<T: Message> Drop for Feeder<T> {
    fn drop(&mut self) {
        // The task may have been cancelled with its runtime.
        self.take_present(usize::MAX);
        self.add_jobs();
        let unread = self.member.take().into_iter().flat_map(Receiver::into_unread);
        self.jobs.extend(unread.map(|message| Job::new(message, None, None)));
        self.add_jobs();
        self.pool.remove_feeder();
    }
}
