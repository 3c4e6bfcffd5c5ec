//! `IncomingLane`: an entry of a receiver's table of lanes.

use crate::engine::lane::{AnyLane, LaneCounts, SubscriberCursor};
use crate::sync::Arc;

/// A lane to a receiver, with the receiver's cursor if the lane has several readers.
#[derive(Clone)]
pub(crate) struct IncomingLane {
    pub(crate) lane: Arc<dyn AnyLane>,
    pub(crate) cursor: Option<Arc<SubscriberCursor>>,
}

impl IncomingLane {
    pub(super) fn has_bell(&self) -> bool {
        self.lane.state().has_bell()
    }

    /// Whether the lane has ended, or has a message that the receiver has not read.
    pub(super) fn has_news(&self) -> bool {
        self.lane.state().has_news(self.cursor.as_deref())
    }

    /// Whether the lane has a message for this receiver that no pass has handed out.
    pub(super) fn has_unassigned(&self) -> bool {
        let (state, end) =
            (self.lane.state(), self.cursor.as_ref().map_or(u64::MAX, |it| it.end()));
        state.assigned() < state.published().0.min(end)
    }

    /// Whether the lane has messages, and the dispatcher has yet to add this receiver to its readers.
    pub(super) fn is_joining(&self) -> bool {
        let is_joining = self.cursor.as_ref().is_some_and(|cursor| cursor.is_joining());
        is_joining && self.lane.state().published().0 > 0
    }

    /// How many messages were sent on the lane to this receiver, got a sequence number, and were received.
    pub(crate) fn counts(&self) -> LaneCounts {
        let counts = self.lane.state().counts();
        self.cursor.as_ref().map_or(counts, |cursor| cursor.counts(counts))
    }
}
