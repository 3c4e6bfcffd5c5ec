//! Why a listener or a connector was not made, and why a connector has no connection.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::{fmt, io};

use crate::object::tree::reason::CloseReason;

/// Why a listener or a connector was not made.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WebsocketError {
    /// The URL is wrong in this way. The error does not repeat the URL, which may have a secret.
    #[error("the URL {0}")]
    Url(&'static str),
    /// This text is no origin, such as `https://example.org`.
    #[error("{0:?} is no origin: give one such as https://example.org")]
    Origin(String),
    /// The listener cannot bind its address.
    #[error("cannot listen at {address}: {source}")]
    Bind {
        /// The host and the port.
        address: String,
        /// The system's error.
        source: io::Error,
    },
    /// Other machines can reach this address, and the listener neither has tokens nor is open.
    #[error("other machines can reach {0}, so the listener needs tokens or has to be open")]
    Unprotected(SocketAddr),
    /// A certificate or a key is bad, is missing for `wss://`, or is given for `ws://`.
    #[error("TLS: {0}")]
    Tls(String),
    /// The name of the client has more than 255 bytes.
    #[error("the name has more than 255 bytes")]
    NameTooLong,
    /// The exchange has a connector already, belongs to a node, or has ended.
    #[error("the exchange has an upstream already, belongs to a node, or has ended")]
    NoRoot,
    /// The system refuses a thread or a descriptor.
    #[error("the system: {0}")]
    System(#[source] io::Error),
    /// This text is no host, such as `example.org`.
    #[error(
        "{0:?} is no host: give one such as example.org, without a scheme, a port or a pattern"
    )]
    Host(String),
    /// The exchange belongs to a node or has a token for its upstream, and the listener neither has tokens nor is open.
    #[error(
        "a secret or a token protects the objects of the exchange, so the listener needs tokens or has to be \
         open"
    )]
    ProtectedExchange,
}

/// Why a connection to an upstream has failed or ended.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum UpstreamError {
    /// The upstream cannot be reached, or the connection has broken.
    Io(Arc<io::Error>),
    /// The handshake of TLS has failed, for this reason.
    Tls(&'static str),
    /// A server has answered with this HTTP status, and not with a WebSocket.
    Http(u16),
    /// One side has closed the connection.
    Closed(CloseReason),
    /// The token was not sent, because it would reach another machine without TLS.
    /// [`plain_token`](super::ConnectorBuilder::plain_token) allows that.
    PlainToken,
}

impl UpstreamError {
    /// Returns whether each further attempt will fail the same way, until a setting changes.
    pub fn is_refusal(&self) -> bool {
        match self {
            Self::Io(_) => false,
            Self::Tls(_) | Self::PlainToken => true,
            // A proxy says so while its server is away or busy.
            Self::Http(status) => !matches!(status, 408 | 429 | 500..),
            Self::Closed(reason) => reason.is_refusal(),
        }
    }
}

impl From<io::Error> for UpstreamError {
    fn from(error: io::Error) -> Self {
        Self::Io(Arc::new(error))
    }
}

impl From<CloseReason> for UpstreamError {
    fn from(reason: CloseReason) -> Self {
        Self::Closed(reason)
    }
}

impl fmt::Display for UpstreamError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => error.fmt(f),
            Self::Tls(reason) => write!(f, "TLS: {reason}"),
            Self::Http(403) => f.write_str("HTTP status 403: the server may not allow this host"),
            Self::Http(status @ (200 | 426)) => {
                write!(
                    f,
                    "HTTP status {status}: a proxy has to pass the headers Upgrade and Connection on"
                )
            }
            Self::Http(status @ 300..400) => {
                write!(f, "HTTP status {status}: check the path, and the slash at its end")
            }
            Self::Http(status) => write!(f, "HTTP status {status}, and no WebSocket"),
            Self::Closed(reason) => reason.fmt(f),
            Self::PlainToken => f.write_str(
                "the token is not sent, because the network could read it; use wss://, or allow that in a \
                 trusted network (`plain_token`, --plain-token)",
            ),
        }
    }
}

impl Error for UpstreamError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match self {
            Self::Io(error) => Some(&**error),
            Self::Closed(reason) => Some(reason),
            Self::Tls(_) | Self::Http(_) | Self::PlainToken => None,
        }
    }
}
