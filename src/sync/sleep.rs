//! Timers for any executor: one thread of the process wakes the waiters that are due.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use once_cell::race::OnceBox;

use super::timer::{TimerThread, now};
use super::unique_id;

/// The timers of one process. The child of a fork inherits them without their thread, and perhaps locked.
struct ProcessTimers {
    process: u32,
    timers: TimerThread,
    /// Replaces these timers after a fork.
    of_child: OnceBox<Self>,
}

fn timers() -> &'static TimerThread {
    // The thread sanitizer does not see how the standard library's `LazyLock` publishes its value.
    static FIRST: OnceBox<ProcessTimers> = OnceBox::new();

    let process = if cfg!(unix) { std::process::id() } else { 0 };
    let new = || {
        let timers = TimerThread::new("mainspring-timer");
        Box::new(ProcessTimers { process, timers, of_child: OnceBox::new() })
    };
    let mut last = FIRST.get_or_init(new);
    while last.process != process || last.of_child.get().is_some() {
        last = last.of_child.get_or_init(new);
    }
    &last.timers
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
    is_set: bool,
}

impl Sleep {
    pub(crate) fn after(time: Duration) -> Self {
        Self { due: now().checked_add(time), key: unique_id(), is_set: false }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(due) = self.due else { return Poll::Pending };
        if due <= now() {
            return Poll::Ready(());
        }
        self.is_set = true;
        if !timers().set(self.key, due, cx.waker().clone()) {
            // The system has no thread left. Polling keeps the deadline.
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if self.is_set {
            timers().clear(self.key);
        }
    }
}
