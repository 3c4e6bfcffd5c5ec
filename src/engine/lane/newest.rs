//! `Newest`: chooses the newest messages among runs that come in any order. The others *expire*.
//!
//! That bounds what a skipping member keeps while lanes end, and while it leaves groups. The member reads in order. So
//! the messages that it has read expire first, which costs it nothing.

use std::collections::BTreeMap;
use std::ops::Range;

/// Chooses the newest messages among runs that come in any order.
///
/// `Owner` names the lane or the membership of a run.
pub(super) struct Newest<Owner> {
    /// The indexes of each run, by its age: a lower one is older.
    runs: BTreeMap<u64, (Range<u64>, Owner)>,
    /// How many messages these have.
    len: u64,
}

impl<Owner> Default for Newest<Owner> {
    fn default() -> Self {
        Self { runs: BTreeMap::new(), len: 0 }
    }
}

impl<Owner> Newest<Owner> {
    /// Adds a run. No other run has messages between its first and its last.
    pub(super) fn add(&mut self, age: u64, indexes: Range<u64>, owner: Owner) {
        self.len += indexes.end - indexes.start;
        self.runs.insert(age, (indexes, owner));
    }

    /// Forgets the runs of owners that have lost their messages in another way, so that these displace no others.
    pub(super) fn forget(&mut self, is_lost: impl Fn(&Owner) -> bool) {
        for (_, (indexes, _)) in self.runs.extract_if(.., |_, (_, owner)| is_lost(owner)) {
            self.len -= indexes.end - indexes.start;
        }
    }

    /// Keeps so many messages. Tells `expire` below which index an owner has lost the others.
    pub(super) fn keep(&mut self, messages: u64, mut expire: impl FnMut(&Owner, u64)) {
        while self.len > messages
            && let Some(mut oldest) = self.runs.first_entry()
        {
            let (indexes, owner) = oldest.get_mut();
            let count = (indexes.end - indexes.start).min(self.len - messages);
            self.len -= count;
            indexes.start += count;
            expire(owner, indexes.start);
            if indexes.is_empty() {
                oldest.remove();
            }
        }
    }
}
