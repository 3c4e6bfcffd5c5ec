//! Something that a thread or a task can wait for.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant};

/// The time of the node's timers, which is virtual in a runtime whose clock is paused.
pub(super) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// A result that takes time: a thread [waits](Self::wait) for it, a task awaits it.
///
/// What it waits for is under way already, and goes on if this is dropped.
#[must_use = "wait for it: it is not done yet"]
pub struct Waiting<R>(Pin<Box<dyn Future<Output = R> + Send>>);

impl<R> Waiting<R> {
    pub(crate) fn new(future: impl Future<Output = R> + Send + 'static) -> Self {
        Self(Box::pin(future))
    }

    /// Waits for the result.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the result is there. In a task, await it instead.
    pub fn wait(mut self) -> R {
        self.wait_timeout(Duration::MAX).expect("it waits without a limit")
    }

    /// Waits for the result, but no longer than `timeout`. Returns none if time is up.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the result is there, or the time is up.
    pub fn wait_timeout(&mut self, timeout: Duration) -> Option<R> {
        block_on(self.0.as_mut(), timeout)
    }
}

/// Blocks the thread until a future is ready. None if the time is up.
pub(super) fn block_on<F: Future + ?Sized>(
    mut future: Pin<&mut F>,
    timeout: Duration,
) -> Option<F::Output> {
    // A thread parks in real time.
    let deadline = Instant::now().checked_add(timeout);
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    let mut cx = Context::from_waker(&waker);
    loop {
        if let Poll::Ready(result) = future.as_mut().poll(&mut cx) {
            return Some(result);
        }
        match deadline {
            None => std::thread::park(),
            Some(deadline) => match deadline.checked_duration_since(Instant::now()) {
                None | Some(Duration::ZERO) => return None,
                Some(rest) => std::thread::park_timeout(rest),
            },
        }
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

impl<R> Future for Waiting<R> {
    type Output = R;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<R> {
        self.0.as_mut().poll(cx)
    }
}

impl<R> fmt::Debug for Waiting<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Waiting").finish_non_exhaustive()
    }
}
