//! Errors of creating and connecting: engines, channels, senders, members, notices, dependencies.

use std::error::Error;
use std::fmt;

use crate::engine::lane::Notice;

/// Why an engine, a channel or a group could not be created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum BuildError {
    /// The capacity is 0. A lane must hold at least one message.
    ZeroCapacity,
    /// This capacity is above 2³¹.
    TooLarge(usize),
    /// The sequence numbers start after this one, which is not below 2⁶³. They could run out.
    SeqTooLarge(u64),
    /// The dispatcher thread could not be started: the system has no thread left, or the name contains a zero byte.
    NoThread,
    /// The ends are to spin, but the engine's drive is not [`Drive::Callers`](crate::Drive::Callers).
    SpinNeedsCallers,
}

/// Why a receiver cannot be reached by its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
pub enum AddressError {
    /// The receiver was dropped, or has closed because its last source was dropped, or the engine is closed.
    ///
    /// Each of these is final.
    Closed,
    /// The receiver belongs to another engine.
    Foreign,
    /// The receiver has as many lanes or waiting notices as it can have, or the outbox as many targets.
    TooMany,
}

/// A notice that could not be delivered, and the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotifyError {
    /// The notice.
    pub notice: Notice,
    /// Why it was not delivered.
    pub reason: AddressError,
}

impl fmt::Display for NotifyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "notifying failed: {}", self.reason)
    }
}

impl Error for NotifyError {}

/// Why a receiver cannot be put [behind](crate::Receiver::behind) others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum BehindError {
    /// The receiver would wait for itself.
    Itself,
    /// One of the others belongs to another engine, whose sequence numbers cannot be compared with these.
    Foreign,
}

impl_error! {
    BuildError {
        Self::ZeroCapacity =>
            "a lane holds at least one message; to know when one has its place, use send_stamped",
        Self::TooLarge(size) => format_args!("{size} is more than the 2^31 messages that a lane can hold"),
        Self::NoThread => "the dispatcher thread could not be started",
        Self::SpinNeedsCallers => "spinning ends run their own passes, so they need Drive::Callers",
        Self::SeqTooLarge(seq) => format_args!("numbers after {seq} could run out; start below 2^63"),
    }
    AddressError {
        Self::Closed => "the receiver is closed",
        Self::Foreign => "it belongs to another engine",
        Self::TooMany => "there are too many lanes or targets",
    }
    BehindError {
        Self::Itself => "a receiver cannot be behind itself",
        Self::Foreign => "the progress is that of another engine",
    }
}
