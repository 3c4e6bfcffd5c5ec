//! Timers for any executor: one thread of the process, started by the first wait, wakes the waiters that are due.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::{Duration, Instant};

use crate::engine::now;
use crate::sync::{unique_id, wake_task};

/// Not loom's lock: models have no time.
static TIMERS: Mutex<Timers> = Mutex::new(Timers { wakers: BTreeMap::new(), has_thread: false });
static FIRST_HAS_CHANGED: Condvar = Condvar::new();

struct Timers {
    wakers: BTreeMap<(Instant, u64), Waker>,
    has_thread: bool,
}

/// A future that is ready at a time.
pub(crate) struct Sleep {
    /// None if the clock cannot express the time: it never comes.
    key: Option<(Instant, u64)>,
}

impl Sleep {
    pub(crate) fn after(time: Duration) -> Self {
        Self { key: now().checked_add(time).map(|due| (due, unique_id())) }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(key @ (due, _)) = self.key else { return Poll::Pending };
        if due <= now() {
            return Poll::Ready(());
        }
        let mut timers = lock();
        let previous = timers.wakers.insert(key, cx.waker().clone());
        if previous.is_none() && timers.wakers.keys().next() == Some(&key) {
            FIRST_HAS_CHANGED.notify_one();
        }
        let has_thread = timers.has_thread
            || thread::Builder::new().name("mainspring-timer".into()).spawn(run).is_ok();
        timers.has_thread = has_thread;
        drop(timers);
        if !has_thread {
            // The system has no thread left. Polling keeps the deadline.
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        let _waker = self.key.and_then(|key| lock().wakers.remove(&key));
    }
}

fn lock() -> MutexGuard<'static, Timers> {
    TIMERS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn run() {
    loop {
        let (mut timers, now) = (lock(), now());
        match timers.wakers.first_entry() {
            Some(first) if first.key().0 <= now => {
                let waker = first.remove();
                drop(timers);
                wake_task(waker);
            }
            Some(first) => {
                let left = first.key().0 - now;
                drop(FIRST_HAS_CHANGED.wait_timeout(timers, left));
            }
            None => drop(FIRST_HAS_CHANGED.wait(timers)),
        }
    }
}
