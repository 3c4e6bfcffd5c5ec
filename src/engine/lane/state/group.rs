//! What only the lane of a group has. `lane/backlog/streams.rs` says when it streams.

use super::LaneState;

impl LaneState {
    /// Whether the lane leads to all members of a group.
    #[inline]
    pub(crate) fn is_of_group(&self) -> bool {
        self.group.get().is_some()
    }

    /// Counts a wait of the sender for a free slot.
    pub(crate) fn count_stall(&self) {
        self.stalls.add(1);
        self.group.get().inspect(|group| _ = group.stalls.add(1));
    }

    /// Returns the serial number of the lane's stream, or 0 if the members do not poll the lane.
    #[inline]
    pub(crate) fn stream(&self) -> u64 {
        // Acquire: pairs with `set_stream`. A member that stops polling finds that the pass is due, or finds its runs.
        self.stream.load(ord!("lane.stream.read", Acquire))
    }

    pub(in crate::engine::lane) fn set_stream(&self, serial: u64) {
        // Release: pairs with `stream`.
        self.stream.store(serial, ord!("lane.stream.publish", Release));
    }
}
