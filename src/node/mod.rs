//! Nodes: programs, on one machine or several, that send each other numbered messages.
//!
//! <!-- For maintainers. Rustdoc shows the user's page instead.
//!
//! To follow a message, read the heads of `topic/mod.rs` and `link/mod.rs`. For a job, go on with `pool/mod.rs`.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | `identity`, `reason`, `event`, `stats` | what users are told |
//! | `time`, `codec` | the clock; messages as bytes |
//! | `access` | certificates and secrets |
//! | `wire` | what nodes say before messages flow; how a stream is read |
//! | `tasks`, `socket`, `quic` | the tasks of a node; its UDP socket; its endpoint, and the settings of connections |
//! | `peers` | the other nodes, and the one connection to each |
//! | `gossip` | the membership |
//! | `start_up` | the subscriptions that were running before this node |
//! | `registry`, `monitor` | the topics by name; devices that other nodes monitor |
//! | `core` | the parts of a node, which its handles and tasks share |
//! | `upkeep`, `leave` | the task that frees unused topics; the end of a node |
//! | `connect` | opening, accepting and serving connections |
//! | `loss` | what the two ends are told of a message that does not arrive |
//! | `link` | the messages of one publisher's node for one subscription; knows neither of the next two |
//! | `pool` | workers that share the messages of a topic |
//! | `topic` | groups that span nodes, and their plain subscribers |
//! | `service` | request and reply, on a pool |
//! | `builder` | settings, and the start |
//! -->
//!
#![cfg_attr(doc, doc = links!(
    Builder::cut_timeout, Builder::runtime, Builder::state_dir, Builder::subscriptions_max, Builder::unhandled_max,
    Engine::close, Gap, Node, Node::abort, Node::events, Node::id, Node::leave, Node::topic, Publisher::send,
    Publisher::send_or_return, Receiver::close, SharedPublisher, Topic, Topic::attached, Topic::broadcaster,
    Topic::drain, Topic::flush, Topic::group, Topic::remove, Topic::slowest, Topic::undelivered,
    Topic::wait_for_running_subscribers, Topic::wait_for_subscribers, TopicOptions::capacity, TopicOptions::message_max,
    TopicStats::unheard, Undeliverable, mainspring::Outbox, mainspring::Receiver::handled, mainspring::Receiver::missed,
    mainspring::SharedReceiver,
))]
#![cfg_attr(doc, doc = include_str!("../../docs/node.md"))]

mod access;
mod builder;
mod codec;
mod connect;
mod core;
mod event;
mod gossip;
mod identity;
mod leave;
mod link;
mod loss;
mod monitor;
mod peers;
mod pool;
mod quic;
mod reason;
mod registry;
mod service;
mod socket;
mod start_up;
mod stats;
mod tasks;
mod time;
mod topic;
mod upkeep;
mod wire;

pub use access::{CertificateError, Secret, SecretError, Secrets, SecretsError};
pub use builder::{Builder, StartError};
pub use codec::{Codec, DEPTH_MAX, Json, Message, Postcard};
pub use connect::Unreached;
pub use event::Event;
pub use identity::{NAME_MAX, NodeId};
#[doc(hidden)] // for tests
pub use link::record;
pub use link::{Delivery, ReachedError, Received, Slow};
pub use loss::{FlushError, Gap, Undeliverable, Undelivered};
pub use monitor::{MonitorError, RegisterError};
pub use pool::AskError;
#[doc(hidden)] // for benchmarks
pub use quic::quic_settings;
pub use reason::{Down, Ended, Refusal};
pub use service::{Ask, ServeOptions, Service};
pub use stats::{NodeStats, PeerStats, PoolStats, SubscriberStats, TopicStats, WorkerStats};
#[doc(hidden)] // for tests
pub use topic::dry_run;
pub use topic::{
    Publisher, SharedPublisher, SubscribeOptions, Subscriber, Topic, TopicError, TopicOptions,
};

pub use crate::sync::Waiting;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::{Engine, Receiver};
use access::Entry;
use builder::NodeThread;
pub(crate) use core::Core;
use core::GRACE;
#[cfg(feature = "object")]
pub(crate) use {peers::Peer, registry::Layer, wire::LAYER, wire::Reader, wire::UNKNOWN_STREAM};

/// A program that is connected to others: an engine, and topics that span it and the engines of the other nodes.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use mainspring::{Engine, node::Node};
/// # let folder = tempfile::tempdir()?;
/// let (london, paris) = (Engine::new(), Engine::new());
/// let here = Node::builder().state_dir(folder.path()).start(&london)?;
/// let there = Node::builder().state_dir(folder.path()).start(&paris)?; // finds the other one
///
/// let mut prices = there.topic::<f64>("prices")?.subscribe()?;
/// let topic = here.topic::<f64>("prices")?;
/// topic.wait_for_subscribers(1).wait()?;
/// topic.broadcaster().send(1.25)?;
/// assert_eq!(prices.recv()?.1, 1.25);
/// # Ok(()) }
/// ```
///
/// # The end
///
/// [`leave`](Self::leave) ends a node in order, and only that call tells whether a message was lost.
/// [`abort`](Self::abort) ends it at once. The engine goes on. If the engine is closed first, the node's topics end as
/// if it had left.
///
/// The drop of a node blocks while the subscribers on other nodes handle the rest of its messages. It gives up after a
/// second in which they have handled none, and after five seconds in all. It waits for no subscriber of this node, and
/// for no pool without a worker. In a [runtime](Builder::runtime) of the program, the drop cannot wait, and aborts.
///
/// The port is free when `leave` has its result, or when the drop returns. In a [runtime](Builder::runtime) of the
/// program, a node that is dropped while it leaves goes on leaving, and keeps its port until then.
///
/// # Limits
///
/// A node has one socket, and a connection to each other node. So its memory and its idle traffic grow with the
/// cluster, whose size no node limits. Each pair of nodes needs a handshake, so the work of a common start grows with
/// the square of their number. On a machine that is too busy for that work, members can be unreachable for a while, or
/// be declared dead.
///
/// | what | fixed limit |
/// |---|---|
/// | subscriptions of one node that wait for topics at another | 100,000 |
/// | monitors of one node at another | 10,000 |
/// | connections in their handshake | 512 |
/// | other streams of one node at another | at least 64 requests, and 64 messages of the membership of 1 MiB each |
pub struct Node {
    core: Arc<Core>,
    thread: Option<NodeThread>,
    /// Where other nodes of this user find this one.
    entry: Mutex<Option<Entry>>,
    /// How long it may take to leave, once it leaves.
    leaves_within: Mutex<Option<Duration>>,
    is_aborted: bool,
}

impl Node {
    /// Returns the settings of a new node.
    pub fn builder() -> Builder {
        Builder::new()
    }

    fn new(core: Arc<Core>, thread: Option<NodeThread>) -> Self {
        Self {
            core,
            thread,
            entry: Mutex::default(),
            leaves_within: Mutex::default(),
            is_aborted: false,
        }
    }

    /// Returns the layer above this node. If there is none, `make` makes it.
    #[cfg(feature = "object")]
    pub(crate) fn layer<L: Layer>(&self, make: impl FnOnce(&Arc<Core>) -> Arc<L>) -> Arc<L> {
        // The lock orders this call with others, and with the beginning of `leave`.
        let leaves = self.leaves_within.lock();
        let known = self.core.topics.layer().map(|it| it as Arc<dyn std::any::Any + Send + Sync>);
        if let Some(Ok(known)) = known.map(Arc::downcast) {
            return known;
        }
        let layer = make(&self.core);
        if leaves.is_some() {
            layer.end();
        } else {
            self.core.topics.set_layer(layer.clone());
            self.core.peers.all().iter().for_each(|peer| layer.clone().meet(peer));
        }
        layer
    }

    /// Returns the topic of this name, with the default settings if it is new.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let node = mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new())?;
    /// use mainspring::node::TopicError;
    ///
    /// let mut prices = node.topic::<f64>("prices")?.subscribe()?;
    /// node.topic::<f64>("prices")?.publisher().send(1.25)?; // the same topic
    /// assert_eq!(prices.recv()?.1, 1.25);
    /// assert_eq!(node.topic::<String>("prices").unwrap_err(), TopicError::OtherType);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Unused topics
    ///
    /// A node frees a topic within a second after its last use. These count as a use:
    ///
    /// - a `Topic`, a `Publisher`, a broadcaster, a handle of the group, or an outbox that has added it;
    /// - a subscriber on any node, or a wait for one;
    /// - a receiver of `Topic::undelivered`;
    /// - a retained message, unless the topic is temporary.
    ///
    /// The counts of a freed topic begin at 0 when it is opened again. If the topic had other settings than the
    /// defaults, the node remembers them and the type of its messages. `TopicOptions::temporary` frees these, too.
    ///
    /// # Errors
    ///
    /// If the name is not valid, the topic has another type on this node, or the node has left.
    pub fn topic<T: Message>(&self, name: &str) -> Result<Topic<T>, TopicError> {
        self.topic_options().open(name)
    }

    /// Returns the service of this name, with the default settings if it is new. Its requests have the type `Q`, and
    /// its answers the type `A`.
    ///
    /// # Errors
    ///
    /// If the name is not valid, it has other types or is a topic on this node, or the node has left.
    pub fn service<Q: Message, A: Message>(&self, name: &str) -> Result<Service<Q, A>, TopicError> {
        self.topic_options().open_service(name)
    }

    /// Returns the settings of a new topic or service.
    pub fn topic_options(&self) -> TopicOptions<'_> {
        TopicOptions::new(&self.core)
    }

    /// Returns the name of this node, and the number of this run.
    pub fn id(&self) -> &NodeId {
        &self.core.id
    }

    /// Returns the address at which the other nodes reach this one.
    ///
    /// It can change if the node listens on all interfaces, or [advertises](Builder::advertise) a host name. On all
    /// interfaces, it is only a guess until a node on another machine is connected.
    pub fn address(&self) -> SocketAddr {
        self.core.address.get()
    }

    /// Returns the engine.
    ///
    /// A node's receivers appear in `Engine::stats` under these names, here for the topic `prices`:
    ///
    /// | name | its unread messages |
    /// |---|---|
    /// | `prices` | wait for a subscriber, worker or server of the program |
    /// | `prices at NODE` | wait for the link to a subscriber on that node |
    /// | `prices, pool NAME` | wait for space in that pool |
    /// | `prices, forwarded` | wait for a task that passes them to a subscriber of this node |
    /// | `prices, undelivered`, `events of NODE` | wait for the program, which has asked for this receiver |
    /// | `prices, retained` | are no backlog: its depth is 0, and `Engine::close` ignores them |
    ///
    /// The report of [`Engine::close`] does not count the messages that the node's links and pools have already taken.
    /// So call [`leave`](Self::leave) first.
    pub fn engine(&self) -> &Engine {
        &self.core.engine
    }

    /// Returns the other members of the cluster.
    pub fn members(&self) -> Vec<NodeId> {
        self.core.gossip.members()
    }

    /// Creates a receiver of what happens to this node. The first one also has what has happened since the start.
    ///
    /// The earlier events get their sequence numbers after this call. A receiver that is full misses events.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let start = || mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new());
    /// # let (here, there) = (start()?, start()?);
    /// use mainspring::node::Event;
    ///
    /// let up = Event::MemberUp(there.id().clone());
    /// assert!(here.events().messages().any(|(_, event)| event == up));
    /// assert_eq!(here.members(), [there.id().clone()]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn events(&self) -> Receiver<Event> {
        self.core.events.subscribe()
    }

    /// Returns what this node is connected to, and which subscribers are behind.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let start = || mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new());
    /// # let (here, there) = (start()?, start()?);
    /// let _prices = there.topic::<f64>("prices")?.subscribe()?;
    /// here.topic::<f64>("prices")?.wait_for_subscribers(1).wait()?;
    ///
    /// let stats = here.stats();
    /// assert_eq!(stats.peers[0].address, there.address());
    /// assert_eq!(&stats.topics[0].subscribers[0].node, there.id());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// The time of the call is linear in the number of topics and subscribers.
    pub fn stats(&self) -> NodeStats {
        self.core.stats()
    }

    /// Asks all nodes for their statistics, this one included. A node that does not answer within three seconds is left
    /// out.
    pub fn cluster_stats(&self) -> Waiting<Vec<NodeStats>> {
        let core = self.core.clone();
        Waiting::new(async move {
            let peers = core.peers.all().into_iter().filter_map(|peer| peer.connection());
            let ask = |connection| core.tasks.spawn_detached(connect::ask_for_stats(connection));
            let asked: Vec<_> = peers.map(ask).collect();
            let mut found = vec![core.stats()];
            for answer in asked {
                found.extend(answer.await.ok().flatten());
            }
            for stats in &mut found {
                // Only short names travel with the statistics.
                let subscribers = stats.topics.iter_mut().flat_map(|topic| &mut topic.subscribers);
                let ids = stats.peers.iter_mut().map(|peer| &mut peer.id);
                for id in ids.chain(subscribers.map(|it| &mut it.node)).chain([&mut stats.id]) {
                    *id = core.named(id.clone());
                }
            }
            found.sort_by(|one, other| one.id.cmp(&other.id));
            found
        })
    }

    /// Returns the statistics of the engine, this node and its members as one text in the OpenMetrics format.
    ///
    /// The text has the families of the engine and these, each with the prefix `mainspring_`:
    ///
    /// | metric | labels | meaning |
    /// |---|---|---|
    /// | `members` | | how many other members there are |
    /// | `member_connected` | `node` | 0 for a member without a connection: a broken link |
    /// | `node_round_trip_seconds` | `node` | the round trip to a connected node |
    /// | `node_events_total` | `kind` | the events of the node, such as `refused`, `disconnected` and `member_down` |
    /// | `topic_subscriptions` | `topic` | the subscriptions of this node |
    /// | `topic_received_total` | `topic` | messages from other nodes |
    /// | `topic_undelivered_total` | `topic` | messages that may not have been handled |
    /// | `topic_unheard_total` | `topic` | broadcasts that have found no subscriber |
    /// | `subscriber_sent_total` | `topic`, `node` | messages sent to the subscribers of a node |
    /// | `subscriber_handled_total` | `topic`, `node` | sent messages that are handled or undelivered |
    /// | `subscriber_waiting` | `topic`, `node` | messages that wait for these subscribers |
    /// | `pool_workers` | `topic`, `pool` | workers or servers |
    /// | `pool_waiting` | `topic`, `pool` | jobs of this node that no worker has begun |
    /// | `pool_oldest_seconds` | `topic`, `pool` | the age of the oldest waiting job |
    /// | `worker_held` | `topic`, `pool`, `node`, `id` | unfinished jobs of this node at a worker |
    ///
    /// No counter falls when a subscription ends, or the other node restarts. The counters of a topic end when the node
    /// frees the topic, and begin at zero if it is opened again. Keep a `Topic` whose counters matter.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let node = mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new())?;
    /// let text = node.open_metrics();
    /// assert!(text.contains("\nmainspring_clock ") && text.contains("\nmainspring_members 0\n"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[cfg(feature = "openmetrics")]
    #[cfg_attr(docsrs, doc(cfg(feature = "openmetrics")))]
    pub fn open_metrics(&self) -> String {
        self.families().into_text()
    }

    /// Returns the metrics of [`open_metrics`](Self::open_metrics), for a [`collector`](crate::collector).
    #[cfg(feature = "openmetrics")]
    #[cfg_attr(docsrs, doc(cfg(feature = "openmetrics")))]
    pub fn metrics(&self) -> impl prometheus_client::collector::Collector + use<> {
        self.families()
    }

    #[cfg(feature = "openmetrics")]
    fn families(&self) -> crate::base::metrics::Families {
        let events = self.core.events.counts();
        stats::all_families(&self.engine().stats(), &self.stats(), &self.members(), &events)
    }

    /// Replaces the secrets of this node while it runs.
    ///
    /// A connection goes on if the two nodes still have a secret in common. Any other one is closed within ten seconds.
    /// [Operations](crate::manual::operations#a-new-secret) has the steps for a cluster.
    ///
    /// ```
    /// # use mainspring::{Engine, node::*};
    /// let (old, new) = (Secret::generate(), Secret::generate());
    /// let node = Node::builder().secret(old.clone()).start(&Engine::new())?;
    /// node.set_secrets(Secrets::both(old, new.clone())); // on all nodes,
    /// node.set_secrets(new.into()); // and then this
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_secrets(&self, secrets: Secrets) {
        self.core.keys.set_secrets(&secrets);
        self.review_connections();
    }

    /// Reads the three files of [`Builder::certificates`] again, and uses them from now on.
    ///
    /// A connection goes on if the other node has a certificate that is valid now. Any other one is closed within ten
    /// seconds.
    ///
    /// If the new files refuse the certificate of an open connection, the node makes a second handshake, because the
    /// peer may have reloaded, too. The connection stays open meanwhile.
    ///
    /// # Errors
    ///
    /// If a file cannot be used, or [`check_certificate`](Self::check_certificate) would fail with the new certificate.
    /// The node then keeps what it had.
    pub fn reload_certificates(&self) -> Result<(), CertificateError> {
        self.core.keys.reload()?;
        self.review_connections();
        Ok(())
    }

    /// Checks the dates and the purposes of the certificate that this node shows. A node with secrets always passes.
    ///
    /// # Errors
    ///
    /// If every other node would refuse the certificate now, for example because it has expired.
    pub fn check_certificate(&self) -> Result<(), CertificateError> {
        self.core.keys.check_own()
    }

    fn review_connections(&self) {
        for peer in self.core.peers.all() {
            if let Some(connection) = peer.connection() {
                connect::review(&self.core, &peer, &connection);
            }
        }
    }

    /// Leaves the cluster in order, within a time. Returns whether nothing was lost.
    ///
    /// 1. The subscribers of this node take nothing new from other nodes, and finish what was sent to them. Their work
    ///    can still send.
    /// 2. The topics refuse further messages, and the subscribers of this node close.
    /// 3. The subscribers on other nodes handle what was sent on this one.
    ///
    /// A plain subscriber on this node can read this node's own messages after the end, unless it was skipped or
    /// removed. So step 1 stops waiting for these messages if none is handled for a second. Step 3 also waits for the
    /// workers and servers of this node, and for its open requests. A failed request does not count as a loss.
    ///
    /// What is not handled in time is undelivered. Telling the other nodes can take a second or two more.
    ///
    /// The result is false if a message of this node was ever undelivered, a subscriber has not finished step 1, or the
    /// last state of an object has not arrived. It is also false if a [`Publisher`] may have missed a subscriber that
    /// ran before this node, if a topic has lost its subscribers since the call, and a broadcast has found none, or if
    /// the end of a [registered](Self::register) device has not reached a monitor in time.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let start = || mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new());
    /// # let (here, there) = (start()?, start()?);
    /// let mut orders = there.topic::<u32>("orders")?.subscribe()?;
    /// let desk = std::thread::spawn(move || orders.messages().count());
    /// here.topic::<u32>("orders")?.publisher().send(7)?;
    ///
    /// let minute = std::time::Duration::from_secs(60);
    /// assert!(here.leave(minute).wait()); // the desk has handled the order
    /// assert!(there.leave(minute).wait()); // closes its receiver
    /// assert_eq!(desk.join().unwrap(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn leave(&self, within: Duration) -> Waiting<bool> {
        drop(self.entry.lock().take());
        *self.leaves_within.lock() = Some(within);
        let leaving = self.core.tasks.spawn_detached(leave::leave(self.core.clone(), within));
        let port = self.core.port.clone();
        Waiting::new(async move {
            let is_whole = leaving.await.unwrap_or(false);
            port.close(); // the runtime may have ended before the task
            is_whole
        })
    }

    /// Ends the node at once, also while it leaves. What other nodes have not handled by then is undelivered.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let node = mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new())?;
    /// let mut orders = node.topic::<u32>("orders")?.subscribe()?;
    /// node.abort();
    /// assert!(orders.recv().is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the other nodes are told: for milliseconds, and three seconds at most.
    pub fn abort(mut self) {
        self.is_aborted = true;
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.entry.get_mut().take());
        let leaves_within = self.leaves_within.get_mut().filter(|_| !self.is_aborted);
        if self.thread.is_some() && leaves_within.is_none() && !self.is_aborted {
            leave::send_rest(&self.core);
        }

        let aborting = leaves_within
            .is_none()
            .then(|| self.core.tasks.spawn_detached(leave::abort(self.core.clone())));
        // The waits take milliseconds: the other nodes are told.
        let most = leaves_within.unwrap_or_default().saturating_add(3 * GRACE);
        if let Some(thread) = self.thread.take() {
            Waiting::new(self.core.tasks.ended()).wait_timeout(most);
            thread.stop();
            self.core.port.close();
        } else if let Some(aborting) = aborting {
            if self.core.port.runs_elsewhere() {
                Waiting::new(aborting).wait_timeout(most);
            }
            leave::cut_off(&self.core);
        }
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("id", &self.core.id)
            .field("address", &self.core.address.get())
            .finish_non_exhaustive()
    }
}

impl From<crate::Frame> for bytes::Bytes {
    /// Wraps the frame, without a copy of its bytes. Allocates a small header.
    fn from(frame: crate::Frame) -> Self {
        Self::from_owner(frame)
    }
}
