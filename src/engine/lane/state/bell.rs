//! The bell of a lane: its bit in the doorbell of its receiver (`wait/doorbell.rs`).

use super::LaneState;
use crate::engine::lane::flags::{IS_NEW, NEEDS_RING};
use crate::engine::wait::Parker;
use crate::sync::{Arc, Ordering::Relaxed};

impl LaneState {
    /// Gives a new lane a bit in the doorbell of its receiver, if there is one for its key.
    pub(crate) fn connect_bell(&self, receiver: &Arc<Parker>, key: u32) {
        if receiver.doorbell.reserve(key) && self.sender.bell.set((receiver.clone(), key)).is_ok() {
            // Relaxed: no other thread knows the lane yet.
            self.sender.flags.fetch_or(NEEDS_RING, Relaxed);
        }
    }

    /// Asks the sender of a new lane to tell the sweeper of its first publication.
    pub(crate) fn set_new(&self) {
        // Relaxed: no other thread knows the lane yet.
        self.sender.flags.fetch_or(IS_NEW, Relaxed);
    }

    /// Notes that the sender has told the sweeper of its first publication.
    pub(crate) fn clear_new(&self) {
        // Relaxed: only the sender reads the flag.
        self.sender.flags.fetch_and(!IS_NEW, Relaxed);
    }

    /// Whether the lane has a bit in the doorbell of its receiver.
    #[inline]
    pub(crate) fn has_bell(&self) -> bool {
        self.sender.bell.get().is_some()
    }

    /// Sets the lane's bit in the doorbell, if it has one. Runs no user code.
    #[inline]
    pub(crate) fn ring(&self) {
        self.sender.bell.get().inspect(|(receiver, key)| receiver.doorbell.ring(*key));
    }

    /// Rings the doorbell of the merge of which the lane's receiver is an input, if there is one.
    #[inline]
    pub(crate) fn ring_merge(&self) {
        self.sender.bell.get().inspect(|(receiver, _)| receiver.doorbell.ring_relay());
    }

    /// Wakes the receiver if it is parked. The caller has [rung](Self::ring), which is a fence.
    #[inline(always)]
    pub(crate) fn wake_receiver(&self) {
        let Some((receiver, _)) = self.sender.bell.get() else { return };
        if receiver.has_waiter() {
            receiver.wake();
        }
    }
}
