//! `Topic`: a group whose subscribers may be on other nodes.
//!
//! ```text
//!  publisher's node                                            subscriber's node
//!  Broadcaster ─▶ Group ─▶ Receiver ─▶ publish ══ QUIC stream ═▶ subscribe ─▶ Sender ─▶ Receiver
//!                   └─▶ Receivers of this node
//! ```
//!
//! In the topic's group, a receiver stands for each subscriber on another node. So broadcasts, keys, turns and
//! backpressure are the engine's.
//!
//! | file | content |
//! |---|---|
//! | `options` | the settings of a topic |
//! | `state` | what the handles and the tasks share |
//! | `remote` | a subscriber on another node |
//! | `batches`, `publish` | the publisher's side of a link |
//! | `arrivals`, `subscribe` | the subscriber's side |
//! | `subscribers` | subscribers come and go, on this node and on others |

mod arrivals;
mod batches;
mod options;
mod publish;
mod remote;
mod state;
mod subscribe;
mod subscribers;

pub use options::{TopicError, TopicOptions};
pub use state::{Undeliverable, Undelivered};

use std::fmt;
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::node::codec::Message;
use crate::node::identity::NodeId;
use crate::node::reason::Ended;
use crate::node::waiting::Waiting;
use crate::{Address, Broadcaster, Group, Receiver, Seq};
use remote::{Command, Remote};
use state::TopicState;
use subscribers::{share, subscribe};

/// A [`Group`] whose members may be on other nodes.
///
/// This is a handle. Clones belong to the same topic. [`Node::topic`](super::Node::topic) returns it.
///
/// - [`broadcaster`](Self::broadcaster) sends to all subscribers, on all nodes.
/// - An [`Outbox`](crate::Outbox) that has added the [`group`](Self::group) also sends to the subscriber that a key
///   selects, or whose turn is next.
/// - [`subscribe`](Self::subscribe) receives what is sent on any node.
///
/// Each subscriber gets the messages of one node exactly once, and in the order of their numbers there, for as long as
/// the subscription lasts. The messages of two nodes have no order between them.
pub struct Topic<T: Message> {
    state: Arc<TopicState<T>>,
}

/// A message with its origin. [`Topic::subscribe_with_origin`] yields them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received<T> {
    /// The node on which the message was sent.
    pub node: NodeId,
    /// The message's sequence number there.
    pub seq: Seq,
    /// The message.
    pub message: T,
}

/// A subscriber of a topic. [`Topic::subscribers`] returns them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subscriber<T> {
    /// Its node.
    pub node: NodeId,
    /// Names it in the topic's group. A subscriber on another node has a receiver there that stands for it.
    pub address: Address<T>,
    /// How many messages of this node it has not handled.
    pub behind: u64,
}

/// Why it is not known whether a subscriber has everything of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReachedError {
    /// This receiver does not subscribe to the topic, or does not any more.
    NoSubscription,
    /// This run of the node is over, or was never known.
    NoNode,
    /// The subscription at the node has ended, and begun anew above this number. Messages between may be missing.
    Interrupted,
}

impl fmt::Display for ReachedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoSubscription => "the receiver does not subscribe to the topic",
            Self::NoNode => "this run of the node is over, or was never known",
            Self::Interrupted => "the subscription was interrupted, and messages may be missing",
        })
    }
}

impl std::error::Error for ReachedError {}

impl<T: Message> Topic<T> {
    /// Returns the name.
    pub fn name(&self) -> &str {
        &self.state.name
    }

    /// Returns the group of this node, to which local subscribers and those of other nodes belong.
    ///
    /// Use it to send. A receiver that subscribes to the group itself gets only what is sent on this node.
    ///
    /// An outbox that adds it can send to all subscribers, to the one that a key selects, or to the next one. Equal
    /// keys reach the same subscriber from each node, as long as the nodes know the same subscribers.
    pub fn group(&self) -> &Group<T> {
        &self.state.group
    }

    /// Creates a broadcaster, which sends to all subscribers on all nodes.
    ///
    /// A slow subscriber applies backpressure, on another node, too: [`subscribers`](Self::subscribers) tells which one
    /// it is, and [`remove`](Self::remove) removes it.
    pub fn broadcaster(&self) -> Broadcaster<T> {
        self.state.group.broadcaster()
    }

    /// Creates a receiver of everything that is sent to the topic from now on, on this node and all others.
    ///
    /// The other nodes hear of it a little later. A publisher that must not be too early
    /// [waits](Self::wait_for_subscribers).
    ///
    /// The receiver stays open until this node leaves. A message is handled when the receiver is asked for the next
    /// one, or as the receiver, a [stage](Receiver::stage), says. What it has not handled when it is dropped is
    /// undelivered. So a program that ends after a certain message calls [`try_recv`](Receiver::try_recv) once more, or
    /// makes the receiver a stage and calls [`handled`](Receiver::handled).
    ///
    /// # Errors
    ///
    /// [`Left`](TopicError::Left) if the node has left.
    pub fn subscribe(&self) -> Result<Receiver<T>, TopicError> {
        let (state, id) = (&self.state, fastrand::u64(..));
        let share = share(&state.core.id, id);
        let mut receiver = state.group.subscribe_as(state.name.clone(), share);
        let (address, progress) = (receiver.address(), receiver.progress());
        subscribe(state, id, (address.clone(), address), (progress, None), |_, _, message| {
            message
        })?;
        Ok(receiver)
    }

    /// Creates a receiver of the topic's messages, each with its node, and its number there.
    ///
    /// Otherwise it is as [`subscribe`](Self::subscribe).
    ///
    /// # Errors
    ///
    /// [`Left`](TopicError::Left) if the node has left.
    pub fn subscribe_with_origin(&self) -> Result<Receiver<Received<T>>, TopicError> {
        let (state, id) = (&self.state, fastrand::u64(..));
        let mut receiver = state.new_receiver();
        let (address, progress) = (receiver.address(), receiver.progress());
        let name = format!("{}, with origin", state.name);
        let mut local = state.group.subscribe_as(name, share(&state.core.id, id));
        let mut sender = state.core.engine.sender(&address).map_err(|_| TopicError::Left)?;
        let node = state.core.id.clone();
        let wrap = |node: &NodeId, seq, message| Received { node: node.clone(), seq, message };
        subscribe(state, id, (address, local.address()), (progress, Some(local.progress())), wrap)?;
        // Ends with the subscription, which removes `local` from the group, or with the receiver.
        state.core.runtime.spawn(async move {
            while let Ok((seq, message)) = local.recv_async().await {
                let received = Received { node: node.clone(), seq, message };
                // The message has its new number before it counts as handled: `reached` relies on that.
                if sender.send_async(received).await.is_err()
                    || sender.stamped_async().await.is_err()
                {
                    break;
                }
            }
        });
        Ok(receiver)
    }

    /// Returns the subscribers that this node knows, on all nodes.
    pub fn subscribers(&self) -> Vec<Subscriber<T>> {
        let remotes = self.state.remotes.lock().clone();
        let stats = self.state.core.engine.stats();
        let members = self.state.group.members().into_iter().map(|address| {
            let remote = remotes.iter().find(|remote| remote.address == address.id());
            let node = remote.map_or(&self.state.core.id, |remote| &remote.peer.id).clone();
            let (sent, handled) = remote.map_or((0, 0), |remote| remote.counts());
            let receiver = stats.receivers.iter().find(|receiver| receiver.id == address.id());
            let behind = receiver.map_or(0, |receiver| receiver.depth) + (sent - handled);
            Subscriber { node, address, behind }
        });
        members.collect()
    }

    /// Returns the subscriber that is furthest behind the messages of this node, or none if there is no subscriber.
    pub fn slowest(&self) -> Option<Subscriber<T>> {
        self.subscribers().into_iter().max_by_key(|subscriber| subscriber.behind)
    }

    /// Ends a subscription on all nodes, at once. Its receiver closes after what it has got.
    ///
    /// Returns false if there is no such subscriber. On another node it takes a moment.
    pub fn remove(&self, subscriber: &Address<T>) -> bool {
        let id = subscriber.id();
        let remote = self.state.remotes.lock().iter().find(|it| it.address == id).cloned();
        match remote {
            Some(remote) => {
                remote.tell(Command::End(Ended::Removed));
                true
            }
            None => self.state.end_subscription(id, Ended::Removed),
        }
    }

    /// Waits until there are so many subscribers, on all nodes together.
    ///
    /// # Errors
    ///
    /// [`Left`](TopicError::Left) if this node has left, or was dropped.
    pub fn wait_for_subscribers(&self, count: usize) -> Waiting<Result<(), TopicError>> {
        let mut subscribers = self.state.subscribers.subscribe();
        let mut has_ended = self.state.core.ended.subscribe();
        Waiting::new(async move {
            tokio::select! {
                Ok(_) = subscribers.wait_for(|&now| now >= count) => Ok(()),
                _ = has_ended.wait_for(|has_ended| *has_ended) => Err(TopicError::Left),
            }
        })
    }

    /// Waits until everything that was sent on this node before the call is handled by all subscribers on other nodes,
    /// or undelivered.
    pub fn flush(&self) -> Waiting<()> {
        let remotes = self.state.remotes.lock().clone();
        let wait_for = |remote: &Arc<Remote>| {
            let (done, wait) = oneshot::channel();
            remote.tell(Command::Settle(done));
            wait
        };
        let waits: Vec<_> = remotes.iter().map(wait_for).collect();
        Waiting::new(async move {
            for wait in waits {
                // A link that has ended has reported what is undelivered.
                drop(wait.await);
            }
        })
    }

    /// Creates a receiver of the messages that a subscriber on another node may not have handled.
    ///
    /// Such a message was sent, and then the subscription has ended; or it is too large, or cannot be serialized.
    ///
    /// Create the receiver before the messages are sent: it has what is undelivered from then on. It holds 65,536
    /// messages. The end of a subscription waits for a receiver that is full, until this node has left; then the others
    /// are only counted, by [`TopicStats::undelivered`](crate::node::TopicStats::undelivered).
    pub fn undelivered(&self) -> Receiver<Undelivered<T>> {
        self.state.undelivered.subscribe()
    }

    /// Waits until a subscriber has everything that another node had numbered for it up to `seq`.
    ///
    /// Returns a number of this node's engine: everything has a number up to that one here. So the receiver can read on
    /// until it is [caught up](Receiver::caught_up_to) to that number, and other threads wait for its
    /// [progress](Receiver::progress). The page [Nodes](super#read-your-writes-over-two-nodes) has an example.
    ///
    /// `subscriber` is the receiver, or its address. `node` and `seq` come from the other node: the number of a message
    /// ([`Broadcaster::send_stamped`]) or of its clock, with its [id](super::Node::id).
    ///
    /// # Errors
    ///
    /// If the receiver does not subscribe to this topic, the run of the node is over, or messages may be missing.
    pub fn reached<U>(
        &self,
        subscriber: impl Into<Address<U>>,
        node: &NodeId,
        seq: Seq,
    ) -> Waiting<Result<Seq, ReachedError>> {
        let (address, node, state) = (subscriber.into().id(), node.clone(), self.state.clone());
        Waiting::new(async move {
            let subscriptions = state.subscriptions.lock().clone();
            let subscription = subscriptions.iter().find(|it| it.ids().contains(&address));
            let subscription = subscription.ok_or(ReachedError::NoSubscription)?;
            if node == state.core.id {
                let clock = state.core.engine.clock();
                clock.reached(seq).await.map_err(|_| ReachedError::NoSubscription)?;
                if let Some(forwarded) = subscription.forwarded() {
                    forwarded.reached(seq).await.map_err(|_| ReachedError::NoSubscription)?;
                }
                return Ok(clock.now());
            }
            let frontier = subscription.frontier(&node).ok_or(ReachedError::NoNode)?;
            drop(subscriptions);
            let _waiter = frontier.wait_for(seq);
            let mut reached = frontier.reached.subscribe();
            let found = reached.wait_for(|it| it.remote >= seq || it.is_over).await;
            let found = found.map(|found| *found).map_err(|_| ReachedError::NoNode)?;
            match found {
                it if it.interrupted_until >= Some(seq) => Err(ReachedError::Interrupted),
                it if it.remote >= seq => Ok(it.local),
                _ => Err(ReachedError::NoNode),
            }
        })
    }
}

impl<T: Message> Clone for Topic<T> {
    /// Creates another handle of the same topic.
    fn clone(&self) -> Self {
        Self { state: self.state.clone() }
    }
}

impl<T: Message> fmt::Debug for Topic<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Topic").field("name", &self.state.name).finish_non_exhaustive()
    }
}
