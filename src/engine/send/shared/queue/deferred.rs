//! The send of a task that has to yield, although the lane has a free slot.
//!
//! A future that says `Pending` can lose a `select!`, so it must not have sent its value. But its first poll counts as
//! the call, and no later call may pass it or wait for it. So the value is *deferred*: it reserves its slot, and stays
//! outside the lane until the future is polled again. A later call, or the end of the lane, sends it first.
//!
//! While a value is deferred, no call waits. A flush leaves the value alone.

use super::{Locked, Place, SharedQueue, Submitted};
use crate::engine::driver::Caller;
use crate::engine::error::SendError;
use crate::engine::send::shared::request::Effects;
use crate::sync::Arc;

impl<T: Send + 'static> SharedQueue<T> {
    /// Defers a value, or refuses it. Returns the value if its call has to wait.
    pub(in crate::engine::send::shared) fn defer(
        self: &Arc<Self>,
        value: T,
        needs_seq: bool,
    ) -> Result<Submitted<T>, T> {
        let mut state = self.look_for_slots(self.lock(), 1);
        if !state.admits(1) && state.is_idle() && state.needs_pass() {
            // The slots of a broadcaster may lack nothing but their numbers.
            drop(state);
            self.shard().pass_for(Caller::Task, || true);
            state = self.look_for_slots(self.lock(), 1);
        }

        if state.detect_close() {
            Ok(Submitted::Refused(state.send_error(value)))
        } else if state.admits(1) {
            let number = state.defer(value, needs_seq);
            Ok(Submitted::Queued(Place { number, needs_seq, is_lane_full: false }))
        } else {
            Err(value)
        }
    }

    /// Sends the deferred value of this call. None if the queue has the call's outcome, or will have it.
    pub(in crate::engine::send::shared) fn resume(
        self: &Arc<Self>,
        place: &Place,
    ) -> Option<Result<(), SendError<T>>> {
        let mut state = self.lock();
        if place.needs_seq && state.served() < place.number {
            state = self.send_deferred(state);
        }
        let value = state.take_deferred(place.number)?;
        Some(match state.publish(value) {
            Ok(flags) => self.finish_send(state, flags),
            // Only a closed lane has lost its free slots.
            Err(value) => Err(state.send_error(value)),
        })
    }

    /// Sends the deferred value of an earlier call. The lock is released meanwhile.
    #[cold]
    pub(in crate::engine::send::shared) fn send_deferred<'a>(
        self: &'a Arc<Self>,
        mut state: Locked<'a, T>,
    ) -> Locked<'a, T> {
        while state.enqueue_deferred() {
            let mut effects = Effects::new();
            state.move_to_lane(&mut effects);
            let awaits_seq = state.awaits_any_seq();
            self.run_effects(state, effects);
            if awaits_seq {
                self.flush(None);
            }
            state = self.lock();
        }
        state
    }
}
