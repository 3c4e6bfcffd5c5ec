//! The errors that end a run early, with their messages and exit codes.
//!
//! A message names the file that the error concerns. The exit code is 2 for wrong usage, 128 plus the signal's number
//! where a shell would report that, and 1 for all others.

use std::fmt;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;

use mainspring::Seq;

use crate::command::input;
use crate::command::signal::Signal;

#[derive(Debug)]
pub(crate) enum Error {
    Input(input::Error),
    /// A broadcast to several receivers without `--out`: standard output would have each line several times.
    BroadcastWithoutOut {
        receivers: usize,
    },
    /// No file is given, and standard input does not stand in.
    NoInput,
    /// The run needs more open files than the system allows.
    FileLimit {
        needed: u64,
        limit: u64,
    },
    /// The process was started without standard output.
    ClosedStdout,
    /// The command of the receiver with this number.
    Command {
        receiver: usize,
        failure: CommandFailure,
    },
    /// The reader has stopped for an output, whose own error has the message.
    OutputFailed,
    /// Files of an earlier run without `--force`.
    Earlier {
        dir: PathBuf,
        first: PathBuf,
        count: usize,
    },
    /// The output directory, or a file in it, that cannot be read, created or removed.
    Prepare {
        path: PathBuf,
        source: io::Error,
    },
    /// An output that cannot be written, mostly because the disk is full.
    Write {
        name: String,
        source: io::Error,
    },
    /// The reader of standard output has closed it.
    ClosedPipe {
        quiet: bool,
    },
    /// SIGINT, SIGTERM or SIGHUP.
    Signal(Signal),
    /// The system refused a thread, a process, a pair of sockets or a signal handler.
    System {
        what: &'static str,
        source: io::Error,
    },
    /// The engine refused a receiver or sender, or ended before the run did.
    Engine(String),
    /// The outputs do not have every line that was sent, once.
    LineCount {
        name: String,
        sent: u64,
        messages: u64,
        last: Seq,
    },
}

/// How a command of `--exec` has failed.
#[derive(Debug)]
pub(crate) enum CommandFailure {
    Status(ExitStatus),
    /// It reported success, but left lines unread.
    EndedEarly,
    /// It printed a line that is longer than `--max-line`.
    LineTooLong,
    /// It printed compressed data, which cannot share standard output.
    Compressed,
    /// Standard output has failed, and has an error of its own.
    OutputLost,
    Io(io::Error),
}

impl From<input::Error> for Error {
    fn from(error: input::Error) -> Self {
        Self::Input(error)
    }
}

impl From<io::Error> for CommandFailure {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl fmt::Display for CommandFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status(status) => match (status.code(), status.signal()) {
                (Some(code), _) => write!(f, "failed with exit code {code}"),
                (None, signal) => write!(f, "was ended by signal {}", signal.unwrap_or(0)),
            },
            Self::EndedEarly => write!(f, "ended early, lines unread"),
            Self::LineTooLong => write!(f, "printed a line over --max-line"),
            Self::Compressed => write!(f, "printed compressed data"),
            Self::OutputLost => write!(f, "lost its output"),
            Self::Io(error) => write!(f, "cannot be watched: {error}"),
        }
    }
}

impl Error {
    pub(super) fn system(what: &'static str) -> impl Fn(io::Error) -> Self {
        move |source| Self::System { what, source }
    }

    /// The error for a failed write to standard output.
    pub(super) fn of_stdout(source: io::Error, quiet: bool) -> Self {
        match source.kind() {
            io::ErrorKind::BrokenPipe => Self::ClosedPipe { quiet },
            _ => Self::Write { name: "standard output".to_owned(), source },
        }
    }

    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Input(error) => error.exit_code(),
            Self::BroadcastWithoutOut { .. } | Self::NoInput => 2,
            Self::ClosedPipe { .. } => 141,
            Self::Signal(signal) => signal.exit_code(),
            _ => 1,
        }
    }

    /// Whether no message is printed: another error has the cause, or `--quiet` makes a closed pipe no news.
    pub(crate) fn is_silent(&self) -> bool {
        matches!(
            self,
            Self::ClosedPipe { quiet: true }
                | Self::OutputFailed
                | Self::Command { failure: CommandFailure::OutputLost, .. }
        )
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Input(error) => error.fmt(f),
            Self::BroadcastWithoutOut { receivers } => write!(
                f,
                "standard output would have each line {receivers} times, once from each receiver: \
                 give --out DIR, or leave --receivers at 1"
            ),
            Self::NoInput => write!(
                f,
                "no input: give a FILE, or - for standard input; `mainspring route --help` has \
                 examples"
            ),
            Self::FileLimit { needed, limit } => write!(
                f,
                "the run needs {needed} open files, and the limit is {limit}: give fewer \
                 --receivers or a smaller --open, or raise `ulimit -n`"
            ),
            Self::ClosedStdout => write!(f, "standard output is closed"),
            Self::Command { receiver, failure: failure @ CommandFailure::Compressed } => write!(
                f,
                "receiver {receiver}: the command {failure}, but only lines can share standard \
                 output: give it a file, as in 'gzip > part-{{}}.gz'"
            ),
            Self::Command { receiver, failure } => {
                write!(f, "receiver {receiver}: the command {failure}")
            }
            Self::OutputFailed => write!(f, "an output has failed"),
            Self::Earlier { dir, first, count } => write!(
                f,
                "{}: holds {count} file(s) of an earlier run ({}, ...): give --force to replace \
                 them, or another directory",
                dir.display(),
                first.display()
            ),
            Self::Prepare { path, source } => write!(f, "{}: {source}", path.display()),
            Self::Write { name, source } => write!(f, "{name}: {source}"),
            Self::ClosedPipe { .. } => write!(f, "standard output: closed by its reader"),
            Self::Signal(signal) => write!(f, "{signal} before the end"),
            Self::System { what, source } => write!(f, "{what}: {source}"),
            Self::Engine(why) => write!(f, "the engine: {why}"),
            Self::LineCount { name, sent, messages, last } => write!(
                f,
                "{name}: {sent} lines were sent, {messages} are written, the last number is {}: \
                 a mistake of mainspring, not yours",
                last.get()
            ),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Prepare { source, .. }
            | Self::Write { source, .. }
            | Self::System { source, .. } => Some(source),
            _ => None,
        }
    }
}
