//! Why a subcommand of `journal` fails.

use std::fmt;
use std::io::{self, ErrorKind};

use mainspring::Seq;
use mainspring::journal::{self, RECORD_BYTES_MAX, Schema};

use crate::command::signal::Signal;

#[derive(Debug)]
pub(crate) enum Error {
    Journal(journal::Error),
    /// `append` has found a journal that a program has written.
    OtherSchema(Schema),
    /// The line with this number cannot be a record.
    LongLine(u64),
    Input(io::Error),
    Output(io::Error),
    Signal(Signal),
    /// `append` has ended early. So many lines are on the disk.
    Stored(u64, Box<Self>),
    /// `check` has found damage, and has printed it.
    Damaged,
    /// `check` has cut the journal after this number.
    Cut(Seq),
}

impl Error {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Signal(signal) => signal.exit_code(),
            Self::Stored(_, cause) => cause.exit_code(),
            _ if self.is_silent() => 141,
            _ => 1,
        }
    }

    /// Whether the reader of standard output has gone, which needs no message.
    pub(crate) fn is_silent(&self) -> bool {
        matches!(self, Self::Output(error) if error.kind() == ErrorKind::BrokenPipe)
    }
}

impl From<journal::Error> for Error {
    fn from(error: journal::Error) -> Self {
        Self::Journal(error)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Journal(error) if error.is_damage() => {
                write!(f, "{error}. `mainspring journal check` tells more")
            }
            Self::Journal(error @ journal::Error::Pruned { .. }) => {
                write!(f, "{error}. Without --after, the output begins behind them")
            }
            Self::Journal(journal::Error::Io { file, source, .. })
                if matches!(source.kind(), ErrorKind::NotADirectory | ErrorKind::AlreadyExists) =>
            {
                write!(f, "{file:?} is no folder, and a journal needs one")
            }
            Self::Journal(error) => error.fmt(f),
            Self::OtherSchema(found) => {
                write!(f, "the journal has the schema {found}, so lines cannot be added to it")
            }
            Self::LongLine(number) => {
                write!(f, "line {number} is longer than {} MiB", RECORD_BYTES_MAX >> 20)
            }
            Self::Input(error) => write!(f, "cannot read standard input: {error}"),
            Self::Output(error) => write!(f, "cannot write standard output: {error}"),
            Self::Signal(signal) => signal.fmt(f),
            // A block whose sync has failed may have reached the disk.
            Self::Stored(lines, cause) if matches!(**cause, Self::Journal(_)) => {
                write!(f, "{cause}; lines that are on the disk: at least {lines}")
            }
            Self::Stored(lines, cause) => write!(f, "{cause}; lines that are on the disk: {lines}"),
            Self::Damaged => f.write_str("the journal is damaged; --cut moves the damage aside"),
            Self::Cut(last) => {
                write!(f, "the journal was damaged; it is intact now, and ends at number {last}")
            }
        }
    }
}
