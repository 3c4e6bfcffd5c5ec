//! Loops over `try_send` and `try_recv`, as in event loops and on threads that never sleep.

use std::hint::black_box;
use std::time::Duration;

use super::{Figures, Load, flow, trips};
use crate::contenders::{FanIn, Pair, Polled, Receiver, Sender};
use crate::failure::{Failure, check};
use crate::message::{Expected, Message, values};
use crate::thread_group::ThreadGroup;

/// The capacity of each of many channels.
const SMALL: usize = 16;

/// A receiver polls a channel that has had a message, and stays empty. Each poll counts as a message.
pub(super) fn empty_poll<C: Pair, T: Message>(load: &Load) -> Figures {
    let (contender, polls) = (C::open(load)?, load.messages_each(1));
    let (mut sender, mut receiver) = contender.pair::<T>(load)?;
    let mut threads = ThreadGroup::new(1, Duration::ZERO);
    threads.spawn("receiver", move |barrier| {
        sender.send(T::of(flow::WARM_UP))?;
        receiver.recv()?;
        barrier.measure(|| {
            let found = (0..polls).filter(|_| black_box(&mut receiver).try_recv().is_some());
            check("number of messages", 0, found.count() as u64)
        })
    })?;
    flow::join(threads, polls, load)
}

pub(super) fn polled_stream<C: Pair, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    let (sender, receiver) = contender.pair::<T>(load)?;
    flow::stream(vec![Polled(sender)], Polled(receiver), load)
}

pub(super) fn polled_trip<C: Pair, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    let pairs = [contender.pair::<T>(load)?, contender.pair(load)?];
    trips::trips(pairs.map(|(sender, receiver)| (Polled(sender), Polled(receiver))), load)
}

/// One thread visits its channels in turn, and passes one message through each. The setting says how many they are.
pub(super) fn channels<C: FanIn, T: Message>(load: &Load, counts: [usize; 3]) -> Figures {
    let (contender, count) = (C::open(load)?, counts[load.setting]);
    let mut channels = Vec::with_capacity(count);
    for _ in 0..count {
        let (address, receiver) = contender.small::<T>(load, SMALL)?;
        channels.push((contender.sender(&address)?, receiver));
    }
    let values = values(0, load.messages_each(count));
    let expected = Expected::of::<T>(vec![values.clone(); count]);

    let mut threads = ThreadGroup::new(1, Duration::ZERO);
    threads.spawn("both", move |barrier| {
        let mut visit_all = |value| {
            channels.iter_mut().try_fold(0_u64, |sum, (sender, receiver)| {
                let received = sender.try_send(T::of(value)).then(|| receiver.try_recv());
                Ok::<_, Failure>(
                    sum.wrapping_add(received.flatten().ok_or(Failure::Closed)?.checksum()),
                )
            })
        };
        visit_all(flow::WARM_UP)?;
        barrier.measure(|| {
            let mut sum = 0_u64;
            for value in values {
                sum = sum.wrapping_add(visit_all(value)?);
            }
            expected.check(sum)
        })
    })?;
    flow::join(threads, expected.count, load)
}
