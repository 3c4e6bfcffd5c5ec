//! `Transport`: the QUIC endpoint of a node, and what the node says of itself on each connection.

use std::net::SocketAddr;
use std::time::Duration;

use quinn::{ConnectError, Connecting, Endpoint, Incoming};
use tokio::sync::watch;
use tokio::time::timeout;

use super::configs::{Config, Configs};
use crate::node::identity::NodeId;
use crate::node::peers::Peers;
use crate::node::reason::Refusal;
use crate::node::wire::{Close, Hello};

/// The name in the certificates, which is not checked.
const SERVER_NAME: &str = "node.mainspring";
/// How long the last packets may take to go out. The node does not wait for the answers.
const LAST_PACKETS: Duration = Duration::from_millis(50);

pub(crate) struct Transport {
    endpoint: Endpoint,
    configs: Configs,
    cluster: String,
    address: SocketAddr,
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
        configs: Configs,
        cluster: String,
        address: SocketAddr,
    ) -> Self {
        Self { endpoint, configs, cluster, address, first_dials: watch::Sender::new(()) }
    }

    /// Returns the address at which the other nodes reach this one.
    pub(in crate::node) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the settings for a new connection with this address.
    pub(in crate::node) fn config_for(&self, address: SocketAddr, peers: &Peers) -> &Config {
        self.configs.choose(address, peers.all().iter().filter_map(|peer| peer.connection()))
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

    /// Returns the first frame for a connection that this node has dialled.
    pub(in crate::node) fn hello(&self, id: NodeId, dial: u64) -> Hello {
        Hello { cluster: self.cluster.clone(), id, address: self.address, dial }
    }

    /// Refuses a dialler of another cluster.
    pub(in crate::node) fn check_cluster(&self, hello: &Hello) -> Result<(), Refusal> {
        if hello.cluster == self.cluster {
            return Ok(());
        }
        Err(Refusal::OtherCluster { expected: self.cluster.clone(), found: hello.cluster.clone() })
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
