//! Why a call fails, and why a pipe ends.

use std::fmt;
use std::io::{self, ErrorKind};

/// Why a call failed. Bad input from a peer is never an error of a call: it is a [`Fault`] of its pipe.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// A `try_` call would have to wait.
    WouldBlock,
    /// The timeout of the call, or the deadline of the survey, has passed.
    TimedOut,
    /// The socket, its session or its engine is closed.
    Closed,
    /// The protocol does not have this operation, such as `"send"`.
    Unsupported(&'static str),
    /// A receive came before a request or survey was sent.
    NothingAsked,
    /// A send came before a request or survey was received.
    NothingToAnswer,
    /// The pipe of the request has ended, and `ReqResendIvl` or `ReqLossesMax` allows no resend.
    RequestLost,
    /// The socket has no such subscription.
    NotSubscribed,
    /// The value of an option breaks this rule.
    BadOption(&'static str),
    /// A device cannot join sockets of these two protocols.
    Incompatible(&'static str, &'static str),
    /// The URL cannot be used.
    BadUrl {
        /// The URL as it was given.
        url: String,
        /// What is wrong with it.
        reason: String,
    },
    /// Another socket is bound to this URL.
    AddressInUse(String),
    /// The system refused an endpoint.
    Endpoint {
        /// The URL as it was given.
        url: String,
        /// The system's error.
        source: io::Error,
    },
    /// A certificate or a key cannot be used, for this reason.
    Tls(String),
    /// At least this many bytes had not reached their peer's system when their pipe ended.
    Unsent(u64),
    /// The system refused a thread or a file descriptor for the session.
    System(io::Error),
    /// The reply to the request is above `RecvMaxSize`. The request is not repeated.
    ReplyTooLarge,
}

impl Error {
    /// Classifies the error of a transport.
    pub(super) fn of_endpoint(url: &str, source: io::Error) -> Self {
        let url = url.to_owned();
        match source.kind() {
            ErrorKind::InvalidInput => Self::BadUrl { url, reason: source.to_string() },
            ErrorKind::AddrInUse => Self::AddressInUse(url),
            _ => Self::Endpoint { url, source },
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::WouldBlock => f.write_str("the socket is not ready"),
            Self::TimedOut => f.write_str("timed out"),
            Self::Closed => f.write_str("the socket is closed"),
            Self::Unsupported(what) => write!(f, "a socket of this protocol cannot {what}"),
            Self::NothingAsked => f.write_str("no request or survey waits for an answer"),
            Self::NothingToAnswer => f.write_str("there is no request or survey to answer"),
            Self::RequestLost => f.write_str("the connection ended before the reply came"),
            Self::NotSubscribed => f.write_str("the socket has no such subscription"),
            Self::BadOption(rule) => f.write_str(rule),
            Self::Incompatible(a, b) => write!(f, "a device cannot join {a} to {b}"),
            Self::BadUrl { url, reason } => write!(f, "{url}: {reason}"),
            Self::AddressInUse(url) => write!(f, "{url}: the address is in use"),
            Self::Endpoint { url, source } => write!(f, "{url}: {source}"),
            Self::Tls(reason) => write!(f, "TLS: {reason}"),
            Self::Unsent(bytes) => write!(f, "the socket closed with {bytes} bytes unsent"),
            Self::System(source) => write!(f, "the session cannot start: {source}"),
            Self::ReplyTooLarge => f.write_str("the reply is above the size limit"),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Endpoint { source, .. } | Self::System(source) => Some(source),
            _ => None,
        }
    }
}

/// Why a pipe ended, or could not be made. [`Stats::faults`](super::Stats::faults) counts them.
///
/// ```
/// # use {mainspring::sp::*, std::time::Duration};
/// # let mut session = Session::new()?;
/// let (mut push, mut pull) = (session.create_socket::<Push>()?, session.create_socket::<Pull>()?);
/// pull.set_option(ConfigOption::RecvMaxSize(4))?;
/// push.connect(pull.bind("tcp://127.0.0.1:0")?.url())?;
/// push.send("too long")?;
///
/// let stats = pull.wait_until(Duration::from_secs(60), |stats| !stats.faults.is_empty())?;
/// assert_eq!(stats.faults[&Fault::TooLarge], 1);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Limits and bad input
///
/// | cause | option | `Fault` |
/// |---|---|---|
/// | a wrong handshake, or another protocol | | `Handshake`, `Mismatch` |
/// | silence after connecting | `HandshakeTimeout` | `HandshakeTimeout` |
/// | many silent connections: the oldest is closed | `MaxHandshakes` | `TooMany` |
/// | many peers: the newest is closed | `MaxPipes` | `TooMany` |
/// | a long message | `RecvMaxSize` | `TooLarge` |
/// | a message that stops, or grows by less than 4 KiB in that time | `FrameTimeout` | `FrameTimeout` |
/// | a web page of another origin | `WsOrigins` | `Origin` |
/// | a broken frame or header | | `Malformed`, `Truncated` |
/// | no file descriptor: a silent connection is closed, or accepting pauses | `RetryIvl` | `NoDescriptors` |
///
/// # What a WebSocket peer gets
///
/// | cause | the peer gets |
/// |---|---|
/// | another path or protocol, or a bad request | HTTP 400 |
/// | a request that is too long | HTTP 431 |
/// | an origin that is not allowed | HTTP 403 |
/// | another version of WebSocket | HTTP 426, with `Sec-WebSocket-Version: 13` |
/// | the socket closes | close code 1000 |
/// | a broken frame or header; text that is not UTF-8 | 1002; 1007 |
/// | a message that stops; a long message; too many peers | 1008; 1009; 1013 |
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Fault {
    /// The peer closed the connection between two messages.
    Disconnected,
    /// The peer closed the connection within a message.
    Truncated,
    /// The peer's first bytes are no handshake, or the peer refused ours.
    Handshake,
    /// The peer's protocol is not the counterpart of this socket's.
    Mismatch,
    /// The peer announced a message above the limit.
    TooLarge,
    /// A frame or a protocol header breaks the rules.
    Malformed,
    /// The handshake took too long.
    HandshakeTimeout,
    /// An incomplete message made too little progress.
    FrameTimeout,
    /// The process has no file descriptor left.
    NoDescriptors,
    /// The socket has as many peers, or as many handshakes, as it may have.
    TooMany,
    /// The host's name has no address.
    Unresolved,
    /// TLS failed, for this reason.
    Tls(&'static str),
    /// The system reported another error.
    Io(ErrorKind),
    /// The web page of a WebSocket client has an origin that is not allowed.
    Origin,
    /// A third or later pipe has ended under one request. This is counted beside the cause of that end.
    RequestRepeats,
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        // The same numbers on every Unix. `ErrorKind` has no name for them.
        const ENFILE: i32 = 23;
        const EMFILE: i32 = 24;
        match (error.raw_os_error(), error.kind()) {
            (Some(ENFILE | EMFILE), _) => Self::NoDescriptors,
            (_, ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof) => {
                Self::Disconnected
            }
            (_, kind) => error.downcast().unwrap_or(Self::Io(kind)),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Disconnected => "the peer disconnected",
            Self::Truncated => "the peer disconnected within a message",
            Self::Handshake => "the handshake is wrong or was refused",
            Self::Mismatch => "the peer has another protocol",
            Self::TooLarge => "a message is above the size limit",
            Self::Malformed => "a message is malformed",
            Self::HandshakeTimeout => "the handshake timed out",
            Self::FrameTimeout => "a message stayed incomplete",
            Self::TooMany => "too many peers",
            Self::NoDescriptors => "no file descriptor is left",
            Self::Unresolved => "the host's name has no address",
            Self::Origin => "the origin of a web page is not allowed",
            Self::RequestRepeats => {
                "a request ends its connection each time: it may be above the peer's size limit"
            }
            Self::Tls(reason) => return write!(f, "TLS: {reason}"),
            Self::Io(kind) => return kind.fmt(f),
        })
    }
}

impl std::error::Error for Fault {}
