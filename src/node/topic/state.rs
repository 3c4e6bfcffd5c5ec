//! What the handles of a topic share with the tasks of its links.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::remote::Remote;
use crate::node::codec::Message;
use crate::node::core::Core;
use crate::node::event::Feed;
use crate::node::identity::NodeId;
use crate::node::peers::Peer;
use crate::node::reason::Ended;
use crate::{Broadcaster, Group, Progress, Receiver, Seq};

pub(super) struct TopicState<T: Message> {
    pub(super) core: Arc<Core>,
    pub(super) name: String,
    /// What both ends of a subscription call the messages' type, if they do.
    pub(super) schema: Option<String>,
    pub(super) message_max: usize,
    /// How many messages the lanes to a subscriber hold.
    pub(super) capacity: Option<usize>,
    pub(super) group: Group<T>,
    /// Keeps the subscribers open while the node runs, also if there is no other source.
    pub(super) source: Mutex<Option<Broadcaster<T>>>,
    /// Subscribers on other nodes.
    pub(super) remotes: Mutex<Vec<Arc<Remote>>>,
    /// Subscriptions of this node.
    pub(super) subscriptions: Mutex<Vec<Arc<dyn AnySubscription>>>,
    pub(super) undelivered: Feed<Undelivered<T>>,
    pub(super) undelivered_count: AtomicU64,
    /// How many messages of other nodes have arrived, counted once for each subscription.
    pub(super) received: AtomicU64,
    /// How many subscribers there are, everywhere.
    pub(super) subscribers: watch::Sender<usize>,
}

impl<T: Message> TopicState<T> {
    /// Creates a receiver with the topic's name and sizes.
    pub(super) fn new_receiver<U: Send + 'static>(&self) -> Receiver<U> {
        let options = self.core.engine.options().name(&self.name);
        let options = match self.capacity {
            Some(capacity) => options.capacity(capacity),
            None => options,
        };
        options.receiver().expect("the size was checked when the topic was made")
    }

    pub(super) fn count_undelivered(&self, messages: u64) {
        // Relaxed: a count.
        self.undelivered_count.fetch_add(messages, Relaxed);
    }

    /// Counts a message that could not be sent, and passes it to the receivers of `undelivered` that are not full.
    pub(super) fn refuse(&self, message: T, node: &NodeId, reason: Undeliverable) {
        self.count_undelivered(1);
        self.undelivered.send(&Undelivered { message, node: node.clone(), reason });
    }

    /// Counts the messages that are left at the end of a link, and passes them on. Waits for full receivers.
    pub(super) async fn report(&self, messages: Vec<T>, node: &NodeId, reason: Ended) {
        self.count_undelivered(messages.len() as u64);
        let mut has_ended = self.core.ended.subscribe();
        for message in messages {
            let reason = Undeliverable::Ended(reason);
            let undelivered = Undelivered { message, node: node.clone(), reason };
            tokio::select! {
                () = self.undelivered.send_async(&undelivered) => {}
                _ = has_ended.wait_for(|has_ended| *has_ended) => return,
            }
        }
    }

    /// The members of the group may have changed.
    pub(super) fn count_subscribers(&self) {
        self.subscribers.send_replace(self.group.len());
    }

    /// A link has ended.
    pub(super) fn forget(&self, remote: &Arc<Remote>) {
        self.remotes.lock().retain(|known| !Arc::ptr_eq(known, remote));
        self.count_subscribers();
    }

    /// Ends a subscription of this node, with all its links. Returns false if there is none.
    pub(super) fn end_subscription(&self, receiver: u64, reason: Ended) -> bool {
        let mut subscriptions = self.subscriptions.lock();
        let found = subscriptions.iter().position(|it| it.ids().contains(&receiver));
        let ended = found.map(|index| subscriptions.swap_remove(index));
        drop(subscriptions);
        ended.as_ref().inspect(|subscription| subscription.end(reason));
        self.count_subscribers();
        ended.is_some()
    }
}

/// A subscription of this node, of any type.
pub(super) trait AnySubscription: Send + Sync {
    /// Names it among those of this node.
    fn id(&self) -> u64;

    /// The ids of its receiver, and of the member of the topic's group: usually the same one.
    fn ids(&self) -> [u64; 2];

    /// How far the messages of this node are forwarded, if the receiver is not the member itself.
    fn forwarded(&self) -> Option<Progress>;

    /// Subscribes at another node, once.
    fn follow(self: Arc<Self>, peer: &Arc<Peer>);

    /// How far it has come with the messages of another node.
    fn frontier(&self, node: &NodeId) -> Option<Arc<Frontier>>;

    /// Ends it on all nodes.
    fn end(&self, reason: Ended);
}

/// How far a subscription has come with the messages of one node.
#[derive(Debug, Default)]
pub(super) struct Frontier {
    pub(super) reached: watch::Sender<Reached>,
    /// The highest number that is awaited, or 0.
    pub(super) wanted: watch::Sender<Seq>,
    /// All numbers that are awaited.
    waiters: Mutex<Vec<Seq>>,
}

/// A caller waits for a number of a frontier, until this is dropped.
pub(super) struct Waiter {
    frontier: Arc<Frontier>,
    seq: Seq,
}

impl Frontier {
    pub(super) fn wait_for(self: &Arc<Self>, seq: Seq) -> Waiter {
        self.waiters.lock().push(seq);
        self.update_wanted();
        Waiter { frontier: self.clone(), seq }
    }

    fn update_wanted(&self) {
        let waiters = self.waiters.lock();
        let highest = waiters.iter().copied().max().unwrap_or_default();
        // Under the lock, so that the last change wins.
        self.wanted.send_if_modified(|wanted| std::mem::replace(wanted, highest) != highest);
    }

    /// Whether a caller waits, and this number is news.
    pub(super) fn is_awaited(&self, clock: Seq) -> bool {
        *self.wanted.borrow() > Seq::ZERO && clock > self.reached.borrow().remote
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let mut waiters = self.frontier.waiters.lock();
        if let Some(index) = waiters.iter().position(|seq| *seq == self.seq) {
            waiters.swap_remove(index);
        }
        drop(waiters);
        self.frontier.update_wanted();
    }
}

/// Everything that the node had for the subscription up to `remote` has a number up to `local` here.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reached {
    pub(super) remote: Seq,
    pub(super) local: Seq,
    /// The link before this one has ended early. Messages up to this number may be missing.
    pub(super) interrupted_until: Option<Seq>,
    /// Nothing more comes.
    pub(super) is_over: bool,
}

/// A message that a subscriber on another node may not have handled. [`Topic::undelivered`](super::Topic::undelivered)
/// yields them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Undelivered<T> {
    /// The message.
    pub message: T,
    /// The subscriber's node.
    pub node: NodeId,
    /// Why.
    pub reason: Undeliverable,
}

/// Why a message is undelivered.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Undeliverable {
    /// The subscription has ended before the subscriber had handled the message. It may have received it.
    Ended(Ended),
    /// The message has more bytes than the topic allows.
    TooLarge {
        /// How many.
        len: usize,
    },
    /// The message cannot be serialized.
    NotEncodable(String),
}

impl fmt::Display for Undeliverable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ended(reason) => reason.fmt(f),
            Self::TooLarge { len } => write!(f, "the message is too large: {len} bytes"),
            Self::NotEncodable(error) => write!(f, "the message cannot be serialized: {error}"),
        }
    }
}
