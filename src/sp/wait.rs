//! The time, and how a thread waits: it polls what a task would poll, and parks in between.

use std::sync::Arc;
use std::task::{Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use super::error::Error;

pub(super) fn now() -> Instant {
    Instant::now()
}

struct Parked(Thread);

impl Wake for Parked {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Polls until the result is ready, or until `timeout` has passed.
pub(super) fn block_on<T>(
    timeout: Option<Duration>,
    mut poll: impl FnMut(&Waker) -> Poll<Result<T, Error>>,
) -> Result<T, Error> {
    let waker = Waker::from(Arc::new(Parked(thread::current())));
    let deadline = timeout.and_then(|timeout| now().checked_add(timeout));
    loop {
        if let Poll::Ready(result) = poll(&waker) {
            return result;
        }
        match deadline.map(|deadline| deadline.saturating_duration_since(now())) {
            Some(Duration::ZERO) => return Err(Error::TimedOut),
            Some(rest) => thread::park_timeout(rest),
            None => thread::park(),
        }
    }
}
