//! `TopicState`: puts a hub, its plain subscribers and its pools together, whatever the type of the messages.
//!
//! It chooses between the two once for each new subscriber. It also has what the node asks of each topic.

use std::any::Any;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::oneshot;

use super::subscriber::{AnySubscribers, Retained, Subscribers};
use crate::engine::Ending;
use crate::node::core::Core;
use crate::node::link::{
    Command, Hub, Local, Newcomer, Pace, Phase, Plan, Remote, Route, Slow, Terms, Wrap,
    is_subscriber,
};
use crate::node::peers::Peer;
use crate::node::pool::{Messages, POOL_CAPACITY, Pool, Pools, Rules, Work, worker_of};
use crate::node::registry::{AnyTopic, Arrived, Past, is_shared};
use crate::node::{Ended, Message, NodeId, SubscriberStats, TopicStats};
use crate::sync::Waiting;
use crate::{Address, Group, Progress, Receiver, Seq, Ticket};

/// A subscriber of a topic. [`Topic::subscribers`](super::Topic::subscribers) returns them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subscriber<T> {
    /// Its node.
    pub node: NodeId,
    /// Names it in the topic's group. A subscriber on another node has a receiver there that stands for it. The address
    /// of a worker is only a name.
    pub address: Address<T>,
    /// How many messages of this node it has not handled.
    pub behind: u64,
}

pub(crate) struct TopicState {
    pub(super) hub: Arc<Hub>,
    pub(super) settings: Arc<Settings>,
    subscribers: Box<dyn AnySubscribers>,
    pub(crate) pools: Pools,
    /// The count of undelivered messages at the last flush of any handle.
    pub(super) flushed: AtomicU64,
}

pub(super) struct Settings {
    pub(super) terms: Terms,
    /// How many messages the lanes to a subscriber hold.
    pub(super) capacity: Option<usize>,
    /// How many bytes of unfinished jobs a pool takes.
    pub(super) capacity_bytes: Option<usize>,
    pub(super) policy: Policy,
    /// The node forgets these settings with the topic.
    pub(super) is_temporary: bool,
}

/// The settings that a service does not have.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Policy {
    pub(super) slow: Slow,
    pub(super) patience: Duration,
    /// How many broadcasts are kept for late subscribers, and how many bytes of them.
    pub(super) retain: usize,
    pub(super) retain_bytes: Option<usize>,
    /// How often a job goes to another worker.
    pub(super) repeats_max: u32,
    pub(super) job_timeout: Option<Duration>,
    pub(super) linger: Duration,
    pub(super) required_pools: Vec<String>,
}

impl Policy {
    fn pace(&self) -> Pace {
        Pace::new(self.slow, self.patience)
    }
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
    pub(super) fn open<T: Message>(
        core: &Arc<Core>,
        name: &str,
        group: Group<()>,
        settings: Arc<Settings>,
    ) -> Arc<Self> {
        let Settings { terms, capacity, policy, .. } = &*settings;
        let hub = Hub::new::<T>(core, name, terms.clone(), group);
        let group = hub.group.cast::<T>();
        let retained = Arc::new(Retained::new(&group, name, policy.retain, policy.retain_bytes));
        if policy.retain > 0 {
            core.tasks.spawn_detached(retained.clone().record());
        }
        let subscribers =
            Box::new(Subscribers { retained, pace: policy.pace(), capacity: *capacity });
        Self::new(hub, settings, subscribers, &Messages::<T>(PhantomData))
    }

    fn new(
        hub: Arc<Hub>,
        settings: Arc<Settings>,
        subscribers: Box<dyn AnySubscribers>,
        work: &'static dyn Work,
    ) -> Arc<Self> {
        let Settings { terms, capacity, capacity_bytes, policy, .. } = &*settings;
        let rules = Rules {
            work,
            has_replies: false,
            jobs: capacity.unwrap_or(POOL_CAPACITY),
            bytes: *capacity_bytes,
            unbegun_bytes_max: hub.core.limits.unhandled_bytes.max(1),
            pace: policy.pace(),
            linger: Some(policy.linger),
            repeats_max: policy.repeats_max,
            job_timeout: policy.job_timeout,
        };
        let rules = if terms.answers.is_some() { rules.for_requests() } else { rules };
        let pools = Pools::new(&hub, rules, policy.required_pools.clone());

        let topic =
            Arc::new(Self { hub, settings, subscribers, pools, flushed: AtomicU64::new(0) });
        let owner = Arc::downgrade(&topic);
        topic.hub.group.set_owner(move |member, ending| {
            owner.upgrade().is_some_and(|topic| match ending {
                Ending::Leave => topic.remove(member, false),
                Ending::Remove => topic.remove(member, true),
                Ending::Close => topic.hub.close_local(member),
            })
        });
        topic
    }

    /// Returns the capacity that the topic has, or has the effect of. None if its defaults differ from each other.
    pub(super) fn capacity(&self) -> Option<usize> {
        let is_uniform =
            self.hub.group.capacity() == POOL_CAPACITY && self.settings.policy.slow == Slow::Wait;
        self.settings.capacity.or_else(|| is_uniform.then_some(POOL_CAPACITY))
    }

    /// Creates a subscriber that gets the bare messages. None if the node leaves.
    pub(super) fn subscribe_bare<T: Message>(&self, plan: Plan) -> Option<Receiver<T>> {
        match plan.pool {
            Some(_) => self.subscribe::<T, T>(plan),
            None => self.typed().add_bare(&self.hub, plan),
        }
    }

    /// Creates a subscriber that gets each message in the form `U`. None if the node leaves.
    pub(crate) fn subscribe<T: Message, U: Wrap<T>>(&self, plan: Plan) -> Option<Receiver<U>> {
        match plan.pool.clone() {
            Some(terms) => self.pools.add_worker(&self.hub, plan, &terms),
            None => self.typed().add_forwarded(&self.hub, plan),
        }
    }

    fn typed<T: Message>(&self) -> &Subscribers<T> {
        (&*self.subscribers as &dyn Any).downcast_ref().expect("a topic has one type of messages")
    }

    /// Removes a pool or a subscriber, `at_once` or after what was sent to it. False if there is none.
    pub(super) fn remove(&self, receiver: u64, at_once: bool) -> bool {
        self.pools.remove(&self.hub, receiver, at_once) || self.hub.remove(receiver, at_once)
    }

    /// Waits until the links and the pools have settled what was sent by now.
    pub(super) fn flush(&self) -> Waiting<()> {
        self.flush_with(self.pools.all())
    }

    fn flush_with(&self, pools: Vec<Arc<Pool>>) -> Waiting<()> {
        self.hub.group.assign_sent();
        let remotes = self.hub.remotes.lock().clone();
        let wait_for = |remote: &Arc<Remote>| {
            let (done, wait) = oneshot::channel();
            remote.tell(Command::Flush(remote.address.backlog(), done));
            wait
        };
        let waits: Vec<_> = remotes.iter().map(wait_for).collect();
        let pools: Vec<_> =
            pools.into_iter().map(|pool| pool.flush(self.hub.core.engine.clock())).collect();
        Waiting::new(async move {
            for pool in pools {
                pool.await;
            }
            for wait in waits {
                // A link that has ended has reported what is undelivered.
                drop(wait.await);
            }
        })
    }

    /// Returns the subscribers that take new messages.
    pub(super) fn subscribers(&self) -> Vec<Subscriber<()>> {
        let (remotes, locals) = (self.hub.remotes.lock().clone(), self.hub.locals.lock().clone());
        let members = self.hub.group.find_members(is_subscriber).into_iter().map(|address| {
            let remote = remotes.iter().find(|remote| remote.address == address);
            let node = remote.map_or(&self.hub.core.id, |remote| &remote.peer.id).clone();
            let (sent, handled) = remote.map_or((0, 0), |remote| remote.counts());
            let forwarded =
                locals.iter().find(|it| it.member == address && it.route.forwarder().is_some());
            let behind = address.unread()
                + (sent - handled)
                + forwarded.map_or(0, |it| it.receiver.address.unread());
            Subscriber { node, address, behind }
        });

        let of_worker = |node: &NodeId, address: &Address<()>, route: &dyn Route| {
            let behind = worker_of(route)?.held_if_active()?;
            Some(Subscriber { node: node.clone(), address: address.clone(), behind })
        };
        let here =
            locals.iter().filter_map(|it| of_worker(&self.hub.core.id, &it.member, &*it.route));
        let there = remotes.iter().filter_map(|it| of_worker(&it.peer.id, &it.address, &*it.route));
        members.chain(here).chain(there).collect()
    }
}

impl AnyTopic for TopicState {
    fn serve(self: Arc<Self>, arrived: Arrived) {
        match arrived.request.pool {
            Some(_) => self.hub.serve(arrived, &self.pools),
            None => self.hub.serve(arrived, &*self.subscribers),
        }
    }

    fn meet(&self, peer: &Arc<Peer>) {
        let locals = self.hub.locals.lock().clone();
        locals.iter().for_each(|local| local.meet(peer, Newcomer::Peer));
    }

    fn has_subscription(&self, id: u64) -> bool {
        self.hub.locals.lock().iter().any(|local| local.subscription.id == id)
    }

    fn drain(&self) -> Waiting<bool> {
        let mut locals = self.hub.locals.lock().clone();
        // A receiver that was dropped before has ended its subscription itself.
        locals.retain(|local| !local.is_dropped());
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
        let locals = self.hub.locals.lock().clone();
        let readers = locals.iter().flat_map(|local| local.readers());
        readers.map(|reader| (reader.progress.clone(), reader.given())).collect()
    }

    fn close(&self) -> Ticket {
        // Without the source, there are no further links.
        let source = self.hub.source.lock().take();
        let closed = self.hub.group.close();
        drop(source);
        self.hub.presence.close();
        self.pools.close(&self.hub, None);
        let locals = self.hub.locals.lock().clone();
        for local in locals {
            let reason = if local.is_dropped() { Ended::Dropped } else { Ended::Left };
            self.hub.end_subscription(local.member.id(), reason);
        }
        closed
    }

    fn send_rest(&self) -> Waiting<()> {
        self.flush_with(self.pools.hand_over(&self.hub))
    }

    fn end_links(&self, at_once: bool) {
        let command = if at_once { Command::End } else { Command::Stop };
        for remote in
            self.hub.remotes.lock().iter().filter(|it| at_once || !it.route.outlasts_leave())
        {
            remote.tell(command(Ended::Left));
        }
        self.pools.close(&self.hub, at_once.then_some(Ended::Left));
    }

    fn end(&self) {
        self.hub.undelivered.end();
    }

    fn cut(&self, peer: &Arc<Peer>) {
        for remote in self.hub.remotes.lock().iter().filter(|it| Arc::ptr_eq(&it.peer, peer)) {
            remote.tell(Command::End(Ended::Cut));
        }
        self.hub.locals.lock().iter().for_each(|local| local.subscription.cut(&peer.id));
    }

    fn is_unused(&self) -> bool {
        // The task of an absent pool has a handle of the hub, and does not keep the topic in use.
        let absent_pools = self.pools.all().iter().filter(|pool| pool.is_absent()).count();
        if is_shared(&self.hub, absent_pools) {
            return false;
        }
        // Each broadcaster and each outbox has a handle of the group. The topic has two: its own, and the source's.
        let has_sender = Arc::strong_count(&self.hub.group.state) > 2;
        let retains = !self.settings.is_temporary && self.subscribers.retains_any();
        !has_sender && !retains && self.hub.group.is_empty() && !self.hub.undelivered.has_receiver()
    }

    fn forget_absent_pools(&self) {
        self.pools.all().iter().for_each(|pool| _ = pool.forget(&self.hub));
    }

    fn assign_sent(&self) {
        self.hub.group.assign_sent();
    }

    fn take_past(&self) -> Past {
        let links = std::mem::take(&mut *self.hub.past_links.lock());
        // The numbers of the messages to single subscribers are not known.
        let last_sent = match links.iter().any(|past| past.end.messages != Some(0)) {
            true => self.hub.core.engine.clock().now(),
            false => self.hub.group.last_broadcast(),
        };
        Past { links, last_sent }
    }

    fn stats(&self) -> TopicStats {
        self.hub.group.assign_sent();
        let with_earlier = |it: &Arc<Remote>| (it.clone(), self.hub.earlier.lock().of(&it.peer.id));
        let remotes: Vec<_> = self.hub.remotes.lock().iter().map(with_earlier).collect();
        let subscribers = remotes.into_iter().map(|(remote, sent_earlier)| {
            let (sent, handled) = remote.counts();
            let waiting = remote.address.unread();
            SubscriberStats { node: remote.peer.id.clone(), sent, handled, waiting, sent_earlier }
        });
        let is_open = |it: &&Arc<Local>| it.subscription.is_open();
        // Before the lock of the subscriptions.
        let pools = self.pools.all().iter().map(|pool| pool.stats()).collect();
        TopicStats {
            name: self.hub.name.clone(),
            subscriptions: self.hub.locals.lock().iter().filter(is_open).count(),
            // Relaxed, both: counts.
            received: self.hub.received.load(Relaxed),
            undelivered: self.hub.undelivered_count.load(Relaxed),
            subscribers: subscribers.collect(),
            unheard: self.hub.group.unheard(),
            pools,
        }
    }

    fn as_any(self: Arc<Self>) -> Arc<dyn Any + Send + Sync> {
        self
    }
}
