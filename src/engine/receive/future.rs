//! Receiving in a task: the receiver leaves a waker in place of a parked thread.
//!
//! Any runtime will do. A task can use a receiver now and a thread later; the last of them is woken. A future that is
//! dropped before it is ready has received nothing, since a message leaves its lane only when it is returned. A future
//! that is always ready gives way now and then ([`Budget`](crate::sync::Budget)).

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use futures_core::stream::FusedStream;

use super::event_reader::EventReader;
use super::forms::{EventStream, Receiving, WaitGuard, Waiter};
use super::short_cut::Glance;
use super::{Event, Receiver};
use crate::engine::clock::Seq;
use crate::engine::driver::Caller;
use crate::engine::error::RecvError;

impl<T: Send + 'static> Receiver<T> {
    /// Receives the next message and its sequence number; the task waits until there is one.
    ///
    /// A task that always finds a message gives way to others of its executor after 128 at most: the future then asks
    /// to be polled again, although there is a message. So to look without waiting, use [`try_recv`](Self::try_recv).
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
        NextMessage(WaitGuard::new(self))
    }

    /// Waits as a task for a message, then passes it and the messages behind it, up to `max`, to `f`. Returns how many.
    ///
    /// A message counts as handled when `f` returns, unless the receiver is a [stage](Self::stage).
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
    pub fn handle_batch_async<'a, F>(
        &'a mut self,
        max: usize,
        mut f: F,
    ) -> impl Future<Output = Result<usize, RecvError>> + Unpin + use<'a, T, F>
    where
        F: FnMut(Seq, T) + Unpin + 'a,
    {
        WaitGuard::new(self).batch(max, move |events| events.take_batch(max, Caller::Task, &mut f))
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
    pub fn handle_batch_ref_async<'a, F>(
        &'a mut self,
        max: usize,
        mut f: F,
    ) -> impl Future<Output = Result<usize, RecvError>> + Unpin + use<'a, T, F>
    where
        F: FnMut(Seq, &T) + Unpin + 'a,
    {
        WaitGuard::new(self).batch(max, move |events| events.lend_batch(max, Caller::Task, &mut f))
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
        let mut guard = WaitGuard::new(self);
        poll_fn(move |cx| guard.poll_event(cx))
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
        let mut guard = WaitGuard::new(self);
        EventStream::new(move |cx: &Context<'_>| guard.poll_event(cx))
    }

    /// Returns how many [notices](crate::Notice) the receiver has passed over while it was used as a `Stream`.
    pub fn passed_notices(&self) -> u64 {
        self.waiter.passed_notices
    }

    #[inline(always)]
    pub(crate) fn poll_message(&mut self, cx: &Context<'_>) -> Poll<Result<(Seq, T), RecvError>> {
        match self.waiter.budget.spend_on(|| self.events.take_plain()) {
            Some(message) => Poll::Ready(Ok(message)),
            None => self.poll_other_message(cx),
        }
    }

    /// Apart from `poll_message`, which has to be small enough for the caller's loop.
    #[inline(never)]
    fn poll_other_message(&mut self, cx: &Context<'_>) -> Poll<Result<(Seq, T), RecvError>> {
        let Self { waiter, events, .. } = self;
        if waiter.budget.is_spent() {
            return self.poll_any(cx);
        }
        if !events.runs.is_one_by_one() {
            return if events.waits_for_broadcasts() {
                self.poll_broadcast(cx)
            } else {
                self.poll_any(cx)
            };
        }
        match events.glance() {
            Glance::InRun | Glance::Inbox => self.poll_any(cx),
            Glance::OtherLane => self.poll_other_single(cx),
            Glance::CurrentLane => self.poll_single(cx),
            Glance::Nowhere => self.poll_empty(cx),
        }
    }

    #[inline(never)]
    fn poll_broadcast(&mut self, cx: &Context<'_>) -> Poll<Result<(Seq, T), RecvError>> {
        let Self { waiter, events, .. } = self;
        if events.runs.begin_next_broadcast() || events.runs.find_run() {
            if let Some(message) = events.take_from_run() {
                return waiter.finish_poll(message);
            }
        } else if events.park_for_broadcast(waiter, cx) {
            return waiter.budget.record(Poll::Pending);
        }
        self.poll_any(cx)
    }

    #[inline(always)]
    fn poll_empty(&mut self, cx: &Context<'_>) -> Poll<Result<(Seq, T), RecvError>> {
        let Self { waiter, events, .. } = self;
        if events.park_for_single(waiter, cx) {
            return waiter.budget.record(Poll::Pending);
        }
        self.poll_other_single(cx)
    }

    #[inline(never)]
    fn poll_other_single(&mut self, cx: &Context<'_>) -> Poll<Result<(Seq, T), RecvError>> {
        let Some(message) = self.events.take_other_single() else { return self.poll_any(cx) };
        self.waiter.finish_poll(message)
    }

    #[inline(always)]
    fn poll_single(&mut self, cx: &Context<'_>) -> Poll<Result<(Seq, T), RecvError>> {
        let Some(message) = self.events.take_single() else { return self.poll_any(cx) };
        self.waiter.finish_poll(message)
    }

    #[inline(never)]
    fn poll_any(&mut self, cx: &Context<'_>) -> Poll<Result<(Seq, T), RecvError>> {
        let Self { waiter, events, .. } = self;
        events.runs.is_of_task = true;
        waiter.poll_message(events, cx)
    }

    /// Ready when the next message can be lent, which the caller has to do at once.
    pub(super) fn poll_lendable(&mut self, cx: &Context<'_>) -> Poll<Result<(), RecvError>> {
        let Self { waiter, events, .. } = self;
        ready!(waiter.budget.poll_proceed(cx));
        while !events.begin_lending() {
            let found = waiter.poll_ensure_message(events, cx);
            if found != Poll::Ready(Ok(())) {
                return waiter.budget.record(found);
            }
        }
        waiter.budget.record(Poll::Ready(Ok(())))
    }
}

/// The future of [`Receiver::recv_async`]. The compiler would not inline the poll of a `poll_fn` into its task.
struct NextMessage<'a, T: Send + 'static>(WaitGuard<'a, Receiver<T>>);

impl<T: Send + 'static> Future for NextMessage<'_, T> {
    type Output = Result<(Seq, T), RecvError>;

    #[inline(always)]
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self(WaitGuard(receiver)) = self.get_mut();
        receiver.poll_message(cx)
    }
}

impl<T: Send + 'static> Receiving for Receiver<T> {
    type Reader = EventReader<T>;

    #[inline]
    fn parts(&mut self) -> (&mut Waiter, &mut EventReader<T>) {
        (&mut self.waiter, &mut self.events)
    }
}

impl<T: Send + 'static> Stream for Receiver<T> {
    type Item = (Seq, T);

    /// The next message; `None` when the receiver has closed.
    ///
    /// Passes over [notices](crate::Notice), and [counts](Receiver::passed_notices) them: [`events`](Receiver::events)
    /// has them.
    ///
    /// A task that always finds a message yields to its executor after 128 at most. A message counts as handled
    /// when the next is asked for. So with combinators that work on several messages at a time, the receiver's
    /// [`progress`](Receiver::progress) tells only that the work on a message has begun.
    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<(Seq, T)>> {
        Waiter::poll_stream(self.get_mut(), |receiver| receiver.poll_message(cx))
    }
}

impl<T: Send + 'static> FusedStream for Receiver<T> {
    fn is_terminated(&self) -> bool {
        self.waiter.has_ended
    }
}
