//! TCP, and the layers on top of it: TLS, WebSocket, or both.

use std::collections::VecDeque;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::task::Waker;
use std::{io, thread};

use rustix::io::Errno;
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, ServerConnection};
use socket2::{Domain, SockRef, Socket, TcpKeepalive, Type};
use tungstenite::http::Uri;

use super::address::{Family, HostPort};
use super::framed::Framed;
use super::stream::Stream;
use super::tls::{Encrypted, fault};
use super::traits::{Connector, Pipe, Setup, Transport, bad_address, ready};
use super::trust::Tls;
use crate::sp::error::Fault;
use crate::sp::options::Options;
use crate::sp::protocol::Kind;
use crate::sp::wire::{Codec, Prefixed, WebSocket};

/// The transport of `tcp://`. With layers, it is also that of `tls+tcp://`, `ws://` and `wss://`.
#[derive(Clone, Debug, Default)]
pub struct Tcp {
    tls: Option<Tls>,
    is_websocket: bool,
    family: Option<Family>,
}

impl Tcp {
    /// Adds encryption.
    #[must_use]
    pub fn tls(self, tls: Tls) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// Frames messages by WebSocket.
    #[must_use]
    pub fn websocket(self) -> Self {
        Self { is_websocket: true, ..self }
    }

    pub(in crate::sp) fn only(self, family: Family) -> Self {
        Self { family: Some(family), ..self }
    }

    fn parse(&self, address: &str) -> io::Result<HostPort> {
        let web_port = if self.tls.is_some() { 443 } else { 80 };
        let address = HostPort::parse(address, self.is_websocket.then_some(web_port))?;
        let numeric = address.numeric().filter(|_| !address.host.is_empty());
        if self.family.zip(numeric).is_some_and(|(only, it)| !only.has(it)) {
            return Err(bad_address("the address has another version of IP than the scheme"));
        }
        Ok(address)
    }

    /// Returns the version of IP to which a name is resolved, if it is only one.
    fn family(&self, options: &Options) -> Option<Family> {
        self.family.or_else(|| options.ipv4_only.then_some(Family::V4))
    }

    fn layers(&self, address: &HostPort, side: Side, setup: Setup<'_>) -> io::Result<Layers> {
        if !self.is_websocket && !address.path.is_empty() {
            return Err(bad_address("only a WebSocket has a path"));
        }
        let uri = self.is_websocket.then(|| address.uri()).transpose()?;
        Ok(Layers { side, uri, kind: setup.kind, options: setup.options.clone() })
    }
}

impl Transport for Tcp {
    fn connect(&self, address: &str, setup: Setup<'_>) -> io::Result<Box<dyn Connector>> {
        let address = self.parse(address)?;
        if address.host.is_empty() || address.port == 0 {
            return Err(bad_address("connecting needs a host, and a port above 0"));
        }
        let name = ServerName::try_from(address.host.clone());
        let name = name.map_err(|_| bad_address("the host is no valid name or address"))?;
        self.tls.as_ref().map(Tls::client).transpose()?; // fails now, and not at each connection
        let side = Side::Client(self.tls.clone(), name);
        let (layers, waker) = (self.layers(&address, side, setup)?, setup.watcher.waker());
        Ok(Box::new(Dialer {
            address,
            family: self.family(setup.options),
            layers,
            waker,
            untried: VecDeque::new(),
            lookup: None,
        }))
    }

    fn bind(&self, address: &str, setup: Setup<'_>) -> io::Result<Box<dyn Connector>> {
        let mut address = self.parse(address)?;
        if address.source.is_some() {
            return Err(bad_address("only connecting takes a source before `;`"));
        }
        if address.host.is_empty() && self.family == Some(Family::V6) {
            address.host = "::".to_owned();
        }
        self.tls.as_ref().map(Tls::server).transpose()?; // fails now, and not at each connection
        let side = Side::Server(self.tls.clone());
        let layers = self.layers(&address, side, setup)?;
        let local = address.resolve(self.family(setup.options)).map_err(io::Error::other)?[0];
        let socket = open(local)?;
        socket.set_reuse_address(true)?;
        if self.family == Some(Family::V6) {
            socket.set_only_v6(true)?;
        }
        socket.bind(&local.into())?;
        socket.listen(i32::MAX)?; // the system lowers it to its limit
        let socket = TcpListener::from(socket);
        setup.watcher.watch(&socket)?;
        address.port = socket.local_addr()?.port();
        Ok(Box::new(Listener { socket, address, layers }))
    }
}

fn open(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Makes the system end the connection when the peer's machine no longer answers.
///
/// `TCP_USER_TIMEOUT` stays off: it would also end the connection of a living peer that applies backpressure.
fn keep_alive(tcp: &TcpStream, options: &Options) -> io::Result<()> {
    let Some(idle) = options.tcp_keep_alive else { return Ok(()) };
    let probes = TcpKeepalive::new().with_time(idle);
    #[cfg(not(any(target_os = "haiku", target_os = "openbsd", target_os = "solaris")))]
    let probes = probes
        .with_interval(options.tcp_keep_alive_ivl)
        .with_retries(options.tcp_keep_alive_probes.into());
    SockRef::from(tcp).set_tcp_keepalive(&probes)
}

enum Side {
    Client(Option<Tls>, ServerName<'static>),
    Server(Option<Tls>),
}

/// What makes a pipe of a TCP stream.
struct Layers {
    side: Side,
    /// Only a WebSocket has one.
    uri: Option<Uri>,
    kind: Kind,
    options: Options,
}

impl Layers {
    fn wrap(&self, tcp: TcpStream) -> Result<Box<dyn Pipe>, Fault> {
        tcp.set_nodelay(self.options.tcp_no_delay)?;
        keep_alive(&tcp, &self.options)?;
        let stream: Box<dyn Stream> = match &self.side {
            Side::Client(Some(tls), name) => {
                let tls = ClientConnection::new(tls.client()?, name.clone()).map_err(fault)?;
                Box::new(Encrypted::new(tls.into(), tcp))
            }
            Side::Server(Some(tls)) => {
                let tls = ServerConnection::new(tls.server()?).map_err(fault)?;
                Box::new(Encrypted::new(tls.into(), tcp))
            }
            _ => Box::new(tcp),
        };
        let limit = self.options.size_limit();
        let codec: Box<dyn Codec> = match (self.uri.clone(), &self.side) {
            (None, _) => Box::new(Prefixed::tcp(self.kind, limit)),
            (Some(uri), Side::Client(..)) => Box::new(WebSocket::client(self.kind, limit, uri)),
            (Some(uri), Side::Server(_)) => {
                let origins = self.options.ws_origins.clone();
                Box::new(WebSocket::server(self.kind, limit, uri).admitting(origins))
            }
        };
        Ok(Box::new(Framed::with(stream, codec)))
    }
}

struct Listener {
    socket: TcpListener,
    address: HostPort,
    layers: Layers,
}

impl Connector for Listener {
    fn next_pipe(&mut self) -> Result<Option<Box<dyn Pipe>>, Fault> {
        let Some((stream, _)) = ready(self.socket.accept())? else { return Ok(None) };
        stream.set_nonblocking(true)?;
        self.layers.wrap(stream).map(Some)
    }

    fn address(&self) -> Option<String> {
        Some(self.address.text())
    }
}

struct Dialer {
    address: HostPort,
    family: Option<Family>,
    layers: Layers,
    waker: Waker,
    /// Each attempt takes one address of the name. After the last, the name is resolved again.
    untried: VecDeque<SocketAddr>,
    lookup: Option<mpsc::Receiver<Result<Vec<SocketAddr>, Fault>>>,
}

impl Dialer {
    /// Returns the next address to try. The system's resolver blocks, so it runs on a short-lived thread.
    fn target(&mut self) -> Result<Option<SocketAddr>, Fault> {
        if let Some(lookup) = &self.lookup {
            let Ok(found) = lookup.try_recv() else { return Ok(None) };
            self.lookup = None;
            self.untried = found?.into();
        }
        let target = self.address.numeric().or_else(|| self.untried.pop_front());
        if target.is_none() {
            let (address, waker) = (self.address.clone(), self.waker.clone());
            let family = self.family;
            let (result, lookup) = mpsc::channel();
            thread::Builder::new().name("mainspring-dns".into()).spawn(move || {
                if result.send(address.resolve(family)).is_ok() {
                    waker.wake();
                }
            })?;
            self.lookup = Some(lookup);
        }
        Ok(target)
    }
}

impl Connector for Dialer {
    fn next_pipe(&mut self) -> Result<Option<Box<dyn Pipe>>, Fault> {
        let Some(target) = self.target()? else { return Ok(None) };
        let socket = open(target)?;
        if let Some(source) = self.address.source {
            socket.bind(&SocketAddr::new(source, 0).into())?;
        }
        if let Err(error) = socket.connect(&target.into())
            && Errno::from_io_error(&error) != Some(Errno::INPROGRESS)
        {
            return Err(error.into());
        }
        // Without a listener, the system can pick the target as the local port, and connect the socket to itself.
        if socket.local_addr()?.as_socket() == Some(target) {
            return Err(Fault::Io(io::ErrorKind::ConnectionRefused));
        }
        self.layers.wrap(socket.into()).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::{Tcp, Tls};

    #[test]
    fn only_a_websocket_has_a_default_port() {
        let text = |tcp: &Tcp, address| tcp.parse(address).map(|it| it.text()).ok();
        let ws = Tcp::default().websocket();
        let wss = ws.clone().tls(Tls::default());
        assert_eq!(text(&ws, "localhost").unwrap(), "localhost:80");
        assert_eq!(text(&ws, "[::1]/a:b").unwrap(), "[::1]:80/a:b");
        assert_eq!(text(&wss, "127.0.0.1/a").unwrap(), "127.0.0.1:443/a");
        assert_eq!(text(&wss, "[::1]:7").unwrap(), "[::1]:7");
        assert_eq!(text(&Tcp::default().tls(Tls::default()), "localhost"), None);
    }
}
