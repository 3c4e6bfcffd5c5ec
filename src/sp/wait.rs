//! The time, and how a thread waits: it polls what a task would poll, and parks in between.

use std::future::poll_fn;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use super::error::Error;
use crate::sync::{Polling, block_on, block_on_timeout};

#[expect(clippy::disallowed_methods, reason = "the layer reads the time here")]
pub(super) fn now() -> Instant {
    Instant::now()
}

/// [Waits](poll_until_ready) for a message. Before it parks, the thread polls as a receiver of the engine does: an
/// answer often comes sooner than a thread can sleep and wake up.
pub(super) fn poll_for_message<T>(
    timeout: Option<Duration>,
    mut poll: impl FnMut(&Waker) -> Poll<Result<T, Error>>,
) -> Result<T, Error> {
    // A shorter wait would never find out that polling does not pay.
    let has_time = timeout.is_none_or(|timeout| timeout > 2 * Polling::NETWORK_TIME);
    let mut polling = has_time.then(Polling::over_network);
    poll_until_ready(timeout, |waker| {
        let result = poll(waker);
        if result.is_ready() {
            polling.take().into_iter().for_each(Polling::succeed);
        } else if polling.as_mut().is_some_and(|polling| polling.pause(|| 0)) {
            waker.wake_by_ref();
        } else {
            polling = None;
        }
        result
    })
}

/// Polls until the result is ready, or until `timeout` has passed.
pub(super) fn poll_until_ready<T>(
    timeout: Option<Duration>,
    mut poll: impl FnMut(&Waker) -> Poll<Result<T, Error>>,
) -> Result<T, Error> {
    let result = poll_fn(|cx| poll(cx.waker()));
    match timeout {
        Some(timeout) => block_on_timeout(timeout, result).unwrap_or(Err(Error::TimedOut)),
        None => block_on(result),
    }
}
