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

use crate::command::signal::Signal;
use crate::command::terminal::printable;

#[derive(Debug)]
pub(crate) enum Error {
    /// `--by hash` without `--key`.
    HashWithoutKey,
    /// `--key` with another rule than `hash`.
    KeyWithoutHash { by: String },
    /// A broadcast to several receivers without `--out`: standard output would have each line several times.
    BroadcastWithoutOut { receivers: usize },
    /// `-` is given more than once, but there is only one standard input.
    StdinTwice,
    /// No file is given, and standard input does not stand in.
    NoInput,
    /// `--key` names a column, but the input is no table.
    NameWithoutTable { column: String },
    /// A `--delimiter` that cannot separate the fields of a table.
    TableDelimiter,
    /// The run needs more open files than the system allows.
    FileLimit { needed: u64, limit: u64 },
    /// The process was started without standard output.
    ClosedStdout,
    /// An input that is no lines of text.
    NotText { name: String, why: &'static str },
    /// A column of the key that the header lacks.
    NoColumn { name: String, column: String, header: Excerpt },
    /// A column of the key whose name the header has several times.
    ColumnTwice { name: String, column: String, header: Excerpt },
    /// A header that differs from that of the input `first`.
    OtherHeader { name: String, header: Excerpt, first: String, expected: Excerpt },
    /// A quote that opens a field which no quote ends.
    Quote { name: String, line: u64 },
    /// The command of the receiver with this number.
    Command { receiver: usize, failure: CommandFailure },
    /// The reader has stopped for an output, whose own error has the message.
    OutputFailed,
    /// An input that cannot be opened.
    Open { name: String, source: io::Error },
    /// An input that is a directory.
    Directory { name: String },
    /// An input that this run would overwrite.
    Overwrites { name: String, path: PathBuf },
    /// Files of an earlier run without `--force`.
    Earlier { dir: PathBuf, first: PathBuf, count: usize },
    /// The output directory, or a file in it, that cannot be read, created or removed.
    Prepare { path: PathBuf, source: io::Error },
    /// An input that cannot be read further.
    Read { name: String, source: io::Error },
    /// A line that is longer than `--max-line`.
    LineTooLong { name: String, line: u64, limit: u64, is_table: bool },
    /// An output that cannot be written, mostly because the disk is full.
    Write { name: String, source: io::Error },
    /// The reader of standard output has closed it.
    ClosedPipe { quiet: bool },
    /// SIGINT, SIGTERM or SIGHUP.
    Signal(Signal),
    /// The system refused a thread, a process, a pair of sockets or a signal handler.
    System { what: &'static str, source: io::Error },
    /// The engine refused a receiver or sender, or ended before the run did.
    Engine(String),
    /// The outputs do not have every line that was sent, once.
    LineCount { name: String, sent: u64, messages: u64, last: Seq },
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

/// The start of a line, for a message. Control characters are escaped, so that an input cannot steer the terminal.
#[derive(Debug)]
pub(crate) struct Excerpt(Box<str>);

impl Excerpt {
    const BYTES_MAX: usize = 200;

    pub(super) fn of(line: &[u8]) -> Self {
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let start = String::from_utf8_lossy(&line[..line.len().min(Self::BYTES_MAX)]);
        let more = if line.len() > Self::BYTES_MAX { "…" } else { "" };
        Self(format!("`{}{more}`", printable(&start)).into())
    }
}

impl fmt::Display for Excerpt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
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
            Self::HashWithoutKey
            | Self::KeyWithoutHash { .. }
            | Self::BroadcastWithoutOut { .. }
            | Self::NoInput
            | Self::NameWithoutTable { .. }
            | Self::TableDelimiter
            | Self::StdinTwice => 2,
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
            Self::HashWithoutKey => {
                write!(f, "--by hash needs the field to take the hash of: give --key FIELD")
            }
            Self::KeyWithoutHash { by } => write!(
                f,
                "--key is for --by hash, and --by {by} looks at no field: give one of them"
            ),
            Self::BroadcastWithoutOut { receivers } => write!(
                f,
                "standard output would have each line {receivers} times, once from each receiver: \
                 give --out DIR, or leave --receivers at 1"
            ),
            Self::StdinTwice => write!(f, "standard input (-) is given more than once"),
            Self::NoInput => write!(
                f,
                "no input: give a FILE, or - for standard input; `mainspring route --help` has \
                 examples"
            ),
            Self::NameWithoutTable { column } => write!(
                f,
                "--key {column} names a column: give --csv or --tsv, or the number of a field. \
                 A field of JSON Lines needs --jsonl"
            ),
            Self::TableDelimiter => write!(
                f,
                "the --delimiter of a table is one ASCII character, and no quote or line end"
            ),
            Self::FileLimit { needed, limit } => write!(
                f,
                "the run needs {needed} open files, and the limit is {limit}: give fewer \
                 --receivers or a smaller --open, or raise `ulimit -n`"
            ),
            Self::ClosedStdout => write!(f, "standard output is closed"),
            Self::NotText { name, why } => write!(f, "{name}: is not text in lines; {why}"),
            Self::NoColumn { name, column, header } => write!(
                f,
                "{name}: no column {column} in the header {header}: check --key and --delimiter, \
                 or give --skip N for N lines above the header. If a name is a number or has a \
                 comma, give the column's position, with --header"
            ),
            Self::ColumnTwice { name, column, header } => write!(
                f,
                "{name}: several columns are called {column} in the header {header}: give the \
                 number of one, with --header"
            ),
            Self::OtherHeader { name, header, first, expected } => {
                write!(f, "{name}: the header {header} differs from {expected} of {first}")
            }
            Self::Quote { name, line } => write!(
                f,
                "{name}: line {line}: a quote opens a field, and no quote ends it. If quotes are \
                 ordinary text here, give --no-quotes"
            ),
            Self::Command { receiver, failure: failure @ CommandFailure::Compressed } => write!(
                f,
                "receiver {receiver}: the command {failure}, but only lines can share standard \
                 output: give it a file, as in 'gzip > part-{{}}.gz'"
            ),
            Self::Command { receiver, failure } => {
                write!(f, "receiver {receiver}: the command {failure}")
            }
            Self::OutputFailed => write!(f, "an output has failed"),
            Self::Open { name, source } | Self::Read { name, source }
                if is_out_of_files(source) =>
            {
                write!(f, "{name}: {source}: give a smaller --open, or raise `ulimit -n`")
            }
            Self::Open { name, source } | Self::Read { name, source } => {
                write!(f, "{name}: {source}")
            }
            Self::Directory { name } => write!(f, "{name}: is a directory, not a file of lines"),
            Self::Overwrites { name, path } => {
                write!(f, "{name}: is an input and would be overwritten as {}", path.display())
            }
            Self::Earlier { dir, first, count } => write!(
                f,
                "{}: holds {count} file(s) of an earlier run ({}, ...): give --force to replace \
                 them, or another directory",
                dir.display(),
                first.display()
            ),
            Self::Prepare { path, source } => write!(f, "{}: {source}", path.display()),
            Self::LineTooLong { name, line, limit, is_table } => {
                let hint = if *is_table { "; a closing quote may be missing" } else { "" };
                write!(f, "{name}: line {line} is longer than --max-line, {limit} bytes{hint}")
            }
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
            Self::Open { source, .. }
            | Self::Prepare { source, .. }
            | Self::Read { source, .. }
            | Self::Write { source, .. }
            | Self::System { source, .. } => Some(source),
            _ => None,
        }
    }
}

fn is_out_of_files(error: &io::Error) -> bool {
    use rustix::io::Errno;
    error
        .raw_os_error()
        .is_some_and(|code| [Errno::MFILE, Errno::NFILE].map(Errno::raw_os_error).contains(&code))
}
