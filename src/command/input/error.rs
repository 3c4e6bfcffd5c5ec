//! Why an input is not read, or the options do not say how. A message names the file that it concerns.

use std::path::PathBuf;
use std::{fmt, io};

use rustix::io::Errno;

use crate::command::terminal::printable;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// `--by hash` without `--key`.
    #[error("--by hash needs the field to take the hash of: give --key FIELD")]
    HashWithoutKey,
    /// `--key` with another rule than `hash`.
    #[error("--key is for --by hash, and --by {by} looks at no field: give one of them")]
    KeyWithoutHash { by: String },
    /// `-` is given more than once, but there is only one standard input.
    #[error("standard input (-) is given more than once")]
    StdinTwice,
    /// `--key` names a column, but the input is no table.
    #[error(
        "--key {column} names a column: give --csv or --tsv, or the number of a field. A field of JSON Lines \
         needs --jsonl"
    )]
    NameWithoutTable { column: String },
    /// A `--delimiter` that cannot separate the fields of a table.
    #[error("the --delimiter of a table is one ASCII character, and no quote or line end")]
    TableDelimiter,
    /// An input that is no lines of text.
    #[error("{name}: is not text in lines; {why}")]
    NotText { name: String, why: &'static str },
    /// A column of the key that the header lacks.
    #[error(
        "{name}: no column {column} in the header {header}: check --key and --delimiter, or give --skip N for \
         N lines above the header. If a name is a number or has a comma, give the column's position, with \
         --header"
    )]
    NoColumn { name: String, column: String, header: Excerpt },
    /// A column of the key whose name the header has several times.
    #[error(
        "{name}: several columns are called {column} in the header {header}: give the number of one, with \
         --header"
    )]
    ColumnTwice { name: String, column: String, header: Excerpt },
    /// A header that differs from that of the input `first`.
    #[error("{name}: the header {header} differs from {expected} of {first}")]
    OtherHeader { name: String, header: Excerpt, first: String, expected: Excerpt },
    /// A quote that opens a field which no quote ends.
    #[error(
        "{name}: line {line}: a quote opens a field, and no quote ends it. If quotes are ordinary text here, \
         give --no-quotes"
    )]
    Quote { name: String, line: u64 },
    /// An input that cannot be opened.
    #[error("{name}: {source}{}", remedy(.source))]
    Open { name: String, source: io::Error },
    /// An input that is a directory.
    #[error("{name}: is a directory, not a file of lines")]
    Directory { name: String },
    /// An input that this run would overwrite.
    #[error("{name}: is an input and would be overwritten as {path}")]
    Overwrites { name: String, path: PathBuf },
    /// An input that cannot be read further.
    #[error("{name}: {source}{}", remedy(.source))]
    Read { name: String, source: io::Error },
    /// A line that is longer than `--max-line`.
    #[error(
        "{name}: line {line} is longer than --max-line, {limit} bytes{}",
        if *.is_table { "; a closing quote may be missing" } else { "" }
    )]
    LineTooLong { name: String, line: u64, limit: u64, is_table: bool },
}

/// The start of a line, for a message. Control characters are escaped, so that an input cannot steer the terminal.
#[derive(Debug)]
pub(crate) struct Excerpt(Box<str>);

impl Excerpt {
    const BYTES_MAX: usize = 200;

    pub(super) fn of(line: &[u8]) -> Self {
        let line = line.trim_suffix(b"\r");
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

fn remedy(error: &io::Error) -> &'static str {
    match Errno::from_io_error(error) {
        Some(Errno::MFILE | Errno::NFILE) => ": give a smaller --open, or raise `ulimit -n`",
        _ => "",
    }
}
