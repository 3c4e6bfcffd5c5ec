//! What a node tells of itself and of the others.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;

use parking_lot::Mutex;

use super::identity::{Name, NodeId};
use super::reason::{Down, Ended, Refusal};
use crate::base::log;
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
    /// One of two nodes does not accept the other one, or its subscription. Both are notified.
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
    /// A topic no longer reports the jobs that a pool misses. The pool has had no worker for an hour, or the program
    /// has asked for that, or the topic is unused.
    PoolForgotten {
        /// The topic.
        topic: String,
        /// The pool.
        pool: String,
    },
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
            Self::PoolForgotten { topic, pool } => {
                write!(f, "the pool {pool:?} of {topic:?} has no worker, and is forgotten")
            }
        }
    }
}

impl Event {
    /// Returns the name of the variant, as serde writes it.
    fn kind(&self) -> &'static str {
        match self {
            Self::MemberUp(_) => "member_up",
            Self::MemberDown { .. } => "member_down",
            Self::Connected { .. } => "connected",
            Self::Disconnected { .. } => "disconnected",
            Self::Unreachable { .. } => "unreachable",
            Self::Refused { .. } => "refused",
            Self::Subscribed { .. } => "subscribed",
            Self::Unsubscribed { .. } => "unsubscribed",
            Self::Lost { .. } => "lost",
            Self::Replaced => "replaced",
            Self::PoolForgotten { .. } => "pool_forgotten",
        }
    }

    /// Whether this also happens in a cluster in which nothing fails.
    fn is_ordinary(&self) -> bool {
        match self {
            Self::MemberUp(_) | Self::Connected { .. } | Self::Subscribed { .. } => true,
            Self::MemberDown { cause, .. } => *cause != Down::Failed,
            Self::Unsubscribed { reason, undelivered: 0, .. } | Self::Lost { reason, .. } => {
                matches!(reason, Ended::Dropped | Ended::Left)
            }
            _ => false,
        }
    }
}

/// Logs and counts the events of a node, and passes them on to receivers that may come and go.
pub(super) struct Feed {
    engine: Engine,
    /// The name of the node, since a process may have several.
    node: Name,
    listeners: Mutex<Listeners>,
    counts: Mutex<BTreeMap<&'static str, u64>>,
}

struct Listeners {
    /// None after the end.
    senders: Option<Vec<SharedSender<Event>>>,
    /// The events for the first receiver, until there is one. A channel of the engine would count as a backlog of the
    /// program, and `Engine::close` would wait for it.
    early: Option<Vec<Event>>,
}

/// How many events a receiver of a feed holds.
const FEED_CAPACITY: usize = 1 << 16;

impl Feed {
    /// The first receiver will have everything from now on, too.
    pub(super) fn remembering(engine: &Engine, node: Name) -> Self {
        let listeners = Listeners { senders: Some(Vec::new()), early: Some(Vec::new()) };
        Self {
            engine: engine.clone(),
            node,
            listeners: Mutex::new(listeners),
            counts: Mutex::default(),
        }
    }

    pub(super) fn subscribe(&self) -> Receiver<Event> {
        let (mut sender, mut receiver) = self.channel(&self.engine);
        let mut listeners = self.listeners.lock();
        let early = listeners.early.take().unwrap_or_default();
        // They all fit, so only a closed engine refuses them.
        let send_early = |sender: &SharedSender<Event>| {
            early.iter().for_each(|event| drop(sender.try_send(event.clone())));
        };
        send_early(&sender);

        // After the sends, since the engine may close during them.
        if self.engine.is_closed() {
            // A plain drop would count the events as lost in the report of the close.
            drop(receiver.into_unread());
            (sender, receiver) = self.channel(&Engine::new());
            send_early(&sender);
        }

        // After the end, the sender is dropped, and the receiver closes.
        if let Some(senders) = &mut listeners.senders {
            senders.push(sender);
        }
        receiver
    }

    fn channel(&self, engine: &Engine) -> (SharedSender<Event>, Receiver<Event>) {
        let options = engine.options().name(format!("events of {}", self.node));
        let channel = options.capacity(FEED_CAPACITY).channel();
        let (sender, receiver) = channel.expect("the capacity is valid");
        (sender.into_shared(), receiver)
    }

    /// Sends to all receivers that are not full.
    pub(super) fn send(&self, event: &Event) {
        let kind = event.kind();
        match event {
            Event::Replaced => log!(ERROR, node = self.node, kind = kind; "{event}"),
            _ if event.is_ordinary() => log!(INFO, node = self.node, kind = kind; "{event}"),
            _ => log!(WARN, node = self.node, kind = kind; "{event}"),
        }
        *self.counts.lock().entry(kind).or_default() += 1;

        let Listeners { senders: Some(senders), early } = &mut *self.listeners.lock() else {
            return;
        };
        senders.retain(|sender| sender.try_send(event.clone()).is_ok() || !sender.is_closed());
        if let Some(early) = early.as_mut().filter(|early| early.len() < FEED_CAPACITY) {
            early.push(event.clone());
        }
    }

    /// Returns how many events of each kind there have been.
    #[cfg(feature = "openmetrics")]
    pub(super) fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.counts.lock().clone()
    }

    /// The receivers close after what they have.
    pub(super) fn end(&self) {
        // The senders are dropped after the lock is released, since that wakes the receivers.
        let _senders = self.listeners.lock().senders.take();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Engine, Event, Feed};

    #[test]
    fn the_first_receiver_has_the_early_events_if_the_engine_closes_during_its_creation() {
        let engine = Engine::new();
        let feed = Feed::remembering(&engine, "node".into());
        feed.send(&Event::Replaced);

        let mut events = std::thread::scope(|scope| {
            // The lock stops the call between the creation of its channel and the sends.
            let listeners = feed.listeners.lock();
            let subscribing = scope.spawn(|| feed.subscribe());
            while engine.stats().receivers.is_empty() {
                std::thread::yield_now();
            }
            assert!(engine.close(Duration::ZERO).is_clean());
            drop(listeners);
            subscribing.join().unwrap()
        });
        feed.end();
        assert_eq!(Vec::from_iter(events.messages().map(|(_, it)| it)), [Event::Replaced]);
    }
}
