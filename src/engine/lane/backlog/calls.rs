//! How a lane waits for its members: a parked writer for its oldest slot, and an ended lane for its last reader.
//!
//! The lane waits for one member at a time. That member *calls back* when it has passed the message. It then names the
//! next holder, or wakes the writer, or frees the lane. The other members pay nothing.
//!
//! ```text
//!   under the lock                       member
//!     sets the member's `call_at`          publishes its head
//!     heavy barrier, or a fence            light barrier, and a fence if calls are frequent
//!     reads the head once more             beyond `call_at`? → calls back
//! ```
//!
//! The request for fences is that of a sender at a full lane (`lane/state/stall.rs`), once for the whole group.

use smallvec::SmallVec;

use super::cursor::Cursor;
use super::lanes::Call;
use super::released::Released;
use super::{GroupBacklog, LaneEntry, Member, NO_INDEX, State};

impl Cursor {
    /// Tells the lanes that wait for the member that it holds nothing below this index. Can run wakers. True if lanes
    /// were freed: the member has to [drop](GroupBacklog::take_garbage) them.
    #[cold]
    #[inline(never)]
    pub(crate) fn call_back(&self, below: u64) -> bool {
        let mut state = self.backlog.lock();
        let mut released = self.backlog.pass_calls_on(&mut state, self.id(), below);
        state.garbage = std::mem::take(&mut released.lanes);
        let has_garbage = !state.garbage.is_empty();
        drop(state);
        released.wake();
        has_garbage
    }
}

impl GroupBacklog {
    /// Finds new holders for the lanes that wait until a member has passed an index `below`.
    pub(super) fn pass_calls_on(&self, state: &mut State, member: usize, below: u64) -> Released {
        if state.calls.is_none() {
            return Released::of(state);
        }
        // A copy, since the new holder can be the same member.
        let due = state.calls_of(member).take_while(|call| call.index < below);
        let due: SmallVec<[_; 8]> = due.map(|call| call.lane).collect();

        let mut writers = SmallVec::new();
        for id in due {
            state.cancel_call(id);
            let lane = &state.lanes[id];
            if lane.is_dropped {
                self.await_readers(state, id, None);
            } else if lane.source.state.parker().has_own_waiter()
                && !self.await_same_slot(state, id)
            {
                writers.push(state.lanes[id].source.state.parker().clone());
            }
        }
        Released { writers, lanes: std::mem::take(&mut state.garbage) }
    }

    /// Has a parked writer wait on for its slot. False if the writer has to look itself.
    fn await_same_slot(&self, state: &mut State, id: usize) -> bool {
        // A pass can have freed the slot since the writer has looked.
        state.lanes[id].spans.first_position() == state.lanes[id].awaited_slot
            && self.await_oldest_slot(state, id, true)
    }

    /// Has a lane wait for a member that holds its oldest slot. False if none does. With `may_skip`, a member that can
    /// lose the slot does not count.
    pub(super) fn await_oldest_slot(&self, state: &mut State, id: usize, may_skip: bool) -> bool {
        state.lanes[id].awaited_slot = state.lanes[id].spans.first_position();
        self.await_holder(state, id, None, |member, lane| {
            let hold = member.hold(lane).filter(|hold| hold.is_firm || !may_skip)?;
            (hold.index == lane.spans.first_index()).then_some(hold.index)
        })
    }

    /// Has an ended lane wait for a member that holds a message of it, or frees the lane. Only the members `among`
    /// can hold one.
    #[cold]
    pub(super) fn await_readers(&self, state: &mut State, id: usize, among: Option<&[usize]>) {
        let last_held = |member: &Member, lane: &LaneEntry| {
            let first = member.hold(lane)?.index;
            let last = || lane.spans.index_at(lane.spans.position_at(member.end) - 1);
            Some(member.first_unread(lane, first).map_or(first, |_| last()))
        };
        if !self.await_holder(state, id, among, last_held) {
            state.free_lane(id);
        }
    }

    /// Leaves a call with a member for which `held` returns an index. False if there is none.
    fn await_holder(
        &self,
        state: &mut State,
        lane: usize,
        among: Option<&[usize]>,
        held: impl Fn(&Member, &LaneEntry) -> Option<u64>,
    ) -> bool {
        let held = |state: &State, member| {
            let index = held(state.members.get(member)?, &state.lanes[lane])?;
            Some(Call { member, index, lane })
        };
        if state.lanes[lane].call.is_some_and(|call| held(state, call.member) == Some(call)) {
            return true;
        }
        state.cancel_call(lane);
        if state.lanes[lane].spans.first_index() == NO_INDEX {
            return false;
        }

        for nth in scattered(among.map_or_else(|| state.members.len(), <[_]>::len)) {
            let member = among.unwrap_or_else(|| state.members.keys())[nth];
            while let Some(call) = held(state, member) {
                state.add_call(call);
                reach_members(self.common.announce_slot_wait(state.records.end, || false));
                if held(state, member) == Some(call) {
                    return true;
                }
                state.cancel_call(lane);
            }
        }
        false
    }

    /// Spares the members their fences, if no lane has begun to wait for many messages.
    #[inline(always)]
    pub(super) fn end_fences_if_unused(&self, state: &State) {
        let waits = self.common.waits();
        if !waits.is_slot_wait_stale(state.records.end) {
            return;
        }
        if waits.has_receiver_fences() && state.calls.is_some() {
            if self.spins() {
                return;
            }
            // These calls have relied on the fences.
            reach_members(true);
        }
        waits.withdraw_slot_wait(state.records.end);
    }
}

impl State {
    fn calls_of(&self, member: usize) -> impl Iterator<Item = Call> {
        let mut least = Call { member, index: 0, lane: 0 };
        std::iter::from_fn(move || {
            let call = self.first_call_from(least).filter(|call| call.member == member)?;
            least = Call { lane: call.lane + 1, ..call };
            Some(call)
        })
    }

    fn add_call(&mut self, call: Call) {
        self.link_call(call);
        self.set_call_at(call.member);
    }

    pub(super) fn cancel_call(&mut self, lane: usize) {
        if let Some(call) = self.unlink_call(lane) {
            self.set_call_at(call.member);
        }
    }

    fn set_call_at(&self, member: usize) {
        let index = self.calls_of(member).next().map_or(NO_INDEX, |call| call.index);
        self.members.get(member).inspect(|member| member.cursor.set_call_at(index));
    }
}

/// The barrier between a call and the last look at the member's head.
fn reach_members(is_heavy: bool) {
    if is_heavy {
        // Pairs with the light barrier of the member: it sees the call, or this thread sees its head.
        heavy!("group.call.heavy");
    } else {
        // Pairs with its fence in the same way.
        fence!("group.call.fence", SeqCst);
    }
}

/// Returns the numbers below `len` in the order of their reversed bits. Members tend to read in the order of their
/// list, or in the opposite one. Each call then leaves about half of the holders.
fn scattered(len: usize) -> impl Iterator<Item = usize> {
    let size = len.next_power_of_two();
    (0..size)
        .map(move |nth| nth.reverse_bits().rotate_left(size.ilog2()))
        .filter(move |&it| it < len)
}
