//! Round trips between two threads, with one message or one batch at a time, and histograms of
//! times. Both threads wait in the blocking receive, but too briefly to fall asleep.

use std::time::Instant;

use hdrhistogram::Histogram;

use super::{BATCH_RECEIVED, Figure, Figures, Load};
use crate::contenders::{Closed, Pair, Receiver, Sender};
use crate::failure::{Failure, Result};
use crate::message::{Expected, Message, values};
use crate::thread_group::ThreadGroup;

/// Longer times are recorded as this one.
const TRIP_NS_MAX: u64 = 10_000_000_000;

/// The names of some measures, each with its quantile.
pub(super) type Quantiles = &'static [(&'static str, f64)];
pub(super) const TRIPS: Quantiles = &[("trip p50", 0.5), ("trip p99", 0.99)];

/// The round trips before the recorded ones. The first thousands are slower, because the
/// processor's predictors are not yet trained.
pub(crate) fn warm_up(trips: u64) -> u64 {
    100.max(trips / 4)
}

pub(super) fn ping_pong<C: Pair, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    trips([contender.pair::<T>(load)?, contender.pair(load)?], load)
}

/// Round trips in which mainspring also receives the events of the clock, and skips them.
pub(super) fn ping_pong_events<C: Pair, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    let pairs = [contender.pair::<T>(load)?, contender.pair(load)?];
    trips(pairs.map(|(sender, receiver)| (sender, ByEvents(receiver))), load)
}

struct ByEvents<R>(R);

impl<T, R: Receiver<T>> Receiver<T> for ByEvents<R> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        self.0.recv_event()
    }
}

pub(super) fn trips<T: Message>(
    pairs: [(impl Sender<T>, impl Receiver<T>); 2],
    load: &Load,
) -> Figures {
    let [there, back] = pairs;
    there_and_back(there, back, load)
}

/// Measures round trips over two channels, which can differ in their types.
pub(super) fn there_and_back<T: Message>(
    (mut ping, mut at_there): (impl Sender<T>, impl Receiver<T>),
    (mut pong, mut at_here): (impl Sender<T>, impl Receiver<T>),
    load: &Load,
) -> Figures {
    let batch = load.batch;
    let trips = (load.messages / batch as u64).max(1);
    let warm_up = warm_up(trips);

    let mut threads = ThreadGroup::new(2, load.spin_up);
    threads.spawn("ping", move |barrier| {
        let mut trips_ns = histogram()?;
        for trip in 0..warm_up {
            round_trip(&mut ping, &mut at_here, trip, batch)?;
        }
        barrier.measure(|| {
            let mut began = Instant::now();
            for trip in 0..trips {
                round_trip(&mut ping, &mut at_here, trip, batch)?;
                let ended = Instant::now();
                trips_ns.saturating_record((ended - began).as_nanos() as u64);
                began = ended;
            }
            Ok(Some(trips_ns))
        })
    })?;
    threads.spawn("pong", move |barrier| {
        let mut received = Vec::with_capacity(BATCH_RECEIVED);
        for _ in 0..warm_up {
            answer(&mut at_there, &mut pong, &mut received, batch)?;
        }
        barrier.measure(|| {
            for _ in 0..trips {
                answer(&mut at_there, &mut pong, &mut received, batch)?;
            }
            Ok(None)
        })
    })?;
    let (_, found) = threads.join(load.timeout())?;
    Ok(figures(&only(found)?, TRIPS))
}

/// The result of the only thread that has one.
pub(super) fn only<R>(found: Vec<Option<R>>) -> Result<R> {
    found.into_iter().flatten().next().ok_or(Failure::Died)
}

/// An empty histogram of times in nanoseconds.
pub(super) fn histogram() -> Result<Histogram<u64>> {
    Histogram::new_with_bounds(1, TRIP_NS_MAX, 3).map_err(Failure::set_up)
}

/// The values of the histogram at these quantiles.
pub(super) fn figures(times_ns: &Histogram<u64>, quantiles: Quantiles) -> Vec<Figure> {
    quantiles
        .iter()
        .map(|&(measure, at)| (measure, times_ns.value_at_quantile(at) as f64))
        .collect()
}

/// Sends a message or a batch, and checks that it comes back unaltered.
#[inline]
fn round_trip<T: Message>(
    ping: &mut impl Sender<T>,
    back: &mut impl Receiver<T>,
    trip: u64,
    batch: usize,
) -> Result<()> {
    if batch == 1 {
        ping.send(T::of(trip))?;
        let expected = Expected { count: 1, sum: T::of(trip).checksum() };
        return expected.check(back.recv()?.checksum());
    }
    let values = values(0, batch as u64);
    let mut expected = Expected::of::<T>([values.clone()]);
    ping.send_batch(values.map(T::of))?;
    let mut sum = 0_u64;
    while expected.count > 0 {
        let add = |message: T| sum = sum.wrapping_add(message.checksum());
        expected.subtract(back.recv_batch(BATCH_RECEIVED, add)?)?;
    }
    expected.check(sum)
}

/// Sends a message or a batch back, once it is complete.
#[inline]
fn answer<T: Message>(
    from: &mut impl Receiver<T>,
    pong: &mut impl Sender<T>,
    received: &mut Vec<T>,
    batch: usize,
) -> Result<()> {
    if batch == 1 {
        return Ok(pong.send(from.recv()?)?);
    }
    while received.len() < batch {
        from.recv_batch(batch - received.len(), |message| received.push(message))?;
    }
    Ok(pong.send_batch(received.drain(..))?)
}
