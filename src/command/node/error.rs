//! The errors of the commands that are nodes, with their messages and exit codes.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use mainspring::node::{Refusal, SecretsError, StartError, TopicError, Unreached};
use mainspring::object::{Denial, SinkError, UpstreamError, WebsocketError};

use crate::command::input;
use crate::command::signal::Signal;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// Options that do not go together.
    #[error("{0}")]
    Usage(String),
    /// A file or a variable has no secret.
    #[error("{name}: {source}")]
    Secret { name: String, source: SecretsError },
    /// The node could not start.
    #[error("{0}")]
    Start(StartError),
    /// The node could not use the folder in which the nodes of a user meet.
    #[error(
        "{0}. Nodes without a secret meet in that directory: name another one with --state-dir, or give \
         --secret-file and --join"
    )]
    StateDir(StartError),
    /// A name or an option of a topic or a service cannot be one.
    #[error("{0}")]
    Topic(TopicError),
    /// Another node refuses this one.
    #[error("refused by {address}: {reason}")]
    Refused { address: SocketAddr, reason: Refusal },
    /// Another process has the node's name.
    #[error("another node has started under the name of this one")]
    Replaced,
    /// A listener or a connector could not start.
    #[error("{0}")]
    Websocket(WebsocketError),
    /// The upstream is not reached, or refuses this client.
    #[error("{url}: {source}{}", remedy(.source))]
    Upstream { url: String, source: UpstreamError },
    /// The upstream does not take the command's contract.
    #[error("the upstream refuses: {0}")]
    Denied(Denial),
    /// A state is beyond the limit of the upstream.
    #[error("{0}")]
    State(SinkError),
    /// A file cannot be read or written.
    #[error("{name}: {source}")]
    File { name: String, source: io::Error },
    /// Standard output cannot be written.
    #[error("standard output: {0}")]
    Output(io::Error),
    /// The process was started without standard output.
    #[error("standard output is closed")]
    ClosedStdout,
    /// Some lines may not have been handled.
    #[error("{}", describe_loss(*.lines, .reason))]
    Undelivered { lines: u64, reason: String },
    /// An input cannot be read as it is meant.
    #[error("{}", describe_input(.0))]
    Input(input::Error),
    /// An argument of this command names no file. It may be the text that the user wants to send.
    #[error(
        "{source}; {command} reads files or standard input. To send a text, write `echo TEXT | mainspring \
         {command} ...`"
    )]
    NoFile { command: &'static str, source: input::Error },
    /// The command has ended before its input: after this line of this file, or before the first.
    #[error("{}", describe_unread(.after))]
    Unread { after: Option<(String, u64)> },
    /// No subscriber has come, or moved, in this time.
    #[error("no subscriber has come or handled a line for {0:?}")]
    Timeout(Duration),
    /// No line or state, as `what` says, has come in this time.
    #[error("no {what} has come for {time:?}")]
    Silence { what: &'static str, time: Duration },
    /// Members that may have subscribers do not answer.
    #[error("subscribers may be missing, {0}")]
    Unreached(Unreached),
    /// A publisher has removed the subscriber.
    #[error("a publisher has removed this subscriber")]
    Removed,
    /// So many requests have failed. The `doubtful` ones among them may have run.
    #[error("no answer to {failed} of {asked} requests; {doubtful} of these may have run")]
    Unanswered { asked: u64, failed: u64, doubtful: u64 },
    /// The servers to wait for have not come in time. `found` says what the service has.
    #[error(
        "no request has run: {found}; the servers of --wait-for {wanted} have not come in time"
    )]
    TooFewServers { wanted: usize, found: String },
    /// The last state has not reached the observers, for this reason.
    #[error("the last state has not arrived: {0}")]
    StateLost(&'static str),
    /// There is no other node.
    #[error("no other node was found")]
    Alone,
    /// No node serves objects.
    #[error("no node with objects was found")]
    NoHome,
    /// SIGINT, SIGTERM or SIGHUP.
    #[error("{0}")]
    Signal(Signal),
    /// The system refused a thread or a signal handler.
    #[error("the system: {0}")]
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

fn remedy(error: &UpstreamError) -> &'static str {
    match error {
        UpstreamError::Tls(reason) if reason.contains("trust") => {
            "; the option for that is --trust"
        }
        _ => "",
    }
}

fn describe_loss(lines: u64, reason: &str) -> String {
    match lines {
        1 => format!("1 line may not have been handled: {reason}"),
        _ => format!("{lines} lines may not have been handled, the last one because: {reason}"),
    }
}

/// These commands have no --max-line.
fn describe_input(error: &input::Error) -> String {
    let input::Error::LineTooLong { name, line, limit, .. } = error else {
        return error.to_string();
    };
    format!("{name}: line {line} is longer than {limit} bytes")
}

fn describe_unread(after: &Option<(String, u64)>) -> String {
    match after {
        Some((name, line)) => format!("{name}: nothing after line {line} is sent or listed"),
        None => "no line of the input is sent or listed".to_owned(),
    }
}
