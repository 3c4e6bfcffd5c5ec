//! Sending from an outbox in a task.

use std::future::poll_fn;
use std::hash::Hash;
use std::task::ready;

use super::Outbox;
use super::forms::Recipient;
use super::group_routes::Selection;
use super::key_hash::hash;
use super::target::{GroupTarget, Target};
use super::target_writer::SendWaits;
use crate::engine::clock::Seq;
use crate::engine::driver::{Form, LastSeq};
use crate::engine::error::{SendError, StampedError};

impl Outbox {
    /// Sends a value to a target; the task waits while the outbox or the target's lane is full.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # smol::block_on(async {
    /// let engine = mainspring::Engine::new();
    /// let (mut orders, mut quotes) = (engine.receiver::<&str>(), engine.receiver::<f64>());
    /// let mut out = engine.outbox();
    /// let (to_orders, to_quotes) = (out.add(&orders.address())?, out.add(&quotes.address())?);
    /// out.send_async(to_quotes, 1.25).await?;
    /// out.send_async(to_orders, "buy").await?;
    /// assert_eq!(orders.recv_async().await?, (2.into(), "buy"));
    /// assert_eq!(quotes.recv_async().await?, (1.into(), 1.25));
    /// # Ok(()) })}
    /// ```
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not sent the value, and drops it.
    ///
    /// # Errors
    ///
    /// If the receiver was dropped, the outbox is [closed](Self#closing), or the target is not one of this outbox. The
    /// error returns the value.
    pub fn send_async<T: Send + 'static>(
        &mut self,
        to: Target<T>,
        value: T,
    ) -> impl Future<Output = Result<(), SendError<T>>> + Send + '_ {
        self.send_in_task(Recipient::Target(to), value)
    }

    /// Sends a value to the member that `key` selects; the task waits while the outbox or the member's lane is full.
    ///
    /// [`send_keyed`](Self::send_keyed) tells how a key selects a member.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not sent the value, and drops it.
    ///
    /// # Errors
    ///
    /// As for [`send_keyed`](Self::send_keyed).
    pub fn send_keyed_async<'a, T, K>(
        &'a mut self,
        group: GroupTarget<T>,
        key: &K,
        value: T,
    ) -> impl Future<Output = Result<(), SendError<T>>> + Send + use<'a, T, K>
    where
        T: Send + 'static,
        K: Hash + ?Sized,
    {
        self.send_in_task(Recipient::Member(group, Selection::Key(hash(key))), value)
    }

    /// Sends a value to the member whose turn is next; the task waits while the lanes to all members are full.
    ///
    /// A member whose lane is full is skipped.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not sent the value, and drops it.
    ///
    /// # Errors
    ///
    /// As for [`send_next`](Self::send_next).
    pub fn send_next_async<T: Send + 'static>(
        &mut self,
        group: GroupTarget<T>,
        value: T,
    ) -> impl Future<Output = Result<(), SendError<T>>> + Send + '_ {
        self.send_in_task(Recipient::Member(group, Selection::Next), value)
    }

    /// Sends a value to all members, with one sequence number; the task waits while the outbox or the lane is full.
    ///
    /// [`send_all`](Self::send_all) has more on the lane to all members.
    ///
    /// # Cancel safety
    ///
    /// A future that is dropped before it is ready has not sent the value, and drops it.
    ///
    /// # Errors
    ///
    /// As for [`send_all`](Self::send_all).
    pub async fn send_all_async<T>(
        &mut self,
        group: GroupTarget<T>,
        value: T,
    ) -> Result<(), SendError<T>>
    where
        T: Clone + Send + Sync + 'static,
    {
        match self.target_for_all(group) {
            Ok(target) => self.send_async(target, value).await,
            Err(reason) => {
                poll_fn(|cx| self.budget.poll_proceed(cx)).await;
                self.budget.spend();
                Err(SendError { value, reason })
            }
        }
    }

    /// Waits as a task until everything that was sent has its sequence number, and returns the last number.
    ///
    /// A message to a receiver that was dropped can go without a number. If the last messages did, the result can be
    /// higher than the last number of this outbox.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # smol::block_on(async {
    /// let engine = mainspring::Engine::new();
    /// let mut rx = engine.receiver();
    /// let mut out = engine.outbox();
    /// let to = out.add(&rx.address())?;
    /// out.send_async(to, "buy").await?;
    /// let seq = out.stamped_async().await?;
    /// assert_eq!(rx.recv_async().await?, (seq, "buy"));
    /// # Ok(()) })}
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future ends the wait.
    ///
    /// # Errors
    ///
    /// [`NothingSent`](StampedError::NothingSent) if nothing was sent, and [`Closed`](StampedError::Closed) if the
    /// engine was closed before the messages had their numbers.
    pub async fn stamped_async(&mut self) -> Result<Seq, StampedError> {
        poll_fn(|cx| self.budget.poll_proceed(cx)).await;
        let stamped = LastSeq::new(&self.shard, self.log.state(), self.log_tail).wait_async().await;
        self.budget.spend();
        stamped
    }

    fn send_in_task<'a, T: Send + 'static>(
        &'a mut self,
        to: Recipient<T>,
        value: T,
    ) -> impl Future<Output = Result<(), SendError<T>>> + Send + use<'a, T> {
        let (mut place, mut waits) = (Some(value), SendWaits::default());
        poll_fn(move |cx| {
            ready!(self.budget.poll_proceed(cx));
            let sent = self.poll_send(Form::Task(cx), to, &mut place, &mut waits);
            self.budget.record(sent).map_err(|(refusal, value)| refusal.into_error(value))
        })
    }
}
