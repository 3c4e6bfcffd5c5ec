//! A receiver's list of its lanes without a bell, by which it finds out without a lock whether one has news.
//!
//! These are the lanes of broadcasters and outboxes, and all lanes if the drive is not the default one. A lane has
//! *news* if it has a message that the receiver has not read, or has ended. The watch reads the tails themselves. So it
//! finds each message that was sent before, whatever passes and sweeps are doing meanwhile. It writes nothing that
//! another thread reads.
//!
//! A look costs a load for each lane. With more than [`WATCHED_MAX`] lanes, the receiver leaves the looks to passes,
//! which skip idle lanes.

use super::Endpoint;
use crate::engine::lane::{LaneState, SubscriberCursor, TargetLog};
use crate::sync::Arc;

/// To read more tails than these costs about as much as a pass.
const WATCHED_MAX: usize = 64;

/// See the module's documentation.
#[derive(Default)]
pub(in crate::engine::receive) struct Watch {
    /// The generation of the table when it was copied.
    generation: u64,
    lanes: Vec<WatchedLane>,
    /// The table has too many lanes, or a pass can find something that no lane shows.
    needs_pass: bool,
    /// There are lanes to watch, or `needs_pass` holds. An empty `try_recv` reads only this.
    has_work: bool,
    /// The next search for news begins behind this lane, so that a busy one hides no other.
    last: usize,
}

struct WatchedLane {
    state: Arc<LaneState>,
    /// The lane had no news when this was its [`tail_word`](LaneState::tail_word).
    quiet_at: u64,
    cursor: Option<Arc<SubscriberCursor>>,
    /// If the lane is one of an outbox.
    target_log: Option<Arc<TargetLog>>,
}

impl Watch {
    /// Allocates the memory for so many lanes.
    pub(in crate::engine::receive) fn reserve(&mut self, lanes: usize) {
        self.lanes.reserve(lanes);
    }

    /// Copies the table if it has changed.
    #[inline(always)]
    pub(in crate::engine::receive) fn update(&mut self, endpoint: &Endpoint) {
        if self.generation != endpoint.generation() {
            self.copy(endpoint);
        }
    }

    /// Returns the index of a lane that has news. It holds until the next call.
    #[inline(always)]
    pub(in crate::engine::receive) fn find_news(&mut self, endpoint: &Endpoint) -> Option<usize> {
        self.update(endpoint);
        if let [only] = &mut self.lanes[..] {
            return only.has_news().then_some(0);
        }
        for _ in 0..self.lanes.len() {
            self.last = if self.last + 1 < self.lanes.len() { self.last + 1 } else { 0 };
            if self.lanes[self.last].has_news() {
                return Some(self.last);
            }
        }
        None
    }

    /// Returns the source of a lane: the lane itself, or the log of its outbox.
    #[inline(always)]
    pub(in crate::engine::receive) fn source(&self, index: usize) -> &LaneState {
        let WatchedLane { state, target_log, .. } = &self.lanes[index];
        target_log.as_ref().map_or(state, |log| log.state())
    }

    /// Whether only a pass can tell if a lane has news, as of the last look.
    #[inline]
    pub(in crate::engine::receive) fn needs_pass(&self) -> bool {
        self.needs_pass
    }

    /// Whether the watch has no lanes, and nothing else [needs a pass](Self::needs_pass).
    #[inline]
    pub(in crate::engine::receive) fn is_empty(&self, endpoint: &Endpoint) -> bool {
        self.generation == endpoint.generation() && !self.has_work
    }

    #[cold]
    fn copy(&mut self, endpoint: &Endpoint) {
        // Outside the lock: a lane may be the last owner of a waker.
        self.lanes.clear();
        let Some(table) = endpoint.table.try_lock() else {
            // The next look tries again.
            (self.needs_pass, self.has_work) = (true, true);
            return;
        };
        self.generation = endpoint.generation();
        let has_any = table.lanes_without_bell > 0;
        self.needs_pass =
            endpoint.has_other_news(&table) || has_any && table.lanes.len() > WATCHED_MAX;
        if has_any && !self.needs_pass {
            let without_bell = table.lanes.iter().filter(|(_, incoming)| !incoming.has_bell());
            self.lanes.extend(without_bell.map(|(_, incoming)| WatchedLane {
                state: incoming.lane.state().clone(),
                quiet_at: 0,
                cursor: incoming.cursor.clone(),
                target_log: incoming.lane.target_log().cloned(),
            }));
        }
        self.last = self.lanes.len();
        self.has_work = self.needs_pass || !self.lanes.is_empty();
    }
}

impl WatchedLane {
    #[inline(always)]
    fn has_news(&mut self) -> bool {
        let tail = self.state.tail_word();
        if tail == self.quiet_at {
            return false;
        }
        // Most often the message has no number yet.
        let has_news =
            tail > self.state.assigned_relaxed() || self.state.has_news(self.cursor.as_deref());
        if !has_news {
            self.quiet_at = tail;
        }
        has_news
    }
}
