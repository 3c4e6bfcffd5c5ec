//! The wait of a shared sender's call whose value is in the [queue](super::shared_queue).

use super::lane_protocol::LOOKS_FOR_HALF;
use super::shared_queue::{Place, SharedQueue};
use crate::engine::driver::{Backpressure, Condition, Numbering, WaitFor};
use crate::engine::lane::LaneState;
use crate::engine::wait::Parker;
use crate::sync::Arc;

/// A queued call has its outcome. The thread that flushes the queue publishes it, and wakes the call.
pub(super) struct QueuedSend<'a, T: Send + 'static> {
    pub(super) queue: &'a Arc<SharedQueue<T>>,
    pub(super) place: &'a Place,
}

impl<T: Send + 'static> Condition for QueuedSend<'_, T> {
    fn kind(&self) -> WaitFor {
        if self.place.needs_seq { WaitFor::OwnSeq } else { WaitFor::Turn }
    }

    fn look(&mut self) -> bool {
        self.queue.has_outcome(self.place)
    }

    /// At first, half of the lane must be free, too. Otherwise the caller's next value would be queued again.
    fn look_while_spinning(&mut self, nth: u32) -> bool {
        let SharedQueue { lane, capacity, .. } = &**self.queue;
        let lingers = nth <= LOOKS_FOR_HALF && self.place.is_lane_full;
        self.look() && !(lingers && lane.depth() > capacity.div_ceil(2))
    }

    fn numbering(&self) -> Numbering<'_> {
        Numbering::of_writer(&self.queue.lane)
    }

    fn announce(&mut self, parker: &Arc<Parker>) -> bool {
        self.queue.register(self.place, parker.waker());
        false
    }

    fn backpressure(&self) -> Option<&dyn Backpressure> {
        self.place.is_lane_full.then_some(self)
    }
}

impl<T: Send + 'static> Backpressure for QueuedSend<'_, T> {
    fn for_each_full(&self, visit: &mut dyn FnMut(&LaneState)) {
        visit(&self.queue.lane);
    }
}
