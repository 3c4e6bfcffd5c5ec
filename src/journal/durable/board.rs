//! What the handles and the two threads tell each other, whatever the machine is.

use std::sync::Arc;
use std::thread::ThreadId;
use std::time::SystemTime;

use parking_lot::Mutex;

use super::error::{Error, Result};
use super::event_log::EventLog;
use super::schedule::Schedule;
use super::stats::Stats;
use super::tracker::Point;
use super::watched::Watched;
use crate::Seq;
use crate::journal::stats::{Role, Stats as JournalStats};

pub(super) struct Board {
    pub(super) status: Watched<Status>,
    pub(super) events: Watched<Published>,
    /// The journal or the mirror that has the folder now.
    store: Mutex<Option<Arc<dyn Store>>>,
}

pub(super) struct Status {
    /// None until the first recovery has ended.
    pub(super) role: Option<Role>,
    pub(super) is_closing: bool,
    /// How the current writer has ended, until the keeper takes that.
    pub(super) writer_end: Option<Result>,
    /// How the machine has ended. The folder is free by then.
    pub(super) end: Option<Result<Seq>>,
    /// The last record that the writer has applied.
    pub(super) applied: Point,
    /// That of the current writer.
    pub(super) schedule: Schedule,
    /// Whether the program has asked for a snapshot.
    pub(super) is_save_wanted: bool,
    /// How many attempts to save the keeper has begun.
    pub(super) attempts: u64,
    /// The last attempt that has ended, and its result.
    pub(super) attempted: Option<(u64, Result<Seq>)>,
    pub(super) stats: Stats,
    /// The threads that wake tasks, and must not wait for a close.
    pub(super) keeper: Option<ThreadId>,
    pub(super) writer: Option<ThreadId>,
    pub(super) renewer: Option<ThreadId>,
}

/// The events for the consumers.
#[derive(Default)]
pub(super) struct Published {
    pub(super) log: EventLog,
    /// Whether the log has the last event of the machine. That of a standby stands still.
    pub(super) is_current: bool,
    pub(super) end: Option<Result>,
}

/// A journal or a mirror.
pub(super) trait Store: Send + Sync {
    fn stats(&self) -> JournalStats;

    fn request_close(&self);
}

impl Board {
    pub(super) fn new() -> Self {
        let status = Status {
            role: None,
            is_closing: false,
            writer_end: None,
            end: None,
            applied: Point::first(SystemTime::UNIX_EPOCH),
            schedule: Schedule::default(),
            is_save_wanted: false,
            attempts: 0,
            attempted: None,
            stats: Stats::default(),
            keeper: None,
            writer: None,
            renewer: None,
        };
        Self {
            status: Watched::new(status),
            events: Watched::new(Published::default()),
            store: Mutex::new(None),
        }
    }

    pub(super) fn stats(&self) -> Stats {
        let journal = self.store.lock().as_ref().map(|store| store.stats());
        let status = self.status.lock();
        let mut stats = status.stats.clone();
        stats.journal = journal.unwrap_or(stats.journal);
        stats.replay_time = status.schedule.replay_time();
        stats.journal.role = status.role.unwrap_or_default();
        stats
    }

    #[cfg(feature = "jetstream")]
    pub(super) fn set_role(&self, role: Role) {
        self.status.change(|status| {
            status.role = Some(role);
            status.schedule = Schedule::default();
        });
    }

    /// Replaces the store. The statistics keep the last report of the one before.
    pub(super) fn set_store(&self, new: Option<Arc<dyn Store>>) {
        let mut store = self.store.lock();
        let old = std::mem::replace(&mut *store, new);
        if let Some(report) = old.as_ref().map(|old| old.stats()) {
            self.status.lock().stats.journal = report;
        }
        if let Some(store) = store.as_ref().filter(|_| self.check_open().is_err()) {
            store.request_close();
        }
        drop(store);
        drop(old);
    }

    /// Begins an attempt to save a snapshot at the last applied record, or moves it there. Returns that record.
    pub(super) fn begin_snapshot(&self) -> Point {
        let mut status = self.status.lock();
        let point = status.applied;
        status.schedule.begin(point.time);
        point
    }

    pub(super) fn request_close(&self) {
        self.status.change(|status| status.is_closing = true);
        if let Some(store) = &*self.store.lock() {
            store.request_close();
        }
    }

    /// Fails once a close was requested.
    pub(super) fn check_open(&self) -> Result {
        if self.status.lock().is_closing { Err(Error::Closed) } else { Ok(()) }
    }

    pub(super) fn end(&self, end: Result<Seq>) {
        self.events.change(|events| events.end = Some(end.clone().map(drop)));
        self.status.change(|status| {
            status.stats.has_failed = end.is_err();
            status.end = Some(end);
        });
    }

    pub(super) async fn ended(self: Arc<Self>) -> Result<Seq> {
        self.status.until(|status| status.end.clone()).await
    }
}

impl Status {
    /// Returns the error for a wait that the end of the machine has made futile.
    pub(super) fn failure<T>(&self) -> Option<Result<T>> {
        self.end.clone().map(|end| end.and(Err(Error::Closed)))
    }
}
