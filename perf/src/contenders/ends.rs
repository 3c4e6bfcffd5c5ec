//! The ends of a channel between threads: the calls that a scenario measures.
//!
//! The adapters of all contenders are `#[inline(always)]`. A user calls the crate directly, and a call of an adapter
//! would cost as much as a ring's send.

use std::thread;

use crate::failure::{Failure, Result};
use crate::message::Sequenced;

/// Messages received at once in a batch, at most.
pub(crate) const BATCH_RECEIVED: usize = 256;

/// How many messages a receiver asks for at once.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reading {
    /// One, unless the contender [reads batches](Receiver::READS_BATCHES) anyway.
    Singles,
    /// Up to [`BATCH_RECEIVED`].
    Batches,
}

/// The other end of the channel has gone.
#[derive(Debug)]
pub(crate) struct Closed;

impl From<Closed> for Failure {
    fn from(_: Closed) -> Self {
        Self::Closed
    }
}

/// Sends to one receiver, to all receivers of a group, or to one of them. Blocks while there is no
/// free slot.
pub(crate) trait Sender<T = u64>: Send + 'static {
    fn send(&mut self, value: T) -> Result<(), Closed>;

    /// Sends without blocking. False if the channel is full or closed, or has no such call.
    #[inline(always)]
    fn try_send(&mut self, _value: T) -> bool {
        false
    }

    /// Sends several messages with the contender's batch operation, or one by one if it has none.
    #[inline(always)]
    fn send_batch(&mut self, mut values: impl Iterator<Item = T>) -> Result<(), Closed> {
        values.try_for_each(|value| self.send(value))
    }
}

/// Sends to one of several receivers, by its index. Blocks while there is no free slot.
pub(crate) trait Router: Send + 'static {
    fn send(&mut self, target: usize, value: u64) -> Result<(), Closed>;
}

/// Receives messages. Blocks while there are none.
pub(crate) trait Receiver<T = u64>: Send + 'static {
    /// Whether the contender's way to read is a batch in place, also where mainspring receives one by one.
    const READS_BATCHES: bool = false;

    fn recv(&mut self) -> Result<T, Closed>;

    /// Receives without blocking. `None` if the channel is empty or closed, or has no such call.
    #[inline(always)]
    fn try_recv(&mut self) -> Option<T> {
        None
    }

    /// Receives up to `max` messages without blocking. Returns their number.
    #[inline(always)]
    fn try_handle_batch(&mut self, max: usize, take: impl FnMut(T)) -> usize {
        std::iter::from_fn(|| self.try_recv()).take(max).map(take).count()
    }

    /// Waits for a message, and receives up to `max`. Returns their number.
    #[inline(always)]
    fn handle_batch(&mut self, max: usize, mut take: impl FnMut(T)) -> Result<usize, Closed> {
        take(self.recv()?);
        Ok(1 + self.try_handle_batch(max - 1, take))
    }

    /// Receives `count` messages.
    #[inline(always)]
    fn recv_exactly(
        &mut self,
        count: u64,
        reading: Reading,
        mut take: impl FnMut(T),
    ) -> Result<(), Closed> {
        if reading == Reading::Singles && !Self::READS_BATCHES {
            for _ in 0..count {
                take(self.recv()?);
            }
            return Ok(());
        }
        let mut left = count as usize;
        while left > 0 {
            left -= self.handle_batch(left.min(BATCH_RECEIVED), &mut take)?;
        }
        Ok(())
    }

    /// Receives a message by reference, without a copy if the contender supports it.
    #[inline(always)]
    fn recv_by_ref<R>(&mut self, read: impl FnOnce(&T) -> R) -> Result<R, Closed> {
        self.recv().map(|value| read(&value))
    }

    /// Receives several messages by reference, without copies if the contender supports it.
    #[inline(always)]
    fn handle_batch_by_ref(
        &mut self,
        max: usize,
        mut read: impl FnMut(&T),
    ) -> Result<usize, Closed> {
        self.handle_batch(max, |value| read(&value))
    }

    /// Receives a message without blocking, with the operation that also reports other events, if there is one.
    #[inline(always)]
    fn try_recv_event(&mut self) -> Option<T> {
        self.try_recv()
    }
}

/// Receives messages in the order of their sequence numbers. Blocks while there are none.
pub(crate) trait OrderedReceiver: Send + 'static {
    fn recv(&mut self) -> Result<Sequenced, Closed>;
}

/// Spawns a thread between the senders and the receivers. If it ends early, they see closed channels.
pub(super) fn spawn(work: Box<dyn FnOnce() -> Result<(), Closed> + Send>) -> Result<()> {
    thread::Builder::new().name("relay".into()).spawn(work).map(drop).map_err(Failure::Thread)
}
