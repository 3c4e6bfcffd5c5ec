//! Waiting without a runtime. Every wait is written once, as a future; a thread runs it with [`block_on`].
//!
//! `signal` wakes many waiters, and `timer` wakes a waiter at a time.

mod signal;
mod timer;

pub(super) use signal::{Listener, Signal};
pub(super) use timer::Sleep;

use std::fmt;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use crossbeam_utils::sync::{Parker, Unparker};

/// The result of an operation that has begun. A task awaits it, and a thread calls [`wait`](Self::wait).
///
/// # Cancel safety
///
/// Dropping a completion ends the wait, and does not undo the operation.
#[must_use = "await it or `wait` for it; `drop` it if you do not need the result"]
pub struct Completion<T>(Pin<Box<dyn Future<Output = T> + Send>>);

impl<T> Completion<T> {
    pub(super) fn new(result: impl Future<Output = T> + Send + 'static) -> Self {
        Self(Box::pin(result))
    }

    /// Blocks the thread until the result is there.
    pub fn wait(self) -> T {
        block_on(self)
    }

    /// Blocks the thread until the result is there, for `timeout` at most.
    ///
    /// # Errors
    ///
    /// If the time is up. The error is this completion, for another wait.
    pub fn wait_timeout(mut self, timeout: Duration) -> Result<T, Self> {
        block_on(within(timeout, &mut self)).ok_or(self)
    }
}

impl<T> Future for Completion<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        self.0.as_mut().poll(cx)
    }
}

impl<T> fmt::Debug for Completion<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Completion").finish_non_exhaustive()
    }
}

/// Runs a future on this thread.
pub(super) fn block_on<F: Future>(future: F) -> F::Output {
    struct Unpark(Unparker);

    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }

    // Not the thread's own parker: a blocking call inside the future could use up its token.
    let parker = Parker::new();
    let waker = Waker::from(Arc::new(Unpark(parker.unparker().clone())));
    let mut future = pin!(future);
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => parker.park(),
        }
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
