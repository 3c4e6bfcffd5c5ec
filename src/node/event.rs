//! What a node tells of itself and of the others.

use std::fmt;
use std::net::SocketAddr;

use parking_lot::Mutex;

use super::identity::NodeId;
use super::reason::{Down, Ended, Refusal};
use crate::{Engine, Receiver, SharedSender};

/// Something that has happened to a node, or to what it knows of others. [`Node::events`](super::Node::events) yields
/// them.
///
/// `Display` gives one line.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Event {
    /// The cluster has a new member, or one is back.
    MemberUp(NodeId),
    /// A member has ended, or cannot be reached.
    MemberDown {
        /// The member.
        node: NodeId,
        /// Why.
        cause: Down,
    },
    /// This node is connected to another one.
    Connected {
        /// The other node.
        node: NodeId,
        /// Its address.
        address: SocketAddr,
    },
    /// A connection has broken. The node tries to open another one, and the subscriptions go on with it.
    Disconnected {
        /// The other node.
        node: NodeId,
        /// Why.
        reason: String,
    },
    /// No node has answered at an address for some seconds. This node tries again for as long as it runs.
    Unreachable {
        /// The address, as it was given.
        address: String,
        /// What was wrong the last time.
        reason: String,
    },
    /// One of two nodes does not accept the other one, or its subscription. Both are told.
    Refused {
        /// The address of the other node.
        address: SocketAddr,
        /// Whether this node is the one that has asked.
        has_asked: bool,
        /// Why.
        reason: Refusal,
    },
    /// Another node subscribes to a topic.
    Subscribed {
        /// The other node.
        node: NodeId,
        /// The topic.
        topic: String,
    },
    /// A subscription of another node has ended.
    Unsubscribed {
        /// The other node.
        node: NodeId,
        /// The topic.
        topic: String,
        /// Why.
        reason: Ended,
        /// How many messages may not have been handled by the subscriber.
        undelivered: u64,
    },
    /// A subscription of this node gets nothing more from a publisher. It goes on with the others.
    Lost {
        /// The publisher's node.
        node: NodeId,
        /// The topic.
        topic: String,
        /// Why.
        reason: Ended,
    },
    /// A later process has the name of this node, which is no member any more.
    Replaced,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MemberUp(node) => write!(f, "{node} is a member"),
            Self::MemberDown { node, cause: Down::Failed } => write!(f, "{node} does not answer"),
            Self::MemberDown { node, cause: Down::Left } => write!(f, "{node} has left"),
            Self::MemberDown { node, cause: Down::Replaced } => {
                write!(f, "{node} was started again")
            }
            Self::Connected { node, address } => write!(f, "connected to {node} at {address}"),
            Self::Disconnected { node, reason } => {
                write!(f, "the connection to {node} has broken: {reason}")
            }
            Self::Unreachable { address, reason } => {
                write!(f, "no node answers at {address}, trying again: {reason}")
            }
            Self::Refused { address, has_asked: true, reason } => {
                write!(f, "refused by the node at {address}: {reason}")
            }
            Self::Refused { address, has_asked: false, reason } => {
                write!(f, "refused the node at {address}: {reason}")
            }
            Self::Subscribed { node, topic } => write!(f, "{node} subscribes to {topic:?}"),
            Self::Unsubscribed { node, topic, reason, undelivered } => write!(
                f,
                "{node} does not subscribe to {topic:?} any more: {reason}, {undelivered} undelivered"
            ),
            Self::Lost { node, topic, reason } => {
                write!(f, "no more messages of {topic:?} from {node}: {reason}")
            }
            Self::Replaced => f.write_str("another node has taken over the name of this one"),
        }
    }
}

/// Passes values on to receivers that may come and go.
pub(super) struct Feed<T: Clone + Send + 'static> {
    engine: Engine,
    /// None after the end.
    senders: Mutex<Option<Vec<SharedSender<T>>>>,
    /// The first receiver, until a caller of `subscribe` takes it. It has what came before.
    first: Mutex<Option<Receiver<T>>>,
}

/// How many values a receiver of a feed holds.
const FEED_CAPACITY: usize = 1 << 16;

impl<T: Clone + Send + 'static> Feed<T> {
    /// The first receiver will have everything from now on, too.
    pub(super) fn remembering(engine: &Engine) -> Self {
        let senders = Mutex::new(Some(Vec::new()));
        let feed = Self { engine: engine.clone(), senders, first: Mutex::default() };
        let first = feed.subscribe();
        *feed.first.lock() = Some(first);
        feed
    }

    pub(super) fn subscribe(&self) -> Receiver<T> {
        if let Some(first) = self.first.lock().take() {
            return first;
        }
        let channel = self.engine.options().capacity(FEED_CAPACITY).channel();
        let (sender, receiver) = channel.expect("the capacity is valid");
        // After the end, the sender is dropped, and the receiver closes.
        if let Some(senders) = &mut *self.senders.lock() {
            senders.push(sender.into_shared());
        }
        receiver
    }

    /// Sends to all receivers that are not full.
    pub(super) fn send(&self, value: &T) {
        if let Some(senders) = &mut *self.senders.lock() {
            senders.retain(|sender| sender.try_send(value.clone()).is_ok() || !sender.is_closed());
        }
    }

    /// The receivers close after what they have.
    pub(super) fn end(&self) {
        self.senders.lock().take();
    }
}
