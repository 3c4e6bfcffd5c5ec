//! Errors of waiting for an answer.

/// Why there is no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
pub enum AnswerError {
    /// The [`Reply`](crate::Reply) was dropped without an answer, perhaps with a request that was never received.
    Dropped,
    /// The engine or the [`Answer`](crate::Answer::close) was closed, or a pass has panicked, before there was a value.
    Closed,
    /// The answer was taken before. There is only one.
    Taken,
}

/// Why there is no answer without waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
pub enum TryAnswerError {
    /// There is no answer yet.
    Empty,
    /// The [`Reply`](crate::Reply) was dropped without an answer, perhaps with a request that was never received.
    Dropped,
    /// The engine or the [`Answer`](crate::Answer::close) was closed, or a pass has panicked, before there was a value.
    Closed,
    /// The answer was taken before. There is only one.
    Taken,
}

/// Why there is no answer in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
pub enum AnswerTimeoutError {
    /// There was no answer until the time was up. It can still come.
    Timeout,
    /// The [`Reply`](crate::Reply) was dropped without an answer, perhaps with a request that was never received.
    Dropped,
    /// The engine or the [`Answer`](crate::Answer::close) was closed, or a pass has panicked, before there was a value.
    Closed,
    /// The answer was taken before. There is only one.
    Taken,
}

impl TryAnswerError {
    /// Returns whether there was no answer yet.
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Empty)
    }
}

impl AnswerTimeoutError {
    /// Returns whether the time was up.
    pub fn is_timeout(&self) -> bool {
        matches!(self, Self::Timeout)
    }
}

impl From<AnswerError> for TryAnswerError {
    fn from(error: AnswerError) -> Self {
        match error {
            AnswerError::Dropped => Self::Dropped,
            AnswerError::Closed => Self::Closed,
            AnswerError::Taken => Self::Taken,
        }
    }
}

impl From<AnswerError> for AnswerTimeoutError {
    fn from(error: AnswerError) -> Self {
        match error {
            AnswerError::Dropped => Self::Dropped,
            AnswerError::Closed => Self::Closed,
            AnswerError::Taken => Self::Taken,
        }
    }
}

impl_error! {
    AnswerError {
        Self::Dropped => "no answer: the reply was dropped",
        Self::Closed => "no answer: the engine or the question is closed",
        Self::Taken => "no answer: it was taken before",
    }
    TryAnswerError {
        Self::Empty => "no answer: there is none yet",
        Self::Dropped => "no answer: the reply was dropped",
        Self::Closed => "no answer: the engine or the question is closed",
        Self::Taken => "no answer: it was taken before",
    }
    AnswerTimeoutError {
        Self::Timeout => "no answer: there was none in time",
        Self::Dropped => "no answer: the reply was dropped",
        Self::Closed => "no answer: the engine or the question is closed",
        Self::Taken => "no answer: it was taken before",
    }
}
