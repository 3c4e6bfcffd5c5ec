//! The errors that end a run early, with their messages and exit codes.
//!
//! A message names the file that the error concerns. The exit code is 2 for wrong usage, 128 plus the signal's number
//! where a shell would report that, and 1 for all others.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;

use mainspring::Seq;

use crate::command::input;
use crate::command::signal::Signal;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{0}")]
    Input(#[from] input::Error),
    /// A broadcast to several receivers without `--out`: standard output would have each line several times.
    #[error(
        "standard output would have each line {receivers} times, once from each receiver: give --out DIR, or \
         leave --receivers at 1"
    )]
    BroadcastWithoutOut { receivers: usize },
    /// No file is given, and standard input does not stand in.
    #[error(
        "no input: give a FILE, or - for standard input; `mainspring route --help` has examples"
    )]
    NoInput,
    /// The run needs more open files than the system allows.
    #[error(
        "the run needs {needed} open files, and the limit is {limit}: give fewer --receivers or a smaller \
         --open, or raise `ulimit -n`"
    )]
    FileLimit { needed: u64, limit: u64 },
    /// The process was started without standard output.
    #[error("standard output is closed")]
    ClosedStdout,
    /// The command of the receiver with this number.
    #[error("receiver {receiver}: the command {failure}{}", .failure.remedy())]
    Command { receiver: usize, failure: CommandFailure },
    /// The reader has stopped for an output, whose own error has the message.
    #[error("an output has failed")]
    OutputFailed,
    /// Files of an earlier run without `--force`.
    #[error(
        "{dir}: holds {count} file(s) of an earlier run ({first}, ...): give --force to replace them, or \
         another directory"
    )]
    Earlier { dir: PathBuf, first: PathBuf, count: usize },
    /// The output directory, or a file in it, that cannot be read, created or removed.
    #[error("{path}: {source}")]
    Prepare { path: PathBuf, source: io::Error },
    /// An output that cannot be written, mostly because the disk is full.
    #[error("{name}: {source}")]
    Write { name: String, source: io::Error },
    /// The reader of standard output has closed it.
    #[error("standard output: closed by its reader")]
    ClosedPipe { quiet: bool },
    /// SIGINT, SIGTERM or SIGHUP.
    #[error("{0} before the end")]
    Signal(Signal),
    /// The system refused a thread, a process, a pair of sockets or a signal handler.
    #[error("{what}: {source}")]
    System { what: &'static str, source: io::Error },
    /// The engine refused a receiver or sender, or ended before the run did.
    #[error("the engine: {0}")]
    Engine(String),
    /// The outputs do not have every line that was sent, once.
    #[error(
        "{name}: {sent} lines were sent, {messages} are written, the last number is {last}: a mistake of \
         mainspring, not yours"
    )]
    LineCount { name: String, sent: u64, messages: u64, last: Seq },
}

/// How a command of `--exec` has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandFailure {
    #[error("{}", describe(*.0))]
    Status(ExitStatus),
    /// It reported success, but left lines unread.
    #[error("ended early, lines unread")]
    EndedEarly,
    /// It printed a line that is longer than `--max-line`.
    #[error("printed a line over --max-line")]
    LineTooLong,
    /// It printed compressed data, which cannot share standard output.
    #[error("printed compressed data")]
    Compressed,
    /// Standard output has failed, and has an error of its own.
    #[error("lost its output")]
    OutputLost,
    #[error("cannot be watched: {0}")]
    Io(#[from] io::Error),
}

fn describe(status: ExitStatus) -> String {
    match status.code() {
        Some(code) => format!("failed with exit code {code}"),
        None => format!("was ended by signal {}", status.signal().unwrap_or(0)),
    }
}

impl CommandFailure {
    fn remedy(&self) -> &'static str {
        let of_compressed =
            ", but only lines can share standard output: give it a file, as in 'gzip > part-{}.gz'";
        if matches!(self, Self::Compressed) { of_compressed } else { "" }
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
