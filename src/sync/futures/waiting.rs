//! Something that a thread or a task can wait for, in the layers that run on tokio.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::task::unconstrained;

use super::block::Awaitable;

/// A result that takes time: a thread [waits](Self::wait) for it, a task awaits it.
///
/// What it waits for is under way already, and goes on if this is dropped.
#[must_use = "wait for it: it is not done yet"]
pub struct Waiting<R>(Awaitable<R>);

impl<R> Waiting<R> {
    pub(crate) fn new(future: impl Future<Output = R> + Send + 'static) -> Self {
        // tokio's channels are pending once a task has used up its cooperative budget, even if they are ready. A
        // blocking wait inside that task would never renew the budget. `Awaitable` has a budget for the task instead.
        Self(Awaitable::new(unconstrained(future)))
    }

    /// Waits for the result.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the result is there. In a task, await it instead.
    pub fn wait(self) -> R {
        self.0.wait()
    }

    /// Waits for the result, but no longer than `timeout`. Returns none if time is up.
    ///
    /// A result that is there is returned, whatever the timeout.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the result is there, or the time is up.
    pub fn wait_timeout(&mut self, timeout: Duration) -> Option<R> {
        self.0.wait_timeout(timeout)
    }
}

impl<R> Future for Waiting<R> {
    type Output = R;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<R> {
        self.0.poll(cx)
    }
}

impl<R> fmt::Debug for Waiting<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Waiting").finish_non_exhaustive()
    }
}
