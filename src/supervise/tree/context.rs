//! What each life of a child gets from its supervisor.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use super::events::{Event, Log};
use crate::supervise::device::Line;
use crate::supervise::report::{DeviceID, Report};
use crate::supervise::rules::Change;
use crate::sync::Mutex;

/// One life of a child. Clones stand for the same life.
///
/// A context dereferences to the [`Line`] of that life: see [`owns`](Line::owns), [`is_stopping`](Line::is_stopping)
/// and [`until_stopping`](Line::until_stopping).
#[derive(Clone)]
pub struct Context(pub(super) Arc<Facts>);

pub(super) struct Facts {
    pub(super) line: Line,
    pub(super) name: Arc<str>,
    pub(super) restarts: u64,
    pub(super) last: Option<Report>,
    pub(super) parent: Arc<Parent>,
}

/// What one life of a supervisor shares with its children.
pub(super) struct Parent {
    /// The device that monitors the children. A readiness and the report after it share its one wake-up.
    pub(super) watcher: Line,
    pub(super) path: Arc<str>,
    pub(super) log: Arc<Log>,
    /// The lives that have become ready since the supervisor's last poll.
    pub(super) ready: Mutex<Vec<DeviceID>>,
}

impl Parent {
    pub(super) fn emit(&self, child: Arc<str>, change: Change) {
        self.log.push(Event { supervisor: self.path.clone(), child, change });
    }
}

impl Context {
    /// Tells the supervisor that the next child may start: see [`Child::ready_within`](super::Child::ready_within).
    ///
    /// Further calls do nothing.
    pub fn ready(&self) {
        if self.set_ready() {
            self.0.parent.ready.lock().push(self.device_id());
            self.0.parent.watcher.wake();
        }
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
        self.0.parent.emit(self.0.name.clone(), change);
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
