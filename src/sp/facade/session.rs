//! A session owns the I/O thread, and creates everything else.

use std::sync::Arc;
use std::thread::{self, JoinHandle};

use parking_lot::Mutex;

use super::device::Device;
use super::endpoint::Transports;
use super::probe::{PollReq, Probe};
use super::socket::Socket;
use crate::Engine;
use crate::sp::core::Shared;
use crate::sp::error::Error;
use crate::sp::mailbox::{Mailbox, Request, SocketId};
use crate::sp::protocol::Protocol;
use crate::sp::reactor::{Reactor, Sockets};
use crate::sp::transport::{Family, Inproc, Ipc, Tcp, Tls, Transport};

/// One I/O thread, and the sockets that it serves.
///
/// Dropping the session closes its sockets, and blocks while they [linger](crate::sp::Options::linger).
///
/// ```
/// use mainspring::sp::{Error, Pull, Session};
///
/// let mut session = Session::new()?;
/// let mut socket = session.create_socket::<Pull>()?;
/// std::assert_matches!(socket.try_recv(), Err(Error::WouldBlock));
///
/// drop(session);
/// std::assert_matches!(socket.try_recv(), Err(Error::Closed));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # From scaproust
///
/// | scaproust | here |
/// |---|---|
/// | `SessionBuilder::new().with("tcp", Tcp).build()` | `Session::new()`; [`SessionBuilder::with`] adds a transport |
/// | `create_socket`, `bind`, `connect`, `Endpoint::close` | the same |
/// | `create_probe` returns a `Result` | it returns the `Probe` |
/// | a device is a `Box<dyn Device>` | it is a `Device` |
/// | `Device::run` ends only with an error | it returns `Ok(())` when the session or one of its sockets closes |
/// | `send(vec)`, `send_msg(message)` | `send` takes both |
/// | `recv()`, `recv_msg()` | `recv` returns a `Message`, which dereferences to its body |
/// | `set_recv_timeout(t)` and the other setters | `set_option(ConfigOption::RecvTimeout(t))`; `options()` reads them |
/// | `ConfigOption::Subscribe`, `Unsubscribe` | `subscribe`, `unsubscribe`, with any bytes |
/// | `io::Error` | `Error` |
/// | `Linger` is refused, `RetryIvlMax` is ignored | both work |
/// | `TcpNoDelay` is off | on |
/// | no resend and no survey deadline while `recv` waits | both act during the wait |
/// | a malformed request is an error of `recv` | it closes its pipe |
/// | REP waits for a full peer | the full pipe takes the reply |
/// | REP waits for a lost peer | the reply is dropped |
/// | named pipes on Windows | absent |
///
/// # From nanomsg and nng
///
/// | nanomsg, nng | here |
/// |---|---|
/// | `nn_socket(AF_SP, NN_REQ)`, `AF_SP_RAW` | `create_socket::<Req>()`, `create_raw_socket` |
/// | `nn_shutdown`, `nn_close`, `nn_term` | `Endpoint::close`, `Socket::close`, drop the session |
/// | `NN_DONTWAIT`, `EAGAIN` | `try_send`, `try_recv`, `WouldBlock` |
/// | `EFSM` | `NothingAsked`, `NothingToAnswer` |
/// | `nn_poll`, `nn_device`, `nn_get_statistic` | `Probe::poll_any`, `Device`, `Socket::stats` |
/// | `NN_SNDBUF`, `NN_RCVBUF`, `NN_RCVMAXSIZE` | `SendBuffer`, `RecvBuffer`, `RecvMaxSize` |
/// | `NN_SNDPRIO` | `SendPriority` |
/// | `NN_RCVPRIO` | `RecvPriority`, with which a socket reads only one message ahead |
/// | `NN_RECONNECT_IVL`, `NN_MAXTTL` | `RetryIvl`, `MaxTtl` |
/// | `NNG_OPT_TCP_KEEPALIVE`, `NNG_OPT_IPC_PERMISSIONS` | `TcpKeepAlive`, which is on; `IpcPermissions` |
/// | `nng_ctx`, `nng_aio` | `Socket::context`, the async forms |
/// | nanomsg's REQ queues a request without a peer | the send blocks, as in nng |
/// | nng's PUB drops the oldest message of a full pipe | it drops the new one, as in nanomsg |
/// | `NN_RCVFD`, interface names in URLs, sending WebSocket text | absent |
/// | polyamorous PAIR1, subscriptions per context, pipe callbacks, `abstract://` | absent |
#[derive(Debug)]
pub struct Session {
    engine: Engine,
    transports: Arc<Transports>,
    mailbox: Arc<Mailbox>,
    sockets: Arc<Mutex<Sockets>>,
    last_id: SocketId,
    thread: Option<JoinHandle<()>>,
}

impl Session {
    /// Starts a session with the built-in transports and an engine of its own.
    ///
    /// # Errors
    ///
    /// [`Error::System`] if the system refuses a thread or a file descriptor.
    pub fn new() -> Result<Self, Error> {
        Self::builder().build()
    }

    /// Returns a builder, to choose an engine, certificates or further transports.
    pub fn builder() -> SessionBuilder {
        SessionBuilder { engine: None, transports: Transports::default() }
            .with_families("tcp", Tcp::default())
            .with_families("ws", Tcp::default().websocket())
            .with("ipc", Ipc)
            .with("inproc", Inproc)
            .tls(Tls::default())
    }

    /// Creates a socket of the protocol `P`.
    ///
    /// # Errors
    ///
    /// [`Error::Closed`] if the session has ended with its engine.
    pub fn create_socket<P: Protocol + Default>(&mut self) -> Result<Socket, Error> {
        self.create_socket_with(P::default())
    }

    /// Creates a raw socket: it shows and sends [headers](crate::sp::Message::header), and keeps no conversations.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// # let mut session = Session::new()?;
    /// let (mut server, mut client) = (session.create_raw_socket::<Rep>()?, session.create_socket::<Req>()?);
    /// client.connect(server.bind("inproc://raw")?.url())?;
    /// client.send("ping")?;
    ///
    /// let request = server.recv()?;
    /// server.send(Message::from("pong").with_header(request.header))?; // the header is the way back
    /// assert_eq!(client.recv()?.body, "pong");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::Closed`] if the session has ended with its engine.
    pub fn create_raw_socket<P: Protocol + Default>(&mut self) -> Result<Socket, Error> {
        self.create_socket::<P>().map(Socket::into_raw)
    }

    /// Creates a socket from a protocol that has settings of its own.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// # let mut session = Session::new()?;
    /// let news = session.create_socket_with(Sub { prefixes: [b"sport/".to_vec()].into() })?;
    /// assert_eq!(news.subscriptions(), [b"sport/"]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::Closed`] if the session has ended with its engine.
    pub fn create_socket_with(&mut self, protocol: impl Protocol) -> Result<Socket, Error> {
        self.last_id += 1;
        let (engine, mailbox) = (self.engine.clone(), Arc::clone(&self.mailbox));
        let shared = Arc::new(Shared::new(self.last_id, Box::new(protocol), engine, mailbox));
        let mut sockets = self.sockets.lock();
        if sockets.is_closed {
            return Err(Error::Closed);
        }
        sockets.by_id.insert(self.last_id, Arc::clone(&shared));
        Ok(Socket::new(shared, Arc::clone(&self.transports)))
    }

    /// Creates a device that forwards between two sockets. Both become raw.
    ///
    /// A raw SUB ignores its subscriptions, and a raw REQ does not resend.
    /// A request that a worker loses therefore waits for the client's `ReqResendIvl`.
    ///
    /// ```rust
    /// use mainspring::sp::{Rep, Req, Session};
    ///
    /// fn main() -> Result<(), mainspring::sp::Error> {
    ///     let mut session = Session::new()?;
    ///     let (front, back) = (session.create_socket::<Rep>()?, session.create_socket::<Req>()?);
    ///     let (mut client, mut worker) =
    ///         (session.create_socket::<Req>()?, session.create_socket::<Rep>()?);
    ///     client.connect(front.bind("inproc://clients")?.url())?;
    ///     worker.connect(back.bind("inproc://workers")?.url())?;
    ///     let stop = front.context();
    ///     let broker = session.create_bridge_device(front, back)?;
    ///     let broker = std::thread::spawn(|| broker.run());
    ///
    ///     let mut second = client.context();
    ///     client.send("one")?;
    ///     second.send("two")?;
    ///     for _ in 0..2 {
    ///         let request = worker.recv()?;
    ///         worker.send(request.to_ascii_uppercase())?;
    ///     }
    ///     assert_eq!(second.recv()?.body, "TWO");
    ///     assert_eq!(client.recv()?.body, "ONE");
    ///     stop.close()?;
    ///     broker.join().unwrap()?;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::Incompatible`] unless the protocols are counterparts.
    pub fn create_bridge_device(&self, left: Socket, right: Socket) -> Result<Device, Error> {
        Device::new(&[(&left, &right), (&right, &left)])
    }

    /// Creates a device that sends what a socket receives: a hub for BUS, an echo for PAIR. The socket becomes raw.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// # let mut session = Session::new()?;
    /// let (echo, mut client) = (session.create_socket::<Pair>()?, session.create_socket::<Pair>()?);
    /// client.connect(echo.bind("inproc://relay")?.url())?;
    /// let device = session.create_relay_device(echo)?;
    /// let relay = std::thread::spawn(|| device.run());
    ///
    /// client.send("hello")?;
    /// assert_eq!(client.recv()?.body, "hello");
    /// drop(session); // ends the device
    /// relay.join().unwrap()?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::Incompatible`] unless the protocol is its own counterpart.
    pub fn create_relay_device(&self, socket: Socket) -> Result<Device, Error> {
        Device::new(&[(&socket, &socket)])
    }

    /// Creates a probe, which waits for several sockets at once.
    pub fn create_probe(&self, requests: impl Into<Vec<PollReq>>) -> Probe {
        Probe::new(requests.into())
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.mailbox.post(Request::Shutdown);
        // The I/O thread itself drops a session that is owned by a task whose last waker it held.
        if let Some(io) = self.thread.take_if(|io| io.thread().id() != thread::current().id()) {
            io.join().ok(); // a panic has been printed, and has closed the sockets
        }
    }
}

/// The settings of a new [`Session`].
#[derive(Debug)]
#[must_use]
pub struct SessionBuilder {
    engine: Option<Engine>,
    transports: Transports,
}

impl SessionBuilder {
    /// Numbers received messages in the order of this engine. The session closes when the engine does.
    ///
    /// With [`Drive::Manual`](crate::Drive::Manual), a receive spins from the arrival of its message to the next pass.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// let engine = mainspring::Engine::new();
    /// let mut session = Session::builder().engine(&engine).build()?;
    /// let (mut push, mut pull) = (session.create_socket::<Push>()?, session.create_socket::<Pull>()?);
    /// push.connect(pull.bind("inproc://numbered")?.url())?;
    ///
    /// let (mut log, _reader) = engine.channel();
    /// let before = log.send_stamped("a message of the program")?;
    /// push.send("a message of a peer")?;
    /// assert!(pull.recv()?.seq > Some(before));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn engine(mut self, engine: &Engine) -> Self {
        self.engine = Some(engine.clone());
        self
    }

    /// Sets the certificates of `tls+tcp://` and `wss://`.
    pub fn tls(self, tls: Tls) -> Self {
        let encrypted = Tcp::default().tls(tls);
        self.with_families("tls+tcp", encrypted.clone()).with_families("wss", encrypted.websocket())
    }

    /// Adds a scheme, and its forms for one version of IP, such as `tcp4` and `tcp6`.
    fn with_families(self, scheme: &str, tcp: Tcp) -> Self {
        self.with(&format!("{scheme}4"), tcp.clone().only(Family::V4))
            .with(&format!("{scheme}6"), tcp.clone().only(Family::V6))
            .with(scheme, tcp)
    }

    /// Adds or replaces the transport of a URL scheme.
    pub fn with(mut self, scheme: &str, transport: impl Transport) -> Self {
        self.transports.0.insert(scheme.to_owned(), Box::new(transport));
        self
    }

    /// Starts the session's I/O thread.
    ///
    /// # Errors
    ///
    /// [`Error::System`] if the system refuses a thread or a file descriptor.
    pub fn build(self) -> Result<Session, Error> {
        let engine = self.engine.unwrap_or_default();
        let reactor = Reactor::new(&engine).map_err(Error::System)?;
        let (mailbox, sockets) = (Arc::clone(&reactor.mailbox), Arc::clone(&reactor.sockets));
        let thread = thread::Builder::new().name("mainspring-sp".into()).spawn(|| reactor.run());
        let thread = Some(thread.map_err(Error::System)?);
        let transports = Arc::new(self.transports);
        Ok(Session { engine, transports, mailbox, sockets, last_id: 0, thread })
    }
}
