//! The call of a shared sender whose value is in the [queue](super::shared_queue), and its wait for the outcome.

use crate::engine::clock::Seq;
use crate::engine::driver::{Backpressure, Condition, WaitFor};
use crate::engine::error::SendError;
use crate::engine::lane::LaneState;
use crate::engine::wait::{Parker, QueuedCall};
use crate::sync::Arc;

/// What has become of a value. A value that was sent has its sequence number here if the call asked for it.
pub(super) type Outcome<T> = Result<Option<Seq>, SendError<T>>;

/// A call that waits to learn what has become of its value.
pub(super) type SendCall<T> = QueuedCall<Outcome<T>>;

/// A queued call has its outcome. The thread that flushes the queue publishes it, and wakes the call.
pub(super) struct QueuedSend<T> {
    pub(super) call: Arc<SendCall<T>>,
    pub(super) needs_seq: bool,
    /// The lane, if it had no free slot for the value.
    pub(super) full_lane: Option<Arc<LaneState>>,
}

impl<T> Condition for QueuedSend<T> {
    fn kind(&self) -> WaitFor {
        if self.needs_seq { WaitFor::OwnSeq } else { WaitFor::EAGER }
    }

    fn look(&mut self) -> bool {
        self.call.has_outcome()
    }

    fn parker(&self) -> Option<&Arc<Parker>> {
        Some(&self.call.parker)
    }

    fn backpressure(&self) -> Option<&dyn Backpressure> {
        self.full_lane.is_some().then_some(self)
    }
}

impl<T> Backpressure for QueuedSend<T> {
    fn for_each_full(&self, visit: &mut dyn FnMut(&LaneState)) {
        self.full_lane.iter().for_each(|lane| visit(lane));
    }
}
