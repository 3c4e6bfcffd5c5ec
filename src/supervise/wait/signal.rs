//! Wakes any number of waiters. A waiter registers first and checks its condition then, so it misses no wake-up.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use crate::sync::{DenseSlab, Mutex, WakeUps};

#[derive(Default)]
pub(crate) struct Signal {
    wakers: Mutex<DenseSlab<Option<Waker>>>,
}

/// One waiter's entry in a signal.
pub(crate) struct Listener {
    signal: Arc<Signal>,
    key: usize,
}

impl Signal {
    pub(crate) fn listen(self: &Arc<Self>) -> Listener {
        Listener { signal: self.clone(), key: self.wakers.lock().insert(None) }
    }

    /// Calls `check` now and after each wake-up, until it is ready.
    pub(crate) async fn wait<T>(self: &Arc<Self>, mut check: impl FnMut() -> Poll<T>) -> T {
        let listener = self.listen();
        poll_fn(|cx| {
            listener.register(cx);
            check()
        })
        .await
    }

    pub(crate) fn wake_all(&self) {
        let mut wake_ups = WakeUps::default();
        self.wakers.lock().for_each_mut(|_, waker| wake_ups.add(waker.take()));
    }
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_all();
    }
}

impl Listener {
    pub(crate) fn register(&self, cx: &Context<'_>) {
        // Dropped after the lock is released: a waker's destructor is user code.
        let _previous = self.signal.wakers.lock()[self.key].replace(cx.waker().clone());
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let _waker = self.signal.wakers.lock().remove(self.key);
    }
}
