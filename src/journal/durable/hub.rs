//! What the handles and the two threads share of one machine.

use std::sync::Arc;
use std::thread;
use std::time::Instant;

use parking_lot::RwLock;

use super::board::Board;
use super::deep::Deep;
use super::error::{Error, Result};
use super::history::History;
use super::machine::StateMachine;
use super::recovery::first_state;
use super::settings::Settings;
use super::state_lock::StateLock;
use super::step::{CallOf, Stepper};
use super::watched::Watched;
use crate::SharedSender;
use crate::engine::now;
use crate::journal::stats::Role;
use crate::sync::block_on;

pub(super) type Calls<M> = Arc<SharedSender<CallOf<M>>>;

pub(super) struct Hub<M: StateMachine> {
    pub(super) board: Arc<Board>,
    /// None before a recovery, after a panic, and while a standby cannot agree.
    state: StateLock<Option<Deep<M>>>,
    /// The writer's input, or why calls and reads fail.
    gate: RwLock<Result<Calls<M>>>,
    /// With a stream: until when no successor can have changed the state. A change of the gate wakes its waiters, too.
    lease_end: Option<Watched<Instant>>,
}

impl<M: StateMachine> Hub<M> {
    pub(super) fn new(has_stream: bool) -> Self {
        Self {
            board: Arc::new(Board::new()),
            state: StateLock::new(None),
            gate: RwLock::new(Err(Error::Standby)),
            lease_end: has_stream.then(|| Watched::new(now())),
        }
    }

    pub(super) fn calls(&self) -> Result<Calls<M>> {
        self.gate.read().clone()
    }

    pub(super) fn set_gate(&self, gate: Result<Calls<M>>) {
        let before = std::mem::replace(&mut *self.gate.write(), gate);
        drop(before);
    }

    /// Has the reads that wait for the lease check the gate. The caller holds no lock, since this wakes tasks.
    pub(super) fn wake_readers(&self) {
        if let Some(lease_end) = &self.lease_end {
            lease_end.change(|_| {});
        }
    }

    pub(super) fn renew_lease(&self, end: Instant) {
        let Some(lease_end) = &self.lease_end else { return };
        self.board.status.lock().renewer = Some(thread::current().id());
        lease_end.change(|lease_end| *lease_end = end);
    }

    /// Makes this process the writer, unless that has ended meanwhile.
    pub(super) fn open_gate(&self, calls: Calls<M>) {
        self.board.status.change(|status| {
            if status.writer_end.is_none() {
                self.set_gate(Ok(calls));
                status.role = Some(Role::Writer);
            }
        });
    }

    /// Replaces the state with that at the end of a history, for a writer that starts there.
    pub(super) fn recover(&self, history: &mut History, settings: &Settings) -> Result {
        history.tracker.repairs = settings.repairs.clone();
        self.set_state(None);
        self.set_state(Some(first_state(history)?));

        let mut stepper = Stepper::new();
        let apply = |tracker: &mut _, entry| {
            self.change(|machine| stepper.step(machine, tracker, entry).map(drop))
        };
        history.replay(M::SCHEMA, apply).map(drop)
    }

    fn set_state(&self, state: Option<Deep<M>>) {
        let before = self.state.write(|slot| std::mem::replace(slot, state));
        drop(before);
    }

    /// Changes the state. After an error, no reader gets it any more.
    pub(super) fn change<R>(&self, change: impl FnOnce(&mut M) -> Result<R>) -> Result<R> {
        let mut spoilt = None;
        let result = self.state.write(|slot| {
            let result = change(slot.as_deref_mut().ok_or(Error::Closed)?);
            if let Err(error) = &result {
                spoilt = slot.take();
                let mut gate = self.gate.write();
                if gate.is_ok() {
                    *gate = Err(error.clone());
                }
            }
            result
        });
        drop(spoilt);
        result
    }

    pub(super) fn read<R>(&self, query: impl FnOnce(&M) -> R) -> Result<R> {
        if let Some(lease_end) = &self.lease_end {
            let checked = self.check_lease(*lease_end.lock());
            checked.unwrap_or_else(|| block_on(lease_end.until(|end| self.check_lease(*end))))?;
        }
        self.admit(&self.state.read(), false).map(query)
    }

    pub(super) async fn read_async<R>(&self, query: impl FnOnce(&M) -> R) -> Result<R> {
        if let Some(lease_end) = &self.lease_end {
            lease_end.until(|end| self.check_lease(*end)).await?;
        }
        self.admit(&*self.state.read_async().await, false).map(query)
    }

    pub(super) fn read_stale<R>(&self, query: impl FnOnce(&M) -> R) -> Result<R> {
        self.admit(&self.state.read(), true).map(query)
    }

    pub(super) async fn read_stale_async<R>(&self, query: impl FnOnce(&M) -> R) -> Result<R> {
        self.admit(&*self.state.read_async().await, true).map(query)
    }

    /// Returns none while a read has to wait for the lease.
    ///
    /// Within the lease, the state has each call that any process has answered. It still has them when the read gets
    /// its lock, however late that is.
    fn check_lease(&self, end: Instant) -> Option<Result> {
        match &*self.gate.read() {
            Ok(_) => (now() < end).then_some(Ok(())),
            Err(error) => Some(Err(error.clone())),
        }
    }

    fn admit<'a>(&self, state: &'a Option<Deep<M>>, may_be_stale: bool) -> Result<&'a M> {
        match (state, &*self.gate.read()) {
            (Some(state), gate) if may_be_stale || gate.is_ok() => Ok(state),
            (_, gate) => Err(gate.as_ref().err().cloned().unwrap_or(Error::Closed)),
        }
    }
}
