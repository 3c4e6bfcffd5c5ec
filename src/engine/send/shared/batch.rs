//! Many values on a shared lane, with one lock and one publication for as many as fit.
//!
//! The iterator is user code, so a batch takes values from it before it locks. A value that does not fit is sent as any
//! other, and waits in the queue.

use std::collections::VecDeque;

use super::future::SharedSending;
use super::handle::SharedLane;
use super::queue::SharedQueue;
use crate::engine::error::{SendBatchError, SendError};
use crate::sync::{Arc, cooperative};

/// A batch takes so many values from its iterator at once, unless the lane holds fewer.
const TAKEN_MAX: u64 = 256;
/// So many values are sent faster one by one than through the buffer.
const SINGLES_MAX: usize = 6;

struct SharedBatch<'a, T: Send + 'static, I> {
    queue: &'a Arc<SharedQueue<T>>,
    taken: VecDeque<T>,
    rest: I,
    has_ended: bool,
    sent: usize,
}

impl<T: Send + 'static, To> SharedLane<T, To> {
    pub(super) fn send_batch<I>(&self, values: I) -> Result<usize, SendBatchError<T, I>>
    where
        I: Iterator<Item = T>,
    {
        let mut batch = SharedBatch::new(&self.queue, values);
        while let Some(value) = batch.send_available() {
            match self.send(value) {
                Ok(()) => batch.sent += 1,
                Err(error) => return Err(batch.end_with(error)),
            }
        }
        Ok(batch.sent)
    }
}

impl<T: Send + 'static> SharedQueue<T> {
    pub(super) async fn send_batch_async<I>(
        self: &Arc<Self>,
        values: I,
    ) -> Result<usize, SendBatchError<T, I>>
    where
        I: Iterator<Item = T>,
    {
        let mut batch = SharedBatch::new(self, values);
        while let Some(value) = batch.send_available() {
            match SharedSending::new(self, value).await {
                Ok(()) => batch.sent += 1,
                Err(error) => return Err(batch.end_with(error)),
            }
        }
        if batch.sent == 0 {
            cooperative(async {}).await;
        }
        Ok(batch.sent)
    }
}

impl<'a, T: Send + 'static, I: Iterator<Item = T>> SharedBatch<'a, T, I> {
    fn new(queue: &'a Arc<SharedQueue<T>>, rest: I) -> Self {
        Self { queue, taken: VecDeque::new(), rest, has_ended: false, sent: 0 }
    }

    /// Sends the values that need no wait, and returns the next one. None at the end.
    ///
    /// The last value that was taken is always left to the caller. So a task yields now and then.
    fn send_available(&mut self) -> Option<T> {
        if self.taken.is_empty() && !self.has_ended {
            if self.rest.size_hint().1.is_some_and(|len| len <= SINGLES_MAX) {
                return self.rest.next();
            }
            let count = self.queue.capacity.min(TAKEN_MAX) as usize;
            self.taken.extend(self.rest.by_ref().take(count));
            self.has_ended = self.taken.len() < count;
        }
        if self.taken.len() > 1 {
            self.publish(self.taken.len() as u64 - 1);
        }
        self.taken.pop_front()
    }

    /// Sends up to so many of the taken values, unless another call waits.
    fn publish(&mut self, wanted: u64) {
        let mut state = self.queue.look_for_slots(self.queue.lock(), wanted);
        if !state.admits(1) || state.detect_close() {
            return;
        }
        let count = wanted.min(state.available()) as usize;
        let (flags, deferred) = state.publish_all(self.taken.drain(..count));
        let refused = self.queue.finish_publish(state, flags, count);
        self.queue.shard().run_deferred(deferred);
        self.sent += count - refused.len();
        // The lane is closed then, so the caller's send fails.
        refused.into_iter().rev().for_each(|error| self.taken.push_front(error.value));
    }

    /// Ends the batch with the error of the value that the caller has tried to send.
    fn end_with(mut self, SendError { value, reason }: SendError<T>) -> SendBatchError<T, I> {
        self.taken.push_front(value);
        SendBatchError { sent: self.sent, returned: self.taken.into(), rest: self.rest, reason }
    }
}
