//! Errors of waits for a sequence number, a progress, a mark or a state.

#[cfg(feature = "serde")]
use super::serialize::{Closed, serialize_as_closed};
use crate::engine::clock::Seq;

/// The wait can never succeed.
///
/// - The engine was [closed](crate::Engine::close). Then its clock stands still for ever. That is also so if a pass has
///   [panicked](crate::manual::embedding#panics), which would be a bug of the engine.
/// - Or the last publisher of a [`Slot`](crate::Slot) was dropped, so no new state will come.
/// - Or a [stage](crate::Receiver::stage) has ended early, before it had handled so much.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(from = "Closed", into = "Closed"))]
pub struct WaitError;

#[cfg(feature = "serde")]
serialize_as_closed!(WaitError);

/// Why a wait with a time-out ended without success.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
pub enum WaitTimeoutError {
    /// The time was up.
    Timeout,
    /// The wait can never succeed: see [`WaitError`].
    Closed,
}

impl WaitTimeoutError {
    /// Returns whether the time was up.
    pub fn is_timeout(&self) -> bool {
        matches!(self, Self::Timeout)
    }
}

/// Why a receiver will never have handled everything up to a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum HandledError {
    /// The receiver was dropped, or its stage has ended early, before it had handled so much. Or it has lost the
    /// message: with a worker that has ended, or by its removal from a group.
    Ended {
        /// How far it had come.
        handled: Seq,
    },
    /// The engine was closed.
    Closed,
}

/// Why a receiver has not handled everything up to a number in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum HandledTimeoutError {
    /// The time was up.
    Timeout,
    /// The receiver was dropped, or its stage has ended early, before it had handled so much. Or it has lost the
    /// message: with a worker that has ended, or by its removal from a group.
    Ended {
        /// How far it had come.
        handled: Seq,
    },
    /// The engine was closed.
    Closed,
}

impl HandledTimeoutError {
    /// Returns whether the time was up.
    pub fn is_timeout(&self) -> bool {
        matches!(self, Self::Timeout)
    }
}

impl From<HandledError> for HandledTimeoutError {
    fn from(error: HandledError) -> Self {
        match error {
            HandledError::Ended { handled } => Self::Ended { handled },
            HandledError::Closed => Self::Closed,
        }
    }
}

impl_error! {
    HandledError {
        Self::Ended { handled } =>
            format_args!("not handled: the receiver has lost the message, or has ended at {handled}"),
        Self::Closed => "not handled: the engine is closed",
    }
    HandledTimeoutError {
        Self::Timeout => "not handled: the time is up",
        Self::Ended { handled } => HandledError::Ended { handled: *handled },
        Self::Closed => HandledError::Closed,
    }
    WaitError { Self => "waiting failed: closed" }
    WaitTimeoutError {
        Self::Timeout => "waiting failed: it has not come in time",
        Self::Closed => "waiting failed: closed",
    }
}
