//! `Local`: what a hub knows of a subscriber on this node.

use std::sync::Arc;

use super::Route;
use super::presence::Listener;
use crate::node::link::subscription::{Newcomer, Phase, Subscription};
use crate::node::peers::Peer;
use crate::sync::Mutex;
use crate::{Address, Progress, Receiver, Seq};

/// Subscribes at another node. It keeps the subscriber's receiver open.
pub(crate) type Follow = Arc<dyn Fn(&Arc<Peer>, Newcomer) + Send + Sync>;

pub(crate) struct Local {
    pub(crate) subscription: Arc<Subscription>,
    /// Names the subscriber in the group. It is a member there, unless the route has one for several subscribers.
    pub(crate) member: Address<()>,
    pub(crate) route: Box<dyn Route>,
    pub(crate) receiver: ReceiverView,
    /// None when the subscription takes nothing new from other nodes.
    pub(crate) follow: Mutex<Option<Follow>>,
    /// None when the member leaves the group.
    pub(crate) listener: Mutex<Option<Listener>>,
}

/// A receiver of any type, as other threads see it.
pub(crate) struct ReceiverView {
    pub(crate) progress: Progress,
    pub(crate) address: Address<()>,
}

impl ReceiverView {
    pub(crate) fn of<T: Send + 'static>(receiver: &mut Receiver<T>) -> Self {
        Self { progress: receiver.internal_progress(), address: receiver.address().cast() }
    }

    /// The number of the last event that the receiver was given, of those that were sent by now.
    pub(crate) fn given(&self) -> Seq {
        self.address.assign_sent()
    }

    /// Waits until the receiver has handled all that it gets. False if it is dropped before.
    pub(crate) async fn finished(&self) -> bool {
        loop {
            let given = self.given();
            self.progress.reached(given).await.ok();
            if self.progress.handled() < given {
                return false;
            }
            // More messages may have got their numbers meanwhile.
            if self.given() == given {
                return true;
            }
        }
    }
}

/// Finishes the close of a subscriber's receiver, also if the node ends before the drain does.
pub(crate) struct CloseOnDrop(pub(super) Address<()>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.finish_close();
    }
}

impl Local {
    /// Whether this is the id of the subscriber's receiver, or of the member.
    pub(crate) fn has_id(&self, id: u64) -> bool {
        self.member.id() == id || self.receiver.address.id() == id
    }

    /// Whether the receiver has closed itself, and has got all messages. The subscriber finishes them without it.
    pub(crate) fn only_finishes(&self) -> bool {
        self.route.outlasts_receiver() && self.subscription.suppliers.is_complete()
    }

    /// Whether the drop of its receiver has ended the subscriber.
    pub(crate) fn is_dropped(&self) -> bool {
        self.receiver.address.has_left() && !self.only_finishes()
    }

    /// The receivers that a message of this node passes, in order.
    pub(crate) fn readers(&self) -> impl Iterator<Item = &ReceiverView> {
        self.route.forwarder().into_iter().chain([&self.receiver])
    }

    /// Subscribes at another node, once.
    pub(crate) fn meet(&self, peer: &Arc<Peer>, newcomer: Newcomer) {
        let follow = self.follow.lock().clone();
        follow.inspect(|follow| follow(peer, newcomer));
    }

    /// Takes nothing new from other nodes.
    pub(crate) fn enter(&self, phase: Phase) {
        self.subscription.enter(phase);
        let follow = self.follow.lock().take();
        drop(follow);
    }

    /// Waits until a drain has put everything into the subscriber's lanes.
    pub(crate) async fn handed_over(&self) {
        self.subscription.suppliers.ended().await;
        if let Some(member) = self.route.forwarder() {
            member.finished().await;
        }
    }

    /// Waits until the tasks of a drain have ended. Returns whether nothing was lost.
    pub(crate) async fn tasks_ended(&self) -> bool {
        let is_whole = self.subscription.links_ended().await;
        self.route.ended().await && is_whole
    }

    /// Waits for the end of a drain. Returns whether the subscriber has handled everything.
    pub(crate) async fn drained(&self) -> bool {
        let is_whole = self.tasks_ended().await & self.receiver.finished().await;
        // A worker may have given up one of the last messages.
        is_whole && self.subscription.links_ended().await
    }
}
