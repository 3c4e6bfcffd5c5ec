//! The latency of messages that are sent on a schedule (an open loop), at a part of the contender's
//! capacity.
//!
//! ```text
//!  calibrate   S ═══════════▶ R     as fast as possible: this measures the capacity
//!  then        S ─ ─ ─ ─ ─ ─▶ R     one message each interval
//!                │due        │received
//!                └── latency ┘
//! ```
//!
//! A latency begins when the message is due, even if it is sent later. So a blocked sender adds to
//! the latency of every message that is due meanwhile, which corrects for coordinated omission.
//! Between two messages, the sender only reads the time.
//!
//! Each run measures the capacity first, over the same channel. The receiver reads the time for
//! each message then, too, so the capacity is lower than in `one-to-one`. At the same part of their
//! capacities, two contenders carry different loads. The reported interval tells how much. The
//! first scheduled messages are not recorded, because the receiver can have fallen asleep.

use std::iter;
use std::ops::Range;
use std::sync::mpsc;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use super::{Figures, Load, flow, trips};
use crate::contenders::{Pair, Receiver, Sender};
use crate::failure::{Failure, Result};
use crate::message::{Expected, Message, values};
use crate::thread_group::ThreadGroup;

/// For each recorded message, the calibration sends 1 / `CALIBRATION`, and 1 / `LEAD_IN` come after
/// it without being recorded.
const CALIBRATION: u64 = 4;
const LEAD_IN: u64 = 10;

const LATENCIES: trips::Quantiles = &[
    ("latency p50", 0.5),
    ("latency p90", 0.9),
    ("latency p99", 0.99),
    ("latency p99.9", 0.999),
    ("latency p99.99", 0.9999),
];

/// The time at which each message is due.
#[derive(Clone, Copy)]
struct Schedule {
    start: Instant,
    interval_ns: f64,
}

impl Schedule {
    #[inline]
    fn due(&self, nth: u64) -> Instant {
        self.start + Duration::from_nanos((nth as f64 * self.interval_ns) as u64)
    }
}

/// Sends at a part of the contender's capacity. `parts` has that part by setting.
pub(super) fn under_load<C: Pair, T: Message>(load: &Load, parts: [f64; 3]) -> Figures {
    let contender = C::open(load)?;
    let (mut sender, mut receiver) = contender.pair::<T>(load)?;
    let counted = load.messages_each(1);
    let calibration = (counted / CALIBRATION).max(2);
    let lead_in = counted / LEAD_IN;
    let count = lead_in + counted;
    let part = parts[load.setting];
    let schedule = Arc::new(OnceLock::new());
    let (announce, announced) = mpsc::channel();

    let mut threads = ThreadGroup::new(2, load.spin_up);
    let scheduled = schedule.clone();
    threads.spawn("sender", move |barrier| {
        sender.send(T::of(flow::WARM_UP))?;
        barrier.measure_start(|| {
            let at_once = Schedule { start: Instant::now(), interval_ns: 0.0 };
            send(&mut sender, 0, calibration, at_once)?;
            let interval_ns = announced.recv().map_err(|_| Failure::Closed)?;
            // The schedule is set before its first message is sent, so the receiver finds it
            // after that message.
            let schedule = Schedule { start: Instant::now(), interval_ns };
            send(&mut sender, 1, count, *scheduled.get_or_init(|| schedule))?;
            Ok(None)
        })
    })?;
    threads.spawn("receiver", move |barrier| {
        receiver.recv()?;
        barrier.measure(|| {
            let began = Instant::now();
            let at_once = Schedule { start: began, interval_ns: 0.0 };
            let mut ignored = trips::histogram()?;
            receive(&mut receiver, 0, 0..calibration, at_once, &mut ignored)?;
            let message_ns = began.elapsed().as_nanos() as f64 / calibration as f64;
            let interval_ns = message_ns / part;
            announce.send(interval_ns).map_err(|_| Failure::Closed)?;

            let mut latencies_ns = trips::histogram()?;
            let first = receiver.recv()?;
            Expected { count: 1, sum: T::of(values(1, 1).start).checksum() }
                .check(first.checksum())?;
            let schedule = *schedule.get().ok_or(Failure::Closed)?;
            receive(&mut receiver, 1, 1..lead_in.max(1), schedule, &mut ignored)?;
            receive(&mut receiver, 1, lead_in.max(1)..count, schedule, &mut latencies_ns)?;
            Ok(Some((interval_ns, latencies_ns)))
        })
    })?;
    let longest = Duration::from_micros(100) * count as u32;
    let (_, found) = threads.join(load.timeout() + longest)?;
    let (interval_ns, latencies_ns) = trips::only(found)?;
    Ok([vec![("interval", interval_ns)], trips::figures(&latencies_ns, LATENCIES)].concat())
}

/// Sends `count` values of the sender with this index, each when it is due or as soon after as
/// possible.
fn send<T: Message>(
    sender: &mut impl Sender<T>,
    index: usize,
    count: u64,
    schedule: Schedule,
) -> Result<()> {
    let mut now = schedule.start;
    for (nth, value) in (0..).zip(values(index, count)) {
        let due = schedule.due(nth);
        // Reading the time takes long enough, so the loop needs no spin hint.
        while now < due {
            now = Instant::now();
        }
        sender.send(T::of(value))?;
    }
    Ok(())
}

/// Receives the values at these positions of the schedule, and records their latencies.
fn receive<T: Message>(
    receiver: &mut impl Receiver<T>,
    index: usize,
    positions: Range<u64>,
    schedule: Schedule,
    latencies_ns: &mut Histogram<u64>,
) -> Result<()> {
    let first = values(index, 0).start;
    let expected = Expected::of::<T>(iter::once(first + positions.start..first + positions.end));
    let mut sum = 0_u64;
    for nth in positions {
        sum = sum.wrapping_add(receiver.recv()?.checksum());
        let latency = Instant::now().saturating_duration_since(schedule.due(nth));
        latencies_ns.saturating_record(latency.as_nanos() as u64);
    }
    expected.check(sum)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contenders::Closed;

    /// A test double: records the time of each send, and receives consecutive values at once.
    #[derive(Default)]
    struct TestChannel {
        sent: Vec<Instant>,
        received: u64,
    }

    impl Sender<u64> for TestChannel {
        fn send(&mut self, _value: u64) -> Result<(), Closed> {
            self.sent.push(Instant::now());
            Ok(())
        }
    }

    impl Receiver<u64> for TestChannel {
        fn recv(&mut self) -> Result<u64, Closed> {
            self.received += 1;
            Ok(values(1, 0).start + self.received - 1)
        }
    }

    #[test]
    fn nothing_is_sent_before_it_is_due() {
        let schedule = Schedule { start: Instant::now(), interval_ns: 2_500.5 };
        let mut sender = TestChannel::default();
        send(&mut sender, 1, 500, schedule).unwrap();
        assert_eq!(sender.sent.len(), 500);
        for (nth, sent) in (0..).zip(sender.sent) {
            assert!(sent >= schedule.due(nth), "{nth}");
        }
        assert_eq!(schedule.due(200), schedule.start + Duration::from_nanos(500_100));
    }

    #[test]
    fn latency_counts_from_the_due_time() {
        let start = Instant::now().checked_sub(Duration::from_millis(20)).expect("it runs longer");
        let schedule = Schedule { start, interval_ns: 1_000.0 };
        let mut latencies_ns = trips::histogram().unwrap();
        receive(&mut TestChannel::default(), 1, 0..1_000, schedule, &mut latencies_ns).unwrap();
        assert_eq!(latencies_ns.len(), 1_000);
        // The first message was due 20 ms ago, the last one 19 ms ago. A latency from the time of
        // the send would hide this delay.
        assert!(latencies_ns.min() >= 18_900_000, "{}", latencies_ns.min());
    }

    #[test]
    fn a_message_out_of_order_is_an_error() {
        let schedule = Schedule { start: Instant::now(), interval_ns: 0.0 };
        let mut latencies_ns = trips::histogram().unwrap();
        let received = receive(&mut TestChannel::default(), 1, 1..9, schedule, &mut latencies_ns);
        assert!(matches!(received, Err(Failure::Wrong { .. })));
    }
}
