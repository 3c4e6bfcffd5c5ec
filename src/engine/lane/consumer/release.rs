//! How a consumer returns slots to its sender, and wakes a sender that waits for them (`lane/state/stall.rs`).

use super::Consumer;

impl<T> Consumer<T> {
    /// Frees the slots of the messages that were read.
    #[inline]
    pub(crate) fn release_slots(&mut self) {
        if self.owes_slots {
            self.owes_slots = false;
            if let Some(cursor) = &self.cursor {
                cursor.advance(self.head);
                self.wake_broadcaster();
            } else {
                self.state().publish_head(self.head);
                self.state().wake_sender();
            }
        }
    }

    /// Whether the consumer has slots to [free](Self::release_slots), or [skipped](Self::take_missed) messages.
    #[inline(always)]
    pub(crate) fn is_unsettled(&self) -> bool {
        self.owes_slots | (self.missed != 0)
    }

    /// Wakes a broadcaster that waits for one of the slots that the subscriber has freed since the last call.
    #[inline(always)]
    pub(super) fn wake_broadcaster(&mut self) {
        let freed_from = std::mem::replace(&mut self.freed, self.head);
        let full_at = || freed_from + self.lane.capacity as u64;
        self.state().wake_broadcaster(full_at);
    }

    /// Returns how many messages a single receiver was lent and has forgotten, and that are still in their slots.
    pub(crate) fn forgotten(&self) -> u64 {
        if self.owes_slots && self.cursor.is_none() { self.head - self.state().head() } else { 0 }
    }

    /// Notes that the lane has ended, and that all of it was read.
    pub(crate) fn finish(&self) {
        if let Some(cursor) = &self.cursor {
            cursor.finish_at(self.head);
            self.state().wake_sender();
        }
    }
}
