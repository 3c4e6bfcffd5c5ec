//! Errors of receiving.

/// Why no message was received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
pub enum RecvError {
    /// No message will come: the receiver has received everything, and its last source is gone.
    ///
    /// Or the engine was [closed](crate::Engine::close). Or a pass has [panicked](crate::manual::embedding#panics),
    /// which would be a bug of the engine.
    Closed,
    /// A [`Notice`](crate::Notice) comes next, which is no message.
    ///
    /// Take it with [`recv_event`](crate::Receiver::recv_event). After that the receiver continues.
    Notice,
}

/// Why no message was received without waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
pub enum TryRecvError {
    /// There is no message now.
    Empty,
    /// No message will come: see [`RecvError::Closed`].
    Closed,
    /// A [`Notice`](crate::Notice) comes next: take it with [`try_recv_event`](crate::Receiver::try_recv_event).
    Notice,
}

/// Why no message was received in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
pub enum RecvTimeoutError {
    /// No message came until the time was up.
    Timeout,
    /// No message will come: see [`RecvError::Closed`].
    Closed,
    /// A [`Notice`](crate::Notice) comes next: take it with [`recv_event`](crate::Receiver::recv_event).
    Notice,
}

impl TryRecvError {
    /// Returns whether there was no message yet.
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Empty)
    }

    /// Returns whether no message will come.
    pub fn is_closed(&self) -> bool {
        matches!(self, Self::Closed)
    }
}

impl RecvTimeoutError {
    /// Returns whether the time was up.
    pub fn is_timeout(&self) -> bool {
        matches!(self, Self::Timeout)
    }

    /// Returns whether no message will come.
    pub fn is_closed(&self) -> bool {
        matches!(self, Self::Closed)
    }

    /// The error of a wait that had no deadline.
    pub(crate) fn without_limit(self) -> RecvError {
        match self {
            Self::Timeout | Self::Closed => RecvError::Closed,
            Self::Notice => RecvError::Notice,
        }
    }
}

impl From<RecvError> for TryRecvError {
    fn from(error: RecvError) -> Self {
        match error {
            RecvError::Closed => Self::Closed,
            RecvError::Notice => Self::Notice,
        }
    }
}

impl From<RecvError> for RecvTimeoutError {
    fn from(error: RecvError) -> Self {
        match error {
            RecvError::Closed => Self::Closed,
            RecvError::Notice => Self::Notice,
        }
    }
}

impl_error! {
    RecvError {
        Self::Closed => "receiving failed: closed",
        Self::Notice => "receiving failed: a notice comes next; take it as an event",
    }
    TryRecvError {
        Self::Empty => "receiving failed: there is nothing",
        Self::Closed => "receiving failed: closed",
        Self::Notice => "receiving failed: a notice comes next; take it as an event",
    }
    RecvTimeoutError {
        Self::Timeout => "receiving failed: there was nothing in time",
        Self::Closed => "receiving failed: closed",
        Self::Notice => "receiving failed: a notice comes next; take it as an event",
    }
}
