//! What each life of a child gets from its supervisor.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use super::events::{Event, Log};
use crate::supervise::device::Line;
use crate::supervise::report::{Reason, Report};
use crate::supervise::rules::Change;

/// One life of a child. Clones stand for the same life.
///
/// A context dereferences to the [`Line`] of that life: see [`owns`](Line::owns), [`is_stopping`](Line::is_stopping)
/// and [`until_stopping`](Line::until_stopping).
#[derive(Clone)]
pub struct Context(pub(super) Arc<Facts>);

pub(super) struct Facts {
    pub(super) line: Line,
    /// A second device, which ends when the child is ready. So readiness and end reach the supervisor in one queue.
    pub(super) readiness: Line,
    pub(super) name: Arc<str>,
    pub(super) restarts: u64,
    pub(super) last: Option<Report>,
    pub(super) supervisor: Arc<str>,
    pub(super) log: Arc<Log>,
}

impl Context {
    /// Tells the supervisor that the next child may start: see [`Child::ready_within`](super::Child::ready_within).
    ///
    /// Further calls do nothing.
    pub fn ready(&self) {
        self.0.readiness.end(Reason::Returned);
    }

    /// Returns the name of the child.
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns how many lives the child had before this one, under this life of its supervisor.
    pub fn restarts(&self) -> u64 {
        self.0.restarts
    }

    /// Returns the end of the previous life.
    pub fn last_end(&self) -> Option<&Report> {
        self.0.last.as_ref()
    }

    pub(crate) fn emit(&self, change: Change) {
        let Facts { supervisor, name, log, .. } = &*self.0;
        log.push(Event { supervisor: supervisor.clone(), child: name.clone(), change });
    }
}

impl Deref for Context {
    type Target = Line;

    fn deref(&self) -> &Line {
        &self.0.line
    }
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Context").field(&self.name()).field(&self.0.line).finish()
    }
}
