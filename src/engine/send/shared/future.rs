//! `SharedSending` and `SharedStamping`: how a task sends on a shared lane.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use super::queue::{Place, SharedQueue, Submitted};
use super::state::Outcome;
use crate::engine::clock::Seq;
use crate::engine::driver::TaskWait;
use crate::engine::error::SendError;
use crate::sync::{Arc, ThreadBudget};

/// Sends a value as a task, on a lane that several threads share.
///
/// [`SharedSender::send_async`](crate::SharedSender::send_async) and
/// [`SharedBroadcaster::send_async`](crate::SharedBroadcaster::send_async) return it.
///
/// # Cancel safety
///
/// A future that is dropped before it is ready has sent the value if the value had reached the lane.
/// Otherwise it drops the value. [`into_inner`](Self::into_inner) tells which, and returns a value that was not sent.
///
/// A poll that finds a free slot never sends the value and then says `Pending`. If the task has to yield, the value
/// keeps its place, and is sent by the next poll. Only a later call on the same lane, or the drop of the last handle,
/// sends it before that.
///
/// If the future is forgotten ([`std::mem::forget`]) after a poll, the value is sent in its turn.
#[must_use = "futures do nothing unless they are polled"]
pub struct SharedSending<'a, T: Send + 'static> {
    queue: &'a Arc<SharedQueue<T>>,
    /// Until the first poll.
    value: Option<T>,
    needs_seq: bool,
    /// After the first poll, if the value was queued or deferred.
    queued: Option<(Place, TaskWait)>,
    /// The first poll has deferred the value, and has yielded.
    is_deferred: bool,
    budget: ThreadBudget,
}

impl<'a, T: Send + 'static> SharedSending<'a, T> {
    pub(super) fn new(queue: &'a Arc<SharedQueue<T>>, value: T, needs_seq: bool) -> Self {
        Self {
            queue,
            value: Some(value),
            needs_seq,
            queued: None,
            is_deferred: false,
            budget: ThreadBudget::default(),
        }
    }

    /// Cancels sending, and returns the value if it was not sent.
    pub fn into_inner(mut self) -> Option<T> {
        let queued = self.queued.take().and_then(|(place, _)| self.queue.cancel(&place));
        self.value.take().or(queued)
    }

    #[inline(always)]
    fn poll_outcome(&mut self, cx: &Context<'_>) -> Poll<Outcome<T>> {
        if self.budget.poll_proceed(cx).is_pending() {
            ready!(self.take_place());
        }
        if let Some(value) = self.value.take() {
            let queue = self.queue;
            match if self.needs_seq { queue.stamp(value) } else { queue.submit(value) } {
                Submitted::Sent(seq) => return self.budget.record(Poll::Ready(Ok(seq))),
                Submitted::Refused(error) => return self.budget.record(Poll::Ready(Err(error))),
                Submitted::Queued(place) => self.queued = Some((place, TaskWait::default())),
            }
        }
        let outcome = self.poll_queued(cx);
        self.budget.record(outcome)
    }

    /// Has the value take its place before the task yields. Otherwise later calls would pass it. Ready if the call
    /// has to wait for a slot, and so needs no other yield.
    #[cold]
    fn take_place(&mut self) -> Poll<()> {
        let value = self.value.take().expect("polled after it was ready");
        match self.queue.defer(value, self.needs_seq) {
            Ok(Submitted::Queued(place)) => {
                self.queued = Some((place, TaskWait::default()));
                self.is_deferred = true;
            }
            // The next poll is refused, too.
            Ok(Submitted::Refused(error)) => self.value = Some(error.value),
            Ok(Submitted::Sent(_)) => unreachable!("a deferred value is not sent"),
            Err(value) => {
                self.value = Some(value);
                return Poll::Ready(());
            }
        }
        Poll::Pending
    }

    #[inline(never)]
    fn poll_queued(&mut self, cx: &Context<'_>) -> Poll<Outcome<T>> {
        let (place, task_wait) = self.queued.as_mut().expect("polled after it was ready");
        if std::mem::take(&mut self.is_deferred)
            && let Some(sent) = self.queue.resume(place)
        {
            self.queued = None;
            return Poll::Ready(sent.map(|()| None));
        }
        // Fails if the engine is closed.
        ready!(self.queue.poll(place, task_wait, cx)).ok();
        let outcome = self.queue.final_outcome(place);
        self.queued = None;
        Poll::Ready(outcome)
    }
}

// No field is ever pinned.
impl<T: Send + 'static> Unpin for SharedSending<'_, T> {}

impl<T: Send + 'static> Future for SharedSending<'_, T> {
    type Output = Result<(), SendError<T>>;

    /// # Panics
    ///
    /// If the future is polled after it was ready.
    #[inline]
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.get_mut().poll_outcome(cx).map(|outcome| outcome.map(drop))
    }
}

impl<T: Send + 'static> Drop for SharedSending<'_, T> {
    #[inline]
    fn drop(&mut self) {
        if let Some((place, _)) = &self.queued {
            drop(self.queue.cancel(place));
        }
    }
}

/// Sends a value as a task, on a lane that several threads share, and waits for its sequence number.
///
/// [`SharedSender::send_stamped_async`](crate::SharedSender::send_stamped_async) and
/// [`SharedBroadcaster::send_stamped_async`](crate::SharedBroadcaster::send_stamped_async) return it.
///
/// # Cancel safety
///
/// As for [`SharedSending`]. A value that has left the queue is sent, and later calls wait until it has its number.
#[derive(Debug)]
#[must_use = "futures do nothing unless they are polled"]
pub struct SharedStamping<'a, T: Send + 'static>(pub(super) SharedSending<'a, T>);

impl<T: Send + 'static> SharedStamping<'_, T> {
    /// Cancels sending, and returns the value if it was not sent.
    pub fn into_inner(self) -> Option<T> {
        self.0.into_inner()
    }
}

impl<T: Send + 'static> Future for SharedStamping<'_, T> {
    type Output = Result<Seq, SendError<T>>;

    /// # Panics
    ///
    /// If the future is polled after it was ready.
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.get_mut().0.poll_outcome(cx).map(|outcome| outcome.map(expect_seq))
    }
}

impl<T: Send + 'static> fmt::Debug for SharedSending<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedSending")
            .field("queued", &self.queued.is_some())
            .finish_non_exhaustive()
    }
}

#[inline]
pub(super) fn expect_seq(seq: Option<Seq>) -> Seq {
    seq.expect("a call that needs the number gets it")
}
