//! Broadcasts: one run for several receivers. The group's backlog hands it out (`lane/backlog/`).

use super::destinations::Destinations;
use super::sequencer::Sequencer;
use super::source::{Broadcast, SourceKind, TURN_MAX};
use super::sources::Sources;
use crate::engine::lane::HandedOut;

/// Whether everything has its number that a broadcaster sent before, when it was a sender. If not, the next pass goes
/// on with the broadcaster.
pub(super) fn has_predecessor_ended(id: usize, sources: &mut Sources) -> bool {
    let source = &mut sources[id];
    let SourceKind::Broadcast(broadcast) = &mut source.kind else {
        unreachable!("it is a broadcaster")
    };
    if broadcast.predecessor.as_ref().is_some_and(|predecessor| !predecessor.is_released()) {
        // The sender had ended before the broadcaster began. So the next pass, at the latest, assigns all its numbers.
        source.postpone();
        sources.request_pass();
        return false;
    }
    broadcast.predecessor = None;
    true
}

/// The turn of a broadcaster. True if it has more for this pass.
pub(super) fn run_turn(
    id: usize,
    sequencer: &mut Sequencer,
    sources: &mut Sources,
    destinations: &mut Destinations,
) -> bool {
    let keeps_flags = sources.keeps_flags();
    let source = &mut sources[id];
    let SourceKind::Broadcast(broadcast) = &mut source.kind else {
        unreachable!("it is a broadcaster")
    };
    let rest = source.tail - source.assigned;
    let len = if source.ended { rest } else { rest.min(TURN_MAX) };
    let may_free_slots = len > 0 && broadcast.assign(len, keeps_flags, sequencer, destinations);
    source.assigned += len;
    if source.ended {
        broadcast.group.release(destinations);
        sources.release(id);
    } else if may_free_slots {
        // These are the slots of messages that no member gets, and of those that a skipping member can lose now.
        sources.wake_writer(id);
    }
    len < rest
}

impl Broadcast {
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
    pub(super) fn hand_out(
        &mut self,
        len: u64,
        keeps_flags: bool,
        sequencer: &mut Sequencer,
        destinations: &mut Destinations,
    ) -> HandedOut<'_> {
        let run = sequencer.count_broadcast_run();
        let distance = self.last_run.replace(run).map_or(u64::MAX, |last| run.wrapping_sub(last));
        self.group.hand_out(sequencer.assign(len), len, distance, keeps_flags, destinations)
    }
}
