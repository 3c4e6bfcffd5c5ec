//! disruptor: one ring whose slots are claimed, written and published. One sender gets its cheaper
//! single-producer form.
//!
//! The receivers poll in threads of the scenario, which has to know when a receiver has everything.
//! One poll finds all published messages, and the receiver reads them in place, as the crate's own
//! consumer threads do.
//!
//! Neither `publish` nor the crate's busy-spinning consumers yield, so both collapse if there are
//! more threads than cores. This contender uses `try_publish` and polls, with [`waiting`].

use disruptor::{
    BusySpinWithSpinLoopHint, EventGuard, EventPoller, MultiConsumerBarrier, MultiProducer,
    MultiProducerBarrier, Polling, Producer, SingleConsumerBarrier, SingleProducerBarrier,
    build_multi_producer, build_single_producer,
};

use super::gateways::{Gateways, Opened, Stamped, Way, as_one_channel};
use super::{
    Broadcast, Closed, Diamond, FanIn, GROUP_SIZE, Group, Pair, Receiver, Sender, waiting,
};
use crate::failure::Result;
use crate::load::Load;

/// The strategy of the crate's own consumer threads, which are not used here.
const WAIT: BusySpinWithSpinLoopHint = BusySpinWithSpinLoopHint;

#[derive(Default)]
pub(crate) struct Disruptor;

#[derive(Clone)]
pub(crate) struct Publisher<P>(P);

pub(crate) enum Poller {
    Multi(EventPoller<u64, MultiProducerBarrier>),
    Single(EventPoller<u64, SingleProducerBarrier>),
    AfterAll(EventPoller<u64, MultiConsumerBarrier>),
}

impl Pair for Disruptor {
    fn pair(&self, load: &Load) -> Result<(impl Sender + use<>, impl Receiver + use<>)> {
        let (poller, builder) = build_single_producer(load.capacity, || 0, WAIT).new_event_poller();
        Ok((Publisher(builder.build()), Poller::Single(poller)))
    }
}

/// The ring for several producers.
impl FanIn for Disruptor {
    type Sender = Publisher<MultiProducer<u64, SingleConsumerBarrier>>;
    type Receiver = Poller;

    fn channel(&self, load: &Load) -> Result<(Self::Sender, Poller)> {
        let builder = build_multi_producer(load.shared_capacity(), || 0, WAIT);
        let (poller, builder) = builder.new_event_poller();
        Ok((Publisher(builder.build()), Poller::Multi(poller)))
    }

    fn new_lane(sender: &Self::Sender) -> Self::Sender {
        sender.clone()
    }

    fn share(sender: Self::Sender) -> impl Sender + Clone {
        sender
    }
}

/// The ring for several producers returns the position of each message. A stamp, too, takes its number from a counter
/// that any other sender could use.
impl Stamped for Disruptor {
    fn stamped(&self, load: &Load, senders: usize) -> Result<(Vec<impl Sender>, impl Receiver)> {
        let (sender, poller) = self.channel(&load.with_senders(1))?;
        Ok((vec![sender; senders], poller))
    }
}

/// All channels are one ring.
impl Gateways for Disruptor {
    type Inputs = Poller;

    fn gateways(
        &self,
        load: &Load,
        gateways: usize,
        channels: usize,
        _: Way,
    ) -> Opened<impl Sender, Poller> {
        let (sender, poller) = self.channel(&as_one_channel(load, channels))?;
        Ok((vec![vec![sender]; gateways], poller))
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
        Ok((Publisher(builder.build()), Vec::from(pollers)))
    }
}

impl Diamond for Disruptor {
    fn diamond(&self, load: &Load) -> Group<impl Sender, impl Receiver> {
        let (first, builder) = build_single_producer(load.capacity, || 0, WAIT).new_event_poller();
        let (second, builder) = builder.new_event_poller();
        let (third, builder) = builder.and_then().new_event_poller();
        let pollers = [Poller::Single(first), Poller::Single(second), Poller::AfterAll(third)];
        Ok((Publisher(builder.build()), Vec::from(pollers)))
    }
}

impl<P: Producer<u64> + Send + 'static> Sender for Publisher<P> {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        waiting::spin_until(|| self.0.try_publish(|slot| *slot = value).ok().map(|_| Ok(())))
    }

    /// Every claimed slot has to be filled, so `values` must know its exact length.
    #[inline(always)]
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

impl Receiver for Poller {
    const READS_BATCHES: bool = true;

    #[inline(always)]
    fn recv(&mut self) -> Result<u64, Closed> {
        let mut received = 0;
        self.handle_batch(1, |value| received = value).map(|_| received)
    }

    #[inline(always)]
    fn handle_batch(&mut self, max: usize, mut take: impl FnMut(u64)) -> Result<usize, Closed> {
        waiting::spin_until(|| match self {
            Self::Multi(poller) => read(poller.take(max as u64), &mut take),
            Self::Single(poller) => read(poller.take(max as u64), &mut take),
            Self::AfterAll(poller) => read(poller.take(max as u64), &mut take),
        })
    }
}

#[inline(always)]
fn read<B>(
    polled: Result<EventGuard<'_, u64, B>, Polling>,
    take: &mut impl FnMut(u64),
) -> Option<Result<usize, Closed>> {
    match polled {
        Ok(mut events) => {
            let count = (&mut events).map(|&value| take(value)).count();
            Some(Ok(count))
        }
        Err(Polling::NoEvents) => None,
        Err(Polling::Shutdown) => Some(Err(Closed)),
    }
}
