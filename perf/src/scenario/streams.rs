//! Throughput: each message has one receiver, which its sender addresses.
//!
//! ```text
//!  one to one    many to one    many to many    at random    merged
//!   S ──▶ R       S ─┬▶ R        S ──▶ R         S ─┬▶ R      A ─▶ r ─┬▶ R
//!                 S ─┘           S ──▶ R         S ─┴▶ R      B ─▶ r ─┘
//! ```

use std::ops::Range;
use std::time::Duration;

use super::{Figures, Load, flow};
use crate::contenders::{FanIn, Merge, Pair, Receiver, Router, Sender};
use crate::failure::Result;
use crate::message::{Expected, Message, values};
use crate::thread_group::ThreadGroup;

/// The number of senders of `random` and `merged`, and of the receivers of `random`.
const SIDES: usize = 4;

/// Pairs of a sender and a receiver. Mainspring's pairs share one order, the peers' are independent.
pub(super) fn pairs<C: Pair, T: Message>(load: &Load, pairs: usize) -> Figures {
    let (contender, each) = (C::open(load)?, load.messages_each(pairs));
    let mut threads = ThreadGroup::new(2 * pairs, load.spin_up);
    for index in 0..pairs {
        let (sender, receiver) = contender.pair::<T>(load)?;
        let expected = Expected::of::<T>([values(index, each)]);
        flow::spawn_sender(&mut threads, sender, values(index, each), load)?;
        flow::spawn_receiver(&mut threads, receiver, 1, expected, load)?;
    }
    flow::join(threads, each * pairs as u64, load)
}

/// Several senders to one receiver. Mainspring's have a lane each, the peers' share one channel.
pub(super) fn many_to_one<C: FanIn, T: Message>(load: &Load, senders: usize) -> Figures {
    let contender = C::open(load)?;
    let (address, receiver) = contender.receiver::<T>(load)?;
    let senders = (0..senders).map(|_| contender.sender(&address));
    flow::stream(senders.collect::<Result<_>>()?, receiver, load)
}

/// Several senders to one receiver, all through one channel.
pub(super) fn shared_to_one<C: FanIn, T: Message>(load: &Load, senders: usize) -> Figures {
    let contender = C::open(load)?;
    let (address, receiver) = contender.receiver::<T>(load)?;
    flow::stream(contender.shared(&address, senders)?, receiver, load)
}

/// Each message or batch goes to a random receiver.
///
/// Mainspring uses outboxes, which keep the order of each sender over all its receivers. The peers'
/// senders have a channel to each receiver.
pub(super) fn random<C: FanIn, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    let channels = (0..SIDES).map(|_| contender.receiver::<T>(load));
    let (addresses, receivers): (Vec<_>, Vec<_>) = channels.collect::<Result<_>>()?;
    let mut threads = ThreadGroup::new(2 * SIDES, load.spin_up);
    let mut expected = [Expected::default(); SIDES];
    for index in 0..SIDES {
        let values = values(index, load.messages_each(SIDES));
        for (target, values) in route(index, values.clone(), load.batch) {
            values.for_each(|value| expected[target].add::<T>(value));
        }
        let (mut router, batch) = (contender.router(&addresses)?, load.batch);
        threads.spawn("sender", move |barrier| {
            for target in 0..SIDES {
                router.send(target, T::of(flow::WARM_UP))?;
            }
            barrier.measure_start(|| {
                for (target, values) in route(index, values, batch) {
                    match batch {
                        1 => router.send(target, T::of(values.start))?,
                        _ => router.send_batch(target, values.map(T::of))?,
                    }
                }
                Ok(())
            })
        })?;
    }
    for (receiver, expected) in receivers.into_iter().zip(expected) {
        flow::spawn_receiver(&mut threads, receiver, SIDES, expected, load)?;
    }
    flow::join(threads, expected.iter().map(|expected| expected.count).sum(), load)
}

/// The values that a sender sends, each with its receiver. They are the same in each run.
fn route(
    index: usize,
    values: Range<u64>,
    batch: usize,
) -> impl Iterator<Item = (usize, Range<u64>)> {
    let mut dice = 0x9E37_79B9_7F4A_7C15_u64.wrapping_mul(index as u64 + 1);
    flow::batches(values, batch).map(move |values| {
        // Marsaglia's xorshift. Its high bits are the better ones.
        dice ^= dice << 13;
        dice ^= dice >> 7;
        dice ^= dice << 17;
        ((dice >> 32) as usize % SIDES, values)
    })
}

/// Senders with two message types, received as one stream. Only mainspring's stream has an order.
pub(super) fn merged<C: Merge, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    let (one, other, receiver) = contender.merge::<T>(load)?;
    let mut ranges = (0..SIDES).map(|index| values(index, load.messages_each(SIDES)));
    let expected = Expected::of::<T>(ranges.clone());
    let mut threads = ThreadGroup::new(SIDES + 1, load.spin_up);
    for (sender, values) in one.into_iter().zip(ranges.by_ref()) {
        flow::spawn_sender(&mut threads, sender, values, load)?;
    }
    for (sender, values) in other.into_iter().zip(ranges) {
        flow::spawn_sender(&mut threads, sender, values, load)?;
    }
    flow::spawn_receiver(&mut threads, receiver, SIDES, expected, load)?;
    flow::join(threads, expected.count, load)
}

/// Each of `count` threads sends `burst` messages or one batch on a channel of its own, then
/// receives them.
///
/// With one thread, this measures the work of both ends alone: no cache line moves, and no thread
/// waits. With more, it adds what the channels of one contender share.
pub(super) fn same_thread<C: Pair, T: Message>(load: &Load, count: usize, burst: usize) -> Figures {
    let (contender, burst) = (C::open(load)?, burst.max(load.batch));
    let (each, batch) = (load.messages_each(count), load.batch);
    let spin_up = if count == 1 { Duration::ZERO } else { load.spin_up };

    let mut threads = ThreadGroup::new(count, spin_up);
    for index in 0..count {
        let (mut sender, mut receiver) = contender.pair::<T>(load)?;
        let values = values(index, each);
        let expected = Expected::of::<T>([values.clone()]);
        threads.spawn("both", move |barrier| {
            sender.send(T::of(flow::WARM_UP))?;
            receiver.recv()?;
            barrier.measure(|| {
                let mut sum = 0_u64;
                for values in flow::batches(values, burst) {
                    sum = sum.wrapping_add(turn(&mut sender, &mut receiver, values, batch)?);
                }
                expected.check(sum)
            })
        })?;
    }
    flow::join(threads, each * count as u64, load)
}

#[inline]
fn turn<T: Message>(
    sender: &mut impl Sender<T>,
    receiver: &mut impl Receiver<T>,
    values: Range<u64>,
    batch: usize,
) -> Result<u64> {
    if batch == 1 && values.end - values.start == 1 {
        sender.send(T::of(values.start))?;
        return Ok(receiver.recv()?.checksum());
    }
    let mut left = Expected { count: values.end - values.start, sum: 0 };
    flow::send(sender, values, batch)?;
    let mut sum = 0_u64;
    if batch == 1 {
        for _ in 0..left.count {
            sum = sum.wrapping_add(receiver.recv()?.checksum());
        }
        return Ok(sum);
    }
    while left.count > 0 {
        let add = |message: T| sum = sum.wrapping_add(message.checksum());
        left.subtract(receiver.recv_batch(super::BATCH_RECEIVED, add)?)?;
    }
    Ok(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_receiver_gets_about_its_share() {
        let mut visits = [0_u32; 4];
        for (target, _) in route(0, 0..40_000, 1) {
            visits[target] += 1;
        }
        assert!(visits.iter().all(|visits| (9_500..10_500).contains(visits)), "{visits:?}");
    }
}
