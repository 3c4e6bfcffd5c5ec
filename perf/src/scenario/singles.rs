//! Single messages through merges, groups and stages, and with a progress or events.
//!
//! Each message is received before the next one is sent. So it pays for the order alone, where the messages of a
//! stream share that cost. All scenarios but [`stage_trip`] run on one thread.

use std::time::Duration;

use super::{Load, flow, trips};
use crate::contenders::gateways::{Gateways, Way};
use crate::contenders::singles::{Chain, Inputs, Members, OpenGroup, Watched};
use crate::contenders::tasks::TaskSender;
use crate::contenders::{Closed, FanIn, Pair, Polled, Receiver, Sender, several};
use crate::failure::{Failure, Result, check};
use crate::message::{Expected, values};
use crate::thread_group::{StartBarrier, ThreadGroup, TimedResult};

/// Messages before the start: enough for each sender of a scenario to send some.
const WARM_UPS: u64 = 64;

/// Two senders take turns, and the receiver uses the call that blocks.
pub(super) fn two_senders<C: FanIn>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (sender, mut receiver) = contender.channel(load)?;
    let mut senders = InTurn::new(several(sender, 2, C::new_lane));
    on_one_thread(load, move |run| {
        run.measure(|message| {
            senders.send(message)?;
            Ok(receiver.recv()?)
        })
    })
}

/// The receiver polls, and publishes its progress.
pub(super) fn progress<C: Watched>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut sender, mut receiver) = contender.watched(load);
    on_one_thread(load, move |run| {
        run.measure(|message| {
            sender.send(message)?;
            receiver.try_recv().ok_or(Failure::Closed)
        })
    })
}

/// The receiver polls by the call that also reports the clock. A peer has no clock.
pub(super) fn events<C: Pair>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut sender, mut receiver) = contender.pair(load)?;
    on_one_thread(load, move |run| {
        run.measure(|message| {
            sender.send(message)?;
            receiver.try_recv_event().ok_or(Failure::Closed)
        })
    })
}

/// The senders of several channels take turns, and the receiver waits for a message of any channel.
pub(super) fn merge_of<C: Gateways>(load: &Load, channels: usize) -> Result<f64> {
    let contender = C::open(load)?;
    let (senders, mut inputs) = contender.gateways(load, 1, channels, Way::Plain)?;
    let mut senders = InTurn::new(senders.into_iter().flatten().collect());
    on_one_thread(load, move |run| {
        let mut receive = inputs.reader();
        run.measure(|message| {
            senders.send(message)?;
            Ok(receive()?)
        })
    })
}

/// Each member of a group polls for each message.
pub(super) fn polled_broadcast<C: OpenGroup>(load: &Load, members: usize) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut sender, group) = contender.open_group(load);
    let mut members: Vec<_> = (0..members).map(|_| group.join()).collect();
    on_one_thread(load, move |run| {
        run.measure(|message| {
            sender.send(message)?;
            poll_each(&mut members, message)
        })
    })
}

/// For each message, a visitor joins a group, receives the message, and leaves. The other members receive it, too.
pub(super) fn group_visit<C: OpenGroup>(load: &Load, members: usize) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut sender, group) = contender.open_group(load);
    let mut members: Vec<_> = (0..members).map(|_| group.join_skipping()).collect();
    on_one_thread(load, move |run| {
        run.measure(|message| {
            let mut visitor = group.join_skipping();
            sender.send(message)?;
            poll_each(&mut members, message)?;
            visitor.try_recv().ok_or(Failure::Closed)
        })
    })
}

/// The stages poll for each message, in their order.
pub(super) fn polled_stages<C: Chain>(load: &Load, stages: usize) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut sender, mut stages) = contender.chain(load, stages)?;
    on_one_thread(load, move |run| {
        run.measure(|message| {
            sender.send(message)?;
            poll_each(&mut stages, message)
        })
    })
}

/// A message passes a stage on another thread, and then a stage on the thread of its sender. Both stages poll.
pub(super) fn stage_trip<C: Chain>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (sender, stages) = contender.chain(load, 2)?;
    let stages = <[_; 2]>::try_from(stages).map_err(|_| Failure::set_up("a stage is missing"))?;
    let [first, second] = stages.map(Polled);
    trips::there_and_back((sender, first), (NoAnswer, second), load)
}

/// The sender of a stage's answer. It sends nothing, because the next stage gets the message anyway.
struct NoAnswer;

impl Sender for NoAnswer {
    #[inline(always)]
    fn send(&mut self, _: u64) -> Result<(), Closed> {
        Ok(())
    }
}

/// Senders that send one message each, in turn.
pub(super) struct InTurn<S> {
    senders: Vec<S>,
    /// The index of the sender of the next message.
    next: usize,
}

impl<S> InTurn<S> {
    pub(super) fn new(senders: Vec<S>) -> Self {
        Self { senders, next: 0 }
    }

    #[inline(always)]
    fn next(&mut self) -> &mut S {
        let at = self.next;
        // A division would take as long as a peer's send.
        self.next = if at + 1 == self.senders.len() { 0 } else { at + 1 };
        &mut self.senders[at]
    }
}

impl<S: Sender> Sender for InTurn<S> {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        self.next().send(value)
    }
}

impl<S: TaskSender> TaskSender for InTurn<S> {
    #[inline]
    fn send(&mut self, value: u64) -> impl Future<Output = Result<(), Closed>> + Send {
        self.next().send(value)
    }
}

/// Polls each receiver once, and checks that it has the message that was sent. Returns that message.
#[inline]
fn poll_each(receivers: &mut [impl Receiver], sent: u64) -> Result<u64> {
    for receiver in receivers {
        let received = receiver.try_recv().ok_or(Failure::Closed)?;
        check("sum", sent, received)?;
    }
    Ok(sent)
}

/// Runs `work` on a thread of its own, so that a call that hangs fails the run at its timeout.
pub(super) fn on_one_thread(
    load: &Load,
    work: impl FnOnce(Run<'_>) -> TimedResult<()> + Send + 'static,
) -> Result<f64> {
    let messages = load.messages_each(1);
    let mut threads = ThreadGroup::new(1, Duration::ZERO);
    threads.spawn("both", move |barrier| work(Run { barrier, messages }))?;
    flow::join(threads, messages, load)
}

/// The messages of a run on one thread.
pub(super) struct Run<'a> {
    pub(super) barrier: &'a StartBarrier,
    messages: u64,
}

impl Run<'_> {
    /// Measures `pass`, which sends a message and returns it as it was received.
    pub(super) fn measure(self, mut pass: impl FnMut(u64) -> Result<u64>) -> TimedResult<()> {
        for _ in 0..WARM_UPS {
            pass(flow::WARM_UP)?;
        }

        let values = values(0, self.messages);
        let expected = Expected::of([values.clone()]);
        self.barrier.measure(|| {
            let mut sum = 0_u64;
            for value in values {
                sum = sum.wrapping_add(pass(value)?);
            }
            expected.check(sum)
        })
    }
}
