//! How a member that has fallen behind reads on in the backlogs of its groups (`lane/backlog/`).
//!
//! A bookmark becomes a few runs and gaps, and a new bookmark. These wait in a heap, since the inbox and other groups
//! can have entries between them. The reader takes the lower of the heap's top and the inbox's first entry.
//!
//! *No entry is passed.* All groups of a receiver have one shard, which hands out in order. So when a broadcast is in a
//! backlog, each lower entry is in the inbox. The reader reads the inbox after the backlog.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use super::RunReader;
use crate::engine::lane::Queued;

/// The reader takes entries of a backlog until its heap has so many, and at least one. With a gap and a new bookmark,
/// they fit into 32.
const BATCH_LEN: usize = 28;

/// The entries that do not come in the order of the inbox, the lowest number first.
#[derive(Default)]
pub(super) struct LateEntries {
    heap: BinaryHeap<Late>,
    /// The memory is freed when the entries are read.
    frees: bool,
}

struct Late(Queued);

impl LateEntries {
    /// Allocates the memory for a member of so many groups.
    pub(super) fn reserve(&mut self, groups: usize) {
        // A group can add two entries for a gap, a run and a bookmark to a full heap.
        self.heap.reserve(BATCH_LEN + 4 * groups);
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.heap.is_empty()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = u32> {
        self.heap.iter().filter_map(|late| late.0.key())
    }

    pub(super) fn push(&mut self, entry: Queued) {
        self.heap.push(Late(entry));
    }

    /// Takes the lowest entry, unless `other` comes first.
    fn pop_before(&mut self, other: Option<&Queued>) -> Option<Queued> {
        self.heap.peek().filter(|late| other.is_none_or(|other| late.0.rank() <= other.rank()))?;
        let late = self.heap.pop()?;
        if self.frees && self.is_empty() {
            *self = Self::default();
        }
        Some(late.0)
    }
}

impl<T: Send + 'static> RunReader<T> {
    /// Returns the entry that comes next, which is no bookmark. `next` is the first one of the inbox.
    #[inline(never)]
    pub(super) fn merge_late(&mut self, mut next: Option<Queued>) -> Option<Queued> {
        loop {
            if let Some(bookmark @ Queued::Bookmark { .. }) = next {
                self.late.push(bookmark);
            } else {
                let Some(late) = self.late.pop_before(next.as_ref()) else { return next };
                next.into_iter().for_each(|next| self.taken.put_back(next));
                let Queued::Bookmark { key, .. } = late else { return Some(late) };

                self.select_lane(key);
                let cursor = self
                    .current
                    .as_ref()
                    .and_then(|it| it.lane.cursor())
                    .expect("only a member has bookmarks");
                let max = BATCH_LEN.saturating_sub(self.late.heap.len()).max(1);
                self.late.frees = cursor.catch_up(max, |entry| self.late.push(entry));
            }
            next = self.take_from_inbox();
        }
    }
}

impl Ord for Late {
    fn cmp(&self, other: &Self) -> Ordering {
        other.0.rank().cmp(&self.0.rank())
    }
}

impl PartialOrd for Late {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Late {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Late {}
