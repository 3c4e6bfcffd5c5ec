//! disruptor: one ring whose slots are claimed, written and published. One sender gets its cheaper
//! single-producer form.
//!
//! The receivers poll in threads of the scenario, which has to know when a receiver has everything.
//! One poll finds all published messages. For single receives, up to 64 messages are copied out of
//! one poll, as the crate's own loops would handle them. A dependent receiver gets these 64
//! messages after the copy.
//!
//! Neither `publish` nor the crate's busy-spinning consumers yield, so both collapse if there are
//! more threads than cores. This contender uses `try_publish` and polls, with the waiting of
//! [`waiting`].

use std::collections::VecDeque;

use disruptor::{
    BusySpinWithSpinLoopHint, EventGuard, EventPoller, MultiConsumerBarrier, MultiProducerBarrier,
    Polling, Producer, SingleProducerBarrier, build_multi_producer, build_single_producer,
};

use super::gateways::Stamped;
use super::{Broadcast, Closed, Diamond, GROUP_SIZE, Group, Pair, Receiver, Sender, waiting};
use crate::failure::Result;
use crate::load::Load;

/// Messages copied out of one poll for single receives, at most.
const POLLED: u64 = 64;
/// The strategy of the crate's own consumer threads, which are not used here.
const WAIT: BusySpinWithSpinLoopHint = BusySpinWithSpinLoopHint;

#[derive(Default)]
pub(crate) struct Disruptor;

struct Publisher<P>(P);

enum Poller {
    Multi(EventPoller<u64, MultiProducerBarrier>),
    Single(EventPoller<u64, SingleProducerBarrier>),
    AfterAll(EventPoller<u64, MultiConsumerBarrier>),
}

struct Subscriber {
    poller: Poller,
    /// Messages that were polled but not yet received.
    polled: VecDeque<u64>,
}

impl Pair for Disruptor {
    fn pair(&self, load: &Load) -> Result<(impl Sender, impl Receiver)> {
        let (poller, builder) = build_single_producer(load.capacity, || 0, WAIT).new_event_poller();
        Ok((Publisher(builder.build()), Subscriber::new(Poller::Single(poller))))
    }
}

/// The ring for several producers, which returns the position of each message. A stamp, too, takes its number from a
/// counter that any other sender could use.
impl Stamped for Disruptor {
    fn stamped(&self, load: &Load, senders: usize) -> Result<(Vec<impl Sender>, impl Receiver)> {
        let (poller, builder) = build_multi_producer(load.capacity, || 0, WAIT).new_event_poller();
        let senders = vec![builder.build(); senders].into_iter().map(Publisher).collect();
        Ok((senders, Subscriber::new(Poller::Multi(poller))))
    }
}

impl Broadcast for Disruptor {
    fn broadcast(&self, load: &Load) -> Group<impl Sender, impl Receiver> {
        // The builder changes its type with its pollers.
        let (first, builder) = build_single_producer(load.capacity, || 0, WAIT).new_event_poller();
        let (second, builder) = builder.new_event_poller();
        let (third, builder) = builder.new_event_poller();
        let (fourth, builder) = builder.new_event_poller();
        let pollers: [_; GROUP_SIZE] = [first, second, third, fourth].map(Poller::Single);
        Ok((Publisher(builder.build()), Vec::from(pollers.map(Subscriber::new))))
    }
}

impl Diamond for Disruptor {
    fn diamond(&self, load: &Load) -> Group<impl Sender, impl Receiver> {
        let (first, builder) = build_single_producer(load.capacity, || 0, WAIT).new_event_poller();
        let (second, builder) = builder.new_event_poller();
        let (third, builder) = builder.and_then().new_event_poller();
        let pollers = [Poller::Single(first), Poller::Single(second), Poller::AfterAll(third)];
        Ok((Publisher(builder.build()), Vec::from(pollers.map(Subscriber::new))))
    }
}

impl<P: Producer<u64> + Send + 'static> Sender for Publisher<P> {
    #[inline]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        waiting::spin_until(|| self.0.try_publish(|slot| *slot = value).ok().map(|_| Ok(())))
    }

    /// Every claimed slot has to be filled, so `values` must know its exact length.
    #[inline]
    fn send_batch(&mut self, mut values: impl Iterator<Item = u64>) -> Result<(), Closed> {
        let (count, exactly) = values.size_hint();
        debug_assert_eq!(Some(count), exactly);
        waiting::spin_until(|| {
            let published = self.0.try_batch_publish(count, |slots| {
                slots.zip(values.by_ref()).for_each(|(slot, value)| *slot = value);
            });
            published.ok().map(|_| Ok(()))
        })
    }
}

impl Subscriber {
    fn new(poller: Poller) -> Self {
        Self { poller, polled: VecDeque::with_capacity(POLLED as usize) }
    }
}

impl Receiver for Subscriber {
    #[inline]
    fn recv(&mut self) -> Result<u64, Closed> {
        if self.polled.is_empty() {
            let polled = &mut self.polled;
            self.poller.poll(POLLED, |value| polled.push_back(*value))?;
        }
        self.polled.pop_front().ok_or(Closed)
    }

    #[inline]
    fn handle_batch(&mut self, max: usize, mut take: impl FnMut(u64)) -> Result<usize, Closed> {
        self.handle_batch_by_ref(max, |value| take(*value))
    }

    #[inline]
    fn handle_batch_by_ref(
        &mut self,
        max: usize,
        mut read: impl FnMut(&u64),
    ) -> Result<usize, Closed> {
        if self.polled.is_empty() {
            return self.poller.poll(max as u64, read);
        }
        let available = self.polled.len().min(max);
        self.polled.drain(..available).for_each(|value| read(&value));
        Ok(available)
    }
}

impl Poller {
    /// Polls until there are messages. Returns their number.
    #[inline]
    fn poll(&mut self, max: u64, mut take: impl FnMut(&u64)) -> Result<usize, Closed> {
        waiting::spin_until(|| match self {
            Self::Multi(poller) => read(poller.take(max), &mut take),
            Self::Single(poller) => read(poller.take(max), &mut take),
            Self::AfterAll(poller) => read(poller.take(max), &mut take),
        })
    }
}

#[inline]
fn read<B>(
    polled: Result<EventGuard<'_, u64, B>, Polling>,
    take: &mut impl FnMut(&u64),
) -> Option<Result<usize, Closed>> {
    match polled {
        Ok(mut events) => {
            let count = (&mut events).map(take).count();
            Some(Ok(count))
        }
        Err(Polling::NoEvents) => None,
        Err(Polling::Shutdown) => Some(Err(Closed)),
    }
}
