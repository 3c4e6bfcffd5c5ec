//! A snapshot of a tree, as data and as text.

use std::fmt;
use std::sync::Arc;

use super::shell::{Latest, Place, Shared};
use crate::supervise::device::Device;
use crate::supervise::report::Reason;
use crate::supervise::rules::{Entry, State};

/// A supervisor or a child, with everything below it. `Display` writes one line for each.
///
/// The children of one supervisor are read at one moment. Different supervisors are read one after the other.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Tree {
    /// Its name.
    #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
    pub name: Arc<str>,
    /// What it is doing.
    pub state: State,
    /// How often it was started again.
    pub restarts: u64,
    /// Why it has last ended.
    pub last_reason: Option<Reason>,
    /// How many of its lives still run, although the supervisor has given up on them.
    ///
    /// A life counts until it returns, unless the child is removed or its supervisor is restarted.
    pub overdue: usize,
    /// Its children, in the order of their start.
    pub children: Vec<Self>,
}

impl Tree {
    pub(super) fn of(supervisor: &Shared) -> Self {
        let last_reason = supervisor.line.report().map(|report| report.reason);
        // Locks are taken from the root down.
        let mut machine = supervisor.machine.lock();
        let children = machine.entries().map(|entry| Self::of_child(entry)).collect();
        let waits_for_children = machine.state() == State::Ended && last_reason.is_none();
        let state = if waits_for_children { State::Stopping } else { machine.state() };
        let name = supervisor.name.clone();
        Self { name, state, restarts: 0, last_reason, overdue: 0, children }
    }

    fn of_child(entry: &Entry<Place, Device>) -> Self {
        let Place { life, nested, child, holders, .. } = &entry.child;
        let nested = nested.as_ref().map(Latest::get);
        Self {
            name: entry.name.clone(),
            state: entry.state,
            restarts: entry.starts.saturating_sub(1),
            last_reason: entry.last.as_ref().map(|report| report.reason.clone()),
            overdue: holders.strong_count().saturating_sub(child.iter().len() + life.iter().len()),
            children: nested.map_or_else(Vec::new, |nested| Self::of(&nested).children),
        }
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, indent: usize) -> fmt::Result {
        write!(f, "{:indent$}{}: {}", "", self.name, self.state)?;
        if self.restarts > 0 {
            write!(f, ", restarts: {}", self.restarts)?;
        }
        if self.overdue > 0 {
            write!(f, ", overdue: {}", self.overdue)?;
        }
        if let Some(reason) = &self.last_reason {
            write!(f, ", last end: {}", reason.to_string().replace('\n', " "))?;
        }
        writeln!(f)?;
        self.children.iter().try_for_each(|child| child.write(f, indent + 2))
    }
}

impl fmt::Display for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, 0)
    }
}
