//! `ListenerBuilder`: the settings of a listener, and its start.

use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use parking_lot::Mutex;
use socket2::{Domain, Socket, Type};
use tokio::net::TcpListener;
use tokio::runtime::Handle;

use super::access::{Access, Sites};
use super::clients::Clients;
use super::server::{ListenerLimit, Metrics, OnLimit, Server, acceptor};
use super::snapshots::Snapshots;
use super::{WebsocketListener, serve};
use crate::base::origin::{Origin, parse_host};
use crate::object::exchange::Exchange;
use crate::object::table::Budget;
use crate::object::tree::handshake::Welcome;
use crate::object::tree::rights::Rights;
use crate::object::tree::websocket::error::WebsocketError;
use crate::object::tree::websocket::token::Tokens;
use crate::object::tree::websocket::url::Url;
use crate::object::tree::websocket::worker::Worker;

/// All clients of a listener that restarts come within a moment.
const BACKLOG: i32 = 4096;

/// The settings of a listener. Created by [`WebsocketListener::builder`].
///
/// # Fixed limits
///
/// | what | how much | beyond it |
/// |---|---|---|
/// | levels of a tree | 16 | the connection closes |
/// | a WebSocket message | 64 KiB | the connection closes |
/// | an HTTP request | 32 KiB | the connection closes |
/// | connections before their first message | 1,024, for 10 s each | the oldest one closes |
#[derive(Clone)]
#[must_use]
pub struct ListenerBuilder {
    access: Access,
    origins: Vec<String>,
    hosts: Vec<String>,
    /// The chain and the key.
    identity: Option<[Vec<u8>; 2]>,
    clients_max: usize,
    contracts_max: Option<usize>,
    memory_max: Option<usize>,
    on_limit: OnLimit,
    idle_timeout: Duration,
    has_page: bool,
    metrics: Option<Metrics>,
    runtime: Option<Handle>,
}

impl ListenerBuilder {
    pub(super) fn new() -> Self {
        Self {
            access: Access::default(),
            origins: Vec::new(),
            hosts: Vec::new(),
            identity: None,
            clients_max: 10_000,
            contracts_max: None,
            memory_max: None,
            on_limit: Arc::new(drop),
            idle_timeout: Duration::from_secs(15),
            has_page: false,
            metrics: None,
            runtime: None,
        }
    }

    /// Admits the clients that show one of these tokens. Any other client is refused, unless the listener is
    /// [open](Self::open).
    pub fn tokens(mut self, tokens: Tokens) -> Self {
        self.access.tokens = Some(tokens);
        self
    }

    /// Gives these rights to each client without a token, from any machine that reaches the listener.
    ///
    /// Such a visitor sees the addresses and the tokens' names of others only
    /// with [`show_clients`](Self::show_clients).
    pub fn open(mut self, rights: Rights) -> Self {
        self.access.open = Some(rights);
        self
    }

    /// Shows the other clients to the visitors of an [open](Self::open) listener, as to a token with the same rights.
    pub fn show_clients(mut self) -> Self {
        self.access.shows_clients = true;
        self
    }

    /// Lets the web pages of an origin connect, such as `https://example.org`.
    ///
    /// A listener always allows its own origin. At a loopback address it allows all loopback origins, too.
    pub fn allow_origin(mut self, origin: &str) -> Self {
        self.origins.push(origin.to_owned());
        self
    }

    /// Lets a listener at a loopback address answer under another host name, which a proxy passes on.
    ///
    /// The name has no scheme and no port, and is allowed with each port.
    /// The hosts of [allowed origins](Self::allow_origin) are allowed already.
    ///
    /// A probe of `/health` needs an allowed host, too. [`bind`](Self::bind) refuses a host or an origin that no
    /// request can have, such as `*.example.org`.
    pub fn allow_host(mut self, host: &str) -> Self {
        self.hosts.push(host.to_owned());
        self
    }

    /// Sets the certificate chain and the private key for `wss://`. Both are PEM.
    pub fn identity(mut self, chain: &[u8], key: &[u8]) -> Self {
        self.identity = Some([chain.to_vec(), key.to_vec()]);
        self
    }

    /// Sets the most clients: 10,000 by default.
    pub fn clients_max(mut self, clients: usize) -> Self {
        self.clients_max = clients;
        self
    }

    /// Sets the most contracts of one client, with those of its own clients.
    ///
    /// The default is 100,000. It is 10,000 if the exchange has a connector already, so that one client cannot use up
    /// what the upstream takes.
    ///
    /// One client may add 20 times as many pairs of an object and an observer of its tag, and at least a million. All
    /// clients of a node together may have half of the node's contracts. A contract beyond a limit is denied.
    pub fn contracts_max(mut self, contracts: usize) -> Self {
        self.contracts_max = Some(contracts);
        self
    }

    /// Sets the most bytes of [memory](crate::manual::trees#memory) for all clients together, with their contracts and
    /// states.
    ///
    /// The default is 2 GiB, or eight times the limit of a state if that is more. From three quarters on, the listener
    /// takes no new client and no new contract. At the limit, it closes each connection that needs more.
    ///
    /// The last quarter is for the states of the admitted clients. A connection is closed even if other clients hold
    /// most of the memory, and a state that does not fit is not published.
    ///
    /// - Buffers, contracts and streams count by estimate, and states by length. The process needs more than this sum,
    ///   for its allocator, for the page and for connections in their handshake.
    /// - A state counts once, however many clients observe it. A client's state counts until it is freed, and any other
    ///   state while a client observes it.
    /// - A large state counts twice at the moment of its arrival, beside the state that it replaces. So give each
    ///   listener at least four times the root's limit of a state. `mainspring router` refuses less if it is the root.
    /// - A client that does not read costs about 300 KiB of messages, and the last states of its objects. The listener
    ///   also keeps the ended objects of each contract for a tag, and for an exposer one state that is on its way.
    /// - Each pair of an object and an observer of its tag counts as 200 bytes, at each exchange up to the root.
    pub fn memory_max(mut self, bytes: usize) -> Self {
        self.memory_max = Some(bytes);
        self
    }

    /// Calls `report` each time that a limit of the whole listener turns a client, a contract or a state away.
    ///
    /// The function runs on the listener's runtime, so it must not block.
    ///
    /// `mainspring router` prints these reports on standard error, at most once a minute for each limit.
    pub fn on_limit(mut self, report: impl Fn(ListenerLimit) + Send + Sync + 'static) -> Self {
        self.on_limit = Arc::new(report);
        self
    }

    /// Sets how long a connection may be silent or unread: 15 s by default, from 100 ms to an hour.
    ///
    /// The clients take this time from the listener. Each side sends four pings in it.
    ///
    /// A slow client stays connected while it reads 4 KiB in this time, also behind a proxy. A sudden fall to a
    /// fraction of its speed can cost it one reconnect.
    pub fn idle_timeout(mut self, time: Duration) -> Self {
        self.idle_timeout = time.clamp(Welcome::IDLE_MIN, Welcome::IDLE_MAX);
        self
    }

    /// Serves the live page at `/`, the [metrics](WebsocketListener::open_metrics) at `/metrics`, and `/health`.
    ///
    /// The page shows the objects with value, age, exposer and observers, the contracts for tags, and the clients.
    ///
    /// - The page observes nothing, so an object without an observer has no value there. A router below another one
    ///   shows the objects that pass it.
    /// - A binary state is shown by its size and format. Control characters, and characters that reverse text, are
    ///   escaped.
    /// - A table has at most 500 rows. The filter finds further objects and tags.
    /// - The page asks for a token, and shows what that token may observe. The list of clients needs the right to
    ///   observe all objects.
    /// - A visitor of an [open](Self::open) listener gets that list only with [`show_clients`](Self::show_clients).
    ///   Otherwise an exposer or observer that has only an address appears as `unnamed`, also in `mainspring objects`.
    pub fn page(mut self) -> Self {
        self.has_page = true;
        self
    }

    /// Sets the OpenMetrics text to which the listener adds its own figures, in place of the engine's.
    pub fn metrics(mut self, text: impl Fn() -> String + Send + Sync + 'static) -> Self {
        self.metrics = Some(Arc::new(text));
        self
    }

    /// Runs the listener on a runtime that has I/O and time enabled, in place of a thread of its own.
    pub fn runtime(mut self, runtime: Handle) -> Self {
        self.runtime = Some(runtime);
        self
    }

    /// Listens at `ws://host:port` or `wss://host:port`. With the port 0, the system chooses one.
    ///
    /// # Blocking
    ///
    /// Looks a host name up.
    ///
    /// # Errors
    ///
    /// If the URL or a setting is wrong, or the address cannot be bound. The listener needs [tokens](Self::tokens) or
    /// has to be [open](Self::open) if other machines can reach the address, if the exchange belongs to a node, or if
    /// its connector has a token. If a connector gets a token later, a listener without either refuses all clients.
    pub fn bind(
        self,
        exchange: Exchange,
        url: impl AsRef<str>,
    ) -> Result<WebsocketListener, WebsocketError> {
        let url = Url::parse(url.as_ref())?;
        if self.access.is_unset() && exchange.is_protected() {
            return Err(WebsocketError::ProtectedExchange);
        }
        let tls = acceptor(
            url.has_tls,
            self.identity.as_ref().map(|it| it.each_ref().map(Vec::as_slice)),
        )?;
        let host = url.uri.host().unwrap_or_default();
        let unbound =
            |source| WebsocketError::Bind { address: format!("{host}:{}", url.port), source };
        let (socket, address) = bind_first(&url).map_err(unbound)?;
        let sites = self.sites(&url, address)?;
        socket.listen(BACKLOG).map_err(unbound)?;

        let on_limit = self.on_limit.clone();
        let budget = Budget::new(self.memory_max, move || on_limit(ListenerLimit::Memory));
        budget.adapt_to(exchange.state_max());

        let has_upstream = exchange.shared.with(|table| table.has_upstream());
        let server = Arc::new(Server {
            exchange,
            port: Mutex::new(None),
            tls: Mutex::new(tls),
            sites,
            clients: Clients::new(self.access, self.clients_max, budget),
            snapshots: Snapshots::new(),
            contracts_max: self.contracts_max.unwrap_or(if has_upstream {
                10_000
            } else {
                100_000
            }),
            idle_timeout: self.idle_timeout,
            has_page: self.has_page,
            metrics: self.metrics,
            on_limit: self.on_limit,
        });
        let worker = Worker::start(self.runtime, |stop| {
            *server.port.lock() = Some(TcpListener::from_std(socket.into())?);
            Ok(serve::accept(server.clone(), stop))
        });
        let scheme = if url.has_tls { "wss" } else { "ws" };
        Ok(WebsocketListener {
            _worker: worker.map_err(WebsocketError::System)?,
            server,
            address,
            url: format!("{scheme}://{host}:{}", address.port()),
        })
    }

    fn sites(&self, url: &Url, address: SocketAddr) -> Result<Sites, WebsocketError> {
        let is_loopback = address.ip().to_canonical().is_loopback();
        if !is_loopback && self.access.is_unset() {
            return Err(WebsocketError::Unprotected(address));
        }
        let origin = |text: &String| {
            let origin = Origin::parse(text).filter(Origin::is_of_page);
            origin.ok_or_else(|| WebsocketError::Origin(text.clone()))
        };
        let host =
            |text: &String| parse_host(text).ok_or_else(|| WebsocketError::Host(text.clone()));
        let hosts = self.hosts.iter().map(host).chain([Ok(url.host.clone())]);
        Ok(Sites {
            is_loopback,
            origins: self.origins.iter().map(origin).collect::<Result<_, _>>()?,
            hosts: hosts.collect::<Result<_, _>>()?,
        })
    }
}

/// Binds the first address of the host that this machine has. The socket does not listen yet.
fn bind_first(url: &Url) -> io::Result<(Socket, SocketAddr)> {
    let bind = |address: SocketAddr| {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        // On Windows, the option would let two listeners have one port.
        socket.set_reuse_address(cfg!(unix))?;
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        let bound = socket.local_addr()?.as_socket().unwrap_or(address);
        Ok((socket, bound))
    };
    let mut result: io::Result<_> = Err(io::ErrorKind::AddrNotAvailable.into());
    for address in (&*url.host, url.port).to_socket_addrs()? {
        result = bind(address);
        if !result.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::AddrInUse) {
            break;
        }
    }
    result
}

impl fmt::Debug for ListenerBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListenerBuilder").field("access", &self.access).finish_non_exhaustive()
    }
}
