//! rtrb: a ring for exactly one sender and one receiver, without an order across rings and without
//! blocking calls. It is the usual choice for a single pair.
//!
//! A batch is written as one chunk, and a chunk that is read has all available messages. Both ends poll with
//! [`waiting`]. A user can read a stream by `pop` or in chunks, and either can be the faster way. So each is a
//! contender.

use rtrb::{Consumer, Producer, RingBuffer};

use super::{ByHand, Closed, Pair, Receiver, Sender, waiting};
use crate::failure::Result;
use crate::load::Load;
use crate::message::Message;

#[derive(Default)]
pub(crate) struct Rtrb;

impl Pair for Rtrb {
    fn pair(&self, load: &Load) -> Result<(impl Sender + use<>, impl Receiver + use<>)> {
        Ok(RingBuffer::new(load.capacity))
    }
}

impl ByHand for Rtrb {}

#[derive(Default)]
pub(crate) struct RtrbChunks;

impl Pair for RtrbChunks {
    fn pair(&self, load: &Load) -> Result<(impl Sender + use<>, impl Receiver + use<>)> {
        let (producer, consumer) = RingBuffer::new(load.capacity);
        Ok((producer, Chunks(consumer)))
    }
}

impl ByHand for RtrbChunks {}

/// A consumer that reads every stream in chunks.
struct Chunks(Consumer<u64>);

impl Receiver for Chunks {
    const READS_BATCHES: bool = true;

    #[inline(always)]
    fn recv(&mut self) -> Result<u64, Closed> {
        self.0.recv()
    }

    #[inline(always)]
    fn handle_batch(&mut self, max: usize, take: impl FnMut(u64)) -> Result<usize, Closed> {
        self.0.handle_batch(max, take)
    }
}

impl<T: Message + Copy> Sender<T> for Producer<T> {
    #[inline(always)]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        waiting::spin_until(|| match self.push(value) {
            Ok(()) => Some(Ok(())),
            Err(_) => self.is_abandoned().then_some(Err(Closed)),
        })
    }

    #[inline(always)]
    fn try_send(&mut self, value: T) -> bool {
        self.push(value).is_ok()
    }

    /// Writes one chunk, so `values` must know its exact length. `slots` would read the consumer's position each time.
    #[inline(always)]
    fn send_batch(&mut self, mut values: impl Iterator<Item = T>) -> Result<(), Closed> {
        let (count, exactly) = values.size_hint();
        debug_assert_eq!(Some(count), exactly);
        waiting::spin_until(|| {
            if let Ok(chunk) = self.write_chunk_uninit(count) {
                chunk.fill_from_iter(values.by_ref());
                return Some(Ok(()));
            }
            self.is_abandoned().then_some(Err(Closed))
        })
    }
}

impl<T: Message + Copy> Receiver<T> for Consumer<T> {
    #[inline(always)]
    fn recv(&mut self) -> Result<T, Closed> {
        waiting::spin_until(|| {
            if let Ok(value) = self.pop() {
                return Some(Ok(value));
            }
            // The producer has gone, so this second read finds any last message.
            self.is_abandoned().then(|| self.pop().map_err(|_| Closed))
        })
    }

    #[inline(always)]
    fn try_recv(&mut self) -> Option<T> {
        self.pop().ok()
    }

    #[inline(always)]
    fn handle_batch(&mut self, max: usize, mut take: impl FnMut(T)) -> Result<usize, Closed> {
        let available = waiting::spin_until(|| match self.slots().min(max) {
            // The producer has gone, so this second read finds any last message.
            0 => (self.is_abandoned() && self.is_empty()).then_some(Err(Closed)),
            available => Some(Ok(available)),
        })?;
        let chunk = self.read_chunk(available).map_err(|_| Closed)?;
        let (first, second) = chunk.as_slices();
        first.iter().chain(second).for_each(|&value| take(value));
        chunk.commit_all();
        Ok(available)
    }
}
