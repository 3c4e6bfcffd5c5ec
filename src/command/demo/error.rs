//! The errors of a demo, with their messages and exit codes.

use std::fmt;
use std::io;

use super::check::{Promise, Verdict, Violation};

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The check found that a promise was broken.
    #[error(
        "{} is broken ({} times), first: {}: a mistake of mainspring, not yours",
        .promise.name(), .violation.times, .violation.first
    )]
    Broken { promise: Promise, violation: Violation },
    /// The terminal cannot show the table.
    #[error("the terminal: {0}: --plain needs none")]
    Terminal(io::Error),
    /// Standard output cannot be written.
    #[error("standard output: {}", describe(.0))]
    Output(io::Error),
    /// The system refused a thread, a socket or a signal handler.
    #[error("{what}: {source}")]
    System { what: &'static str, source: io::Error },
    /// The engine refused a sender or receiver.
    #[error("the engine: {0}")]
    Engine(String),
}

impl Error {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Output(source) if source.kind() == io::ErrorKind::BrokenPipe => 141,
            _ => 1,
        }
    }

    /// Wraps an error of any engine operation.
    pub(super) fn engine(error: impl fmt::Display) -> Self {
        Self::Engine(error.to_string())
    }

    /// Returns the first broken promise, or `None` if all promises held.
    pub(super) fn from_verdict(verdict: &Verdict) -> Option<Self> {
        let (promise, violation) = verdict.first_violation()?;
        Some(Self::Broken { promise, violation: violation.clone() })
    }
}

fn describe(error: &io::Error) -> &dyn fmt::Display {
    if error.kind() == io::ErrorKind::BrokenPipe { &"closed by its reader" } else { error }
}
