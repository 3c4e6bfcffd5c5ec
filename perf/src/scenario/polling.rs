//! Loops over `try_send` and `try_recv`, as in event loops and on threads that never sleep.

use std::hint::black_box;
use std::time::Duration;

use super::{Load, flow, trips};
use crate::contenders::{FanIn, Pair, Polled, Receiver, Sender};
use crate::failure::{Failure, Result, check};
use crate::message::{Expected, values};
use crate::thread_group::ThreadGroup;

/// The capacity of each of many channels.
const SMALL: usize = 16;

/// A receiver polls a channel that has had a message, and stays empty. Each poll counts as a message.
pub(super) fn empty_poll<C: Pair>(load: &Load) -> Result<f64> {
    let (contender, polls) = (C::open(load)?, load.messages_each(1));
    let (mut sender, mut receiver) = contender.pair(load)?;
    let mut threads = ThreadGroup::new(1, Duration::ZERO);
    threads.spawn("receiver", move |barrier| {
        sender.send(flow::WARM_UP)?;
        receiver.recv()?;
        barrier.measure(|| {
            let found = (0..polls).filter(|_| black_box(&mut receiver).try_recv().is_some());
            check("number of messages", 0, found.count() as u64)
        })
    })?;
    flow::join(threads, polls, load)
}

pub(super) fn polled_stream<C: Pair>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (sender, receiver) = contender.pair(load)?;
    flow::stream(vec![Polled(sender)], Polled(receiver), load)
}

pub(super) fn polled_trip<C: Pair>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let polled = |(sender, receiver)| (Polled(sender), Polled(receiver));
    trips::there_and_back(polled(contender.pair(load)?), polled(contender.pair(load)?), load)
}

/// One thread visits its channels in turn, and passes one message through each.
pub(super) fn channels<C: FanIn>(load: &Load, count: usize) -> Result<f64> {
    let contender = C::open(load)?;
    let channels = (0..count).map(|_| contender.channel(&load.with_capacity(SMALL)));
    let mut channels = channels.collect::<Result<Vec<_>>>()?;
    let values = values(0, load.messages_each(count));
    let expected = Expected::of(vec![values.clone(); count]);

    let mut threads = ThreadGroup::new(1, Duration::ZERO);
    threads.spawn("both", move |barrier| {
        let mut visit_all = |value| {
            channels.iter_mut().try_fold(0_u64, |sum, (sender, receiver)| {
                let received = sender.try_send(value).then(|| receiver.try_recv());
                Ok::<_, Failure>(sum.wrapping_add(received.flatten().ok_or(Failure::Closed)?))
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
