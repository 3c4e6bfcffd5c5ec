//! Subscribers come and go: those of this node, and those of others, whose links have tasks of their own.

use std::hash::Hasher;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use fnv::FnvHasher;
use parking_lot::Mutex;

use super::local::{Follow, Local, Reader};
use super::publish::{Account, Publishing};
use super::remote::{Command, Remote};
use super::state::TopicState;
use super::subscribe::{Destination, Wrap, follow};
use super::subscription::{Phase, Subscription};
use crate::node::codec::{Format, Message};
use crate::node::event::Event;
use crate::node::identity::NodeId;
use crate::node::peers::Peer;
use crate::node::reason::{Ended, Refusal};
use crate::node::registry::{AnyTopic, Arrived, Past, Stage};
use crate::node::stats::{SubscriberStats, TopicStats};
use crate::node::wire::{LinkEnd, PublisherTerms, Subscribe, Subscribed, encode_frame};
use crate::sync::Waiting;
use crate::{Address, Progress, Receiver, Seq, Ticket};

/// The id of a subscription in the group of each node, which decides over its share of the keys.
pub(super) fn share(node: &NodeId, subscription: u64) -> u64 {
    // FNV-1a. The group mixes it further.
    let mut hasher = FnvHasher::default();
    hasher.write(node.short_name().as_bytes());
    hasher.write(&node.life().to_le_bytes());
    hasher.write(&subscription.to_le_bytes());
    hasher.finish()
}

impl<T: Message> TopicState<T> {
    /// Adds a subscription of this node, whose `member` has joined the group. False if the node leaves.
    pub(super) fn add_local<U: Wrap<T>>(
        self: &Arc<Self>,
        id: u64,
        receiver: &mut Receiver<U>,
        (member, forwarder): (Address<T>, Option<Reader>),
    ) -> bool {
        let subscription = Arc::new(Subscription::new(id, receiver.progress()));
        let observer = subscription.clone();
        receiver.observe_outcomes(move |seq, outcome| observer.add_outcome(seq, outcome));
        let (address, member_id) = (receiver.address(), member.id());
        // A closed engine has no sender, and the receiver gets nothing.
        let follow = self.core.engine.sender(&address).ok().map(|source| {
            let (topic, subscription) = (self.clone(), subscription.clone());
            let to = Arc::new(Destination { topic, subscription, address, source });
            Arc::new(move |peer: &Arc<Peer>| follow(&to, peer)) as Follow
        });
        let dropped = subscription.progress.reached(Seq::MAX);

        // Under the lock, so that the end of the node finds it.
        let mut locals = self.locals.lock();
        if self.core.topics.stage() != Stage::Running {
            return false;
        }
        let local = Arc::new(Local {
            subscription,
            member,
            forwarder,
            receiver: Reader::of(receiver),
            follow: Mutex::new(follow),
            listener: Mutex::new(Some(self.audience.add())),
        });
        locals.push(local.clone());
        drop(locals);
        self.count_subscribers();

        // A node that comes now finds the subscription, or is found here.
        self.core.peers.all().iter().for_each(|peer| local.meet(peer));
        let topic = self.clone();
        self.core.tasks.spawn(async move {
            // A dropped receiver counts as infinitely far. An error says the same of a stage, and of a closed engine.
            dropped.await.ok();
            topic.end_subscription(member_id, Ended::Dropped);
        });
        true
    }

    /// Finds the format for a subscriber of another node.
    fn agree(&self, Arrived { request, terms, .. }: &Arrived) -> Result<Format<T>, Refusal> {
        if let (Some(expected), Some(found)) = (&self.settings.schema, &request.schema)
            && expected != found
        {
            let (topic, expected, found) = (self.name.clone(), expected.clone(), found.clone());
            return Err(Refusal::OtherSchema { topic, expected, found });
        }
        let format = self.settings.encoding.sending(terms.as_ref().map(|terms| &terms.offer));
        format.map_err(|mismatch| self.other_codec(mismatch))
    }

    /// Why the link that is asked for cannot begin. It is not running.
    fn find_end(&self, request: &Subscribe) -> Option<LinkEnd> {
        if let Some(end) = self.past_links.lock().iter().find_map(|past| past.end_for(request)) {
            return Some(end);
        }
        if request.received > 0 {
            return Some(LinkEnd::uncounted(Ended::Down));
        }
        let has_left = self.source.lock().is_none() || self.core.engine.is_closed();
        has_left.then(|| LinkEnd::uncounted(Ended::Left))
    }

    /// Ends the links that a subscription has given up. Returns whether any of its earlier links had a message.
    fn end_earlier(&self, remotes: &[Arc<Remote<T>>], subscription: u64) -> bool {
        let mut had_message = false;
        for earlier in remotes.iter().filter(|it| it.subscription == subscription) {
            earlier.tell(Command::End(Ended::Down));
            self.dismiss(earlier);
            had_message |= earlier.address.assign_sent() > Seq::ZERO;
        }
        let past_links = self.past_links.lock();
        let mut earlier = past_links.iter().filter(|past| past.subscription == subscription);
        had_message || earlier.any(|past| past.end.messages != Some(0))
    }
}

impl<T: Message> AnyTopic for TopicState<T> {
    fn serve(self: Arc<Self>, arrived: Arrived) {
        let format = self.agree(&arrived);
        let Arrived { peer, request, terms, send, recv, has_waited } = arrived;
        let format = match format {
            Ok(format) => format,
            Err(reason) => return self.core.refuse(&peer, send, reason),
        };

        let received = request.received;
        let mut remotes = self.remotes.lock();
        // The link of an earlier peer is about to end. It drops the stream, and the subscriber asks again.
        let is_it = |it: &&Arc<Remote<T>>| it.peer.id == peer.id && it.link == request.link;
        if let Some(known) = remotes.iter().find(is_it) {
            return known.tell(Command::Attach { received, send, recv });
        }
        if let Some(end) = self.find_end(&request) {
            return self.core.tell_end(&peer, send, end);
        }
        let Some(place) = peer.take_place(self.core.limits.subscriptions) else {
            let reason = Refusal::TooManySubscriptions { max: self.core.limits.subscriptions };
            return self.core.refuse(&peer, send, reason);
        };

        let had_message = self.end_earlier(&remotes, request.subscription);
        let name = format!("{} at {}", self.name, peer.id);
        let (receiver, joined_at) = self.group.admit(name, share(&peer.id, request.subscription));
        let last = if had_message { joined_at } else { self.group.last_broadcast().min(joined_at) };
        let last = if has_waited { last } else { last.max(self.sent_earlier) };
        let (remote, commands) =
            Remote::new(peer.clone(), &request, receiver.address(), self.audience.add());
        remote.tell(Command::Attach { received, send, recv });
        remotes.push(remote.clone());
        drop(remotes);
        let allowed = terms.and_then(|terms| usize::try_from(terms.message_max).ok());
        let message_max = self.settings.message_max.min(allowed.unwrap_or(usize::MAX));
        let account =
            Account::new(self.clone(), remote.clone(), (receiver, joined_at), format, message_max);

        self.count_subscribers();
        self.core.tell(&Event::Subscribed { node: peer.id.clone(), topic: self.name.clone() });
        let terms = PublisherTerms { sent_before: last, offer: self.settings.encoding.offer() };
        let answer = encode_frame(&(Subscribed::Accepted { joined_at }, terms));
        let answer = answer.expect("an offer fits into a frame").into();
        let publishing = Publishing::new(self.clone(), remote, account, answer, commands, place);
        self.core.tasks.spawn_link(publishing.run());
    }

    fn meet(&self, peer: &Arc<Peer>) {
        let locals = self.locals.lock().clone();
        locals.iter().for_each(|local| local.meet(peer));
    }

    fn has_subscription(&self, id: u64) -> bool {
        self.locals.lock().iter().any(|local| local.subscription.id == id)
    }

    fn drain(&self) -> Waiting<bool> {
        let mut locals = self.locals.lock().clone();
        // A receiver that was dropped before has ended its subscription itself.
        locals.retain(|local| !local.receiver.has_left());
        locals.iter().for_each(|local| local.enter(Phase::Draining(Ended::Left)));
        Waiting::new(async move {
            let mut is_whole = true;
            for local in locals {
                is_whole &= local.subscription.links_ended().await;
            }
            is_whole
        })
    }

    fn given(&self) -> Vec<(Progress, Seq)> {
        let locals = self.locals.lock().clone();
        let readers = locals.iter().flat_map(|local| local.readers());
        readers.map(|reader| (reader.progress.clone(), reader.given())).collect()
    }

    fn close(&self) -> Ticket {
        // Without the source, there are no further links.
        let source = self.source.lock().take();
        let closed = self.group.close();
        drop(source);
        self.audience.close();
        let locals = self.locals.lock().clone();
        for local in locals {
            let reason = if local.receiver.has_left() { Ended::Dropped } else { Ended::Left };
            self.end_subscription(local.member.id(), reason);
        }
        closed
    }

    fn end_links(&self, at_once: bool) {
        let command = if at_once { Command::End } else { Command::Stop };
        self.remotes.lock().iter().for_each(|remote| remote.tell(command(Ended::Left)));
    }

    fn end(&self) {
        self.undelivered.end();
    }

    fn cut(&self, peer: &Arc<Peer>) {
        for remote in self.remotes.lock().iter().filter(|it| Arc::ptr_eq(&it.peer, peer)) {
            remote.tell(Command::End(Ended::Cut));
        }
        self.locals.lock().iter().for_each(|local| local.subscription.cut(&peer.id));
    }

    fn is_unused(&self) -> bool {
        // Each broadcaster and each outbox has a handle of the group. The topic has two: its own, and the source's.
        let has_sender = Arc::strong_count(&self.group.state) > 2;
        !has_sender && self.group.is_empty() && !self.undelivered.has_receiver()
    }

    fn assign_sent(&self) {
        self.group.assign_sent();
    }

    fn take_past(&self) -> Past {
        let links = std::mem::take(&mut *self.past_links.lock());
        // The numbers of the messages to single subscribers are not known.
        let last_sent = match links.iter().any(|past| past.end.messages != Some(0)) {
            true => self.core.engine.clock().now(),
            false => self.group.last_broadcast(),
        };
        Past { links, last_sent }
    }

    fn stats(&self) -> TopicStats {
        self.group.assign_sent();
        let with_earlier = |it: &Arc<Remote<T>>| (it.clone(), self.earlier.lock().of(&it.peer.id));
        let remotes: Vec<_> = self.remotes.lock().iter().map(with_earlier).collect();
        let subscribers = remotes.into_iter().map(|(remote, sent_earlier)| {
            let (sent, handled) = remote.counts();
            let waiting = remote.address.unread();
            SubscriberStats { node: remote.peer.id.clone(), sent, handled, waiting, sent_earlier }
        });
        let is_open = |it: &&Arc<Local<T>>| it.subscription.is_open();
        TopicStats {
            name: self.name.clone(),
            subscriptions: self.locals.lock().iter().filter(is_open).count(),
            // Relaxed, both: counts.
            received: self.received.load(Relaxed),
            undelivered: self.undelivered_count.load(Relaxed),
            subscribers: subscribers.collect(),
            unheard: self.group.unheard(),
        }
    }

    fn as_any(self: Arc<Self>) -> Arc<dyn std::any::Any + Send + Sync> {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::{NodeId, share};

    /// Nodes of all versions have to send a key to the same subscription.
    #[test]
    fn subscriptions_keep_their_shares() {
        let node = |name: &str, life| NodeId::new(name, life);
        assert_eq!(share(&node("a", 1), 0), 0x2909_9ddd_133b_47cd);
        assert_eq!(share(&node("trader-7", 1_700_000_000_000_000), 42), 0x0a49_863d_8d4a_7875);
    }
}
