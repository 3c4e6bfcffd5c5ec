//! Sending from an outbox in a task.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};

use std::hash::Hash;

use super::Outbox;
use super::group_routes::Selection;
use super::key_hash::hash;
use super::target::{GroupTarget, Target, find_lane};
use crate::engine::driver::{TaskWait, WaitFor, WaitStep};
use crate::engine::error::SendError;
use crate::engine::send::lane_protocol::CapacityWait;

/// A task's wait until the outbox can send to a target.
#[derive(Default)]
struct TargetWait {
    /// For a free entry in the log.
    log: TaskWait,
    /// For a free slot in the target's lane.
    lane: CapacityWait,
}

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
        let (mut wait, mut value) = (TargetWait::default(), Some(value));
        poll_fn(move |cx| {
            ready!(self.budget.poll_proceed(cx));
            let can_send = self.poll_can_send(to, &mut wait, cx);
            ready!(self.budget.record(can_send));
            let value = value.take().expect("polled after it was ready");
            // This does not block: there is a free slot, or the lane is closed.
            Poll::Ready(self.send(to, value))
        })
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
        self.send_to_one_async(group, value, Selection::Key(hash(key)))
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
        self.send_to_one_async(group, value, Selection::Next)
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
            Err(reason) => Err(SendError { value, reason }),
        }
    }

    fn send_to_one_async<'a, T: Send + 'static>(
        &'a mut self,
        group: GroupTarget<T>,
        value: T,
        selection: Selection,
    ) -> impl Future<Output = Result<(), SendError<T>>> + Send + use<'a, T> {
        let (mut member_wait, mut wait) = (TaskWait::default(), TargetWait::default());
        let (mut member, mut value) = (None, Some(value));
        poll_fn(move |cx| {
            ready!(self.budget.poll_proceed(cx));
            loop {
                let target = match member {
                    Some(target) => target,
                    None => {
                        match ready!(self.poll_member(group, selection, &mut member_wait, cx)) {
                            Ok(target) => *member.insert(target),
                            Err(reason) => {
                                let value = value.take().expect("polled after it was ready");
                                return Poll::Ready(Err(SendError { value, reason }));
                            }
                        }
                    }
                };
                let can_send = self.poll_can_send(target, &mut wait, cx);
                ready!(self.budget.record(can_send));
                // This does not block: there is a free slot, or the lane is closed.
                match self.send(target, value.take().expect("polled after it was ready")) {
                    Err(error) if self.has_lost_member(error.reason) => {
                        // The member has gone: another one gets the value.
                        (member, value) = (None, Some(error.value));
                        self.invalidate_members(group);
                    }
                    result => return Poll::Ready(result),
                }
            }
        })
    }

    /// Is ready when sending to this target does not block.
    fn poll_can_send<T: Send + 'static>(
        &mut self,
        to: Target<T>,
        wait: &mut TargetWait,
        cx: &Context<'_>,
    ) -> Poll<()> {
        let Self { shard, log, log_tail, log_limit, targets, .. } = self;
        let Some(lane) = find_lane(targets, to) else { return Poll::Ready(()) };
        let mut check_log = || {
            *log_limit = log.state().head() + log.capacity();
            // An engine that is closing refuses a sender that would have to wait.
            (*log_tail < *log_limit || log.state().is_closed()).then_some(())
        };
        if check_log().is_none() {
            let check = |step| if step == WaitStep::Check { check_log() } else { None };
            let parker = log.state().parker();
            if ready!(shard.poll(&mut wait.log, parker, cx, WaitFor::EAGER, check)).is_err() {
                return Poll::Ready(());
            }
        }
        if !lane.producer.has_free_slot() {
            // If the lane is closed, `send` returns the error.
            ready!(wait.lane.poll(shard, &mut lane.producer, cx)).ok();
        }
        Poll::Ready(())
    }
}
