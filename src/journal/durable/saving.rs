//! Snapshots, on the keeper's thread.
//!
//! **A snapshot rehearses a restart.** The keeper loads the last snapshot, replays up to the writer's last record, and
//! compares the digests. So a difference shows early, and the keys and events come from that copy, without a pause.
//!
//! | the state | its bytes come from | calls pause |
//! |---|---|---|
//! | small and quick, or with a [reason](reason_to_reload) | a [reload](super::state) | for the state |
//! | any other | the copy | never |
//! | after a difference, a repair or a close | a reload | also for keys and events |

use std::sync::Arc;
use std::time::Duration;

use super::deep::Deep;
use super::error::{Error, Result};
use super::history::{History, Source};
use super::hub::Hub;
use super::machine::StateMachine;
use super::pruning::{first_to_keep, thin_out};
use super::recovery::{first_state, replay};
use super::schedule::Load;
use super::settings::Settings;
use super::snapshot::{Front, Origin, assemble};
use super::state::{Encoded, SMALL_BYTES_MAX, encode_within, reason_to_reload, replace};
use super::step::CallOf;
use super::tracker::{Point, Tracker};
use super::turnstile::Turnstile;
use crate::Seq;
use crate::base::log;
use crate::codec::stop::Stop;
use crate::engine::now;
use crate::journal::error::Error as JournalError;
use crate::journal::files::Folder;
use crate::journal::handle::Journal;
use crate::sync::drop_catching;

/// A small state is reloaded if that takes at most so long.
const QUICK: Duration = Duration::from_millis(100);
/// Up to this time, the thread may only have waited for a core. So the time is taken once more.
const DOUBTFUL: Duration = Duration::from_secs(1);

/// The writer of the folder, from its start to its end.
pub(super) struct Term<M: StateMachine> {
    pub(super) hub: Arc<Hub<M>>,
    pub(super) journal: Arc<Journal<CallOf<M>>>,
    pub(super) turnstile: Arc<Turnstile>,
    pub(super) settings: Settings,
    /// The number of the newest snapshot.
    pub(super) saved: Seq,
    /// The last record, if another version has written it. That version can start until this one saves or records.
    pub(super) inherited: Seq,
    /// The stream is pruned up to this snapshot.
    pub(super) pruned: Seq,
}

/// A snapshot that is not stored yet.
struct Draft {
    seq: Seq,
    bytes: Vec<u8>,
}

/// The bytes of the writer's state at a reload.
struct Reload {
    point: Point,
    /// Its count since the last record.
    nth: u32,
    bytes: Vec<u8>,
}

/// Why a rehearsal has no snapshot.
enum Setback {
    /// A restart would fail, or get another state.
    Differs(Error),
    Failed(Error),
}

impl From<Error> for Setback {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl Setback {
    fn of_replay(error: Error) -> Self {
        match error {
            Error::Closed | Error::Journal(JournalError::Io { .. } | JournalError::Full { .. }) => {
                Self::Failed(error)
            }
            _ => Self::Differs(error),
        }
    }
}

/// A copy of the machine, as a restart makes it.
struct Rehearsal<M: StateMachine> {
    state: Deep<M>,
    history: History,
}

impl<M: StateMachine> Rehearsal<M> {
    fn advance(&mut self, point: Point) -> Result<(), Setback> {
        self.history.up_to = point.seq;
        replay(&mut *self.state, &mut self.history).map_err(Setback::of_replay)?;
        self.history.tracker.point.compare(point.digest).map_err(Setback::Differs)
    }
}

impl<M: StateMachine> Term<M> {
    pub(super) fn folder(&self) -> &Folder {
        &self.journal.running.folder
    }

    pub(super) fn has_stream(&self) -> bool {
        self.journal.running.upstream.is_some()
    }

    /// Saves a snapshot with each record so far, and prunes. Returns the number of the newest snapshot.
    pub(super) fn save(&mut self) -> Result<Seq> {
        self.attempt(|term, point| match term.rehearse(point) {
            Ok(draft) => Ok(draft),
            Err(Setback::Failed(error)) => Err(error),
            // Callers have seen the live state, so that is the right one.
            Err(Setback::Differs(error)) => {
                log!(ERROR, cause = error; "a restart would fail, so calls pause while the live state is saved");
                term.hub.board.status.lock().stats.differences += 1;
                let is_of_machine = matches!(error, Error::Differs { .. } | Error::Panicked { .. });
                term.turnstile.lock().has_differed |= is_of_machine;
                term.draft_live(true)
            }
        })
    }

    /// Saves the writer's own state, keys and events. It applies nothing meanwhile.
    pub(super) fn save_live(&mut self, is_anchor: bool) -> Result<Seq> {
        self.attempt(|term, _| term.draft_live(is_anchor))
    }

    fn attempt(&mut self, draft: impl FnOnce(&Self, Point) -> Result<Draft>) -> Result<Seq> {
        let point = self.hub.board.begin_snapshot();
        if point.seq <= self.saved.max(self.inherited) {
            self.hub.board.status.lock().schedule.succeed(None);
            return Ok(self.saved);
        }
        let saved = draft(self, point).and_then(|Draft { seq, bytes }| {
            self.journal.save(seq, &bytes)?;
            self.saved = seq;
            Ok(bytes.len() as u64)
        });
        if let Err(Error::Closed | Error::Journal(JournalError::Closed)) = saved {
            return Err(Error::Closed);
        }

        // A failed save may need the space.
        self.prune();
        let was_refusing = self.hub.board.status.change(|status| {
            let was_refusing = status.schedule.refusal().is_some();
            match &saved {
                Ok(bytes) => status.schedule.succeed(Some(*bytes)),
                Err(error) => status.schedule.fail(error.clone()),
            }
            status.stats.snapshots += u64::from(saved.is_ok());
            was_refusing && status.schedule.refusal().is_none()
        });
        // The writer may be parked, with further inputs that wait.
        if was_refusing {
            self.journal.running.shared.request_tick();
        }
        self.note_failure(saved).map(|_| self.saved)
    }

    fn rehearse(&self, point: Point) -> Result<Draft, Setback> {
        if self.has_reason_to_reload() {
            // The state that the reload replaces is gone before the copy comes.
            let reload = self.reload_within(usize::MAX)?.ok_or(Error::Closed)?;
            let copy = self.copy_at(reload.point)?;
            return Ok(self.draft_of(copy, reload.nth, reload.bytes)?);
        }

        // The copy shows how large and how slow the state is, so that no call waits in vain.
        let mut copy = self.copy_at(point)?;
        let (bytes, is_quick) = self.encode_copy(&copy.state, point.seq)?;
        let reload = if self.has_reason_to_reload() {
            self.reload_within(usize::MAX)?
        } else if is_quick {
            self.reload_within(SMALL_BYTES_MAX)?
        } else {
            None
        };
        let Some(reload) = reload else { return Ok(self.draft_of(copy, 0, bytes)?) };
        drop(bytes);
        copy.advance(reload.point)?;
        Ok(self.draft_of(copy, reload.nth, reload.bytes)?)
    }

    fn has_reason_to_reload(&self) -> bool {
        reason_to_reload::<M>(&self.turnstile.lock()).is_some()
    }

    fn copy_at(&self, point: Point) -> Result<Rehearsal<M>, Setback> {
        let (folder, limits) = (self.folder(), Some(self.settings.limits));
        let mut history = History::load(folder, Source::Files(folder.clone()), point.seq, limits)
            .map_err(Setback::of_replay)?;
        let board = self.hub.board.clone();
        history.on_progress = Box::new(move |seq| {
            // The check takes a lock that the writer needs, too.
            if seq.get().is_multiple_of(64) { board.check_open() } else { Ok(()) }
        });
        let state = first_state(&mut history).map_err(Setback::of_replay)?;
        let mut copy = Rehearsal { state, history };
        copy.advance(point).map(|()| copy)
    }

    /// Returns the bytes of a copy, and whether it is small and quick to save.
    fn encode_copy(&self, copy: &M, seq: Seq) -> Result<(Vec<u8>, bool)> {
        let timed = || -> Result<_> {
            let began = now();
            let Encoded { bytes, copy } =
                encode_within(copy, seq, usize::MAX, &self.stop_at_close())?
                    .ok_or(Error::Closed)?;
            self.turnstile.lock().has_slab = copy.has_slab;
            drop_catching(copy.state, &mut None);
            Ok((bytes, now() - began))
        };
        let (bytes, mut took) = timed()?;
        let is_small = bytes.len() <= SMALL_BYTES_MAX;
        if is_small && (QUICK..DOUBTFUL).contains(&took) {
            took = timed()?.1;
        }
        Ok((bytes, is_small && took < QUICK))
    }

    fn stop_at_close(&self) -> Stop {
        let board = self.hub.board.clone();
        Stop::when(move || board.check_open().is_err())
    }

    /// Stops the writer for a reload. Returns none if its state is too large, or if the machine closes.
    fn reload_within(&self, bytes_max: usize) -> Result<Option<Reload>> {
        let mut tracker = self.turnstile.stop_writer()?;
        let reloaded = self.reload(&mut tracker, bytes_max, &self.stop_at_close())?;
        drop(tracker);
        Ok(reloaded.map(|(reload, replaced)| {
            drop_catching(replaced, &mut None);
            reload
        }))
    }

    fn draft_live(&self, is_anchor: bool) -> Result<Draft> {
        // Without a stream, a close saves by this call.
        let stop = if self.has_stream() { self.stop_at_close() } else { Stop::default() };
        let mut tracker = self.turnstile.stop_writer()?;
        let (reload, replaced) =
            self.reload(&mut tracker, usize::MAX, &stop)?.ok_or(Error::Closed)?;
        let origin = Origin {
            reloads: reload.nth,
            has_differed: tracker.has_differed,
            is_anchor,
            bytes_before: 0,
        };
        let draft = self.draft(&tracker, origin, reload.bytes);
        drop(tracker);
        drop_catching(replaced, &mut None);
        draft
    }

    /// Reloads the state of the stopped writer, and moves the attempt to its last record.
    ///
    /// Also returns the state that it has replaced, so that no call waits for its drop.
    fn reload(
        &self,
        tracker: &mut Tracker,
        bytes_max: usize,
        stop: &Stop,
    ) -> Result<Option<(Reload, M)>> {
        let (began, seq) = (now(), tracker.point.seq);
        let encoded = self.hub.read_stale(|state| encode_within(state, seq, bytes_max, stop))??;
        let Some(Encoded { bytes, copy }) = encoded else { return Ok(None) };
        let reason = reason_to_reload::<M>(tracker).filter(|_| bytes.len() > SMALL_BYTES_MAX);
        let replaced = self.hub.change(|state| Ok(replace(state, tracker, copy)))?;
        let work = now() - began;
        if let Some(reason) = reason {
            log!(INFO, reason = reason, ms = work.as_millis(); "calls have paused to reload a large state");
        }

        // Until the snapshot is saved, a restart has to reload, too.
        let mut status = self.hub.board.status.lock();
        status.stats.reloads += 1;
        status.schedule.add(Load { work, ..Load::default() });
        drop(status);
        let point = self.hub.board.begin_snapshot();
        Ok(Some((Reload { point, nth: tracker.reloads, bytes }, replaced)))
    }

    fn draft_of(&self, copy: Rehearsal<M>, reloads: u32, state: Vec<u8>) -> Result<Draft> {
        copy.state.drop_shallow();
        let has_differed = self.turnstile.lock().has_differed;
        let origin = Origin { reloads, has_differed, is_anchor: false, bytes_before: 0 };
        self.draft(&copy.history.tracker, origin, state)
    }

    /// Completes the origin by the snapshot before.
    fn draft(&self, tracker: &Tracker, mut origin: Origin, state: Vec<u8>) -> Result<Draft> {
        let before = Front::of(self.folder(), self.saved)?;
        origin.is_anchor |= before.version != Some(tracker.version);
        let bytes_before = self.hub.board.status.lock().schedule.snapshot_bytes();
        origin.bytes_before = before.origin.bytes_before.saturating_add(bytes_before);
        Ok(Draft { seq: tracker.point.seq, bytes: assemble(M::SCHEMA, tracker, origin, state) })
    }

    /// Prunes by the settings. A failed prune loses nothing, and the next one does its work.
    pub(super) fn prune(&mut self) {
        let Some(retention) = self.settings.history else { return };
        let mut prune = || {
            let first = first_to_keep(self.folder(), retention, self.has_stream())?;
            // A full disk may have pruned the folder alone, so its oldest snapshot says nothing of the stream.
            if let Some(first) = first.filter(|first| *first > self.pruned) {
                self.pruned = self.journal.prune(first)?;
            }
            thin_out(self.folder())
        };
        match prune() {
            Err(Error::Journal(JournalError::Closed)) => {}
            pruned => _ = self.note_failure(pruned).ok(),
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
