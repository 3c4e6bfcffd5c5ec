//! The calls that a journal makes to the servers of its stream. Tests put a simulated stream in their place, which can
//! lose, delay and repeat each request and each answer.

use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;

use crate::journal::error::StreamRefusal;

/// A server takes messages of 1 MiB by default.
pub(super) const PIECE_BYTES: usize = 512 << 10;
/// The first value of each timeout. One that has grown returns to it after an answer in half of this time.
pub(super) const TIMEOUT: Duration = Duration::from_secs(1);
/// How long a pull waits for a message, and so how often a mirror asks for the stream's end.
pub const PULL_TIME: Duration = Duration::from_millis(250);

/// The result of one request.
pub type Attempt<T = ()> = Result<T, Failure>;

/// Why a request has failed. It may have had its effect, or have it later.
#[derive(Clone, Debug)]
pub enum Failure {
    /// No answer has come in time.
    Timeout,
    /// Another attempt may succeed.
    Transient(String),
    /// An operator has to act, if the other servers say the same.
    Refused(StreamRefusal),
    /// A refusal that can end by itself, as when another client leaves. It is reported at the end of the patience.
    RefusedForNow(StreamRefusal),
}

/// The end of a message's subject, by which the servers find the message again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Label {
    /// The header of the segment with this N.
    Segment(u64),
    /// The last piece of the snapshot with this number.
    Snapshot(u64),
    /// A message with the writer's name.
    Writer,
    /// Any other message.
    Data,
}

/// Names a stored message.
#[derive(Clone, Copy, Debug)]
pub enum Lookup {
    /// The message with this index.
    Index(u64),
    /// The last message with this label, in the stream with this token.
    Last(u64, Label),
}

/// A server that has a replica of a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ServerStatus {
    /// Its `server_name`.
    pub name: String,
    /// Whether it leads the stream.
    pub is_leader: bool,
    /// Whether it is online, and keeps up with the leader.
    pub is_current: bool,
}

/// What a leader says of its stream. That leader may be deposed already.
#[derive(Clone, Debug, Default)]
pub struct Info {
    /// The random number in the subjects. An old writer cannot reach a new stream of the same name.
    pub token: u64,
    /// The index of the first message that is not purged.
    pub first: u64,
    /// The index of the last message.
    pub last: u64,
    /// How many messages between these two it lacks.
    pub lost: u64,
    /// It changes with each election.
    pub term: String,
    /// The size of the stream.
    pub bytes: u64,
    /// The stream's setting `max_bytes`.
    pub bytes_max: Option<u64>,
    /// The stream's setting `max_msgs`.
    pub messages_max: Option<u64>,
    /// The age of the last message, by the servers' clocks.
    pub silence: Duration,
    /// The servers that have a replica.
    pub servers: Vec<ServerStatus>,
}

/// The servers of one stream, and a clock.
pub trait Servers: Send + Sync {
    /// Returns how many addresses there are. A name counts as one, however many servers it stands for.
    fn addresses(&self) -> usize;

    /// Connects to one address. The timeout also applies to each call that has none of its own.
    fn connect(&self, address: usize, timeout: Duration) -> Attempt<Box<dyn Connection>>;

    /// Returns the most bytes of a piece.
    fn piece_bytes(&self) -> usize {
        PIECE_BYTES
    }

    /// Reads a clock that cannot be set.
    fn monotonic(&self) -> Duration;

    /// Pauses between two attempts: no event says that a server is back.
    fn pause(&self, time: Duration);
}

/// A connection to one server. A drop removes its consumer.
pub trait Connection: Send {
    /// Ends the connection after its first failure, without a further request.
    fn abandon(self: Box<Self>) {}

    /// Creates the stream, unless one has its name.
    fn create(&mut self, token: u64, replicas: u8, timeout: Duration) -> Attempt;

    /// Asks the leader for the state of the stream, and checks the settings.
    fn info(&mut self) -> Attempt<Info>;

    /// Appends a message if the last one has the index before. Returns whether that is acknowledged.
    fn publish(
        &mut self,
        token: u64,
        label: Label,
        index: u64,
        message: Bytes,
        timeout: Duration,
    ) -> Attempt<bool>;

    /// Asks the leader for a committed message.
    fn get(&mut self, lookup: Lookup, timeout: Duration) -> Attempt<Option<Bytes>>;

    /// Returns the labels of all segments and snapshots.
    fn labels(&mut self, token: u64, timeout: Duration) -> Attempt<Vec<Label>>;

    /// Removes the messages in front of an index.
    fn purge(&mut self, token: u64, index: u64, timeout: Duration) -> Attempt;

    /// Has the next pull begin at an index, with a new consumer.
    fn seek(&mut self, index: u64) -> Attempt;

    /// Returns the next messages, up to 4 MiB of them. It waits for the first one at most for [`PULL_TIME`].
    fn pull(&mut self, token: u64, timeout: Duration) -> Attempt<Vec<Bytes>>;
}
