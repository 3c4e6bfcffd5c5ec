//! Broadcasts: one run for several receivers. The group's backlog hands it out (`lane/backlog/`).

use super::call;
use crate::engine::dispatcher::{
    Branch, Change, Destinations, Sequencer, TURN_MAX, Turn, Turned, reach_waiters,
};
use crate::engine::lane::{GroupLane, HandedOut, LaneState};
use crate::sync::Arc;

/// A lane that several receivers read.
pub(super) struct Broadcast {
    pub(super) group: GroupLane,
    /// Which of the shard's runs of broadcasts was the lane's last one.
    last_run: Option<u64>,
}

/// Returns the change by which a broadcaster joins.
pub(crate) fn add(lane: Arc<LaneState>, group: GroupLane) -> Change {
    call(Some(lane.clone()), None, move |dispatcher| {
        let id = dispatcher.add_branch(lane, Box::new(Broadcast::new(group)));
        // A member that had joined when a message was sent gets that message.
        dispatcher.follow_changes(id);
        dispatcher.list_for_sweeper(id);
    })
}

impl Branch for Broadcast {
    fn turn(&mut self, turn: &mut Turn<'_>) -> Turned {
        let rest = turn.tail - turn.assigned;
        let len = if turn.ended { rest } else { rest.min(TURN_MAX) };
        let may_free_slots =
            len > 0 && self.assign(len, turn.keeps_flags, turn.sequencer, turn.destinations);
        turn.assigned += len;
        if turn.ended {
            self.group.release(turn.destinations);
            return Turned::Ended;
        }
        // These are the slots of messages that no member gets, and of those that a skipping member can lose now.
        turn.wakes_writer = may_free_slots;
        if len < rest { Turned::More } else { Turned::Done }
    }

    fn step(
        &mut self,
        len: u64,
        sequencer: &mut Sequencer,
        destinations: &mut Destinations,
    ) -> bool {
        let handed_out = self.hand_out(len, true, sequencer, destinations);
        sequencer.publish(0);

        reach_waiters();
        handed_out.wake_parked(destinations);
        true
    }

    fn prepare_for_spinning(&self) -> usize {
        self.group.backlog.prepare_for_spinning()
    }
}

impl Broadcast {
    pub(super) fn new(group: GroupLane) -> Self {
        Self { group, last_run: None }
    }

    /// Assigns sequence numbers to the next `len` messages, and hands them out. True if that alone can free slots.
    pub(super) fn assign(
        &mut self,
        len: u64,
        keeps_flags: bool,
        sequencer: &mut Sequencer,
        destinations: &mut Destinations,
    ) -> bool {
        let handed_out = self.hand_out(len, keeps_flags, sequencer, destinations);
        handed_out.wake_all(destinations);
        handed_out.may_free_slots
    }

    /// The part of [`assign`](Self::assign) that wakes no member.
    #[inline(always)]
    fn hand_out(
        &mut self,
        len: u64,
        keeps_flags: bool,
        sequencer: &mut Sequencer,
        destinations: &mut Destinations,
    ) -> HandedOut<'_> {
        let run = sequencer.count_broadcast_run();
        let distance = self.last_run.replace(run).map_or(u64::MAX, |last| run.wrapping_sub(last));
        let first_seq = sequencer.assign(len, destinations);
        self.group.hand_out(first_seq, len, distance, keeps_flags, destinations)
    }
}
