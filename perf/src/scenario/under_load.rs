//! The latency of messages that are sent on a schedule (an open loop), at the same rate for all
//! contenders.
//!
//! ```text
//!  S ─ ─ ─ ─ ─ ─▶ R     one message each interval
//!    │due        │received
//!    └── latency ┘
//! ```
//!
//! A latency begins when the message is due, even if it is sent later. So a blocked sender adds to
//! the latency of every message that is due meanwhile, which corrects for coordinated omission. The
//! latency of a contender that cannot carry the rate grows until the run ends.
//!
//! Between two messages, the sender only reads the time. At high rates the receiver reads it for
//! some of the messages only, because that takes longer than a receive. The first messages are not
//! recorded, because the receiver can have fallen asleep.

use std::iter;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use super::trips::{self, Times};
use super::{Load, flow};
use crate::contenders::{Pair, Reading, Receiver, Sender};
use crate::failure::{Failure, Result};
use crate::message::{Expected, values};
use crate::thread_group::ThreadGroup;

/// For each recorded message, 1 / `LEAD_IN` come first without being recorded.
const LEAD_IN: u64 = 10;

/// The receiver records at most one latency for this much of the schedule.
const SAMPLE_NS: f64 = 350.0;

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

/// Sends so many million messages a second, and returns a quantile of their latencies.
pub(super) fn under_load<C: Pair>(load: &Load, quantile: f64, rate: f64) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut sender, mut receiver) = contender.pair(load)?;
    let counted = load.messages.max(LEAD_IN);
    let lead_in = counted / LEAD_IN;
    let count = lead_in + counted;
    let schedule = Arc::new(OnceLock::new());

    let mut threads = ThreadGroup::new(2, load.spin_up);
    let scheduled = schedule.clone();
    threads.spawn("sender", move |barrier| {
        sender.send(flow::WARM_UP)?;
        barrier.measure_start(|| {
            // The schedule is set before its first message is sent, so the receiver finds it
            // after that message.
            let schedule = Schedule { start: Instant::now(), interval_ns: 1_000.0 / rate };
            send(&mut sender, count, *scheduled.get_or_init(|| schedule))?;
            Ok(None)
        })
    })?;
    threads.spawn("receiver", move |barrier| {
        let (mut ignored, mut latencies) = (Times::new(), Times::new());
        receiver.recv()?;
        barrier.measure(|| {
            let first = receiver.recv()?;
            Expected::of([values(0, 1)]).check(first)?;
            let schedule = *schedule.get().ok_or(Failure::Closed)?;
            receive(&mut receiver, 1..lead_in, schedule, &mut ignored)?;
            receive(&mut receiver, lead_in..count, schedule, &mut latencies)?;
            Ok(Some(latencies.ns_at(quantile)))
        })
    })?;
    let (_, found) = threads.join(load.timeout())?;
    trips::only(found)
}

/// Sends `count` values, each when it is due or as soon after as possible.
fn send(sender: &mut impl Sender, count: u64, schedule: Schedule) -> Result<()> {
    let mut now = schedule.start;
    for (nth, value) in (0..).zip(values(0, count)) {
        let due = schedule.due(nth);
        // Reading the time takes long enough, so the loop needs no spin hint.
        while now < due {
            now = Instant::now();
        }
        sender.send(value)?;
    }
    Ok(())
}

/// Receives the values at these positions of the schedule, and records samples of their latencies.
fn receive(
    receiver: &mut impl Receiver,
    positions: Range<u64>,
    schedule: Schedule,
    latencies: &mut Times,
) -> Result<()> {
    let first = values(0, 0).start;
    let expected = Expected::of(iter::once(first + positions.start..first + positions.end));
    let mut sum = 0_u64;
    let stride = (SAMPLE_NS / schedule.interval_ns).ceil() as u64;
    for part in flow::batches(positions, stride as usize) {
        let add = |message| sum = sum.wrapping_add(message);
        receiver.recv_exactly(part.end - part.start, Reading::Singles, add)?;
        let latency = Instant::now().saturating_duration_since(schedule.due(part.end - 1));
        latencies.record(latency);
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

    impl Sender for TestChannel {
        fn send(&mut self, _value: u64) -> Result<(), Closed> {
            self.sent.push(Instant::now());
            Ok(())
        }
    }

    impl Receiver for TestChannel {
        fn recv(&mut self) -> Result<u64, Closed> {
            self.received += 1;
            Ok(values(0, 0).start + self.received - 1)
        }
    }

    #[test]
    fn nothing_is_sent_before_it_is_due() {
        let schedule = Schedule { start: Instant::now(), interval_ns: 2_500.5 };
        let mut sender = TestChannel::default();
        send(&mut sender, 500, schedule).unwrap();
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
        let mut latencies = Times::new();
        receive(&mut TestChannel::default(), 0..1_000, schedule, &mut latencies).unwrap();
        assert_eq!(latencies.0.len(), 1_000);
        // The first message was due 20 ms ago, the last one 19 ms ago. A latency from the time of
        // the send would hide this delay.
        assert!(latencies.0.min() >= 18_900_000, "{}", latencies.0.min());
    }

    #[test]
    fn at_a_high_rate_each_message_is_received_and_some_are_recorded() {
        let schedule = Schedule { start: Instant::now(), interval_ns: 50.0 };
        let (mut channel, mut latencies) = (TestChannel::default(), Times::new());
        receive(&mut channel, 0..700, schedule, &mut latencies).unwrap();
        assert_eq!((channel.received, latencies.0.len()), (700, 100));
    }

    #[test]
    fn a_message_out_of_order_is_an_error() {
        let schedule = Schedule { start: Instant::now(), interval_ns: 1.0 };
        let mut latencies = Times::new();
        let received = receive(&mut TestChannel::default(), 1..9, schedule, &mut latencies);
        assert!(matches!(received, Err(Failure::Wrong { .. })));
    }
}
