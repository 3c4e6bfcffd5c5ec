//! What only the consumer of a group's member does. It knows no lane: each run has the address of its slots.

use super::Consumer;
use crate::engine::lane::backlog::{Cursor, Released};
use crate::engine::lane::inbox::Run;
use crate::engine::lane::ring::Slot;
use crate::engine::lane::state::LaneState;
use crate::sync::Arc;

/// Tells the closes and the lanes that wait for a member of its new head. `common` is the state of its group. True if
/// that has freed lanes.
#[inline(always)]
#[must_use]
pub(super) fn notify(common: &LaneState, cursor: &Cursor, head: u64) -> bool {
    // This passes the member's barrier.
    common.wake_sender();
    cursor.is_call_due(head) && cursor.call_back(head)
}

impl<T> Consumer<T> {
    /// The size of a slot, in bytes.
    pub(crate) const SLOT_LEN: u64 = size_of::<Slot<T>>() as u64;

    /// Returns the cursor, if this is a member.
    #[inline(always)]
    pub(crate) fn cursor(&self) -> Option<&Arc<Cursor>> {
        self.cursor.as_ref()
    }

    /// Allows a member to read its next run (I2). The last one is consumed.
    #[inline(always)]
    pub(crate) fn grant_broadcasts(&mut self, run: Run) {
        debug_assert!(!self.has_more(), "each run has its own slots");
        self.cursor.as_ref().inspect(|cursor| cursor.note_thread());
        self.lane.point_at(self.head, run.detail);
        self.granted = self.head + u64::from(run.len);
    }

    /// Returns the address of the slot at which the member has stopped.
    pub(crate) fn next_address(&self) -> u64 {
        self.lane.address(self.head).addr() as u64
    }

    /// Skips the granted messages that are left, since the member was removed or has lost the next one. The head stays,
    /// because it says how many messages were read.
    #[cold]
    pub(super) fn skip_granted(&mut self) {
        self.missed += self.granted - self.head;
        (self.granted, self.owes_slots) = (self.head, false);
        if let Some(cursor) = &self.cursor {
            cursor.advance(self.head);
            // The cursor has said READING, and a lane may wait for that to end.
            self.owes_lanes |= notify(self.lane.state(), cursor, self.head + 1);
        }
    }

    /// Returns how many messages were skipped since the last call.
    pub(crate) fn take_missed(&mut self) -> u64 {
        std::mem::take(&mut self.missed)
    }

    /// Takes the ended lanes of which the member was the last reader. It drops them between two runs, where a
    /// destructor that panics costs it no message.
    pub(crate) fn take_freed_lanes(&mut self) -> Option<Released> {
        let cursor = self.cursor.as_ref().filter(|_| std::mem::take(&mut self.owes_lanes))?;
        Some(cursor.backlog.take_garbage())
    }

    /// Whether this is a skipping member.
    pub(super) fn skips(&self) -> bool {
        self.cursor.as_ref().is_some_and(|cursor| cursor.skips())
    }

    /// Returns the cursor of a skipping member, unless that was removed.
    #[inline]
    pub(crate) fn skipping_cursor(&self) -> Option<&Cursor> {
        self.cursor.as_deref().filter(|cursor| cursor.skips() && !cursor.is_removed())
    }

    /// Returns how many of its next `len` messages a skipping member has lost. They are of one run.
    #[inline(always)]
    pub(crate) fn lost_ahead(&self, len: u32) -> u32 {
        let cursor = self.skipping_cursor().filter(|_| len > 0);
        cursor.map_or(0, |cursor| cursor.lost_from(self.head).min(len.into()) as u32)
    }

    /// Has a member pass over its next messages, which were not granted.
    pub(crate) fn pass_over(&mut self, count: u64) {
        self.cursor.as_ref().expect("only a member skips").add_skipped(count);
        (self.head, self.granted) = (self.head + count, self.head + count);
        self.owes_slots = true;
        self.release_slots();
    }

    /// Returns the hash of the key of the message that is lent. None if its lane has had no key.
    pub(super) fn last_key(&self) -> Option<Option<u64>> {
        match &self.cursor {
            Some(cursor) => cursor.key_at(self.head - 1),
            None => Some(self.state().keys.get()?.get(self.head - 1)),
        }
    }
}
