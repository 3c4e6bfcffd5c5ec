//! Sends many values: writes one after the other, and publishes them together.
//!
//! A batch publishes when the lane is full, when the iterator ends, and when the iterator panics.

use std::marker::PhantomData;

use crate::engine::error::{Reason, SendBatchError};

/// A lane to which a batch is sent. An outbox also has its log of targets to write.
pub(crate) trait BatchTarget<T> {
    /// The position after the last value that was written.
    fn tail(&self) -> u64;

    /// Writes a value without publishing it. Returns the value if there is no free slot.
    fn push(&mut self, value: T) -> Result<(), T>;

    /// Writes values without publishing them, while there are free slots. Returns whether the iterator has ended.
    fn fill(&mut self, values: &mut impl Iterator<Item = T>) -> bool;

    /// Publishes the last `count` values. Returns those that were not sent because the lane is closed.
    fn publish(&mut self, count: usize) -> Vec<T>;

    /// Waits for a free slot. Returns false if the lane is closed. Everything was published before.
    fn wait_for_free_slots(&mut self) -> bool;

    /// Why nothing more can be sent.
    fn reason(&self) -> Reason;
}

/// Sends all values in order. Returns how many.
pub(crate) fn send_batch<T, I: Iterator<Item = T>>(
    target: impl BatchTarget<T>,
    mut values: I,
) -> Result<usize, SendBatchError<T, I>> {
    let mut batch = Batch { published: target.tail(), target, sent: 0, of: PhantomData };
    while !batch.target.fill(&mut values) {
        // Before the iterator is asked for more: its next value may depend on an answer to these.
        let returned = batch.publish();
        if !returned.is_empty() {
            return Err(batch.error(returned, values));
        }
        // The batch waits only if there is another value.
        let Some(value) = values.next() else { break };
        let has_free_slot = batch.target.wait_for_free_slots();
        if let Err(value) = if has_free_slot { batch.target.push(value) } else { Err(value) } {
            return Err(batch.error(vec![value], values));
        }
    }
    let returned = batch.publish();
    if returned.is_empty() { Ok(batch.sent) } else { Err(batch.error(returned, values)) }
}

/// Writes values while there are free slots, and publishes them. `first` comes before the others.
///
/// Returns how many were sent, whether the iterator has ended, and the values that were not sent because the lane is
/// closed.
pub(crate) fn send_available<T, I: Iterator<Item = T>>(
    target: impl BatchTarget<T>,
    first: &mut Option<T>,
    values: &mut I,
) -> (usize, bool, Vec<T>) {
    let mut batch = Batch { published: target.tail(), target, sent: 0, of: PhantomData };
    if let Some(value) = first.take()
        && let Err(value) = batch.target.push(value)
    {
        return (0, false, vec![value]);
    }
    let has_ended = batch.target.fill(values);
    let returned = batch.publish();
    (batch.sent, has_ended, returned)
}

/// A batch that is being sent. Its destructor publishes what was written before the iterator panicked.
struct Batch<T, W: BatchTarget<T>> {
    target: W,
    /// Values before this position are published.
    published: u64,
    /// How many values were published and not returned.
    sent: usize,
    of: PhantomData<fn(T)>,
}

impl<T, W: BatchTarget<T>> Batch<T, W> {
    /// How many values were written and not published.
    fn pending(&self) -> usize {
        // Saturating: the tail falls when the lane returns values.
        self.target.tail().saturating_sub(self.published) as usize
    }

    #[inline(always)]
    fn publish(&mut self) -> Vec<T> {
        let count = self.pending();
        self.published = self.target.tail();
        let returned = self.target.publish(count);
        self.sent += count - returned.len();
        returned
    }

    fn error<I>(&self, returned: Vec<T>, rest: I) -> SendBatchError<T, I> {
        SendBatchError { sent: self.sent, returned, rest, reason: self.target.reason() }
    }
}

impl<T, W: BatchTarget<T>> Drop for Batch<T, W> {
    #[inline(always)]
    fn drop(&mut self) {
        if self.pending() > 0 {
            drop(self.publish());
        }
    }
}
