//! What a member has yet to read, and which member is the slowest.

use super::cursor::Cursor;
use super::lanes::{GroupLane, LaneEntry, LaneSource};
use super::members::{Bookmark, Member};
use super::{GroupBacklog, IsPassDue, NO_INDEX, State};
use crate::engine::lane::inbox::{Queued, Run};
use crate::engine::lane::ring::AnyLane;
use crate::engine::lane::state::LaneCounts;
use crate::sync::Arc;

/// A lane, as it concerns one of its receivers.
pub(crate) struct LaneView {
    pub(crate) source: LaneSource,
    /// From the lane's start. The messages that the member will never get count as received.
    pub(crate) counts: LaneCounts,
    /// How many slots the writer cannot use until the member reads on.
    pub(crate) kept_slots: u64,
    pub(crate) capacity: usize,
}

impl LaneView {
    /// Returns a lane with only one receiver.
    pub(crate) fn of(lane: &dyn AnyLane) -> Self {
        let counts = lane.state().counts();
        Self {
            source: LaneSource::of(lane),
            counts,
            kept_slots: counts.depth(),
            capacity: lane.capacity(),
        }
    }
}

impl GroupBacklog {
    /// Returns the lanes with messages that are not handed out.
    pub(super) fn lanes_behind<'a>(
        &self,
        state: &'a State,
        is_pass_due: IsPassDue<'_>,
    ) -> impl Iterator<Item = &'a LaneEntry> + use<'a> {
        let (all, streams) =
            if self.is_of_follower || is_pass_due() { (usize::MAX, 0) } else { (0, usize::MAX) };
        let streams = state.streams.iter().take(streams).map(|&id| &state.lanes[id]);
        state.lanes.values().take(all).chain(streams).filter(|lane| lane.is_behind())
    }

    /// Returns the lanes with messages that are not handed out.
    pub(crate) fn unassigned(&self, is_pass_due: IsPassDue<'_>) -> Vec<LaneSource> {
        self.lanes_behind(&self.lock(), is_pass_due).map(|lane| lane.source.clone()).collect()
    }

    /// Returns how many broadcasts have found no member.
    pub(crate) fn unheard(&self) -> u64 {
        self.lock().unheard
    }

    /// Returns the sequence number of the last broadcast, or 0.
    pub(crate) fn last_seq(&self) -> u64 {
        let state = self.lock();
        state.records.last_seq.max(state.unrecorded_seq)
    }
}

impl Member {
    /// Whether a lane can have further messages for the member.
    fn gets_more_of(&self, lane: &LaneEntry) -> bool {
        self.follows(lane) && (lane.is_live() || lane.is_behind())
    }

    /// Returns the index of the member's next message in a lane, or one beyond all if that has yet to be handed out.
    /// None if the member will read nothing more there.
    #[inline]
    fn next_in(&self, lane: &LaneEntry) -> Option<u64> {
        let head = self.cursor.head().0.max(self.cursor.expired_to.get());
        let next = self.first_unread(lane, head);
        let next = next.or_else(|| self.gets_more_of(lane).then_some(NO_INDEX));
        next.filter(|_| !self.cursor.is_removed())
    }

    /// Returns the position in a lane from which the member reads on, if its [next](Self::next_in) index is this.
    fn position_in(&self, lane: &LaneEntry, next: u64) -> u64 {
        lane.spans.position_at(next).max(self.hidden_below(lane))
    }

    /// Returns the counts of a lane for the member. None if it will read nothing more there.
    fn counts_in(&self, lane: &LaneEntry) -> Option<LaneCounts> {
        let received = self.position_in(lane, self.next_in(lane)?);
        let end = lane.spans.position_at(self.end);
        Some(match self.gets_more_of(lane) {
            true => LaneCounts { received, ..lane.source.state.counts() },
            false => LaneCounts { received, assigned: end, sent: end },
        })
    }
}

impl Cursor {
    fn with_member<R: Default>(&self, read: impl FnOnce(&State, &Member) -> R) -> R {
        let state = self.backlog.lock();
        state.members.get(self.id()).map(|member| read(&state, member)).unwrap_or_default()
    }

    /// Returns the counts of all lanes together. Lost messages count neither as sent nor as received.
    pub(crate) fn counts(&self, is_pass_due: IsPassDue<'_>) -> LaneCounts {
        let received = self.received();
        let mut total = LaneCounts { sent: received, assigned: received, received };
        let mut add = |lane: LaneCounts| {
            total.sent += lane.depth();
            total.assigned += lane.assigned.saturating_sub(lane.received).min(lane.depth());
        };
        self.with_member(|state, member| {
            let (head, end) = (self.head().0, member.end.min(state.records.end));
            if self.is_removed() {
                return;
            }
            let has_gaps = self.skips() && self.may_have_lost(head);
            let records = || state.records.len() - state.records.find(head);
            if has_gaps && member.hidden.is_empty() && records() < state.lanes.len() {
                // Most lanes have nothing for the member.
                state.walk(member, Bookmark { index: head, seq: 0 }, usize::MAX, |_, next| {
                    let Queued::Run(Run { len, .. }) = next else { return };
                    add(LaneCounts { sent: len.into(), assigned: len.into(), received: 0 });
                });
            } else if has_gaps || !member.hidden.is_empty() {
                for lane in state.lanes.values() {
                    let Some(counts) = member.counts_in(lane) else { continue };
                    let end = counts.sent.min(lane.spans.assigned);
                    add(LaneCounts { sent: end, assigned: end, ..counts });
                }
            } else {
                add(LaneCounts { sent: end, assigned: end, received: head });
            }
            for lane in
                self.backlog.lanes_behind(state, is_pass_due).filter(|lane| member.follows(lane))
            {
                let received = lane.spans.assigned.max(member.hidden_below(lane));
                add(LaneCounts { received, ..lane.source.state.counts() });
            }
        });
        total
    }

    /// Returns the lanes of which the member can still read a message.
    pub(crate) fn lanes(&self) -> Vec<LaneView> {
        self.with_member(|state, member| {
            let view = |lane: &LaneEntry| {
                let hold = member.hold(lane).filter(|hold| hold.is_firm);
                let (tail, _) = lane.source.state.published();
                let all_read = LaneCounts { sent: tail, assigned: tail, received: tail };
                let counts = member.counts_in(lane).or_else(|| hold.map(|_| all_read))?;
                let kept_slots = match hold {
                    Some(hold) => tail.saturating_sub(lane.spans.position_at(hold.index)),
                    None if self.skips() || !self.has_begun() => 0,
                    None => counts.depth(),
                };
                Some(LaneView {
                    source: lane.source.clone(),
                    counts,
                    kept_slots,
                    capacity: self.backlog.capacity,
                })
            };
            state.lanes.sorted_values().filter_map(view).collect()
        })
    }

    /// Whether a lane has a message for the member that is not handed out.
    pub(crate) fn has_unassigned(&self) -> bool {
        self.with_member(|state, member| {
            self.backlog.lanes_behind(state, &|| true).any(|lane| member.follows(lane))
        })
    }

    /// Whether the member has a message or a gap to read, or a pass can find something for it.
    pub(crate) fn has_news(&self, is_pass_due: IsPassDue<'_>) -> bool {
        self.with_member(|state, member| {
            is_pass_due()
                || self.head().0 < member.end.min(state.records.end)
                || self.backlog.lanes_behind(state, &|| false).next().is_some()
        })
    }

    /// Whether the membership goes on, or the member has not come to its end.
    pub(crate) fn is_unfinished(&self) -> bool {
        self.with_member(|_, member| self.head().0 < member.end)
    }

    /// Returns the number of the last broadcast for the member if that is detached, or 0.
    pub(crate) fn last_seq_if_detached(&self) -> u64 {
        self.with_member(|state, member| member.bookmark.map_or(0, |_| state.last_seq_for(member)))
    }
}

impl GroupLane {
    /// Calls `read` with the member that is furthest behind, and its position. Among equals, that is one that applies
    /// backpressure. None if the lane has no member.
    pub(crate) fn with_slowest<R>(&self, read: impl FnOnce(&Arc<Cursor>, u64) -> R) -> Option<R> {
        let state = self.backlog.lock();
        let lane = &state.lanes[self.id];
        let mut slowest = None;
        for (id, member) in state.members.iter().filter(|(_, it)| it.cursor.has_begun()) {
            let Some(next) = member.next_in(lane) else { continue };
            // Indexes have the order of positions. Only the members without a next message need theirs.
            let position = if next == NO_INDEX { member.position_in(lane, next) } else { 0 };
            let rank = (next, position, member.cursor.skips() && !member.cursor.head().1, id);
            if slowest.is_none_or(|(lowest, _)| rank < lowest) {
                slowest = Some((rank, member));
            }
        }
        slowest.map(|((next, ..), member)| read(&member.cursor, member.position_in(lane, next)))
    }
}
