//! Sockets whose waits are bounded, addresses, certificates, and a peer that writes its bytes by hand.

#[path = "../support/properties.rs"]
mod properties;

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use mainspring::sp::{ConfigOption, Fault, Protocol, Session, Socket, Stats, Tls};
use tempfile::TempDir;

pub(crate) use properties::seeded;

/// Only a failing test waits this long.
pub(crate) const LONG: Duration = Duration::from_secs(40);
/// A time that a test lets pass.
pub(crate) const SHORT: Duration = Duration::from_millis(50);
pub(crate) const ANY_PORT: &str = "tcp://127.0.0.1:0";
pub(crate) const SCHEMES: [&str; 6] = ["tcp", "ipc", "inproc", "ws", "tls+tcp", "wss"];

macro_rules! assert_fails {
    ($result:expr, $($error:tt)+) => {
        match $result {
            Err(mainspring::sp::Error::$($error)+) => {}
            other => panic!("expected {}, got {other:?}", stringify!($($error)+)),
        }
    };
}
pub(crate) use assert_fails;

/// Returns a self-signed certificate and its key, as PEM.
pub(crate) fn certificate(names: &[&str]) -> (String, String) {
    let names: Vec<_> = names.iter().map(ToString::to_string).collect();
    let made = rcgen::generate_simple_self_signed(names).unwrap();
    (made.cert.pem(), made.signing_key.serialize_pem())
}

pub(crate) static LOCAL: LazyLock<(String, String)> =
    LazyLock::new(|| certificate(&["localhost", "127.0.0.1"]));

pub(crate) fn identity((chain, key): &(String, String)) -> Tls {
    Tls::default().identity(chain.as_bytes(), key.as_bytes()).unwrap()
}

/// A session, and a folder for its files.
pub(crate) struct Net {
    pub(crate) session: Session,
    pub(crate) folder: TempDir,
}

impl Net {
    pub(crate) fn new() -> Self {
        Self::with_tls(identity(&LOCAL).trust(LOCAL.0.as_bytes()).unwrap())
    }

    pub(crate) fn with_tls(tls: Tls) -> Self {
        Self::of(Session::builder().tls(tls).build().unwrap())
    }

    pub(crate) fn of(session: Session) -> Self {
        Self { session, folder: TempDir::new().unwrap() }
    }

    pub(crate) fn socket<P: Protocol + Default>(&mut self) -> Socket {
        self.with::<P>([])
    }

    pub(crate) fn with<P: Protocol + Default>(
        &mut self,
        options: impl IntoIterator<Item = ConfigOption>,
    ) -> Socket {
        let socket = self.session.create_socket::<P>().unwrap();
        let patient = [
            ConfigOption::SendTimeout(Some(LONG)),
            ConfigOption::RecvTimeout(Some(LONG)),
            ConfigOption::HandshakeTimeout(10 * LONG),
            ConfigOption::SurveyDeadline(10 * LONG),
        ];
        patient.into_iter().chain(options).for_each(|option| socket.set_option(option).unwrap());
        socket
    }

    /// Returns a socket that is connected to a new endpoint of `to`.
    pub(crate) fn peer<P: Protocol + Default>(&mut self, to: &mut Socket) -> Socket {
        let mut socket = self.socket::<P>();
        join(to, &mut socket, ANY_PORT);
        socket
    }

    /// Returns a URL that is not in use.
    pub(crate) fn url(&self, scheme: &str) -> String {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        match scheme {
            "ipc" | "inproc" => format!("{scheme}://{}/{number}", self.folder.path().display()),
            _ => format!("{scheme}://127.0.0.1:{}", reserve_port()),
        }
    }
}

/// Returns a port that the system gives to no other socket: one stays bound to it, but does not listen.
fn reserve_port() -> u16 {
    static RESERVED: Mutex<Vec<socket2::Socket>> = Mutex::new(Vec::new());
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    socket.bind(&std::net::SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    socket.set_reuse_address(true).unwrap();
    let port = socket.local_addr().unwrap().as_socket().unwrap().port();
    // Only Linux lets a listener share it.
    if cfg!(target_os = "linux") {
        RESERVED.lock().unwrap().push(socket);
    }
    port
}

/// Connects two sockets, and waits until both have the pipe.
pub(crate) fn join(bound: &mut Socket, connected: &mut Socket, url: &str) {
    let before = [bound.stats().opened, connected.stats().opened];
    connected.connect(bound.bind(url).unwrap().url()).unwrap();
    until(bound, |stats| stats.opened > before[0]);
    until(connected, |stats| stats.opened > before[1]);
}

#[track_caller]
pub(crate) fn until(socket: &mut Socket, condition: impl FnMut(&Stats) -> bool) -> Stats {
    match socket.wait_until(LONG, condition) {
        Ok(stats) => stats,
        Err(error) => panic!("{error}: {:?}", socket.stats()),
    }
}

pub(crate) fn count(stats: &Stats, fault: Fault) -> u64 {
    stats.faults.get(&fault).copied().unwrap_or(0)
}

#[track_caller]
pub(crate) fn until_fault(socket: &mut Socket, fault: Fault) {
    until(socket, |stats| count(stats, fault) > 0);
}

#[track_caller]
pub(crate) fn expect(socket: &mut Socket, body: &str) {
    assert_eq!(socket.recv().unwrap().body, body);
}

#[track_caller]
pub(crate) fn pass(from: &mut Socket, to: &mut Socket, body: &str) {
    from.send(body).unwrap();
    expect(to, body);
}

pub(crate) fn greeting(protocol: u8) -> Vec<u8> {
    vec![0, b'S', b'P', 0, 0, protocol, 0, 0]
}

pub(crate) fn frame(payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u64).to_be_bytes(), payload].concat()
}

/// Connects by plain TCP, and writes these bytes.
pub(crate) fn stranger(url: &str, bytes: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(url.split('/').nth(2).unwrap()).unwrap();
    stream.set_read_timeout(Some(LONG)).unwrap();
    stream.set_nodelay(true).unwrap();
    stream.write_all(bytes).unwrap();
    stream
}

/// Reads the next frame of `tcp://`.
pub(crate) fn read_frame(stream: &mut impl Read) -> Vec<u8> {
    let mut length = [0; 8];
    stream.read_exact(&mut length).unwrap();
    let mut payload = vec![0; u64::from_be_bytes(length) as usize];
    stream.read_exact(&mut payload).unwrap();
    payload
}

/// Connects by plain TCP to a new endpoint of the socket, and completes the handshake.
pub(crate) fn greeted(socket: &mut Socket) -> TcpStream {
    let (opened, kind) = (socket.stats().opened, socket.kind());
    let mut stream = stranger(socket.bind(ANY_PORT).unwrap().url(), &greeting(kind.peer_id as u8));
    stream.read_exact(&mut [0; 8]).unwrap();
    until(socket, |stats| stats.opened > opened);
    stream
}

#[track_caller]
pub(crate) fn assert_closed(mut stream: impl Read) {
    if let Err(error) = stream.read_to_end(&mut Vec::new()) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }
}
