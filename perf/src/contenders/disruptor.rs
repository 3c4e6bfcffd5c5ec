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
    BusySpinWithSpinLoopHint, EventGuard, EventPoller, MultiConsumerBarrier, MultiProducer,
    MultiProducerBarrier, Polling, Producer, SingleConsumerBarrier, SingleProducer,
    SingleProducerBarrier, build_multi_producer, build_single_producer,
};

use super::{
    Addressed, Broadcast, Closed, FanIn, GROUP_SIZE, Group, Order, Ordered, OrderedReceiver, Pair,
    Receiver, SENDERS, Sender, Shape, Stages, waiting,
};
use crate::failure::Result;
use crate::load::Load;
use crate::message::{Message, sender_of};

/// Messages copied out of one poll for single receives, at most.
const POLLED: u64 = 64;
/// The strategy of the crate's own consumer threads, which are not used here.
const WAIT: BusySpinWithSpinLoopHint = BusySpinWithSpinLoopHint;

#[derive(Default)]
pub(crate) struct Disruptor;

pub(crate) enum Publisher<T> {
    Multi(MultiProducer<T, SingleConsumerBarrier>),
    Single(SingleProducer<T, SingleConsumerBarrier>),
    ToAll(SingleProducer<T, MultiConsumerBarrier>),
    ManyToAll(MultiProducer<T, MultiConsumerBarrier>),
}

enum Poller<T> {
    Multi(EventPoller<T, MultiProducerBarrier>),
    Single(EventPoller<T, SingleProducerBarrier>),
    AfterOne(EventPoller<T, SingleConsumerBarrier>),
    AfterAll(EventPoller<T, MultiConsumerBarrier>),
}

pub(crate) struct Subscriber<T> {
    poller: Poller<T>,
    /// Messages that were polled but not yet received.
    polled: VecDeque<T>,
}

impl Pair for Disruptor {
    fn pair<T: Message>(&self, load: &Load) -> Result<(impl Sender<T>, impl Receiver<T>)> {
        let builder = build_single_producer(load.capacity.next_power_of_two(), || T::of(0), WAIT);
        let (poller, builder) = builder.new_event_poller();
        Ok((Publisher::Single(builder.build()), Subscriber::new(Poller::Single(poller))))
    }
}

impl FanIn for Disruptor {
    type Address<T: Message> = MultiProducer<T, SingleConsumerBarrier>;
    type Sender<T: Message> = Publisher<T>;
    type Receiver<T: Message> = Subscriber<T>;

    fn receiver<T: Message>(&self, load: &Load) -> Result<Addressed<Self, T>> {
        let builder = build_multi_producer(load.capacity.next_power_of_two(), || T::of(0), WAIT);
        let (poller, builder) = builder.new_event_poller();
        Ok((builder.build(), Subscriber::new(Poller::Multi(poller))))
    }

    fn sender<T: Message>(&self, to: &Self::Address<T>) -> Result<Publisher<T>> {
        Ok(Publisher::Multi(to.clone()))
    }
}

impl Broadcast for Disruptor {
    fn broadcast<T: Message>(&self, load: &Load) -> Group<impl Sender<T>, impl Receiver<T>> {
        let builder = build_single_producer(load.capacity.next_power_of_two(), || T::of(0), WAIT);
        // The builder changes its type with its pollers.
        let (first, builder) = builder.new_event_poller();
        let (second, builder) = builder.new_event_poller();
        let (third, builder) = builder.new_event_poller();
        let (fourth, builder) = builder.new_event_poller();
        let pollers: [_; GROUP_SIZE] = [first, second, third, fourth].map(Poller::Single);
        Ok((Publisher::ToAll(builder.build()), Vec::from(pollers.map(Subscriber::new))))
    }
}

impl Stages for Disruptor {
    fn stages<T: Message>(
        &self,
        load: &Load,
        shape: Shape,
    ) -> Group<impl Sender<T>, impl Receiver<T>> {
        let builder = build_single_producer(load.capacity.next_power_of_two(), || T::of(0), WAIT);
        let (first, builder) = builder.new_event_poller();
        let (producer, second, third) = match shape {
            Shape::Diamond => {
                let (second, builder) = builder.new_event_poller();
                let (third, builder) = builder.and_then().new_event_poller();
                (builder.build(), Poller::Single(second), Poller::AfterAll(third))
            }
            Shape::Pipeline => {
                let (second, builder) = builder.and_then().new_event_poller();
                let (third, builder) = builder.and_then().new_event_poller();
                (builder.build(), Poller::AfterOne(second), Poller::AfterOne(third))
            }
        };
        let stages = [Poller::Single(first), second, third].map(Subscriber::new);
        Ok((Publisher::Single(producer), Vec::from(stages)))
    }
}

impl<T: Message> Sender<T> for Publisher<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        match self {
            Self::Multi(producer) => publish(producer, value),
            Self::Single(producer) => publish(producer, value),
            Self::ToAll(producer) => publish(producer, value),
            Self::ManyToAll(producer) => publish(producer, value),
        }
    }

    #[inline]
    fn send_batch(&mut self, values: impl Iterator<Item = T>) -> Result<(), Closed> {
        match self {
            Self::Multi(producer) => publish_batch(producer, values),
            Self::Single(producer) => publish_batch(producer, values),
            Self::ToAll(producer) => publish_batch(producer, values),
            Self::ManyToAll(producer) => publish_batch(producer, values),
        }
    }
}

#[inline]
fn publish<T: Message>(producer: &mut impl Producer<T>, value: T) -> Result<(), Closed> {
    waiting::spin_until(|| producer.try_publish(|slot| *slot = value).ok().map(|_| Ok(())))
}

/// Every claimed slot has to be filled, so `values` must know its exact length.
#[inline]
fn publish_batch<T: Message>(
    producer: &mut impl Producer<T>,
    mut values: impl Iterator<Item = T>,
) -> Result<(), Closed> {
    let (count, exactly) = values.size_hint();
    debug_assert_eq!(Some(count), exactly);
    waiting::spin_until(|| {
        let published = producer.try_batch_publish(count, |slots| {
            slots.zip(values.by_ref()).for_each(|(slot, value)| *slot = value);
        });
        published.ok().map(|_| Ok(()))
    })
}

impl<T> Subscriber<T> {
    fn new(poller: Poller<T>) -> Self {
        Self { poller, polled: VecDeque::with_capacity(POLLED as usize) }
    }
}

impl<T: Message> Receiver<T> for Subscriber<T> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        if self.polled.is_empty() {
            let polled = &mut self.polled;
            self.poller.poll(POLLED, |value| polled.push_back(*value))?;
        }
        self.polled.pop_front().ok_or(Closed)
    }

    #[inline]
    fn recv_batch(&mut self, max: usize, mut take: impl FnMut(T)) -> Result<usize, Closed> {
        self.recv_batch_by_ref(max, |value| take(*value))
    }

    #[inline]
    fn recv_batch_by_ref(&mut self, max: usize, mut read: impl FnMut(&T)) -> Result<usize, Closed> {
        if self.polled.is_empty() {
            return self.poller.poll(max as u64, read);
        }
        let available = self.polled.len().min(max);
        self.polled.drain(..available).for_each(|value| read(&value));
        Ok(available)
    }
}

impl<T: Message> Poller<T> {
    /// Polls until there are messages. Returns their number.
    #[inline]
    fn poll(&mut self, max: u64, mut take: impl FnMut(&T)) -> Result<usize, Closed> {
        waiting::spin_until(|| match self {
            Self::Multi(poller) => read(poller.take(max), &mut take),
            Self::Single(poller) => read(poller.take(max), &mut take),
            Self::AfterOne(poller) => read(poller.take(max), &mut take),
            Self::AfterAll(poller) => read(poller.take(max), &mut take),
        })
    }
}

#[inline]
fn read<T: Message, B>(
    polled: Result<EventGuard<'_, T, B>, Polling>,
    take: &mut impl FnMut(&T),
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

/// A total order on one ring: the position of a message in the ring is its sequence number.
///
/// All receivers read the whole ring, count the positions, and skip the messages of others. So one
/// slow receiver blocks every sender.
impl Order for Disruptor {
    fn order<T: Message>(
        &self,
        load: &Load,
        receivers: usize,
    ) -> Ordered<impl Sender<T>, impl OrderedReceiver<T>> {
        let builder = build_multi_producer(load.capacity.next_power_of_two(), || T::of(0), WAIT);
        let (first, builder) = builder.new_event_poller();
        let mut pollers = vec![Poller::Multi(first)];
        let publishers = if receivers == 1 {
            let producer = builder.build();
            (0..SENDERS).map(|_| Publisher::Multi(producer.clone())).collect::<Vec<_>>()
        } else {
            let (second, mut builder) = builder.new_event_poller();
            pollers.push(Poller::Multi(second));
            while pollers.len() < receivers {
                let (next, with_it) = builder.new_event_poller();
                pollers.push(Poller::Multi(next));
                builder = with_it;
            }
            let producer = builder.build();
            (0..SENDERS).map(|_| Publisher::ManyToAll(producer.clone())).collect()
        };
        let of = |(index, poller)| RingReader {
            poller,
            share: RingShare { index, receivers },
            last: 0,
            polled: VecDeque::with_capacity(POLLED as usize),
        };
        Ok((publishers, pollers.into_iter().enumerate().map(of).collect()))
    }
}

/// The messages that belong to a receiver.
#[derive(Clone, Copy)]
struct RingShare {
    index: usize,
    receivers: usize,
}

impl RingShare {
    #[inline]
    fn contains(self, value: &impl Message) -> bool {
        self.receivers == 1 || sender_of(value.key()) % self.receivers == self.index
    }
}

struct RingReader<T> {
    poller: Poller<T>,
    share: RingShare,
    /// The position that was read last.
    last: u64,
    /// Messages that were polled but not yet received.
    polled: VecDeque<(u64, T)>,
}

impl<T: Message> RingReader<T> {
    /// Polls once. Returns the number of messages for this receiver.
    #[inline]
    fn poll(&mut self, max: usize, mut take: impl FnMut(u64, T)) -> Result<usize, Closed> {
        let (share, mut received) = (self.share, 0);
        let last = &mut self.last;
        self.poller.poll(max as u64, |value| {
            *last += 1;
            if share.contains(value) {
                received += 1;
                take(*last, *value);
            }
        })?;
        Ok(received)
    }
}

impl<T: Message> OrderedReceiver<T> for RingReader<T> {
    #[inline]
    fn recv(&mut self) -> Result<(u64, T), Closed> {
        while self.polled.is_empty() {
            let mut polled = std::mem::take(&mut self.polled);
            let done = self.poll(POLLED as usize, |seq, value| polled.push_back((seq, value)));
            self.polled = polled;
            done?;
        }
        self.polled.pop_front().ok_or(Closed)
    }

    #[inline]
    fn recv_batch(&mut self, max: usize, mut take: impl FnMut(u64, T)) -> Result<usize, Closed> {
        let left = self.polled.len().min(max);
        self.polled.drain(..left).for_each(|(seq, value)| take(seq, value));
        let mut taken = left;
        while taken == 0 {
            taken = self.poll(max, &mut take)?;
        }
        Ok(taken)
    }
}
