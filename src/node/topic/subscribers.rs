//! Subscribers come and go: those of this node, and those of others, whose links have tasks of their own.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::arrivals::Wrap;
use super::options::TopicError;
use super::publish::Publishing;
use super::remote::{Command, Remote};
use super::state::{AnySubscription, TopicState};
use super::subscribe::Subscription;
use crate::node::codec::Message;
use crate::node::event::Event;
use crate::node::identity::NodeId;
use crate::node::peers::Peer;
use crate::node::reason::{Ended, Refusal};
use crate::node::registry::{AnyTopic, Arrived};
use crate::node::stats::{SubscriberStats, TopicStats};
use crate::node::wire::Subscribed;
use crate::{Address, Progress, Seq};

/// Adds a subscription of this node: to its own group, and at all other nodes.
pub(super) fn subscribe<T: Message, U: Send + 'static>(
    topic: &Arc<TopicState<T>>,
    id: u64,
    (address, member): (Address<U>, Address<T>),
    (progress, forwarded): (Progress, Option<Progress>),
    wrap: Wrap<T, U>,
) -> Result<(), TopicError> {
    let core = &topic.core;
    let (receiver, dropped) = (address.id(), progress.reached(Seq::MAX));
    let subscription = Subscription::new(topic, id, (address, member), (progress, forwarded), wrap);
    // Under the lock, so that the end of the node finds it.
    let mut subscriptions = topic.subscriptions.lock();
    if topic.source.lock().is_none() {
        return Err(TopicError::Left);
    }
    subscriptions.push(subscription.clone());
    drop(subscriptions);
    topic.count_subscribers();
    // A node that comes now finds the subscription, or is found here.
    for peer in core.peers.all() {
        subscription.clone().follow(&peer);
    }
    let topic = topic.clone();
    core.runtime.spawn(async move {
        // A dropped receiver counts as infinitely far. An error says the same of a stage, and of a closed engine.
        dropped.await.ok();
        topic.end_subscription(receiver, Ended::Dropped);
    });
    Ok(())
}

/// The id of a subscription in the group of each node, which decides over its share of the keys.
pub(super) fn share(node: &NodeId, subscription: u64) -> u64 {
    let numbers = [node.life().to_le_bytes(), subscription.to_le_bytes()];
    let bytes = node.name().bytes().chain(numbers.into_iter().flatten());
    // FNV-1a. The group mixes it further.
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

impl<T: Message> AnyTopic for TopicState<T> {
    fn serve(self: Arc<Self>, arrived: Arrived) {
        let Arrived { peer, request, send, recv, place } = arrived;
        if let (Some(expected), Some(found)) = (&self.schema, &request.schema)
            && expected != found
        {
            let (topic, expected, found) = (self.name.clone(), expected.clone(), found.clone());
            let reason = Refusal::OtherSchema { topic, expected, found };
            return self.core.refuse(&peer, send, Subscribed::Refused(reason));
        }
        if peer.is_removed(request.subscription) {
            return self.core.refuse(&peer, send, Subscribed::Ended(Ended::Removed));
        }
        let received = request.received;
        let mut remotes = self.remotes.lock();
        let is_of_peer = |it: &&Arc<Remote>| Arc::ptr_eq(&it.peer, &peer);
        if let Some(known) = remotes.iter().filter(is_of_peer).find(|it| it.link == request.link) {
            return known.tell(Command::Attach { received, send, recv });
        }
        if self.source.lock().is_none() || self.core.engine.is_closed() {
            return self.core.refuse(&peer, send, Subscribed::Ended(Ended::Left));
        }
        if received > 0 {
            return self.core.refuse(&peer, send, Subscribed::Ended(Ended::Down));
        }
        let Some(place) = place else {
            let reason = Refusal::TooManySubscriptions { max: self.core.limits.subscriptions };
            return self.core.refuse(&peer, send, Subscribed::Refused(reason));
        };
        // The subscriber has given up an earlier link.
        let earlier = remotes.iter().filter(is_of_peer);
        for earlier in earlier.filter(|it| it.subscription == request.subscription) {
            earlier.tell(Command::End(Ended::Down));
        }
        let share = share(&peer.id, request.subscription);
        let receiver = self.group.subscribe_as(format!("{} at {}", self.name, peer.id), share);
        let (subscription, link, address) =
            (request.subscription, request.link, receiver.address().id());
        let (remote, commands) = Remote::new(peer.clone(), subscription, link, address);
        remote.tell(Command::Attach { received, send, recv });
        remotes.push(remote.clone());
        drop(remotes);
        self.count_subscribers();
        let (node, topic) = (peer.id.clone(), self.name.clone());
        self.core.events.send(&Event::Subscribed { node, topic });
        let publishing = Publishing::new(self.clone(), remote, receiver, commands, place);
        self.core.spawn_link(publishing.run());
    }

    fn meet(&self, peer: &Arc<Peer>) {
        let subscriptions = self.subscriptions.lock().clone();
        subscriptions.into_iter().for_each(|subscription| subscription.follow(peer));
    }

    fn has_subscription(&self, id: u64) -> bool {
        self.subscriptions.lock().iter().any(|subscription| subscription.id() == id)
    }

    fn leave(&self) {
        let subscriptions = std::mem::take(&mut *self.subscriptions.lock());
        // Without the source, there are no further ones.
        drop(self.source.lock().take());
        subscriptions.iter().for_each(|subscription| subscription.end(Ended::Left));
        self.remotes.lock().iter().for_each(|remote| remote.tell(Command::Leave));
    }

    fn end(&self) {
        self.undelivered.end();
    }

    fn stats(&self) -> TopicStats {
        let remotes = self.remotes.lock().clone();
        let receivers = self.core.engine.stats().receivers;
        let subscribers = remotes.iter().map(|remote| {
            let (sent, handled) = remote.counts();
            let receiver = receivers.iter().find(|receiver| receiver.id == remote.address);
            let waiting = receiver.map_or(0, |receiver| receiver.depth);
            SubscriberStats { node: remote.peer.id.clone(), sent, handled, waiting }
        });
        TopicStats {
            name: self.name.clone(),
            subscriptions: self.subscriptions.lock().len(),
            // Relaxed, both: counts.
            received: self.received.load(Relaxed),
            undelivered: self.undelivered_count.load(Relaxed),
            subscribers: subscribers.collect(),
        }
    }

    fn as_any(self: Arc<Self>) -> Arc<dyn std::any::Any + Send + Sync> {
        self
    }
}
