//! `Core`: the parts of a node, which its handles and its tasks share.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn::{AsyncUdpSocket, Connection, RecvStream, SendStream};

use super::access::Keys;
use super::event::{Event, Feed};
use super::gossip::Gossip;
use super::monitor::Monitors;
use super::peers::{Peer, Peers};
use super::quic::{Limits, Transport};
use super::registry::Registry;
use super::socket::{OwnAddress, Port, canonical};
use super::start_up::StartUp;
use super::tasks::Tasks;
use super::wire::{Reader, Subscribed, write_frame};
use super::{NodeId, NodeStats, PeerStats, Refusal};
use crate::Engine;

/// How long the end of a node may take, besides what its user allows.
pub(super) const GRACE: Duration = Duration::from_secs(1);
/// How long one end of a link waits for the last word of the other one.
pub(super) const GOODBYE: Duration = Duration::from_millis(500);

/// Each part keeps its own state, and has its own locks.
pub(crate) struct Core {
    pub(crate) id: NodeId,
    pub(super) cluster: String,
    /// The address that the node had at its start.
    pub(super) first_address: SocketAddr,
    pub(super) engine: Engine,
    pub(super) limits: Limits,
    pub(crate) tasks: Tasks,
    pub(super) port: Arc<Port>,
    pub(super) address: OwnAddress,
    pub(crate) transport: Transport,
    pub(super) keys: Arc<Keys>,
    pub(super) peers: Arc<Peers>,
    pub(super) gossip: Arc<Gossip>,
    pub(super) is_simulated: bool,
    pub(super) start_up: StartUp,
    pub(super) topics: Registry,
    pub(super) monitors: Monitors,
    pub(super) events: Arc<Feed>,
}

impl Core {
    pub(crate) fn tell(&self, event: &Event) {
        self.events.send(event);
    }

    /// Returns the reader for a new stream.
    pub(crate) fn reader(&self, stream: RecvStream, connection: &Connection) -> Reader {
        Reader::new(stream, connection, self.limits.read_ahead())
    }

    /// Returns the address of the socket. After the end, it is the node's address at its start.
    pub(super) fn listens_at(&self) -> SocketAddr {
        self.port.local_addr().unwrap_or(self.first_address)
    }

    /// Whether a dial of this address would reach this node itself.
    pub(super) fn is_at(&self, address: SocketAddr) -> bool {
        self.address.is_own(address, self.listens_at())
    }

    /// Returns the address that this node states on a connection.
    pub(super) fn address_for(&self, connection: &Connection) -> SocketAddr {
        let chosen = self.address.choose(canonical(connection.remote_address()), self.listens_at());
        self.gossip.set_address(|| self.address.get());
        chosen
    }

    /// Takes the addresses of the name that the user advertises.
    pub(super) fn advertise(&self, addresses: Vec<SocketAddr>) {
        self.address.advertise(addresses, self.listens_at());
        self.gossip.set_address(|| self.address.get());
    }

    /// Adds the full name to an id that has come over the wire, if this node knows it.
    pub(super) fn named(&self, id: NodeId) -> NodeId {
        match self.peers.get(&id.name) {
            Some(peer) => id.with_name(peer.id.name()),
            None => self.gossip.named(id).with_name(self.id.name()),
        }
    }

    /// Refuses a subscriber. That is an event at this node, too.
    pub(super) fn refuse(&self, peer: &Peer, mut stream: SendStream, reason: Refusal) {
        let address = peer.latest_address();
        self.tell(&Event::Refused { address, has_asked: false, reason: reason.clone() });
        self.tasks.spawn(async move {
            drop(write_frame(&mut stream, &Subscribed::Refused(reason)).await);
            stream.finish().ok();
        });
    }

    /// Returns the present time in the unit of a [life](NodeId::life). A simulation has only the order of the lives.
    pub(super) fn time_as_life(&self) -> u64 {
        if self.is_simulated { self.id.life } else { crate::cluster::microseconds_since_1970() }
    }

    /// Whether a publisher may have missed the subscribers of a member at this node's start.
    pub(super) fn may_have_missed_member(&self) -> bool {
        let peers = self.peers.all().into_iter().map(|peer| peer.id.clone());
        peers
            .chain(self.gossip.members())
            .any(|node| self.start_up.may_have_missed(&node, &self.id))
    }

    pub(super) fn stats(&self) -> NodeStats {
        let peer = |peer: Arc<Peer>| PeerStats {
            id: peer.id.clone(),
            address: peer.latest_address(),
            round_trip: peer.connection().map(|connection| connection.rtt()),
        };
        NodeStats {
            id: self.id.clone(),
            address: self.address.get(),
            peers: self.peers.all().into_iter().map(peer).collect(),
            topics: self.topics.stats(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        }
    }
}
