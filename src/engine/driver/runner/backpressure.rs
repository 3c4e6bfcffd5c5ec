//! Counts and traces backpressure: the wait of a sender whose lane, or whose outbox, is full.
//!
//! Each such wait counts as one stall. Its trace begins when the sender parks, so a short spin causes no event. A long
//! wait is reported as the fault of a slow receiver. A thread does that while the wait lasts: it wakes up, reports, and
//! parks again, each time for twice as long. A task reports when its wait ends.
//!
//! Without the feature `tracing`, the trace compiles to nothing. With the feature, but without a subscriber for these
//! events, a wait costs only the check for one.

use std::time::{Duration, Instant};

use super::Condition;
use crate::engine::lane::LaneState;
use crate::engine::trace::{self, Label};
use crate::engine::wait::{Deadline, now};

/// A receiver is slow if a sender waits for it longer than this.
const SLOW_AFTER: Duration = Duration::from_millis(100);

/// What keeps a sender waiting.
pub(crate) trait Backpressure {
    /// Calls `visit` for each lane, or log of an outbox, in which a free slot would end the wait.
    fn for_each_full(&self, visit: &mut dyn FnMut(&LaneState));

    /// The member that keeps the lane full, if the lane has several readers.
    fn slowest_member(&self) -> Option<Label> {
        None
    }

    /// Whether a pass can free a slot, without the help of a receiver.
    fn needs_pass(&self) -> bool {
        false
    }
}

impl dyn Backpressure + '_ {
    pub(super) fn count_stall(&self) {
        self.for_each_full(&mut LaneState::count_stall);
    }

    /// Finds the receiver that the sender waits for. None if any of several can end the wait.
    fn receiver(&self) -> Option<Label> {
        let (mut lanes, mut reader) = (0, None);
        self.for_each_full(&mut |lane| {
            lanes += 1;
            reader = lane.receiver_label.get();
        });
        (lanes == 1).then(|| self.slowest_member().or(reader))?
    }
}

/// The trace of one wait, from the moment at which the sender parks first.
pub(super) struct BackpressureTrace {
    parked_at: Instant,
    receiver: Option<Label>,
    /// The receiver is reported when the wait has lasted this long.
    report_after: Duration,
}

impl BackpressureTrace {
    /// Reports that a sender parks. None if the wait is no backpressure, or no subscriber wants to know.
    #[inline]
    pub(super) fn begin(condition: &dyn Condition) -> Option<Self> {
        if !trace::ENABLED {
            return None;
        }
        let receiver = condition.backpressure().filter(|_| trace::traces_waits())?.receiver();
        trace::wait_started(receiver.as_ref());
        Some(Self { parked_at: now(), receiver, report_after: SLOW_AFTER })
    }

    /// Whether a wait that has succeeded has found a free slot, and not a closed lane.
    pub(super) fn is_open(condition: &dyn Condition) -> bool {
        let mut is_open = false;
        if let Some(full) = condition.backpressure() {
            full.for_each_full(&mut |lane| is_open |= !lane.is_closed());
        }
        is_open
    }

    /// Reports a slow receiver if that is due. Returns when it is due next.
    pub(super) fn report_if_slow(&mut self) -> Option<Deadline> {
        let (receiver, waited) = (self.receiver.as_ref()?, now() - self.parked_at);
        if waited >= self.report_after {
            trace::slow_receiver(receiver, waited);
            self.report_after = 2 * waited + SLOW_AFTER;
        }
        Deadline::after(self.report_after - waited)
    }

    /// Reports the end of the wait, and a slow receiver that was not reported yet.
    pub(super) fn finish(mut self, has_free_slot: bool) {
        trace::wait_ended(self.receiver.as_ref(), now() - self.parked_at, has_free_slot);
        if self.report_after == SLOW_AFTER {
            self.report_if_slow();
        }
    }
}
