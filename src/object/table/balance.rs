//! `Balance`: repeats the elections of the objects that could move, after a load has changed.
//!
//! A round begins a second after the change, so that objects which come and go cause few moves. It works in slices,
//! between which the table's lock is free.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::object::lease::Key;
use crate::object::time::Instant;

const ROUND_PAUSE: Duration = Duration::from_secs(1);
const SLICE_PAUSE: Duration = Duration::from_millis(10);
const SLICE_OBJECTS: usize = 1000;

#[derive(Default)]
pub(super) struct Balance {
    /// The objects that had an exposer and a further expose contract at their last election.
    contested: BTreeSet<Key>,
    /// When the next slice is due.
    due: Option<Instant>,
    /// Where the next slice begins. 0 between two rounds.
    cursor: Key,
    /// A load has changed since the last round began.
    has_changed: bool,
}

impl Balance {
    pub(super) fn set_contested(&mut self, object: Key, is_contested: bool) {
        _ = if is_contested {
            self.contested.insert(object)
        } else {
            self.contested.remove(&object)
        };
    }

    pub(super) fn note_change(&mut self, now: Instant) {
        if !self.contested.is_empty() {
            self.has_changed = true;
            self.due.get_or_insert(now + ROUND_PAUSE);
        }
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Returns the objects that are due for an election.
    pub(super) fn take_due(&mut self, now: Instant) -> Vec<Key> {
        if self.due.is_none_or(|due| due > now) {
            return Vec::new();
        }
        self.has_changed &= self.cursor > 0;

        let mut rest = self.contested.range(self.cursor..).copied();
        let slice = rest.by_ref().take(SLICE_OBJECTS).collect();
        (self.cursor, self.due) = match rest.next() {
            Some(next) => (next, Some(now + SLICE_PAUSE)),
            None => (0, self.has_changed.then(|| now + ROUND_PAUSE)),
        };
        slice
    }
}
