//! `Hub`: the links of one topic at this node, in both directions, and what they share.
//!
//! The hub knows no type of messages, so it is compiled once. It knows each subscriber only by a [`Route`].
//!
//! | file | content |
//! |---|---|
//! | `terms` | what the two ends of a link agree on |
//! | `presence` | whether there is a subscriber, and how many |
//! | `reports` | the receivers of what is undelivered |
//! | `local`, `remote` | a subscriber on this node, and one on another node |

mod local;
mod presence;
mod remote;
mod reports;
mod terms;

pub(crate) use local::{Follow, Local, ReceiverView};
pub(crate) use presence::is_subscriber;
pub(crate) use remote::{Command, Commands, Remote};
pub(crate) use reports::{Reporter, push};
pub(crate) use terms::{Terms, other_codec};

use std::any::Any;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use super::subscription::Phase;
use crate::node::core::Core;
use crate::node::peers::remember;
use crate::node::registry::PastLink;
use crate::node::stats::Earlier;
use crate::node::tasks::BoxFuture;
use crate::node::wire::LinkEnd;
use crate::node::{Ended, Event, Gap, Message, NodeId, Undeliverable, Undelivered};
use crate::sync::Mutex;
use crate::{Address, Group, Notice, Receiver, Seq, Ticket};
use local::CloseOnDrop;
use presence::{Presence, SubscriberCount};
use reports::{AnyReports, Reports};

pub(crate) struct Hub {
    pub(crate) this: Weak<Self>,
    pub(crate) core: Arc<Core>,
    pub(crate) name: String,
    pub(crate) terms: Terms,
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
    pub(crate) undelivered: Box<dyn AnyReports>,
    pub(crate) presence: Presence,
    pub(crate) undelivered_count: AtomicU64,
    /// How many messages of other nodes have arrived, counted once for each subscription.
    pub(crate) received: AtomicU64,
    pub(crate) subscriber_count: SubscriberCount,
}

/// How the messages of this node reach one subscriber, on any node.
pub(crate) trait Route: Any + Send + Sync {
    /// Takes no new messages. The subscriber gets what was sent before.
    fn dismiss(&self, hub: &Hub);

    /// The subscriber of this node has ended.
    fn end(&self, hub: &Hub, reason: Ended);

    /// Whether the subscriber can still be dismissed.
    fn is_member(&self, hub: &Hub) -> bool;

    /// Whether the route may get further messages when the node leaves. It then ends the subscription itself.
    fn outlasts_leave(&self) -> bool {
        false
    }

    /// Whether the subscriber can finish a message after its receiver has closed and gone.
    fn outlasts_receiver(&self) -> bool {
        false
    }

    /// Returns the receiver that a message passes before the subscriber's own, if there is one.
    fn forwarder(&self) -> Option<&ReceiverView> {
        None
    }

    /// Waits until a dismissed route to a subscriber of this node has ended. Returns whether nothing was lost.
    fn ended(&self) -> BoxFuture<'_, bool>;
}

impl Hub {
    /// Creates the hub of a group, for messages of the type `T`.
    pub(crate) fn new<T: Message>(
        core: &Arc<Core>,
        name: &str,
        terms: Terms,
        group: Group<()>,
    ) -> Arc<Self> {
        Arc::new_cyclic(|this| Self {
            this: this.clone(),
            core: core.clone(),
            name: name.to_owned(),
            terms,
            sent_earlier: core.topics.last_freed(),
            source: Mutex::new(Some(Box::new(group.cast::<T>().broadcaster()))),
            group,
            remotes: Mutex::default(),
            past_links: Mutex::default(),
            strangers: Mutex::default(),
            earlier: Mutex::default(),
            locals: Mutex::default(),
            undelivered: Box::new(Reports::<Undelivered<T>>::new()),
            presence: Presence::default(),
            undelivered_count: AtomicU64::new(0),
            received: AtomicU64::new(0),
            subscriber_count: SubscriberCount::default(),
        })
    }

    /// Creates a receiver with the topic's name and sizes. Its lanes hold at least so many messages.
    pub(crate) fn new_receiver<U: Send + 'static>(&self, messages: usize) -> Receiver<U> {
        let options = self.core.engine.options().name(&self.name);
        let options = options.capacity(self.group.capacity().max(messages).min(1 << 31));
        options.receiver().expect("the sizes are in range")
    }

    /// Sends a gap to a subscriber. None if its receiver has gone.
    pub(crate) fn tell_gap(&self, subscriber: &Address<()>, gap: Gap) -> Option<Ticket> {
        let missing = gap.missing();
        self.core.engine.notify(subscriber, Notice::gap(gap, missing)).ok()
    }

    /// Returns the receivers of what is undelivered.
    pub(crate) fn reports<T: Message>(&self) -> &Reports<Undelivered<T>> {
        (&*self.undelivered as &dyn Any).downcast_ref().expect("a topic has one type of messages")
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
        self.reports().send(messages.into_iter().map(undelivered).collect());
    }

    /// A subscriber on this `node` has joined. It is a loss if a publisher has not waited for it at the start.
    pub(crate) fn check_start_up(&self, node: &NodeId) {
        if self.core.start_up.may_have_missed(node, &self.core.id) {
            self.group.assign_sent();
            if self.group.last_broadcast() > Seq::ZERO {
                self.core.topics.note_loss();
            }
        }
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
        remote.route.dismiss(self);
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
        if local.route.outlasts_receiver() || local.receiver.address.endpoint.is_stage() {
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

    /// A subscriber of this node takes nothing new from this node. It gets what was sent before.
    pub(crate) fn dismiss_local(&self, local: &Local) {
        *local.listener.lock() = None;
        local.route.dismiss(self);
    }

    /// Takes a member out of the group, after what was sent to it.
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
        let remote = self.remotes.lock().iter().find(|it| it.address.id() == receiver).cloned();
        let Some(remote) = remote else {
            if at_once {
                return self.end_subscription(receiver, Ended::Removed);
            }
            // A subscriber of this node that only leaves the group goes on with the other nodes.
            let is_member =
                |it: &Arc<Local>| it.member.id() == receiver && it.route.is_member(self);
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
        // Such a subscriber can still give a message back, or be dropped.
        let goes_on = reason == Ended::Left && locals[index].route.outlasts_leave();
        let local = if goes_on { locals[index].clone() } else { locals.remove(index) };
        drop(locals);

        local.enter(Phase::Ended(reason));
        *local.listener.lock() = None;
        if !goes_on {
            local.route.end(self, reason);
        }
        true
    }
}
