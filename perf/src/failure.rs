//! The reasons for which a run has no result. A slow run is no failure.

use std::time::Duration;
use std::{fmt, io};

pub(crate) type Result<T, E = Failure> = std::result::Result<T, E>;

/// Why a run has no result.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The contender could not be set up.
    SetUp(String),
    /// A channel closed before all messages were received.
    Closed,
    /// Messages were lost, duplicated or altered.
    Wrong { what: &'static str, sent: u64, received: u64 },
    /// The threads did not finish within this time.
    Stalled(Duration),
    /// These calls take too many instructions among many handles.
    Grown(Vec<String>),
    /// A thread panicked. Its message is on stderr.
    Died,
    /// A file, a socket or the standard output has failed.
    Io(io::Error),
    /// A child process could not be started, or has failed.
    Child(String),
    /// The system could not start a thread.
    Thread(io::Error),
    /// One of the failures above, and the trial or contender that it concerns.
    In(String, Box<Self>),
}

impl Failure {
    pub(crate) fn set_up(why: impl fmt::Display) -> Self {
        Self::SetUp(why.to_string())
    }

    /// Adds the trial or contender to the failure.
    pub(crate) fn of(self, place: impl Into<String>) -> Self {
        Self::In(place.into(), Box::new(self))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SetUp(why) => write!(f, "could not be set up: {why}"),
            Self::Closed => write!(f, "a channel closed while messages were still due"),
            Self::Wrong { what, sent, received } => {
                write!(f, "wrong {what}: {sent} was sent, {received} was received")
            }
            Self::Stalled(limit) => {
                write!(f, "no end after {} s: something hangs", limit.as_secs())
            }
            Self::Grown(calls) => {
                write!(
                    f,
                    "these counts more than double; callgrind_annotate reads their profiles:"
                )?;
                calls.iter().try_for_each(|call| write!(f, "\n  {call}"))
            }
            Self::Died => write!(f, "a thread panicked"),
            Self::Io(error) => write!(f, "{error}"),
            Self::Child(why) => write!(f, "{why}"),
            Self::Thread(error) => write!(f, "no thread: {error}"),
            Self::In(place, failure) => write!(f, "{place}: {failure}"),
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// Fails if what was received differs from what was sent.
#[inline]
pub(crate) fn check(what: &'static str, sent: u64, received: u64) -> Result<()> {
    if sent == received { Ok(()) } else { Err(Failure::Wrong { what, sent, received }) }
}
