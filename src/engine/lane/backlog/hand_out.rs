//! How the dispatcher adds a run to the backlog, and writes it to the inboxes of the attached members.

use super::lanes::GroupLane;
use super::members::{Attached, Bookmark};
use super::{GroupBacklog, Inboxes, NO_INDEX, State};
use crate::engine::lane::inbox::{InboxWriter, Queued, Run};
use crate::sync::Guard;

/// The inboxes of a large group are not in the cache. So the dispatcher fetches them so many members ahead.
const MEMBERS_AHEAD: usize = 8;

/// The locked backlog after a run. The attached members have yet to be woken.
#[must_use = "parked members rely on it"]
pub(crate) struct HandedOut<'a> {
    state: Guard<'a, State>,
    /// The numbers alone can free a slot for which the writer waits.
    pub(crate) may_free_slots: bool,
}

impl HandedOut<'_> {
    /// Has each member woken that is parked at the end of the pass.
    pub(crate) fn wake_all(&self, inboxes: &mut impl Inboxes) {
        self.state.attached.iter().for_each(|member| inboxes.wake(&member.inbox));
    }

    /// Has the members woken that are parked now. The caller has passed a fence.
    #[inline(always)]
    pub(crate) fn wake_parked(self, inboxes: &mut impl Inboxes) {
        for Attached { inbox, .. } in &self.state.attached {
            if inbox.parker().has_waiter() {
                std::hint::cold_path();
                inboxes.wake(inbox);
            }
        }
    }
}

impl GroupLane {
    /// Hands out the lane's next messages, whose numbers are adjacent.
    ///
    /// Its last run lies `distance` runs of the shard back. If it streams afterwards, it loses its wake-up flag, unless
    /// the caller `keeps_flag`.
    #[inline(always)]
    pub(crate) fn hand_out(
        &self,
        first_seq: u64,
        len: u64,
        distance: u64,
        keeps_flag: bool,
        inboxes: &mut impl Inboxes,
    ) -> HandedOut<'_> {
        let (Self { backlog, id }, mut guard) = (self, self.backlog.lock());
        let state = &mut *guard;
        // Before the entries are written: the members learn of a stream with its first run.
        backlog.follow_stream(state, *id, len, distance, keeps_flag);
        if state.listeners == 0 {
            state.unheard += len;
        }

        // The slots of a run are adjacent, so it ends where a piece of the ring does.
        let done = backlog.hand_out_part(state, *id, first_seq, len, inboxes);
        if done < len {
            backlog.hand_out_rest(state, *id, first_seq + done, len - done, inboxes);
        }

        // After the entries: a member that finds no message without a number reads its inbox next.
        let lane = &state.lanes[*id];
        lane.source.state.set_assigned(lane.spans.assigned, first_seq + (len - 1));
        let may_free_slots = lane.call.is_none() || state.skipping > 0;
        backlog.end_fences_if_unused(state);
        HandedOut { state: guard, may_free_slots }
    }
}

impl GroupBacklog {
    /// Hands out up to `len` messages as one run. Returns how many.
    #[inline(always)]
    fn hand_out_part(
        &self,
        state: &mut State,
        id: usize,
        first_seq: u64,
        len: u64,
        inboxes: &mut impl Inboxes,
    ) -> u64 {
        let mut lane = &mut state.lanes[id];
        if state.records.is_full() | lane.spans.is_full() {
            self.make_room(state, id);
            lane = &mut state.lanes[id];
        }
        let Some(slots) = &lane.slots else {
            lane.spans.assigned += len;
            state.unrecorded_seq = first_seq + (len - 1);
            return len;
        };

        let (address, adjacent) = slots.locate(lane.spans.assigned);
        let run = Run::of_broadcasts(adjacent.min(len) as u32, first_seq, address);
        let follows = lane.spans.push(state.records.end, run.len.into());
        state.records.push(id, run, follows);
        // Before a member can pass the run. The pass itself could not drop the messages.
        if lane.has_ended() {
            self.await_readers(state, id, None);
        }
        state.write_to_attached(id, run, inboxes);
        run.len.into()
    }

    #[cold]
    #[inline(never)]
    fn hand_out_rest(
        &self,
        state: &mut State,
        id: usize,
        first_seq: u64,
        len: u64,
        inboxes: &mut impl Inboxes,
    ) {
        let mut done = 0;
        while done < len {
            done += self.hand_out_part(state, id, first_seq + done, len - done, inboxes);
        }
    }

    #[cold]
    fn make_room(&self, state: &mut State, id: usize) {
        let (runs, is_full, read_below) =
            (state.records.len(), state.records.is_full(), state.lowest_head());
        state.lanes[id].spans.free_below(read_below);
        state.lanes[id].spans.leave_room(self.capacity);
        state.records.forget_below(read_below);
        if is_full {
            if state.skipping > 0 && state.detached > 0 {
                (0..state.members.len()).for_each(|nth| state.note_cuts(state.members.keys()[nth]));
            }
            let State { records, lanes, .. } = state;
            records
                .compact(|lane| lanes.get(lane).map_or(NO_INDEX, |lane| lane.spans.first_index()));
            if !state.is_preallocated {
                // So many runs pay for the next look at each member.
                state.records.reserve(state.records.len() + state.detached);
            }
        }
        if state.detached == 0 && !state.records.peak.is_recent_after(runs - state.records.len()) {
            self.free_memory(state);
        }
    }

    /// Frees the memory of a backlog that was read.
    pub(super) fn free_memory(&self, state: &mut State) {
        if !state.is_preallocated && state.records.shrink_to(2 * self.runs_min) {
            let read_below = state.lowest_head();
            state.lanes.for_each_mut(|_, lane| {
                if lane.call.is_none() {
                    lane.spans.free_below(read_below);
                    lane.spans.shrink_to(2 * self.runs_min);
                }
            });
        }
    }
}

impl State {
    pub(super) fn lowest_head(&self) -> u64 {
        let unread =
            |member: &super::Member| Some(member.cursor.head().0).filter(|&head| head < member.end);
        self.members.values().filter_map(unread).min().unwrap_or(NO_INDEX)
    }

    /// From the last member to the first, so that one which is detached changes no place that is still to come.
    #[inline(always)]
    fn write_to_attached(&mut self, lane: usize, run: Run, inboxes: &mut impl Inboxes) {
        for place in (0..self.attached.len()).rev() {
            if let Some(later) = self.attached.get(place.wrapping_sub(MEMBERS_AHEAD)) {
                later.inbox.prefetch_for_run();
            }
            let member = &self.attached[place];
            if !member.try_write(run, inboxes) {
                self.write_otherwise(place, lane, Run { key: member.key, ..run }, inboxes);
            }
        }
    }

    #[cold]
    #[inline(never)]
    fn write_otherwise(&mut self, place: usize, lane: usize, run: Run, inboxes: &mut impl Inboxes) {
        let Attached { ref inbox, id, stays, .. } = self.attached[place];
        inboxes.wake(inbox);
        let Some(writer) = inboxes.writer(inbox) else { return };
        if stays {
            self.write_visible_part(id, lane, run, writer);
        } else {
            self.leave_bookmark(id, run.len, run.first_seq, writer);
        }
        writer.inbox().parker().ring_relay();
    }

    fn leave_bookmark(&mut self, id: usize, len: u32, seq: u64, writer: &InboxWriter) {
        self.detach(id);
        self.detached += 1;
        let member = &mut self.members[id];
        member.bookmark = Some(Bookmark { index: self.records.end - u64::from(len), seq });
        member.cuts_up_to = seq;
        writer.push_bookmark(member.key, seq);
    }

    fn write_visible_part(&self, id: usize, lane: usize, run: Run, writer: &mut InboxWriter) {
        let (lane, len) = (&self.lanes[lane], u64::from(run.len));
        let hidden =
            self.members[id].hidden_below(lane).saturating_sub(lane.spans.assigned - len).min(len);
        if hidden > 0 {
            writer.push_overflow(Queued::Passed {
                key: run.key,
                count: hidden,
                seq: run.first_seq,
            });
        }
        if hidden < len {
            writer.push(run.without_first(hidden as u32, self.records.slot_len));
        }
    }
}

impl Attached {
    /// Writes a run to the ring of the member's inbox. False if that is not all that the member needs.
    #[inline(always)]
    fn try_write(&self, run: Run, inboxes: &mut impl Inboxes) -> bool {
        let Some(writer) = inboxes.writer(&self.inbox).filter(|_| !self.stays) else {
            return false;
        };
        if !writer.try_push(Run { key: self.key, ..run }) {
            return false;
        }
        self.inbox.parker().ring_relay();
        true
    }
}
