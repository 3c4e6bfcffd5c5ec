//! What a receiver asks of its senders before it parks: to ring its doorbell, or, without a bell, to request a pass
//! after their next message.

use super::{CurrentLane, RunReader};
use crate::engine::lane::SenderFences;

impl<T: Send + 'static> RunReader<T> {
    /// Sets the wake-up flag of each lane that may lack it, and asks for fences where that is worthwhile. True if a
    /// heavy barrier has to follow, and not just a fence.
    pub(in crate::engine::receive) fn request_wakeups(&mut self) -> bool {
        if self.watch.streams() > 0 {
            self.watch.end_streams(&self.shard, false);
        }
        self.set_flags()
    }

    /// The part of [`request_wakeups`](Self::request_wakeups) for the lanes to this receiver alone.
    pub(super) fn set_flags(&mut self) -> bool {
        self.renew_fences();
        self.vain_reads = 0;
        let mut is_heavy = false;
        while let Some(key) = self.polled.pop() {
            let Some(lane) = self
                .known_lane_mut(key)
                .filter(|it| it.fences.is_polled() && it.cursor().is_none())
            else {
                continue;
            };
            if lane.fences.has_bell {
                lane.with_fences(SenderFences::request_rings);
                // For a message that comes before the sender sees the flag.
                lane.state().ring();
                is_heavy = true;
            } else {
                is_heavy |= lane.with_fences(SenderFences::request_if_frequent);
                lane.state().set_needs_pass();
            }
        }
        self.inbox.count_park();
        is_heavy
    }

    /// Whether the receiver has parked before.
    pub(in crate::engine::receive) fn has_parked(&self) -> bool {
        self.inbox.park_count() > 0
    }

    /// Prepares to park without the runner, when the current run is consumed. False unless each lane has its wake-up
    /// flag.
    #[inline(always)]
    pub(in crate::engine::receive) fn rely_on_flags(&mut self) -> bool {
        // A message that was lent and forgotten.
        self.release_slots();
        self.renew_fences();
        self.are_all_flags_set() & self.has_parked()
    }

    /// Whether the sender of each lane rings, or requests a pass, after its next message.
    #[inline]
    pub(in crate::engine::receive) fn are_all_flags_set(&self) -> bool {
        self.polled.keys().is_empty() & (self.watch.streams() == 0)
    }

    /// Has the current lane's sender go on with its fences or its rings, as after a park.
    #[inline]
    pub(in crate::engine::receive) fn renew_fences(&mut self) {
        self.was_parked = true;
        if let Some(CurrentLane { lane, .. }) = &mut self.current {
            lane.with_fences(SenderFences::renew);
        }
    }
}
