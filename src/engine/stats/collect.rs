//! Collects a report from the lanes, the inboxes and the dispatcher.
//!
//! Reports name a receiver by its index in [`Stats::receivers`]. Lanes and target logs name the receiver that blocks
//! them by the dispatcher's id. So the ids are replaced once all receivers have reported.

use std::time::Duration;

use super::{OutboxStats, Stats};
use crate::engine::clock::Seq;
use crate::engine::dispatcher::{Dispatcher, SeqTimes};
use crate::engine::driver::Shared;
use crate::engine::lane::{LaneCounts, TargetLog};
use crate::engine::shared::{HeldUp, LaneStats, ReceiverStats};
use crate::sync::back_off;

impl Stats {
    /// Collects a report. Waits for the moment between two passes.
    pub(crate) fn of(shared: &Shared) -> Self {
        Self::collect(shared, true)
    }

    /// Collects a report while the caller holds the dispatcher. What only the dispatcher knows is missing.
    pub(crate) fn without_dispatcher(shared: &Shared) -> Self {
        Self::collect(shared, false)
    }

    fn collect(shared: &Shared, asks_dispatcher: bool) -> Self {
        let logs = shared.outboxes.all();
        let outbox_index = |log: &TargetLog| logs.iter().position(|it| std::ptr::eq(&**it, log));
        let all = shared.receivers.all();
        // Read before the receivers report. A receiver that has handled everything that it was given by then has
        // reached this clock.
        let clock = shared.clock().now();
        let reports = (all.iter())
            .filter_map(|it| Some((it.destination_id(), it.report(clock, &outbox_index)?)));
        let (ids, reports): (Vec<_>, Vec<_>) = reports.unzip();
        let (mut receivers, oldest): (Vec<ReceiverStats>, Vec<_>) = reports.into_iter().unzip();
        let receiver_index = |id| ids.iter().position(|it| *it == Some(id));
        let blocked_by: Vec<Option<usize>> =
            logs.iter().map(|log| log.state().stalls.read().1.and_then(receiver_index)).collect();
        for (index, receiver) in receivers.iter_mut().enumerate() {
            for lane in &mut receiver.lanes {
                lane.held_by = lane.held_by.and_then(receiver_index);
            }
            receiver.mark_blocked_lanes(index, &blocked_by);
        }
        let outboxes = (logs.iter().zip(blocked_by).enumerate())
            .map(|(index, (log, blocked_by))| {
                let has_full_lane = |receiver: &ReceiverStats| receiver.has_full_lane_of(index);
                let held_by = blocked_by.or_else(|| receivers.iter().position(has_full_lane));
                OutboxStats::of(log, held_by)
            })
            .collect();
        // Allocated before the dispatcher is locked.
        let mut times = shared.time_origin().map(|_| SeqTimes::new());
        let mut ask_dispatcher = || {
            ask(shared, |dispatcher| {
                dispatcher.copy_times(times.as_mut());
                dispatcher.pass_counts()
            })
        };
        let counts = if asks_dispatcher { ask_dispatcher() } else { None };
        let (passes, short_ways) =
            counts.or_else(|| shared.final_pass_counts()).unwrap_or_default();
        let (clock, published_at) = shared.clock().read();
        let assigned = clock - shared.start_seq;
        let clock_age = shared.elapsed_since(published_at).filter(|_| published_at > 0);
        for (receiver, oldest) in receivers.iter_mut().zip(oldest) {
            receiver.lag_time = times.as_ref().and_then(|times| match oldest {
                Some(seq) => shared.elapsed_since(times.assigned_at(seq)?),
                None => Some(Duration::ZERO),
            });
        }
        Self {
            clock: Seq::new(clock),
            clock_age,
            passes,
            short_ways,
            kicks: shared.pass_request_count(),
            discarded: shared.discarded(),
            messages_per_pass: assigned as f64 / (passes + short_ways).max(1) as f64,
            receivers,
            outboxes,
        }
    }
}

/// Asks the dispatcher between two passes. None if no pass will run any more.
fn ask<R>(shared: &Shared, mut question: impl FnMut(&Dispatcher) -> R) -> Option<R> {
    for attempt in 0_u32.. {
        if let answer @ Some(_) = shared.try_query(&mut question) {
            return answer;
        }
        if shared.is_poisoned() {
            break;
        }
        back_off(attempt);
    }
    None
}

impl OutboxStats {
    fn of(log: &TargetLog, held_by: Option<usize>) -> Self {
        let LaneCounts { sent, assigned, .. } = log.state().counts();
        Self {
            name: log.name.clone(),
            id: log.id,
            sent,
            depth: sent.saturating_sub(assigned),
            capacity: log.capacity() as usize,
            stalls: log.state().stalls.read().0,
            held_by,
        }
    }
}

impl ReceiverStats {
    /// Whether the lane from this outbox to this receiver is full.
    fn has_full_lane_of(&self, outbox: usize) -> bool {
        let is_full = |lane: &LaneStats| lane.held_up == Some(HeldUp::LaneFull);
        self.lanes.iter().any(|lane| lane.outbox == Some(outbox) && is_full(lane))
    }

    /// Marks the lanes of blocked outboxes as blocked.
    ///
    /// `index` is that of this receiver. `blocked_by` has, for each outbox, the receiver whose full inbox blocks it.
    fn mark_blocked_lanes(&mut self, index: usize, blocked_by: &[Option<usize>]) {
        for lane in self.lanes.iter_mut().filter(|lane| lane.unnumbered > 0) {
            if let Some(blocking) = lane.outbox.and_then(|outbox| blocked_by[outbox]) {
                let reason = if blocking == index { HeldUp::InboxFull } else { HeldUp::Behind };
                lane.held_up.get_or_insert(reason);
            }
        }
    }
}
