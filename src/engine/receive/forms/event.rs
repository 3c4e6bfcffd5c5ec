//! What a receiver returns.

use crate::engine::clock::Seq;
use crate::engine::error::RecvError;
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

/// The kind of event that comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine::receive) enum Next {
    Message,
    Notice,
    Clock(Seq),
    Closed,
}

impl Next {
    /// Succeeds if a message comes next.
    #[inline]
    pub(in crate::engine::receive) fn expect_message(self) -> Result<(), RecvError> {
        match self {
            Self::Message => Ok(()),
            Self::Notice => Err(RecvError::Notice),
            Self::Clock(_) | Self::Closed => Err(RecvError::Closed),
        }
    }
}
