//! Reads a server's settings and its room from its monitoring address. A client's connection does not show them.

use std::fmt;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use indicatif::HumanBytes;
use serde_json::Value;

use crate::command::values;

const TIMEOUT: Duration = Duration::from_secs(3);
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// The largest message of a journal, with what a server stores beside it.
const MESSAGE_BYTES_MAX: u64 = 513 << 10;

pub(super) struct Settings {
    pub(super) name: String,
    pub(super) syncs_always: bool,
    /// None if JetStream is off.
    pub(super) storage: Option<Storage>,
}

/// The bytes of a server or of a stream, and their limit.
#[derive(Clone, Copy)]
pub(super) struct Storage {
    pub(super) used: u64,
    pub(super) max: u64,
}

impl Storage {
    pub(super) fn room(self) -> u64 {
        self.max.saturating_sub(self.used)
    }

    /// Whether a large message would find no room. Under a small limit, a quarter of it counts as enough.
    pub(super) fn is_full(self) -> bool {
        self.room() <= MESSAGE_BYTES_MAX.min(self.max / 4)
    }
}

impl fmt::Display for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", HumanBytes(self.room()), HumanBytes(self.max))
    }
}

/// Parses `HOST:PORT` or `http://HOST:PORT`.
pub(super) fn address(text: &str) -> Result<String, &'static str> {
    let address = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
    let address = values::address(address).ok().filter(|it| !it.contains('/'));
    address.ok_or("give the host and the port of a server's setting `http`, such as one:8222")
}

pub(super) fn settings_at(address: &str) -> io::Result<Settings> {
    let foreign = || io::Error::other("it is no monitoring address of nats-server");
    let page = |path| body_of(&get(address, path)?).ok_or_else(foreign);
    let mut settings = settings_in(&page("/varz")?).ok_or_else(foreign)?;
    // After a server has turned JetStream off, its first page still has the old figures.
    if page("/jsz")?["disabled"] == true {
        settings.storage = None;
    }
    Ok(settings)
}

fn get(address: &str, path: &str) -> io::Result<Vec<u8>> {
    let mut connected = Err(io::Error::other("its host has no address"));
    for address in address.to_socket_addrs()? {
        connected = connected.or_else(|_| TcpStream::connect_timeout(&address, TIMEOUT));
    }
    let mut socket = connected?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    // In HTTP/1.0, an answer has no chunks, and ends with the connection.
    socket.write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes())?;

    let began = Instant::now();
    let (mut answer, mut buffer) = (Vec::new(), [0; 4096]);
    while answer.len() < ANSWER_BYTES_MAX && began.elapsed() < TIMEOUT {
        match socket.read(&mut buffer) {
            Ok(0) => return Ok(answer),
            Ok(len) => answer.extend_from_slice(&buffer[..len]),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
            Err(error) => return Err(error),
        }
    }
    Err(io::Error::other("it gives no whole answer"))
}

fn body_of(answer: &[u8]) -> Option<Value> {
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let head = httparse::Response::new(&mut headers).parse(answer).ok()?;
    let httparse::Status::Complete(head_len) = head else { return None };
    serde_json::from_slice(&answer[head_len..]).ok()
}

fn settings_in(page: &Value) -> Option<Settings> {
    let (config, stats) = (&page["jetstream"]["config"], &page["jetstream"]["stats"]);
    let storage = stats["storage"].as_u64().zip(config["max_storage"].as_u64());
    Some(Settings {
        name: page["server_name"].as_str()?.into(),
        syncs_always: config["sync_always"] == true,
        storage: storage.map(|(used, max)| Storage { used, max }),
    })
}
