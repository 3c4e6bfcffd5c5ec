//! Timers for any executor: one thread of the process wakes the waiters that are due.

use std::pin::Pin;
use std::sync::LazyLock;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use super::timer::{TimerThread, now};
use super::unique_id;

static TIMERS: LazyLock<TimerThread> = LazyLock::new(|| TimerThread::new("mainspring-timer"));

/// Has a waker woken after a time. Returns false if the system refuses a thread for that.
pub(crate) fn wake_after(time: Duration, waker: Waker) -> bool {
    let key = unique_id();
    let is_set = TIMERS.set(key, now() + time, waker);
    if !is_set {
        TIMERS.clear(key);
    }
    is_set
}

/// A future that is ready at a time.
pub(crate) struct Sleep {
    /// None if the clock cannot express the time: it never comes.
    due: Option<Instant>,
    key: u64,
}

impl Sleep {
    pub(crate) fn after(time: Duration) -> Self {
        Self { due: now().checked_add(time), key: unique_id() }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(due) = self.due else { return Poll::Pending };
        if due <= now() {
            return Poll::Ready(());
        }
        if !TIMERS.set(self.key, due, cx.waker().clone()) {
            // The system has no thread left. Polling keeps the deadline.
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if self.due.is_some() {
            TIMERS.clear(self.key);
        }
    }
}
