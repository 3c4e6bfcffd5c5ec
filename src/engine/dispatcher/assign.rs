//! Turns: a pass assigns sequence numbers to one source after the other, and hands their runs out.
//!
//! A turn is one run of a lane, to its receiver or to several (`broadcast.rs`), or a bounded number of messages of an
//! outbox (`outbox.rs`). Sources take turns until everything that the pass has collected has numbers. No turn waits for
//! a receiver, since an inbox takes any number of runs.

use super::broadcast;
use super::destinations::Destinations;
use super::outbox::OutboxTurn;
use super::sequencer::Sequencer;
use super::source::{Route, SourceKind, TURN_MAX};
use super::sources::Sources;
use super::wake_ups::DoneMarks;
use super::{Dispatcher, OwnRun};
use crate::engine::board::{Claim, Claims, settle_all};
use crate::engine::lane::{Inbox, LaneState, NewLane, Run};
use crate::sync::shrink_list;

/// The parts of the dispatcher that a turn needs.
pub(super) struct Turns<'a> {
    sequencer: &'a mut Sequencer,
    sources: &'a mut Sources,
    destinations: &'a mut Destinations,
    done_marks: &'a mut DoneMarks,
    window: &'a mut Vec<u16>,
}

impl Dispatcher {
    #[inline(always)]
    pub(super) fn turns(&mut self) -> Turns<'_> {
        let Self { sequencer, sources, destinations, done_marks, outbox_window: window, .. } = self;
        Turns { sequencer, sources, destinations, done_marks, window }
    }

    /// Lets the sources in `work` take turns until each of them is done.
    pub(super) fn assign_messages(&mut self) {
        if self.work.is_empty() {
            return;
        }
        let mut work = std::mem::take(&mut self.work);
        work.iter().for_each(|&id| self.served.push(id));
        while !work.is_empty() {
            work.retain(|&id| self.may_take_turn(id) && self.turns().run(id));
        }
        self.work = work;
    }

    /// The first step of each holder of the shard, but for the fast path.
    ///
    /// It applies the posts, and hands out the messages whose numbers were reserved, while the topology is as their
    /// claimers have found it. The next pass reports the wake-ups.
    #[inline]
    pub(crate) fn begin_hold(&mut self) {
        // Each claim that can still happen was listed before the shard was locked, and its lane's join before that.
        self.apply_posts();
        if self.board.reservations.is_open() {
            self.run_reserved_turns(None);
            self.has_lifted_floor = true;
        }
    }

    /// Hands out what was reserved. If that is one run with all new messages of the lane `own`, returns it instead: the
    /// caller is the lane's receiver, and has read its inbox.
    pub(super) fn run_reserved_turns(
        &mut self,
        own: Option<(&LaneState, &Inbox)>,
    ) -> Option<OwnRun> {
        let taken = self.sequencer.take_reservations();
        let mut claims = Claims::from_vec(std::mem::take(&mut self.claims));
        settle_all(&taken, &mut claims, &self.global.clock, |id| {
            self.sources[id].state().assigned_relaxed()
        });

        let mut own_run = None;
        if let (Some((lane, inbox)), &[only]) = (own, &claims[..])
            && lane.id() == Some(only.id as u32)
            && lane.published() == (only.end, false)
        {
            lane.set_assigned(only.end, only.last);
            inbox.set_last_seq(only.last);
            self.sequencer.set_last(only.last);
            own_run = Some(OwnRun { len: only.end - only.start, first_seq: only.first() });
            claims.pop();
        }
        for claim @ &Claim { id, end, .. } in &claims {
            self.sequencer.begin_reserved(claim);
            self.turns().assign_up_to(id, end);
            self.sequencer.end_reserved(claim);
            // Each source once, if the list must not grow.
            let served = &mut self.served;
            if served.last() != Some(&id) && !(self.sources.serves_spinning && served.contains(&id))
            {
                served.push(id);
            }
        }
        self.board.floor.end_claims();

        self.global.spare_reservations.give_back(taken);
        if claims.spilled() {
            claims.clear();
            self.claims = claims.into_vec();
            if !self.serves_spinning() {
                shrink_list(&mut self.claims, 0);
            }
        }
        own_run
    }

    /// Whether everything that has to come before the messages of a source has happened. Otherwise they are left to
    /// the next pass.
    #[inline]
    fn may_take_turn(&mut self, id: usize) -> bool {
        let Self { board, changes, sources, .. } = self;
        match &sources[id].kind {
            SourceKind::Broadcast(_) => {
                broadcast::has_predecessor_ended(id, sources)
                    && changes.check(&board.topology, id, sources)
            }
            // Without a group, an outbox that has not ended finds out by itself that a target is not known yet.
            SourceKind::Outbox(outbox) if outbox.broadcasts || sources[id].ended => {
                changes.check(&board.topology, id, sources)
            }
            _ => true,
        }
    }
}

impl Turns<'_> {
    /// Runs the turn of a source. True if the source has more for this pass.
    #[inline(always)]
    fn run(&mut self, id: usize) -> bool {
        let Self { sequencer, sources, destinations, done_marks, window } = self;
        match sources[id].kind {
            SourceKind::Lane { .. } => run_lane_turn(id, sequencer, sources, destinations),
            SourceKind::Broadcast(_) => broadcast::run_turn(id, sequencer, sources, destinations),
            SourceKind::Outbox(_) => {
                OutboxTurn { id, sequencer, sources, destinations, done_marks, window }.run()
            }
            SourceKind::Forwarder(_) => unreachable!("a follower merges"),
        }
    }

    /// Assigns numbers to the messages of a source before the position `end`, whether the pass has polled it or not.
    ///
    /// The source keeps its wake-up flag: it may be idle, or the sweeper may have forgotten it.
    #[inline]
    pub(super) fn assign_up_to(&mut self, id: usize, end: u64) {
        let keeps_flags = self.sources.keeps_flags();
        let source = &mut self.sources[id];
        source.follow_fast_path();
        if end <= source.assigned {
            return;
        }
        let polled_tail = std::mem::replace(&mut source.tail, end);
        let polled_end = std::mem::take(&mut source.ended);

        self.sources.set_keeps_flags(true);
        while self.run(id) {}
        self.sources.set_keeps_flags(keeps_flags);

        let source = &mut self.sources[id];
        (source.tail, source.ended) = (polled_tail.max(source.assigned), polled_end);
    }
}

/// True if the lane has more for this pass.
#[inline(always)]
fn run_lane_turn(
    id: usize,
    sequencer: &mut Sequencer,
    sources: &mut Sources,
    destinations: &mut Destinations,
) -> bool {
    let keeps_flags = sources.keeps_flags();
    let source = &mut sources[id];
    let SourceKind::Lane { lane, route, new } = &mut source.kind else {
        unreachable!("it is a lane")
    };
    let is_unknown = source.ended && source.tail == 0;
    let route = route.filter(|route| !destinations[route.destination].gone && !is_unknown);
    let Some(route) = route else {
        disconnect_lane(id, sources, destinations);
        return false;
    };
    // Before the entry is written: the receiver that reads it may park, and set the flag again.
    lane.clear_needs_pass(keeps_flags);
    let rest = source.tail - source.assigned;
    let len = if source.ended { rest } else { rest.min(TURN_MAX) };
    let (ended, first_seq) = (source.ended, sequencer.assign(len));
    let run = Run { key: route.key, len: len as u32, first_seq, last: ended, ..Run::default() };
    let writer = destinations.deliver_to(route.destination);
    if let Some(new) = new.take() {
        writer.inbox().push_new_lane(new);
    }
    writer.push(run);
    // The sender may not have rung yet.
    lane.ring_merge();
    source.assigned += len;
    if len > 0 {
        lane.set_assigned(source.assigned, sequencer.last());
    }
    if ended {
        disconnect_lane(id, sources, destinations);
        return false;
    }
    len < rest
}

/// Takes a lane from its receiver: all of its messages have numbers, or the receiver has gone.
///
/// The lane stays a source until its sender ends, because gates wait for that. Its messages get no numbers.
fn disconnect_lane(id: usize, sources: &mut Sources, destinations: &mut Destinations) {
    let source = &mut sources[id];
    let SourceKind::Lane { lane, route, new } = &mut source.kind else {
        unreachable!("it is a lane")
    };
    if let Some(Route { destination, .. }) = route.take() {
        if let Some(NewLane { capacity, .. }) = new.take() {
            destinations[destination].inbox().remove_lane(None, capacity);
        }
        // A sender with a bell does not count any more if it was dropped.
        if !lane.has_bell() || lane.stop_counting() {
            destinations.end_source(destination);
        } else {
            destinations.disconnect(destination);
        }
    }
    source.assigned = source.tail;
    if source.ended {
        sources.release(id);
    }
}
