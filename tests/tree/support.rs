//! Listeners on free ports, short forms for numbers as states, and a wire that a test can cut.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use futures_util::StreamExt;
use mainspring::object::*;
use parking_lot::Mutex;

use crate::descriptors::allow_many_descriptors;

pub(crate) const LONG: Duration = Duration::from_secs(60);
pub(crate) const FREE_PORT: &str = "ws://127.0.0.1:0";
pub(crate) const OBJECT: ([&str; 1], &str) = (["room"], "temperature");

pub(crate) fn state(number: u64) -> ObjectState {
    ObjectState::new(number).json_serialize()
}

pub(crate) fn listen(exchange: &Exchange) -> WebsocketListener {
    WebsocketListener::builder().bind(exchange.clone(), FREE_PORT).unwrap()
}

pub(crate) fn listen_open(exchange: &Exchange) -> WebsocketListener {
    WebsocketListener::builder().open(Rights::all()).bind(exchange.clone(), FREE_PORT).unwrap()
}

/// A new exchange below a listener.
pub(crate) fn client(url: &str, name: &str) -> (Exchange, WebsocketConnector) {
    client_with(WebsocketConnector::builder().name(name), url)
}

pub(crate) fn client_with(builder: ConnectorBuilder, url: &str) -> (Exchange, WebsocketConnector) {
    // Each connector has a runtime with descriptors of its own, and ten tests run side by side.
    allow_many_descriptors();
    let exchange = Exchange::new();
    (exchange.clone(), builder.connect(exchange, url).unwrap())
}

#[track_caller]
pub(crate) fn settle(exchange: &Exchange) {
    exchange.settled().wait_timeout(LONG).expect("the root has not answered");
}

/// Waits until the connector has a status for which `find` has a result.
pub(crate) fn status<T>(
    connector: &WebsocketConnector,
    find: impl Fn(UpstreamStatus) -> Option<T>,
) -> T {
    let mut found = connector.statuses().filter_map(|status| std::future::ready(find(status)));
    let late =
        async { panic!("still {:?}", (smol::Timer::after(LONG).await, connector.status()).1) };
    smol::block_on(smol::future::or(found.next(), late)).unwrap()
}

pub(crate) fn wait_for_close(connector: &WebsocketConnector, wanted: CloseReason) {
    status(connector, |it| {
        matches!(it, UpstreamStatus::Down(UpstreamError::Closed(it)) if it == wanted).then_some(())
    });
}

pub(crate) struct Observer {
    pub(crate) contract: ObjectObserveContract,
    pub(crate) states: ObjectStateStream,
    last: DataVersion,
}

impl Observer {
    pub(crate) fn new(exchange: &Exchange) -> Self {
        let mut contract = exchange.object_observe_contract(OBJECT).build();
        Self { states: contract.recv().unwrap(), contract, last: DataVersion::default() }
    }

    /// Waits for this number, live or stale for this reason.
    #[track_caller]
    pub(crate) fn expect(&mut self, number: u64, stale: Option<StaleReason>) {
        loop {
            let state = self.states.recv_timeout(LONG).unwrap();
            assert!(std::mem::replace(&mut self.last, state.version) <= state.version);
            if state.json::<u64>().unwrap() == number && state.freshness.reason() == stale {
                return;
            }
        }
    }
}

/// An exposer of `OBJECT`, once it is elected.
#[track_caller]
pub(crate) fn expose(exchange: &Exchange) -> (ObjectExposeContract, ObjectStateSink) {
    let mut contract = exchange.object_expose_contract(OBJECT).build();
    let sink = contract.recv_timeout(LONG).unwrap();
    (contract, sink)
}

/// Exposes `OBJECT` with this number each time that it is elected, until the exchange ends.
pub(crate) fn keep_exposing(exchange: &Exchange, number: u64) {
    let mut contract = exchange.object_expose_contract(OBJECT).build();
    thread::spawn(move || {
        while let Some(mut sink) = contract.recv() {
            sink.publish(state(number)).ok();
            sink.wait_ended();
        }
    });
}

/// A port that leads to one listener after the other. It stays the test's own while no listener is there.
pub(crate) struct Wire {
    pub(crate) url: String,
    inner: Arc<Mutex<WireInner>>,
}

#[derive(Default)]
struct WireInner {
    target: Option<SocketAddr>,
    /// The client's side and the listener's of each connection that carries bytes.
    open: Vec<Arc<[TcpStream; 2]>>,
    silenced: Vec<Arc<[TcpStream; 2]>>,
}

impl Wire {
    pub(crate) fn new() -> Self {
        let port = TcpListener::bind("127.0.0.1:0").unwrap();
        let wire =
            Self { url: format!("ws://{}", port.local_addr().unwrap()), inner: Arc::default() };
        let inner = wire.inner.clone();
        thread::spawn(move || port.incoming().flatten().for_each(|near| _ = connect(&inner, near)));
        wire
    }

    pub(crate) fn to(listener: &WebsocketListener) -> Self {
        let wire = Self::new();
        wire.lead_to(listener);
        wire
    }

    pub(crate) fn lead_to(&self, listener: &WebsocketListener) {
        self.inner.lock().target = Some(listener.address());
    }

    /// The open connections carry nothing any more, not even their ends. New ones are refused.
    pub(crate) fn silence(&self) {
        let WireInner { target, open, silenced } = &mut *self.inner.lock();
        *target = None;
        silenced.append(open);
    }

    /// Only the clients learn that their connections have ended.
    pub(crate) fn break_for_clients(&self) {
        self.silence();
        self.inner.lock().silenced.iter().for_each(|pair| _ = pair[0].shutdown(Shutdown::Both));
    }
}

fn connect(inner: &Arc<Mutex<WireInner>>, near: TcpStream) -> Option<()> {
    let mut locked = inner.lock();
    let pair = Arc::new([near, TcpStream::connect(locked.target?).ok()?]);
    locked.open.push(pair.clone());
    for from in [0, 1] {
        let (inner, pair) = (inner.clone(), pair.clone());
        thread::spawn(move || {
            let mut buffer = [0; 4096];
            loop {
                let len = (&pair[from]).read(&mut buffer).unwrap_or(0);
                if !inner.lock().open.iter().any(|open| Arc::ptr_eq(open, &pair)) {
                    return;
                }
                if len == 0 || (&pair[1 - from]).write_all(&buffer[..len]).is_err() {
                    pair[1 - from].shutdown(Shutdown::Write).ok();
                    return;
                }
            }
        });
    }
    Some(())
}

/// Sends a request with these headers. Returns the status, and the whole answer.
pub(crate) fn get(listener: &WebsocketListener, path: &str, headers: &[&str]) -> (u16, String) {
    let has_host = headers.iter().any(|header| header.starts_with("Host:"));
    let host = (!has_host).then(|| format!("Host: {}", listener.address()));
    let lines: String =
        headers.iter().copied().chain(host.as_deref()).map(|it| format!("{it}\r\n")).collect();
    send(listener, format!("GET {path} HTTP/1.1\r\n{lines}\r\n").as_bytes())
}

pub(crate) fn send(listener: &WebsocketListener, request: &[u8]) -> (u16, String) {
    let mut tcp = TcpStream::connect(listener.address()).unwrap();
    tcp.set_read_timeout(Some(LONG)).unwrap();
    tcp.write_all(request).unwrap();
    let mut answer = vec![0; "HTTP/1.1 200".len()];
    tcp.read_exact(&mut answer).unwrap();
    let status = str::from_utf8(&answer[9..]).unwrap().parse().unwrap();
    if status != 101 {
        tcp.read_to_end(&mut answer).unwrap();
    }
    (status, String::from_utf8(answer).unwrap())
}

pub(crate) fn token(name: &str) -> Token {
    token_text(name).parse().unwrap()
}

pub(crate) fn token_text(name: &str) -> String {
    format!("the-secret-of-the-{name}")
}

pub(crate) fn tokens(entries: impl IntoIterator<Item = (&'static str, Rights)>) -> Tokens {
    let mut tokens = Tokens::new();
    entries
        .into_iter()
        .for_each(|(name, rights)| assert!(tokens.insert(name, &token(name), rights)));
    tokens
}

pub(crate) fn tag(name: &str) -> TagDescriptor {
    TagDescriptor::new(name).unwrap()
}
