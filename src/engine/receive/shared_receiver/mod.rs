//! `SharedReceiver`: one receiver for several threads, a work queue.
//!
//! [`work_queue`] has the calls that wait, and hands messages out to them.

mod work_queue;

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;

use super::endpoint::Jobs;
use super::progress::Outcome;
use super::{Address, Receiver};
use crate::engine::clock::Seq;
use crate::engine::driver::TaskWait;
use crate::engine::error::{RecvError, RecvTimeoutError, TryRecvError};
use crate::engine::lane::Worker;
use crate::engine::wait::Deadline;
use crate::sync::{Arc, ThreadBudget, cooperative};
use work_queue::{CallKind, HasResult, RecvCall, RecvResult, WorkQueue, to_recv_result};

/// Receives for several threads or tasks, by `&self`: each message goes to one of them.
///
/// This is a handle, and a work queue: each message goes to one clone. [`Receiver::into_shared`] creates it.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let engine = mainspring::Engine::new();
/// let (mut tx, rx) = engine.channel();
/// let jobs = rx.into_shared();
/// let workers: Vec<_> = (0..3)
///     .map(|_| {
///         let jobs = jobs.clone();
///         std::thread::spawn(move || jobs.messages().map(|(_, n)| n).sum::<u64>())
///     })
///     .collect();
/// tx.send_batch(1..=100)?;
/// drop(tx);
/// assert_eq!(workers.into_iter().map(|worker| worker.join().unwrap()).sum::<u64>(), 5050);
/// # Ok(()) }
/// ```
///
/// # Order
///
/// Messages are handed out in the order of their sequence numbers, and to calls in the order of the calls. A message
/// that a [cancelled future](SharedReceiving#cancel-safety) passes on comes late: a handle can get it after one with a
/// higher number. What the workers do with the messages has no order. To keep together what belongs together, let a key
/// choose the worker: [`Outbox::send_keyed`](crate::Outbox::send_keyed).
///
/// # Blocking
///
/// A thread that sends to this receiver, or receives from it, also hands messages to the calls that wait: as long as
/// there are both. No lock is held while a thread waits or user code runs. A receiver for each worker is faster: a
/// group and [`Outbox::send_next`](crate::Outbox::send_next) do that, but a message then waits for its worker also
/// while another one is idle.
///
/// # Closing
///
/// As for a [`Receiver`](Receiver#closing). The receiver is dropped with the last handle. It skips
/// [notices](crate::Notice), also that of an [early end](Receiver::behind) in front of it: then it just closes.
///
/// No call returns `Closed` while a future can still give a message back. Such a message counts as unread, also in the
/// report of [`Engine::close`](crate::Engine::close).
///
/// # Progress
///
/// A job is unfinished until its worker asks for the next one or calls [`handled`](Self::handled), or until the closure
/// of [`handle_batch`](Self::handle_batch) has returned. It is lost if the worker drops its handle before, or if the
/// thread of a blocking call ends. The receiver's [progress](Receiver::progress) stays before the oldest unfinished
/// job. [`wait_handled`](crate::Progress::wait_handled) waits only for its own job, and fails if that is lost. A
/// topic's publisher gets a lost job back.
///
/// If the program holds that progress, or the receiver is a topic's, [`Engine::close`](crate::Engine::close) waits for
/// the unfinished jobs. Give each worker a clone of its own. Only threads that use the blocking calls are distinguished
/// when they share one handle. Among tasks on one handle, the next call of one counts as the end of another one's job.
///
/// # Cancel safety
///
/// A dropped `next` of the `Stream` has taken no message. The handle keeps its place among the calls, for its next call
/// of any form.
pub struct SharedReceiver<T: Send + 'static> {
    queue: Arc<WorkQueue<T>>,
    /// Drops the receiver with the last handle. Wakers can keep the queue itself for longer.
    lifetime: Arc<CloseOnDrop<T>>,
    /// Names the handle among the receiver's [`Jobs`]. None if these are not counted.
    key: Option<usize>,
    /// The call of this handle as a `Stream`.
    stream: Option<Box<TaskCall<T>>>,
}

struct CloseOnDrop<T: Send + 'static>(Arc<WorkQueue<T>>);

impl<T: Send + 'static> Drop for CloseOnDrop<T> {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl<T: Send + 'static> Receiver<T> {
    /// Turns the receiver into one that several threads can use by `&self`: each message goes to one of them.
    ///
    /// ```
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let jobs = rx.into_shared();
    /// let other = jobs.clone();
    /// tx.send_batch(["first", "second"])?;
    /// assert_eq!((jobs.recv()?.1, other.recv()?.1), ("first", "second"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn into_shared(self) -> SharedReceiver<T> {
        let queue = WorkQueue::new(self);
        let lifetime = Arc::new(CloseOnDrop(queue.clone()));
        SharedReceiver::new(queue, lifetime)
    }
}

impl<T: Send + 'static> SharedReceiver<T> {
    fn new(queue: Arc<WorkQueue<T>>, lifetime: Arc<CloseOnDrop<T>>) -> Self {
        let key = queue.address.endpoint.jobs.get().map(|jobs| jobs.list().add_handle());
        Self { queue, lifetime, key, stream: None }
    }

    /// Receives the next message and its sequence number; waits until there is one.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until there is a message for this call, or the receiver closes. In a task, use
    /// [`recv_async`](Self::recv_async). The compiler answers `recv().await` with "remove the `.await`", and that would
    /// block the executor.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come.
    pub fn recv(&self) -> Result<(Seq, T), RecvError> {
        self.receive(None).map_err(RecvTimeoutError::without_limit)
    }

    /// Receives the next message and its sequence number; waits for it, but no longer than `timeout`.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until there is a message for this call, the receiver closes, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Timeout`](RecvTimeoutError::Timeout) if no message came in time, [`Closed`](RecvTimeoutError::Closed) if none
    /// will come.
    pub fn recv_timeout(&self, timeout: Duration) -> Result<(Seq, T), RecvTimeoutError> {
        self.receive(Deadline::after(timeout))
    }

    /// Receives the next message and its sequence number, if there is one now and no earlier call waits for it.
    ///
    /// # Blocking
    ///
    /// Does not wait for a message. If there is none, the call may run a pass, and the passes that are requested
    /// meanwhile; if another thread holds the same shard, or is taking a message, the call may wait for that.
    /// A waker that runs within a call of a shared receiver does not wait for that: it may find nothing.
    ///
    /// # Errors
    ///
    /// [`Empty`](TryRecvError::Empty) if there is no message now, [`Closed`](TryRecvError::Closed) if none will come.
    pub fn try_recv(&self) -> Result<(Seq, T), TryRecvError> {
        self.finish_job();
        let outcome = self.call(CallKind::Try).unwrap_or_else(|call| {
            self.queue.address.shard.wait(&mut HasResult(&call), None).ok();
            to_recv_result(call.take_outcome())
        });
        outcome.inspect(|(seq, _)| self.begin_job(*seq, CallKind::Try))
    }

    /// Receives the next message and its sequence number; the task waits until there is one.
    ///
    /// # Cancel safety
    ///
    /// Safe: if the future is dropped, another call gets the message.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come.
    pub fn recv_async(&self) -> SharedReceiving<'_, T> {
        SharedReceiving::new(self)
    }

    /// Iterates over the messages that this handle gets, until the receiver closes.
    ///
    /// # Blocking
    ///
    /// Each step blocks the thread until there is a message for it.
    pub fn messages(&self) -> SharedMessages<'_, T> {
        SharedMessages { receiver: self }
    }

    /// Says that this worker has handled the jobs of its last call up to `seq`, without asking for the next one.
    ///
    /// ```
    /// let (mut tx, mut rx) = mainspring::Engine::new().channel();
    /// let (workers, sent) = (rx.progress(), tx.send_stamped("last job")?);
    /// let worker = rx.into_shared();
    /// worker.handled(worker.recv()?.0);
    /// drop(worker);
    /// workers.wait_handled(sent)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handled(&self, seq: Seq) {
        if let Some((jobs, worker)) = self.as_worker() {
            jobs.finish_up_to(&self.queue.address.shard, seq, worker);
        }
    }

    /// Returns the address of the receiver, by which senders can be made for it.
    pub fn address(&self) -> Address<T> {
        self.queue.address.clone()
    }

    /// [Closes](Receiver::close) the receiver for all handles: it refuses further messages, and yields the rest.
    ///
    /// ```
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let rx = rx.into_shared();
    /// tx.send("in time")?;
    /// rx.close();
    /// assert!(tx.send("too late").is_err());
    /// assert_eq!(rx.messages().count(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Runs a few passes, and waits while another thread runs one.
    pub fn close(&self) {
        let Address { shard, endpoint, .. } = &self.queue.address;
        endpoint.close(shard);
    }

    /// Returns how many messages the receiver has [missed](Receiver::missed), for all handles together.
    ///
    /// ```
    /// let jobs = mainspring::Engine::new().options().capacity(4).group()?;
    /// let (workers, mut feed) = (jobs.subscribe_skipping().into_shared(), jobs.broadcaster());
    /// feed.send_batch(1..=5)?;
    /// assert_eq!((workers.recv()?.1, workers.missed()), (3, 2));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn missed(&self) -> u64 {
        self.queue.address.endpoint.missed()
    }

    /// Returns whether no source is left, so that only messages that were already sent can still come.
    pub fn is_closed(&self) -> bool {
        let Address { shard, endpoint, .. } = &self.queue.address;
        endpoint.close_if_due(shard);
        endpoint.inbox.is_closed() || shard.is_poisoned()
    }

    /// Returns how many messages were sent and not received yet, as of some moment during the call.
    pub fn len(&self) -> usize {
        self.queue.len()
    }

    /// Returns whether every message that was sent has been received.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the receiver's jobs and this handle as their worker, if they are counted.
    #[inline]
    fn as_worker(&self) -> Option<(&Arc<Jobs>, Worker)> {
        let worker = Worker { handle: self.key?, address: std::ptr::from_ref(self).addr() };
        Some((self.queue.address.endpoint.jobs.get()?, worker))
    }

    #[inline(always)]
    fn begin_job(&self, seq: Seq, kind: CallKind) {
        self.begin_job_of_batch(seq, seq, kind);
    }

    #[inline(always)]
    fn begin_job_of_batch(&self, seq: Seq, first: Seq, kind: CallKind) {
        if let Some((jobs, worker)) = self.as_worker() {
            jobs.begin(seq, first, worker, kind == CallKind::Thread);
        }
        // For a close, the message counts as received only now.
        self.queue.address.shard.notify_drain();
    }

    #[inline(always)]
    fn finish_job(&self) {
        if let Some((jobs, worker)) = self.as_worker() {
            jobs.finish_last(&self.queue.address.shard, worker);
        }
    }

    /// Returns the call that a pending `next` of this handle has left in the queue.
    #[inline]
    fn stream_call(&self) -> Option<&Arc<RecvCall<T>>> {
        self.stream.as_ref()?.queued.as_ref()
    }

    /// Makes a call that comes before that of this handle's stream, which cannot be polled meanwhile.
    #[inline]
    fn overtake_stream(&self, kind: CallKind) -> Option<Arc<RecvCall<T>>> {
        self.queue.overtake(self.stream_call()?, kind)
    }

    /// Returns the outcome of a new call, or the call if it may have to wait.
    #[inline(always)]
    fn call(&self, kind: CallKind) -> Result<RecvResult<T>, Arc<RecvCall<T>>> {
        match self.overtake_stream(kind) {
            Some(call) => Err(call),
            None => self.queue.receive(kind),
        }
    }

    fn receive(&self, deadline: Option<Deadline>) -> Result<(Seq, T), RecvTimeoutError> {
        self.finish_job();
        self.wait_for_message(deadline).inspect(|(seq, _)| self.begin_job(*seq, CallKind::Thread))
    }

    #[inline(always)]
    fn wait_for_message(&self, deadline: Option<Deadline>) -> Result<(Seq, T), RecvTimeoutError> {
        let call = match self.call(CallKind::Thread) {
            Ok(outcome) => return to_result(outcome),
            Err(call) => call,
        };
        let is_late = self.queue.address.shard.wait(&mut HasResult(&call), deadline).is_err();
        // A message can come at the last moment.
        if is_late && self.queue.cancel(&call) {
            return Err(RecvTimeoutError::Timeout);
        }
        to_result(to_recv_result(call.take_outcome()))
    }
}

/// The error of a call that has waited: it was not told that there is nothing.
fn to_result<T>(outcome: RecvResult<T>) -> Result<(Seq, T), RecvTimeoutError> {
    outcome.map_err(|_| RecvTimeoutError::Closed)
}

impl<T: Send + 'static> Clone for SharedReceiver<T> {
    /// Creates another handle of the same receiver.
    fn clone(&self) -> Self {
        Self::new(self.queue.clone(), self.lifetime.clone())
    }
}

impl<T: Send + 'static> Drop for SharedReceiver<T> {
    fn drop(&mut self) {
        if let Some(call) = &mut self.stream {
            call.abandon(&self.queue);
        }
        if let Some((jobs, worker)) = self.as_worker() {
            // The end of a subscription returns its jobs. To give them back before would use up a second repeat.
            let ends_subscription = Arc::strong_count(&self.lifetime) == 1 && jobs.is_observed();
            if !ends_subscription {
                jobs.remove_handle(&self.queue.address.shard, worker.handle);
            }
        }
    }
}

impl<T: Send + 'static> From<Receiver<T>> for SharedReceiver<T> {
    fn from(receiver: Receiver<T>) -> Self {
        receiver.into_shared()
    }
}

impl<T: Send + 'static> fmt::Debug for SharedReceiver<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedReceiver")
            .field("name", &self.queue.address.name())
            .field("id", &self.queue.address.id())
            .field("len", &self.len())
            .field("closed", &self.is_closed())
            .finish_non_exhaustive()
    }
}

/// Iterates over the messages that one handle of a [`SharedReceiver`] gets.
///
/// [`SharedReceiver::messages`] returns it.
#[derive(Debug)]
pub struct SharedMessages<'a, T: Send + 'static> {
    receiver: &'a SharedReceiver<T>,
}

impl<T: Send + 'static> Iterator for SharedMessages<'_, T> {
    type Item = (Seq, T);

    fn next(&mut self) -> Option<Self::Item> {
        self.receiver.recv().ok()
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// How a task receives from a shared receiver: by the future `SharedReceiving`, or by the receiver as a `Stream`.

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
struct TaskCall<T> {
    /// The task was polled, and so has asked for a message.
    has_begun: bool,
    /// After the first poll, if there was no message or the task has yielded.
    queued: Option<Arc<RecvCall<T>>>,
    task_wait: TaskWait,
    budget: ThreadBudget,
}

impl<'a, T: Send + 'static> SharedReceiving<'a, T> {
    #[inline]
    fn new(receiver: &'a SharedReceiver<T>) -> Self {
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
    /// A pending `Stream` keeps its place among the calls, also if the future of `next()` is dropped. The next call of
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
            ready!(queue.address.shard.poll(&mut HasResult(waiting), task_wait, cx)).ok();
            let waited = call.take().expect("it was there above");
            match queue.accept(&waited) {
                Err(TryRecvError::Empty) => {}
                outcome => return Poll::Ready(outcome.map_err(|_| RecvError::Closed)),
            }
        }
    }

    /// Ends the call. Another one gets the message that this one was offered.
    #[inline]
    fn abandon(&mut self, queue: &Arc<WorkQueue<T>>) {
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

// ---------------------------------------------------------------------------------------------------------------------
// The batches of a shared receiver: one message as in any call, and then those that no other call waits for.

impl<T: Send + 'static> SharedReceiver<T> {
    /// Waits for a message, then passes it and the messages behind it, up to `max`, to `f`. Returns how many.
    ///
    /// Other handles receive while `f` runs. The batch ends when there is no message, or another call waits for the
    /// next.
    ///
    /// ```
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let rx = rx.into_shared();
    /// tx.send_batch([1, 2, 3])?;
    /// assert_eq!(rx.handle_batch(2, |_, row| println!("{row}"))?, 2);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until there is a message for this call, or the receiver closes.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub fn handle_batch(&self, max: usize, f: impl FnMut(Seq, T)) -> Result<usize, RecvError> {
        Ok(if max == 0 { 0 } else { self.take_batch(self.recv()?, max, CallKind::Thread, f) })
    }

    /// Passes the messages that are there now, up to `max`, to `f`. Returns how many.
    ///
    /// ```
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let rx = rx.into_shared();
    /// tx.send_batch([1, 2, 3])?;
    /// assert_eq!(rx.try_handle_batch(100, |_, row| println!("{row}"))?, 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Does not wait for a message. Can wait for what [`try_recv`](Self::try_recv) waits for.
    ///
    /// # Errors
    ///
    /// [`Empty`](TryRecvError::Empty) if there is no message now, [`Closed`](TryRecvError::Closed) if none will come.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub fn try_handle_batch(
        &self,
        max: usize,
        f: impl FnMut(Seq, T),
    ) -> Result<usize, TryRecvError> {
        Ok(if max == 0 { 0 } else { self.take_batch(self.try_recv()?, max, CallKind::Try, f) })
    }

    /// Waits for a message, but no longer than `timeout`; then passes it and those behind it, up to `max`, to `f`.
    ///
    /// Returns how many. The call does not wait for a full batch.
    ///
    /// A message counts as handled when `f` returns.
    ///
    /// ```
    /// use std::time::Duration;
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let rx = rx.into_shared();
    /// tx.send_batch([1, 2, 3])?;
    /// let (write, timeout) = (|_, row| println!("{row}"), Duration::from_millis(1));
    /// assert_eq!(rx.handle_batch_timeout(100, timeout, write)?, 3);
    /// assert!(rx.handle_batch_timeout(100, timeout, write).unwrap_err().is_timeout());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a message comes, the receiver closes, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Timeout`](RecvTimeoutError::Timeout) if no message came in time, and [`Closed`](RecvTimeoutError::Closed) if
    /// none will come.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub fn handle_batch_timeout(
        &self,
        max: usize,
        timeout: Duration,
        f: impl FnMut(Seq, T),
    ) -> Result<usize, RecvTimeoutError> {
        if max == 0 {
            return Ok(0);
        }
        Ok(self.take_batch(self.recv_timeout(timeout)?, max, CallKind::Thread, f))
    }

    /// Waits as a task for a message, then passes it and the messages behind it, up to `max`, to `f`. Returns how many.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let rx = rx.into_shared();
    /// tx.send_batch([1, 2, 3])?;
    /// assert_eq!(rx.handle_batch_async(100, |_, row| println!("{row}")).await?, 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: a future that is dropped before it is ready has received nothing.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    pub async fn handle_batch_async(
        &self,
        max: usize,
        f: impl FnMut(Seq, T),
    ) -> Result<usize, RecvError> {
        if max == 0 {
            return cooperative(async { Ok(0) }).await;
        }
        Ok(self.take_batch(self.recv_async().await?, max, CallKind::Task, f))
    }

    /// Waits for a message, then appends it and the messages behind it, up to `max`, to `batch`. Returns how many.
    ///
    /// The jobs are finished at this worker's next call that receives, or at [`handled`](Self::handled). The batch ends
    /// when there is no message, or another call waits for the next.
    ///
    /// ```
    /// let (mut tx, rx) = mainspring::Engine::new().channel();
    /// let (rx, mut rows) = (rx.into_shared(), Vec::new());
    /// tx.send_batch([1, 2, 3])?;
    /// assert_eq!(rx.recv_batch(2, &mut rows)?, 2);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until there is a message for this call, or the receiver closes.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come.
    pub fn recv_batch(&self, max: usize, batch: &mut Vec<(Seq, T)>) -> Result<usize, RecvError> {
        Ok(if max == 0 { 0 } else { self.collect(self.recv()?, max, CallKind::Thread, batch) })
    }

    /// Appends the messages that are there now, up to `max`, to `batch`. Returns how many.
    ///
    /// The jobs are finished at this worker's next call that receives, or at [`handled`](Self::handled).
    ///
    /// # Blocking
    ///
    /// Does not wait for a message. Can wait for what [`try_recv`](Self::try_recv) waits for.
    ///
    /// # Errors
    ///
    /// [`Empty`](TryRecvError::Empty) if there is no message now, [`Closed`](TryRecvError::Closed) if none will come.
    pub fn try_recv_batch(
        &self,
        max: usize,
        batch: &mut Vec<(Seq, T)>,
    ) -> Result<usize, TryRecvError> {
        Ok(if max == 0 { 0 } else { self.collect(self.try_recv()?, max, CallKind::Try, batch) })
    }

    /// Waits for a message, but no longer than `timeout`; then appends it and those behind it, up to `max`, to `batch`.
    ///
    /// Returns how many. The jobs are finished at this worker's next call that receives, or at
    /// [`handled`](Self::handled).
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a message comes, the receiver closes, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Timeout`](RecvTimeoutError::Timeout) if no message came in time, and [`Closed`](RecvTimeoutError::Closed) if
    /// none will come.
    pub fn recv_batch_timeout(
        &self,
        max: usize,
        timeout: Duration,
        batch: &mut Vec<(Seq, T)>,
    ) -> Result<usize, RecvTimeoutError> {
        if max == 0 {
            return Ok(0);
        }
        Ok(self.collect(self.recv_timeout(timeout)?, max, CallKind::Thread, batch))
    }

    /// Waits as a task for a message, then appends it and the messages behind it, up to `max`, to `batch`.
    ///
    /// Returns how many. The jobs are finished at this worker's next call that receives, or at
    /// [`handled`](Self::handled).
    ///
    /// # Cancel safety
    ///
    /// Safe: a future that is dropped before it is ready has received nothing.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come.
    pub async fn recv_batch_async(
        &self,
        max: usize,
        batch: &mut Vec<(Seq, T)>,
    ) -> Result<usize, RecvError> {
        if max == 0 {
            return cooperative(async { Ok(0) }).await;
        }
        Ok(self.collect(self.recv_async().await?, max, CallKind::Task, batch))
    }

    /// Appends `first` to `batch`, and then the messages that need no wait. Returns how many.
    fn collect(
        &self,
        first: (Seq, T),
        max: usize,
        kind: CallKind,
        batch: &mut Vec<(Seq, T)>,
    ) -> usize {
        let (first_seq, before) = (first.0, batch.len());
        batch.push(first);
        while batch.len() - before < max
            && let Some((seq, value)) = self.take_at_once()
        {
            self.begin_job_of_batch(seq, first_seq, kind);
            batch.push((seq, value));
        }
        batch.len() - before
    }

    /// Passes `first` to `f`, and then the messages that need no wait. Returns how many.
    fn take_batch(
        &self,
        first: (Seq, T),
        max: usize,
        kind: CallKind,
        mut f: impl FnMut(Seq, T),
    ) -> usize {
        let mut handle = |seq, value| {
            f(seq, value);
            if let Some((jobs, _)) = self.as_worker() {
                jobs.end(&self.queue.address.shard, seq, Outcome::Handled);
            }
        };
        handle(first.0, first.1);
        let mut taken = 1;
        while taken < max
            && let Some((seq, value)) = self.take_at_once()
        {
            self.finish_job();
            self.begin_job(seq, kind);
            handle(seq, value);
            taken += 1;
        }
        taken
    }

    /// Takes a message if that needs no wait: first the one that this handle's stream was offered.
    #[inline]
    fn take_at_once(&self) -> Option<(Seq, T)> {
        if let Some(stream) = self.stream_call() {
            if !stream.has_outcome() {
                return None;
            }
            if let Some(call) = self.queue.overtake(stream, CallKind::Try) {
                return to_recv_result(call.take_outcome()).ok();
            }
        }
        self.queue.take_at_once()
    }
}
