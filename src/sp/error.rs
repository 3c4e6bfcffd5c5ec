//! Why a call fails, and why a pipe ends.

use std::io::{self, ErrorKind};

/// Why a call failed. Bad input from a peer is never an error of a call: it is a [`Fault`] of its pipe.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A `try_` call would have to wait.
    #[error("the socket is not ready")]
    WouldBlock,
    /// The timeout of the call, or the deadline of the survey, has passed.
    #[error("timed out")]
    TimedOut,
    /// The socket, its session or its engine is closed.
    #[error("the socket is closed")]
    Closed,
    /// The protocol does not have this operation, such as `"send"`.
    #[error("a socket of this protocol cannot {0}")]
    Unsupported(&'static str),
    /// A receive came before a request or survey was sent.
    #[error("no request or survey waits for an answer")]
    NothingAsked,
    /// A send came before a request or survey was received.
    #[error("there is no request or survey to answer")]
    NothingToAnswer,
    /// The pipe of the request has ended, and `ReqResendIvl` or `ReqLossesMax` allows no resend.
    #[error("the connection ended before the reply came")]
    RequestLost,
    /// The socket has no such subscription.
    #[error("the socket has no such subscription")]
    NotSubscribed,
    /// The value of an option breaks this rule.
    #[error("{0}")]
    BadOption(&'static str),
    /// A device cannot join sockets of these two protocols.
    #[error("a device cannot join {0} to {1}")]
    Incompatible(&'static str, &'static str),
    /// The URL cannot be used.
    #[error("{url}: {reason}")]
    BadUrl {
        /// The URL as it was given.
        url: String,
        /// What is wrong with it.
        reason: String,
    },
    /// Another socket is bound to this URL.
    #[error("{0}: the address is in use")]
    AddressInUse(String),
    /// The system refused an endpoint.
    #[error("{url}: {source}")]
    Endpoint {
        /// The URL as it was given.
        url: String,
        /// The system's error.
        source: io::Error,
    },
    /// A certificate or a key cannot be used, for this reason.
    #[error("TLS: {0}")]
    Tls(String),
    /// At least this many bytes had not reached their peer's system when their pipe ended.
    #[error("the socket closed with {0} bytes unsent")]
    Unsent(u64),
    /// The system refused a thread or a file descriptor for the session.
    #[error("the session cannot start: {0}")]
    System(#[source] io::Error),
    /// The reply to the request is above `RecvMaxSize`. The request is not repeated.
    #[error("the reply is above the size limit")]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// The peer closed the connection between two messages.
    #[error("the peer disconnected")]
    Disconnected,
    /// The peer closed the connection within a message.
    #[error("the peer disconnected within a message")]
    Truncated,
    /// The peer's first bytes are no handshake, or the peer refused ours.
    #[error("the handshake is wrong or was refused")]
    Handshake,
    /// The peer's protocol is not the counterpart of this socket's.
    #[error("the peer has another protocol")]
    Mismatch,
    /// The peer announced a message above the limit.
    #[error("a message is above the size limit")]
    TooLarge,
    /// A frame or a protocol header breaks the rules.
    #[error("a message is malformed")]
    Malformed,
    /// The handshake took too long.
    #[error("the handshake timed out")]
    HandshakeTimeout,
    /// An incomplete message made too little progress.
    #[error("a message stayed incomplete")]
    FrameTimeout,
    /// The process has no file descriptor left.
    #[error("no file descriptor is left")]
    NoDescriptors,
    /// The socket has as many peers, or as many handshakes, as it may have.
    #[error("too many peers")]
    TooMany,
    /// The host's name has no address.
    #[error("the host's name has no address")]
    Unresolved,
    /// TLS failed, for this reason.
    #[error("TLS: {0}")]
    Tls(&'static str),
    /// The system reported another error.
    #[error("{0}")]
    Io(ErrorKind),
    /// The web page of a WebSocket client has an origin that is not allowed.
    #[error("the origin of a web page is not allowed")]
    Origin,
    /// A third or later pipe has ended under one request. This is counted beside the cause of that end.
    #[error("a request ends its connection each time: it may be above the peer's size limit")]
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
