//! Collects a report from the lanes, the inboxes and the dispatcher.
//!
//! Reports name a receiver by its index in [`Stats::receivers`]. Lanes and target logs name the receiver that blocks
//! them by the id of its inbox. So the ids are replaced once all receivers have reported.

use super::{OutboxStats, Stats};
use crate::engine::board::{AnyReceiver, HeldUp, LaneStats, ReceiverStats};
use crate::engine::clock::Seq;
use crate::engine::driver::Shard;
use crate::engine::lane::{LaneCounts, TargetLog};
use crate::sync::Arc;

impl Stats {
    /// Collects a report. With timestamps, it waits for the moment between two passes of each shard.
    pub(crate) fn of(shard: &Shard) -> Self {
        Self::collect(shard, true)
    }

    /// Collects a report while the caller holds all shards. What only they know is missing.
    pub(crate) fn without_dispatcher(shard: &Shard) -> Self {
        Self::collect(shard, false)
    }

    fn collect(shard: &Shard, asks_shards: bool) -> Self {
        let logs = shard.engine.outboxes.all();
        let outbox_index = |log: &TargetLog| logs.iter().position(|it| std::ptr::eq(&**it, log));
        let all = shard.engine.receivers.all();
        let report = |it: &Arc<dyn AnyReceiver>| {
            Some((it.inbox_id(), it.report(asks_shards, &outbox_index)?))
        };
        let (ids, mut receivers): (Vec<_>, Vec<_>) = all.iter().filter_map(report).unzip();
        let receiver_index = |id| ids.iter().position(|it| *it == id);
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
