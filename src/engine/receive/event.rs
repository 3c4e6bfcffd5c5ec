//! What a receiver returns.

use crate::engine::clock::Seq;
use crate::engine::driver::Unfinished;
use crate::engine::error::{RecvTimeoutError, TryRecvError};
use crate::engine::lane::Notice;

/// What a receiver is told: a message, a notice, or how far the clock has come.
///
/// Each event says that the receiver has received everything with a lower sequence number that was meant for it. So a
/// time window that ends at t is complete after any event above t, or after `Clock(t)`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum Event<T> {
    /// A message and its sequence number.
    Message(Seq, T),
    /// The receiver has received everything up to this sequence number that was meant for it.
    ///
    /// The number is higher than that of any earlier event. Between two calls, only the last move of the clock is
    /// reported.
    Clock(Seq),
    /// A notice and its sequence number. It cannot be serialized, because its value can be of any type.
    #[cfg_attr(feature = "serde", serde(skip))]
    Notice(Seq, Notice),
}

/// What comes next for a receiver.
pub(super) enum Found<R> {
    Item(R),
    Closed,
    /// No message, but a notice comes next.
    Notice,
}

pub(super) fn to_result<R>(found: Result<Found<R>, Unfinished>) -> Result<R, RecvTimeoutError> {
    match found {
        Ok(Found::Item(item)) => Ok(item),
        Ok(Found::Closed) | Err(Unfinished::Poisoned) => Err(RecvTimeoutError::Closed),
        Ok(Found::Notice) => Err(RecvTimeoutError::Notice),
        Err(Unfinished::Timeout) => Err(RecvTimeoutError::Timeout),
    }
}

pub(super) fn to_try_result<R>(found: Option<Found<R>>) -> Result<R, TryRecvError> {
    match found {
        Some(Found::Item(item)) => Ok(item),
        Some(Found::Closed) => Err(TryRecvError::Closed),
        Some(Found::Notice) => Err(TryRecvError::Notice),
        None => Err(TryRecvError::Empty),
    }
}
