//! What each life of a child gets from its supervisor.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use super::events::Log;
use super::readers::{Life, Mailbox, Reader, Readers};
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
    /// The life has got a loan, and has not asked again. Relaxed: a `Kept` sets it under its lock, and `note_idle`
    /// takes the lock of the supervisor's readers after it was cleared.
    pub(super) is_working: AtomicBool,
    /// Each `Kept` that the life has asked for a message.
    pub(super) mailboxes: Mutex<Vec<Arc<Mailbox>>>,
}

/// What one life of a supervisor shares with its children.
pub(super) struct Parent {
    pub(super) line: Line,
    pub(super) path: Arc<str>,
    pub(super) log: Arc<Log>,
    /// The children that may be ready or have ended since the supervisor's last poll: four entries a life at most.
    pub(super) news: Mutex<Vec<(Key, News)>>,
    pub(super) readers: Readers,
    /// None for the root.
    pub(super) above: Option<Arc<Self>>,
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

    /// The supervisors above the life, from its own up to the root.
    fn ancestors(&self) -> impl Iterator<Item = &Parent> {
        std::iter::successors(Some(&*self.parent), |it| it.above.as_deref())
    }

    fn wake_waiting_supervisors(&self) {
        self.ancestors().filter(|it| it.readers.are_awaited()).for_each(|it| it.line.wake());
    }

    fn tell_supervisor(&self, news: News) {
        self.parent.news.lock().push((self.key, news));
        self.parent.line.wake();
    }
}

impl Life for Facts {
    fn line(&self) -> &Line {
        &self.line
    }

    fn is_working(&self) -> bool {
        // Relaxed: see the field.
        self.is_working.load(Relaxed)
    }
}

impl EndHook for Facts {
    fn handle_end(&self, has_report: bool) {
        self.tell_supervisor(if has_report { News::Ended } else { News::Ready });
        if !self.mailboxes.lock().is_empty() {
            self.wake_waiting_supervisors();
        }
    }
}

impl Context {
    /// Notifies the supervisor that the next child may start: see [`Child::ready_within`](super::Child::ready_within).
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

    /// The life asks a `Kept` for a message. So it has finished its work on the previous one.
    pub(in crate::supervise) fn begin_asking(&self, mailbox: &Arc<Mailbox>) {
        self.0.is_working.store(false, Relaxed);
        let mut known = self.0.mailboxes.lock();
        if known.iter().any(|it| Arc::ptr_eq(it, mailbox)) {
            return;
        }
        known.retain(|it| !it.is_dropped());
        known.push(mailbox.clone());
        drop(known);

        let path = format!("{}/{}", self.0.parent.path, self.0.name).into();
        let life = Arc::<Facts>::downgrade(&self.0);
        let reader = Reader { path, life, mailbox: mailbox.clone() };
        self.0.ancestors().for_each(|it| it.readers.add(reader.clone()));
    }

    /// The life gets a loan. The caller holds the lock of the `Kept`.
    pub(crate) fn begin_working(&self) {
        self.0.is_working.store(true, Relaxed);
    }

    /// The life may have become idle: it has found no message, or has ended a loan.
    pub(crate) fn note_idle(&self) {
        if !self.0.is_working() {
            self.0.wake_waiting_supervisors();
        }
    }

    /// Whether the life gets its waiting messages although it is asked to stop: see [`readers`](super::readers).
    pub(crate) fn drains(&self) -> bool {
        !self.is_interrupted() && self.0.ancestors().any(|it| it.readers.has_late_reader())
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
