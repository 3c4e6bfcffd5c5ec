//! `SharedSender`: one lane for several threads. `SharedSending`: its future.
//!
//! The lane and its lock are in [`shared_queue`](super::shared_queue).

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use super::queued_send::QueuedSend;
use super::sender::Sender;
use super::shared_queue::{Outcome, Place, SharedQueue, Submitted};
use crate::engine::clock::Seq;
use crate::engine::driver::{Condition, TaskWait, Unfinished};
use crate::engine::error::{SendError, SendTimeoutError, TrySendError};
use crate::engine::event::Source;
use crate::engine::receive::Address;
use crate::engine::wait::Deadline;
use crate::sync::{Arc, ThreadBudget};

/// Sends to one receiver from several threads or tasks, by `&self`.
///
/// This is a handle. Clones share one lane, behind a short lock. [`Sender::into_shared`] creates it.
///
/// A [`Sender`] for each thread is faster. A shared sender is for places where only `&self` is at hand: the state that
/// the handlers of a service share, a logger, a callback.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let engine = mainspring::Engine::new();
/// let (tx, mut rx) = engine.channel();
/// let log = tx.into_shared();
/// std::thread::scope(|scope| {
///     for n in 0..3 {
///         scope.spawn({
///             let log = &log;
///             move || log.send(n)
///         });
///     }
/// });
/// drop(log);
/// assert_eq!(rx.messages().map(|(_, n)| n).sum::<u32>(), 3);
/// # Ok(()) }
/// ```
///
/// # Order
///
/// Messages get their sequence numbers in the order of the calls. For a task, the first poll of the future counts as
/// the call.
///
/// # Blocking
///
/// The lock is held while a value is written, never while a thread waits or user code runs. While the lane is full, the
/// values of waiting calls stand in a queue. While a call waits for its sequence number
/// ([`send_stamped`](Self::send_stamped)), all later calls wait, too.
///
/// # Closing
///
/// A shared sender is closed when its receiver was dropped, when a [fence](crate::Marker::fence) has ended the lane, or
/// when the engine is closed. Then every call that sends returns its value in an error, which tells the
/// [reason](crate::Reason).
pub struct SharedSender<T: Send + 'static> {
    queue: Arc<SharedQueue<T>>,
    /// Ends the lane when the last handle is dropped. Wakers can keep the queue itself for longer.
    lifetime: Arc<CloseOnDrop<T>>,
}

struct CloseOnDrop<T: Send + 'static>(Arc<SharedQueue<T>>);

impl<T: Send + 'static> Drop for CloseOnDrop<T> {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl<T: Send + 'static> Sender<T> {
    /// Turns the sender into one that several threads can use by `&self`.
    ///
    /// ```
    /// let (tx, mut rx) = mainspring::Engine::new().channel();
    /// let orders = tx.into_shared();
    /// orders.clone().send("buy")?;
    /// orders.send("sell")?;
    /// assert_eq!((rx.recv()?.1, rx.recv()?.1), ("buy", "sell"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn into_shared(self) -> SharedSender<T> {
        SharedSender::new(self)
    }
}

impl<T: Send + 'static> SharedSender<T> {
    fn new(sender: Sender<T>) -> Self {
        let queue = SharedQueue::new(sender);
        Self { lifetime: Arc::new(CloseOnDrop(queue.clone())), queue }
    }

    /// Sends a value; waits while the lane is full.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full or earlier calls wait. In a task, use [`send_async`](Self::send_async).
    ///
    /// # Errors
    ///
    /// If the sender is [closed](Self#closing). The error returns the value.
    #[inline]
    pub fn send(&self, value: T) -> Result<(), SendError<T>> {
        match self.queue.submit(value, false) {
            Submitted::Sent => Ok(()),
            Submitted::Refused(error) => Err(error),
            Submitted::Queued(place) => self.wait(&place).map(drop),
        }
    }

    /// Sends a value if the lane has a free slot now and no earlier call waits.
    ///
    /// # Blocking
    ///
    /// Does not wait for the receiver, but for the short lock that the clones share. If the value cannot be sent, the
    /// call has the lane's messages numbered, as [`Sender::try_send`] does.
    ///
    /// # Errors
    ///
    /// [`Full`](TrySendError::Full) if the lane is full or an earlier call waits, or another variant if the sender is
    /// [closed](Self#closing). The error returns the value.
    pub fn try_send(&self, value: T) -> Result<(), TrySendError<T>> {
        match self.queue.try_send(value) {
            Err(TrySendError::Full(value)) => {
                self.queue.number_full_lane();
                self.queue.try_send(value)
            }
            result => result,
        }
    }

    /// Sends a value; waits while the lane is full, but no longer than `timeout`.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full or earlier calls wait, but no longer than `timeout`. The limit does not
    /// cover the short lock that the clones share.
    ///
    /// # Errors
    ///
    /// [`Timeout`](SendTimeoutError::Timeout) if the value could not be sent in time, or another variant if the sender
    /// is [closed](Self#closing). The error returns the value.
    pub fn send_timeout(&self, value: T, timeout: Duration) -> Result<(), SendTimeoutError<T>> {
        let place = match self.queue.submit(value, false) {
            Submitted::Sent => return Ok(()),
            Submitted::Refused(error) => return Err(error.into()),
            Submitted::Queued(place) => place,
        };
        let mut queued = QueuedSend { queue: &self.queue, place: &place };
        let waited = self.queue.shard().wait(&mut queued, Deadline::after(timeout));
        // The value may have left the queue at the last moment.
        if waited == Err(Unfinished::Timeout)
            && let Some(value) = self.queue.dequeue(&place)
        {
            return Err(SendTimeoutError::Timeout(value));
        }
        self.queue.final_outcome(&place).map(drop).map_err(SendTimeoutError::from)
    }

    /// Sends a value, waits for its sequence number, and returns the number.
    ///
    /// When the call returns, the clock has reached the number. So every message that is sent after that has a higher
    /// number, on each thread that learns of the return.
    ///
    /// # Blocking
    ///
    /// Blocks the thread while the lane is full or earlier calls wait, and until the value has its number.
    /// Later calls on this lane wait meanwhile.
    ///
    /// # Errors
    ///
    /// If the sender is [closed](Self#closing) before the value has its number. The error returns the value.
    ///
    /// # Deadlocks
    ///
    /// If the receiver is dropped meanwhile, this call returns after the receiver has dropped its unread messages. So
    /// the destructor of a message must not wait for a thread that is in this call.
    pub fn send_stamped(&self, value: T) -> Result<Seq, SendError<T>> {
        match self.queue.submit(value, true) {
            Submitted::Refused(error) => Err(error),
            Submitted::Queued(place) => self.wait(&place).map(expect_seq),
            Submitted::Sent => unreachable!("a call that needs the number is queued"),
        }
    }

    /// Sends a value; the task waits while the lane is full.
    ///
    /// While the lane is full, the value stands in a queue, and the thread that frees a slot sends it.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # smol::block_on(async {
    /// let engine = mainspring::Engine::new();
    /// let (tx, mut rx) = engine.channel();
    /// let shared = tx.into_shared();
    /// shared.send_async("by reference").await?;
    /// let seq = shared.send_stamped_async("numbered").await?;
    /// assert_eq!(seq.get(), 2);
    /// assert_eq!(rx.recv_async().await?, (1.into(), "by reference"));
    /// # Ok(()) })}
    /// ```
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready may have sent the value. Otherwise it drops the value.
    /// [`SharedSending::into_inner`] tells, and returns a value that was not sent.
    ///
    /// # Errors
    ///
    /// If the sender is [closed](Self#closing). The error returns the value.
    #[inline]
    pub fn send_async(&self, value: T) -> SharedSending<'_, T> {
        SharedSending::new(&self.queue, value, false)
    }

    /// Sends a value and returns its sequence number; the task waits for the number.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has sent the value if the value had left the queue. Otherwise it
    /// drops the value. [`SharedStamping::into_inner`] tells which, and returns a value that was not sent.
    ///
    /// # Errors
    ///
    /// If the sender is [closed](Self#closing) before the value has its number. The error returns the value.
    ///
    /// # Deadlocks
    ///
    /// If the receiver is dropped meanwhile, the future is ready after the receiver has dropped its unread messages. So
    /// the destructor of a message must not wait for a task that awaits this future.
    pub fn send_stamped_async(&self, value: T) -> SharedStamping<'_, T> {
        SharedStamping(SharedSending::new(&self.queue, value, true))
    }

    #[inline(never)]
    fn wait(&self, place: &Place) -> Outcome<T> {
        // Fails if the engine is closed.
        self.queue.shard().wait(&mut QueuedSend { queue: &self.queue, place }, None).ok();
        self.queue.final_outcome(place)
    }

    /// Returns a handle that names this lane, for a [gate](crate::Marker::gate) or a [fence](crate::Marker::fence).
    pub fn source(&self) -> Source {
        self.queue.source()
    }

    /// Returns the address of the receiver.
    pub fn address(&self) -> Address<T> {
        self.queue.address().clone()
    }

    /// Returns whether nothing more can be sent. True is final, and false may be outdated on return.
    pub fn is_closed(&self) -> bool {
        self.queue.with_sender(Sender::is_closed)
    }

    /// Returns how many messages of this lane were not received yet, at some moment during the call.
    ///
    /// Values of calls that wait for a free slot do not count.
    pub fn len(&self) -> usize {
        self.queue.with_sender(Sender::len)
    }

    /// Returns whether the receiver has received everything that was sent on this lane.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns how many messages the lane holds.
    pub fn capacity(&self) -> usize {
        self.queue.with_sender(Sender::capacity)
    }
}

fn expect_seq(seq: Option<Seq>) -> Seq {
    seq.expect("a call that needs the number gets it")
}

impl<T: Send + 'static> Clone for SharedSender<T> {
    /// Creates another handle of the same lane.
    fn clone(&self) -> Self {
        Self { queue: self.queue.clone(), lifetime: self.lifetime.clone() }
    }
}

impl<T: Send + 'static> From<Sender<T>> for SharedSender<T> {
    fn from(sender: Sender<T>) -> Self {
        Self::new(sender)
    }
}

impl<T: Send + 'static> fmt::Debug for SharedSender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedSender")
            .field("to", &self.queue.address().name())
            .field("len", &self.len())
            .field("capacity", &self.capacity())
            .field("closed", &self.is_closed())
            .finish_non_exhaustive()
    }
}

/// Sends a value as a task, on a lane that several threads share. [`SharedSender::send_async`] returns it.
///
/// # Cancel safety
///
/// A future that is dropped before it is ready has sent the value if the value had reached the lane.
/// Otherwise it drops the value. [`into_inner`](Self::into_inner) tells which, and returns a value that was not sent.
///
/// If the future is forgotten ([`std::mem::forget`]) after a poll, the value is sent in its turn.
#[must_use = "futures do nothing unless they are polled"]
pub struct SharedSending<'a, T: Send + 'static> {
    queue: &'a Arc<SharedQueue<T>>,
    /// Until the first poll.
    value: Option<T>,
    needs_seq: bool,
    /// After the first poll, if the value had to be queued.
    queued: Option<(Place, TaskWait)>,
    /// The first poll has sent the value, and has yielded.
    is_sent: bool,
    budget: ThreadBudget,
}

impl<'a, T: Send + 'static> SharedSending<'a, T> {
    fn new(queue: &'a Arc<SharedQueue<T>>, value: T, needs_seq: bool) -> Self {
        Self {
            queue,
            value: Some(value),
            needs_seq,
            queued: None,
            is_sent: false,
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
        // The value takes its place before the task yields. Otherwise later calls would pass it.
        let yields = self.budget.poll_proceed(cx).is_pending();
        if let Some(value) = self.value.take() {
            match self.queue.submit(value, self.needs_seq) {
                Submitted::Sent if yields => self.is_sent = true,
                Submitted::Sent => return Poll::Ready(Ok(None)),
                // The next poll is refused, too.
                Submitted::Refused(error) if yields => self.value = Some(error.value),
                Submitted::Refused(error) => return Poll::Ready(Err(error)),
                Submitted::Queued(place) => self.queued = Some((place, TaskWait::default())),
            }
        }
        if yields {
            return Poll::Pending;
        }
        if std::mem::take(&mut self.is_sent) { Poll::Ready(Ok(None)) } else { self.poll_queued(cx) }
    }

    #[inline(never)]
    fn poll_queued(&mut self, cx: &Context<'_>) -> Poll<Outcome<T>> {
        let (place, task_wait) = self.queued.as_mut().expect("polled after it was ready");
        let mut queued = QueuedSend { queue: self.queue, place };
        let shard = self.queue.shard();
        if !shard.leaves_task_to_queue(&queued, task_wait) {
            // Fails if the engine is closed.
            ready!(shard.poll(&mut queued, task_wait, cx)).ok();
        } else if !queued.look() && self.queue.register(place, cx.waker().clone()) {
            return Poll::Pending;
        }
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
/// [`SharedSender::send_stamped_async`] returns it.
///
/// # Cancel safety
///
/// As for [`SharedSending`]. A value that has left the queue is sent, and later calls wait until it has its number.
#[derive(Debug)]
#[must_use = "futures do nothing unless they are polled"]
pub struct SharedStamping<'a, T: Send + 'static>(SharedSending<'a, T>);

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
