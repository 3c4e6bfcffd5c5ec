//! The errors of a call, and those of the machine.

use std::sync::Arc;
use std::{error, fmt};

use crate::Seq;
use crate::journal::entry::MachineFormat;
use crate::journal::error::Error as JournalError;

pub(super) type Result<T = (), E = Error> = std::result::Result<T, E>;

/// Why a call has no output.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum CallError {
    /// This call was not recorded, and is never applied. An earlier call with its key may have been.
    Refused(Refusal),
    /// The call may be recorded or not. Repeat it with the same key.
    Unknown,
    /// A call with another input has this key. This call was not recorded.
    KeyReused,
    /// A call with this key was applied, but its output is not kept.
    Applied,
    /// A call with this key was applied, but its output does not come back from its encoding.
    Unreadable {
        /// What is wrong, for people to read.
        cause: String,
    },
}

/// Why a call was not recorded.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The machine has stopped taking calls.
    #[error("the machine has stopped taking calls")]
    Closed,
    /// This process is not the writer of its NATS stream.
    #[error("{}", Error::Standby)]
    Standby,
    /// The input would not come back from its encoding, or is too large.
    #[error("{}", cause_of_bad_input(.0))]
    BadInput(Arc<JournalError>),
    /// The key is empty, or has more than 255 bytes.
    #[error("a key needs 1 to 255 bytes")]
    BadKey,
    /// The table of keys is full, and each key is in its first 60 seconds.
    #[error("the table of keys is full, and none is 60 s old; raise `keys_max` or `key_bytes_max`")]
    TooManyKeys,
    /// The record of the first call with this key was [skipped](super::Builder::skip).
    #[error("the first call with this key was skipped after a panic")]
    Skipped,
    /// The state cannot be saved, and a restart would [replay for too long](super::Builder::unsavable_for).
    #[error(
        "the state cannot be saved, and a restart would take too long (`unsavable_for` lifts that): {cause}"
    )]
    Unsavable {
        /// What is wrong with the state, for people to read.
        cause: String,
    },
}

/// The caller has chosen no codec, and knows no number of a message.
fn cause_of_bad_input(error: &JournalError) -> &dyn fmt::Display {
    if let JournalError::Codec { source, .. } = error { source } else { error }
}

/// Why a machine does not start, has ended, or cannot be read.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Error {
    /// The journal has failed.
    Journal(JournalError),
    /// The directory has a journal that no state machine has written.
    BareJournal,
    /// The directory has the state or the records of a machine that the program does not know.
    OtherMachine {
        /// The schema of the program's machine.
        expected: String,
        /// The schema in the directory.
        found: String,
    },
    /// A replay of these records gives other outputs or events than their first run.
    Differs {
        /// The lowest number that may be the cause.
        first: Seq,
        /// The highest one, which [`accept_difference`](super::Builder::accept_difference) takes.
        last: Seq,
    },
    /// The machine has panicked at a record.
    Panicked {
        /// The number of the record, which [`skip`](super::Builder::skip) takes.
        seq: Seq,
        /// The message of the panic.
        message: String,
    },
    /// The state cannot be written as a snapshot, or read from one.
    Snapshot {
        /// The number of the snapshot.
        seq: Seq,
        /// What is wrong, for people to read.
        cause: String,
    },
    /// A function of the program has failed or panicked: the one for the first state, for an upgrade or for the inputs.
    Program(Arc<dyn error::Error + Send + Sync>),
    /// These events are no longer kept. The consumer goes on behind them.
    Lost {
        /// The number of the first event.
        first: u64,
        /// The number of the last one.
        last: u64,
    },
    /// An event does not come back from its encoding. The consumer goes on behind it.
    Unreadable {
        /// The number of the event.
        number: u64,
        /// What is wrong, for people to read.
        cause: String,
    },
    /// The consumer has a higher number than the last event, as after the restore of a backup.
    Ahead {
        /// The number of the last event.
        last: u64,
    },
    /// This process is not the writer of its NATS stream.
    Standby,
    /// The machine has closed.
    Closed,
}

impl Error {
    /// Whether another process may have become the writer of the stream.
    pub(super) fn is_lost_lease(&self) -> bool {
        matches!(self, Self::Journal(JournalError::Fenced | JournalError::Unreachable { .. }))
    }

    pub(super) fn of_program(cause: impl Into<Box<dyn error::Error + Send + Sync>>) -> Self {
        Self::Program(cause.into().into())
    }
}

impl From<JournalError> for Error {
    fn from(error: JournalError) -> Self {
        let JournalError::OtherSchema { expected, found, .. } = &error else {
            return Self::Journal(error);
        };
        match [expected, found].map(|it| MachineFormat::split(&it.name)) {
            [Some((_, expected)), Some((_, found))] => {
                Self::OtherMachine { expected: expected.into(), found: found.into() }
            }
            _ => Self::BareJournal,
        }
    }
}

impl From<Refusal> for CallError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(refusal) => write!(f, "the call is not recorded: {refusal}"),
            Self::Unknown => {
                f.write_str("the call may be recorded or not; repeat it with the same key")
            }
            Self::KeyReused => f.write_str("a call with another input has this key"),
            Self::Applied => {
                f.write_str("a call with this key was applied, but its output is not kept")
            }
            Self::Unreadable { cause } => {
                write!(
                    f,
                    "a call with this key was applied, but its output cannot be read: {cause}"
                )
            }
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // The journal's own advice is for its own users.
            Self::Journal(JournalError::OtherType { change, .. }) => write!(
                f,
                "the type of the inputs has changed: {change}; \
                 undo that, or choose a new schema, and name the old machine in `previous`"
            ),
            Self::Journal(JournalError::Mirrored { folder }) => {
                write!(
                    f,
                    "{folder:?} is the copy of a NATS stream, which the builder's `stream` has to name"
                )
            }
            Self::Journal(error) => error.fmt(f),
            Self::BareJournal => {
                f.write_str("the directory has a bare journal, and no state machine")
            }
            Self::OtherMachine { expected, found } => write!(
                f,
                "the directory has the machine {found:?}, not {expected:?}; \
                 if that is an earlier version, name it in `previous`, and use it for a `Replay` of its records; \
                 if it is a later one, upgrade this program"
            ),
            Self::Differs { first, last } => write!(
                f,
                "a replay of the records {first} to {last} gives other outputs or events than their first run: \
                 a rule has changed, or reads something outside of the state; \
                 run the old rules under the old schema, or start with `accept_difference({last})`"
            ),
            Self::Panicked { seq, message } => write!(
                f,
                "the machine has panicked at record {seq}: {message}; mend the program, or start with `skip({seq})`"
            ),
            Self::Snapshot { seq, cause } => {
                write!(f, "the state does not fit its snapshot at {seq}: {cause}")
            }
            Self::Program(cause) => write!(f, "the machine cannot start: {cause}"),
            Self::Lost { first, last } => {
                write!(f, "the events {first} to {last} are no longer kept")
            }
            Self::Unreadable { number, cause } => {
                write!(f, "the event {number} cannot be read: {cause}")
            }
            Self::Ahead { last } => write!(f, "the events end earlier, at number {last}"),
            Self::Standby => f.write_str(
                "this process is a standby, which takes no calls, and has at most a stale state",
            ),
            Self::Closed => f.write_str("the machine has closed"),
        }
    }
}

impl error::Error for CallError {
    fn source(&self) -> Option<&(dyn error::Error + 'static)> {
        if let Self::Refused(Refusal::BadInput(cause)) = self { Some(&**cause) } else { None }
    }
}

impl error::Error for Error {
    fn source(&self) -> Option<&(dyn error::Error + 'static)> {
        match self {
            Self::Journal(error) => error.source(),
            Self::Program(cause) => Some(&**cause),
            _ => None,
        }
    }
}
