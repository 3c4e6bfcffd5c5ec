//! Reads a server's settings and its room from its monitoring address.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use serde_json::Value;

use crate::engine::now;

const TIMEOUT: Duration = Duration::from_secs(3);
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// What the monitoring address of a server tells. A client's connection does not show that.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerSettings {
    /// Its `server_name`.
    pub name: String,
    /// Whether it has `sync_interval: always`, and so syncs each message before it acknowledges that.
    pub syncs_always: bool,
    /// The bytes of all its streams.
    pub bytes: u64,
    /// Its `max_file_store`. None if JetStream is off.
    pub bytes_max: Option<u64>,
}

impl ServerSettings {
    /// Asks the server whose setting `http` has this address, `HOST:PORT`.
    ///
    /// # Blocking
    ///
    /// Blocks the thread for two requests. Each gives up after some seconds.
    ///
    /// # Errors
    ///
    /// If the address cannot be reached, or is not that of a server's monitoring.
    pub fn at(address: &str) -> io::Result<Self> {
        let foreign = || io::Error::other("it is no monitoring address of nats-server");
        let page = |path| body_of(&get(address, path)?).ok_or_else(foreign);
        let mut settings = settings_in(&page("/varz")?).ok_or_else(foreign)?;
        // After a server has turned JetStream off, its first page still has the old figures.
        if page("/jsz")?["disabled"] == true {
            settings.bytes_max = None;
        }
        Ok(settings)
    }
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

    let began = now();
    let (mut answer, mut buffer) = (Vec::new(), [0; 4096]);
    while answer.len() < ANSWER_BYTES_MAX && now() - began < TIMEOUT {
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

fn settings_in(page: &Value) -> Option<ServerSettings> {
    let (config, stats) = (&page["jetstream"]["config"], &page["jetstream"]["stats"]);
    Some(ServerSettings {
        name: page["server_name"].as_str()?.into(),
        syncs_always: config["sync_always"] == true,
        bytes: stats["storage"].as_u64().unwrap_or_default(),
        bytes_max: config["max_storage"].as_u64(),
    })
}
