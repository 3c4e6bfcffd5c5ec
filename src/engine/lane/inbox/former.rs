//! The memberships that a skipping member has left, and what it keeps of them. `mod.rs` has the
//! rules.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use super::run::Lost;
use crate::engine::lane::newest::Newest;

/// A skipping membership that has ended.
pub(in crate::engine::lane) struct FormerMember {
    /// The capacity of the group's lanes.
    pub(in crate::engine::lane) capacity: u64,
    /// The first number and the indexes of each run that the member can still read.
    pub(in crate::engine::lane) kept: Vec<(u64, Range<u64>)>,
    /// All its broadcasts, if one bookmark stands for them, and one gap could.
    pub(in crate::engine::lane) whole: Option<Lost>,
    /// Has the member lose the messages below an index.
    pub(in crate::engine::lane) expire: Box<dyn Fn(u64) + Send + Sync>,
}

/// What only the inbox of a skipping member has.
#[derive(Default)]
pub(super) struct Skipping {
    /// The first number of each run of the member's own senders that has come beside a bookmark.
    pub(super) own_seqs: VecDeque<u64>,
    /// By key.
    former: BTreeMap<u32, Former>,
    /// By sequence number. Each run has the key and the serial number of its membership.
    newest: Newest<(u32, u64)>,
    /// The greatest capacity of a group that the member has left.
    capacity: u64,
    /// How many memberships have ended: at all, and since the last compaction.
    serial: u64,
    pub(super) ends: usize,
}

struct Former {
    serial: u64,
    /// The index behind the last message that has not expired, or 0.
    kept_end: u64,
    /// What a compaction has yet to count if the membership is lost.
    whole: Option<Lost>,
    expire: Box<dyn Fn(u64) + Send + Sync>,
}

impl Skipping {
    pub(super) fn add_former(
        &mut self,
        key: u32,
        FormerMember { capacity, kept, whole, expire }: FormerMember,
    ) {
        self.serial += 1;
        self.ends += 1;
        self.capacity = self.capacity.max(capacity);
        let (serial, kept_end) = (self.serial, kept.last().map_or(0, |(_, indexes)| indexes.end));
        self.former.insert(key, Former { serial, kept_end, whole, expire });

        kept.into_iter().for_each(|(seq, indexes)| self.newest.add(seq, indexes, (key, serial)));
        self.newest.keep(self.capacity, |(key, serial), below| {
            if let Some(former) = self.former.get_mut(key).filter(|it| it.serial == *serial) {
                (former.expire)(below);
                former.kept_end = if below < former.kept_end { former.kept_end } else { 0 };
            }
        });
    }

    /// Has the messages of a membership count against the limit no longer, if that has ended.
    pub(super) fn revoke(&mut self, key: u32) {
        if let Some(former) = self.former.get_mut(&key).filter(|former| former.kept_end > 0) {
            former.kept_end = 0;
            self.newest.forget(|&owner| owner == (key, former.serial));
        }
    }

    /// The key of a lane or a membership is free.
    pub(super) fn remove(&mut self, key: u32) {
        if self.former.remove(&key).is_some() && self.former.is_empty() {
            (self.former, self.newest) = (BTreeMap::new(), Newest::default());
        }
    }

    /// Returns what is left to count of a membership, if that is lost.
    pub(super) fn whole_if_lost(&mut self, key: u32) -> Option<&mut Lost> {
        self.former.get_mut(&key).filter(|former| former.kept_end == 0)?.whole.as_mut()
    }
}
