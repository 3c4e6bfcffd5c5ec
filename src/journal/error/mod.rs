//! The errors of a journal. `refusal` has the reasons for which a stream cannot be used.

mod refusal;

use std::path::PathBuf;
use std::sync::Arc;
use std::{error, fmt, io};

use rustix::io::Errno;

use super::entry::{RECORD_BYTES_MAX, Schema};
use crate::codec::error::{AnyError, Oversize};
use crate::{Seq, StageEnded};

pub use refusal::StreamRefusal;

pub(super) type Result<T = (), E = Error> = std::result::Result<T, E>;

/// Why a call of a journal has failed, or why its writer has ended.
///
/// Each waiter and each reader gets a clone of the error that has ended the writer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Error {
    /// A call of the system has failed.
    Io {
        /// What was tried, such as `sync`.
        action: &'static str,
        /// The file or the directory.
        file: PathBuf,
        /// The error of the system.
        source: Arc<io::Error>,
    },
    /// The disk is full, or a quota or a limit on the size of files is reached.
    ///
    /// At that limit, the system also sends `SIGXFSZ`, which ends a process that does not ignore it.
    Full {
        /// The file or the directory that needed the space.
        file: PathBuf,
    },
    /// Another writer has the journal open, in this process or in another one. With a NATS stream, that can be a
    /// standby that has taken over since the close.
    InUse {
        /// The journal's directory.
        folder: PathBuf,
    },
    /// The directory does not exist, or has no segment.
    NoJournal {
        /// The directory.
        folder: PathBuf,
    },
    /// Bytes that were synced have changed, or are gone. Nothing was changed; [`cut`](super::cut) moves them aside.
    Damaged {
        /// The segment.
        file: PathBuf,
        /// Where the first bad block or header begins.
        offset: u64,
        /// The last good number.
        after: Seq,
    },
    /// A segment is missing, or the segment before it has lost its last blocks.
    Missing {
        /// The segment that would go on after the last good number.
        file: PathBuf,
        /// The last good number.
        after: Seq,
    },
    /// The file `head` is missing or unreadable. No record is lost: the next writer writes it again.
    DamagedHead {
        /// That file.
        file: PathBuf,
    },
    /// A snapshot has changed since it was saved, or belongs to another journal.
    DamagedSnapshot {
        /// The snapshot.
        file: PathBuf,
    },
    /// A file has a version of the format that this release does not know.
    Version {
        /// The segment or the snapshot.
        file: PathBuf,
        /// Its version.
        version: u32,
    },
    /// A segment belongs to another journal than the segments before it.
    OtherJournal {
        /// The segment.
        file: PathBuf,
    },
    /// The next records have another schema or codec than the reader.
    OtherSchema {
        /// What the reader was opened with.
        expected: Box<Schema>,
        /// What the records have.
        found: Box<Schema>,
        /// The last number before these records.
        after: Seq,
    },
    /// The journal belongs to a [`Durable`](super::durable::Durable), which could not open it after other records.
    StateMachine {
        /// The journal's directory.
        folder: PathBuf,
    },
    /// The name of a schema or of a codec is empty, or longer than 255 bytes.
    Name {
        /// The name.
        name: String,
    },
    /// The records that were asked for are deleted.
    Pruned {
        /// The lowest number after which a reader can begin.
        first: Seq,
    },
    /// The number or the time that was given lies beyond the last record.
    Ahead {
        /// The number of the last record.
        last: Seq,
    },
    /// A call of `prune` would delete records that no snapshot covers.
    Unsaved {
        /// The number of the newest snapshot; 0 without one.
        newest: Seq,
    },
    /// The sequence numbers do not rise: the engine has started too low, or two inputs have got one broadcast.
    Order {
        /// The number of a message, or the engine's clock.
        seq: Seq,
        /// The number of the last record.
        last: Seq,
    },
    /// The codec cannot encode or decode a message.
    Codec {
        /// The number of the message.
        seq: Seq,
        /// The error of the codec.
        source: Arc<dyn error::Error + Send + Sync>,
    },
    /// An encoded message has more than [`RECORD_BYTES_MAX`] bytes, or more than the process may write to one file.
    TooLarge {
        /// The number of the message.
        seq: Seq,
        /// Its size. A state machine stops encoding at the limit, so its input can be larger.
        bytes: usize,
    },
    /// An input is behind a stage that has ended early, so its further messages never come.
    Stage(StageEnded),
    /// An input is a [stage](crate::Receiver::stage). The journal would never let anything pass it.
    StageInput,
    /// A thread of the journal has panicked: in the codec, in the function of an input, or in a destructor.
    Panicked {
        /// The message of the panic.
        message: String,
    },
    /// An input belongs to another engine.
    Foreign,
    /// The journal has closed before it reached the number.
    Closed,
    /// The time is up.
    Timeout,
    /// The writer's segment was replaced or truncated by another program.
    ///
    /// The writer notices that before it confirms the next record. A deleted segment is [`Missing`](Self::Missing).
    Replaced {
        /// The segment.
        file: PathBuf,
    },
    /// The journal no longer has the records that a reader or a copy has got: it was restored, or cut. Or a directory
    /// and its NATS stream contradict each other.
    Diverged {
        /// The segment in which that shows, or the directory's file `stream`.
        file: PathBuf,
    },
    /// The type of the messages would read the stored records of its schema as other values, or lacks a variant of one.
    OtherType {
        /// The name of the schema.
        schema: String,
        /// What has changed, for people to read.
        change: String,
    },
    /// The file with the shape of a type has changed since it was stored. No record is lost.
    ///
    /// After a [`cut`](super::cut), the next type that records something is trusted.
    DamagedShape {
        /// That file.
        file: PathBuf,
    },
    /// [`Postcard`](super::Postcard) can hold no value of the type, which needs a format with names.
    NeedsNames,
    /// The journal has gone on without the message of this number.
    NotStored {
        /// The number.
        seq: Seq,
    },
    /// A standby has taken over the NATS stream. This writer stores nothing more.
    Fenced,
    /// The servers of the NATS stream have not answered for the whole patience. The last block may be stored or not.
    Unreachable {
        /// The NATS stream's URL, without user and password.
        stream: Arc<str>,
        /// Why the last attempt has failed, and what to check.
        cause: String,
    },
    /// The directory is a copy of a NATS stream, so only a mirror or the stream's writer may change its records.
    Mirrored {
        /// The directory.
        folder: PathBuf,
    },
    /// The NATS stream cannot be used.
    Stream {
        /// The NATS stream's URL, without user and password. It is empty if the URL is wrong.
        stream: Arc<str>,
        /// The cause.
        reason: StreamRefusal,
    },
    /// Only a reader from [`Journal::read_after`](super::Journal::read_after) can hold the writer back.
    NoWriter,
    /// The target of a [`restore`](super::restore) has a journal, or is the copy of a NATS stream.
    Occupied {
        /// The directory.
        folder: PathBuf,
    },
    /// The point of a [`restore`](super::restore) lies before the kept history, so no program could recover there.
    BeforeHistory {
        /// The lowest number up to which the backup can be restored. None if it has no usable snapshot.
        earliest: Option<Seq>,
    },
}

/// Returns damage as the inner error, and each other error as the outer one.
pub(super) fn damage_apart<T>(result: Result<T>) -> Result<Result<T>> {
    match result {
        Err(error) if !error.is_damage() => Err(error),
        result => Ok(result),
    }
}

impl Error {
    /// Returns the error for a failed call of the system.
    pub(super) fn of_call(action: &'static str, file: PathBuf, source: io::Error) -> Self {
        use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
        match source.kind() {
            StorageFull | QuotaExceeded | FileTooLarge => Self::Full { file },
            _ => Self::Io { action, file, source: Arc::new(source) },
        }
    }

    /// Returns the error for a message that its codec has refused to encode.
    pub(super) fn of_encoding(seq: Seq, cause: AnyError) -> Self {
        match cause.downcast::<Oversize>() {
            Ok(size) => Self::TooLarge { seq, bytes: size.0 },
            Err(cause) => Self::Codec { seq, source: cause.into() },
        }
    }

    /// Whether a file could not be opened because the process or the system has no descriptor left.
    pub(super) fn lacks_descriptors(&self) -> bool {
        let Self::Io { source, .. } = self else { return false };
        matches!(Errno::from_io_error(source), Some(Errno::MFILE | Errno::NFILE))
    }

    /// Returns whether files of the journal are spoilt or gone. [`check`](super::check) says what helps.
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Damaged { .. }
                | Self::Missing { .. }
                | Self::DamagedHead { .. }
                | Self::DamagedSnapshot { .. }
                | Self::DamagedShape { .. }
        )
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io { action, file, source } => write!(f, "cannot {action} {file:?}: {source}"),
            Self::Full { file } => {
                write!(f, "no space for {file:?}: the disk is full, or a limit is reached")
            }
            Self::InUse { folder } => {
                write!(f, "another writer or mirror has the journal {folder:?} open")
            }
            Self::NoJournal { folder } => write!(f, "there is no journal in {folder:?}"),
            Self::Damaged { file, offset, after } => {
                write!(f, "{file:?} is damaged at offset {offset}; the last good number is {after}")
            }
            Self::Missing { file, after } => write!(
                f,
                "the records after number {after} are missing: \
                 there is no {file:?}, and no other segment goes on there"
            ),
            Self::DamagedHead { file } => {
                write!(f, "{file:?} is missing or damaged; the next writer writes it again")
            }
            Self::DamagedSnapshot { file } => write!(f, "the snapshot {file:?} is damaged"),
            Self::Version { file, version } => {
                write!(f, "{file:?} has version {version} of the format, which is unknown here")
            }
            Self::OtherJournal { file } => {
                write!(f, "{file:?} belongs to another journal than the segments before it")
            }
            Self::OtherSchema { expected, found, after } => write!(
                f,
                "the records after number {after} have the schema {found}, not {expected}; before a new \
                 schema starts, save a snapshot at the last record, with the old program or `Builder::save`"
            ),
            Self::StateMachine { folder } => {
                write!(
                    f,
                    "the journal {folder:?} belongs to a state machine, and takes no other records"
                )
            }
            Self::Name { name } => {
                write!(f, "the name of a schema or codec needs 1 to 255 bytes: {name:?}")
            }
            Self::Pruned { first } => write!(f, "the records up to number {first} are pruned"),
            Self::Ahead { last } => write!(f, "the journal ends earlier, at number {last}"),
            Self::Unsaved { newest } => {
                write!(f, "no snapshot covers the records after number {newest}, so they must stay")
            }
            Self::Order { seq, last } if seq == last => write!(
                f,
                "number {seq} has come twice: no two inputs may get the same broadcast, and the \
                 engine has to start after the journal's last number"
            ),
            Self::Order { seq, last } => write!(
                f,
                "the engine has assigned number {seq}, and the journal is at {last}: start the journal first, or \
                 build the engine with `start_after(builder.last())`"
            ),
            Self::Codec { seq, source } => write!(f, "the codec refuses message {seq}: {source}"),
            Self::TooLarge { seq, bytes } if *bytes <= RECORD_BYTES_MAX => write!(
                f,
                "message {seq} has {bytes} bytes, too many for this process's limit on the size of files"
            ),
            Self::TooLarge { seq, bytes } => {
                write!(
                    f,
                    "message {seq} has at least {bytes} bytes; a record holds {RECORD_BYTES_MAX}"
                )
            }
            Self::Stage(ended) => write!(f, "an input of the journal is cut off: {ended}"),
            Self::StageInput => f.write_str("an input of a journal cannot be a stage"),
            Self::Panicked { message } => write!(f, "the journal's writer has panicked: {message}"),
            Self::Foreign => f.write_str("an input of the journal belongs to another engine"),
            Self::Closed => f.write_str("the journal has closed before it reached the number"),
            Self::Timeout => f.write_str("the time is up"),
            Self::Replaced { file } => {
                write!(f, "{file:?} was replaced or truncated under its writer")
            }
            Self::Diverged { file } if file.extension().is_none() => write!(
                f,
                "the directory {:?} and its NATS stream have diverged: one of them has lost records, or has \
                 other ones. Delete the directory if the stream is right. Otherwise stop all processes, \
                 and create a new stream from the directory that you choose",
                file.parent().unwrap_or(file)
            ),
            Self::Diverged { file } => write!(
                f,
                "the history in {file:?} has diverged: a restore, a cut or another writer has \
                 changed what follows its older records"
            ),
            Self::OtherType { schema, change } => write!(
                f,
                "the type of the schema {schema:?} has changed: {change}; undo that, or have the \
                 version that wrote the records save a snapshot, and upgrade to a new schema"
            ),
            Self::DamagedShape { file } => write!(
                f,
                "the shape {file:?} is damaged; without it, a changed type would not be noticed"
            ),
            Self::NeedsNames => f.write_str(
                "postcard cannot hold this type, which needs a format with names, as `flatten`, \
                 `untagged` and `tag` do: use the codec `Json`",
            ),
            Self::NotStored { seq } => write!(
                f,
                "message {seq} is not stored: it was refused, or sent before this journal began"
            ),
            Self::Fenced => {
                f.write_str("another process has taken over the journal; start again as a standby")
            }
            Self::Unreachable { stream, cause } => {
                write!(f, "cannot reach the stream {stream}: {cause}")
            }
            Self::Mirrored { folder } => write!(
                f,
                "{folder:?} is a copy of a NATS stream, and changes only through that: let the stream's \
                 writer append, and replace a damaged copy with a new mirror"
            ),
            Self::NoWriter => f.write_str(
                "only a reader from `Journal::read_after` can limit its backlog: the writer of any \
                 other reader may be in another process",
            ),
            Self::Occupied { folder } => write!(
                f,
                "{folder:?} has a journal already; move it away, or restore into a new directory"
            ),
            Self::BeforeHistory { earliest: Some(earliest) } => write!(
                f,
                "the backup's history begins later: the earliest state that it can restore is that of number \
                 {earliest}. An older backup may reach further"
            ),
            Self::BeforeHistory { earliest: None } => f.write_str(
                "the backup has no snapshot from which its records go on, so no state can be restored",
            ),
            Self::Stream { stream, reason } if stream.is_empty() => {
                write!(f, "cannot use the NATS stream: {reason}")
            }
            Self::Stream { stream, reason } => {
                write!(f, "cannot use the stream {stream}: {reason}")
            }
        }
    }
}

impl error::Error for Error {
    fn source(&self) -> Option<&(dyn error::Error + 'static)> {
        match self {
            Self::Io { source, .. } => Some(&**source),
            Self::Codec { source, .. } => Some(&**source),
            _ => None,
        }
    }
}
