//! `Publication`: the result of publishing, by which the sequence number can be waited for.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use crate::engine::board::{Mark, MarkKind};
use crate::engine::clock::{Seq, Withdrawal};
use crate::engine::driver::Shard;
use crate::engine::error::{PublicationError, WaitTimeoutError};
use crate::engine::event::Ticket;
use crate::sync::{Arc, ThreadBudget};

/// A published state, or several with one number, which may have no number yet.
///
/// A thread can wait for the number with [`stamp`](Self::stamp). A task can `.await` the publication.
///
/// # Cancel safety
///
/// Dropping the publication only ends the wait: the state stays published.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # smol::block_on(async {
/// let engine = mainspring::Engine::new();
/// let mut publisher = engine.slot().publisher();
/// let mut published = publisher.publish("a state")?;
/// let seq = published.stamp()?; // or
/// assert_eq!(published.await?, seq);
/// # Ok(()) })}
/// ```
pub struct Publication {
    state: PublicationState,
    /// For a number that was known at once; a ticket has its own.
    budget: ThreadBudget,
}

enum PublicationState {
    Assigned(Seq),
    Pending(Ticket),
}

impl Publication {
    pub(super) fn assigned(seq: Seq) -> Self {
        Self { state: PublicationState::Assigned(seq), budget: ThreadBudget::default() }
    }

    /// Of a state that has met the end of its engine.
    pub(super) fn refused(shard: &Arc<Shard>) -> Self {
        let mark = Mark::new(None, MarkKind::Plain);
        mark.withdraw(Withdrawal::Refused);
        Self::pending(Ticket::new(shard.clone(), mark))
    }

    pub(super) fn pending(ticket: Ticket) -> Self {
        Self { state: PublicationState::Pending(ticket), budget: ThreadBudget::default() }
    }

    /// Returns the number, if there is one. Runs no pass.
    pub fn seq(&self) -> Option<Seq> {
        match &self.state {
            PublicationState::Assigned(seq) => Some(*seq),
            PublicationState::Pending(ticket) => ticket.seq(),
        }
    }

    /// Waits for the number.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the number is known, and runs passes as the [`Drive`](crate::Drive) allows. In a task,
    /// `.await` the publication.
    ///
    /// # Errors
    ///
    /// If there will be no number: see [`PublicationError`].
    pub fn stamp(&mut self) -> Result<Seq, PublicationError> {
        match &mut self.state {
            PublicationState::Assigned(seq) => Ok(*seq),
            PublicationState::Pending(ticket) => {
                ticket.wait().map_err(|_| publication_error(ticket))
            }
        }
    }

    /// Waits for the number, for `timeout` at most.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the number is known, and runs passes as the [`Drive`](crate::Drive) allows.
    ///
    /// # Errors
    ///
    /// [`Timeout`](PublicationError::Timeout) if the time is up; otherwise if there will be no number: see
    /// [`PublicationError`].
    pub fn stamp_timeout(&mut self, timeout: Duration) -> Result<Seq, PublicationError> {
        match &mut self.state {
            PublicationState::Assigned(seq) => Ok(*seq),
            PublicationState::Pending(ticket) => {
                ticket.wait_timeout(timeout).map_err(|error| match error {
                    WaitTimeoutError::Timeout => PublicationError::Timeout,
                    WaitTimeoutError::Closed => publication_error(ticket),
                })
            }
        }
    }
}

/// Why a mark never gets a number.
fn publication_error(ticket: &Ticket) -> PublicationError {
    match ticket.withdrawal() {
        Some(Withdrawal::Conflated) => PublicationError::Conflated,
        // `publish_all` returns an error for a fenced batch, and no publication.
        Some(Withdrawal::Fenced | Withdrawal::Refused) | None => PublicationError::Closed,
    }
}

impl Future for Publication {
    type Output = Result<Seq, PublicationError>;

    /// Ready once the number is known. It can be polled again after that, with the same result.
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { state, budget } = self.get_mut();
        match state {
            PublicationState::Assigned(seq) => budget.confirm(Poll::Ready(Ok(*seq)), cx),
            PublicationState::Pending(ticket) => Pin::new(&mut *ticket)
                .poll(cx)
                .map(|seq| seq.map_err(|_| publication_error(ticket))),
        }
    }
}

impl fmt::Debug for Publication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Publication").field("seq", &self.seq()).finish_non_exhaustive()
    }
}
