//! Receiving from a merge in a task: one waker serves all its receivers.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_core::Stream;
use futures_core::stream::FusedStream;

use super::Merge;
use super::reader::MergeReader;
use crate::engine::clock::Seq;
use crate::engine::driver::Caller;
use crate::engine::error::RecvError;
use crate::engine::receive::Event;
use crate::engine::receive::forms::{EventStream, Receiving, WaitGuard, Waiter};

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
        let guard = WaitGuard::new(self);
        poll_fn(move |cx| guard.0.poll_message(cx))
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
    pub fn handle_batch_async<'a, F>(
        &'a mut self,
        max: usize,
        mut f: F,
    ) -> impl Future<Output = Result<usize, RecvError>> + Unpin + use<'a, M, F>
    where
        F: FnMut(Seq, M) + Unpin + 'a,
    {
        WaitGuard::new(self).batch(max, move |reader| reader.take_batch(max, Caller::Task, &mut f))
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
        let mut guard = WaitGuard::new(self);
        poll_fn(move |cx| guard.poll_event(cx))
    }

    /// Returns a `Stream` of events: messages, [notices](crate::Notice), and the news that the clock has moved.
    ///
    /// The merge itself is a `Stream` of messages only.
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the stream loses no event.
    pub fn events(&mut self) -> impl FusedStream<Item = Event<M>> + Send + Unpin + '_ {
        let mut guard = WaitGuard::new(self);
        EventStream::new(move |cx: &Context<'_>| guard.poll_event(cx))
    }

    /// Returns how many [notices](crate::Notice) the merge has passed over while it was used as a `Stream`.
    pub fn passed_notices(&self) -> u64 {
        self.waiter.passed_notices
    }

    fn poll_message(&mut self, cx: &Context<'_>) -> Poll<Result<(Seq, M), RecvError>> {
        self.waiter.poll_message(&mut self.reader, cx)
    }
}

impl<M: 'static> Receiving for Merge<M> {
    type Reader = MergeReader<M>;

    fn parts(&mut self) -> (&mut Waiter, &mut MergeReader<M>) {
        (&mut self.waiter, &mut self.reader)
    }
}

impl<M: 'static> Stream for Merge<M> {
    type Item = (Seq, M);

    /// The next message; `None` when all receivers have closed.
    ///
    /// Passes over [notices](crate::Notice), and [counts](Merge::passed_notices) them: [`events`](Merge::events) has
    /// them.
    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<(Seq, M)>> {
        Waiter::poll_stream(self.get_mut(), |merge| merge.poll_message(cx))
    }
}

impl<M: 'static> FusedStream for Merge<M> {
    fn is_terminated(&self) -> bool {
        self.waiter.has_ended
    }
}
