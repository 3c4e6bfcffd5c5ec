//! What the handles of a topic share with the tasks of its links.
//!
//! The state knows no type of messages, so it is compiled once. `messages` has the parts that do, and `source` what a
//! link needs of them. `pools` lets pools join the group, linger and leave.

mod local;
mod presence;
mod remote;
mod reports;

pub(crate) use local::{Follow, Local, Reader, Route};
pub(crate) use presence::{Presence, SubscriberCount, is_subscriber};
pub(crate) use remote::{Command, Commands, Remote};
pub(crate) use reports::{Reporter, Reports, discard, push, try_clone, unpacked};

use std::any::Any;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::slow::{Pace, Slow};
use super::subscription::Phase;
use crate::node::codec::{Agreed, AnyEncoding, Offer};
use crate::node::core::Core;
use crate::node::event::Event;
use crate::node::identity::NodeId;
use crate::node::loss::Gap;
use crate::node::peers::remember;
use crate::node::pool::{POOL_CAPACITY, Pool};
use crate::node::reason::{Ended, Refusal};
use crate::node::registry::PastLink;
use crate::node::stats::Earlier;
use crate::node::topic::AnyMessages;
use crate::node::wire::{AnswerTerms, LinkEnd};
use crate::sync::Mutex;
use crate::{Address, Group, Notice, Receiver, Seq, Ticket};
use local::CloseOnDrop;

pub(crate) struct TopicState {
    pub(crate) this: Weak<Self>,
    pub(crate) core: Arc<Core>,
    pub(crate) name: String,
    pub(crate) settings: Arc<Settings>,
    /// No message of an earlier topic of this name has a higher number.
    pub(crate) sent_earlier: Seq,
    pub(crate) group: Group<()>,
    /// A broadcaster that keeps the members open while the node runs, also if there is no other source.
    pub(crate) source: Mutex<Option<Box<dyn Any + Send>>>,
    /// Subscribers on other nodes.
    pub(crate) remotes: Mutex<Vec<Arc<Remote>>>,
    /// Their last links that have ended. A subscriber without a connection asks later.
    pub(crate) past_links: Mutex<VecDeque<PastLink>>,
    /// The last nodes that take this topic for a service, or this service for a topic.
    pub(crate) strangers: Mutex<VecDeque<NodeId>>,
    /// What was sent to those that have ended. It changes only under the lock of `remotes`.
    pub(crate) earlier: Mutex<Earlier>,
    /// Subscribers on this node.
    pub(crate) locals: Mutex<Vec<Arc<Local>>>,
    /// The pools that have a worker or a handle, or that linger.
    pub(crate) pools: Mutex<Vec<Weak<Pool>>>,
    pub(crate) messages: Box<dyn AnyMessages>,
    pub(crate) presence: Presence,
    pub(crate) undelivered_count: AtomicU64,
    /// That count at the last flush of any handle.
    pub(crate) flushed: AtomicU64,
    /// How many messages of other nodes have arrived, counted once for each subscription.
    pub(crate) received: AtomicU64,
    pub(crate) subscriber_count: SubscriberCount,
}

pub(crate) struct Settings {
    /// What both ends of a subscription call the messages' type, if they do.
    pub(crate) schema: Option<String>,
    pub(crate) encoding: Arc<dyn AnyEncoding>,
    pub(crate) message_max: usize,
    /// How many messages the lanes to a subscriber hold.
    pub(crate) capacity: Option<usize>,
    /// How many bytes of unfinished jobs a pool takes.
    pub(crate) capacity_bytes: Option<usize>,
    pub(crate) policy: Policy,
    /// The node forgets these settings with the topic.
    pub(crate) is_temporary: bool,
    /// Of a service.
    pub(crate) answers: Option<Arc<dyn AnyEncoding>>,
}

/// The settings that a service does not have.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Policy {
    pub(crate) slow: Slow,
    pub(crate) patience: Duration,
    /// How many broadcasts are kept for late subscribers, and how many bytes of them.
    pub(crate) retain: usize,
    pub(crate) retain_bytes: Option<usize>,
    /// How often a job goes to another worker.
    pub(crate) repeats_max: u32,
    pub(crate) job_timeout: Option<Duration>,
    pub(crate) linger: Duration,
    pub(crate) required_pools: Vec<String>,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            slow: Slow::Wait,
            patience: Duration::from_millis(4),
            retain: 0,
            retain_bytes: None,
            repeats_max: 2,
            job_timeout: None,
            linger: Duration::from_secs(10),
            required_pools: Vec::new(),
        }
    }
}

impl TopicState {
    /// Creates a receiver with the topic's name and sizes. Its lanes hold at least so many messages.
    pub(crate) fn new_receiver<U: Send + 'static>(&self, messages: usize) -> Receiver<U> {
        let options = self.core.engine.options().name(&self.name);
        let options = options.capacity(self.group.capacity().max(messages).min(1 << 31));
        options.receiver().expect("the sizes are in range")
    }

    /// Returns the capacity that the topic has, or has the effect of. None if its defaults differ from each other.
    pub(crate) fn capacity(&self) -> Option<usize> {
        let is_uniform =
            self.group.capacity() == POOL_CAPACITY && self.settings.policy.slow == Slow::Wait;
        self.settings.capacity.or_else(|| is_uniform.then_some(POOL_CAPACITY))
    }

    /// Returns the policy for one more subscriber that can be slow.
    pub(crate) fn pace(&self) -> Pace {
        Pace::new(self.settings.policy.slow, self.settings.policy.patience)
    }

    pub(crate) fn is_service(&self) -> bool {
        self.settings.answers.is_some()
    }

    /// Returns the lower one of this node's limit for a message, and that of another node.
    pub(crate) fn message_max_with(&self, theirs: u64) -> usize {
        self.settings.message_max.min(theirs.try_into().unwrap_or(usize::MAX))
    }

    /// What this end of a service says of its answers.
    pub(crate) fn answer_terms(&self) -> Option<AnswerTerms> {
        let offer = self.settings.answers.as_ref()?.offer();
        Some(AnswerTerms { message_max: self.settings.message_max as u64, offer })
    }

    pub(crate) fn agree_on_answers(&self, theirs: &AnswerTerms) -> Result<Agreed, Refusal> {
        let ours = self.settings.answers.as_ref();
        let ours = ours.ok_or_else(|| Refusal::Service { topic: self.name.clone() })?;
        let agreed = ours.agree(&theirs.offer, self.message_max_with(theirs.message_max));
        agreed.ok_or_else(|| self.other_codec(&ours.offer(), &theirs.offer))
    }

    /// Sends a gap to a subscriber. None if its receiver has gone.
    pub(crate) fn tell_gap(&self, subscriber: &Address<()>, gap: Gap) -> Option<Ticket> {
        let missing = gap.missing();
        self.core.engine.notify(subscriber, Notice::gap(gap, missing)).ok()
    }

    pub(crate) fn other_codec(&self, publisher: &Offer, subscriber: &Offer) -> Refusal {
        let (expected, found) = (publisher.codec_name(), subscriber.codec_name());
        Refusal::OtherCodec { topic: self.name.clone(), expected, found }
    }

    pub(crate) fn count_received(&self, messages: u64) {
        // Relaxed: a count.
        self.received.fetch_add(messages, Relaxed);
    }

    /// The subscribers may have changed.
    pub(crate) fn count_subscribers(&self) {
        self.subscriber_count.recount(&self.group);
    }

    /// Takes a subscriber of another node out of the group. Its account gets what was sent before.
    pub(crate) fn dismiss(&self, remote: &Remote) {
        remote.stop_listening();
        match &remote.worker {
            Some(worker) => self.change_workers(&worker.pool, || worker.drain()),
            None => self.dismiss_member(&remote.address),
        }
    }

    /// A subscriber of this node takes nothing new from any node.
    pub(crate) fn drain_local(&self, local: &Local) {
        local.enter(Phase::Draining(Ended::Dropped));
        self.dismiss_local(local);
    }

    /// Drains a subscriber of this node whose receiver closes itself, and then lets it close. False if there is none.
    pub(crate) fn close_local(&self, receiver: u64) -> bool {
        let Some(local) = self.local(receiver).filter(|it| it.receiver.address.id() == receiver)
        else {
            return false;
        };
        self.drain_local(&local);
        // Any other subscriber finishes its messages without the end. So its receiver closes after its links, when the
        // publishers know of that.
        if self.is_service() || local.receiver.address.endpoint.is_stage() {
            local.subscription.begin_closing();
        }
        let (group, closing) = (self.group.clone(), CloseOnDrop(local.receiver.address.clone()));
        self.core.tasks.spawn(async move {
            group.dismissed(&local.member).await;
            local.handed_over().await;
            drop(closing);
        });
        true
    }

    /// Whether this is a server whose receiver has closed itself, and has got all requests. Its replies outlive that
    /// receiver.
    pub(crate) fn only_answers(&self, local: &Local) -> bool {
        self.is_service() && local.subscription.suppliers.is_complete()
    }

    /// Whether the drop of its receiver has ended a subscriber of this node.
    pub(crate) fn is_dropped(&self, local: &Local) -> bool {
        local.receiver.has_left() && !self.only_answers(local)
    }

    /// A subscriber of this node takes nothing new from this node. It gets what was sent before.
    pub(crate) fn dismiss_local(&self, local: &Local) {
        *local.listener.lock() = None;
        match local.worker() {
            Some(worker) => self.change_workers(&worker.pool, || worker.drain()),
            None => self.dismiss_member(&local.member),
        }
    }

    pub(crate) fn dismiss_member(&self, member: &Address<()>) {
        self.group.dismiss(member);
        self.count_subscribers();
    }

    /// A link has ended, and has reported so many messages.
    pub(crate) fn forget(&self, remote: &Arc<Remote>, end: LinkEnd, undelivered: u64) {
        remote.end.get_or_init(|| end);
        let past = PastLink { subscription: remote.subscription, link: remote.link, end };
        // In this order: a subscriber that asks again finds the link in one of the lists.
        remember(&mut self.past_links.lock(), past);
        let mut remotes = self.remotes.lock();
        remotes.retain(|known| !Arc::ptr_eq(known, remote));
        self.earlier.lock().add(&remote.peer.id, remote.counts().0);
        drop(remotes);
        let (node, topic) = (remote.peer.id.clone(), self.name.clone());
        self.core.tell(&Event::Unsubscribed { node, topic, reason: end.reason, undelivered });
    }

    /// Removes the subscriber with this receiver, `at_once` or after what was sent to it. False if there is none.
    pub(crate) fn remove(&self, receiver: u64, at_once: bool) -> bool {
        let is_member =
            |it: &Arc<Pool>| it.inlets.lock().member.as_ref().map(Address::id) == Some(receiver);
        if let Some(pool) = self.all_pools().into_iter().find(is_member) {
            pool.workers().into_iter().for_each(|worker| _ = self.remove(worker, at_once));
            self.forget_pool(&pool);
            return true;
        }

        let remote = self.remotes.lock().iter().find(|it| it.address.id() == receiver).cloned();
        let Some(remote) = remote else {
            if at_once {
                return self.end_subscription(receiver, Ended::Removed);
            }
            // A subscriber of this node that only leaves the group goes on with the other nodes.
            let is_member = |it: &Arc<Local>| {
                it.member.id() == receiver
                    && (it.worker().is_some() || self.group.members().contains(&it.member))
            };
            let local = self.local(receiver).filter(is_member);
            return local.inspect(|local| self.dismiss_local(local)).is_some();
        };
        // First the command: the task must not take its closed receiver for the end of the node.
        remote.tell(if at_once { Command::End } else { Command::Stop }(Ended::Removed));
        self.dismiss(&remote);
        true
    }

    /// Finds the subscriber of this node with this receiver.
    pub(crate) fn local(&self, receiver: u64) -> Option<Arc<Local>> {
        self.locals.lock().iter().find(|local| local.has_id(receiver)).cloned()
    }

    /// Ends a subscription of this node, with all its links. Returns false if there is none.
    pub(crate) fn end_subscription(&self, receiver: u64, reason: Ended) -> bool {
        let mut locals = self.locals.lock();
        let Some(index) = locals.iter().position(|local| local.has_id(receiver)) else {
            return false;
        };
        // The worker of a node that leaves goes on until its pool has finished. It can still give a job back, or be
        // dropped.
        let goes_on = reason == Ended::Left && locals[index].worker().is_some();
        let local = if goes_on { locals[index].clone() } else { locals.remove(index) };
        drop(locals);

        local.enter(Phase::Ended(reason));
        if let Some(worker) = local.worker() {
            *local.listener.lock() = None;
            if !goes_on {
                self.change_workers(&worker.pool, || worker.end(reason));
            }
        } else if reason == Ended::Removed {
            *local.listener.lock() = None;
            self.group.expel(&local.member);
            self.count_subscribers();
        } else {
            self.dismiss_local(&local);
        }
        true
    }
}
