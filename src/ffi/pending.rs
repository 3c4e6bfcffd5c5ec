//! A result that takes time. It has a handle of its own, so that many threads can wait on one engine or node.

use std::cell::RefCell;
use std::pin::Pin;

use futures_util::FutureExt;

use super::arguments::required;
use super::status::mainspring_status::MAINSPRING_LOST;
use super::status::{Failure, Outcome, call, free, mainspring_status};
use super::waiter::{Wait, exclusive, mainspring_waiter};
use crate::node::Waiting;

/// A result that takes time. What it waits for is under way, and goes on if the handle is freed. One thread at a time.
pub(super) struct mainspring_pending(RefCell<Progress>);

enum Progress {
    Running(Pin<Box<dyn Future<Output = Outcome> + Send>>),
    Done(Outcome),
}

impl mainspring_pending {
    pub(super) fn new(future: impl Future<Output = Outcome> + Send + 'static) -> Self {
        Self(RefCell::new(Progress::Running(Box::pin(future))))
    }

    pub(super) fn of_wait(waiting: Waiting<()>) -> Self {
        Self::new(waiting.map(Ok))
    }

    pub(super) fn of_result<E: Into<Failure> + 'static>(waiting: Waiting<Result<(), E>>) -> Self {
        Self::new(waiting.map(|result| result.map_err(E::into)))
    }

    pub(super) fn of_leave(is_whole: Waiting<bool>) -> Self {
        Self::new(
            is_whole.map(|is_whole| if is_whole { Ok(()) } else { Err(MAINSPRING_LOST.into()) }),
        )
    }
}

/// Returns the status of the operation, and the same one in each later call. The caller keeps the handle. Blocks until
/// the operation is done. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_pending_wait(
    pending: Option<&mainspring_pending>,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
) -> mainspring_status {
    call(|| {
        let mut progress = exclusive(&required(pending)?.0)?;
        let outcome = match &mut *progress {
            Progress::Running(future) => Wait::new(timeout_ms, waiter).run(future.as_mut())?,
            Progress::Done(outcome) => return outcome.clone(),
        };
        *progress = Progress::Done(outcome.clone());
        outcome
    })
}

/// Frees a pending result, or NULL. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_pending_free(
    pending: Option<Box<mainspring_pending>>,
) -> mainspring_status {
    free(pending)
}
