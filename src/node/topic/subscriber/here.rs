//! A new subscriber of this node: how it gets the messages of this node, and of the others.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::forward::Forwarder;
use crate::node::codec::Message;
use crate::node::identity::{NodeId, random};
use crate::node::link::record::Label;
use crate::node::link::{
    Destination, Follow, Local, Newcomer, Plan, Reader, Route, Sink, Slow, Start, Subscription,
    TopicState, Wrap, follow, share, sink,
};
use crate::node::loss::{Gap, Undeliverable};
use crate::node::peers::Peer;
use crate::node::pool::{InFlight, LocalWorker, Profile};
use crate::node::reason::Ended;
use crate::node::registry::Stage;
use crate::sync::Mutex;
use crate::{Address, Receiver, Seq};

/// The default limit of a subscriber that may be skipped or removed, in messages.
const SLOW_CAPACITY: usize = 1 << 14;
/// How long a subscriber waits for the node of a starting number. A node without seeds has to be dialled first.
const SEARCH: Duration = Duration::from_secs(5);

impl TopicState {
    /// Creates a subscriber that gets the bare messages. None if the node leaves.
    pub(crate) fn subscribe_bare<T: Message>(self: &Arc<Self>, plan: Plan) -> Option<Receiver<T>> {
        let has_start = plan.start_at(&self.core.id).is_some();
        if plan.pool.is_some() || has_start || self.settings.policy.slow != Slow::Wait {
            return self.subscribe::<T, T>(plan);
        }
        let id = random();
        let share = share(plan.id.as_deref(), &self.core.id, id);
        let (mut receiver, _) = self.admit((self.name.clone(), share), None);
        let subscription = Subscription::of(id, plan, &mut receiver, self.count_refused::<T>());
        let member = receiver.address().cast();
        self.add_receiver::<T, T>(subscription, receiver, member, Route::Member)
    }

    /// Creates a subscriber to which a task passes the messages of this node. None if the node leaves.
    pub(crate) fn subscribe<T: Message, U: Wrap<T>>(
        self: &Arc<Self>,
        plan: Plan,
    ) -> Option<Receiver<U>> {
        let id = random();
        let share = share(plan.id.as_deref(), &self.core.id, id);
        let Some(terms) = plan.pool.clone() else { return self.add_forwarded(id, share, plan) };
        let _link = self.core.tasks.begin_link();
        if self.core.topics.stage() != Stage::Running {
            return None;
        }

        let mut receiver = self.new_receiver(terms.prefetch);
        let sink = sink(self.core.engine.sender(&receiver.address()).ok()?);
        let node = self.core.id.clone();
        let profile = Profile {
            node,
            name: plan.id.clone(),
            subscription: id,
            share,
            prefetch: terms.prefetch,
        };
        let subscription = Subscription::of(id, plan, &mut receiver, self.count_refused::<T>());
        let in_flight = InFlight::new(self, &terms.name, profile);
        self.add_worker(subscription, Reader::of(&mut receiver), in_flight, sink)?;
        Some(receiver)
    }

    /// Returns a function that counts one message of this node as undelivered. There is no copy of it.
    fn count_refused<T: Message>(self: &Arc<Self>) -> impl Fn() + Clone + Send + Sync + use<T> {
        let topic = Arc::downgrade(self);
        move || {
            if let Some(topic) = topic.upgrade() {
                topic.report::<T>(vec![(None, None)], &topic.core.id, &Undeliverable::SetAside);
            }
        }
    }

    fn add_worker(
        self: &Arc<Self>,
        subscription: Arc<Subscription>,
        receiver: Reader,
        in_flight: InFlight,
        sink: Box<dyn Sink>,
    ) -> Option<()> {
        let (running, ended) = watch::channel(());
        let route = Route::Worker { worker: in_flight.worker.clone(), ended };
        self.add_local(
            subscription.clone(),
            receiver,
            Some(sink.new_lane()),
            in_flight.address(),
            route,
        )?;
        let worker = LocalWorker::new(self, subscription, in_flight, sink);
        self.core.tasks.spawn_link(async move {
            worker.run().await;
            drop(running);
        });
        Some(())
    }

    fn add_forwarded<T: Message, U: Wrap<T>>(
        self: &Arc<Self>,
        id: u64,
        share: u64,
        plan: Plan,
    ) -> Option<Receiver<U>> {
        let start = plan.start_at(&self.core.id);
        let name = format!("{}, forwarded", self.name);
        let (mut member, replay) = self.admit::<T>((name, share), start.map(|start| start.after));

        // The lane takes the whole replay, so that the subscriber has it from the beginning.
        let limit = self.settings.capacity.unwrap_or(SLOW_CAPACITY);
        let limit = (self.settings.policy.slow != Slow::Wait).then_some(limit);
        let messages = replay.messages.len() + limit.unwrap_or(0);
        let mut receiver = self.new_receiver(messages);
        let address = receiver.address().cast();
        let mut sender = self.core.engine.sender(&receiver.address()).ok()?;
        let subscription = Subscription::of(id, plan, &mut receiver, self.count_refused::<T>());
        self.tell_missing(&subscription, &address, start, replay.lacks);
        for (seq, message) in replay.messages {
            let label = Label { seq, repeats: 0 };
            sender.try_send(U::wrap(&self.core.id, label, None, T::clone(&message))).ok()?;
        }
        address.assign_sent();

        let route = Route::Forwarder(Reader::of(&mut member));
        let receiver = self.add_receiver::<T, U>(
            subscription.clone(),
            receiver,
            member.address().cast(),
            route,
        )?;
        let forwarder = Forwarder::new(self.clone(), subscription, member, (sender, address));
        self.core.tasks.spawn_detached(forwarder.run());
        Some(receiver)
    }

    /// Tells a subscriber if it lacks messages of this node, or of an earlier run, after its starting numbers.
    fn tell_missing(
        &self,
        subscription: &Subscription,
        address: &Address<()>,
        start: Option<Start>,
        lacks: Seq,
    ) {
        for gap in subscription.take_missing(|node| node.is_earlier_run_of(&self.core.id)) {
            drop(self.tell_gap(address, gap));
            address.assign_sent();
        }
        let lacks = lacks.max(self.sent_earlier);
        if let Some(start) = start
            && start.is_exact
            && lacks > start.after
        {
            subscription.own.add_gap(Seq::new(start.after.get() + 1)..=lacks);
            let node = self.core.id.clone();
            drop(self.tell_gap(
                address,
                Gap { node, count: None, reason: Undeliverable::TooOld, was_silent: false },
            ));
            address.assign_sent();
        }
    }

    fn add_receiver<T: Message, U: Wrap<T>>(
        self: &Arc<Self>,
        subscription: Arc<Subscription>,
        mut receiver: Receiver<U>,
        member: Address<()>,
        route: Route,
    ) -> Option<Receiver<U>> {
        // A closed engine has no sender, and the receiver gets nothing.
        let source = self.core.engine.sender(&receiver.address()).ok().map(sink);
        self.add_local(subscription, Reader::of(&mut receiver), source, member, route)?;
        Some(receiver)
    }

    /// Adds a subscription of this node, which gets this node's messages by a route, and those of others by lanes like
    /// `source`. None if the node leaves.
    fn add_local(
        self: &Arc<Self>,
        subscription: Arc<Subscription>,
        receiver: Reader,
        source: Option<Box<dyn Sink>>,
        member: Address<()>,
        route: Route,
    ) -> Option<()> {
        let (address, member_id) = (receiver.address.clone(), member.id());
        let follow = source.map(|source| {
            let (topic, subscription) = (self.clone(), subscription.clone());
            let began = self.core.time_as_life();
            let to = Arc::new(Destination { topic, subscription, address, source, began });
            Arc::new(move |peer: &Arc<Peer>, newcomer| follow(&to, peer, newcomer)) as Follow
        });
        self.group.adopt(&receiver.address);
        let dropped = subscription.progress.reached(Seq::MAX);

        // Under the lock, so that the end of the node finds it.
        let mut locals = self.locals.lock();
        if self.core.topics.stage() != Stage::Running {
            return None;
        }
        let local = Arc::new(Local {
            subscription: subscription.clone(),
            member,
            route,
            receiver,
            follow: Mutex::new(follow),
            listener: Mutex::new(Some(self.presence.add_local())),
        });
        locals.push(local.clone());
        drop(locals);
        self.count_subscribers();

        // A node that comes now finds the subscription, or is found here.
        self.core.peers.all().iter().for_each(|peer| local.meet(peer, Newcomer::Subscription));
        let (topic, address) = (self.clone(), local.receiver.address.clone());
        self.core.tasks.spawn(async move {
            // Each subscription has this task, so its rare waits have boxes.
            let searching = async {
                Box::pin(topic.tell_of_ended_runs(&subscription, &address)).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                // A dropped receiver counts as infinitely far. An error says the same of a stage, and of a closed
                // engine.
                _ = dropped => {}
                () = searching => {}
            }
            if let Some(server) = topic.local(member_id).filter(|it| topic.only_answers(it)) {
                Box::pin(server.tasks_ended()).await;
            }
            topic.end_subscription(member_id, Ended::Dropped);
        });
        Some(())
    }

    /// Tells a subscriber of the starting numbers whose nodes are not in the cluster.
    async fn tell_of_ended_runs(&self, subscription: &Subscription, address: &Address<()>) {
        let is_other = |node: &NodeId| *node != self.core.id;
        let may_come =
            |node| is_other(node) && !subscription.has_met(node) && !self.core.peers.is_past(node);
        if subscription.plan.starts.iter().any(|(node, _)| may_come(node)) {
            tokio::time::sleep(SEARCH).await;
        }
        for gap in subscription.take_missing(is_other) {
            drop(self.tell_gap(address, gap));
        }
    }
}
