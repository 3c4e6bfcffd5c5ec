//! Why an input is not read, or the options do not say how. A message names the file that it concerns.

use std::path::PathBuf;
use std::{fmt, io};

use crate::command::terminal::printable;

#[derive(Debug)]
pub(crate) enum Error {
    /// `--by hash` without `--key`.
    HashWithoutKey,
    /// `--key` with another rule than `hash`.
    KeyWithoutHash { by: String },
    /// `-` is given more than once, but there is only one standard input.
    StdinTwice,
    /// `--key` names a column, but the input is no table.
    NameWithoutTable { column: String },
    /// A `--delimiter` that cannot separate the fields of a table.
    TableDelimiter,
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
    /// An input that cannot be opened.
    Open { name: String, source: io::Error },
    /// An input that is a directory.
    Directory { name: String },
    /// An input that this run would overwrite.
    Overwrites { name: String, path: PathBuf },
    /// An input that cannot be read further.
    Read { name: String, source: io::Error },
    /// A line that is longer than `--max-line`.
    LineTooLong { name: String, line: u64, limit: u64, is_table: bool },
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

impl Error {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::HashWithoutKey
            | Self::KeyWithoutHash { .. }
            | Self::StdinTwice
            | Self::NameWithoutTable { .. }
            | Self::TableDelimiter => 2,
            _ => 1,
        }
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
            Self::StdinTwice => write!(f, "standard input (-) is given more than once"),
            Self::NameWithoutTable { column } => write!(
                f,
                "--key {column} names a column: give --csv or --tsv, or the number of a field. \
                 A field of JSON Lines needs --jsonl"
            ),
            Self::TableDelimiter => write!(
                f,
                "the --delimiter of a table is one ASCII character, and no quote or line end"
            ),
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
            Self::LineTooLong { name, line, limit, is_table } => {
                let hint = if *is_table { "; a closing quote may be missing" } else { "" };
                write!(f, "{name}: line {line} is longer than --max-line, {limit} bytes{hint}")
            }
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Open { source, .. } | Self::Read { source, .. } => Some(source),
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
