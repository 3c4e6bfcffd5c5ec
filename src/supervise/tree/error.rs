//! What a supervisor refuses, and the checks that are made before anything starts.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use super::child::{Child, Plan, Work};
use crate::supervise::report::Reason;
use crate::supervise::rules::{AutoShutdown, Refusal, Restart, Settings};

/// Why a supervisor has not started, or has not carried out a command.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Error {
    /// No child has this name.
    Unknown(Arc<str>),
    /// Another child has the name of this one.
    Duplicate(Box<Child>),
    /// This child would exceed [`children_max`](super::Builder::children_max).
    Full(Box<Child>),
    /// This child is significant, but it is permanent, or its supervisor has no [`AutoShutdown`].
    Significant(Box<Child>),
    /// The child with this name runs, or its start has been requested.
    Running(Arc<str>),
    /// A child, or the root supervisor itself, has ended before it was ready.
    Start {
        /// Its name.
        name: Arc<str>,
        /// Why it has ended.
        reason: Reason,
    },
    /// The supervisor is no [pool](super::Supervisor::pool).
    NoPool,
    /// The supervisor is still starting, is stopping, or has ended.
    NotRunning,
    /// This child [runs once](Child::task_once), but it is not temporary.
    RunsOnce(Box<Child>),
}

impl Error {
    pub(super) fn refused(refusal: Refusal, name: &str) -> Self {
        match refusal {
            Refusal::Unknown => Self::Unknown(name.into()),
            Refusal::Running => Self::Running(name.into()),
            Refusal::NotRunning => Self::NotRunning,
        }
    }
}

impl Plan {
    pub(super) fn check(&self) -> Result<(), Error> {
        if let Some(child) = self.children.get(self.settings.children_max) {
            return Err(Error::Full(child.clone().into()));
        }
        let mut names = HashSet::new();
        if let Some(child) = self.children.iter().find(|child| !names.insert(child.name())) {
            return Err(Error::Duplicate(child.clone().into()));
        }
        self.children.iter().try_for_each(|child| child.check(&self.settings))
    }
}

impl Child {
    pub(super) fn check(&self, supervisor: &Settings) -> Result<(), Error> {
        let has_no_effect = self.policy.restart == Restart::Permanent
            || supervisor.auto_shutdown == AutoShutdown::Never;
        if self.policy.is_significant && has_no_effect {
            return Err(Error::Significant(self.clone().into()));
        }
        if self.has_run.is_some() && self.policy.restart != Restart::Temporary {
            return Err(Error::RunsOnce(self.clone().into()));
        }
        if let Work::Supervisor(plan) = &self.work { plan.check() } else { Ok(()) }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown(name) => write!(f, "no child is called {name:?}"),
            Self::Duplicate(child) => write!(f, "another child is called {:?}", child.name),
            Self::Full(child) => write!(f, "{:?} would exceed `children_max`", child.name),
            Self::Significant(child) => write!(
                f,
                "{:?} is significant: it must not be permanent, and its supervisor needs `auto_shutdown`",
                child.name
            ),
            Self::Running(name) => write!(f, "{name:?} is running"),
            Self::Start { name, reason } => write!(f, "{name:?} did not start: it {reason}"),
            Self::NoPool => f.write_str("the supervisor is no pool"),
            Self::NotRunning => f.write_str("the supervisor is not running"),
            Self::RunsOnce(child) => write!(f, "{:?} runs once: it must be temporary", child.name),
        }
    }
}

impl std::error::Error for Error {}
