//! Round trips between two threads, with one message at a time. Both threads wait in the blocking receive, but too
//! briefly to fall asleep.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use super::Load;
use crate::contenders::{Pair, Receiver, Sender};
use crate::failure::{Failure, Result, check};
use crate::thread_group::ThreadGroup;

/// The times of a run.
pub(super) struct Times(pub(super) Histogram<u64>);

impl Times {
    /// Longer times are recorded as this one.
    const NS_MAX: u64 = 10_000_000_000;

    pub(super) fn new() -> Self {
        Self(Histogram::new_with_bounds(1, Self::NS_MAX, 3).expect("the bounds are valid"))
    }

    #[inline]
    pub(super) fn record(&mut self, time: Duration) {
        self.0.saturating_record(time.as_nanos() as u64);
    }

    pub(super) fn ns_at(&self, quantile: f64) -> f64 {
        self.0.value_at_quantile(quantile) as f64
    }
}

/// The round trips before the recorded ones. The first thousands are slower, because the
/// processor's predictors are not yet trained.
pub(super) fn warm_up(trips: u64) -> u64 {
    trips / 5
}

pub(super) fn ping_pong<C: Pair>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    there_and_back(contender.pair(load)?, contender.pair(load)?, load)
}

/// Returns the median of the round trips over two channels.
pub(super) fn there_and_back(
    (mut ping, mut at_there): (impl Sender, impl Receiver),
    (mut pong, mut at_here): (impl Sender, impl Receiver),
    load: &Load,
) -> Result<f64> {
    let (first, end) = (warm_up(load.messages), load.messages);
    let mut round_trip = move |trip| {
        ping.send(trip)?;
        check("answer", trip, at_here.recv()?)
    };
    let mut answer = move |_| pong.send(at_there.recv()?);

    let mut threads = ThreadGroup::new(2, load.spin_up);
    threads.spawn("ping", move |barrier| {
        let mut times = Times::new();
        (0..first).try_for_each(&mut round_trip)?;
        barrier.measure(|| {
            let mut began = Instant::now();
            for trip in first..end {
                round_trip(trip)?;
                let ended = Instant::now();
                times.record(ended - began);
                began = ended;
            }
            Ok(Some(times.ns_at(0.5)))
        })
    })?;
    threads.spawn("pong", move |barrier| {
        (0..first).try_for_each(&mut answer)?;
        barrier.measure(|| Ok((first..end).try_for_each(answer).map(|()| None)?))
    })?;
    only(threads.join(load.timeout())?.1)
}

/// The result of the only thread that has one.
pub(super) fn only<R>(found: Vec<Option<R>>) -> Result<R> {
    found.into_iter().flatten().next().ok_or(Failure::Died)
}
