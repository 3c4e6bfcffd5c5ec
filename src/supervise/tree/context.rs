//! What each life of a child gets from its supervisor.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use super::events::Log;
use crate::supervise::device::{EndHook, Line};
use crate::supervise::report::{Reason, Report};
use crate::supervise::rules::{Change, Key};
use crate::sync::{Mutex, Ordering::Relaxed, atomic::AtomicBool};

/// One life of a child. Clones stand for the same life.
///
/// A context dereferences to the [`Line`] of that life: see [`owns`](Line::owns), [`is_stopping`](Line::is_stopping)
/// and [`until_stopping`](Line::until_stopping).
#[derive(Clone)]
pub struct Context(pub(super) Arc<Facts>);

pub(super) struct Facts {
    pub(super) line: Line,
    /// Of a thread, whose `line` a kill ends at once: ends when the thread returns, or the supervisor gives up on it.
    pub(super) thread: Option<Line>,
    pub(super) key: Key,
    pub(super) name: Arc<str>,
    pub(super) restarts: u64,
    pub(super) last: Option<Report>,
    pub(super) parent: Arc<Parent>,
    /// Relaxed everywhere: the lock of the parent's news orders it before the supervisor's look.
    pub(super) is_ready: AtomicBool,
}

/// What one life of a supervisor shares with its children.
pub(super) struct Parent {
    pub(super) line: Line,
    pub(super) path: Arc<str>,
    pub(super) log: Arc<Log>,
    /// The children that may be ready or have ended since the supervisor's last poll: four entries a life at most.
    pub(super) news: Mutex<Vec<(Key, News)>>,
}

pub(super) enum News {
    Ready,
    /// The `line` or the `thread` of a life has ended.
    Ended,
}

impl Facts {
    /// Kills the life at its deadline.
    pub(super) fn kill(&self) {
        self.line.kill();
        self.thread.iter().for_each(|thread| thread.end(Reason::Overdue));
    }

    /// Ends the life as overdue.
    pub(super) fn abandon(&self) {
        self.line.abandon();
        self.thread.iter().for_each(|thread| thread.end(Reason::Overdue));
    }

    fn tell_supervisor(&self, news: News) {
        self.parent.news.lock().push((self.key, news));
        self.parent.line.wake();
    }
}

impl EndHook for Facts {
    fn handle_end(&self, has_report: bool) {
        self.tell_supervisor(if has_report { News::Ended } else { News::Ready });
    }
}

impl Context {
    /// Tells the supervisor that the next child may start: see [`Child::ready_within`](super::Child::ready_within).
    ///
    /// Further calls do nothing.
    pub fn ready(&self) {
        if !self.is_over() && !self.0.is_ready.swap(true, Relaxed) {
            self.0.tell_supervisor(News::Ready);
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

    /// Whether the supervisor has stopped waiting for this life, so that the next one may run.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.0.thread.as_ref().unwrap_or(&self.0.line).is_over()
    }

    pub(crate) fn emit(&self, change: Change) {
        self.0.parent.log.append(&self.0.parent.path, &mut vec![(self.0.name.clone(), change)]);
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
