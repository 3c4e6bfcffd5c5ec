//! What the handles of a topic share with the tasks of its links.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::audience::Audience;
use super::local::Local;
use super::loss::Undelivered;
use super::remote::{Command, Remote};
use super::reports::Reports;
use super::subscription::Phase;
use crate::node::codec::{Encoding, Message, Mismatch};
use crate::node::core::Core;
use crate::node::event::Event;
use crate::node::peers::remember;
use crate::node::reason::{Ended, Refusal};
use crate::node::registry::PastLink;
use crate::node::stats::Earlier;
use crate::node::wire::LinkEnd;
use crate::{Address, Broadcaster, Group, Receiver, Seq};

pub(super) struct TopicState<T: Message> {
    pub(super) core: Arc<Core>,
    pub(super) name: String,
    pub(super) settings: Arc<Settings<T>>,
    /// No message of an earlier topic of this name has a higher number.
    pub(super) sent_earlier: Seq,
    pub(super) group: Group<T>,
    /// Keeps the members open while the node runs, also if there is no other source.
    pub(super) source: Mutex<Option<Broadcaster<T>>>,
    /// Subscribers on other nodes.
    pub(super) remotes: Mutex<Vec<Arc<Remote<T>>>>,
    /// Their last links that have ended. A subscriber without a connection asks later.
    pub(super) past_links: Mutex<VecDeque<PastLink>>,
    /// What was sent to those that have ended. It changes only under the lock of `remotes`.
    pub(super) earlier: Mutex<Earlier>,
    /// Subscribers on this node.
    pub(super) locals: Mutex<Vec<Arc<Local<T>>>>,
    pub(super) audience: Audience,
    pub(super) undelivered: Reports<Undelivered<T>>,
    pub(super) undelivered_count: AtomicU64,
    /// How many messages of other nodes have arrived, counted once for each subscription.
    pub(super) received: AtomicU64,
    /// How many members the group has.
    pub(super) subscribers: watch::Sender<usize>,
}

pub(super) struct Settings<T> {
    /// What both ends of a subscription call the messages' type, if they do.
    pub(super) schema: Option<String>,
    pub(super) encoding: Encoding<T>,
    pub(super) message_max: usize,
    /// How many messages the lanes to a subscriber hold.
    pub(super) capacity: Option<usize>,
}

impl<T: Message> TopicState<T> {
    /// Creates a receiver with the topic's name and sizes.
    pub(super) fn new_receiver<U: Send + 'static>(&self) -> Receiver<U> {
        let options = self.core.engine.options().name(&self.name);
        let options = match self.settings.capacity {
            Some(capacity) => options.capacity(capacity),
            None => options,
        };
        options.receiver().expect("the size was checked when the topic was made")
    }

    pub(super) fn other_codec(&self, Mismatch { publisher, subscriber }: Mismatch) -> Refusal {
        Refusal::OtherCodec { topic: self.name.clone(), expected: publisher, found: subscriber }
    }

    pub(super) fn count_received(&self, messages: u64) {
        // Relaxed: a count.
        self.received.fetch_add(messages, Relaxed);
    }

    /// Counts undelivered messages, and passes them on.
    pub(super) fn report(&self, messages: Vec<Option<Undelivered<T>>>) {
        if !messages.is_empty() {
            self.core.topics.note_loss();
            // Relaxed: a count.
            self.undelivered_count.fetch_add(messages.len() as u64, Relaxed);
            self.undelivered.send(messages);
        }
    }

    /// The members of the group may have changed.
    pub(super) fn count_subscribers(&self) {
        count(&self.subscribers, &self.group);
    }

    /// Takes a subscriber of another node out of the group. Its account gets what was sent before.
    pub(super) fn dismiss(&self, remote: &Remote<T>) {
        remote.stop_listening();
        self.dismiss_member(&remote.address);
    }

    /// A subscriber of this node takes nothing new from this node. It gets what was sent before.
    pub(super) fn dismiss_local(&self, local: &Local<T>) {
        *local.listener.lock() = None;
        self.dismiss_member(&local.member);
    }

    fn dismiss_member(&self, member: &Address<T>) {
        let subscribers = self.subscribers.clone();
        self.group.dismiss(member, move |group| count(&subscribers, group));
    }

    /// A link has ended, and has reported so many messages.
    pub(super) fn forget(&self, remote: &Arc<Remote<T>>, end: LinkEnd, undelivered: u64) {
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
    pub(super) fn remove(&self, receiver: u64, at_once: bool) -> bool {
        let remote = self.remotes.lock().iter().find(|it| it.address.id() == receiver).cloned();
        let Some(remote) = remote else {
            if at_once {
                return self.end_subscription(receiver, Ended::Removed);
            }
            // A subscriber of this node that only leaves the group goes on with the other nodes.
            let is_member = |it: &Arc<Local<T>>| {
                it.member.id() == receiver && self.group.members().contains(&it.member)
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
    pub(super) fn local(&self, receiver: u64) -> Option<Arc<Local<T>>> {
        self.locals.lock().iter().find(|local| local.has_id(receiver)).cloned()
    }

    /// Ends a subscription of this node, with all its links. Returns false if there is none.
    pub(super) fn end_subscription(&self, receiver: u64, reason: Ended) -> bool {
        let found = self.locals.lock().extract_if(.., |local| local.has_id(receiver)).next();
        let Some(local) = found else { return false };
        local.enter(Phase::Ended(reason));
        if reason == Ended::Removed {
            *local.listener.lock() = None;
            self.group.expel(&local.member);
            self.count_subscribers();
        } else {
            self.dismiss_local(&local);
        }
        true
    }
}

fn count<T: Message>(subscribers: &watch::Sender<usize>, group: &Group<T>) {
    // Counted under the lock, so that the last change wins.
    subscribers.send_modify(|count| *count = group.len());
}
