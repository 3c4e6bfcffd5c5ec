//! The handle of a running machine.

use std::sync::Arc;
use std::{fmt, process, thread};

use super::call::Call;
use super::error::{CallError, Error, Refusal, Result};
use super::events::Events;
use super::hub::Hub;
use super::machine::StateMachine;
use super::pending::{Pending, pair};
use super::stats::Stats;
use super::step::CallOf;
use crate::Seq;
use crate::journal::stats::Role;
use crate::sync::{block_on, cooperative};

/// A [state machine](StateMachine) that survives crashes. [The manual](super) has an example.
///
/// The handle is cheap to clone, and its futures run on any runtime. Dropping the last one closes the machine, and
/// blocks as [`close`](Self::close) does; only `close` returns the error.
///
/// # Deadlocks
///
/// The machine's own methods and the function of a read must not call a handle.
pub struct Durable<M: StateMachine>(Arc<Owner<M>>);

struct Owner<M: StateMachine> {
    hub: Arc<Hub<M>>,
    /// The process of the machine's threads.
    process: u32,
}

impl<M: StateMachine> Durable<M> {
    pub(super) fn new(hub: Arc<Hub<M>>) -> Self {
        Self(Arc::new(Owner { hub, process: process::id() }))
    }

    /// Records an input, applies it, and returns its output.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the input is on the disk, and applied.
    ///
    /// # Errors
    ///
    /// [`Refused`](CallError::Refused) if the input was not recorded, and [`Unknown`](CallError::Unknown) if it may be.
    /// Only a [call with a key](Self::call_once) can be repeated safely after that.
    pub fn call(&self, input: M::Input) -> Result<M::Output, CallError> {
        self.submit(input)?.wait()
    }

    /// Records an input, applies it, and returns its output, in a task.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the input may be applied or not.
    ///
    /// # Errors
    ///
    /// Those of [`call`](Self::call).
    pub async fn call_async(&self, input: M::Input) -> Result<M::Output, CallError> {
        self.submit_async(input).await?.await
    }

    /// Applies an input once, however often it is called with this key, and returns the output of the first call.
    ///
    /// A key has 1 to 255 bytes, and is [kept](super::Builder::keep_keys) for 24 hours, or until a million later keys
    /// have come. A repeat is not recorded.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the input is on the disk, and applied.
    ///
    /// # Errors
    ///
    /// [`KeyReused`](CallError::KeyReused) if the key came with another input. The order within a `Vec`, a
    /// `VecDeque` or a slice counts, and that within other collections does not. Each other [`CallError`].
    pub fn call_once(&self, key: impl AsRef<str>, input: M::Input) -> Result<M::Output, CallError> {
        self.submit_once(key, input)?.wait()
    }

    /// Applies an input [once for its key](Self::call_once), and returns the output of the first call, in a task.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the input may be applied or not. Repeat the call with the same key.
    ///
    /// # Errors
    ///
    /// Those of [`call_once`](Self::call_once).
    pub async fn call_once_async(
        &self,
        key: impl AsRef<str>,
        input: M::Input,
    ) -> Result<M::Output, CallError> {
        self.submit_once_async(key, input).await?.await
    }

    /// Begins a call, and returns its pending answer. Calls are applied in the order in which their submits return.
    ///
    /// Calls that are submitted together share a sync of the disk.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the [queue](super::Builder::capacity) of calls is full.
    ///
    /// # Errors
    ///
    /// [`Refused`](CallError::Refused) if the machine has stopped, or is a standby.
    pub fn submit(&self, input: M::Input) -> Result<Pending<M::Output>, CallError> {
        block_on(self.submit_async(input))
    }

    /// [Begins a call](Self::submit), and returns its pending answer. The task waits while the queue is full.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has submitted nothing.
    ///
    /// # Errors
    ///
    /// Those of [`submit`](Self::submit).
    pub async fn submit_async(&self, input: M::Input) -> Result<Pending<M::Output>, CallError> {
        let (caller, pending) = pair();
        self.send(Call::new(None, input, caller)).await.map(|()| pending)
    }

    /// [Begins](Self::submit) a [call with a key](Self::call_once), and returns its pending answer.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the queue of calls is full.
    ///
    /// # Errors
    ///
    /// Those of [`submit`](Self::submit).
    pub fn submit_once(
        &self,
        key: impl AsRef<str>,
        input: M::Input,
    ) -> Result<Pending<M::Output>, CallError> {
        block_on(self.submit_once_async(key, input))
    }

    /// [Begins](Self::submit) a [call with a key](Self::call_once). The task waits while the queue is full.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has submitted nothing.
    ///
    /// # Errors
    ///
    /// Those of [`submit`](Self::submit).
    pub async fn submit_once_async(
        &self,
        key: impl AsRef<str>,
        input: M::Input,
    ) -> Result<Pending<M::Output>, CallError> {
        let (caller, pending) = pair();
        let call = Call::new(Some(key.as_ref()), input, caller);
        self.send(call).await.map(|()| pending)
    }

    async fn send(&self, call: CallOf<M>) -> Result<(), CallError> {
        let hub = &self.0.hub;
        if let Ok(calls) = hub.calls()
            && calls.send_async(call).await.is_ok()
        {
            return Ok(());
        }
        Err(if let Err(Error::Standby) = hub.calls() { Refusal::Standby } else { Refusal::Closed }
            .into())
    }

    /// Runs a function on the state. It sees each call that has returned in any process, and only stored ones.
    ///
    /// Reads run beside each other. No call is applied while one runs, so keep it short.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the machine applies records, which it interrupts after each 200 µs. A writer whose
    /// lease has run out may have a successor. Then a read waits as a call does, until the NATS servers answer, or the
    /// writer gives up.
    ///
    /// # Errors
    ///
    /// [`Standby`](Error::Standby), [`Closed`](Error::Closed), or the error that has ended the machine.
    pub fn read<R>(&self, query: impl FnOnce(&M) -> R) -> Result<R> {
        self.0.hub.read(query)
    }

    /// [Reads](Self::read) the state in a task. The task yields where that call would block.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not run the function.
    ///
    /// # Errors
    ///
    /// Those of [`read`](Self::read).
    pub async fn read_async<R>(&self, query: impl FnOnce(&M) -> R) -> Result<R> {
        cooperative(self.0.hub.read_async(query)).await
    }

    /// Runs a function on the state that this process has, also on a standby or after the close. It may lack calls.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the machine applies records.
    ///
    /// # Errors
    ///
    /// The panic that has ended the machine. [`Standby`](Error::Standby) while a standby has no state: before the first
    /// writer, after a difference, and while it follows an earlier version.
    pub fn read_stale<R>(&self, query: impl FnOnce(&M) -> R) -> Result<R> {
        self.0.hub.read_stale(query)
    }

    /// [Reads a state that may be stale](Self::read_stale), in a task.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not run the function.
    ///
    /// # Errors
    ///
    /// Those of [`read_stale`](Self::read_stale).
    pub async fn read_stale_async<R>(&self, query: impl FnOnce(&M) -> R) -> Result<R> {
        cooperative(self.0.hub.read_stale_async(query)).await
    }

    /// Returns a consumer of the events after a number: first the kept ones, and then each new one.
    ///
    /// Pass the number of the last event that the consumer has handled, or 0.
    pub fn events_after(&self, number: u64) -> Events<M::Event> {
        Events::new(self.0.hub.board.clone(), number)
    }

    /// Returns the machine's counts, and those of its journal.
    pub fn stats(&self) -> Stats {
        self.0.hub.board.stats()
    }

    /// Returns whether this process takes calls. Without a NATS stream, it is always the [`Writer`](Role::Writer).
    ///
    /// A [`Standby`](Role::Standby) takes over when the writer ends. A [`Mirror`](Role::Mirror) does not: it is
    /// catching up after a lost lease, or its replay has differed.
    pub fn role(&self) -> Role {
        self.0.hub.board.status.lock().role.unwrap_or_default()
    }

    /// Waits until this process has a role.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the process has the role, or the machine has ended.
    ///
    /// # Errors
    ///
    /// [`Closed`](Error::Closed), or the error that has ended the machine.
    pub fn wait_for_role(&self, role: Role) -> Result {
        block_on(self.wait_for_role_async(role))
    }

    /// Waits in a task until this process has a role.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future only ends the wait.
    ///
    /// # Errors
    ///
    /// Those of [`wait_for_role`](Self::wait_for_role).
    pub async fn wait_for_role_async(&self, role: Role) -> Result {
        self.find_role(|it| it == role).await.map(drop)
    }

    /// Waits in a task until this process has another role than `seen`. Returns the new one.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future only ends the wait.
    ///
    /// # Errors
    ///
    /// Those of [`wait_for_role`](Self::wait_for_role).
    pub async fn role_changed(&self, seen: Role) -> Result<Role> {
        self.find_role(|it| it != seen).await
    }

    async fn find_role(&self, is_wanted: impl Fn(Role) -> bool) -> Result<Role> {
        let status = &self.0.hub.board.status;
        status
            .until(|it| it.failure().or_else(|| it.role.filter(|role| is_wanted(*role)).map(Ok)))
            .await
    }

    /// Saves a snapshot with each call that has returned, and prunes. Returns the number of the snapshot.
    ///
    /// The machine does that by itself. The call is for a program that wants one now, as before a backup.
    ///
    /// A new version of the machine, or of the stored format, saves none before its first record. So the old one can
    /// still start.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the snapshot is synced. Calls go on meanwhile, except during a
    /// [reload](super#snapshots-and-history).
    ///
    /// # Errors
    ///
    /// [`Snapshot`](Error::Snapshot) or an error of the disk, and those of [`read`](Self::read).
    pub fn save(&self) -> Result<Seq> {
        let status = &self.0.hub.board.status;
        let attempt = status.change(|it| {
            it.is_save_wanted = it.role == Some(Role::Writer);
            it.attempts + 1
        });
        block_on(status.until(|it| match &it.attempted {
            Some((ended, result)) if *ended >= attempt => Some(result.clone()),
            _ if it.role != Some(Role::Writer) => it.failure().or(Some(Err(Error::Standby))),
            _ => it.failure(),
        }))
    }

    /// Waits in a task until the machine has failed or closed. Returns the number of the last record.
    ///
    /// The future is no handle, so it does not keep the machine open.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future only ends the wait.
    ///
    /// # Errors
    ///
    /// The error that has ended the machine.
    pub fn ended(&self) -> impl Future<Output = Result<Seq>> + Send + use<M> {
        self.0.hub.board.clone().ended()
    }

    /// Applies and answers the submitted calls, saves a snapshot, and releases the directory. Returns the last number.
    ///
    /// With a NATS stream, it saves no snapshot, and gives up one that has begun: a standby takes over at once. The
    /// machine closes for all handles. The call can be repeated.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the snapshot is synced, or the lease is released.
    ///
    /// # Errors
    ///
    /// The error that has ended the machine, also long before the call. [`Snapshot`](Error::Snapshot) or an error of
    /// the disk, after which the next start replays. A refusal of a further input that no sender has learnt of.
    pub fn close(&self) -> Result<Seq> {
        block_on(self.close_async())
    }

    /// [Closes](Self::close) the machine from a task. Returns the number of the last record.
    ///
    /// # Cancel safety
    ///
    /// The close begins with the call. Dropping the future does not stop it.
    ///
    /// # Errors
    ///
    /// Those of [`close`](Self::close).
    pub fn close_async(&self) -> impl Future<Output = Result<Seq>> + Send + use<M> {
        self.0.hub.board.request_close();
        self.ended()
    }
}

impl<M: StateMachine> Drop for Owner<M> {
    fn drop(&mut self) {
        // The child of a fork has no threads.
        if process::id() != self.process {
            return;
        }
        let board = &self.hub.board;
        board.request_close();
        // A waker can own the handle. The machine's threads must not wait for themselves.
        let status = board.status.lock();
        let is_own_thread =
            [status.keeper, status.writer, status.renewer].contains(&Some(thread::current().id()));
        drop(status);
        if !is_own_thread {
            block_on(board.clone().ended()).ok();
        }
    }
}

impl<M: StateMachine> Clone for Durable<M> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<M: StateMachine> fmt::Debug for Durable<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Durable")
            .field("schema", &M::SCHEMA)
            .field("role", &self.role())
            .finish_non_exhaustive()
    }
}
