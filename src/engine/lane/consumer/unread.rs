//! The messages of a lane whose receiver has left. [`drain`](crate::engine::lane::drain) decides which these are.

use std::mem::needs_drop;
use std::ops::Range;

use crate::engine::lane::ring::Lane;
use crate::sync::{Arc, drop_catching, resume_panic};

/// The messages that a leaving receiver has taken, oldest first. Dropping this drops them, which runs user code.
pub(crate) struct Unread<T> {
    lane: Arc<Lane<T>>,
    positions: Range<u64>,
}

impl<T> Unread<T> {
    /// Takes the messages that a lane still holds. None if there are none.
    ///
    /// The caller calls this once for a lane, after `set_receiver_gone` and a heavy barrier. The lane's consumer, if
    /// there ever was one, is gone or will not be used again. The caller has to wake the sender afterwards.
    pub(crate) fn drain(lane: Arc<Lane<T>>) -> Option<Self> {
        let head = lane.state.head();
        let mut positions = head..head;
        loop {
            positions.end = positions.end.max(lane.state.drain_end());
            if lane.state.finish_drain(&positions) {
                return (!positions.is_empty()).then(|| Self { lane, positions });
            }
        }
    }

    /// Returns how many messages are left.
    pub(crate) fn len(&self) -> u64 {
        self.positions.end - self.positions.start
    }
}

impl<T> Iterator for Unread<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        let position = self.positions.next()?;
        // SAFETY: the slots from the receiver's head to a published tail hold messages (I1), and the drain has made
        // these its own. The sender takes back only later ones, and writes to none of these slots (`SLOTS_KEPT`). The
        // line above has counted the message as moved.
        Some(unsafe { self.lane.read(position) })
    }
}

impl<T> Drop for Unread<T> {
    fn drop(&mut self) {
        let mut panic = None;
        if needs_drop::<T>() {
            self.for_each(|value| drop_catching(value, &mut panic));
        }
        self.lane.state.free_kept_slots();
        resume_panic(panic);
    }
}
