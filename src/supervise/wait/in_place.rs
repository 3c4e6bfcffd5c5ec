//! Runs a future without an executor or a thread: each wake-up polls it.

use std::pin::Pin;
use std::task::{Context, Wake, Waker};

use crate::sync::{Arc, Mutex, unconstrained};

struct InPlace<F>(Mutex<Polling<F>>);

struct Polling<F> {
    /// None during a poll, and after the last one.
    future: Option<F>,
    /// A wake-up has come since the latest poll began.
    is_woken: bool,
}

/// Polls the future now, and later on each thread that wakes it. So the future must be short, and must not block.
pub(crate) fn run_in_place(future: impl Future<Output = ()> + Send + 'static) {
    let polling = Polling { future: Some(Box::pin(unconstrained(future))), is_woken: false };
    Arc::new(InPlace(Mutex::new(polling))).wake();
}

impl<F: Future + Unpin + Send + 'static> Wake for InPlace<F> {
    fn wake(self: Arc<Self>) {
        let waker = Waker::from(self.clone());
        let mut polling = self.0.lock();
        polling.is_woken = true;
        // If another call has the future, that call polls once more.
        while polling.is_woken
            && let Some(mut future) = polling.future.take()
        {
            polling.is_woken = false;
            drop(polling);
            if Pin::new(&mut future).poll(&mut Context::from_waker(&waker)).is_ready() {
                return;
            }
            polling = self.0.lock();
            polling.future = Some(future);
        }
    }
}
