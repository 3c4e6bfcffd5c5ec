//! Traces backpressure: how long a sender waits because its lane, or its outbox, is full.
//!
//! A [`BackpressureTrace`] accompanies one wait. It reports nothing before the sender parks, so a short spin causes no
//! event. A long wait is reported as the fault of a slow receiver, already while it lasts: the sender wakes up,
//! reports, and parks again, each time for twice as long.
//!
//! Without the feature `tracing`, all of this compiles to nothing. With the feature, but without a subscriber for these
//! events, a wait costs only the check for one.

use std::time::{Duration, Instant};

use crate::engine::driver::{Shard, Unfinished, WaitStep};
use crate::engine::lane::{LaneState, Producer};
use crate::engine::trace::{self, Label};
use crate::engine::wait::{Deadline, now};

/// A receiver is slow if a sender waits for it longer than this.
const SLOW_AFTER: Duration = Duration::from_millis(100);

/// Traces one wait. See the module's documentation.
#[derive(Default)]
pub(crate) struct BackpressureTrace {
    /// When the sender parked, and the receiver that it waits for, if that is known.
    parked: Option<(Instant, Option<Label>)>,
    /// The slow receiver was reported.
    has_warned: bool,
}

impl BackpressureTrace {
    /// Records a step of the wait. `find_receiver` returns the receiver that the sender waits for.
    #[inline]
    pub(crate) fn record(&mut self, step: WaitStep, find_receiver: impl FnOnce() -> Option<Label>) {
        if trace::ENABLED
            && step == WaitStep::BeforePark
            && self.parked.is_none()
            && trace::traces_waits()
        {
            let label = find_receiver();
            trace::wait_started(label.as_ref());
            self.parked = Some((now(), label));
        }
    }

    /// Calls `wait` with a trace and a deadline, and again after each report. `has_capacity` returns whether the result
    /// of the wait means that there are free slots.
    ///
    /// # Errors
    ///
    /// Returns the error of `wait`.
    #[inline]
    pub(crate) fn run<R>(
        deadline: Option<Deadline>,
        has_capacity: impl FnOnce(&R) -> bool,
        mut wait: impl FnMut(&mut Self, Option<Deadline>) -> Result<R, Unfinished>,
    ) -> Result<R, Unfinished> {
        let mut trace = Self::default();
        if !trace::ENABLED {
            return wait(&mut trace, deadline);
        }
        let mut report_after = SLOW_AFTER;
        let result = loop {
            let is_traced = trace::traces_waits();
            let report_in = report_after.saturating_sub(trace.waited());
            let report = if is_traced { Deadline::after(report_in) } else { None };
            let first = report.into_iter().chain(deadline).min();
            match wait(&mut trace, first) {
                Err(Unfinished::Timeout) if !deadline.is_some_and(Deadline::has_passed) => {
                    // Before its first time-out, the sender has parked later than this wait has begun.
                    if trace.waited() >= report_after {
                        trace.warn();
                        report_after = 2 * report_after + SLOW_AFTER;
                    }
                }
                result => break result,
            }
        };
        trace.finish(result.as_ref().is_ok_and(has_capacity));
        result
    }

    /// How long ago the sender parked first. Zero if it has not parked.
    fn waited(&self) -> Duration {
        self.parked.as_ref().map_or(Duration::ZERO, |(since, _)| now() - *since)
    }

    fn warn(&mut self) {
        if let Some((_, Some(label))) = &self.parked {
            trace::slow_receiver(label, self.waited());
            self.has_warned = true;
        }
    }

    /// Reports the end of the wait.
    pub(crate) fn finish(mut self, has_capacity: bool) {
        let Some((since, label)) = self.parked.take() else { return };
        let waited = now() - since;
        trace::wait_ended(label.as_ref(), waited, has_capacity);
        if let Some(label) = label.filter(|_| waited >= SLOW_AFTER && !self.has_warned) {
            trace::slow_receiver(&label, waited);
        }
    }
}

/// Finds the receiver that keeps a lane full.
pub(crate) fn blocking_receiver<T>(shard: &Shard, producer: &Producer<T>) -> Option<Label> {
    let slowest = || producer.slowest().map(|(cursor, _)| cursor.receiver_label.get());
    let reader = || slowest().unwrap_or_else(|| producer.state().receiver_label.get());
    receiver_with_full_inbox(shard, producer.state()).or_else(reader)
}

/// Finds the receiver whose full inbox keeps the messages of a lane, or of an outbox, from their sequence numbers.
pub(crate) fn receiver_with_full_inbox(shard: &Shard, state: &LaneState) -> Option<Label> {
    let inbox = state.stalls.read().1?;
    shard.engine.receivers.find_map(|entry| (entry.inbox_id() == inbox).then(|| entry.label()))
}
