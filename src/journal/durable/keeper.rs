//! The machine's own thread. It recovers, starts the writer, makes the snapshots, and closes. With a stream, it follows
//! before each such term.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::board::Store;
use super::call_codec::CallCodec;
use super::deep::Deep;
use super::error::{Error, Result};
use super::history::{History, Source};
use super::hub::Hub;
use super::inputs::{Inputs, MakeInputs};
use super::live::Live;
use super::machine::StateMachine;
use super::recovery::check_schemas;
use super::saving::Term;
use super::schedule::Schedule;
use super::settings::{Repairs, Settings};
use super::snapshot::{Front, Origin, assemble};
use super::state::{encode, reload_bytes_max, reload_once, reload_up_to};
use super::step::CallOf;
use super::tracker::{Point, Tracker};
use super::turnstile::Turnstile;
use crate::base::log;
use crate::codec::error::panic_message;
use crate::engine::now;
use crate::journal::builder::Builder;
use crate::journal::entry::MachineFormat;
use crate::journal::error::Error as JournalError;
use crate::journal::files::Folder;
use crate::journal::handle::Journal;
use crate::journal::stats::Stats;
#[cfg(feature = "jetstream")]
use crate::journal::stream::Stream;
use crate::sync::{block_on, block_on_timeout};
use crate::{Engine, Seq};

/// A failed snapshot is tried again after this time at the earliest.
const RETRY_PAUSE: Duration = Duration::from_secs(10);
/// An attempt can pause the calls, and replays ever more. So the pause is also so many times as long as the attempt.
const RETRY_FACTOR: u32 = 4;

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
        hub.wake_readers();
        hub.board.end(end);
    }

    fn run_terms(&mut self) -> Result<Seq> {
        check_schemas::<M>(&mut Vec::new())?;
        #[cfg(feature = "jetstream")]
        if let Some(stream) = self.stream.take() {
            return self.run_terms_of(&stream);
        }
        let mut journal = self.folder.clone().open(&schema::<M>(), codec::<M>())?;
        let history = self.recover(&mut journal, None)?;
        self.serve(journal, history)
    }

    #[cfg(feature = "jetstream")]
    fn run_terms_of(&mut self, stream: &Stream) -> Result<Seq> {
        let board = self.hub.board.clone();
        let mut first_snapshot = Seq::ZERO;
        loop {
            let error = match self.take_over(stream, first_snapshot) {
                Ok((journal, history)) => match self.serve(journal, history) {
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
        let mut journal = mirror.open_journal(&schema::<M>(), codec::<M>())?;
        let history = self.recover(&mut journal, followed)?;
        Ok((journal, history))
    }

    /// Brings the state to the end of the journal, unless a standby has done that.
    fn recover(
        &mut self,
        journal: &mut Builder<CallOf<M>>,
        followed: Option<History>,
    ) -> Result<History> {
        if MachineFormat::split(&journal.stored_schema().name).is_none() {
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

        // A restart loads the newest snapshot, while a standby has followed past it.
        let tracker = &mut history.tracker;
        tracker.repairs = Repairs::default();
        let newest = folder.snapshots()?.pop().unwrap_or_default();
        let Front { version, origin } = Front::of(&folder, newest)?;
        self.hub.change(|state| {
            if version == Some(tracker.version) {
                tracker.has_differed |= origin.has_differed;
                reload_up_to(state, tracker, if newest == last { origin.reloads } else { 0 })?;
            }
            // A writer of the first format has reloaded at none of its snapshots.
            if journal.stored_schema().name == MachineFormat::First.schema(M::SCHEMA) {
                reload_once(state, tracker, reload_bytes_max::<M>(tracker));
            }
            Ok(())
        })?;
        Ok(history)
    }

    fn first_snapshot(&mut self) -> Result<&[u8]> {
        if let Some(First::Function(make)) =
            self.first.take_if(|it| matches!(it, First::Function(_)))
        {
            let tracker = Tracker::new(Point::first(self.folder.now()), None);
            let state = encode(&*Deep::new(make()), Seq::ZERO)?.bytes;
            self.first =
                Some(First::Snapshot(assemble(M::SCHEMA, &tracker, Origin::default(), state)));
        }
        match &self.first {
            Some(First::Snapshot(bytes)) => Ok(bytes),
            _ => Err(lost_first_state()),
        }
    }

    /// Runs a writer until it ends. Returns its last number.
    fn serve(&mut self, journal: Builder<CallOf<M>>, history: History) -> Result<Seq> {
        let upstream = journal.upstream();
        let settings =
            self.settings.within(upstream.as_ref().map_or(Ok(None), |it| it.bytes_max())?);
        if let Some(upstream) = upstream {
            // The stream must not keep the hub, which owns the journal.
            let hub = Arc::downgrade(&self.hub);
            upstream.on_renewal(Box::new(move |end| {
                if let Some(hub) = hub.upgrade() {
                    hub.renew_lease(end);
                }
            }));
        }

        let engine =
            Engine::builder().start_after(journal.last()).build().map_err(Error::of_program)?;
        let channel = engine.options().name("calls").capacity(settings.capacity).channel();
        let (calls, input) = channel.map_err(Error::of_program)?;
        let journal = journal.segment_bytes(settings.segment_bytes() as u32);
        let (journal, _kept) = match &mut self.inputs {
            Some(make) => Inputs::collect(journal.input(input, |call| call), &engine, make)
                .map_err(Error::of_program)?,
            // One lane has one order anyway.
            None => (journal.input(input.unordered(), |call| call), Box::new(()) as _),
        };

        let (is_repaired, loaded, loading) =
            (history.tracker.is_repaired, history.start.seq, history.loading);
        let mut term = self.start_term(journal, &engine, history, settings)?;
        let calls = Arc::new(calls.into_shared());
        // A standby that has followed past a snapshot has seen that the writers save.
        let is_overdue =
            term.saved == loaded && self.hub.board.status.lock().schedule.is_overdue(loading);
        let end = prepare(&mut term, is_repaired, is_overdue).and_then(|()| {
            term.hub.open_gate(calls.clone());
            // The purge of a stream takes a while, so no call waits for it.
            if term.has_stream() {
                term.prune();
            }
            keep_saving(&mut term)?;
            if term.has_stream() { Ok(()) } else { term.save_live(false).map(drop) }
        });

        // A sync that has found the disk full cannot be repeated. The next start needs the space.
        if let Err(Error::Journal(JournalError::Full { .. })) = &end
            && term.journal.failure().is_some()
        {
            term.folder().free_space();
        }
        let closed = term.journal.close();
        end.and_then(|()| Ok(closed?))
    }

    /// Starts the writer, and waits until it has fired the overdue timers.
    fn start_term(
        &self,
        journal: Builder<CallOf<M>>,
        engine: &Engine,
        history: History,
        settings: Settings,
    ) -> Result<Term<M>> {
        let (hub, last) = (self.hub.clone(), journal.last());
        let newest = self.folder.snapshot_sizes()?.pop().ok_or_else(lost_first_state)?;
        let unsaved = history.replayed_after(newest.seq);
        hub.board.status.lock().schedule =
            Schedule::new(settings.clone(), unsaved, history.start.time, newest.bytes);
        let inherited =
            if journal.stored_schema().name == schema::<M>() { Seq::ZERO } else { last };

        let turnstile = Arc::new(Turnstile::new(history.tracker));
        let has_stream = journal.upstream().is_some();
        let live = Live::new(
            hub.clone(),
            turnstile.clone(),
            self.folder.clone(),
            settings.limits,
            has_stream,
        )?;
        let is_overdue = live.next_timer().is_some_and(|deadline| deadline <= self.folder.now());
        let journal = Arc::new(journal.start_with(engine, Some(Box::new(live)))?);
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
        Ok(Term {
            hub,
            journal,
            turnstile,
            settings,
            saved: newest.seq,
            inherited,
            pruned: Seq::ZERO,
        })
    }
}

fn schema<M: StateMachine>() -> String {
    MachineFormat::NEWEST.schema(M::SCHEMA)
}

fn codec<M: StateMachine>() -> CallCodec {
    CallCodec::new::<M::Input>(MachineFormat::NEWEST)
}

fn lost_first_state() -> Error {
    Error::of_program("the directory has lost its first state")
}

/// Saves and prunes what a start has to, before it takes calls.
fn prepare<M: StateMachine>(term: &mut Term<M>, is_repaired: bool, is_overdue: bool) -> Result {
    if !term.has_stream() {
        term.prune();
    }
    if is_repaired {
        // The next replay has to begin after the repair, whichever version has written that record.
        term.inherited = Seq::ZERO;
        match term.save_live(true) {
            // The writer has ended, and tells why.
            Ok(_) | Err(Error::Closed) => {}
            Err(error) => return Err(error),
        }
    } else if is_overdue {
        // The schedule keeps a failure, and refuses the calls if the state is at fault.
        term.save_live(false).ok();
    }
    Ok(())
}

/// Makes the snapshots that are due or asked for, until the writer has ended.
fn keep_saving<M: StateMachine>(term: &mut Term<M>) -> Result {
    let board = term.hub.board.clone();
    let mut retry_pause = RETRY_PAUSE;
    loop {
        let has_failed = board.status.lock().schedule.has_failed();
        let has_work = board.status.until(|it| {
            let is_due =
                !it.is_closing && (it.is_save_wanted || it.schedule.is_due(it.applied.time));
            (is_due || it.writer_end.is_some()).then_some(())
        });
        let is_retry =
            block_on_timeout(if has_failed { retry_pause } else { Duration::MAX }, has_work)
                .is_none();

        let mut status = board.status.lock();
        if let Some(end) = status.writer_end.take() {
            return end;
        }
        if is_retry && !status.schedule.can_retry() {
            continue;
        }
        status.is_save_wanted = false;
        status.attempts += 1;
        drop(status);

        let began = now();
        let saved = term.save();
        retry_pause = RETRY_PAUSE.max((now() - began) * RETRY_FACTOR);
        board.status.change(|status| status.attempted = Some((status.attempts, saved)));
    }
}
