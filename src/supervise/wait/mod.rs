//! Waiting without a runtime. Every wait is written once, as a future; a thread runs it with
//! [`block_on`](crate::sync::block_on).
//!
//! `signal` wakes many waiters, and `in_place` runs a future without any executor.

mod in_place;
mod signal;

pub(super) use in_place::run_in_place;
pub(super) use signal::{Listener, Signal};

use std::fmt;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use crate::sync::{Awaitable, Sleep};

/// The result of an operation that has started. A task awaits it, and a thread calls [`wait`](Self::wait).
///
/// # Cancel safety
///
/// Dropping a completion ends the wait, and does not undo the operation.
#[must_use = "await it or `wait` for it; `drop` it if you do not need the result"]
pub struct Completion<T>(Awaitable<T>);

impl<T> Completion<T> {
    pub(super) fn new(result: impl Future<Output = T> + Send + 'static) -> Self {
        Self(Awaitable::new(result))
    }

    /// Blocks the thread until the result is there.
    pub fn wait(self) -> T {
        self.0.wait()
    }

    /// Blocks the thread until the result is there, for `timeout` at most.
    ///
    /// # Errors
    ///
    /// If the time is up. The error is this completion, for another wait.
    pub fn wait_timeout(mut self, timeout: Duration) -> Result<T, Self> {
        self.0.wait_timeout(timeout).ok_or(self)
    }
}

impl<T> Future for Completion<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        self.0.poll(cx)
    }
}

impl<T> fmt::Debug for Completion<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Completion").finish_non_exhaustive()
    }
}

/// Runs `work` until `limit` is ready. The work wins a tie.
pub(super) async fn until<F: Future>(limit: impl Future, work: F) -> Option<F::Output> {
    let (mut limit, mut work) = (pin!(limit), pin!(work));
    poll_fn(|cx| match work.as_mut().poll(cx) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => limit.as_mut().poll(cx).map(|_| None),
    })
    .await
}

/// Runs `work` for `timeout` at most.
pub(super) async fn within<F: Future>(timeout: Duration, work: F) -> Option<F::Output> {
    until(Sleep::after(timeout), work).await
}
