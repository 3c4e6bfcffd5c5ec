//! What a receiver asks of its senders before it parks: to ring its doorbell, or, without a bell, to request a pass
//! after their next message.

use super::{CurrentLane, RunReader};
use crate::engine::lane::{Consumer, SenderFences};

impl<T: Send + 'static> RunReader<T> {
    /// Sets the wake-up flag of each lane that may lack it, and asks for fences where that is worthwhile. True if a
    /// heavy barrier has to follow, and not just a fence.
    pub(in crate::engine::receive) fn request_wakeups(&mut self) -> bool {
        self.renew_fences();
        let mut is_heavy = !self.streaming.keys().is_empty();
        self.request_rings();
        while let Some(key) = self.lanes_to_rearm.pop() {
            if let Some(lane) = self.lane_mut(key).filter(|lane| !lane.fences.has_bell) {
                is_heavy |= lane.with_fences(SenderFences::request_if_frequent);
                lane.state().set_needs_pass();
            }
        }
        self.inbox.count_park();
        is_heavy
    }

    /// Has the senders of all streaming lanes ring. A heavy barrier has to follow if there were any.
    pub(super) fn request_rings(&mut self) {
        self.vain_reads = 0;
        while let Some(key) = self.streaming.pop() {
            if let Some(lane) = self.lane_mut(key).filter(|lane| lane.fences.has_bell) {
                lane.with_fences(SenderFences::request_rings);
                // For a message that comes before the sender sees the flag.
                lane.state().ring();
            }
        }
    }

    /// Whether the receiver has parked before.
    pub(in crate::engine::receive) fn has_parked(&self) -> bool {
        self.inbox.park_count() > 0
    }

    /// [Requests wake-ups](Self::request_wakeups) if a lane may lack its flag.
    pub(in crate::engine::receive) fn request_due_wakeups(&mut self) -> bool {
        if self.are_all_flags_set() {
            self.renew_fences();
            return false;
        }
        self.request_wakeups()
    }

    /// Prepares to park without a pass, when the current run is consumed. False unless each lane has its wake-up flag.
    #[inline]
    pub(in crate::engine::receive) fn rely_on_flags(&mut self) -> bool {
        // A message that was lent and forgotten.
        self.release_slots();
        self.renew_fences();
        self.are_all_flags_set() & self.has_parked()
    }

    /// Whether the sender of each lane rings, or requests a pass, after its next message.
    #[inline]
    pub(in crate::engine::receive) fn are_all_flags_set(&self) -> bool {
        self.lanes_to_rearm.keys().is_empty() & self.streaming.keys().is_empty()
    }

    #[inline]
    fn renew_fences(&mut self) {
        self.was_parked = true;
        if let Some(CurrentLane { lane, .. }) = &mut self.current {
            lane.with_fences(SenderFences::renew);
        }
    }

    fn lane_mut(&mut self, key: u32) -> Option<&mut Consumer<T>> {
        match &mut self.current {
            Some(current) if current.key == key => Some(&mut current.lane),
            _ => self.other_lanes.get_mut(key as usize)?.as_mut(),
        }
    }
}
