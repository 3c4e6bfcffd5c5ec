//! `Readiness`: lets a task poll one of its sources only after that source has woken it.
//!
//! The task of a link waits for many things, and a message concerns one of them. To poll the others would take the
//! locks of the connection, of timers and of channels, for each message.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;

/// Stands between a task and one source, which has to keep its registration from one poll to the next.
pub(in crate::node) struct Readiness {
    waiting: Arc<WaitingTask>,
    /// What the source gets in place of the task's waker.
    waker: Waker,
}

/// Has the task's waker from a poll that was pending until the source wakes it.
#[derive(Default)]
struct WaitingTask(Mutex<Option<Waker>>);

impl Wake for WaitingTask {
    fn wake(self: Arc<Self>) {
        let task = self.0.lock().take();
        task.into_iter().for_each(Waker::wake);
    }
}

impl Readiness {
    pub(in crate::node) fn new() -> Self {
        let waiting = Arc::<WaitingTask>::default();
        Self { waker: waiting.clone().into(), waiting }
    }

    /// Polls the source, unless its last poll was pending and it has not woken the task since.
    #[inline]
    pub(in crate::node) fn poll<T>(
        &self,
        cx: &Context<'_>,
        source: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let mut waiting = self.waiting.0.lock();
        if waiting.as_ref().is_some_and(|task| task.will_wake(cx.waker())) {
            return Poll::Pending;
        }
        // Before the poll, so that a wake-up during the poll is not lost.
        *waiting = Some(cx.waker().clone());
        drop(waiting);

        let polled = source(&mut Context::from_waker(&self.waker));
        if polled.is_ready() {
            *self.waiting.0.lock() = None;
        }
        polled
    }
}

/// Awaits a future, and polls it only after it has woken the task.
pub(in crate::node) fn when_woken<F: Future>(
    mut future: Pin<&mut F>,
) -> impl Future<Output = F::Output> + Unpin {
    let readiness = Readiness::new();
    poll_fn(move |cx| readiness.poll(cx, |cx| future.as_mut().poll(cx)))
}
