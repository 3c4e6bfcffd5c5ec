//! `Incoming`: an entry of a receiver's table of lanes.

use crate::engine::lane::{AnyLane, Cursor, IsPassDue, LaneCounts, LaneState, LaneView};
use crate::sync::Arc;

/// What a key of a receiver names.
#[derive(Clone)]
pub(crate) enum Incoming {
    /// A lane to this receiver alone.
    Lane(Arc<dyn AnyLane>),
    /// All lanes of a group, from a join to a leave.
    Membership(Arc<Cursor>),
}

impl Incoming {
    pub(crate) fn lane(&self) -> Option<&Arc<dyn AnyLane>> {
        if let Self::Lane(lane) = self { Some(lane) } else { None }
    }

    pub(crate) fn cursor(&self) -> Option<&Arc<Cursor>> {
        if let Self::Membership(cursor) = self { Some(cursor) } else { None }
    }

    /// Returns the state at which the receiver looks for waiters when it has read a message.
    pub(super) fn state(&self) -> &LaneState {
        match self {
            Self::Lane(lane) => lane.state(),
            Self::Membership(cursor) => &cursor.backlog.common,
        }
    }

    pub(super) fn has_bell(&self) -> bool {
        self.state().has_bell()
    }

    /// Sets `ORDERED`, if this is the lane of a `Sender`. An outbox has an order of its own.
    pub(super) fn set_lane_ordered(&self) {
        if let Some(lane) = self.lane().filter(|lane| lane.target_log().is_none()) {
            lane.state().set_ordered(true);
        }
    }

    /// Returns how many entries it can have in the overflow queue, without its end.
    pub(super) fn runs_max(&self) -> usize {
        self.lane().map_or(1, |lane| lane.capacity())
    }

    /// Whether there is a message that the receiver has not read, or may be an end.
    pub(super) fn has_news(&self, is_pass_due: IsPassDue<'_>) -> bool {
        match self {
            Self::Lane(lane) => lane.state().has_news(),
            Self::Membership(cursor) => cursor.has_news(is_pass_due),
        }
    }

    /// Whether there is a message for this receiver that no pass has handed out.
    pub(super) fn has_unassigned(&self) -> bool {
        match self {
            Self::Lane(lane) => lane.state().assigned() < lane.state().published().0,
            Self::Membership(cursor) => cursor.has_unassigned(),
        }
    }

    /// How many messages were sent to this receiver, got a sequence number, and were received.
    pub(crate) fn counts(&self, is_pass_due: IsPassDue<'_>) -> LaneCounts {
        match self {
            Self::Lane(lane) => lane.state().counts(),
            Self::Membership(cursor) => cursor.counts(is_pass_due),
        }
    }

    /// Returns each lane of which the receiver can still read a message.
    pub(crate) fn views(&self) -> impl Iterator<Item = LaneView> {
        let of_group = self.cursor().into_iter().flat_map(|cursor| cursor.lanes());
        self.lane().map(|lane| LaneView::of(&**lane)).into_iter().chain(of_group)
    }

    pub(super) fn received(&self) -> u64 {
        self.cursor().map_or_else(|| self.state().counts().received, |cursor| cursor.received())
    }

    pub(super) fn stalls(&self) -> u64 {
        self.cursor().map_or_else(|| self.state().stalls.get(), |cursor| cursor.stalls())
    }
}
