//! Samples what there is to show: the engine's statistics and the figures of the threads.
//!
//! Rates are averages over the last second. The two curves get a point from each sample.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use mainspring::{OutboxStats, ReceiverStats, Stats};

use crate::command::demo::traffic::{HandleKind, SenderCounts, SenderMeter, Traffic};

/// The time over which rates are measured: a second and a little more.
const RATE_WINDOW: Duration = Duration::from_millis(1010);
/// Points of a curve: more than most terminals have columns.
const CURVE_POINTS: usize = 240;
/// Samples that are closer together give the curves no point: their rate would be too inexact.
const MIN_INTERVAL: Duration = Duration::from_millis(10);

/// All there is to show at one moment.
#[derive(Clone, Debug, Default)]
pub(super) struct Sample {
    pub(super) elapsed: Duration,
    pub(super) left: Duration,
    pub(super) clock: u64,
    pub(super) messages_per_second: f64,
    pub(super) passes_per_second: f64,
    pub(super) kicks_per_second: f64,
    pub(super) messages_per_pass: f64,
    pub(super) receivers: Vec<ReceiverRow>,
    pub(super) senders: Vec<SenderRow>,
    /// The curve of messages per second, oldest first.
    pub(super) rates: Vec<u64>,
    /// The curve of messages that have a sequence number and are not received, oldest first.
    pub(super) lags: Vec<u64>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct ReceiverRow {
    pub(super) name: &'static str,
    /// `None` if it has left.
    pub(super) figures: Option<ReceiverFigures>,
    /// How often it has joined.
    pub(super) joined: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ReceiverFigures {
    pub(super) received: u64,
    pub(super) messages_per_second: f64,
    pub(super) depth: u64,
    pub(super) lag: u64,
    /// Its progress: it has handled all its messages up to this sequence number.
    pub(super) clock: u64,
    /// How far that is behind the engine's clock.
    pub(super) behind: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct SenderRow {
    pub(super) name: &'static str,
    pub(super) to: &'static str,
    pub(super) sent: u64,
    pub(super) messages_per_second: f64,
    pub(super) depth: u64,
    pub(super) stalls: u64,
    /// How often a handle with this name has joined.
    pub(super) joined: u64,
    /// The receiver that blocks it now.
    pub(super) blocked_by: Option<String>,
}

/// Takes samples of the traffic.
#[derive(Debug)]
pub(crate) struct Sampler<'a> {
    traffic: &'a Traffic,
    started: Instant,
    duration: Duration,
    /// The counters of the samples in the last second.
    window: VecDeque<Counters>,
    rates: VecDeque<u64>,
    lags: VecDeque<u64>,
}

/// The counters from which rates are computed.
#[derive(Clone, Debug)]
struct Counters {
    at: Instant,
    clock: u64,
    passes: u64,
    kicks: u64,
    received: Vec<u64>,
    sent: Vec<u64>,
}

impl<'a> Sampler<'a> {
    pub(crate) fn new(traffic: &'a Traffic, started: Instant, duration: Duration) -> Self {
        let [rates, lags] = [VecDeque::new(), VecDeque::new()];
        Self { traffic, started, duration, window: VecDeque::new(), rates, lags }
    }

    pub(super) fn sample(&mut self) -> Sample {
        let stats = self.traffic.engine.stats();
        let meters = &self.traffic.meters;
        let found: Vec<_> = meters
            .receivers()
            .iter()
            .map(|meter| (find_receiver(&stats, meter.engine_name), meter.progress()))
            .collect();
        let received = |stats: &Option<&ReceiverStats>| stats.map_or(0, |stats| stats.received);
        let now = Counters {
            at: Instant::now(),
            clock: stats.clock.get(),
            passes: stats.passes + stats.short_ways,
            kicks: stats.kicks,
            received: found.iter().map(|(stats, _)| received(stats)).collect(),
            sent: meters.senders().iter().map(|meter| meter.counts().sent).collect(),
        };
        let lag = stats.receivers.iter().map(|receiver| receiver.lag).sum();
        self.extend_curves(&now, lag);
        let before = self.advance_window(&now);
        let seconds = now.at.duration_since(before.at).as_secs_f64().max(1e-9);
        let rate = |now: u64, before: u64| now.saturating_sub(before) as f64 / seconds;
        let receivers = meters.receivers().into_iter().zip(found).enumerate();
        let receivers = receivers.map(|(index, (meter, (found, progress)))| {
            // The progress is read later than the engine's clock, and has no bound once the receiver has ended.
            let clock = progress.map_or(now.clock, |progress| progress.now().get().min(now.clock));
            let figures = found.map(|found| ReceiverFigures {
                received: found.received,
                messages_per_second: rate(now.received[index], before.received[index]),
                depth: found.depth,
                lag: found.lag,
                clock,
                behind: now.clock - clock,
            });
            ReceiverRow { name: meter.name, figures, joined: meter.joined() }
        });
        let senders = meters.senders().into_iter().enumerate().map(|(index, meter)| {
            sender_row(meter, rate(now.sent[index], before.sent[index]), &stats)
        });
        let passes = now.passes.saturating_sub(before.passes).max(1);
        Sample {
            elapsed: self.started.elapsed(),
            left: self.duration.saturating_sub(self.started.elapsed()),
            clock: now.clock,
            messages_per_second: rate(now.clock, before.clock),
            passes_per_second: rate(now.passes, before.passes),
            kicks_per_second: rate(now.kicks, before.kicks),
            messages_per_pass: now.clock.saturating_sub(before.clock) as f64 / passes as f64,
            receivers: receivers.collect(),
            senders: senders.collect(),
            rates: self.rates.iter().copied().collect(),
            lags: self.lags.iter().copied().collect(),
        }
    }

    fn extend_curves(&mut self, now: &Counters, lag: u64) {
        let before = self.window.back();
        let (at, clock) = before.map_or((self.started, 0), |before| (before.at, before.clock));
        let interval = now.at.duration_since(at);
        if interval < MIN_INTERVAL {
            return;
        }
        let rate = now.clock.saturating_sub(clock) as f64 / interval.as_secs_f64();
        for (curve, point) in [(&mut self.rates, rate as u64), (&mut self.lags, lag)] {
            if curve.len() >= CURVE_POINTS {
                curve.pop_front();
            }
            curve.push_back(point);
        }
    }

    /// Adds the counters to the window, and returns the counters of a second ago, or the first ones.
    fn advance_window(&mut self, now: &Counters) -> Counters {
        self.window.push_back(now.clone());
        let is_old = |counters: &mut Counters| now.at.duration_since(counters.at) > RATE_WINDOW;
        while self.window.len() > 2 && self.window.pop_front_if(is_old).is_some() {}
        if self.window.len() > 1 {
            return self.window[0].clone();
        }
        // This is the first sample. At the start all counters were 0.
        let (received, sent) = (vec![0; now.received.len()], vec![0; now.sent.len()]);
        Counters { at: self.started, clock: 0, passes: 0, kicks: 0, received, sent }
    }
}

/// Finds the receiver with this name and this place among the receivers with that name.
fn find_receiver<'a>(stats: &'a Stats, (name, nth): (&str, usize)) -> Option<&'a ReceiverStats> {
    stats.receivers.iter().filter(|receiver| receiver.name.as_deref() == Some(name)).nth(nth)
}

fn sender_row(meter: &SenderMeter, messages_per_second: f64, stats: &Stats) -> SenderRow {
    let SenderCounts { joined, sent, depth, stalls } = meter.counts();
    let SenderMeter { name, to, .. } = *meter;
    let blocked_by = meter.is_blocked().then(|| to.to_owned());
    let row = SenderRow { name, to, sent, messages_per_second, depth, stalls, joined, blocked_by };
    let HandleKind::Outbox(outbox) = meter.handle else { return row };
    let Some(OutboxStats { depth, stalls, held_by, .. }) = stats.outboxes.get(outbox) else {
        return row;
    };
    let name_of = |receiver: usize| stats.receivers.get(receiver)?.name.as_deref();
    let blocked_by = held_by.and_then(name_of).map(str::to_owned);
    // An outbox waits for a free slot in its own ring, or in a lane to one of its targets.
    let lanes = stats.receivers.iter().flat_map(|receiver| &receiver.lanes);
    let lane_stalls: u64 =
        lanes.filter(|lane| lane.outbox == Some(outbox)).map(|lane| lane.stalls).sum();
    SenderRow { depth: *depth, stalls: stalls + lane_stalls, blocked_by, ..row }
}
