//! The holder's side of stamps (`lane/state/stamps.rs`): it makes runs of them, and closes lanes.
//!
//! The writers of open lanes claim numbers also while the shard is held. So the holder *claims first, and then looks*.
//! After it has claimed or read a number, each stamp below that is in its cell. It hands these out before its own run.
//! A mark has no run, and so needs no look.
//!
//! ```text
//!   cells of lane A    11  13  15      ──▶  a masked run for A's receiver: 11, 13, 15
//!   cells of lane B      12  14    17  ──▶  a masked run for B's receiver: 12, 14
//!   the holder's claim           16    ──▶  its own run; 17 stays for the next look
//! ```
//!
//! The runs of one receiver never overlap. So inboxes, progress and merges know nothing of stamps.
//!
//! **Each look reads all open lanes.** A lane closes when a number of looks have found it silent, so each stamp pays
//! for a bounded number of reads. After a backlog it closes at once, which frees its cells. The holder also closes the
//! lane of a writer that is slow to finish its claim, and numbers that message itself. It closes all lanes before it
//! revokes a sender, removes a receiver, unites two shards, or ends the engine.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use super::Dispatcher;
use super::destinations::{Destinations, Route};
use crate::engine::board::{Claim, Claims};
use crate::engine::clock::ClockCell;
use crate::engine::lane::{Cells, LaneState, Opening, Run, Stamps};
use crate::sync::{Arc, SILENT_LOOKS_MIN, SILENT_READS, STAMP_POLLS, pause, shrink_list};

/// The open lanes of a shard.
#[derive(Default)]
pub(super) struct OpenLanes {
    lanes: Vec<OpenLane>,
    /// The lanes that have a stamp to hand out: the receiver, the stamp's number, and the index of the lane.
    heads: BinaryHeap<Reverse<(usize, u64, usize)>>,
    /// Whether a lane is closed or closing.
    needs_tidying: bool,
    /// Whether the current look has found a ring of cells that is long or outgrown.
    may_free_cells: bool,
    /// The holder may be a thread that spins (W8). So it leaves all rings to their writers, which free them later.
    pub(super) keeps_rings: bool,
}

/// The holder's side of an open lane.
pub(super) struct OpenLane {
    pub(super) state: Arc<LaneState>,
    /// The oldest ring that the holder may need.
    cells: Arc<Cells>,
    route: Route,
    /// Where its stamps ended at the last look.
    stamps_end: u64,
    /// How many looks in a row have found no new stamp.
    silent_looks: usize,
    /// The holder has closed it, and forgets it after the current look.
    is_closed: bool,
}

impl OpenLanes {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.lanes.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.lanes.len()
    }

    pub(super) fn add(&mut self, state: Arc<LaneState>, route: Route) {
        self.lanes.push(OpenLane {
            cells: state.opened_cells(),
            state,
            route,
            stamps_end: 0,
            silent_looks: 0,
            is_closed: false,
        });
    }

    /// Allocates the memory for so many lanes in all.
    pub(super) fn reserve(&mut self, lanes: usize) {
        self.lanes.reserve(lanes.saturating_sub(self.lanes.len()));
        self.heads.reserve(lanes);
    }

    /// Whether the table has ever had memory.
    pub(super) fn has_memory(&self) -> bool {
        self.lanes.capacity() > 0
    }

    /// Frees the memory that so many lanes do not need.
    pub(super) fn shrink(&mut self, lanes: usize) {
        shrink_list(&mut self.lanes, lanes);
        self.heads.shrink_to(self.lanes.capacity());
    }

    /// Reads where the stamps of each lane end. That covers each stamp up to a number that the caller has claimed or
    /// read before. Each read takes a cache line from a writer, so the rest of the look relies on this one.
    #[inline]
    pub(super) fn begin_look(&mut self) {
        let count = self.lanes.len();
        for lane in &mut self.lanes {
            let (end, has_ended) = (lane.state.stamps_end(), lane.state.published().1);
            let is_silent = std::mem::replace(&mut lane.stamps_end, end) == end;
            lane.silent_looks = if is_silent { lane.silent_looks + 1 } else { 0 };
            let is_due =
                lane.silent_looks >= SILENT_LOOKS_MIN && lane.silent_looks * count >= SILENT_READS;
            if (is_due || has_ended) && !lane.is_closed {
                lane.state.set_opening(Opening::Closing);
                self.needs_tidying = true;
            }
            self.may_free_cells |= lane.cells.is_long() || lane.cells.is_outgrown();
        }
    }

    /// Ends a look. Closes the lanes that have ended or have been silent, and forgets all closed ones.
    #[inline]
    pub(super) fn finish_look(&mut self) {
        if std::mem::take(&mut self.may_free_cells) && !self.keeps_rings {
            self.free_cells();
        }
        if self.needs_tidying {
            self.tidy();
        }
    }

    /// Whether the last look has found stamps that are not handed out.
    #[inline]
    pub(super) fn have_stamps(&self) -> bool {
        self.lanes.iter().any(OpenLane::has_stamps)
    }

    /// Whether a lane has such a stamp now.
    #[inline]
    pub(super) fn find_stamps(&self) -> bool {
        self.lanes.iter().any(|lane| lane.state.has_stamps())
    }

    /// Returns the holder's side of a lane, if the lane has exactly one stamp that is not handed out.
    #[inline]
    pub(super) fn with_one_stamp(&self, state: &LaneState) -> Option<&OpenLane> {
        state.has_one_stamp().then(|| self.lanes.iter().find(|lane| lane.is(state)))?
    }

    /// Whether another lane than this one has a stamp now.
    #[inline]
    pub(super) fn find_other_stamps(&self, own: &LaneState) -> bool {
        self.lanes.iter().any(|lane| !lane.is(own) && lane.state.has_stamps())
    }

    /// Hands out the stamps up to a number that the look covers. Returns the lowest of them.
    ///
    /// No allotment up to that number is left.
    pub(super) fn hand_out(
        &mut self,
        up_to: u64,
        clock: &ClockCell,
        destinations: &mut Destinations,
    ) -> u64 {
        let Self { lanes, heads, .. } = self;
        let mut lowest = u64::MAX;
        for (index, lane) in lanes.iter().enumerate().filter(|(_, it)| it.has_stamps()) {
            let mut stamps = lane.stamps(clock);
            stamps.prefetch();
            if let Some(seq) = stamps.peek().map(|it| it.first).filter(|&seq| seq <= up_to) {
                heads.push(Reverse((lane.route.destination, seq, index)));
                lowest = lowest.min(seq);
            }
        }

        while let Some(Reverse((destination, _, index))) = heads.pop() {
            let lane @ OpenLane { state, route, .. } = &lanes[index];
            let rival = heads.peek().filter(|Reverse((other, ..))| *other == destination);
            let until = rival.map_or(up_to, |Reverse((_, seq, _))| seq - 1);
            let writer = destinations.deliver_to(destination);
            // A notice can have a number between two stamps, and its receiver looks for notices only between runs.
            let may_have_gaps = !writer.inbox().notices.has_any();

            let mut stamps = lane.stamps(clock);
            let mut next = stamps.peek();
            while let Some(first) = next.filter(|it| it.first <= until) {
                let run = stamps.take_run(first, until, may_have_gaps);
                writer.push(Run { key: route.key, ..run });
                next = stamps.peek();
            }
            state.set_assigned(stamps.position, stamps.last);

            match next.map(|it| it.first).filter(|&seq| seq <= up_to) {
                Some(seq) => heads.push(Reverse((destination, seq, index))),
                // The writer may not have rung yet.
                None => state.ring_merge(),
            }
        }
        lowest
    }

    /// Adds the stamps up to a number to the claims of allotments, which can lie between them. Sorts all of these.
    pub(super) fn add_to_claims(
        &self,
        claims: &mut Claims,
        up_to: u64,
        has_times: bool,
        clock: &ClockCell,
    ) {
        for lane in self.lanes.iter().filter(|lane| lane.has_stamps()) {
            let (id, mut stamps) = (lane.id(), lane.stamps(clock));
            while !stamps.have_ended() {
                match stamps.peek() {
                    Some(stamp) if stamp.first > up_to => break,
                    Some(stamp) => {
                        let (start, at) =
                            (stamps.position, if has_times { stamps.time() } else { 0 });
                        Claim { id, start, end: start + stamp.len, last: stamp.last(), at }
                            .add_to(claims);
                        stamps.pass(stamp);
                    }
                    None => stamps.position += 1,
                }
            }
        }
        claims.sort_unstable_by_key(|claim| claim.last);
    }

    /// Leaves the outgrown rings. Begins to close each lane with a long ring whose writer has not gone on.
    #[inline(never)]
    fn free_cells(&mut self) {
        for OpenLane { state, cells, is_closed, .. } in &mut self.lanes {
            state.leave_outgrown(cells);
            if cells.is_long() && !*is_closed && !state.has_stamps() {
                state.set_opening(Opening::Closing);
                self.needs_tidying = true;
            }
        }
    }

    #[cold]
    fn tidy(&mut self) {
        // Pairs with the fence of a writer: this thread finds its stamp, or the writer finds that the lane is closing.
        fence!("stamps.silent.fence", SeqCst);
        self.needs_tidying = false;
        self.lanes.retain_mut(|lane| {
            if !lane.is_closed {
                if lane.state.is_open() {
                    return true;
                }
                // Not `has_stamps`, which acquires nothing. A writer that has taken its stamp back may have set the
                // limit, and this look is the last one that lifts it.
                if lane.state.assigned_or_stamped() > lane.state.assigned_relaxed() {
                    lane.state.set_opening(Opening::Open);
                    lane.silent_looks = 0;
                    return true;
                }
                lane.state.set_opening(Opening::Closed);
            }
            if !self.keeps_rings {
                lane.state.free_long_ring(&lane.cells);
            }
            false
        });
    }

    /// Closes the lanes for which `is_due` is true. Returns whether there are any.
    fn close(&mut self, mut is_due: impl FnMut(&OpenLane) -> bool) -> bool {
        for lane in self.lanes.iter_mut().filter(|lane| is_due(lane)) {
            lane.state.set_opening(Opening::Closed);
            (lane.is_closed, self.needs_tidying) = (true, true);
        }
        self.needs_tidying
    }

    /// Claims the numbers that the writers of the closed lanes have begun to claim, unless they have won them.
    #[cold]
    fn take_over(&self, claims: &mut Claims, clock: &ClockCell) {
        // Pairs with the fence of a writer: this thread finds its message, or the writer finds the lane closed.
        fence!("stamps.close.fence", SeqCst);
        for lane in self.lanes.iter().filter(|lane| lane.is_closed) {
            let mut positions = None;
            let last = clock.take_over(|| {
                positions = lane.state.undecided_stamp(&lane.cells, clock);
                positions.as_ref().map(|it| it.end - it.start)
            });
            if let Some((Range { start, end }, last)) = positions.zip(last) {
                claims.push(Claim { id: lane.id(), start, end, last, at: 0 });
            }
        }
    }
}

impl OpenLane {
    #[inline]
    pub(super) fn is(&self, state: &LaneState) -> bool {
        std::ptr::eq(&*self.state, state)
    }

    /// Returns the number of the next message, which is an announced stamp. Waits for a moment while its claim is under
    /// way, as far as `polls` allows. None if it still is: the writer may be suspended.
    #[inline]
    pub(super) fn await_stamp(&self, polls: &mut u32) -> Option<u64> {
        loop {
            let seq = self.state.next_stamp(&self.cells);
            if seq.is_some() || *polls == 0 {
                return seq;
            }
            *polls -= 1;
            pause();
        }
    }

    /// Whether the next stamp is one whose claim does not end while the caller [waits](Self::await_stamp).
    fn is_stuck(&self, polls: &mut u32) -> bool {
        self.state.has_stamps() && self.await_stamp(polls).is_none()
    }

    /// Begins to read the stamps that the last look has found.
    #[inline]
    fn stamps<'a>(&'a self, clock: &'a ClockCell) -> Stamps<'a> {
        self.state.stamps(&self.cells, self.stamps_end, clock)
    }

    #[inline]
    fn has_stamps(&self) -> bool {
        self.stamps_end > self.state.assigned_relaxed()
    }

    fn id(&self) -> usize {
        self.state.id().expect("a lane with stamps is a source") as usize
    }
}

impl Dispatcher {
    /// Whether writers may claim numbers for this shard, also while it is held.
    #[inline]
    pub(crate) fn has_open_lanes(&self) -> bool {
        self.sequencer.has_open_lanes()
    }

    /// Hands out all stamps, and numbers the messages of writers that are stuck in their claims.
    #[inline(never)]
    pub(super) fn serve_open_lanes(&mut self) {
        let claims = self.take_claims();
        self.has_lifted_floor |= self.hand_out_claims(claims, false);
        let mut polls = STAMP_POLLS;
        self.close_lanes(|lane| lane.is_stuck(&mut polls));
    }

    /// Closes all lanes, outside of a pass.
    pub(super) fn close_lanes_now(&mut self) {
        self.close_lanes(|_| true);
        self.has_lifted_floor |= self.sequencer.publish(0);
    }

    /// Closes the lanes for which `is_due` is true, and hands out their stamps. Waits for no writer.
    ///
    /// The caller has to [publish](super::Sequencer::publish) afterwards.
    #[inline]
    pub(super) fn close_lanes(&mut self, is_due: impl FnMut(&OpenLane) -> bool) {
        if self.sequencer.open_lanes.close(is_due) {
            self.finish_closing();
        }
    }

    #[cold]
    fn finish_closing(&mut self) {
        let mut claims = self.take_claims();
        self.sequencer.begin_claims();
        self.sequencer.open_lanes.take_over(&mut claims, &self.global.clock);
        self.hand_out_claims(claims, true);
    }
}
