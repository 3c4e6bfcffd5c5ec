//! What the machine knows of one child, over all its lives.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::policy::{Policy, Restart};
use crate::Seq;
use crate::base::RetryPauses;
use crate::supervise::report::{ChildFailure, Reason, Report};

/// What a child or a supervisor is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum State {
    /// It will start after its backoff, or after its siblings.
    Waiting,
    /// It runs, and is not ready yet.
    Starting,
    /// It runs, and is ready.
    Running,
    /// It was asked to stop.
    Stopping,
    /// It does not run, and no start is planned.
    Ended,
}

/// What has happened to a child.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum Change {
    /// A life begins.
    Starting,
    /// The child is ready.
    Ready,
    /// The supervisor asks the child to stop.
    Stopping,
    /// A life has ended.
    Ended(Report),
    /// The restart waits for so long.
    Backoff(Duration),
    /// The restart would exceed the intensity, so the supervisor ends.
    GaveUp,
    /// The child has left the supervisor.
    Removed,
    /// The message with this sequence number is not [lent](crate::supervise::Kept) again.
    SetAside(Seq),
}

/// What follows the end of a life, from the least final to the most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Then {
    Start,
    Stay,
    Remove,
}

pub(crate) struct Entry<C, W> {
    pub(crate) name: Arc<str>,
    pub(crate) child: C,
    pub(crate) state: State,
    pub(crate) starts: u64,
    pub(crate) last: Option<Report>,
    pub(crate) policy: Policy,
    pub(super) life: Life,
    /// The delays of the next restarts, without jitter.
    pub(super) delays: RetryPauses,
    /// The intensity counts the restart at the end of the current backoff.
    pub(super) is_backoff_counted: bool,
    /// The caller that has asked for the next start, and what follows if that start fails.
    pub(super) start_waiter: Option<(W, Then)>,
    pub(super) stop_waiters: Vec<W>,
}

/// What is forgotten at the end of each life.
#[derive(Default)]
pub(super) struct Life {
    pub(super) ready_at: Option<Duration>,
    /// Set when the supervisor has decided to stop this life.
    pub(super) then: Option<Then>,
    /// It was not ready at its deadline.
    pub(super) is_late: bool,
    /// The supervisor has decided to stop it, and has asked before it was ready. That is no failed start.
    pub(super) is_cut_short: bool,
    pub(super) is_killed: bool,
}

impl<C, W> Entry<C, W> {
    pub(super) fn new(name: Arc<str>, policy: Policy, child: C) -> Self {
        Self {
            name,
            child,
            state: State::Waiting,
            starts: 0,
            last: None,
            policy,
            life: Life::default(),
            delays: policy.backoff.delays(),
            is_backoff_counted: true,
            start_waiter: None,
            stop_waiters: Vec::new(),
        }
    }

    pub(crate) fn is_live(&self) -> bool {
        matches!(self.state, State::Starting | State::Running | State::Stopping)
    }

    /// Records the end of a life, and returns that life. Corrects the reason of a child that owed its readiness.
    pub(super) fn end_life(&mut self, now: Duration, report: &mut Report) -> Life {
        let returned_early = !report.reason.is_fault() && self.policy.restart == Restart::Permanent;
        match self.life.ready_at {
            None if self.life.is_late || returned_early && !self.life.is_cut_short => {
                report.reason = Reason::NotReady;
            }
            Some(since) if now.saturating_sub(since) >= self.policy.backoff.reset_after => {
                self.delays.reset();
            }
            _ => {}
        }
        (self.state, self.last) = (State::Ended, Some(report.clone()));
        std::mem::take(&mut self.life)
    }

    pub(super) fn needs_restart(&self) -> bool {
        self.last.as_ref().is_some_and(|last| self.policy.restart.applies_to(&last.reason))
    }

    /// The faults of the last end: those below this child first, and then its own.
    pub(super) fn failures(&self) -> Vec<ChildFailure> {
        let Some(last) = &self.last else { return Vec::new() };
        let below = last.failures().iter().map(|failure| ChildFailure {
            child: format!("{}/{}", self.name, failure.child).into(),
            reason: failure.reason.clone(),
        });
        let own = || ChildFailure { child: self.name.clone(), reason: last.reason.clone() };
        below.chain(last.reason.is_fault().then(own)).collect()
    }

    /// The name and the last end, for the reason of a supervisor that ends because of this child.
    pub(super) fn blame(&self) -> (Arc<str>, Arc<Report>) {
        (self.name.clone(), Arc::new(self.last.clone().expect("the child has ended")))
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Waiting => "waiting",
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Stopping => "stopping",
            Self::Ended => "ended",
        })
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Starting => f.write_str("starts"),
            Self::Ready => f.write_str("is ready"),
            Self::Stopping => f.write_str("is asked to stop"),
            Self::Ended(report) => report.reason.fmt(f),
            Self::Backoff(delay) => write!(f, "waits for {delay:?}"),
            Self::GaveUp => f.write_str("exceeds the restart intensity"),
            Self::Removed => f.write_str("is removed"),
            Self::SetAside(seq) => write!(f, "sets message {} aside", seq.get()),
        }
    }
}
