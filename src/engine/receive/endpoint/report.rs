//! What a receiver says about itself: for statistics, for a close, and for readers of its progress.

use std::time::Duration;

use super::Endpoint;
use crate::engine::board::{AnyReceiver, ReceiverStats};
use crate::engine::clock::Seq;
use crate::engine::lane::TargetLog;
use crate::engine::receive::progress::ProgressCell;
use crate::engine::trace::Label;
use crate::sync::{Arc, Ordering::Relaxed};

impl Endpoint {
    /// From now on, the unread messages count neither in the statistics nor for a close.
    pub(crate) fn set_internal(&self) {
        self.state.lock().is_internal = true;
    }

    pub(crate) fn is_internal(&self) -> bool {
        self.state.lock().is_internal
    }
}

impl AnyReceiver for Endpoint {
    fn inbox_id(&self) -> usize {
        self.inbox.id()
    }

    fn label(&self) -> Label {
        self.label.clone()
    }

    fn is_drained(&self) -> bool {
        let state = self.state.lock();
        if state.has_left {
            return state.discards_counted;
        }
        if state.is_internal {
            return true;
        }
        // The endpoint and the receiver own one reference each. A third one is a `Progress`: then a message counts only
        // when it is handled.
        let is_watched = |cell: &&Arc<ProgressCell>| Arc::strong_count(cell) > 2;
        let watched = || state.progress.as_ref().filter(is_watched);
        let is_done = || watched().is_none_or(|cell| cell.is_caught_up());
        state.lanes.iter().all(|(_, incoming)| incoming.counts().depth() == 0)
            && self.held(&state) == 0
            && is_done()
    }

    #[cold]
    fn has_unassigned(&self) -> bool {
        let state = self.state.lock();
        state.has_left || state.lanes.iter().any(|(_, incoming)| incoming.has_unassigned())
    }

    fn report(
        &self,
        asks_shard: bool,
        outbox_index: &dyn Fn(&TargetLog) -> Option<usize>,
    ) -> Option<ReceiverStats> {
        let shard = self.shard.upgrade()?;
        if asks_shard && shard.time_origin().is_some() {
            // A message has an age only when it is handed out.
            shard.request_pass_for_reserved();
        }
        // Read before the receiver reports. If it has handled everything that it was given, it has reached this clock.
        let clock = shard.handed_out_to(|| self.has_unassigned());
        let (inbox_len, inbox_capacity) = self.inbox.occupancy();
        let state = self.state.lock();
        if state.has_left {
            return None;
        }
        let cell = state.progress.as_ref();
        let handled = cell.map(|cell| cell.current(clock, self.inbox.last_seq()));
        let oldest = cell.and_then(|cell| cell.oldest_unhandled(&self.inbox));
        let mut stats = ReceiverStats {
            name: self.name.clone(),
            id: self.id,
            closed: self.inbox.is_closed(),
            received: state.past_received,
            missed: self.missed(),
            stalls: state.past_stalls,
            handled: handled.map(Seq::new),
            inbox_len,
            inbox_capacity,
            ..ReceiverStats::default()
        };
        for (_, incoming) in &state.lanes {
            let lane = &incoming.lane;
            let (stalls, waits_for) = lane.state().stalls.read();
            let waits_for = waits_for.map(|inbox| (inbox, inbox == self.inbox.id()));
            stats.add_lane(
                incoming.counts(),
                stalls,
                waits_for,
                lane.capacity(),
                lane.target_log().and_then(|log| outbox_index(log)),
                self.forwarded.passed_by(lane.state()).map(Seq::new),
            );
        }
        let is_internal = state.is_internal;
        drop(state);
        // Relaxed: a count.
        stats.hold_back_above(self.passed_on.load(Relaxed));

        // The lanes stay as they are: they show the cause if such a receiver blocks a sender.
        if is_internal {
            (stats.depth, stats.lag) = (0, 0);
        }

        let age = |seq| shard.elapsed_since(shard.query(|it| it.assigned_at(seq))??);
        stats.lag_time = shard.time_origin().and_then(|_| match oldest.filter(|_| !is_internal) {
            Some(seq) => asks_shard.then(|| age(seq))?,
            None => Some(Duration::ZERO),
        });
        Some(stats)
    }
}
