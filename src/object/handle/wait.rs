//! The wait of a thread for the next item of a contract or a stream.

use std::future::poll_fn;
use std::task::{Context, Poll};
use std::time::Duration;

use crate::RecvTimeoutError;
use crate::sync::block_on_timeout;

/// Blocks the thread until a stream has its next item, but no longer than `timeout`.
pub(super) fn recv_timeout<T>(
    timeout: Duration,
    poll: impl FnMut(&mut Context<'_>) -> Poll<Option<T>>,
) -> Result<T, RecvTimeoutError> {
    let next = block_on_timeout(timeout, poll_fn(poll)).ok_or(RecvTimeoutError::Timeout)?;
    next.ok_or(RecvTimeoutError::Closed)
}
