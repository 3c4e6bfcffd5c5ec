//! A new subscriber of this node: it subscribes at each other node, until its receiver is dropped.

use std::sync::Arc;
use std::time::Duration;

use super::destination::Destination;
use super::follow;
use super::reception::Recipient;
use crate::node::link::hub::{Follow, Hub, Local, ReceiverView, Route};
use crate::node::link::subscription::{Newcomer, Sink, Subscription};
use crate::node::peers::Peer;
use crate::node::registry::Stage;
use crate::node::{Ended, NodeId};
use crate::sync::Mutex;
use crate::{Address, Seq};

/// How long a subscriber waits for the node of a starting number. A node without seeds has to be dialled first.
const SEARCH: Duration = Duration::from_secs(5);

/// A subscriber of this node, before its hub has it.
pub(crate) struct NewLocal {
    pub(crate) subscription: Arc<Subscription>,
    pub(crate) receiver: ReceiverView,
    /// For the messages of this node.
    pub(crate) member: Address<()>,
    pub(crate) route: Box<dyn Route>,
    /// For those of other nodes: each link gets a lane like this one. None if the engine is closed.
    pub(crate) source: Option<Box<dyn Sink>>,
    pub(crate) recipient: Box<dyn Recipient>,
}

impl Hub {
    /// Adds a subscriber of this node. None if the node leaves.
    pub(crate) fn add_local(self: &Arc<Self>, new: NewLocal) -> Option<()> {
        let NewLocal { subscription, receiver, member, route, source, recipient } = new;
        let (address, member_id) = (receiver.address.clone(), member.id());
        let follow = source.map(|source| {
            let (hub, subscription) = (self.clone(), subscription.clone());
            let began = self.core.time_as_life();
            let to = Arc::new(Destination { hub, subscription, recipient, address, source, began });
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
            listener: Mutex::new(Some(self.presence.add(false))),
        });
        locals.push(local.clone());
        drop(locals);
        self.count_subscribers();

        // A node that comes now finds the subscription, or is found here.
        self.core.peers.all().iter().for_each(|peer| local.meet(peer, Newcomer::Subscription));
        let (hub, address) = (self.clone(), local.receiver.address.clone());
        self.core.tasks.spawn(async move {
            // Each subscription has this task, so its rare waits have boxes.
            let searching = async {
                Box::pin(hub.tell_of_ended_runs(&subscription, &address)).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                // A dropped receiver counts as infinitely far. An error says the same of a stage, and of a closed
                // engine.
                _ = dropped => {}
                () = searching => {}
            }
            if let Some(local) = hub.local(member_id).filter(|it| it.only_finishes()) {
                Box::pin(local.tasks_ended()).await;
            }
            hub.end_subscription(member_id, Ended::Dropped);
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
