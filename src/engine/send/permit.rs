//! `Permit`: a free slot that is reserved before there is a value for it.

use std::fmt;
use std::future::poll_fn;
use std::task::{Context, Poll, ready};

use super::lane_protocol::{detect_close, number_full_lane, poll_free_slots, wait_for_free_slots};
use super::writer::Writer;
use crate::engine::driver::TaskWait;
use crate::engine::error::{SendError, TrySendError};

/// A free slot of a lane, reserved for one value.
///
/// [`Sender::reserve`](crate::Sender::reserve) and [`Broadcaster::reserve`](crate::Broadcaster::reserve) return it. So
/// a program can make a value, or take it from somewhere else, only when it can be sent at once. Dropping a permit
/// gives the slot back.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let engine = mainspring::Engine::builder().capacity(1).build()?;
/// let (mut jobs, _worker) = engine.channel();
/// let mut backlog = vec!["second", "first"];
/// while let Ok(permit) = jobs.try_reserve()
///     && let Some(job) = backlog.pop()
/// {
///     permit.send(job)?;
/// }
/// assert_eq!(backlog, ["second"]); // never left its place
/// # Ok(()) }
/// ```
#[must_use = "the slot is free again when the permit is dropped"]
pub struct Permit<'a, T: Send + 'static> {
    writer: &'a mut Writer<T>,
}

impl<T: Send + 'static> Permit<'_, T> {
    /// Sends a value. Never waits.
    ///
    /// # Errors
    ///
    /// If the lane was closed since the slot was reserved. The error returns the value.
    pub fn send(self, value: T) -> Result<(), SendError<T>> {
        self.writer.send(value)
    }

    /// Sets the hash of the value's key, for the members that read keys.
    pub(crate) fn set_key(&self, hash: u64) {
        self.writer.producer.set_key(Some(hash));
    }

    /// Sends as many values as fit into the lane and into one run. Returns how many; none if the lane has closed.
    ///
    /// They get adjacent sequence numbers if all earlier messages of the lane have theirs. They stay lazy in a merge:
    /// no program has an order for what a node receives.
    #[inline]
    pub(crate) fn send_run(self, values: impl Iterator<Item = T>) -> Option<u64> {
        let mut values = values.take(crate::engine::dispatcher::TURN_MAX as usize);
        let (sent, _, returned) =
            super::batch::send_available(self.writer.as_lazy_target(), &mut None, &mut values);
        returned.is_empty().then_some(sent as u64)
    }
}

impl<T: Send + 'static> fmt::Debug for Permit<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Permit").finish_non_exhaustive()
    }
}

impl<T: Send + 'static> Writer<T> {
    pub(super) fn reserve(&mut self) -> Result<Permit<'_, T>, SendError<()>> {
        if !self.producer.has_free_slot() {
            wait_for_free_slots(&self.shard, &mut self.producer, None).ok();
        }
        self.permit()
    }

    pub(super) fn try_reserve(&mut self) -> Result<Permit<'_, T>, TrySendError<()>> {
        if !self.producer.has_free_slot() && !detect_close(&mut self.producer) {
            number_full_lane(&self.shard, &self.producer);
            if !self.producer.has_free_slot() && !detect_close(&mut self.producer) {
                return Err(TrySendError::Full(()));
            }
        }
        self.permit().map_err(TrySendError::from)
    }

    pub(super) async fn reserve_async(&mut self) -> Result<Permit<'_, T>, SendError<()>> {
        let mut wait = TaskWait::default();
        poll_fn(|cx| self.poll_free_slot(&mut wait, cx)).await;
        self.permit()
    }

    /// Is ready when the lane has a free slot, or is closed.
    fn poll_free_slot(&mut self, wait: &mut TaskWait, cx: &Context<'_>) -> Poll<()> {
        ready!(self.budget.poll_proceed(cx));
        let found = poll_free_slots(&self.shard, &mut self.producer, wait, cx).map(drop);
        self.budget.record(found)
    }

    /// The lane has a free slot, or is closed.
    fn permit(&mut self) -> Result<Permit<'_, T>, SendError<()>> {
        match detect_close(&mut self.producer) {
            true => Err(SendError { value: (), reason: self.closed_reason() }),
            false => Ok(Permit { writer: self }),
        }
    }
}
