//! A lane with both of its ends in one value, for tests.

use super::consumer::Consumer;
use super::producer::Producer;
use super::ring::Lane;
use super::state::ClosingFlag;
use crate::engine::clock::Seq;
use crate::sync::Arc;

/// The ring of a lane without a dispatcher. One thread at a time uses it, so `push` can tell `pop` what is readable.
#[expect(missing_debug_implementations, reason = "for tests")]
pub struct Ring<T> {
    producer: Producer<T>,
    consumer: Consumer<T>,
}

impl<T> Ring<T> {
    /// Makes a ring of at least `capacity` slots.
    pub fn new(capacity: usize) -> Self {
        let lane = Lane::new(capacity, Arc::default(), None);
        Self {
            producer: Producer::new(lane.clone(), ClosingFlag::default()),
            consumer: Consumer::new(lane, None),
        }
    }

    /// Appends a value. Returns it if the ring is full.
    pub fn push(&mut self, value: T) -> Result<(), T> {
        self.producer.push(value)?;
        self.producer.publish();
        Ok(())
    }

    /// Removes the first value.
    pub fn pop(&mut self) -> Option<T> {
        self.consumer.grant(self.producer.tail() - self.consumer.granted());
        self.consumer.pop_moved(|| Seq::ZERO).map(|(_, value)| value)
    }
}
