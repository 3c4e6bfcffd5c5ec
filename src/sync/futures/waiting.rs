//! Something that a thread or a task can wait for, in the layers that run on tokio.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::task::unconstrained;

use super::block::Awaitable;
use super::budget::ThreadBudget;

/// A result that takes time: a thread [waits](Self::wait) for it, a task awaits it.
///
/// What it waits for is under way already, and goes on if this is dropped.
#[must_use = "wait for it: it is not done yet"]
pub struct Waiting<R> {
    result: Awaitable<R>,
    budget: ThreadBudget,
}

impl<R> Waiting<R> {
    pub(crate) fn new(future: impl Future<Output = R> + Send + 'static) -> Self {
        // tokio's channels are pending once a task has used up its cooperative budget, even if they are ready. A
        // nested executor in that task would never renew the budget. So only `poll` has a budget, the engine's.
        Self { result: Awaitable::new(unconstrained(future)), budget: ThreadBudget::default() }
    }

    /// Waits for the result.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the result is there. In a task, await it instead.
    pub fn wait(self) -> R {
        self.result.wait()
    }

    /// Waits for the result, but no longer than `timeout`. Returns none if time is up.
    ///
    /// A result that is there is returned, whatever the timeout.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the result is there, or the time is up.
    pub fn wait_timeout(&mut self, timeout: Duration) -> Option<R> {
        self.result.wait_timeout(timeout)
    }
}

impl<R> Future for Waiting<R> {
    type Output = R;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<R> {
        ready!(self.budget.poll_proceed(cx));
        let result = self.result.poll(cx);
        self.budget.record(result)
    }
}

impl<R> fmt::Debug for Waiting<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Waiting").finish_non_exhaustive()
    }
}
