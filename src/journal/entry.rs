//! What a reader returns.

use std::fmt;
use std::time::SystemTime;

use crate::Seq;

/// The most bytes of an encoded message: 16 MiB.
pub const RECORD_BYTES_MAX: usize = 16 << 20;

/// The schema of a state machine's journal begins with this. Its number is the version of the records.
pub(super) const MACHINE_PREFIX: &str = "durable/1:";

/// A record with its sequence number and its time. Each reader of a journal gets the same entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry<T> {
    /// The number that the engine has assigned. Numbers rise; events that were not recorded leave holes.
    pub seq: Seq,
    /// The time of the system's clock when the record was written. It never falls, also across restarts. While
    /// that clock is behind, it [goes on](super#time-and-timers) by the monotonic clock, 1 % slower. So timers fire,
    /// and a lead of a second is gone after 100 seconds.
    pub time: SystemTime,
    /// What was recorded.
    pub record: Record<T>,
}

/// What a journal records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record<T> {
    /// A message of an input.
    Message(T),
    /// Only the time has moved. [`Reader::recv_by`](super::Reader::recv_by) asks for ticks.
    ///
    /// A tick names no timer, so a spare one does no harm. A replay asks for none, a cancellation cannot race, and each
    /// timer changes the state once.
    Tick,
    /// An input has lost so many messages here, or the journal has refused one. The count is 0 if it is unknown, as for
    /// a node that has died, and may have sent nothing.
    Gap(u64),
}

/// What the messages of a segment are, and how they are encoded.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Schema {
    /// The name that the program has given to the type of its messages, such as `book/1`.
    pub name: String,
    /// The [name of the codec](super::Codec::name).
    pub codec: String,
}

impl Schema {
    /// The schema of an empty journal that was made for a new stream. Its first writer replaces it.
    pub(super) const UNSET: Self = Self { name: String::new(), codec: String::new() };
}

impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} in the codec {:?}", self.name, self.codec)
    }
}
