//! Receiving in a task: the receiver leaves a waker in place of a parked thread.
//!
//! Any runtime will do. A task can use a receiver now and a thread later; the last of them is woken. A future that is
//! dropped before it is ready has received nothing, since a message leaves its lane only when it is returned. A future
//! that is always ready gives way now and then ([`Budget`](crate::engine::wait::Budget)).

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use futures_core::stream::FusedStream;

use super::event_reader::EventReader;
use super::{Event, Receiver, to_result};
use crate::engine::clock::Seq;
use crate::engine::driver::Caller;
use crate::engine::error::{RecvError, RecvTimeoutError};
use crate::sync::Mechanism;

impl<T: Send + 'static> Receiver<T> {
    /// Receives the next message and its sequence number; the task waits until there is one.
    ///
    /// A task that always finds a message gives way to others of its executor after 128: the future then asks to be
    /// polled again, although there is a message. So to look without waiting, use [`try_recv`](Self::try_recv).
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # smol::block_on(async {
    /// let engine = mainspring::Engine::new();
    /// let (mut tx, mut rx) = engine.channel();
    /// tx.send_async("hello").await?;
    /// assert_eq!(rx.recv_async().await?, (1.into(), "hello"));
    /// # Ok(()) })}
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: a future that is dropped before it is ready has received nothing.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come, and [`Notice`](RecvError::Notice) if a
    /// [notice](crate::Notice) comes next: [`recv_event_async`](Self::recv_event_async) takes it.
    #[inline]
    pub fn recv_async(
        &mut self,
    ) -> impl Future<Output = Result<(Seq, T), RecvError>> + Send + Unpin + '_ {
        let guard = WaitGuard::new(self);
        poll_fn(move |cx| guard.0.poll_message(cx))
    }

    /// Waits as a task for a message, then passes it and the messages behind it, up to `max`, to `f`. Returns how many.
    ///
    /// Slots of a sender's lane become free when a quarter of the lane has been read, and at the end of the batch.
    /// A poll waits for no pass of another thread: the batch then ends with the messages that were handed out.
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
    ) -> impl Future<Output = Result<usize, RecvError>> + Unpin + use<'a, T, F>
    where
        F: FnMut(Seq, T) + Unpin + 'a,
    {
        self.batch_async(max, move |events| events.take_batch(max, Caller::Task, &mut f))
    }

    /// Waits as a task for a message, then lends it and the messages behind it, up to `max`, to `f`. Returns how many.
    ///
    /// No message is moved or cloned. Slots of a sender's lane become free when a quarter of the lane has been read,
    /// and at the end of the batch.
    /// A poll waits for no pass of another thread: the batch then ends with the messages that were handed out.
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
    /// If `f` panics. The message that `f` was lent has been received; the next messages have not.
    pub fn recv_batch_ref_async<'a, F>(
        &'a mut self,
        max: usize,
        mut f: F,
    ) -> impl Future<Output = Result<usize, RecvError>> + Unpin + use<'a, T, F>
    where
        F: FnMut(Seq, &T) + Unpin + 'a,
    {
        self.batch_async(max, move |events| events.lend_batch(max, Caller::Task, &mut f))
    }

    /// Waits for messages, and lets `take` have them. It returns how many it has taken.
    fn batch_async<'a, F>(
        &'a mut self,
        max: usize,
        mut take: F,
    ) -> impl Future<Output = Result<usize, RecvError>> + Unpin + use<'a, T, F>
    where
        F: FnMut(&mut EventReader<T>) -> usize + Unpin + 'a,
    {
        let (guard, mut has_begun) = (WaitGuard::new(self), false);
        poll_fn(move |cx| {
            let mut taken = 0;
            let receiver = &mut *guard.0;
            ready!(receiver.budget.poll_proceed(cx));
            if max == 0 {
                return receiver.budget.record(Poll::Ready(Ok(0)));
            }
            match std::mem::replace(&mut has_begun, true) {
                false => receiver.events.begin_batch(),
                true => receiver.events.note_wait(),
            }
            while taken == 0 {
                let found = receiver.poll_run(cx);
                if let Err(error) = ready!(receiver.budget.record(found)) {
                    return Poll::Ready(Err(error.without_limit()));
                }
                taken = take(&mut receiver.events);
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
    ) -> impl Future<Output = Result<Event<T>, RecvError>> + Send + Unpin + '_ {
        let guard = WaitGuard::new(self);
        poll_fn(move |cx| guard.0.poll_event(cx))
    }

    /// Returns a `Stream` of events: messages, [notices](crate::Notice), and the news that the clock has moved.
    ///
    /// The receiver itself is a `Stream` of messages only.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # smol::block_on(async {
    /// use mainspring::{Event, Notice};
    /// use smol::stream::StreamExt;
    /// let engine = mainspring::Engine::new();
    /// let (mut tx, mut rx) = engine.channel();
    /// engine.notify(&rx.address(), Notice::new("careful"))?.await?;
    /// tx.send(7)?;
    /// let mut events = rx.events();
    /// assert!(matches!(events.next().await, Some(Event::Notice(..))));
    /// assert_eq!(events.next().await, Some(Event::Message(2.into(), 7)));
    /// # Ok(()) })}
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the stream loses no event.
    pub fn events(&mut self) -> impl FusedStream<Item = Event<T>> + Send + Unpin + '_ {
        let guard = WaitGuard::new(self);
        EventStream::new(move |cx: &Context<'_>| guard.0.poll_event(cx))
    }

    /// Returns how many [notices](crate::Notice) the receiver has passed over while it was used as a `Stream`.
    pub fn passed_notices(&self) -> u64 {
        self.stream.passed_notices
    }

    fn poll_event(&mut self, cx: &Context<'_>) -> Poll<Result<Event<T>, RecvError>> {
        ready!(self.budget.poll_proceed(cx));
        let found = self.poll_next_event(cx);
        self.budget.record(found)
    }

    fn poll_next_event(&mut self, cx: &Context<'_>) -> Poll<Result<Event<T>, RecvError>> {
        let Self { shard, endpoint, events, task_wait, .. } = self;
        if let Some(found) = events.try_event() {
            return Poll::Ready(to_result(Ok(found)).map_err(RecvTimeoutError::without_limit));
        }
        let (what, parker) = (events.kind_of_event_wait(), endpoint.inbox.parker());
        let end = |step| events.handle_step(step, EventReader::try_event);
        let found = ready!(shard.poll(task_wait, parker, cx, what, end));
        Poll::Ready(to_result(events.end_wait(found)).map_err(RecvTimeoutError::without_limit))
    }

    #[inline(always)]
    pub(crate) fn poll_message(&mut self, cx: &Context<'_>) -> Poll<Result<(Seq, T), RecvError>> {
        match self.budget.spend_on(|| self.events.take_plain()) {
            Some(message) => Poll::Ready(Ok(message)),
            None => self.poll_other_message(cx),
        }
    }

    /// Apart from `poll_message`, which has to be small enough for the caller's loop.
    #[inline(never)]
    fn poll_other_message(&mut self, cx: &Context<'_>) -> Poll<Result<(Seq, T), RecvError>> {
        ready!(self.budget.poll_proceed(cx));
        let found = self.poll_next_message(cx);
        self.budget.record(found)
    }

    /// Ready when the next message can be lent, which the caller has to do at once.
    pub(super) fn poll_lendable(&mut self, cx: &Context<'_>) -> Poll<Result<(), RecvError>> {
        ready!(self.budget.poll_proceed(cx));
        while !self.events.begin_lending() {
            let found = self.poll_run(cx);
            if let Err(error) = ready!(self.budget.record(found)) {
                return Poll::Ready(Err(error.without_limit()));
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Passes over notices, and counts them.
    pub(super) fn poll_past_notices(
        &mut self,
        cx: &Context<'_>,
    ) -> Poll<Result<(Seq, T), RecvError>> {
        loop {
            let found = ready!(self.poll_message(cx));
            if !matches!(found, Err(RecvError::Notice)) {
                return Poll::Ready(found);
            }
            self.pass_notice();
        }
    }

    /// Passes over the notice that comes next.
    pub(super) fn pass_notice(&mut self) {
        self.stream.passed_notices += u64::from(self.events.take_notice().is_some());
    }

    #[inline]
    fn poll_next_message(&mut self, cx: &Context<'_>) -> Poll<Result<(Seq, T), RecvError>> {
        if let Some(message) = self.events.take_from_run() {
            return Poll::Ready(Ok(message));
        }
        if let Err(error) = ready!(self.poll_run(cx)) {
            return Poll::Ready(Err(error.without_limit()));
        }
        match self.events.take_from_run() {
            Some(message) => Poll::Ready(Ok(message)),
            None => Self::poll_again(cx),
        }
    }

    /// Asks to be polled again: the message that was there is lost, since a group has removed the receiver.
    #[cold]
    fn poll_again(cx: &Context<'_>) -> Poll<Result<(Seq, T), RecvError>> {
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Ready when the current run has a message left.
    ///
    /// A receiver that waits for one lane only parks without a pass if it can: its sender wakes it directly.
    #[inline(always)]
    fn poll_run(&mut self, cx: &Context<'_>) -> Poll<Result<(), RecvTimeoutError>> {
        let Self { shard, endpoint, events, task_wait, .. } = self;
        let parker = endpoint.inbox.parker();
        if !events.find_ready_in_lane() {
            if events.waits_for_one_lane() {
                if task_wait.is_still_parked(cx)
                    || shard.yield_task_once(task_wait, cx, || events.runs.has_pending())
                {
                    return Poll::Pending;
                }
                if Mechanism::DirectWake.is_on()
                    && events.runs.are_others_armed()
                    && shard.park_without_pass(task_wait, parker, cx)
                {
                    if !events.has_pending() {
                        return Poll::Pending;
                    }
                    task_wait.finish();
                }
            }
            if !events.find_ready() {
                return self.poll_run_with_pass(cx);
            }
        }
        task_wait.finish();
        Poll::Ready(Ok(()))
    }

    #[cold]
    fn poll_run_with_pass(&mut self, cx: &Context<'_>) -> Poll<Result<(), RecvTimeoutError>> {
        let Self { shard, endpoint, events, task_wait, .. } = self;
        let parker = endpoint.inbox.parker();
        let what = events.kind_of_wait(Caller::Task);
        let found = ready!(shard.poll(task_wait, parker, cx, what, |step| {
            events.handle_message_step(step, what, Caller::Task)
        }));
        Poll::Ready(to_result(events.end_wait(found)))
    }
}

impl<T: Send + 'static> Stream for Receiver<T> {
    type Item = (Seq, T);

    /// The next message; `None` when the receiver has closed.
    ///
    /// Passes over [notices](crate::Notice), and [counts](Receiver::passed_notices) them: [`events`](Receiver::events)
    /// has them.
    ///
    /// A task that always finds a message gives way to others of its executor after 128. A message counts as handled
    /// when the next is asked for. So with combinators that work on several messages at a time, the receiver's
    /// [`progress`](Receiver::progress) tells only that the work on a message has begun.
    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<(Seq, T)>> {
        let receiver = self.get_mut();
        let found = ready!(receiver.poll_past_notices(cx));
        Poll::Ready(receiver.stream.end_if_closed(found))
    }
}

impl<T: Send + 'static> FusedStream for Receiver<T> {
    fn is_terminated(&self) -> bool {
        self.stream.has_ended
    }
}

/// What a receiver or a merge has done as a `Stream` of messages.
#[derive(Default)]
pub(super) struct StreamState {
    /// It has returned `None`.
    pub(super) has_ended: bool,
    pub(super) passed_notices: u64,
}

impl StreamState {
    /// Turns the result of a poll into an item of the stream.
    #[inline]
    pub(super) fn end_if_closed<I>(&mut self, found: Result<I, RecvError>) -> Option<I> {
        self.has_ended = found.is_err();
        found.ok()
    }
}

/// A stream of events, by a function that polls for the next.
pub(super) struct EventStream<F> {
    poll: F,
    has_ended: bool,
}

impl<F> EventStream<F> {
    pub(super) fn new(poll: F) -> Self {
        Self { poll, has_ended: false }
    }
}

impl<T, F> Stream for EventStream<F>
where
    F: FnMut(&Context<'_>) -> Poll<Result<Event<T>, RecvError>> + Unpin,
{
    type Item = Event<T>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Event<T>>> {
        let Self { poll, has_ended } = self.get_mut();
        let event = ready!(poll(cx));
        *has_ended = event.is_err();
        Poll::Ready(event.ok())
    }
}

impl<T, F> FusedStream for EventStream<F>
where
    F: FnMut(&Context<'_>) -> Poll<Result<Event<T>, RecvError>> + Unpin,
{
    fn is_terminated(&self) -> bool {
        self.has_ended
    }
}

/// Ends the wait of a task when the future is dropped.
pub(super) struct WaitGuard<'a, T: Send + 'static>(pub(super) &'a mut Receiver<T>);

impl<'a, T: Send + 'static> WaitGuard<'a, T> {
    #[inline]
    pub(super) fn new(receiver: &'a mut Receiver<T>) -> Self {
        // A task that parked here before may have waited for something else, and would be woken only for that.
        receiver.task_wait.finish();
        Self(receiver)
    }
}

impl<T: Send + 'static> Drop for WaitGuard<'_, T> {
    #[inline]
    fn drop(&mut self) {
        self.0.task_wait.finish();
    }
}
