//! Plain subscribers: each is one member of the topic's group, and gets every broadcast.
//!
//! | file | content |
//! |---|---|
//! | `retained` | the last broadcasts of this node, for late subscribers |
//! | `input`, `copies`, `account` | the publisher's end of a link: what it reads, and keeps until that is handled |
//! | `reception` | the subscriber's end of a link |
//! | `forward` | the task between the group and a subscriber of this node, if one is needed |

mod account;
mod copies;
mod forward;
mod input;
mod reception;
mod retained;

pub(crate) use retained::Retained;

use std::any::Any;
use std::collections::VecDeque;
use std::sync::Arc;

use crate::engine::{MemberOptions, Outcome};
use crate::node::identity::random;
use crate::node::link::record::Label;
use crate::node::link::{
    Admission, Admitted, Applicant, Hub, NewLocal, Opened, Pace, Plan, ReceiverView, Route, Start,
    Subscription, Wrap, share, sink,
};
use crate::node::tasks::BoxFuture;
use crate::node::{Ended, Gap, Message, Undeliverable};
use crate::{Address, Receiver, Seq};
use account::Account;
use forward::Forwarder;
use input::Input;
use reception::Plain;
use retained::Replay;

/// The default limit of a subscriber that may be skipped or removed, in messages.
const SLOW_CAPACITY: usize = 1 << 14;

/// What the plain subscribers of one topic share.
pub(crate) struct Subscribers<T: Message> {
    pub(crate) retained: Arc<Retained<T>>,
    pub(crate) pace: Pace,
    /// How many messages the lanes to a subscriber hold.
    pub(crate) capacity: Option<usize>,
}

/// [`Subscribers`] of any type.
pub(crate) trait AnySubscribers: Admission + Any {
    fn retains_any(&self) -> bool;
}

impl<T: Message> AnySubscribers for Subscribers<T> {
    fn retains_any(&self) -> bool {
        !self.retained.is_empty()
    }
}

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

    /// Adds a member with a name and a share of the keys. It begins `after` a number, or with the next message.
    fn join(
        &self,
        hub: &Hub,
        (name, share): (String, u64),
        after: Option<Seq>,
    ) -> (Receiver<T>, Replay<T>) {
        let group = hub.group.cast();
        if let Some(after) = after {
            return self.retained.admit(&group, (name, share), after);
        }
        let (member, joined_at) = group.admit(name, share, MemberOptions::default());
        let lacks = hub.group.last_broadcast().min(joined_at);
        (member, Replay { begins_after: joined_at, lacks, messages: VecDeque::new() })
    }
}

impl<T: Message> Admission for Subscribers<T> {
    fn admit<'a>(&self, hub: &'a Arc<Hub>, applicant: Applicant<'a>) -> Admitted<'a> {
        let Applicant { node, request, format, has_waited, had_message, .. } = applicant;
        let name = format!("{} at {node}", hub.name);
        let share = share(request.id.as_deref(), node, request.subscription);
        let (member, replay) = self.join(hub, (name, share), request.after);
        let Replay { begins_after: joined_at, lacks, messages } = replay;
        let lacks = if had_message { lacks.max(joined_at) } else { lacks };
        let lacks = if has_waited { lacks } else { lacks.max(hub.sent_earlier) };

        let (address, pace) = (member.address().cast(), self.pace);
        let input = Input::new(member, messages, self.retained.capacity());
        let open = move |remote| {
            if request.after.is_none() {
                hub.check_start_up(node);
            }
            let account = Account::new(hub.clone(), remote, (input, joined_at), format, pace);
            Opened { account: Box::new(account), joined_at, lacks }
        };
        let route = Box::new(InGroup { member: address.clone(), forwarder: None });
        Admitted { address, route, open: Box::new(open) }
    }
}

/// The route to a plain subscriber: a member of the group stands for it.
struct InGroup {
    member: Address<()>,
    /// Set if a task reads the member for a subscriber of this node.
    forwarder: Option<ReceiverView>,
}

impl Route for InGroup {
    fn dismiss(&self, hub: &Hub) {
        hub.dismiss_member(&self.member);
    }

    fn end(&self, hub: &Hub, reason: Ended) {
        if reason != Ended::Removed {
            return self.dismiss(hub);
        }
        hub.group.expel(&self.member);
        hub.count_subscribers();
    }

    fn is_member(&self, hub: &Hub) -> bool {
        hub.group.members().contains(&self.member)
    }

    fn forwarder(&self) -> Option<&ReceiverView> {
        self.forwarder.as_ref()
    }

    fn ended(&self) -> BoxFuture<'_, bool> {
        Box::pin(async {
            let Some(member) = &self.forwarder else { return true };
            member.finished().await
        })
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
        recipient: Box::new(Plain(hub.core.limits)),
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
        let gap = Gap { node, count: None, reason: Undeliverable::TooOld, was_silent: false };
        drop(hub.tell_gap(address, gap));
        address.assign_sent();
    }
}
