//! Reading messages in place: the receiver lends them in their lane, and neither moves nor clones them.
//!
//! A single message is lent as a [`Ref`], which frees its slot when it is dropped. A batch lends its messages to a
//! closure, and frees their slots in chunks.

use std::fmt;
use std::future::poll_fn;
use std::ops::Deref;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use super::Receiver;
use super::event_reader::EventReader;
use super::forms::WaitGuard;
use crate::engine::clock::Seq;
use crate::engine::driver::Caller;
use crate::engine::error::{RecvError, RecvTimeoutError, TryRecvError};
use crate::engine::lane::MessageRef;
use crate::engine::wait::Deadline;
use crate::sync::Local;

/// A message that is read in place, in its sender's lane. Made by [`Receiver::recv_ref`].
///
/// The message counts as received. Its slot in the lane becomes free when the `Ref` is dropped; until then it applies
/// backpressure to its sender once the lane is full. A `Ref` that is forgotten ([`std::mem::forget`]) frees its slot
/// when the next message is received.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let engine = mainspring::Engine::new();
/// let quotes = engine.group::<Vec<f64>>();
/// let (mut first, mut second) = (quotes.subscribe(), quotes.subscribe());
/// quotes.broadcaster().send(vec![1.25, 1.5])?;
/// let quote = first.recv_ref()?;
/// assert_eq!((quote.seq(), &quote[..]), (1.into(), &[1.25, 1.5][..]));
/// assert!(std::ptr::eq(&*quote, &*second.recv_ref()?)); // one message, two readers
/// # Ok(()) }
/// ```
pub struct Ref<'a, T> {
    seq: Seq,
    lent: MessageRef<'a, T>,
}

impl<T> Ref<'_, T> {
    /// Returns the message's sequence number.
    pub fn seq(&self) -> Seq {
        self.seq
    }

    /// Returns the hash of the message's key, if it was sent with one for a pool.
    pub(crate) fn key_hash(&self) -> Option<u64> {
        self.lent.key()
    }

    /// Returns how many of the receiver's next messages surely have no key.
    pub(crate) fn followers_without_key(&self) -> usize {
        self.lent.followers_without_key()
    }
}

impl<T> Deref for Ref<'_, T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        &self.lent
    }
}

impl<T: fmt::Debug> fmt::Debug for Ref<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Ref").field(&self.seq).field(&**self).finish()
    }
}

impl<T: Send + 'static> Receiver<T> {
    /// Receives the next message without moving or cloning it; waits until there is one.
    ///
    /// ```
    /// let (mut tx, mut rx) = mainspring::Engine::new().channel();
    /// tx.send([7u8; 256])?;
    /// let block = rx.recv_ref()?; // stays in the lane
    /// assert_eq!((block.seq(), block[0]), (1.into(), 7));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a message or a notice comes, or the receiver closes.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come, and [`Notice`](RecvError::Notice) if a
    /// [notice](crate::Notice) comes next.
    #[inline]
    pub fn recv_ref(&mut self) -> Result<Ref<'_, T>, RecvError> {
        while !self.events.begin_lending() {
            self.waiter
                .ensure_message(&mut self.events, None)
                .map_err(RecvTimeoutError::without_limit)?;
        }
        self.lend().ok_or(RecvError::Closed)
    }

    /// Receives the next message without moving or cloning it, if there is one now.
    ///
    /// # Blocking
    ///
    /// Does not wait for a message. If there is none, the call may run a pass, and the passes that are requested
    /// meanwhile; if another thread holds the same shard, the call may wait for the end of the next pass.
    ///
    /// # Errors
    ///
    /// [`Empty`](TryRecvError::Empty) if there is no message now, [`Closed`](TryRecvError::Closed) if none will come,
    /// and [`Notice`](TryRecvError::Notice) if a [notice](crate::Notice) comes next.
    pub fn try_recv_ref(&mut self) -> Result<Ref<'_, T>, TryRecvError> {
        while !self.events.begin_lending() {
            self.waiter.try_ensure_message(&mut self.events)?;
        }
        self.lend().ok_or(TryRecvError::Empty)
    }

    /// Receives the next message without moving or cloning it; waits for it, but no longer than `timeout`.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a message or a notice comes, the receiver closes, or the time is up.
    ///
    /// # Errors
    ///
    /// [`Timeout`](RecvTimeoutError::Timeout) if no message came in time, [`Closed`](RecvTimeoutError::Closed) if none
    /// will come, and [`Notice`](RecvTimeoutError::Notice) if a [notice](crate::Notice) comes next.
    pub fn recv_ref_timeout(&mut self, timeout: Duration) -> Result<Ref<'_, T>, RecvTimeoutError> {
        let deadline = Deadline::after(timeout);
        while !self.events.begin_lending() {
            self.waiter.ensure_message(&mut self.events, deadline)?;
        }
        self.lend().ok_or(RecvTimeoutError::Closed)
    }

    /// Lends the next message; the task waits until there is one.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # smol::block_on(async {
    /// let engine = mainspring::Engine::new();
    /// let (mut tx, mut rx) = engine.channel();
    /// tx.send_async("in its place".to_owned()).await?;
    /// assert_eq!(rx.recv_ref_async().await?.len(), 12);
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
    /// [notice](crate::Notice) comes next.
    pub async fn recv_ref_async(&mut self) -> Result<Ref<'_, T>, RecvError> {
        let guard = WaitGuard::new(self);
        poll_fn(|cx| guard.0.poll_lendable(cx)).await?;
        drop(guard);
        self.lend().ok_or(RecvError::Closed)
    }

    /// Waits for a message, then lends it and the messages behind it, up to `max`, to `f`. Returns how many.
    ///
    /// No message is moved or cloned. Slots of a sender's lane become free when a quarter of the lane has been read,
    /// and at the end of the batch.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until a message or a notice comes, or the receiver closes. Does not wait for a full batch.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if no message will come, and [`Notice`](RecvError::Notice) if a
    /// [notice](crate::Notice) comes next.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was lent has been received; the next messages have not.
    pub fn handle_batch_ref(
        &mut self,
        max: usize,
        mut f: impl FnMut(Seq, &T),
    ) -> Result<usize, RecvError> {
        self.waiter.recv_batch(&mut self.events, max, |events| {
            events.lend_batch(max, Caller::Thread, &mut f)
        })
    }

    /// Lends the messages that are there now, up to `max`, to `f`. Returns how many.
    ///
    /// No message is moved or cloned. Slots of a sender's lane become free when a quarter of the lane has been read,
    /// and at the end of the batch.
    ///
    /// # Blocking
    ///
    /// Does not wait for a message. If there is none, the call may run a pass, and the passes that are requested
    /// meanwhile; if another thread holds the same shard, the call may wait for the end of the next pass.
    ///
    /// # Errors
    ///
    /// [`Empty`](TryRecvError::Empty) if there is no message now, [`Closed`](TryRecvError::Closed) if none will come,
    /// and [`Notice`](TryRecvError::Notice) if a [notice](crate::Notice) comes next.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was lent has been received; the next messages have not.
    pub fn try_handle_batch_ref(
        &mut self,
        max: usize,
        mut f: impl FnMut(Seq, &T),
    ) -> Result<usize, TryRecvError> {
        self.waiter.try_recv_batch(&mut self.events, max, |events| {
            events.lend_batch(max, Caller::Thread, &mut f)
        })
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

    /// Ready when the next message can be lent, which the caller has to do at once.
    fn poll_lendable(&mut self, cx: &Context<'_>) -> Poll<Result<(), RecvError>> {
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

    fn lend(&mut self) -> Option<Ref<'_, T>> {
        self.events.lend().map(|(seq, lent)| Ref { seq, lent })
    }
}

impl<T: Send + 'static> EventReader<T> {
    /// Lends up to `max` messages to `f`: those at hand and, unless the call has looked for them, those sent since.
    fn lend_batch(&mut self, max: usize, caller: Caller, mut f: impl FnMut(Seq, &T)) -> usize {
        let mut taken = 0;
        loop {
            taken += self.lend_at_hand(max - taken, &mut f);
            if taken == max || !self.find_more(caller) {
                return taken;
            }
        }
    }

    /// Each message is handled when `f` has returned. To publish the progress once a batch would be faster, but would
    /// break that promise.
    fn lend_at_hand(&mut self, max: usize, mut f: impl FnMut(Seq, &T)) -> usize {
        let mut taken = 0;
        while taken < max && self.find_run_of_batch() {
            let count @ 1.. = self.count_to_take(max - taken) else { continue };
            let mut last_seq = Local::of(&mut self.last_seq);
            let mut lend = |seq, value: &T| {
                last_seq.value = seq;
                f(seq, value);
            };
            taken += match self.dependencies.as_deref_mut() {
                None => self.runs.lend_chunk(count, None, lend),
                Some(dependencies) => self.runs.lend_chunk(
                    count,
                    Some(dependencies.limit_of_batch()),
                    #[inline(always)]
                    |seq, value| {
                        dependencies.begin_message(seq.get());
                        lend(seq, value);
                    },
                ),
            };
        }
        self.publish_handled();
        taken
    }
}
