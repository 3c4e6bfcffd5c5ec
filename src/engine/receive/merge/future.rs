//! Receiving from a merge in a task: one waker serves all its receivers.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use futures_core::stream::FusedStream;

use super::Merge;
use super::input_set::NextEvent;
use crate::engine::clock::Seq;
use crate::engine::driver::Caller;
use crate::engine::driver::{TaskWait, WaitFor};
use crate::engine::error::{RecvError, RecvTimeoutError};
use crate::engine::receive::Event;
use crate::engine::receive::future::EventStream;

impl<M: 'static> Merge<M> {
    /// Receives the next message and its sequence number; the task waits until there is one.
    ///
    /// # Cancel safety
    ///
    /// Safe: a future that is dropped before it is ready has received nothing.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come, and [`Notice`](RecvError::Notice) if a
    /// [notice](crate::Notice) comes next: [`recv_event_async`](Self::recv_event_async) takes it.
    pub fn recv_async(
        &mut self,
    ) -> impl Future<Output = Result<(Seq, M), RecvError>> + Send + Unpin + '_ {
        let mut task_wait = TaskWait::default();
        poll_fn(move |cx| self.poll_message(&mut task_wait, cx))
    }

    /// Waits as a task for a message, then passes it and the messages behind it, up to `max`, to `f`. Returns how many.
    ///
    /// # Cancel safety
    ///
    /// Safe: a future that is dropped before it is ready has received nothing.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come, and [`Notice`](RecvError::Notice) if a
    /// [notice](crate::Notice) comes next.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub fn recv_batch_async<'a, F>(
        &'a mut self,
        max: usize,
        mut f: F,
    ) -> impl Future<Output = Result<usize, RecvError>> + Unpin + use<'a, M, F>
    where
        F: FnMut(Seq, M) + Unpin + 'a,
    {
        let mut task_wait = TaskWait::default();
        poll_fn(move |cx| {
            if max == 0 {
                ready!(self.budget.poll_proceed(cx));
                return self.budget.record(Poll::Ready(Ok(0)));
            }
            let mut taken = 0;
            while taken == 0 {
                if let Err(error) = ready!(self.poll_ensure_message(&mut task_wait, cx)) {
                    return Poll::Ready(Err(error));
                }
                taken = self.take_batch(max, Caller::Task, &mut f);
            }
            Poll::Ready(Ok(taken))
        })
    }

    /// Receives the next event; the task waits until there is one.
    ///
    /// An event is a message, a [notice](crate::Notice), or the news that the clock has moved. The clock is reported
    /// only when there is no message, and only if it is above every earlier event.
    ///
    /// # Cancel safety
    ///
    /// Safe: a future that is dropped before it is ready has received nothing.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no event will come. At most one last [`Clock`](Event::Clock) comes before it.
    pub fn recv_event_async(
        &mut self,
    ) -> impl Future<Output = Result<Event<M>, RecvError>> + Send + Unpin + '_ {
        let mut task_wait = TaskWait::default();
        poll_fn(move |cx| self.poll_event(&mut task_wait, cx))
    }

    /// Returns a `Stream` of events: messages, [notices](crate::Notice), and the news that the clock has moved.
    ///
    /// The merge itself is a `Stream` of messages only.
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the stream loses no event.
    pub fn events(&mut self) -> impl FusedStream<Item = Event<M>> + Send + Unpin + '_ {
        let mut task_wait = TaskWait::default();
        EventStream::new(move |cx: &Context<'_>| self.poll_event(&mut task_wait, cx))
    }

    /// Returns how many [notices](crate::Notice) the merge has passed over while it was used as a `Stream`.
    pub fn passed_notices(&self) -> u64 {
        self.stream.passed_notices
    }

    fn poll_event(
        &mut self,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
    ) -> Poll<Result<Event<M>, RecvError>> {
        loop {
            let what = self.inputs.kind_of_event_wait();
            let next = ready!(self.poll_next_event(task_wait, cx, what, Self::try_event));
            let event = next.map_or(Some(None), |next| self.take_event(next));
            if let Some(event) = event {
                return Poll::Ready(event.ok_or(RecvError::Closed));
            }
        }
    }

    fn poll_message(
        &mut self,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
    ) -> Poll<Result<(Seq, M), RecvError>> {
        loop {
            if let Err(error) = ready!(self.poll_ensure_message(task_wait, cx)) {
                return Poll::Ready(Err(error));
            }
            if let Some(message) = self.take() {
                return Poll::Ready(Ok(message));
            }
        }
    }

    /// Ready when there is a message.
    fn poll_ensure_message(
        &mut self,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
    ) -> Poll<Result<(), RecvError>> {
        let next =
            ready!(self.poll_next_event(task_wait, cx, self.kind_of_wait(), Self::try_message));
        Poll::Ready(match next {
            Ok(NextEvent::Message) => Ok(()),
            Ok(NextEvent::Notice) => Err(RecvError::Notice),
            _ => Err(RecvError::Closed),
        })
    }

    fn poll_next_event(
        &mut self,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
        what: WaitFor,
        find: fn(&mut Self) -> Option<NextEvent>,
    ) -> Poll<Result<NextEvent, RecvError>> {
        ready!(self.budget.poll_proceed(cx));
        let found = self.poll_unbudgeted(task_wait, cx, what, find);
        self.budget.record(found)
    }

    fn poll_unbudgeted(
        &mut self,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
        what: WaitFor,
        find: fn(&mut Self) -> Option<NextEvent>,
    ) -> Poll<Result<NextEvent, RecvError>> {
        if let Some(next) = find(self) {
            task_wait.finish();
            return Poll::Ready(Ok(next));
        }
        let Some(shard) = self.shard.clone() else { return Poll::Ready(Err(RecvError::Closed)) };
        let parker = self.parker.clone();
        let found = ready!(
            shard.poll(task_wait, &parker, cx, what, |step| self.handle_step(step, &shard, find))
        );
        Poll::Ready(self.end_wait(found, &shard).map_err(RecvTimeoutError::without_limit))
    }
}

impl<M: 'static> Stream for Merge<M> {
    type Item = (Seq, M);

    /// The next message; `None` when all receivers have closed.
    ///
    /// Passes over [notices](crate::Notice), and [counts](Merge::passed_notices) them: [`events`](Merge::events) has
    /// them.
    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<(Seq, M)>> {
        let merge = self.get_mut();
        let mut task_wait = std::mem::take(&mut merge.task_wait);
        let message = loop {
            let found = merge.poll_message(&mut task_wait, cx);
            if let Poll::Ready(Err(RecvError::Notice)) = found {
                let notice = merge.take_event(NextEvent::Notice);
                merge.stream.passed_notices += u64::from(notice.is_some());
            } else {
                break found;
            }
        };
        merge.task_wait = task_wait;
        message.map(|found| merge.stream.end_if_closed(found))
    }
}

impl<M: 'static> FusedStream for Merge<M> {
    fn is_terminated(&self) -> bool {
        self.stream.has_ended
    }
}
