//! `WebsocketListener`: lets clients connect to an exchange.
//!
//! | file | content |
//! |---|---|
//! | `access` | which hosts, origins and tokens pass |
//! | `clients` | the connected clients, and the counts |
//! | `snapshots` | the objects, for the page and for `mainspring objects` |
//! | `server` | what all connections share |
//! | `http` | the request that begins a connection |
//! | `page` | the live page, the metrics and the health |
//! | `serve` | accepts connections, and runs each |
//! | `builder` | the settings |

mod access;
mod builder;
mod clients;
mod http;
mod page;
mod serve;
mod server;
mod snapshots;

pub use builder::ListenerBuilder;
pub use clients::ClientSnapshot;
pub use server::ListenerLimit;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use super::error::WebsocketError;
use super::token::Tokens;
use super::worker::Worker;
use crate::object::exchange::Exchange;
use server::Server;

/// Lets [connectors](super::WebsocketConnector) and browsers connect to an exchange, as its clients.
///
/// The exchange may have an upstream itself, or belong to a node. The listener needs no runtime.
///
/// ```
/// use mainspring::object::*;
///
/// # smol::block_on(async {
/// let listener = WebsocketListener::new(Exchange::new(), "ws://127.0.0.1:0").await?;
///
/// let client = Exchange::new();
/// let _upstream = WebsocketConnector::builder().name("kitchen").connect(client.clone(), listener.url())?;
/// client.settled().await;
/// assert_eq!(listener.clients()[0].name, "kitchen");
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
///
/// # Blocking
///
/// The drop frees the port, and waits until the clients have the close, for two seconds at most.
#[must_use = "dropping a listener ends its connections"]
pub struct WebsocketListener {
    server: Arc<Server>,
    address: SocketAddr,
    url: String,
    _worker: Worker,
}

impl WebsocketListener {
    /// Listens at a loopback address, such as `ws://127.0.0.1:3001`. Each client has all rights.
    ///
    /// [`builder`](Self::builder) has the settings for other addresses, and a call for threads.
    ///
    /// # Errors
    ///
    /// If the URL is wrong, the address cannot be bound, or other machines can reach it.
    pub async fn new(exchange: Exchange, url: impl AsRef<str>) -> Result<Self, WebsocketError> {
        Self::builder().bind(exchange, url)
    }

    /// Returns the settings of a new listener.
    pub fn builder() -> ListenerBuilder {
        ListenerBuilder::new()
    }

    /// Returns the address that is bound.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the URL of the listener, with the port that is bound.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the clients that are connected, the oldest first.
    pub fn clients(&self) -> Vec<ClientSnapshot> {
        self.server.clients.snapshot()
    }

    /// Replaces the tokens. A client whose token is gone, or has other rights, loses its connection.
    pub fn set_tokens(&self, tokens: Tokens) {
        self.server.set_tokens(tokens);
    }

    /// Replaces the certificate chain and the private key of `wss://`, for new connections. Both are PEM.
    ///
    /// # Errors
    ///
    /// If one is bad, or the listener has no TLS. The listener keeps what it had.
    pub fn set_identity(&self, chain: &[u8], key: &[u8]) -> Result<(), WebsocketError> {
        let mut tls = self.server.tls.lock();
        *tls = server::acceptor(tls.is_some(), Some([chain, key]))?;
        Ok(())
    }

    /// Returns the statistics of the listener and its engine in the OpenMetrics text format.
    ///
    /// | family, after `mainspring_listener_` | value |
    /// |---|---|
    /// | `clients`, `contracts` | the connected clients, and their contracts |
    /// | `memory_bytes`, `memory_max_bytes` | the estimated memory of all clients, and its limit |
    /// | `has_home` | 0 while the router has no link to its upstream, or to the home of its cluster |
    /// | `admitted_total` | the connections that were admitted |
    /// | `closed_total` | the WebSockets that have ended, by the `code` of their close |
    /// | `refused_requests_total` | HTTP requests with a foreign origin or host, a wrong token, or a wrong form |
    pub fn open_metrics(&self) -> String {
        self.server.open_metrics()
    }

    /// Returns the listener's own metrics, without those of the engine, for a [`collector`](crate::collector).
    pub fn metrics(&self) -> impl prometheus_client::collector::Collector + use<> {
        self.server.families()
    }
}

impl Drop for WebsocketListener {
    fn drop(&mut self) {
        self.server.port.lock().take();
    }
}

impl fmt::Debug for WebsocketListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("WebsocketListener").field(&self.url).finish()
    }
}
