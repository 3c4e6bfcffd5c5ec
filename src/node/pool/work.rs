//! `Work`: where the jobs of a pool come from, and where those go that no worker gets.

use std::marker::PhantomData;

use super::job::{AskError, Job};
use crate::engine::MemberOptions;
use crate::node::link::{AnyMessage, Hub, Visit, try_clone, unpacked};
use crate::node::tasks::BoxFuture;
use crate::node::{Message, NodeId, Undeliverable};
use crate::{Address, Progress, Receiver, RecvError, Seq, TryRecvError};

pub(crate) trait Work: Send + Sync {
    /// Adds a member to the group that stands for a pool. None if the jobs do not pass the group.
    fn admit(&self, hub: &Hub, name: String, share: u64) -> Option<Box<dyn JobReader>>;

    /// No worker gets these jobs any more.
    fn give_up(&self, hub: &Hub, jobs: Vec<Job>, loss: Loss<'_>);
}

/// Why jobs are given up. Messages are undelivered for the reason, and requests end with the error.
pub(crate) struct Loss<'a> {
    pub(super) node: &'a NodeId,
    pub(super) reason: Undeliverable,
    pub(super) error: AskError,
}

/// The messages of a topic.
pub(crate) struct Messages<T>(pub(crate) PhantomData<fn(T)>);

impl<T: Message> Work for Messages<T> {
    fn admit(&self, hub: &Hub, name: String, share: u64) -> Option<Box<dyn JobReader>> {
        let options = MemberOptions { gets_keys: true, ..MemberOptions::default() };
        Some(Box::new(hub.group.cast::<T>().admit(name, share, options).0))
    }

    fn give_up(&self, hub: &Hub, jobs: Vec<Job>, loss: Loss<'_>) {
        let messages = jobs.into_iter().map(|job| (job.seq(), Some(job.message.into_typed::<T>())));
        hub.report(messages.collect(), loss.node, &loss.reason);
    }
}

/// The requests of a service. Each asker puts its own into the pool.
pub(super) struct Requests;

impl Work for Requests {
    fn admit(&self, _: &Hub, _: String, _: u64) -> Option<Box<dyn JobReader>> {
        None
    }

    fn give_up(&self, _: &Hub, jobs: Vec<Job>, loss: Loss<'_>) {
        // An ask may be abandoned.
        let askers = jobs.into_iter().filter_map(|job| job.asker);
        askers.for_each(|asker| drop(asker.send(Err(loss.error.clone()))));
    }
}

/// A pool's member of the group. It makes jobs of the messages.
pub(crate) trait JobReader: Send {
    /// Makes the member a stage: a message is handled when the pool has it.
    fn become_stage(&mut self) -> (Address<()>, Progress);

    /// Waits for a message, and takes it. Cancel safe.
    fn take_next<'a>(
        &'a mut self,
        hub: &'a Hub,
        jobs: &'a mut Vec<Job>,
    ) -> BoxFuture<'a, Result<(), RecvError>>;

    /// Takes the messages that are there, until there are `max` jobs.
    fn take_present(&mut self, hub: &Hub, max: usize, jobs: &mut Vec<Job>);

    fn mark_handled(&mut self);

    /// Ends the member, and takes the messages that have no numbers.
    fn take_rest(self: Box<Self>, jobs: &mut Vec<Job>);
}

impl<T: Message> JobReader for Receiver<T> {
    fn become_stage(&mut self) -> (Address<()>, Progress) {
        (self.address().cast(), self.stage())
    }

    fn take_next<'a>(
        &'a mut self,
        hub: &'a Hub,
        jobs: &'a mut Vec<Job>,
    ) -> BoxFuture<'a, Result<(), RecvError>> {
        Box::pin(async {
            match self.recv_ref_async().await {
                Ok(it) => add_job(hub, jobs, it.seq(), &*it, it.key_hash()),
                Err(RecvError::Notice) => {}
                Err(closed) => return Err(closed),
            }
            Ok(())
        })
    }

    fn take_present(&mut self, hub: &Hub, max: usize, jobs: &mut Vec<Job>) {
        while jobs.len() < max {
            let taken = self.try_recv_ref().map(|it| {
                add_job(hub, jobs, it.seq(), &*it, it.key_hash());
                it.followers_without_key()
            });
            match taken {
                // A batch is faster, and has no keys.
                Ok(followers) => {
                    let count = followers.min(max - jobs.len());
                    let keep: Visit<'_, T> = &mut |seq, it| add_job(hub, jobs, seq, it, None);
                    self.try_handle_batch_ref(count, keep).ok();
                }
                Err(TryRecvError::Notice) => drop(self.try_recv_event()),
                Err(_) => break,
            }
        }
    }

    fn mark_handled(&mut self) {
        self.handled(Seq::MAX);
    }

    fn take_rest(self: Box<Self>, jobs: &mut Vec<Job>) {
        for message in self.into_unread() {
            jobs.push(Job::new(AnyMessage::new(message), None, None));
        }
    }
}

/// A message whose `clone` panics is only counted as undelivered.
#[inline]
fn add_job<T: Message>(hub: &Hub, jobs: &mut Vec<Job>, seq: Seq, message: &T, key: Option<u64>) {
    match try_clone(message).map(unpacked) {
        Some(copy) => jobs.push(Job::new(AnyMessage::new(copy), Some(seq), key)),
        None => hub.report::<T>(vec![(None, None)], &hub.core.id, &Undeliverable::Skipped),
    }
}
