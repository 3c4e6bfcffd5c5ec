//! Throughput: each message has one receiver, which its sender addresses.
//!
//! ```text
//!  one to one    many to one    many to many    at random
//!   S ──▶ R       S ─┬▶ R        S ──▶ R         S ─┬▶ R
//!                 S ─┘           S ──▶ R         S ─┴▶ R
//! ```

use std::ops::Range;

use super::singles::on_one_thread;
use super::{Load, flow};
use crate::contenders::{Clones, FanIn, Pair, Receiver, Router, Routers, Sender, several};
use crate::failure::Result;
use crate::message::{Expected, values};
use crate::thread_group::ThreadGroup;

/// The number of senders of `random`, and that of its receivers.
const SIDES: usize = 4;

/// Pairs of a sender and a receiver. Mainspring's pairs share one order, the peers' are independent.
pub(super) fn pairs<C: Pair>(load: &Load, pairs: usize) -> Result<f64> {
    let (contender, each) = (C::open(load)?, load.messages_each(pairs));
    let mut threads = ThreadGroup::new(2 * pairs, load.spin_up);
    for index in 0..pairs {
        let (sender, receiver) = contender.pair(load)?;
        let expected = Expected::of([values(index, each)]);
        flow::spawn_sender(&mut threads, sender, values(index, each), load)?;
        flow::spawn_receiver(&mut threads, receiver, 1, expected, load)?;
    }
    flow::join(threads, each * pairs as u64, load)
}

/// Several senders to one receiver.
pub(super) fn many_to_one<C: FanIn>(load: &Load, senders: usize, clones: Clones) -> Result<f64> {
    let contender = C::open(load)?;
    let (sender, receiver) = contender.channel(&load.with_senders(clones.lanes(senders)))?;
    match clones {
        Clones::Lanes => flow::stream(several(sender, senders, C::new_lane), receiver, load),
        Clones::Shared => flow::stream(vec![C::share(sender); senders], receiver, load),
    }
}

/// Each message goes to a random receiver.
///
/// Mainspring uses outboxes, which keep the order of each sender over all its receivers. The peers'
/// senders have a channel to each receiver.
pub(super) fn random<C: Routers>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (routers, receivers) = contender.routers(&load.with_senders(SIDES), SIDES)?;
    let mut threads = ThreadGroup::new(2 * SIDES, load.spin_up);
    let mut expected = [Expected::default(); SIDES];
    for (index, mut router) in routers.into_iter().enumerate() {
        let values = values(index, load.messages_each(SIDES));
        route(index, values.clone()).for_each(|(target, value)| expected[target].add(value));
        threads.spawn("sender", move |barrier| {
            (0..SIDES).try_for_each(|target| router.send(target, flow::WARM_UP))?;
            barrier.measure_start(|| {
                Ok(route(index, values)
                    .try_for_each(|(target, value)| router.send(target, value))?)
            })
        })?;
    }
    for (receiver, expected) in receivers.into_iter().zip(expected) {
        flow::spawn_receiver(&mut threads, receiver, SIDES, expected, load)?;
    }
    flow::join(threads, expected.iter().map(|expected| expected.count).sum(), load)
}

/// The values that a sender sends, each with its receiver. They are the same in each run.
fn route(index: usize, values: Range<u64>) -> impl Iterator<Item = (usize, u64)> {
    let mut dice = 0x9E37_79B9_7F4A_7C15_u64.wrapping_mul(index as u64 + 1);
    values.map(move |value| {
        // Marsaglia's xorshift. Its high bits are the better ones.
        dice ^= dice << 13;
        dice ^= dice >> 7;
        dice ^= dice << 17;
        ((dice >> 32) as usize % SIDES, value)
    })
}

/// One thread sends a message, and receives it. No cache line moves, and no thread waits.
pub(super) fn same_thread<C: Pair>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut sender, mut receiver) = contender.pair(load)?;
    on_one_thread(load, move |run| {
        run.measure(|message| {
            sender.send(message)?;
            Ok(receiver.recv()?)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_receiver_gets_about_its_share() {
        let mut visits = [0_u32; 4];
        for (target, _) in route(0, 0..40_000) {
            visits[target] += 1;
        }
        assert!(visits.iter().all(|visits| (9_500..10_500).contains(visits)), "{visits:?}");
    }
}
