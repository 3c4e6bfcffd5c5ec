//! Snapshots and pruning, on the keeper's thread.
//!
//! **A snapshot rehearses a restart.** The keeper loads the last snapshot, replays up to a point that the writer has
//! named, and compares the digests. So no call waits for a copy of the state, and a difference shows early.

use std::sync::Arc;

use parking_lot::Mutex;

use super::error::{Error, Result};
use super::history::{History, Source};
use super::hub::Hub;
use super::machine::StateMachine;
use super::recovery::{first_state, replay};
use super::settings::{Retention, Settings};
use super::snapshot::Draft;
use super::step::CallOf;
use super::tracker::{Point, Tracker};
use crate::Seq;
use crate::base::log;
use crate::journal::error::{Error as JournalError, Result as JournalResult};
use crate::journal::files::Folder;
use crate::journal::handle::Journal;
use crate::sync::drop_catching;

/// The writer of the folder, from its start to its end.
pub(super) struct Term<M: StateMachine> {
    pub(super) hub: Arc<Hub<M>>,
    pub(super) journal: Arc<Journal<CallOf<M>>>,
    /// The writer's tracker.
    pub(super) tracker: Arc<Mutex<Tracker>>,
    pub(super) settings: Settings,
    /// The number of the newest snapshot.
    pub(super) saved: Seq,
}

impl<M: StateMachine> Term<M> {
    fn folder(&self) -> &Folder {
        &self.journal.running.folder
    }

    /// Saves a snapshot at this point, or at a later one. Returns its number.
    pub(super) fn save_at(&mut self, point: Point) -> Result<Seq> {
        if point.seq <= self.saved {
            return Ok(self.saved);
        }
        match self.rehearse(point) {
            Ok(draft) => self.save(draft),
            Err(Error::Closed) => Err(Error::Closed),
            Err(error @ Error::Journal(JournalError::Io { .. } | JournalError::Full { .. })) => {
                self.note_failure(Err(error))
            }
            // Callers have seen the live state, so that is the right one.
            Err(error) => {
                log!(ERROR, cause = error; "a restart would fail, so calls pause while the live state is saved");
                self.hub.board.status.lock().stats.differences += 1;
                self.save_live()
            }
        }
    }

    /// Saves the writer's own state, which applies nothing meanwhile. Returns the number of the snapshot.
    pub(super) fn save_live(&mut self) -> Result<Seq> {
        let tracker = self.tracker.lock();
        // Without a record of this version, the snapshot stays that of the version before.
        if tracker.point.seq <= self.saved {
            return Ok(self.saved);
        }
        let draft = self.hub.read(true, |machine| Draft::new(M::SCHEMA, &tracker, machine));
        drop(tracker);
        let draft = self.note_failure(draft.flatten())?;
        self.save(draft)
    }

    fn rehearse(&self, point: Point) -> Result<Draft> {
        let (folder, limits) = (self.folder(), Some(self.settings.limits));
        let mut history = History::load(folder, Source::Files(folder.clone()), point.seq, limits)?;
        let board = self.hub.board.clone();
        history.on_progress = Box::new(move |seq| {
            // The look takes a lock that the writer needs, too.
            if seq.get().is_multiple_of(64) { board.check_open() } else { Ok(()) }
        });

        let mut copy = first_state::<M>(&mut history)?;
        let draft = replay(&mut copy, &mut history)
            .and_then(|_| history.tracker.point.compare(point.digest))
            .and_then(|()| Draft::new(M::SCHEMA, &history.tracker, &copy));
        drop_catching(copy, &mut None);
        draft
    }

    fn save(&mut self, draft: Draft) -> Result<Seq> {
        let seq = draft.seq;
        let saved = draft.read_back::<M>().and_then(|bytes| {
            self.journal.save(seq, &bytes)?;
            Ok(bytes.len() as u64)
        });
        if let Ok(bytes) = saved {
            self.saved = seq;
            let mut status = self.hub.board.status.lock();
            status.snapshot_bytes = bytes;
            status.stats.snapshots += 1;
        }
        // A failed save may need the space. A failed prune loses nothing, and the next one does its work.
        if let Some(retention) = self.settings.history {
            self.note_failure(self.prune(retention).map_err(Error::from)).ok();
        }
        self.note_failure(saved).map(|_| seq)
    }

    /// Prunes up to the newest snapshot that leaves the history, or to the oldest one that fits. Two snapshots stay.
    fn prune(&self, retention: Retention) -> JournalResult {
        let folder = self.folder();
        let mut choices = folder.sizes_after_prunes()?;
        choices.pop();
        if choices.len() < 2 {
            return Ok(());
        }

        let expired =
            match folder.now().checked_sub(retention.time).map(|time| folder.seq_before(time)) {
                None | Some(Err(JournalError::Pruned { .. })) => Seq::ZERO,
                Some(seq) => seq?,
            };
        let by_time = choices.iter().rposition(|(seq, _)| *seq <= expired).unwrap_or(0);
        let by_size = choices.iter().position(|(_, bytes)| *bytes <= retention.bytes);
        match by_time.max(by_size.unwrap_or(choices.len() - 1)) {
            0 => Ok(()),
            index => self.journal.prune(choices[index].0).map(drop),
        }
    }

    fn note_failure<T>(&self, result: Result<T>) -> Result<T> {
        if let Err(error) = &result {
            log!(WARN, cause = error; "a snapshot or a prune has failed");
            self.hub.board.status.lock().stats.failed_snapshots += 1;
        }
        result
    }
}
