//! Streams in which each message takes its sequence number alone: it goes into a merge, or by `send_stamped`.
//!
//! ```text
//!   G ─┬▶ c ─┬▶ R      a gateway sends on its channels in turn, and one reader merges the channels of all gateways
//!      └▶ c ─┘
//! ```

use super::singles::{InTurn, on_one_thread};
use super::{Load, flow, per, tasks, trips};
use crate::contenders::gateways::{Gateways, Stamped, TaskGateways, Way};
use crate::contenders::singles::Inputs;
use crate::contenders::{Reading, Receiver, Sender};
use crate::failure::{Failure, Result};
use crate::message::{Expected, values};
use crate::task_group::RuntimeKind;
use crate::thread_group::ThreadGroup;

/// Messages of each gateway before the start: enough for each of its channels to get some.
const WARM_UPS: u64 = 128;
const TASKS: usize = 4;

/// With one gateway, two channels and plain messages, this is the README's program.
pub(super) fn gateways<C: Gateways>(
    load: &Load,
    gateways: usize,
    channels: usize,
    way: Way,
    reading: Reading,
) -> Result<f64> {
    let contender = C::open(load)?;
    let (senders, mut inputs) = contender.gateways(load, gateways, channels, way)?;
    let ranges = (0..gateways).map(|nth| values(nth, load.messages_each(gateways)));
    let expected = Expected::of(ranges.clone());

    let mut threads = ThreadGroup::new(gateways + 1, load.spin_up);
    for (senders, values) in senders.into_iter().zip(ranges) {
        let mut senders = InTurn::new(senders);
        threads.spawn("sender", move |barrier| {
            (0..WARM_UPS).try_for_each(|_| senders.send(flow::WARM_UP))?;
            barrier.measure_start(|| {
                flow::send(&mut senders, values, 1)?;
                // The senders outlive the run. A select could report a closed channel while another has messages.
                Ok(Some(senders))
            })
        })?;
    }
    threads.spawn("receiver", move |barrier| {
        inputs.read(WARM_UPS * gateways as u64, Reading::Singles, drop)?;
        barrier.measure(|| {
            let mut sum = 0_u64;
            let add = |message| sum = sum.wrapping_add(message);
            inputs.read(expected.count, reading, add)?;
            expected.check(sum).map(|()| None)
        })
    })?;
    let (took, _senders) = threads.join(load.timeout())?;
    Ok(per(took, expected.count))
}

/// Tasks send on two channels in turn, and one task reads their merge.
pub(super) fn gateway_tasks<C: TaskGateways>(load: &Load, way: Way) -> Result<f64> {
    let contender = C::open(load)?;
    let lanes = if way == Way::Shared { 1 } else { TASKS };
    let (senders, receiver) = contender.task_gateways(&load.with_senders(lanes), TASKS, way)?;
    let senders = senders.into_iter().map(InTurn::new).collect();
    tasks::streams(vec![(senders, receiver)], load, RuntimeKind::TwoWorkers)
}

/// One sender and one receiver, without a merge.
pub(super) fn stamped<C: Stamped>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (senders, receiver) = contender.stamped(load, 1)?;
    flow::stream(senders, receiver, load)
}

/// A gateway asks on two channels in turn, and waits for each answer, which is stamped too.
pub(super) fn stamped_trip<C>(load: &Load) -> Result<f64>
where
    C: Stamped + Gateways<Inputs: Receiver>,
{
    let contender = C::open(load)?;
    let (requests, at_server) = contender.gateways(load, 1, 2, Way::Own)?;
    let (answers, at_client) = contender.stamped(load, 1)?;
    trips::there_and_back(
        (InTurn::new(only(requests)?), at_server),
        (only(answers)?, at_client),
        load,
    )
}

/// On one thread, many senders send one message each, and then their receiver reads all.
pub(super) fn stamped_crowd<C: Stamped>(load: &Load, crowd: usize) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut senders, mut receiver) = contender.stamped(load, crowd)?;
    let (rounds, crowd) = (load.messages_each(crowd), crowd as u64);
    let expected = Expected::of([values(0, crowd)]);
    let mut round = move || {
        senders
            .iter_mut()
            .zip(values(0, crowd))
            .try_for_each(|(sender, value)| sender.send(value))?;
        flow::receive(&mut receiver, expected, 1)
    };
    let mut load = *load;
    load.messages = rounds * crowd;
    on_one_thread(&load, move |run| {
        (0..WARM_UPS.min(rounds)).try_for_each(|_| round())?;
        run.barrier.measure(|| (0..rounds).try_for_each(|_| round()))
    })
}

fn only<S>(mut senders: Vec<S>) -> Result<S> {
    senders.pop().ok_or_else(|| Failure::set_up("a sender is missing"))
}
