//! What all parts of a node share. `leave` ends them.

mod leave;

pub(super) use leave::{abort, leave};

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
use super::reason::Refusal;
use super::registry::Registry;
use super::stats::{NodeStats, PeerStats, TopicStats};
use super::wire::{LinkEnd, Subscribed, write_frame};
use crate::Engine;

/// How long the end of a node may take, besides what its user allows.
pub(super) const GRACE: Duration = Duration::from_secs(1);
/// How long one end of a link waits for the last word of the other one.
pub(super) const GOODBYE: Duration = Duration::from_millis(500);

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

    /// Refuses a subscriber. That is an event at this node, too.
    pub(super) fn refuse(&self, peer: &Peer, stream: SendStream, reason: Refusal) {
        let address = peer.address;
        self.tell(&Event::Refused { address, has_asked: false, reason: reason.clone() });
        let reason = match reason {
            // Such a node knows no codecs, and would ask again without end.
            Refusal::OtherCodec { topic, expected, found } if !peer.abilities.has_accounts() => {
                Refusal::OtherSchema { topic, expected, found }
            }
            reason => reason,
        };
        self.answer(stream, Subscribed::Refused(reason));
    }

    /// Tells a subscriber that its link has ended.
    pub(super) fn tell_end(&self, peer: &Peer, mut stream: SendStream, end: LinkEnd) {
        match peer.abilities.has_accounts() {
            true => drop(stream.reset(end.code(peer.abilities))),
            false => self.answer(stream, Subscribed::Ended(end.reason)),
        }
    }

    fn answer(&self, mut stream: SendStream, answer: Subscribed) {
        self.spawn(async move {
            drop(write_frame(&mut stream, &answer).await);
            stream.finish().ok();
        });
    }

    /// Waits until no link is left.
    async fn links_ended(&self) {
        drop(self.links.subscribe().wait_for(|links| *links == 0).await);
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
