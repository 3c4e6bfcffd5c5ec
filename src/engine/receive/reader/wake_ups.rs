//! What a receiver asks of its senders before it parks: to ring its doorbell, or, without a bell, to request a pass
//! after their next message.

use super::{CurrentLane, RunReader};
use crate::engine::driver::Caller;
use crate::engine::lane::{Consumer, SenderFences};
use crate::sync::{Mechanism, PARKS_BEFORE_FENCES};

impl<T: Send + 'static> RunReader<T> {
    /// Sets the wake-up flag of each lane that may lack it. A barrier has to follow.
    pub(in crate::engine::receive) fn request_wakeups(&mut self) {
        self.renew_fences();
        self.request_rings();
        while let Some(key) = self.lanes_to_rearm.pop() {
            self.lane_mut(key).filter(|lane| !lane.fences.has_bell).inspect(|lane| {
                lane.state().set_needs_pass();
            });
        }
        self.inbox.count_park();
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

    /// Asks the senders without a bell, and those who check whether the receiver is parked, to pass fences. Then the
    /// receiver needs no heavy barrier for each message. To be called before the wake-ups are requested. True if a
    /// heavy barrier has to follow for a lane.
    pub(in crate::engine::receive) fn request_fences(&mut self, caller: Caller) -> bool {
        let request = match caller {
            Caller::Thread => SenderFences::request_if_frequent,
            Caller::Task => SenderFences::request,
        };
        let mut is_new = !self.streaming.keys().is_empty();
        for at in 0..self.lanes_to_rearm.keys().len() {
            let lane = self.lane_mut(self.lanes_to_rearm.keys()[at]);
            is_new |= lane.is_some_and(|lane| !lane.fences.has_bell && lane.with_fences(request));
        }
        self.parker.request_fences(is_new);
        is_new
    }

    /// Whether the receiver has parked before, so that its thread may ask for fences.
    pub(in crate::engine::receive) fn has_parked(&self) -> bool {
        self.inbox.park_count() >= PARKS_BEFORE_FENCES && Mechanism::ThreadFences.is_on()
    }

    /// [Requests wake-ups](Self::request_wakeups) if a lane may lack its flag.
    pub(in crate::engine::receive) fn request_due_wakeups(&mut self) {
        if !self.are_all_flags_set() {
            self.request_wakeups();
        }
    }

    /// Prepares to park without a pass, when the current run is consumed. False unless each lane has its wake-up flag.
    #[inline]
    pub(in crate::engine::receive) fn rely_on_flags(&mut self) -> bool {
        // A message that was lent and forgotten.
        self.release_slots();
        self.renew_fences();
        self.are_all_flags_set()
    }

    #[inline]
    fn are_all_flags_set(&self) -> bool {
        self.lanes_to_rearm.keys().is_empty() & self.streaming.keys().is_empty()
    }

    #[inline]
    fn renew_fences(&mut self) {
        if let Some(CurrentLane { lane, .. }) = &mut self.current {
            lane.with_fences(SenderFences::renew);
        }
    }

    fn lane_mut(&mut self, key: u32) -> Option<&mut Consumer<T>> {
        match &mut self.current {
            Some(current) if current.key == key => Some(&mut current.lane),
            _ => self.other_lanes[key as usize].as_mut(),
        }
    }
}
