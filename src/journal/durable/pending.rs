//! The way of an answer to its caller. A `Reply` would give each answer a sequence number, which no record has.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use parking_lot::Mutex;

use super::error::{CallError, Refusal};
use crate::journal::shared::wake_all;
use crate::sync::{ThreadBudget, block_on, block_on_timeout};

struct Slot<O> {
    answer: Option<Result<O, CallError>>,
    waker: Option<Waker>,
}

/// The answer to a call that was [submitted](super::Durable::submit). A task awaits it, and a thread waits for it.
///
/// Dropping it does not withdraw the call.
#[must_use = "only the answer says whether the call was recorded"]
pub struct Pending<O> {
    slot: Arc<Mutex<Slot<O>>>,
    budget: ThreadBudget,
}

/// The writer's end. A drop answers with an error. An input that is no call, or that was decoded, has no slot.
pub(super) struct Caller<O> {
    slot: Option<Arc<Mutex<Slot<O>>>>,
    may_be_recorded: bool,
}

pub(super) fn pair<O>() -> (Caller<O>, Pending<O>) {
    let slot = Arc::new(Mutex::new(Slot { answer: None, waker: None }));
    let caller = Caller { slot: Some(slot.clone()), may_be_recorded: false };
    (caller, Pending { slot, budget: ThreadBudget::default() })
}

impl<O> Caller<O> {
    pub(super) fn exists(&self) -> bool {
        self.slot.is_some()
    }

    /// Takes the caller of an input whose fate now depends on the open block.
    pub(super) fn take_for_block(&mut self) -> Self {
        Self { slot: self.slot.take(), may_be_recorded: true }
    }

    pub(super) fn answer(&mut self, answer: Result<O, CallError>) {
        let Some(slot) = self.slot.take() else { return };
        let waker = {
            let mut slot = slot.lock();
            slot.answer = Some(answer);
            slot.waker.take()
        };
        wake_all(waker);
    }
}

impl<O> Default for Caller<O> {
    fn default() -> Self {
        Self { slot: None, may_be_recorded: false }
    }
}

/// A journal's messages have to be `Clone`. Only the original has the caller.
impl<O> Clone for Caller<O> {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl<O> Drop for Caller<O> {
    #[inline]
    fn drop(&mut self) {
        if self.exists() {
            self.answer(Err(if self.may_be_recorded {
                CallError::Unknown
            } else {
                Refusal::Closed.into()
            }));
        }
    }
}

impl<O> Pending<O> {
    /// Returns the output of the call, when its input is on the disk and applied.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the call has its answer.
    ///
    /// # Errors
    ///
    /// The error says whether the call was recorded.
    pub fn wait(self) -> Result<O, CallError> {
        block_on(self)
    }

    /// [Waits](Self::wait) for the output of the call, but no longer than `timeout`.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the call has its answer, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Unknown`](CallError::Unknown) if the time is up, and those of [`wait`](Self::wait).
    pub fn wait_timeout(self, timeout: Duration) -> Result<O, CallError> {
        block_on_timeout(timeout, self).unwrap_or(Err(CallError::Unknown))
    }
}

impl<O> Future for Pending<O> {
    type Output = Result<O, CallError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { slot, budget } = self.get_mut();
        ready!(budget.poll_proceed(cx));
        let mut slot = slot.lock();
        if let Some(answer) = slot.answer.take() {
            budget.spend();
            return Poll::Ready(answer);
        }
        // The old waker is dropped outside of the lock, since that runs the executor's code.
        let before = slot.waker.replace(cx.waker().clone());
        drop(slot);
        drop(before);
        Poll::Pending
    }
}

impl<O> fmt::Debug for Pending<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pending").finish_non_exhaustive()
    }
}
