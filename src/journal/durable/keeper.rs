//! The machine's own thread. It recovers, starts the writer, makes the snapshots, and closes. With a stream, it follows
//! before each such term.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use super::board::Store;
use super::error::{Error, Result};
use super::history::{History, Source, journal_schema};
use super::hub::Hub;
use super::inputs::{Inputs, MakeInputs};
use super::live::Live;
use super::machine::StateMachine;
use super::saving::Term;
use super::settings::{Repairs, Settings};
use super::snapshot::Draft;
use super::step::CallOf;
use super::tracker::{Point, Tracker};
use crate::base::log;
use crate::codec::error::panic_message;
use crate::codec::named::Postcard;
use crate::journal::builder::Builder;
use crate::journal::entry::MACHINE_PREFIX;
use crate::journal::files::Folder;
use crate::journal::handle::Journal;
use crate::journal::stats::Stats;
#[cfg(feature = "jetstream")]
use crate::journal::stream::Stream;
use crate::sync::{block_on, block_on_timeout};
use crate::{Engine, Seq};

/// A failed snapshot is tried again after this time.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// The first state: its function, and then its snapshot, which a takeover may fail to save.
pub(super) enum First<M> {
    Function(Box<dyn FnOnce() -> M + Send>),
    Snapshot(Vec<u8>),
}

pub(super) struct Keeper<M: StateMachine> {
    pub(super) hub: Arc<Hub<M>>,
    pub(super) folder: Folder,
    pub(super) settings: Settings,
    /// None once the folder has a snapshot.
    pub(super) first: Option<First<M>>,
    pub(super) inputs: Option<MakeInputs<M>>,
    #[cfg(feature = "jetstream")]
    pub(super) stream: Option<Stream>,
}

impl<T: Send + 'static> Store for Journal<T> {
    fn stats(&self) -> Stats {
        self.stats()
    }

    fn request_close(&self) {
        self.running.request_close();
    }
}

impl<M: StateMachine> Keeper<M> {
    pub(super) fn run(mut self) {
        let hub = self.hub.clone();
        hub.board.status.lock().keeper = Some(thread::current().id());
        let end =
            catch_unwind(AssertUnwindSafe(move || self.run_terms())).unwrap_or_else(|panic| {
                Err(Error::of_program(format!("a panic: {}", panic_message(&*panic))))
            });
        if let Err(error) = &end {
            log!(ERROR, cause = error; "the machine has ended");
        }
        hub.board.set_store(None);
        hub.set_gate(end.clone().and(Err(Error::Closed)));
        hub.board.end(end);
    }

    fn run_terms(&mut self) -> Result<Seq> {
        #[cfg(feature = "jetstream")]
        if let Some(stream) = self.stream.take() {
            return self.run_terms_of(&stream);
        }
        let mut journal = self.folder.clone().open(&journal_schema(M::SCHEMA), Postcard)?;
        let history = self.recover(&mut journal, None)?;
        self.serve(journal, history, false)
    }

    #[cfg(feature = "jetstream")]
    fn run_terms_of(&mut self, stream: &Stream) -> Result<Seq> {
        let board = self.hub.board.clone();
        let mut first_snapshot = Seq::ZERO;
        loop {
            let error = match self.take_over(stream, first_snapshot) {
                Ok((journal, history)) => match self.serve(journal, history, true) {
                    Err(error) if error.is_lost_lease() && board.check_open().is_ok() => error,
                    end => return end,
                },
                Err(_) if board.check_open().is_err() => {
                    return Ok(board.status.lock().stats.applied);
                }
                // The program is still in `open`, and can act on the error.
                Err(error) if board.status.lock().role.is_none() => return Err(error),
                Err(error @ (Error::Differs { last: seq, .. } | Error::Panicked { seq, .. })) => {
                    first_snapshot = seq;
                    board.status.lock().stats.differences += 1;
                    error
                }
                Err(error) if error.is_lost_lease() => error,
                Err(error) => return Err(error),
            };
            log!(WARN, cause = error; "the machine follows its NATS stream again");
            board.events.lock().is_current = false;
            board.set_store(None);
            board.set_role(crate::journal::stats::Role::Mirror);
        }
    }

    #[cfg(feature = "jetstream")]
    fn take_over(
        &mut self,
        stream: &Stream,
        first_snapshot: Seq,
    ) -> Result<(Builder<CallOf<M>>, History)> {
        let (mirror, followed) = super::standby::follow(
            &self.hub,
            &self.folder,
            stream,
            &self.settings,
            first_snapshot,
        )?;
        let mut journal = mirror.open_journal(&journal_schema(M::SCHEMA), Postcard)?;
        let history = self.recover(&mut journal, followed)?;
        Ok((journal, history))
    }

    /// Brings the state to the end of the journal, unless a standby has done that. Saves what the start needs.
    fn recover(
        &mut self,
        journal: &mut Builder<CallOf<M>>,
        followed: Option<History>,
    ) -> Result<History> {
        if !journal.stored_schema().name.starts_with(MACHINE_PREFIX) {
            return Err(Error::BareJournal);
        }
        let (folder, last) = (self.folder.clone(), journal.last());
        self.settings.repairs.check(last)?;
        if last == Seq::ZERO && folder.snapshots()?.is_empty() {
            journal.save(last, self.first_snapshot()?)?;
        }
        self.first = None;

        let mut history = match followed.filter(|it| it.tracker.point.seq == last) {
            Some(history) => history,
            None => {
                let mut history = History::load(
                    &folder,
                    Source::Files(folder.clone()),
                    last,
                    Some(self.settings.limits),
                )?;
                self.hub.recover(&mut history, &self.settings)?;
                history
            }
        };

        // The next replay begins behind an earlier version, and behind a repair.
        if folder.snapshots()?.pop() < Some(last) {
            if let Some(bytes) = history.boundary.take() {
                journal.save(last, &bytes)?;
            } else if history.tracker.is_repaired {
                let draft = self
                    .hub
                    .read(true, |machine| Draft::new(M::SCHEMA, &history.tracker, machine))??;
                journal.save(last, &draft.read_back::<M>()?)?;
            }
        }
        history.tracker.repairs = Repairs::default();
        Ok(history)
    }

    fn first_snapshot(&mut self) -> Result<&[u8]> {
        if let Some(First::Function(make)) =
            self.first.take_if(|it| matches!(it, First::Function(_)))
        {
            let tracker = Tracker::new(Point::first(self.folder.now()), None);
            let draft = Draft::new(M::SCHEMA, &tracker, &make())?;
            self.first = Some(First::Snapshot(draft.read_back::<M>()?));
        }
        match &self.first {
            Some(First::Snapshot(bytes)) => Ok(bytes),
            _ => Err(Error::of_program("the directory has lost its first state")),
        }
    }

    /// Runs a writer until it ends. Returns its last number.
    fn serve(
        &mut self,
        journal: Builder<CallOf<M>>,
        history: History,
        has_stream: bool,
    ) -> Result<Seq> {
        let (hub, last) = (self.hub.clone(), journal.last());
        let settings = self.settings.within(journal.stream_bytes_max()?);
        let engine = Engine::builder().start_after(last).build().map_err(Error::of_program)?;
        let channel = engine.options().name("calls").capacity(settings.capacity).channel();
        let (calls, input) = channel.map_err(Error::of_program)?;
        let journal = journal.segment_bytes(settings.segment_bytes() as u32);
        let (journal, _kept) = match &mut self.inputs {
            Some(make) => Inputs::collect(journal.input(input, |call| call), &engine, make)
                .map_err(Error::of_program)?,
            // One lane has one order anyway.
            None => (journal.input(input.unordered(), |call| call), Box::new(()) as _),
        };

        let History { tracker, unsaved, snapshot_bytes, .. } = history;
        hub.board.status.lock().snapshot_bytes = snapshot_bytes;
        let tracker = Arc::new(Mutex::new(tracker));
        let live = Live::new(
            hub.clone(),
            tracker.clone(),
            self.folder.clone(),
            settings.clone(),
            unsaved,
            has_stream,
        )?;
        let is_overdue = live.next_timer().is_some_and(|deadline| deadline <= self.folder.now());
        let saved = self.folder.snapshots()?.pop().unwrap_or_default();
        let journal = Arc::new(journal.start_with(&engine, Some(Box::new(live)))?);
        hub.board.status.lock().writer = Some(journal.running.writer.id());
        hub.board.set_store(Some(journal.clone()));

        // No reader may see what should have expired. The writer records a tick for that.
        if is_overdue {
            block_on(
                hub.board
                    .status
                    .until(|it| (it.applied.seq > last || it.writer_end.is_some()).then_some(())),
            );
        }
        let calls = Arc::new(calls.into_shared());
        hub.open_gate(calls.clone());

        let mut term = Term { hub, journal, tracker, settings, saved };
        let end = keep_saving(&mut term).and_then(|()| term.save_live());
        if let Some(upstream) = &term.journal.running.upstream {
            upstream.release();
        }
        let closed = term.journal.close();
        end.and_then(|_| Ok(closed?))
    }
}

/// Makes the snapshots that are asked for, until the writer has ended.
fn keep_saving<M: StateMachine>(term: &mut Term<M>) -> Result {
    let board = term.hub.board.clone();
    let mut pause = Duration::MAX;
    loop {
        let has_work =
            board.status.until(|it| (it.writer_end.is_some() || it.wanted.is_some()).then_some(()));
        block_on_timeout(pause, has_work);

        let mut status = board.status.lock();
        let point = status.wanted.take().unwrap_or(status.applied);
        if let Some(end) = status.writer_end.take() {
            return end;
        }
        status.attempts += 1;
        drop(status);

        let saved = term.save_at(point);
        pause = if saved.is_ok() { Duration::MAX } else { RETRY_PAUSE };
        board.status.change(|status| status.attempted = Some((status.attempts, saved)));
    }
}
