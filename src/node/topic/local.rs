//! `Local`: what a topic knows of a subscriber on this node.

use std::sync::Arc;

use parking_lot::Mutex;

use super::audience::Listener;
use super::subscription::{Phase, Subscription};
use crate::node::peers::Peer;
use crate::{Address, Progress, Receiver, Seq};

/// Subscribes at another node. It keeps the subscriber's receiver open.
pub(super) type Follow = Arc<dyn Fn(&Arc<Peer>) + Send + Sync>;

pub(super) struct Local<T> {
    pub(super) subscription: Arc<Subscription>,
    /// Where the messages of this node go: a member of the topic's group.
    pub(super) member: Address<T>,
    /// That member, if a task forwards its messages to the subscriber.
    pub(super) forwarder: Option<Reader>,
    pub(super) receiver: Reader,
    /// None when the subscription takes nothing new from other nodes.
    pub(super) follow: Mutex<Option<Follow>>,
    /// None when the member leaves the group.
    pub(super) listener: Mutex<Option<Listener>>,
}

/// A receiver of any type, as other threads see it.
pub(super) struct Reader {
    pub(super) progress: Progress,
    address: Box<dyn AnyAddress>,
}

trait AnyAddress: Send + Sync {
    fn id(&self) -> u64;
    fn has_left(&self) -> bool;
    fn assign_sent(&self) -> Seq;
}

impl<T: Send + 'static> AnyAddress for Address<T> {
    fn id(&self) -> u64 {
        self.id()
    }

    fn has_left(&self) -> bool {
        self.has_left()
    }

    fn assign_sent(&self) -> Seq {
        self.assign_sent()
    }
}

impl Reader {
    pub(super) fn of<T: Send + 'static>(receiver: &mut Receiver<T>) -> Self {
        Self { progress: receiver.progress(), address: Box::new(receiver.address()) }
    }

    pub(super) fn has_left(&self) -> bool {
        self.address.has_left()
    }

    /// The number of the last event that the receiver was given, of those that were sent by now.
    pub(super) fn given(&self) -> Seq {
        self.address.assign_sent()
    }

    /// Waits until the receiver has handled all that it gets. False if it is dropped before.
    async fn finished(&self) -> bool {
        loop {
            let given = self.given();
            self.progress.reached(given).await.ok();
            if self.progress.handled() < given {
                return false;
            }
            // At a full inbox, messages may have had no numbers yet.
            if self.given() == given {
                return true;
            }
        }
    }
}

impl<T: Send + 'static> Local<T> {
    /// Whether this is the id of the subscriber's receiver, or of the member.
    pub(super) fn has_id(&self, id: u64) -> bool {
        self.readers().any(|reader| reader.address.id() == id)
    }

    /// The receivers that a message of this node passes, in order.
    pub(super) fn readers(&self) -> impl Iterator<Item = &Reader> {
        self.forwarder.iter().chain([&self.receiver])
    }

    /// Subscribes at another node, once.
    pub(super) fn meet(&self, peer: &Arc<Peer>) {
        let follow = self.follow.lock().clone();
        follow.inspect(|follow| follow(peer));
    }

    /// Takes nothing new from other nodes.
    pub(super) fn enter(&self, phase: Phase) {
        self.subscription.enter(phase);
        let follow = self.follow.lock().take();
        drop(follow);
    }

    /// Waits for the end of a drain. Returns whether the subscriber has handled everything.
    pub(super) async fn drained(&self) -> bool {
        let mut is_whole = self.subscription.links_ended().await;
        for reader in self.readers() {
            is_whole &= reader.finished().await;
        }
        // A worker may have given up one of the last messages.
        is_whole && self.subscription.links_ended().await
    }
}
