//! A new plain subscriber of this node.

use std::sync::Arc;

use super::forward::Forwarder;
use super::reception::Plain;
use super::{InGroup, Subscribers};
use crate::engine::Outcome;
use crate::node::codec::Message;
use crate::node::identity::random;
use crate::node::link::record::Label;
use crate::node::link::{
    Hub, NewLocal, Plan, ReceiverView, Start, Subscription, Wrap, share, sink,
};
use crate::node::loss::{Gap, Undeliverable};
use crate::{Address, Receiver, Seq};

/// The default limit of a subscriber that may be skipped or removed, in messages.
const SLOW_CAPACITY: usize = 1 << 14;

impl<T: Message> Subscribers<T> {
    /// Creates a subscriber that gets the bare messages. None if the node leaves.
    pub(crate) fn add_bare(&self, hub: &Arc<Hub>, plan: Plan) -> Option<Receiver<T>> {
        if plan.start_at(&hub.core.id).is_some() || !self.pace.waits() {
            return self.add_forwarded(hub, plan);
        }
        let id = random();
        let share = share(plan.id.as_deref(), &hub.core.id, id);
        let (mut receiver, _) = self.join(hub, (hub.name.clone(), share), None);
        let subscription = new_subscription::<T, T>(hub, plan, id, &mut receiver);
        let route = InGroup { member: receiver.address().cast(), forwarder: None };
        add::<T, T>(hub, subscription, receiver, route)
    }

    /// Creates a subscriber to which a task passes the messages of this node. None if the node leaves.
    pub(crate) fn add_forwarded<U: Wrap<T>>(
        &self,
        hub: &Arc<Hub>,
        plan: Plan,
    ) -> Option<Receiver<U>> {
        let id = random();
        let share = share(plan.id.as_deref(), &hub.core.id, id);
        let start = plan.start_at(&hub.core.id);
        let name = format!("{}, forwarded", hub.name);
        let (mut member, replay) = self.join(hub, (name, share), start.map(|start| start.after));

        // The lane takes the whole replay, so that the subscriber has it from the beginning.
        let limit = if self.pace.waits() { 0 } else { self.capacity.unwrap_or(SLOW_CAPACITY) };
        let mut receiver = hub.new_receiver(replay.messages.len() + limit);
        let address = receiver.address().cast();
        let mut sender = hub.core.engine.sender(&receiver.address()).ok()?;
        let subscription = new_subscription::<T, U>(hub, plan, id, &mut receiver);
        tell_missing(hub, &subscription, &address, start, replay.lacks);
        for (seq, message) in replay.messages {
            let label = Label { seq, repeats: 0 };
            sender.try_send(U::wrap(&hub.core.id, label, None, T::clone(&message))).ok()?;
        }
        address.assign_sent();

        let forwarder = Some(ReceiverView::of(&mut member));
        let route = InGroup { member: member.address().cast(), forwarder };
        let receiver = add::<T, U>(hub, subscription.clone(), receiver, route)?;
        let forwarder =
            Forwarder::new(hub.clone(), subscription, member, (sender, address), self.pace);
        hub.core.tasks.spawn_detached(forwarder.run());
        Some(receiver)
    }
}

fn new_subscription<T: Message, U: Wrap<T>>(
    hub: &Arc<Hub>,
    plan: Plan,
    id: u64,
    receiver: &mut Receiver<U>,
) -> Arc<Subscription> {
    // Counts one message of this node as undelivered. There is no copy of it.
    let hub = Arc::downgrade(hub);
    let report = move || {
        if let Some(hub) = hub.upgrade() {
            hub.report::<T>(vec![(None, None)], &hub.core.id, &Undeliverable::SetAside);
        }
    };

    let subscription = Subscription::new(plan, id, receiver);
    let observer = subscription.clone();
    receiver.observe_outcomes(move |seq, outcome| {
        if outcome != Outcome::Running {
            observer.add_outcome(seq, outcome.into());
        }
        if outcome == Outcome::Refused {
            observer.report_unless_remote(seq, Box::new(report.clone()));
        }
    });
    subscription
}

fn add<T: Message, U: Wrap<T>>(
    hub: &Arc<Hub>,
    subscription: Arc<Subscription>,
    mut receiver: Receiver<U>,
    route: InGroup,
) -> Option<Receiver<U>> {
    hub.add_local(NewLocal {
        subscription,
        // A closed engine has no sender, and the receiver gets nothing.
        source: hub.core.engine.sender(&receiver.address()).ok().map(sink),
        receiver: ReceiverView::of(&mut receiver),
        member: route.member.clone(),
        route: Box::new(route),
        recipient: Box::new(Plain),
    })?;
    Some(receiver)
}

/// Tells a subscriber if it lacks messages of this node, or of an earlier run, after its starting numbers.
fn tell_missing(
    hub: &Hub,
    subscription: &Subscription,
    address: &Address<()>,
    start: Option<Start>,
    lacks: Seq,
) {
    for gap in subscription.take_missing(|node| node.is_earlier_run_of(&hub.core.id)) {
        drop(hub.tell_gap(address, gap));
        address.assign_sent();
    }
    let lacks = lacks.max(hub.sent_earlier);
    if let Some(start) = start
        && start.is_exact
        && lacks > start.after
    {
        subscription.own.add_gap(Seq::new(start.after.get() + 1)..=lacks);
        let node = hub.core.id.clone();
        drop(hub.tell_gap(
            address,
            Gap { node, count: None, reason: Undeliverable::TooOld, was_silent: false },
        ));
        address.assign_sent();
    }
}
