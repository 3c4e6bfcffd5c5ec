//! What all parts of a node share.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quinn::{Endpoint, SendStream};
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::event::{Event, Feed};
use super::gossip::Gossip;
use super::identity::NodeId;
use super::peers::{Peer, Peers};
use super::registry::Registry;
use super::stats::{NodeStats, PeerStats, TopicStats};
use super::wire::{Close, Subscribed, write_frame};
use crate::Engine;

/// How long the end of a node may take, besides what its user allows.
pub(super) const GRACE: Duration = Duration::from_secs(1);

/// The limits of a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// How many subscriptions another node may have here.
    pub(super) subscriptions: usize,
    /// How many bytes are kept for a subscriber until it has handled them.
    pub(super) unhandled_bytes: usize,
}

pub(crate) struct Core {
    pub(crate) id: NodeId,
    pub(super) cluster: String,
    /// Where the other nodes reach this one.
    pub(super) address: SocketAddr,
    pub(super) engine: Engine,
    pub(crate) runtime: Handle,
    pub(super) endpoint: Endpoint,
    pub(super) limits: Limits,
    pub(super) peers: Arc<Peers>,
    pub(super) gossip: Arc<Gossip>,
    pub(super) topics: Registry,
    pub(super) events: Arc<Feed<Event>>,
    /// The statistics of the topics, once these have ended.
    pub(super) last_stats: OnceLock<Vec<TopicStats>>,
    /// How many links have yet to end.
    pub(super) links: watch::Sender<usize>,
    /// Each address to join holds a receiver of this until it has been dialled once.
    pub(crate) joining: watch::Sender<()>,
    /// The node has ended.
    pub(super) ended: watch::Sender<bool>,
}

impl Core {
    /// Runs a task until it is done, or the node ends.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut ended = self.ended.subscribe();
        self.runtime.spawn(async move {
            tokio::select! {
                biased;
                _ = ended.wait_for(|ended| *ended) => {}
                () = task => {}
            }
        });
    }

    /// Runs the task of a link. It ends by itself, after the connections.
    pub(crate) fn spawn_link(self: &Arc<Self>, task: impl Future<Output = ()> + Send + 'static) {
        let running = Running::new(self.clone());
        self.runtime.spawn(async move {
            task.await;
            drop(running);
        });
    }

    pub(crate) fn tell(&self, event: &Event) {
        self.events.send(event);
    }

    /// Answers a subscriber that gets no messages. A refusal is an event at this node, too.
    pub(super) fn refuse(&self, peer: &Peer, mut stream: SendStream, answer: Subscribed) {
        if let Subscribed::Refused(reason) = &answer {
            let (address, reason) = (peer.address, reason.clone());
            self.tell(&Event::Refused { address, has_asked: false, reason });
        }
        self.spawn(async move {
            drop(write_frame(&mut stream, &answer).await);
            stream.finish().ok();
        });
    }

    /// Waits until no link is left. Returns false if time is up.
    pub(super) async fn links_ended(&self, within: Duration) -> bool {
        let mut links = self.links.subscribe();
        tokio::time::timeout(within, links.wait_for(|links| *links == 0)).await.is_ok()
    }

    /// Ends all connections and tasks.
    pub(super) async fn end(&self) {
        for topic in self.topics.all() {
            topic.leave();
        }
        self.topics.end_layer();
        self.peers.end_all();
        // The links report what is undelivered.
        self.links_ended(GRACE).await;
        let topics = self.topics.all();
        self.last_stats.set(topics.iter().map(|topic| topic.stats()).collect()).ok();
        topics.iter().for_each(|topic| topic.end());
        self.topics.clear();
        self.events.end();
        self.endpoint.close(Close::Left.into(), b"the node has left");
        // The last packets have to go out. The node does not wait for the answers.
        drop(tokio::time::timeout(GRACE / 20, self.endpoint.wait_idle()).await);
        self.ended.send_replace(true);
    }

    pub(super) fn stats(&self) -> NodeStats {
        let peer = |peer: Arc<Peer>| PeerStats {
            id: peer.id.clone(),
            address: peer.address,
            round_trip: peer.connection().map(|connection| connection.rtt()),
        };
        let topics = || self.topics.all().iter().map(|topic| topic.stats()).collect();
        NodeStats {
            id: self.id.clone(),
            address: self.address,
            peers: self.peers.all().into_iter().map(peer).collect(),
            topics: self.last_stats.get().cloned().unwrap_or_else(topics),
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        *self.ended.borrow()
    }
}

/// Counts a link as long as it runs, also if its task panics.
struct Running(Arc<Core>);

impl Running {
    fn new(core: Arc<Core>) -> Self {
        core.links.send_modify(|links| *links += 1);
        Self(core)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.links.send_modify(|links| *links -= 1);
    }
}
