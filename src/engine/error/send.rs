//! Errors of sending. Each holds the value that was not sent.

use std::error::Error;
use std::fmt;

/// Why a value could not be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum Reason {
    /// The receiver was dropped or closed, or the engine is closed.
    /// [`Engine::is_closed`](crate::Engine::is_closed) tells which.
    Closed,
    /// The sender was ended by [`Marker::fence`](crate::Marker::fence).
    Fenced,
    /// The [`Target`](crate::Target) or [`GroupTarget`](crate::GroupTarget) was removed from this outbox, or belongs to
    /// another one.
    UnknownTarget,
    /// The group has no member.
    NoMember,
    /// The outbox has as many targets as it can have.
    TooMany,
    /// The call asks for more slots than the lane has.
    AboveCapacity,
}

impl_error! {
    Reason {
        Self::Closed => "the receiver is closed",
        Self::Fenced => "the sender was ended from outside",
        Self::UnknownTarget => "the target is not one of this outbox",
        Self::NoMember => "the group has no member",
        Self::TooMany => "the outbox has too many targets",
        Self::AboveCapacity => "the lane does not have so many slots",
    }
}

/// A value that could not be sent, and the reason.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SendError<T> {
    /// The value.
    pub value: T,
    /// Why it was not sent.
    pub reason: Reason,
}

impl<T> SendError<T> {
    pub(crate) fn closed(value: T) -> Self {
        Self { value, reason: Reason::Closed }
    }

    /// Returns the value that was not sent.
    pub fn into_inner(self) -> T {
        self.value
    }
}

impl<T> fmt::Debug for SendError<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SendError").field("reason", &self.reason).finish_non_exhaustive()
    }
}

impl<T> fmt::Display for SendError<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sending failed: {}", self.reason)
    }
}

impl<T> Error for SendError<T> {}

/// A value that could not be sent without waiting.
#[derive(Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TrySendError<T> {
    /// The lane is full now.
    Full(T),
    /// The receiver was dropped or closed, or the engine is closed.
    Closed(T),
    /// The sender was ended by [`Marker::fence`](crate::Marker::fence).
    Fenced(T),
    /// The target was removed from this outbox, or belongs to another one.
    UnknownTarget(T),
    /// The group has no member.
    NoMember(T),
    /// The outbox has as many targets as it can have.
    TooMany(T),
    /// The call asks for more slots than the lane has.
    AboveCapacity(T),
}

impl<T> TrySendError<T> {
    /// Why the value can never be sent; none if the lane was full.
    fn reason(&self) -> Option<Reason> {
        match self {
            Self::Full(_) => None,
            Self::Closed(_) => Some(Reason::Closed),
            Self::Fenced(_) => Some(Reason::Fenced),
            Self::UnknownTarget(_) => Some(Reason::UnknownTarget),
            Self::NoMember(_) => Some(Reason::NoMember),
            Self::TooMany(_) => Some(Reason::TooMany),
            Self::AboveCapacity(_) => Some(Reason::AboveCapacity),
        }
    }

    /// Returns the same error with another value.
    pub(crate) fn with_value<U>(self, value: U) -> TrySendError<U> {
        match self.reason() {
            Some(reason) => SendError { value, reason }.into(),
            None => TrySendError::Full(value),
        }
    }

    /// Returns the value that was not sent.
    pub fn into_inner(self) -> T {
        match self {
            Self::Full(value)
            | Self::Closed(value)
            | Self::Fenced(value)
            | Self::UnknownTarget(value)
            | Self::NoMember(value)
            | Self::TooMany(value)
            | Self::AboveCapacity(value) => value,
        }
    }

    /// Returns whether the lane was full.
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Full(_))
    }

    /// Returns whether the receiver was dropped or closed, or the engine is closed.
    pub fn is_closed(&self) -> bool {
        matches!(self, Self::Closed(_))
    }
}

impl<T> From<SendError<T>> for TrySendError<T> {
    fn from(error: SendError<T>) -> Self {
        match error.reason {
            Reason::Closed => Self::Closed(error.value),
            Reason::Fenced => Self::Fenced(error.value),
            Reason::UnknownTarget => Self::UnknownTarget(error.value),
            Reason::NoMember => Self::NoMember(error.value),
            Reason::TooMany => Self::TooMany(error.value),
            Reason::AboveCapacity => Self::AboveCapacity(error.value),
        }
    }
}

impl<T> fmt::Debug for TrySendError<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full(_) => "Full(..)",
            Self::Closed(_) => "Closed(..)",
            Self::Fenced(_) => "Fenced(..)",
            Self::UnknownTarget(_) => "UnknownTarget(..)",
            Self::NoMember(_) => "NoMember(..)",
            Self::TooMany(_) => "TooMany(..)",
            Self::AboveCapacity(_) => "AboveCapacity(..)",
        })
    }
}

impl<T> fmt::Display for TrySendError<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.reason() {
            None => f.write_str("sending failed: there is no room"),
            Some(reason) => write!(f, "sending failed: {reason}"),
        }
    }
}

impl<T> Error for TrySendError<T> {}

/// A value that could not be sent in time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SendTimeoutError<T> {
    /// The lane was full until the time was up.
    Timeout(T),
    /// The receiver was dropped or closed, or the engine is closed.
    Closed(T),
    /// The sender was ended by [`Marker::fence`](crate::Marker::fence).
    Fenced(T),
}

impl<T> SendTimeoutError<T> {
    /// Returns the value that was not sent.
    pub fn into_inner(self) -> T {
        match self {
            Self::Timeout(value) | Self::Closed(value) | Self::Fenced(value) => value,
        }
    }

    /// Returns whether the time was up.
    pub fn is_timeout(&self) -> bool {
        matches!(self, Self::Timeout(_))
    }

    /// Returns whether the receiver was dropped or closed, or the engine is closed.
    pub fn is_closed(&self) -> bool {
        matches!(self, Self::Closed(_))
    }
}

impl<T> From<SendError<T>> for SendTimeoutError<T> {
    fn from(error: SendError<T>) -> Self {
        match error.reason {
            Reason::Fenced => Self::Fenced(error.value),
            _ => Self::Closed(error.value),
        }
    }
}

impl<T> fmt::Debug for SendTimeoutError<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Timeout(_) => "Timeout(..)",
            Self::Closed(_) => "Closed(..)",
            Self::Fenced(_) => "Fenced(..)",
        })
    }
}

impl<T> fmt::Display for SendTimeoutError<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Timeout(_) => f.write_str("sending failed: there was no room in time"),
            Self::Closed(_) => write!(f, "sending failed: {}", Reason::Closed),
            Self::Fenced(_) => write!(f, "sending failed: {}", Reason::Fenced),
        }
    }
}

impl<T> Error for SendTimeoutError<T> {}

/// A batch of which only a part was sent.
pub struct SendBatchError<T, I> {
    /// How many values were sent.
    pub sent: usize,
    /// The values that the call took from the iterator and did not send, in order.
    pub returned: Vec<T>,
    /// The iterator, with the values that the call did not take.
    pub rest: I,
    /// Why the other values were not sent.
    pub reason: Reason,
}

impl<T, I> fmt::Debug for SendBatchError<T, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SendBatchError")
            .field("sent", &self.sent)
            .field("returned", &self.returned.len())
            .field("reason", &self.reason)
            .finish_non_exhaustive()
    }
}

impl<T, I> fmt::Display for SendBatchError<T, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sending a batch failed after {} messages: {}", self.sent, self.reason)
    }
}

impl<T, I> Error for SendBatchError<T, I> {}

/// Why the last message has no sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
pub enum StampedError {
    /// This handle has not sent anything.
    NothingSent,
    /// The receiver was dropped, or the engine was closed, before the message had its number.
    Closed,
}

impl_error! {
    StampedError {
        Self::NothingSent => "nothing was sent by this handle",
        Self::Closed => "the receiver closed before the message had a number",
    }
}
