//! The dispatcher's part of the fast path: a receiver assigns the sequence numbers of its own lane, without a pass.
//!
//! The receiver has read everything in its inbox, and holds the lock of its shard. The messages get the next sequence
//! numbers, as in a pass. The run goes to the receiver directly, without an entry in its inbox. So a round trip shares
//! little memory: the lane with the message, and the clock. All promises hold.
//!
//! The fast path does not touch the dispatcher's table of sources, which would cost two more cache lines. The next pass
//! reads from the lane how far the fast path has come. The only receiver of a shard does not look into its inbox
//! again either, until a pass has run. With thousands of channels, each of these lines is a cache miss.
//!
//! Everything else is left to a pass: other lanes, marks, reservations, changes of the topology, ends, sources that
//! wait for a free entry, and busy lanes with the flag `NEEDS_PASS`. A receiver with lanes that do not ring runs a full
//! pass now and then (`receive/fast_path.rs`), so none of these waits for long.

use super::Dispatcher;
use super::source::Phase;
use crate::engine::lane::{Inbox, LaneState};

impl Dispatcher {
    /// Assigns sequence numbers to the messages of a lane, for its receiver. `has_run` says whether a run is in the
    /// inbox. Returns how many numbers, and the first. None if the receiver has to read its inbox, or needs a pass.
    #[inline(always)]
    pub(crate) fn assign_own_lane(
        &mut self,
        lane: &LaneState,
        inbox: &Inbox,
        has_run: impl FnOnce() -> bool,
    ) -> Option<(u64, u64)> {
        let mut is_alone = true;
        if !self.is_undisturbed {
            std::hint::cold_path();
            let has_full = self.destinations.has_full();
            if has_run() || has_full && self.is_blocked(lane) {
                return None;
            }
            is_alone = self.destinations.len() == 1;
            self.is_undisturbed = is_alone && !has_full;
        }

        let ((tail, ended), assigned) = (lane.published(), lane.assigned_relaxed());
        // The marks after the tail: a mark that was submitted before one of these messages has a lower number.
        if ended
            || tail <= assigned
            || lane.refuses_fast_path(tail - assigned)
            || self.board.marks.has_pending()
            || self.board.reservations.is_open()
        {
            return None;
        }
        let len = tail - assigned;
        self.board.fast_path_runs.increment_alone();
        let first_seq = self.sequencer.assign_at_once(len, is_alone, |last| {
            lane.set_assigned(tail, last);
            inbox.set_last_seq(last);
        });
        Some((len, first_seq))
    }

    #[cold]
    fn is_blocked(&self, lane: &LaneState) -> bool {
        let source = lane.id().and_then(|id| self.sources.get(id as usize));
        source.is_none_or(|source| source.phase != Phase::Active)
    }
}
