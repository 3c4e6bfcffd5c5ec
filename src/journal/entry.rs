//! What a reader returns.

use std::fmt;
use std::time::SystemTime;

use crate::Seq;

/// The most bytes of an encoded message: 16 MiB.
pub const RECORD_BYTES_MAX: usize = 16 << 20;

/// The version of what a state machine stores. The schema of its journal begins with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MachineFormat {
    /// That of 0.2.0.
    First = 1,
    Second = 2,
}

impl MachineFormat {
    pub(super) const NEWEST: Self = Self::Second;
    pub(super) const ALL: [Self; 2] = [Self::First, Self::Second];

    /// Returns the schema of the journal of a machine.
    pub(super) fn schema(self, machine: &str) -> String {
        format!("durable/{}:{machine}", self as u32)
    }

    /// Returns the format and the machine in the schema of a journal. None for a bare journal.
    pub(super) fn split(schema: &str) -> Option<(Self, &str)> {
        Self::ALL.into_iter().find_map(|it| Some((it, schema.strip_prefix(&it.schema(""))?)))
    }
}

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

impl Record<!> {
    /// Returns this tick or gap as a record of any type.
    pub(super) fn widen<T>(&self) -> Record<T> {
        match *self {
            Self::Message(never) => never,
            Self::Tick => Record::Tick,
            Self::Gap(missed) => Record::Gap(missed),
        }
    }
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
