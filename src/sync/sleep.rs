//! Timers for any executor: one thread of the process wakes the waiters that are due.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use once_cell::race::OnceBox;

use super::timer::{TimerThread, now};
use super::unique_id;

fn timers() -> &'static TimerThread {
    // The thread sanitizer does not see how the standard library's `LazyLock` publishes its value.
    static TIMERS: OnceBox<TimerThread> = OnceBox::new();
    TIMERS.get_or_init(|| Box::new(TimerThread::new("mainspring-timer")))
}

/// Has a waker woken after a time. Returns false if the system refuses a thread for that.
pub(crate) fn wake_after(time: Duration, waker: Waker) -> bool {
    let key = unique_id();
    let is_set = timers().set(key, now() + time, waker);
    if !is_set {
        timers().clear(key);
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
        if !timers().set(self.key, due, cx.waker().clone()) {
            // The system has no thread left. Polling keeps the deadline.
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if self.due.is_some() {
            timers().clear(self.key);
        }
    }
}
