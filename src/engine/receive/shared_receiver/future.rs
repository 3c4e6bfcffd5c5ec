//! How a task receives from a shared receiver: by the future `SharedReceiving`, or by the receiver as a `Stream`.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;

use super::SharedReceiver;
use super::state::{CallKind, HasOutcome, RecvCall};
use super::work_queue::WorkQueue;
use crate::engine::clock::Seq;
use crate::engine::driver::TaskWait;
use crate::engine::error::{RecvError, TryRecvError};
use crate::sync::{Arc, ThreadBudget};

/// Receives one message as a task. [`SharedReceiver::recv_async`] returns it.
///
/// # Cancel safety
///
/// Safe: if the future is dropped, another call gets the message at once.
///
/// That also holds for a future that is forgotten ([`std::mem::forget`]), or is kept and not polled again, but only
/// after a delay. While other calls find no message, the future has between 250 and 500 ms to take the message for
/// which it was woken. After that another call gets the message, and the future waits for a later one. The timer for
/// this runs on a thread of the process, `mainspring-timer`, which ends after a second without a timer.
#[must_use = "futures do nothing unless they are polled"]
pub struct SharedReceiving<'a, T: Send + 'static> {
    receiver: &'a SharedReceiver<T>,
    call: TaskCall<T>,
}

/// The call of a task, from one poll to the next.
pub(super) struct TaskCall<T> {
    /// The task was polled, and so has asked for a message.
    has_begun: bool,
    /// After the first poll, if there was no message or the task has yielded.
    pub(super) queued: Option<Arc<RecvCall<T>>>,
    task_wait: TaskWait,
    budget: ThreadBudget,
}

impl<'a, T: Send + 'static> SharedReceiving<'a, T> {
    #[inline]
    pub(super) fn new(receiver: &'a SharedReceiver<T>) -> Self {
        Self { receiver, call: TaskCall::new() }
    }
}

// No field is ever pinned.
impl<T: Send + 'static> Unpin for SharedReceiving<'_, T> {}

impl<T: Send + 'static> Future for SharedReceiving<'_, T> {
    type Output = Result<(Seq, T), RecvError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { receiver, call } = self.get_mut();
        call.poll(receiver, cx)
    }
}

impl<T: Send + 'static> Stream for SharedReceiver<T> {
    type Item = (Seq, T);

    /// The next message for this handle; `None` when the receiver has closed.
    ///
    /// A pending stream keeps its place among the calls, also if the future of `next()` is dropped. The next call of
    /// this handle, in any form, gets the message for that place. Until then the message is delayed,
    /// [as by a forgotten future](SharedReceiving#cancel-safety). So in a `select!` whose other branches take long, use
    /// [`recv_async`](Self::recv_async).
    ///
    /// ```
    /// # smol::block_on(async {
    /// use smol::stream::StreamExt;
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// tx.send_batch([1, 2, 3]).unwrap();
    /// drop(tx);
    /// assert_eq!(rx.into_shared().fold(0, |sum, (_, job)| sum + job).await, 6);
    /// # })
    /// ```
    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<(Seq, T)>> {
        let receiver = self.get_mut();
        let mut call = receiver.stream.take().unwrap_or_else(|| Box::new(TaskCall::new()));
        // Another call of this handle may have begun a job since the last poll.
        call.has_begun = false;
        let received = call.poll(receiver, cx);
        receiver.stream = Some(call);
        received.map(Result::ok)
    }
}

impl<T: Send + 'static> TaskCall<T> {
    #[inline]
    fn new() -> Self {
        let (task_wait, budget) = (TaskWait::default(), ThreadBudget::default());
        Self { has_begun: false, queued: None, task_wait, budget }
    }

    #[inline(always)]
    fn poll(
        &mut self,
        receiver: &SharedReceiver<T>,
        cx: &Context<'_>,
    ) -> Poll<Result<(Seq, T), RecvError>> {
        if !std::mem::replace(&mut self.has_begun, true) {
            receiver.finish_job();
        }
        let received = ready!(self.poll_message(receiver, cx));
        self.budget.spend();
        self.has_begun = false;
        Poll::Ready(received.inspect(|(seq, _)| receiver.begin_job(*seq, CallKind::Task)))
    }

    #[inline(always)]
    fn poll_message(
        &mut self,
        receiver: &SharedReceiver<T>,
        cx: &Context<'_>,
    ) -> Poll<Result<(Seq, T), RecvError>> {
        let Self { queued: call, task_wait, budget, .. } = self;
        let queue = &receiver.queue;
        if budget.poll_proceed(cx).is_pending() {
            // The call takes its place before the task yields. Otherwise later calls would pass it.
            let ahead = receiver.overtake_stream(CallKind::Task);
            *call = Some(ahead.unwrap_or_else(|| queue.enqueue(CallKind::Task)));
            return Poll::Pending;
        }
        loop {
            let waiting = match call {
                Some(waiting) => waiting,
                None => match receiver.call(CallKind::Task) {
                    Ok(outcome) => return Poll::Ready(outcome.map_err(|_| RecvError::Closed)),
                    Err(waiting) => call.insert(waiting),
                },
            };
            ready!(queue.address.shard.poll(&mut HasOutcome(waiting), task_wait, cx)).ok();
            let waited = call.take().expect("it was there above");
            match queue.accept(&waited) {
                Err(TryRecvError::Empty) => {}
                outcome => return Poll::Ready(outcome.map_err(|_| RecvError::Closed)),
            }
        }
    }

    /// Ends the call. Another one gets the message that this one was offered.
    #[inline]
    pub(super) fn abandon(&mut self, queue: &Arc<WorkQueue<T>>) {
        self.queued.take().inspect(|call| queue.abandon(call));
    }
}

impl<T: Send + 'static> Drop for SharedReceiving<'_, T> {
    fn drop(&mut self) {
        self.call.abandon(&self.receiver.queue);
    }
}

impl<T: Send + 'static> fmt::Debug for SharedReceiving<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedReceiving")
            .field("waits", &self.call.queued.is_some())
            .finish_non_exhaustive()
    }
}
