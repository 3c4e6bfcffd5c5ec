//! What a thread has to do after it has unlocked the backlog.

use smallvec::SmallVec;

use super::State;
use crate::engine::lane::ring::AnyLane;
use crate::engine::wait::Parker;
use crate::sync::{Arc, drop_catching, resume_panic};

/// The writers to wake, and the lanes to drop. Dropping this does both, which runs user code.
#[derive(Default)]
#[must_use = "it has to be dropped outside all locks"]
pub(crate) struct Released {
    pub(super) writers: SmallVec<[Arc<Parker>; 2]>,
    pub(super) lanes: Vec<Arc<dyn AnyLane>>,
}

impl Released {
    pub(super) fn of(state: &mut State) -> Self {
        Self { writers: SmallVec::new(), lanes: std::mem::take(&mut state.garbage) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.writers.is_empty() && self.lanes.is_empty()
    }

    /// Wakes the writers ahead of the rest.
    pub(crate) fn wake(&mut self) {
        self.writers.drain(..).for_each(|parker| parker.wake());
    }

    /// Drops this, and resumes the first panic of a message's destructor.
    pub(crate) fn drop_or_panic(mut self) {
        self.wake();
        let mut panic = None;
        self.lanes.drain(..).for_each(|lane| drop_catching(lane, &mut panic));
        resume_panic(panic);
    }
}

impl Drop for Released {
    fn drop(&mut self) {
        if self.is_empty() {
            return;
        }
        self.wake();
        // The caller has not asked for these messages, so a panic of their destructors is not its own.
        self.lanes.drain(..).for_each(|lane| drop_catching(lane, &mut None));
    }
}
