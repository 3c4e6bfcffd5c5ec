//! `Server`: what a listener and all its connections share.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::access::Sites;
use super::clients::Clients;
use super::snapshots::Snapshots;
use crate::base::metrics::{Families, gauge};
use crate::base::tls::Certificates;
use crate::object::exchange::Exchange;
use crate::object::tree::reason::CloseReason;
use crate::object::tree::websocket::error::WebsocketError;
use crate::object::tree::websocket::token::Tokens;

/// Returns a whole text in the OpenMetrics format.
pub(super) type Metrics = Arc<dyn Fn() -> String + Send + Sync>;

pub(super) type OnLimit = Arc<dyn Fn(ListenerLimit) + Send + Sync>;

/// A limit that has turned a client away. [`ListenerBuilder::on_limit`](super::ListenerBuilder::on_limit) reports it.
#[derive(Debug)]
#[non_exhaustive]
pub enum ListenerLimit {
    /// The listener has its [most clients](super::ListenerBuilder::clients_max).
    Clients,
    /// The clients have reached their [limit of memory](super::ListenerBuilder::memory_max).
    Memory,
    /// The system does not let the listener accept a connection, such as for the lack of file descriptors.
    System(io::Error),
}

pub(super) struct Server {
    pub(super) exchange: Exchange,
    /// None once the listener is dropped.
    pub(super) port: Mutex<Option<TcpListener>>,
    pub(super) tls: Mutex<Option<TlsAcceptor>>,
    pub(super) sites: Sites,
    pub(super) clients: Clients,
    pub(super) snapshots: Snapshots,
    pub(super) contracts_max: usize,
    pub(super) idle_timeout: Duration,
    pub(super) has_page: bool,
    pub(super) metrics: Option<Metrics>,
    pub(super) on_limit: OnLimit,
}

impl Server {
    pub(super) fn set_tokens(&self, tokens: Tokens) {
        self.clients.change_access(|access| access.tokens = Some(tokens));
    }

    /// Refuses each client of a listener without rights, once its exchange has got a token for its upstream.
    pub(super) fn check_protection(&self) -> Result<(), CloseReason> {
        let would_leak = self.exchange.is_protected() && self.clients.is_access_unset();
        if would_leak { Err(CloseReason::NoToken) } else { Ok(()) }
    }

    pub(super) fn open_metrics(&self) -> String {
        let mut text = match &self.metrics {
            Some(metrics) => metrics(),
            None => self.exchange.engine().stats().to_open_metrics(),
        };
        self.families().add_to(&mut text);
        text
    }

    pub(super) fn families(&self) -> Families {
        let has_home = u64::from(self.exchange.shared.with(|table| table.has_home()));
        let help = "0 while the exchange has no link to its upstream or its home.";
        Families::of([(gauge("listener_has_home", help), has_home.into())])
            .and(self.clients.families())
    }
}

/// Returns none for a listener without TLS. The identity is the chain and the key.
pub(super) fn acceptor(
    has_tls: bool,
    identity: Option<[&[u8]; 2]>,
) -> Result<Option<TlsAcceptor>, WebsocketError> {
    if has_tls != identity.is_some() {
        let reason = "a URL with wss:// goes together with a certificate and its key";
        return Err(WebsocketError::Tls(reason.to_owned()));
    }
    let mut certificates = Certificates::default();
    if let Some([chain, key]) = identity {
        certificates.set_identity(chain, key).map_err(WebsocketError::Tls)?;
    }
    Ok(certificates.server().map_err(WebsocketError::System)?.map(TlsAcceptor::from))
}
