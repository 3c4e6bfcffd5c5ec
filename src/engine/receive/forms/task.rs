//! The forms of receiving for tasks: futures and streams.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use futures_core::stream::FusedStream;

use super::{CallPhase, Event, Found, Next, Reader, Waiter, event_policy, message_policy};
use crate::engine::clock::Seq;
use crate::engine::driver::{Caller, Policy};
use crate::engine::error::RecvError;
use crate::engine::receive::reader::Look;

/// A receiver or a merge, as a future borrows it.
pub(in crate::engine::receive) trait Receiving {
    type Reader: Reader;

    fn parts(&mut self) -> (&mut Waiter, &mut Self::Reader);
}

/// Ends the wait of a task when its future is dropped.
pub(in crate::engine::receive) struct WaitGuard<'a, S: Receiving>(
    pub(in crate::engine::receive) &'a mut S,
);

impl<'a, S: Receiving> WaitGuard<'a, S> {
    #[inline]
    pub(in crate::engine::receive) fn new(receiving: &'a mut S) -> Self {
        // A task that parked here before may have waited for something else, and would be woken only for that.
        receiving.parts().0.task_wait.finish();
        Self(receiving)
    }

    /// Polls for the next event.
    pub(in crate::engine::receive) fn poll_event(
        &mut self,
        cx: &Context<'_>,
    ) -> Poll<Result<Event<<S::Reader as Reader>::Message>, RecvError>> {
        let (waiter, reader) = self.0.parts();
        loop {
            ready!(waiter.budget.poll_proceed(cx));
            let ready = reader.find_ready().then_some(Next::Message);
            let found = match ready.or_else(|| reader.find_event()) {
                Some(next) => Poll::Ready(next),
                None => {
                    waiter.poll(reader, event_policy(reader), None, cx, &mut Reader::find_event)
                }
            };
            let next = ready!(waiter.budget.record(found));
            waiter.task_wait.finish();
            if let Some(event) = reader.take_event(next) {
                return Poll::Ready(event.ok_or(RecvError::Closed));
            }
        }
    }

    /// Waits for a message, and lets `take` have up to `max`. It returns how many it has taken.
    pub(in crate::engine::receive) fn batch<F>(
        self,
        max: usize,
        mut take: F,
    ) -> impl Future<Output = Result<usize, RecvError>> + Unpin + use<'a, S, F>
    where
        F: FnMut(&mut S::Reader) -> usize + Unpin,
    {
        let mut phase = CallPhase::BatchBegins;
        poll_fn(move |cx| {
            let (waiter, reader) = self.0.parts();
            ready!(waiter.budget.poll_proceed(cx));
            if max == 0 {
                return waiter.budget.record(Poll::Ready(Ok(0)));
            }
            reader.note(std::mem::replace(&mut phase, CallPhase::Waits));
            let mut taken = 0;
            while taken == 0 {
                let found = waiter.poll_ensure_message(reader, cx);
                ready!(waiter.budget.record(found))?;
                taken = take(reader);
            }
            Poll::Ready(Ok(taken))
        })
    }
}

impl<S: Receiving> Drop for WaitGuard<'_, S> {
    #[inline]
    fn drop(&mut self) {
        self.0.parts().0.task_wait.finish();
    }
}

impl Waiter {
    /// Polls for the next message.
    #[inline(always)]
    pub(in crate::engine::receive) fn poll_message<R: Reader>(
        &mut self,
        reader: &mut R,
        cx: &Context<'_>,
    ) -> Poll<Result<(Seq, R::Message), RecvError>> {
        ready!(self.budget.poll_proceed(cx));
        let found = self.poll_next_message(reader, cx);
        self.budget.record(found)
    }

    #[inline]
    fn poll_next_message<R: Reader>(
        &mut self,
        reader: &mut R,
        cx: &Context<'_>,
    ) -> Poll<Result<(Seq, R::Message), RecvError>> {
        if let Some(message) = reader.take_at_hand() {
            return Poll::Ready(Ok(message));
        }
        ready!(self.poll_ensure_message(reader, cx))?;
        let Some(message) = reader.take_message() else {
            // The message is lost, since a group has removed the receiver.
            std::hint::cold_path();
            cx.waker().wake_by_ref();
            return Poll::Pending;
        };
        Poll::Ready(Ok(message))
    }

    /// Ends a poll that has found a message by itself.
    #[inline(always)]
    pub(in crate::engine::receive) fn finish_poll<M>(
        &mut self,
        message: M,
    ) -> Poll<Result<M, RecvError>> {
        self.task_wait.finish();
        self.budget.record(Poll::Ready(Ok(message)))
    }

    /// Polls a `Stream` of messages by `poll_message`. Passes over notices, and counts them.
    #[inline]
    pub(in crate::engine::receive) fn poll_stream<S: Receiving, M>(
        receiving: &mut S,
        poll_message: impl Fn(&mut S) -> Poll<Result<M, RecvError>>,
    ) -> Poll<Option<M>> {
        loop {
            let found = ready!(poll_message(receiving));
            let (waiter, reader) = receiving.parts();
            if !matches!(found, Err(RecvError::Notice)) {
                waiter.has_ended = found.is_err();
                return Poll::Ready(found.ok());
            }
            waiter.pass_notice(reader);
        }
    }

    /// Passes over the notice that comes next.
    pub(in crate::engine::receive) fn pass_notice(&mut self, reader: &mut impl Reader) {
        self.passed_notices += u64::from(reader.take_notice().is_some());
    }

    /// Is ready when there is a message.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(in crate::engine::receive) fn poll_ensure_message<R: Reader>(
        &mut self,
        reader: &mut R,
        cx: &Context<'_>,
    ) -> Poll<Result<(), RecvError>> {
        let look = reader.look_unless_gathering();
        if look == Look::Found {
            self.task_wait.finish();
            return Poll::Ready(Ok(()));
        }
        self.poll_in_runner(reader, look, cx)
    }

    #[inline(never)]
    fn poll_in_runner<R: Reader>(
        &mut self,
        reader: &mut R,
        look: Look,
        cx: &Context<'_>,
    ) -> Poll<Result<(), RecvError>> {
        let Some(shard) = &self.shard else { return Poll::Ready(Err(RecvError::Closed)) };
        let policy = message_policy(reader, shard);
        self.poll(reader, policy, Some(look), cx, &mut R::find_message).map(Next::expect_message)
    }

    /// Is ready when `find` finds what comes next.
    fn poll<R: Reader>(
        &mut self,
        reader: &mut R,
        policy: Policy,
        first_look: Option<Look>,
        cx: &Context<'_>,
        find: &mut dyn FnMut(&mut R) -> Option<Next>,
    ) -> Poll<Next> {
        let Self { shard: Some(shard), parker, task_wait, .. } = self else {
            return Poll::Ready(Next::Closed);
        };
        let mut found = Found::new(reader, find, policy, Caller::Task, parker);
        found.first_look = first_look;
        shard.poll(&mut found, task_wait, cx).map(|_| found.next)
    }
}

/// A stream of events, by a function that polls for the next.
pub(in crate::engine::receive) struct EventStream<F> {
    poll: F,
    has_ended: bool,
}

impl<F> EventStream<F> {
    pub(in crate::engine::receive) fn new(poll: F) -> Self {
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
