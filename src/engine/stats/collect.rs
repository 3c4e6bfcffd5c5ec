//! Collects a report from the lanes, the inboxes and the dispatcher.
//!
//! Reports name a receiver by its index in [`Stats::receivers`]. So the receiver that blocks a lane is known only once
//! all receivers have reported.

use std::collections::HashMap;

use super::{OutboxStats, Stats};
use crate::engine::clock::Seq;
use crate::engine::driver::{HeldUp, LaneStats, ReceiverStats, Shard};
use crate::engine::lane::{LaneCounts, TargetLog};

impl Stats {
    /// Collects a report. With timestamps, it waits for the moment between two passes of each shard.
    pub(crate) fn of(shard: &Shard) -> Self {
        let logs = shard.engine.outboxes.all();
        let indexes: HashMap<_, _> =
            logs.iter().enumerate().map(|(index, log)| (log.id, index)).collect();
        let outbox_index = |log: &TargetLog| indexes.get(&log.id).copied();
        let all = shard.engine.receivers.all();
        let reports = all.iter().filter_map(|it| it.report(&outbox_index));
        let mut receivers: Vec<_> = reports.collect();
        name_blocking_receivers(&mut receivers);
        let outboxes = (logs.iter().enumerate())
            .map(|(index, log)| {
                OutboxStats::of(log, receivers.iter().position(|it| it.has_full_lane_of(index)))
            })
            .collect();
        let [passes, short_ways, kicks] = shard.pass_counts();
        let (clock, published_at) = shard.read_clock();
        let assigned = clock - shard.engine.start_seq;
        let clock_age = shard.elapsed_since(published_at).filter(|_| published_at > 0);
        Self {
            clock: Seq::new(clock),
            clock_age,
            passes,
            short_ways,
            kicks,
            discarded: shard.discarded(),
            messages_per_pass: assigned as f64 / (passes + short_ways).max(1) as f64,
            receivers,
            outboxes,
        }
    }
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
            stalls: log.state().stalls.get(),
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
}

/// Replaces the id that each lane has in `held_by` by the index of the receiver that blocks the lane.
fn name_blocking_receivers(receivers: &mut [ReceiverStats]) {
    let mut blocked_by = HashMap::new();
    for (index, receiver) in receivers.iter().enumerate() {
        for lane in receiver.lanes.iter().filter(|lane| lane.held_up.is_some()) {
            blocked_by.entry(lane.held_by).or_insert(index);
        }
    }

    for (index, receiver) in receivers.iter_mut().enumerate() {
        for lane in &mut receiver.lanes {
            let other = blocked_by.get(&lane.held_by).copied();
            lane.held_by = lane.held_up.map(|_| index).or(other);
            lane.held_up = lane.held_up.or_else(|| other.map(|_| HeldUp::Behind));
        }
    }
}
