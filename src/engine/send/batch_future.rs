//! `SendingBatch`: sends many values in a task.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use super::batch::send_available;
use super::lane_protocol::poll_free_slots;
use super::writer::Writer;
use crate::engine::driver::TaskWait;
use crate::engine::error::SendBatchError;

/// Sends many values as a task: the future is ready when all of them were sent.
///
/// [`Sender::send_batch_async`](crate::Sender::send_batch_async) and
/// [`Broadcaster::send_batch_async`](crate::Broadcaster::send_batch_async) return it.
///
/// # Cancel safety
///
/// A future that is dropped before it is ready has sent the first values, in order, and drops the others.
/// [`into_inner`](Self::into_inner) returns those instead.
#[must_use = "futures do nothing unless they are polled"]
pub struct SendingBatch<'a, T: Send + 'static, I> {
    writer: &'a mut Writer<T>,
    values: Option<I>,
    /// The value that waits for a free slot.
    next: Option<T>,
    sent: usize,
    wait: TaskWait,
}

impl<T: Send + 'static> Writer<T> {
    pub(super) fn send_batch_async<I: Iterator<Item = T>>(
        &mut self,
        values: I,
    ) -> SendingBatch<'_, T, I> {
        let (values, wait) = (Some(values), TaskWait::default());
        SendingBatch { writer: self, values, next: None, sent: 0, wait }
    }
}

impl<T: Send + 'static, I> SendingBatch<'_, T, I> {
    /// Cancels sending. Returns the values that were not sent: one that was taken from the iterator, and the iterator.
    ///
    /// The iterator is `None` if the future was ready.
    pub fn into_inner(self) -> (Option<T>, Option<I>) {
        (self.next, self.values)
    }

    fn error(&self, returned: Vec<T>, rest: I) -> SendBatchError<T, I> {
        SendBatchError { sent: self.sent, returned, rest, reason: self.writer.closed_reason() }
    }
}

// No field is ever pinned.
impl<T: Send + 'static, I> Unpin for SendingBatch<'_, T, I> {}

impl<T: Send + 'static, I: Iterator<Item = T>> Future for SendingBatch<'_, T, I> {
    type Output = Result<usize, SendBatchError<T, I>>;

    /// # Panics
    ///
    /// If the future is polled after it was ready. Or if the iterator panics: the values that it had yielded before are
    /// sent.
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let sending = self.get_mut();
        loop {
            // Each time, since the receiver may keep pace with a long iterator.
            ready!(sending.writer.budget.poll_proceed(cx));
            if sending.next.is_some() {
                let Self { writer, wait, .. } = &mut *sending;
                let found = poll_free_slots(&writer.shard, &mut writer.producer, wait, cx);
                if ready!(writer.budget.record(found)).is_err() {
                    let rest = sending.values.take().expect("polled after it was ready");
                    let returned = sending.next.take().into_iter().collect();
                    return Poll::Ready(Err(sending.error(returned, rest)));
                }
            }
            let Self { writer, values: Some(values), next, sent, .. } = &mut *sending else {
                panic!("polled after it was ready")
            };
            let (more, has_ended, returned) = send_available(writer.as_target(), next, values);
            *sent += more;
            if has_ended || !returned.is_empty() {
                let rest = sending.values.take().expect("it was here above");
                sending.writer.budget.spend();
                return Poll::Ready(match returned.is_empty() {
                    true => Ok(sending.sent),
                    false => Err(sending.error(returned, rest)),
                });
            }
            // The task waits only if there is another value.
            *next = values.next();
            if next.is_none() {
                sending.values = None;
                sending.writer.budget.spend();
                return Poll::Ready(Ok(sending.sent));
            }
        }
    }
}

impl<T: Send + 'static, I> fmt::Debug for SendingBatch<'_, T, I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SendingBatch").field("sent", &self.sent).finish_non_exhaustive()
    }
}
