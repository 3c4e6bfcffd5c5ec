//! The monitoring addresses of the servers, and the room that these report.

use std::fmt;

use indicatif::HumanBytes;
use mainspring::journal::ServerSettings;

use crate::command::values;

/// The largest message of a journal, with what a server stores beside it.
const MESSAGE_BYTES_MAX: u64 = 513 << 10;

/// The bytes of a server or of a stream, and their limit.
#[derive(Clone, Copy)]
pub(super) struct Storage {
    pub(super) used: u64,
    pub(super) max: u64,
}

impl Storage {
    /// None if JetStream is off.
    pub(super) fn of(server: &ServerSettings) -> Option<Self> {
        server.bytes_max.map(|max| Self { used: server.bytes, max })
    }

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
    let address = text.trim_prefix("http://").trim_end_matches('/');
    let address = values::address(address).ok().filter(|it| !it.contains('/'));
    address.ok_or("give the host and the port of a server's setting `http`, such as one:8222")
}
