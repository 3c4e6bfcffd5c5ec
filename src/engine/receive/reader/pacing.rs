//! When a blocking receiver pauses, so that it does not slow a busy `SharedSender`.
//!
//! Each look at a lane takes the cache lines of its tail and its newest slots from the sender's core. A `Sender` need
//! not wait for these lines. A `SharedSender` has to, because it releases its lock after each message. It then sends
//! more slowly, the runs become shorter, and the receiver looks even more often.
//!
//! So the receiver pauses after a short burst from such a lane, unless the next burst has gathered. It never pauses
//! while messages come one by one, as they do with a few open requests.

use super::{CurrentLane, ONE_BY_ONE_MAX, RunReader};
use crate::sync::{Mechanism, PACING_SLOTS_MAX, SHARED_LANE_PAUSES, count_burst_pause, pause};

impl<T: Send + 'static> RunReader<T> {
    /// Whether a pause should follow the burst of `len` messages that has just begun. The pause must neither let the
    /// lane become full, nor delay another lane that the receiver knows.
    #[inline]
    pub(super) fn needs_pause_after(&self, len: u64) -> bool {
        let Some(current) = &self.current else { return false };
        len < (current.lane.capacity() / 4).min(PACING_SLOTS_MAX)
            && current.lane.state().waits().takes_lock()
            && self.has_one_lane()
            && !self.shard.spins()
            && Mechanism::Pacing.is_on()
    }

    /// Pauses once after a short burst from a shared lane. Only for a call that may block its thread.
    #[inline(always)]
    pub(in crate::engine::receive) fn pause_if_due(&mut self) {
        if self.is_pause_due && !self.has_more() {
            self.let_burst_gather();
        }
    }

    #[cold]
    #[inline(never)]
    fn let_burst_gather(&mut self) {
        self.is_pause_due = false;
        let Some(CurrentLane { lane, .. }) = &self.current else { return };
        // Without this look, a thread that sends bursts to itself would pause after each of them.
        // A lane that has ended needs no pause either. Its word is higher than each position.
        let has_gathered = lane.state().tail_word() > lane.granted() + ONE_BY_ONE_MAX;
        if !has_gathered && !self.has_pending() && !self.has_other_rung() {
            count_burst_pause();
            (0..SHARED_LANE_PAUSES).for_each(|_| pause());
        }
    }
}
