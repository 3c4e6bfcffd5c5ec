//! `Configs`: the settings with which a connection is dialled or accepted, for each way to find its largest datagram.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn::{ClientConfig, Connection, ServerConfig};

use super::settings::{Limits, Probing, transport_config};

/// The round trip that a dial assumes. It repeats its first packet after 0.6 and 1.8 seconds.
const FIRST_ROUND_TRIP: Duration = Duration::from_millis(200);

/// The settings for both sides of a connection.
pub(in crate::node) struct Config {
    pub(in crate::node) client: ClientConfig,
    pub(in crate::node) server: Arc<ServerConfig>,
}

pub(in crate::node) struct Configs {
    searching: Config,
    confirming: Config,
    datagram_bytes: u16,
}

impl Configs {
    pub(in crate::node) fn new(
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
        Self { searching, confirming, datagram_bytes: limits.datagram_bytes }
    }

    /// Returns the settings for a new connection with `address`. It needs no search if one of the `others` has found
    /// that the way to this host carries the largest datagrams.
    pub(in crate::node) fn choose(
        &self,
        address: SocketAddr,
        others: impl Iterator<Item = Connection>,
    ) -> &Config {
        let host = address.ip().to_canonical();
        let is_known = others
            .filter(|other| other.remote_address().ip().to_canonical() == host)
            .any(|other| other.stats().path.current_mtu == self.datagram_bytes);
        if is_known { &self.confirming } else { &self.searching }
    }
}
