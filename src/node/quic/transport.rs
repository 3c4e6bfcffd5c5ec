//! `Transport`: the QUIC endpoint of a node, and the settings with which it dials or accepts each connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn::{ClientConfig, ConnectError, Connecting, Endpoint, Incoming, ServerConfig};
use tokio::sync::watch;
use tokio::time::timeout;

use super::settings::{Limits, Probing, transport_config};
use crate::node::peers::Peers;
use crate::node::wire::Close;

/// The name in the certificates, which is not checked.
const SERVER_NAME: &str = "node.mainspring";
/// How long the last packets may take to go out. The node does not wait for the answers.
const LAST_PACKETS: Duration = Duration::from_millis(50);
/// The round trip that a dial assumes. It repeats its first packet after 0.6 and 1.8 seconds.
const FIRST_ROUND_TRIP: Duration = Duration::from_millis(200);

/// The settings for both sides of a connection.
pub(in crate::node) struct Config {
    pub(in crate::node) client: ClientConfig,
    pub(in crate::node) server: Arc<ServerConfig>,
}

pub(crate) struct Transport {
    endpoint: Endpoint,
    /// One for each way to find the largest datagram.
    searching: Config,
    confirming: Config,
    datagram_bytes: u16,
    /// Has a receiver for each [`FirstDial`].
    first_dials: watch::Sender<()>,
}

/// An address to join has yet to be dialled, until this is dropped.
pub(in crate::node) struct FirstDial {
    _counted: watch::Receiver<()>,
}

impl Transport {
    pub(in crate::node) fn new(
        endpoint: Endpoint,
        tls: &(ServerConfig, ClientConfig),
        limits: Limits,
        idle_timeout: Duration,
    ) -> Self {
        let [searching, confirming] = [Probing::Search, Probing::Confirm].map(|probing| {
            let mut transport = transport_config(limits, idle_timeout, probing);
            transport.initial_rtt(FIRST_ROUND_TRIP);
            let transport = Arc::new(transport);
            let (mut server, mut client) = tls.clone();
            server.transport_config(transport.clone());
            client.transport_config(transport);
            Config { client, server: Arc::new(server) }
        });
        let (datagram_bytes, first_dials) = (limits.datagram_bytes, watch::Sender::new(()));
        Self { endpoint, searching, confirming, datagram_bytes, first_dials }
    }

    /// Returns the settings for a new connection with `address`. It needs no search if another connection has found
    /// that the route to this host carries the largest datagrams.
    pub(in crate::node) fn config_for(&self, address: SocketAddr, peers: &Peers) -> &Config {
        let host = address.ip().to_canonical();
        let is_known = peers.all().iter().filter_map(|peer| peer.connection()).any(|other| {
            other.remote_address().ip().to_canonical() == host
                && other.stats().path.current_mtu == self.datagram_bytes
        });
        if is_known { &self.confirming } else { &self.searching }
    }

    pub(in crate::node) fn connect(
        &self,
        address: SocketAddr,
        peers: &Peers,
    ) -> Result<Connecting, ConnectError> {
        let config = self.config_for(address, peers).client.clone();
        self.endpoint.connect_with(config, address, SERVER_NAME)
    }

    /// Waits until another node dials. None after the end.
    pub(in crate::node) async fn accept(&self) -> Option<Incoming> {
        self.endpoint.accept().await
    }

    pub(in crate::node) fn add_first_dial(&self) -> FirstDial {
        FirstDial { _counted: self.first_dials.subscribe() }
    }

    pub(in crate::node) fn has_first_dials(&self) -> bool {
        !self.first_dials.is_closed()
    }

    /// Waits until each address to join has been dialled once.
    pub(crate) async fn first_dials_ended(&self) {
        self.first_dials.closed().await;
    }

    /// Closes all connections, and tells the other nodes that this one has left.
    pub(in crate::node) async fn close(&self) {
        self.endpoint.close(Close::Left.into(), b"the node has left");
        timeout(LAST_PACKETS, self.endpoint.wait_idle()).await.ok();
    }
}
