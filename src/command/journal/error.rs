//! Why a subcommand of `journal` fails.

use std::fmt;
use std::io::{self, ErrorKind};

use mainspring::Seq;
use mainspring::journal::{self, RECORD_BYTES_MAX, Repair, Schema, StreamRefusal};

use crate::command::signal::Signal;

const RESTORE: &str = "a service can start only with files from a backup";

#[derive(Debug)]
pub(crate) enum Error {
    Journal(journal::Error),
    /// `append` has found a journal that a program has written.
    OtherSchema(Schema),
    /// The line with this number cannot be a record.
    LongLine(u64),
    /// The input of `append` is no plain text, for this reason.
    NotText(&'static str),
    Input(io::Error),
    Output(io::Error),
    Signal(Signal),
    /// `append` has ended early. So many lines are on the disk.
    Stored(u64, Box<Self>),
    /// `check` has found damage, and has printed it. A cut would end the journal at this number.
    Damaged(Repair, Seq),
    /// `check` has cut the journal, which ends at this number now.
    Cut(Repair, Seq),
    /// `check` has refused to cut.
    NotCut(journal::Error),
    /// `copy` cannot continue the journal that its target has, for this reason.
    OtherCopy(&'static str),
    /// `restore` was given a point after the backup's last record, which has this number.
    ShortBackup(Seq),
    /// The file of this option is unreadable. Its name is not shown, since it may be the secret itself.
    SecretFile(&'static str, io::Error),
    /// `create --max-bytes` has found no room. The text is the servers'.
    MaxBytes(String),
    /// `snapshot` has found none, up to the number that it was given.
    NoSnapshot(Option<u64>),
    /// `snapshot` cannot read the snapshot of a state machine.
    State(journal::durable::Error),
    /// `status` has found so many faults, and has printed them.
    Unhealthy(usize),
}

impl Error {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Signal(signal) => signal.exit_code(),
            Self::Stored(_, cause) => cause.exit_code(),
            Self::Journal(journal::Error::Stream { reason: StreamRefusal::Url(_), .. }) => 2,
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
                write!(f, "{error}. `mainspring journal check` says more")
            }
            Self::Journal(error @ journal::Error::Pruned { .. }) => {
                write!(f, "{error}. A new `cat` without --after begins behind them")
            }
            Self::Journal(journal::Error::Io { file, source, .. })
                if matches!(source.kind(), ErrorKind::NotADirectory | ErrorKind::AlreadyExists) =>
            {
                write!(f, "{file:?} is no directory, and a journal needs one")
            }
            Self::Journal(error @ journal::Error::Stream { reason: StreamRefusal::Login, .. }) => {
                write!(
                    f,
                    "{error}. The URL has the user, as in nats://USER@HOST/NAME, and --password-file or \
                     MAINSPRING_NATS_PASSWORD the password. The other logins are --token-file, --nkey-file and \
                     --credentials-file"
                )
            }
            Self::Journal(error) => error.fmt(f),
            Self::SecretFile(option, error) => {
                write!(f, "cannot read the file of {option}: {error}")
            }
            Self::MaxBytes(cause) => write!(
                f,
                "there is no free space ({cause}). --max-bytes has to be above the journal's size, and within the \
                 free space of the account and of the servers. A stream whose upload has started keeps its limit, so \
                 delete it first with `nats stream rm`"
            ),
            Self::NoSnapshot(None) => f.write_str("the directory has no snapshot"),
            Self::NoSnapshot(Some(at)) => {
                write!(f, "the directory has no snapshot up to number {at}")
            }
            Self::State(error) => error.fmt(f),
            Self::Unhealthy(faults) => write!(f, "the stream is not healthy; faults: {faults}"),
            Self::OtherSchema(found) => {
                write!(f, "the journal has the schema {found}, so lines cannot be added to it")
            }
            Self::LongLine(number) => {
                write!(f, "line {number} is longer than {} MiB", RECORD_BYTES_MAX >> 20)
            }
            Self::NotText(why) => write!(
                f,
                "standard input is not text in lines; {why}. With --raw, its bytes are stored"
            ),
            Self::Input(error) => write!(f, "cannot read standard input: {error}"),
            Self::Output(error) => write!(f, "cannot write standard output: {error}"),
            Self::Signal(signal) => signal.fmt(f),
            // A block whose sync has failed may have reached the disk.
            Self::Stored(lines, cause) if matches!(**cause, Self::Journal(_)) => {
                write!(f, "{cause}; lines that are on the disk: at least {lines}")
            }
            Self::Stored(lines, cause) => write!(f, "{cause}; lines that are on the disk: {lines}"),
            Self::Damaged(Repair::Lossless, last) => write!(
                f,
                "the journal is damaged; --cut moves the damage aside, and it still ends at number {last}"
            ),
            Self::Damaged(Repair::Lossy, last) => write!(
                f,
                "the journal is damaged; --cut moves the damage aside, and gives up the records \
                 after number {last}. A backup may have them"
            ),
            Self::Damaged(..) => write!(f, "the journal is damaged; {RESTORE}"),
            Self::NotCut(damage) => write!(f, "nothing was changed: {damage}; {RESTORE}"),
            Self::OtherCopy(cause) => {
                write!(f, "{cause}. Check the order of FROM and TO, or copy into a new directory")
            }
            Self::ShortBackup(last) => write!(
                f,
                "the backup ends earlier, at number {last}. Without --up-to and --before, all of it is restored"
            ),
            Self::Cut(Repair::Useless, _) => write!(f, "the damage is moved aside, but {RESTORE}"),
            Self::Cut(_, last) => {
                write!(f, "the journal was damaged; it is intact now, and ends at number {last}")
            }
        }
    }
}
