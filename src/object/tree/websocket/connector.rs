//! `WebsocketConnector`: keeps an exchange connected to its upstream.

use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use futures_core::Stream;
use futures_util::stream;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tungstenite::http::Uri;

use super::dial::Dialer;
use super::error::{UpstreamError, WebsocketError};
use super::pump::{Link, Pump, own_waker};
use super::socket::{self, End};
use super::token::Token;
use super::worker::{Stop, Worker};
use crate::base::log;
use crate::object::exchange::Exchange;
use crate::object::table::ExchangeSnapshot;
use crate::object::tree::client_link::{ClientLink, PAUSE_LONGEST};
use crate::object::tree::handshake::{Hello, NAME_MAX};
use crate::object::tree::reason::CloseReason;
use crate::sync::{Waiting, cooperative, unconstrained};

/// Makes an exchange the client of a [listener](super::WebsocketListener), and connects again after each break.
///
/// The root of the tree elects the exposers. Without a connection the states are stale, and no exposer is elected.
/// When the connector is dropped, its exchange elects by itself again. The connector needs no runtime.
///
/// - An exchange can connect after it has contracts. Its sinks go on if the root elects them, too.
/// - If a host has several addresses, the connector tries them side by side. The attempts start at most 250 ms after
///   one another, and the first WebSocket wins.
/// - The connector pauses for up to 50 ms before a reconnect, and for up to 3 s after further failures. A new
///   connection replaces one that the listener still has.
/// - If an exposer writes during a break, its newest state is sent if the sink goes on. Otherwise
///   [`unconfirmed`](crate::object::ObjectStateSink::unconfirmed) returns that state.
/// - Each client counts the terms of its versions itself, and a reconnect begins a higher one. So versions order the
///   states within one exchange, and not between two.
///
/// ```
/// use mainspring::object::*;
/// # let root = Exchange::new();
/// # let listener = WebsocketListener::builder().bind(root.clone(), "ws://127.0.0.1:0")?;
/// # let url = listener.url();
///
/// let exchange = Exchange::new();
/// let _upstream = WebsocketConnector::new(exchange.clone(), url)?;
///
/// let _observe = root.object_observe_contract(("speed",)).build();
/// let mut expose = exchange.object_expose_contract(("speed",)).build();
/// assert_eq!(expose.recv().unwrap().descriptor().json(), "speed");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Blocking
///
/// The drop waits until the upstream has the close, for two seconds at most.
#[must_use = "dropping a connector ends its connection"]
pub struct WebsocketConnector {
    upstream: Arc<Upstream>,
    worker: Option<Worker>,
}

/// Whether a connector has a connection.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum UpstreamStatus {
    /// The first attempt is under way.
    Connecting,
    /// The listener has admitted the client.
    Connected,
    /// The last attempt has failed, or the connection has ended. The connector tries again.
    Down(UpstreamError),
}

/// The settings of a connector. Created by [`WebsocketConnector::builder`].
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ConnectorBuilder {
    hello: Hello,
    trusted: Option<Vec<u8>>,
    allows_plain_token: bool,
    runtime: Option<Handle>,
}

struct Upstream {
    url: Uri,
    exchange: Exchange,
    /// Each attempt takes the newest dialer and hello.
    dialer: Mutex<Arc<Dialer>>,
    hello: Mutex<Hello>,
    /// None once the connector is dropped. Its task may run a little longer.
    link: Mutex<Option<ClientLink>>,
    status: watch::Sender<UpstreamStatus>,
}

impl ConnectorBuilder {
    /// Sets what the listener calls this client, in up to 255 bytes. By default that is its address.
    pub fn name(mut self, name: &str) -> Self {
        name.clone_into(&mut self.hello.name);
        self
    }

    /// Sets the token.
    ///
    /// The token travels in the first message, and stands in no URL and in no event of this crate's log. Without TLS,
    /// it is sent only to a loopback address; otherwise the status is [`UpstreamError::PlainToken`].
    pub fn token(mut self, token: Token) -> Self {
        self.hello.token = Some(token.0);
        self
    }

    /// Allows `ws://` to send the token to another machine. The network can read it then.
    pub fn plain_token(mut self) -> Self {
        self.allows_plain_token = true;
        self
    }

    /// Sets the authorities or self-signed certificates that `wss://` trusts, as PEM, in place of the system's.
    pub fn trust(mut self, certificates: &[u8]) -> Self {
        self.trusted = Some(certificates.to_vec());
        self
    }

    /// Runs the connector on a runtime that has I/O and time enabled, in place of a thread of its own.
    pub fn runtime(mut self, runtime: Handle) -> Self {
        self.runtime = Some(runtime);
        self
    }

    /// Begins to connect an exchange to a listener, which need not be there yet.
    ///
    /// # Errors
    ///
    /// If the URL or a setting is wrong, or the exchange [cannot have an upstream](WebsocketError::NoRoot).
    pub fn connect(
        self,
        exchange: Exchange,
        url: impl AsRef<str>,
    ) -> Result<WebsocketConnector, WebsocketError> {
        let dialer = self.dialer(url.as_ref())?;
        let [instance, seed] = [0, 1].map(|it| RandomState::new().hash_one(it));
        let link = ClientLink::new(&exchange, seed).ok_or(WebsocketError::NoRoot)?;
        if self.hello.token.is_some() {
            exchange.shared.has_token.get_or_init(|| ());
        }
        let upstream = Arc::new(Upstream {
            url: dialer.url.uri.clone(),
            exchange,
            dialer: Mutex::new(Arc::new(dialer)),
            hello: Mutex::new(Hello { instance, ..self.hello }),
            link: Mutex::new(Some(link)),
            status: watch::Sender::new(UpstreamStatus::Connecting),
        });
        let worker = Worker::start(self.runtime, |stop| Ok(upstream.clone().keep_connected(stop)));
        Ok(WebsocketConnector { upstream, worker: Some(worker.map_err(WebsocketError::System)?) })
    }

    /// Asks a listener once for the objects and tags that it knows, as far as the token may observe them.
    ///
    /// # Errors
    ///
    /// At once if the URL or a setting is wrong. After the wait if the listener is not reached, or refuses.
    pub fn snapshot(
        self,
        url: impl AsRef<str>,
    ) -> Result<Waiting<Result<ExchangeSnapshot, UpstreamError>>, WebsocketError> {
        let dialer = self.dialer(url.as_ref())?;
        let hello = Hello { wants_snapshot: true, ..self.hello };
        let (sender, fetched) = oneshot::channel();
        let fetch = async move |mut stop: Stop| {
            tokio::select! {
                snapshot = dialer.fetch_snapshot(&hello) => drop(sender.send(snapshot)),
                () = stop.wait() => {}
            }
        };
        let worker = Worker::start(self.runtime, |stop| Ok(fetch(stop)));
        let worker = worker.map_err(WebsocketError::System)?;
        Ok(Waiting::new(async move {
            let _worker = worker;
            fetched.await.unwrap_or_else(|_| Err(End::cut().into()))
        }))
    }

    fn dialer(&self, url: &str) -> Result<Dialer, WebsocketError> {
        if self.hello.name.len() > NAME_MAX {
            return Err(WebsocketError::NameTooLong);
        }
        let mut dialer = Dialer::new(url, self.trusted.as_deref())?;
        dialer.allows_plain_token = self.allows_plain_token;
        Ok(dialer)
    }
}

impl WebsocketConnector {
    /// Begins to connect an exchange to the listener at `ws://host:port` or `wss://host:port`, without a token.
    ///
    /// # Errors
    ///
    /// If the URL is wrong, or the exchange [cannot have an upstream](WebsocketError::NoRoot).
    pub fn new(exchange: Exchange, url: impl AsRef<str>) -> Result<Self, WebsocketError> {
        Self::builder().connect(exchange, url)
    }

    /// Returns the settings of a new connector.
    pub fn builder() -> ConnectorBuilder {
        ConnectorBuilder::default()
    }

    /// Returns whether there is a connection, or why there is none.
    pub fn status(&self) -> UpstreamStatus {
        self.upstream.status.borrow().clone()
    }

    /// Yields the status now, and the newest one after each change and each failed attempt. Ends with the connector.
    pub fn statuses(&self) -> impl Stream<Item = UpstreamStatus> + Send + Unpin + use<> {
        let mut status = self.upstream.status.subscribe();
        status.mark_changed();
        Box::pin(stream::unfold(status, async |mut status| {
            // tokio's own check of its budget would hang a nested executor.
            cooperative(unconstrained(status.changed())).await.ok()?;
            let newest = status.borrow_and_update().clone();
            Some((newest, status))
        }))
    }

    /// Replaces the token for the next connections. The present one lasts while the listener knows its token.
    pub fn set_token(&self, token: Token) {
        self.upstream.exchange.shared.has_token.get_or_init(|| ());
        self.upstream.hello.lock().token = Some(token.0);
    }

    /// Replaces the certificates that `wss://` trusts, for the next connections. They are PEM.
    ///
    /// # Errors
    ///
    /// If one is bad, or the connector has no TLS. The connector keeps what it had.
    pub fn set_trust(&self, certificates: &[u8]) -> Result<(), WebsocketError> {
        let dialer = Dialer::new(&self.upstream.url.to_string(), Some(certificates))?;
        *self.upstream.dialer.lock() = Arc::new(dialer);
        Ok(())
    }

    /// Ends the sinks of the exchange, sends their last states, and then ends the exchange for good.
    ///
    /// The connector goes on connecting for them, `within` the time. The result is true if the root has accepted the
    /// last state of each object, also of a sink that has ended before the call.
    pub fn leave(&self, within: Duration) -> Waiting<bool> {
        let upstream = self.upstream.clone();
        upstream.with(ClientLink::leave);
        let leaving = async move {
            let mut status = upstream.status.subscribe();
            let has_left = |status: &_| {
                !matches!(status, UpstreamStatus::Connected)
                    && upstream.with(|link| link.has_left()) != Some(false)
            };
            drop(timeout(within, status.wait_for(has_left)).await);
            upstream.with(ClientLink::end)
        };
        let left = self.worker.as_ref().map(|worker| worker.runtime.spawn(leaving));
        Waiting::new(async { async { left?.await.ok()? }.await == Some(true) })
    }
}

impl Upstream {
    fn with<R>(&self, work: impl FnOnce(&mut ClientLink) -> R) -> Option<R> {
        self.link.lock().as_mut().map(work)
    }

    async fn keep_connected(self: Arc<Self>, mut stop: Stop) {
        let url = &self.url;
        let mut told = String::new();
        loop {
            let error = self.run_connection(&mut stop).await;
            let mut pause = self.with(ClientLink::next_pause);
            if matches!(error, UpstreamError::Closed(CloseReason::OutOfMemory)) {
                // The next connection will bring the same states again.
                pause = pause.map(|pause| pause + PAUSE_LONGEST);
            }
            let has_left = self.with(|link| link.has_left()) != Some(false);
            let cause = error.to_string();
            let before = self.status.send_replace(UpstreamStatus::Down(error));
            if !has_left && (matches!(before, UpstreamStatus::Connected) || cause != told) {
                log!(WARN, upstream = url, cause = cause; "there is no connection");
            } else {
                log!(DEBUG, upstream = url, cause = cause; "there is no connection");
            }
            told = cause;

            tokio::select! {
                biased;
                () = stop.wait() => return,
                () = sleep(pause.unwrap_or_default()), if !has_left => {}
            }
        }
    }

    async fn run_connection(&self, stop: &mut Stop) -> UpstreamError {
        let dialer = self.dialer.lock().clone();
        let hello = self.hello.lock().clone();
        let (mut socket, welcome) = tokio::select! {
            dialed = dialer.dial(&hello) => match dialed {
                Ok(dialed) => dialed,
                Err(error) => return error,
            },
            () = stop.wait() => return CloseReason::GoingAway.into(),
        };
        let waker = own_waker().await;
        let connected = self.with(|link| link.connect(&welcome, &waker));
        let end = match connected.unwrap_or(Err(CloseReason::GoingAway)) {
            Ok(idle_timeout) => {
                log!(INFO, upstream = self.url; "connected");
                self.status.send_replace(UpstreamStatus::Connected);
                let stop = async {
                    stop.wait().await;
                    CloseReason::GoingAway
                };
                Pump::new(&mut socket, self, idle_timeout).run(stop).await
            }
            Err(reason) => reason.into(),
        };
        // The states are stale now, and not when the close is done.
        self.with(ClientLink::disconnect);
        socket::close(socket, &end).await;
        end.into()
    }
}

impl Link for &Upstream {
    /// A client always reads, so the two sides never wait for each other.
    fn wants_input(&self) -> bool {
        true
    }

    fn frame_len(&self, _: &[u8]) -> Option<usize> {
        None
    }

    fn handle(&mut self, bytes: &[u8]) -> Result<(), CloseReason> {
        self.with(|link| link.handle(bytes)).unwrap_or(Err(CloseReason::GoingAway))
    }

    fn transmit(&mut self) -> Result<Option<Vec<u8>>, CloseReason> {
        self.with(ClientLink::transmit).unwrap_or(Err(CloseReason::GoingAway))
    }
}

impl Drop for WebsocketConnector {
    fn drop(&mut self) {
        // First the worker, which sends the states that are due.
        self.worker = None;
        let link = self.upstream.link.lock().take();
        drop(link);
    }
}

impl fmt::Debug for WebsocketConnector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let url = &self.upstream.url;
        f.debug_struct("WebsocketConnector")
            .field("url", url)
            .field("status", &self.status())
            .finish()
    }
}
