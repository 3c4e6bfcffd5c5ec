//! What the handles and the two threads share of one machine.

use std::sync::Arc;

use parking_lot::RwLock;

use super::board::Board;
use super::error::{Error, Result};
use super::history::History;
use super::machine::{Context, StateMachine};
use super::recovery::first_state;
use super::settings::Settings;
use super::state_lock::StateLock;
use super::step::{CallOf, step};
use crate::SharedSender;
use crate::journal::stats::Role;
use crate::sync::drop_catching;

pub(super) type Calls<M> = Arc<SharedSender<CallOf<M>>>;

pub(super) struct Hub<M: StateMachine> {
    pub(super) board: Arc<Board>,
    /// None before a recovery, after a panic, and while a standby cannot agree.
    state: StateLock<Option<M>>,
    /// The writer's input, or why calls and reads fail.
    gate: RwLock<Result<Calls<M>>>,
}

impl<M: StateMachine> Hub<M> {
    pub(super) fn new() -> Self {
        Self {
            board: Arc::new(Board::new()),
            state: StateLock::new(None),
            gate: RwLock::new(Err(Error::Standby)),
        }
    }

    pub(super) fn calls(&self) -> Result<Calls<M>> {
        self.gate.read().clone()
    }

    pub(super) fn set_gate(&self, gate: Result<Calls<M>>) {
        let before = std::mem::replace(&mut *self.gate.write(), gate);
        drop(before);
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
        history.is_for_writer = true;
        history.tracker.repairs = settings.repairs.clone();
        self.set_state(None);
        self.set_state(Some(first_state(history)?));

        let mut cx = Context::new();
        let apply = |tracker: &mut _, entry| {
            self.change(|machine| step(machine, tracker, &mut cx, entry).map(drop))
        };
        history.replay(M::SCHEMA, apply).map(drop)
    }

    fn set_state(&self, state: Option<M>) {
        let before = self.state.write(|slot| std::mem::replace(slot, state));
        drop_catching(before, &mut None);
    }

    /// Changes the state. After an error, no reader gets it any more.
    pub(super) fn change<R>(&self, change: impl FnOnce(&mut M) -> Result<R>) -> Result<R> {
        let mut spoilt = None;
        let result = self.state.write(|slot| {
            let result = change(slot.as_mut().ok_or(Error::Closed)?);
            if let Err(error) = &result {
                spoilt = slot.take();
                let mut gate = self.gate.write();
                if gate.is_ok() {
                    *gate = Err(error.clone());
                }
            }
            result
        });
        drop_catching(spoilt, &mut None);
        result
    }

    pub(super) fn read<R>(&self, may_be_stale: bool, query: impl FnOnce(&M) -> R) -> Result<R> {
        self.admit(&self.state.read(), may_be_stale).map(query)
    }

    pub(super) async fn read_async<R>(
        &self,
        may_be_stale: bool,
        query: impl FnOnce(&M) -> R,
    ) -> Result<R> {
        let state = self.state.read_async().await;
        self.admit(&state, may_be_stale).map(query)
    }

    fn admit<'a>(&self, state: &'a Option<M>, may_be_stale: bool) -> Result<&'a M> {
        match (state, &*self.gate.read()) {
            (Some(state), gate) if may_be_stale || gate.is_ok() => Ok(state),
            (_, gate) => Err(gate.as_ref().err().cloned().unwrap_or(Error::Closed)),
        }
    }
}
