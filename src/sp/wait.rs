//! The time, and how a thread waits: it polls what a task would poll, and parks in between.

use std::future::poll_fn;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use super::error::Error;
use crate::sync::{block_on, block_on_timeout};

pub(super) fn now() -> Instant {
    Instant::now()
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
