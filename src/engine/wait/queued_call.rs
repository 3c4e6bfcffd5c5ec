//! A call that waits in a queue until another thread has found its outcome.

use super::parker::Parker;
use crate::sync::{Arc, Mutex};

/// Where the thread or task of a call waits, and the outcome once it is there.
pub(crate) struct QueuedCall<O> {
    pub(crate) parker: Arc<Parker>,
    outcome: Mutex<Option<O>>,
}

impl<O> QueuedCall<O> {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self { parker: Arc::default(), outcome: Mutex::new(None) })
    }

    /// Gives the call its outcome. The caller holds the lock of the queue, and [wakes](Self::wake) the call after it
    /// has released that.
    pub(crate) fn finish(&self, outcome: O) {
        *self.outcome.lock() = Some(outcome);
    }

    /// Gives the call another outcome. Returns the one that it had.
    pub(crate) fn replace_outcome(&self, outcome: O) -> Option<O> {
        self.outcome.lock().replace(outcome)
    }

    pub(crate) fn has_outcome(&self) -> bool {
        self.outcome.lock().is_some()
    }

    pub(crate) fn take_outcome(&self) -> Option<O> {
        self.outcome.lock().take()
    }

    pub(crate) fn wake(&self) {
        // No barrier: the waiter registers before it takes the lock of the outcome. So it sees the outcome, or this
        // thread, which has held that lock since, sees it registered.
        if self.parker.has_waiter() {
            self.parker.wake();
        }
    }
}
