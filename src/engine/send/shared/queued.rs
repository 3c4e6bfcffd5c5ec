//! The wait of a call that is in the [queue](super::queue).

use std::task::{Context, Poll};

use super::queue::{Place, SharedQueue};
use crate::engine::driver::{Backpressure, Condition, Numbering, Policy, TaskWait, Unfinished};
use crate::engine::lane::LaneState;
use crate::engine::send::lane_protocol::LOOKS_FOR_HALF;
use crate::engine::wait::{Deadline, Parker};
use crate::sync::Arc;

/// A queued call has its outcome. The thread that flushes the queue publishes it, and wakes the call.
struct QueuedSend<'a, T: Send + 'static> {
    queue: &'a Arc<SharedQueue<T>>,
    place: &'a Place,
}

impl<T: Send + 'static> SharedQueue<T> {
    /// Blocks the thread until a call has its outcome. Fails if the time is up, or the engine is closed.
    #[inline]
    pub(super) fn wait(
        self: &Arc<Self>,
        place: &Place,
        deadline: Option<Deadline>,
    ) -> Result<(), Unfinished> {
        self.shard().wait(&mut QueuedSend { queue: self, place }, deadline)
    }

    /// Whether a task that has left its waker in the queue needs no other step of a wait.
    pub(super) fn is_left_to_queue(
        self: &Arc<Self>,
        place: &Place,
        task_wait: &mut TaskWait,
    ) -> bool {
        self.shard().leaves_task_to_queue(&QueuedSend { queue: self, place }, task_wait)
    }

    /// Is ready when a call has its outcome. Fails if the engine is closed.
    #[inline(always)]
    pub(super) fn poll(
        self: &Arc<Self>,
        place: &Place,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
    ) -> Poll<Result<(), Unfinished>> {
        let mut queued = QueuedSend { queue: self, place };
        if !self.shard().leaves_task_to_queue(&queued, task_wait) {
            self.shard().poll(&mut queued, task_wait, cx)
        } else if !queued.look() && self.register(place, cx.waker().clone()) {
            Poll::Pending
        } else {
            Poll::Ready(Ok(()))
        }
    }
}

impl<T: Send + 'static> Condition for QueuedSend<'_, T> {
    fn policy(&self) -> Policy {
        // The queue waits for the free slots, and the call for its turn.
        let turn = Policy { is_locked: true, ..Policy::free_slots(true) };
        if self.place.needs_seq { Policy::OWN_SEQ } else { turn }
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
