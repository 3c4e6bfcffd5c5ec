//! The errors of the commands that are nodes, with their messages and exit codes.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use mainspring::node::{Refusal, SecretsError, StartError, TopicError, Unreached};
use mainspring::object::{Denial, SinkError, UpstreamError, WebsocketError};

use crate::command::input;
use crate::command::signal::Signal;

#[derive(Debug)]
pub(crate) enum Error {
    /// Options that do not go together.
    Usage(String),
    /// A file or a variable has no secret.
    Secret { name: String, source: SecretsError },
    /// The node could not start.
    Start(StartError),
    /// The node could not use the folder in which the nodes of a user meet.
    StateDir(StartError),
    /// A name or an option of a topic or a service cannot be one.
    Topic(TopicError),
    /// Another node refuses this one.
    Refused { address: SocketAddr, reason: Refusal },
    /// Another process has the node's name.
    Replaced,
    /// A listener or a connector could not start.
    Websocket(WebsocketError),
    /// The upstream is not reached, or refuses this client.
    Upstream { url: String, source: UpstreamError },
    /// The upstream does not take the command's contract.
    Denied(Denial),
    /// A state is beyond the limit of the upstream.
    State(SinkError),
    /// A file cannot be read or written.
    File { name: String, source: io::Error },
    /// Standard output cannot be written.
    Output(io::Error),
    /// The process was started without standard output.
    ClosedStdout,
    /// Some lines may not have been handled.
    Undelivered { lines: u64, reason: String },
    /// An input cannot be read as it is meant.
    Input(input::Error),
    /// An argument of this command names no file. It may be the text that the user wants to send.
    NoFile { command: &'static str, source: input::Error },
    /// The command has ended before its input: after this line of this file, or before the first.
    Unread { after: Option<(String, u64)> },
    /// No subscriber has come, or moved, in this time.
    Timeout(Duration),
    /// No line or state, as `what` says, has come in this time.
    Silence { what: &'static str, time: Duration },
    /// Members that may have subscribers do not answer.
    Unreached(Unreached),
    /// A publisher has removed the subscriber.
    Removed,
    /// So many requests have failed. The `doubtful` ones among them may have run.
    Unanswered { asked: u64, failed: u64, doubtful: u64 },
    /// The servers to wait for have not come in time. `found` says what the service has.
    TooFewServers { wanted: usize, found: String },
    /// The last state has not reached the observers, for this reason.
    StateLost(&'static str),
    /// There is no other node.
    Alone,
    /// No node serves objects.
    NoHome,
    /// SIGINT, SIGTERM or SIGHUP.
    Signal(Signal),
    /// The system refused a thread or a signal handler.
    System(io::Error),
}

impl Error {
    /// The error for inputs of `command` that cannot be opened.
    pub(super) fn of_inputs(command: &'static str, error: input::Error) -> Self {
        use io::ErrorKind::{InvalidFilename, NotADirectory, NotFound};
        match &error {
            input::Error::Open { source, .. }
                if matches!(source.kind(), NotFound | NotADirectory | InvalidFilename) =>
            {
                Self::NoFile { command, source: error }
            }
            _ => Self::Input(error),
        }
    }

    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Usage(_)
            | Self::Secret { .. }
            | Self::Start(_)
            | Self::StateDir(_)
            | Self::Topic(_) => 2,
            Self::Websocket(WebsocketError::Bind { .. } | WebsocketError::System(_)) => 1,
            Self::Websocket(_) => 2,
            Self::Refused { .. } | Self::Replaced | Self::Denied(_) => 3,
            Self::Upstream { source, .. } if source.is_refusal() => 3,
            Self::Unanswered { doubtful: 0, .. } | Self::TooFewServers { .. } => 4,
            Self::Input(error) | Self::NoFile { source: error, .. } => error.exit_code(),
            Self::Signal(signal) => signal.exit_code(),
            Self::Output(source) if source.kind() == io::ErrorKind::BrokenPipe => 141,
            _ => 1,
        }
    }

    /// Whether no message is printed: a user who presses Ctrl-C, or pipes into `head`, knows.
    pub(crate) fn is_silent(&self) -> bool {
        match self {
            Self::Signal(_) => true,
            // The only request has had its own message.
            Self::Unanswered { asked: 1, .. } => true,
            Self::Output(source) => source.kind() == io::ErrorKind::BrokenPipe,
            _ => false,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Usage(what) => f.write_str(what),
            Self::Secret { name, source } => write!(f, "{name}: {source}"),
            Self::Start(error) => error.fmt(f),
            Self::StateDir(error) => write!(
                f,
                "{error}. Nodes without a secret meet in that folder: name another one with --state-dir, or \
                 give --secret-file and --join"
            ),
            Self::Topic(error) => error.fmt(f),
            Self::Refused { address, reason } => write!(f, "refused by {address}: {reason}"),
            Self::Replaced => f.write_str("another node has started under the name of this one"),
            Self::Websocket(error) => error.fmt(f),
            Self::Upstream { url, source: source @ UpstreamError::Tls(reason) }
                if reason.contains("trust") =>
            {
                write!(f, "{url}: {source}; the option for that is --trust")
            }
            Self::Upstream { url, source } => write!(f, "{url}: {source}"),
            Self::Denied(denial) => write!(f, "the upstream refuses: {denial}"),
            Self::State(error) => error.fmt(f),
            Self::File { name, source } => write!(f, "{name}: {source}"),
            Self::Output(source) => write!(f, "standard output: {source}"),
            Self::ClosedStdout => f.write_str("standard output is closed"),
            Self::Undelivered { lines: 1, reason } => {
                write!(f, "1 line may not have been handled: {reason}")
            }
            Self::Undelivered { lines, reason } => {
                write!(f, "{lines} lines may not have been handled, the last one because: {reason}")
            }
            Self::Input(input::Error::LineTooLong { name, line, limit, .. }) => {
                write!(f, "{name}: line {line} is longer than {limit} bytes")
            }
            Self::Input(error) => error.fmt(f),
            Self::NoFile { command, source } => write!(
                f,
                "{source}; {command} reads files or standard input. To send a text, write \
                 `echo TEXT | mainspring {command} ...`"
            ),
            Self::Unread { after: Some((name, line)) } => {
                write!(f, "{name}: nothing after line {line} is sent or listed")
            }
            Self::Unread { after: None } => f.write_str("no line of the input is sent or listed"),
            Self::Timeout(time) => {
                write!(f, "no subscriber has come or handled a line for {time:?}")
            }
            Self::Silence { what, time } => write!(f, "no {what} has come for {time:?}"),
            Self::Unreached(error) => write!(f, "subscribers may be missing, {error}"),
            Self::Removed => f.write_str("a publisher has removed this subscriber"),
            Self::Unanswered { asked, failed, doubtful } => {
                write!(
                    f,
                    "no answer to {failed} of {asked} requests; {doubtful} of these may have run"
                )
            }
            Self::TooFewServers { wanted, found } => write!(
                f,
                "no request has run: {found}; the servers of --wait-for {wanted} have not come in \
                 time"
            ),
            Self::StateLost(why) => write!(f, "the last state has not arrived: {why}"),
            Self::NoHome => f.write_str("no node with objects was found"),
            Self::Alone => f.write_str("no other node was found"),
            Self::Signal(signal) => write!(f, "{signal}"),
            Self::System(source) => write!(f, "the system: {source}"),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Secret { source, .. } => Some(source),
            Self::Start(error) | Self::StateDir(error) => Some(error),
            Self::Topic(error) => Some(error),
            Self::Refused { reason, .. } => Some(reason),
            Self::Websocket(error) => Some(error),
            Self::Upstream { source, .. } => Some(source),
            Self::Denied(denial) => Some(denial),
            Self::State(error) => Some(error),
            Self::Unreached(error) => Some(error),
            Self::Input(error) | Self::NoFile { source: error, .. } => Some(error),
            Self::File { source, .. } | Self::Output(source) | Self::System(source) => Some(source),
            _ => None,
        }
    }
}
