//! How the writer of a lane finds the slots that all members have passed, and takes those of skipping members.
//!
//! If only skipping members hold the oldest slot of a full lane, they lose the older half of the lane. So do the
//! members that are *lapped*: they have lost messages in that way, and have not yet read up to where the group stood
//! then. Each other member keeps all its messages, and so limits the loss.

use super::cursor::Cursor;
use super::lanes::{GroupLane, LaneEntry};
use super::members::Member;
use super::{GroupBacklog, NO_INDEX, State};
use crate::sync::Arc;

/// How much a writer needs its slots.
#[derive(Clone, Copy)]
pub(in crate::engine::lane) enum Demand {
    /// It has free slots, and does not wait for the lock.
    Low,
    /// It wants all that the members have passed.
    Passed,
    /// It needs the slot at this position. Skipping members may lose the messages below `skip_to` for that.
    Slot { position: u64, skip_to: u64 },
}

/// A member that has held the oldest slot of a lane for two looks, and cannot lose it. Until that moves, the writer
/// need not take the lock.
pub(in crate::engine::lane) struct Holder {
    cursor: Arc<Cursor>,
    index: u64,
}

/// The oldest message of a lane that a member holds.
#[derive(Clone, Copy)]
pub(super) struct Hold {
    pub(super) index: u64,
    /// The member cannot lose it.
    pub(super) is_firm: bool,
}

impl Holder {
    fn still_holds(&self) -> bool {
        let (head, is_reading) = self.cursor.head();
        head <= self.index
            && (!self.cursor.skips() || is_reading && head == self.index)
            && !self.cursor.is_removed()
            && !self.cursor.is_finished()
    }
}

impl Member {
    /// Returns the index of the first message of a lane that the member can read, if its head is here.
    #[inline]
    pub(super) fn first_unread(&self, lane: &LaneEntry, head: u64) -> Option<u64> {
        let mut from = head.max(self.expired_below(lane));
        if !self.hidden.is_empty() {
            from = from.max(lane.spans.index_at(self.hidden_below(lane)));
        }
        lane.spans.next_index(from).filter(|&index| index < self.end && !self.is_revoked)
    }

    #[inline]
    pub(super) fn hold(&self, lane: &LaneEntry) -> Option<Hold> {
        let (head, is_reading) = self.cursor.head();
        if is_reading && lane.spans.next_index(head) == Some(head) {
            return Some(Hold { index: head, is_firm: true });
        }
        self.first_unread(lane, head).map(|index| Hold { index, is_firm: !self.cursor.skips() })
    }
}

impl GroupLane {
    /// Returns the position below which no member reads the lane any more. None if that has not moved.
    ///
    /// A writer that is registered at its parker, and does not get its slot, is woken when that can have changed.
    pub(in crate::engine::lane) fn free(
        &self,
        demand: Demand,
        is_parked: bool,
        holder: &mut Option<Holder>,
    ) -> Option<u64> {
        if !is_parked && holder.as_ref().is_some_and(Holder::still_holds) {
            return None;
        }
        let (backlog, id) = (&self.backlog, self.id);
        let state =
            &mut *if let Demand::Low = demand { backlog.state.try_lock()? } else { backlog.lock() };
        loop {
            *holder = state.free_passed(id);
            let Demand::Slot { position, skip_to } = demand else { break };
            let is_held = |state: &State| state.lanes[id].spans.first_position() <= position;

            // The older half needs its numbers first, or a member would report the one loss as two gaps.
            let may_skip = (position + 1..=state.lanes[id].spans.assigned).contains(&skip_to);
            if is_held(state) && may_skip && holder.is_none() {
                backlog.skip(state, id, skip_to);
            }

            // A message without a number waits for a pass, and not for a member.
            if !is_held(state) || state.lanes[id].spans.first_index() == NO_INDEX {
                state.cancel_call(id);
                break;
            }
            if !is_parked || backlog.await_oldest_slot(state, id, may_skip) {
                break;
            }
        }
        Some(state.lanes[id].spans.first_position())
    }
}

impl State {
    /// Frees what all members have passed. Returns no holder if that is anything: each look at the head of a moving
    /// member slows it down.
    fn free_passed(&mut self, id: usize) -> Option<Holder> {
        let lane = &mut self.lanes[id];
        let (mut index, mut slowest) = (NO_INDEX, None);
        for member in self.members.values() {
            if index == lane.spans.first_index() {
                break;
            }
            if let Some(hold) = member.hold(lane).filter(|hold| hold.index < index) {
                (index, slowest) = (hold.index, hold.is_firm.then_some(&member.cursor));
            }
        }
        let holder = slowest.filter(|_| index == lane.spans.first_index());
        lane.spans.free_below(index);
        holder.map(|cursor| Holder { cursor: cursor.clone(), index })
    }
}

impl GroupBacklog {
    /// Has skipping members lose the messages of a lane below a position, as far as that frees slots.
    fn skip(&self, state: &mut State, id: usize, skip_to: u64) {
        let State { lanes, members, records, .. } = state;
        let lane = &mut lanes[id];
        let (oldest, mut kept_from) =
            (lane.spans.first_index(), lane.spans.index_at(skip_to - 1) + 1);
        let lost_before = self.announce_loss(kept_from);

        for member in members.values() {
            let is_safe = |hold: &Hold| {
                hold.is_firm || hold.index > oldest && hold.index >= member.lapped_until
            };
            kept_from = member
                .hold(lane)
                .filter(is_safe)
                .map_or(kept_from, |hold| hold.index.min(kept_from));
            if kept_from == oldest {
                return self.limit_loss(lost_before);
            }
        }
        self.limit_loss(lost_before.max(kept_from));
        members.for_each_mut(|_, member| {
            if member.hold(lane).is_some_and(|hold| hold.index <= oldest) {
                member.lapped_until = records.end;
            }
        });
        lane.spans.free_below(kept_from);
    }
}
