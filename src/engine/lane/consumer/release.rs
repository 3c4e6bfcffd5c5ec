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
                self.owes_lanes |= super::member::notify(self.state(), cursor, self.head);
            } else {
                self.state().publish_head(self.head);
                self.state().wake_sender();
            }
        }
    }

    /// Whether the consumer has lanes or slots to [free](Self::release_slots), or [skipped](Self::take_missed)
    /// messages.
    #[inline(always)]
    pub(crate) fn is_unsettled(&self) -> bool {
        self.owes_slots | self.owes_lanes | (self.missed != 0)
    }

    /// Returns how many messages a single receiver was lent and has forgotten, and that are still in their slots.
    pub(crate) fn forgotten(&self) -> u64 {
        if self.owes_slots && self.cursor.is_none() { self.head - self.state().head() } else { 0 }
    }
}
