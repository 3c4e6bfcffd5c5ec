//! The runs of the first table: `send` and `recv` between two threads, for each contender.

use std::time::Duration;

use super::{OVERRUN_MAX, delays};
use crate::contenders::{ContenderId, Pair, Receiver, Sender, types};
use crate::failure::{Result, check};
use crate::load::Load;
use crate::thread_group::{ThreadGroup, repeat_for};

/// The messages of a stream between two readings of the time.
const STREAM_STEP: u64 = 1000;

/// What a run returns.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// The percentiles of the delay of sparse messages, in microseconds.
    Delay,
    /// The receiver's CPU time for a sparse message, in microseconds.
    Cpu,
    /// The microseconds for a round trip.
    Trip,
    /// The nanoseconds for a message of a stream.
    Stream,
}

type Run = fn(Kind, Duration) -> Result<Vec<f64>>;

/// Mainspring, and then its peers.
pub(super) const CONTENDERS: [(ContenderId, Run); 3] = [
    (ContenderId::Mainspring, run::<types::Mainspring>),
    (ContenderId::Std, run::<types::Std>),
    (ContenderId::Crossbeam, run::<types::Crossbeam>),
];

fn run<C: Pair>(kind: Kind, time: Duration) -> Result<Vec<f64>> {
    let load = Load::SINGLE;
    let contender = C::open(&load)?;
    let (sender, receiver) = contender.pair(&load)?;
    Ok(match kind {
        Kind::Delay => delays::of_channel(time, sender, receiver)?.percentiles_us.into(),
        Kind::Cpu => vec![delays::of_channel(time, sender, receiver)?.cpu_us],
        Kind::Trip => vec![trip_ns(time, (sender, receiver), contender.pair(&load)?)? / 1e3],
        Kind::Stream => vec![stream_ns(time, sender, receiver)?],
    })
}

fn trip_ns(
    time: Duration,
    (mut ask, mut requests): (impl Sender, impl Receiver),
    (mut answer, mut answers): (impl Sender, impl Receiver),
) -> Result<f64> {
    let trip = move || {
        ask.send(1)?;
        Ok(answers.recv()?)
    };
    message_ns(time, trip, move || requests.recv().and_then(|it| answer.send(it)).is_ok())
}

fn stream_ns(time: Duration, mut sender: impl Sender, mut receiver: impl Receiver) -> Result<f64> {
    let send = move || {
        (0..STREAM_STEP).try_for_each(|value| sender.send(value))?;
        Ok(STREAM_STEP)
    };
    message_ns(time, send, move || receiver.recv().is_ok())
}

/// Repeats `send` and `receive` on a thread each, and returns the time for one message.
///
/// `send` returns the number of its messages. `receive` takes one message, and returns false once `send` was dropped.
fn message_ns(
    time: Duration,
    send: impl FnMut() -> Result<u64> + Send + 'static,
    mut receive: impl FnMut() -> bool + Send + 'static,
) -> Result<f64> {
    let mut threads = ThreadGroup::new(2, Duration::ZERO);
    threads.spawn("sender", move |barrier| barrier.measure(|| Ok((repeat_for(time, send)?, 0))))?;
    threads.spawn("receiver", move |barrier| {
        barrier.run_unmeasured(|| {
            let mut received = 0;
            while receive() {
                received += 1;
            }
            Ok((0, received))
        })
    })?;

    let (took, counts) = threads.join(time + OVERRUN_MAX)?;
    let sent = counts.iter().map(|&(sent, _)| sent).sum();
    check("count", sent, counts.iter().map(|&(_, received)| received).sum())?;
    Ok(took.as_nanos() as f64 / sent as f64)
}
