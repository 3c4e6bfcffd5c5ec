//! What a topic does with its messages for the parts that do not know their type.

use std::sync::Arc;

use super::messages::{AnyMessages, JobReader, Messages, NewAccount};
use super::subscriber::{Account, Input, Replay, Visit};
use crate::engine::MemberOptions;
use crate::node::codec::{Agreed, Message};
use crate::node::identity::NodeId;
use crate::node::link::{Reporter, Source, TopicState, try_clone, unpacked};
use crate::node::loss::Undeliverable;
use crate::node::pool::{AnyMessage, Job};
use crate::node::tasks::BoxFuture;
use crate::{Address, Progress, Receiver, RecvError, Seq, TryRecvError};

impl<T: Message> AnyMessages for Messages<T> {
    fn retains_any(&self) -> bool {
        !self.retained.is_empty()
    }

    fn has_receiver_of_reports(&self) -> bool {
        self.undelivered.has_receiver()
    }

    fn reporter(&self) -> Reporter {
        self.undelivered.reporter()
    }

    fn end_reports(&self) {
        self.undelivered.end();
    }

    fn report_jobs(
        &self,
        topic: &TopicState,
        jobs: Vec<Job>,
        node: &NodeId,
        reason: &Undeliverable,
    ) {
        let messages = jobs.into_iter().map(|job| (job.seq(), Some(job.message.into_typed::<T>())));
        topic.report(messages.collect(), node, reason);
    }

    fn admit_pool(&self, topic: &TopicState, (name, share): (String, u64)) -> Box<dyn JobReader> {
        let options = MemberOptions { gets_keys: true, ..MemberOptions::default() };
        Box::new(topic.group.cast::<T>().admit(name, share, options).0)
    }

    fn admit_remote(
        &self,
        topic: &Arc<TopicState>,
        member: (String, u64),
        after: Option<Seq>,
        agreed: Agreed,
    ) -> NewAccount {
        let (member, Replay { begins_after, lacks, messages }) = topic.admit::<T>(member, after);
        let (topic, address) = (topic.clone(), member.address().cast());
        let input = Input::new(member, messages, self.retained.capacity());
        let open = move |remote| -> Box<dyn Source> {
            Box::new(Account::new(topic, remote, (input, begins_after), agreed))
        };
        NewAccount { address, begins_after, lacks, open: Box::new(open) }
    }
}

impl<T: Message> JobReader for Receiver<T> {
    fn become_stage(&mut self) -> (Address<()>, Progress) {
        (self.address().cast(), self.stage())
    }

    fn take_next<'a>(
        &'a mut self,
        topic: &'a TopicState,
        jobs: &'a mut Vec<Job>,
    ) -> BoxFuture<'a, Result<(), RecvError>> {
        Box::pin(async {
            match self.recv_ref_async().await {
                Ok(it) => add_job(topic, jobs, it.seq(), &*it, it.key_hash()),
                Err(RecvError::Notice) => {}
                Err(closed) => return Err(closed),
            }
            Ok(())
        })
    }

    fn take_present(&mut self, topic: &TopicState, max: usize, jobs: &mut Vec<Job>) {
        while jobs.len() < max {
            let taken = self.try_recv_ref().map(|it| {
                add_job(topic, jobs, it.seq(), &*it, it.key_hash());
                it.followers_without_key()
            });
            match taken {
                // A batch is faster, and has no keys.
                Ok(followers) => {
                    let count = followers.min(max - jobs.len());
                    let keep: Visit<'_, T> = &mut |seq, it| add_job(topic, jobs, seq, it, None);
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
fn add_job<T: Message>(
    topic: &TopicState,
    jobs: &mut Vec<Job>,
    seq: Seq,
    message: &T,
    key: Option<u64>,
) {
    match try_clone(message).map(unpacked) {
        Some(copy) => jobs.push(Job::new(AnyMessage::new(copy), Some(seq), key)),
        None => topic.report::<T>(vec![(None, None)], &topic.core.id, &Undeliverable::Skipped),
    }
}
