//! The parts of a topic that know the type of its messages, and the traits by which the other parts reach them.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::subscriber::{Replay, Retained};
use crate::engine::MemberOptions;
use crate::node::codec::{Agreed, Message};
use crate::node::identity::NodeId;
use crate::node::link::{Remote, Reporter, Reports, Source, TopicState};
use crate::node::loss::{Undeliverable, Undelivered};
use crate::node::pool::Job;
use crate::node::tasks::BoxFuture;
use crate::{Address, Progress, Receiver, RecvError, Seq};

pub(crate) struct Messages<T: Message> {
    pub(crate) retained: Arc<Retained<T>>,
    pub(crate) undelivered: Reports<Undelivered<T>>,
}

/// [`Messages`] of any type. `publish/typed.rs` implements it.
pub(crate) trait AnyMessages: Any + Send + Sync {
    fn retains_any(&self) -> bool;

    fn has_receiver_of_reports(&self) -> bool;

    /// Keeps the receivers of what is undelivered open until the last report.
    fn reporter(&self) -> Reporter;

    /// Those receivers close as soon as there is no reporter.
    fn end_reports(&self);

    /// Reports jobs as undelivered to a worker on `node`.
    fn report_jobs(
        &self,
        topic: &TopicState,
        jobs: Vec<Job>,
        node: &NodeId,
        reason: &Undeliverable,
    );

    /// Adds a member to the group that stands for a pool, with a name and a share of the keys.
    fn admit_pool(&self, topic: &TopicState, member: (String, u64)) -> Box<dyn JobReader>;

    /// Adds a member to the group that stands for a subscriber on another node.
    fn admit_remote(
        &self,
        topic: &Arc<TopicState>,
        member: (String, u64),
        after: Option<Seq>,
        agreed: Agreed,
    ) -> NewAccount;
}

/// A member for a subscriber on another node, before it has a link.
pub(crate) struct NewAccount {
    pub(crate) address: Address<()>,
    /// As those of a [`Replay`].
    pub(crate) begins_after: Seq,
    pub(crate) lacks: Seq,
    pub(crate) open: Box<dyn FnOnce(Arc<Remote>) -> Box<dyn Source>>,
}

/// A pool's member of the group. It makes jobs of the messages.
pub(crate) trait JobReader: Send {
    /// Makes the member a stage: a message is handled when the pool has it.
    fn become_stage(&mut self) -> (Address<()>, Progress);

    /// Waits for a message, and takes it. Cancel safe.
    fn take_next<'a>(
        &'a mut self,
        topic: &'a TopicState,
        jobs: &'a mut Vec<Job>,
    ) -> BoxFuture<'a, Result<(), RecvError>>;

    /// Takes the messages that are there, until there are `max` jobs.
    fn take_present(&mut self, topic: &TopicState, max: usize, jobs: &mut Vec<Job>);

    fn mark_handled(&mut self);

    /// Ends the member, and takes the messages that have no numbers.
    fn take_rest(self: Box<Self>, jobs: &mut Vec<Job>);
}

impl TopicState {
    pub(crate) fn messages<T: Message>(&self) -> &Messages<T> {
        (&*self.messages as &dyn Any).downcast_ref().expect("a topic has one type of messages")
    }

    /// Adds a member with a name and a share of the keys. It begins `after` a number, or with the next message.
    pub(crate) fn admit<T: Message>(
        &self,
        (name, share): (String, u64),
        after: Option<Seq>,
    ) -> (Receiver<T>, Replay<T>) {
        let group = self.group.cast();
        if let Some(after) = after {
            return self.messages().retained.admit(&group, (name, share), after);
        }
        let (member, joined_at) = group.admit(name, share, MemberOptions::default());
        let lacks = self.group.last_broadcast().min(joined_at);
        (member, Replay { begins_after: joined_at, lacks, messages: VecDeque::new() })
    }

    /// Counts the undelivered messages of a subscriber on `node`, and passes them on. Each has its number if there is
    /// one, and its value if there is a copy.
    pub(crate) fn report<T: Message>(
        &self,
        messages: Vec<(Option<Seq>, Option<T>)>,
        node: &NodeId,
        reason: &Undeliverable,
    ) {
        if messages.is_empty() {
            return;
        }
        self.core.topics.note_loss();
        // Relaxed: a count.
        self.undelivered_count.fetch_add(messages.len() as u64, Relaxed);

        let undelivered = |(seq, message): (_, Option<T>)| {
            Some(Undelivered { message: message?, node: node.clone(), reason: reason.clone(), seq })
        };
        self.messages().undelivered.send(messages.into_iter().map(undelivered).collect());
    }
}
