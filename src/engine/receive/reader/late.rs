//! What a member keeps when it has fallen behind: the entries from its groups' backlogs, and the gap that it has to
//! report. The last two parts of `mod.rs` say how the reader uses them.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use crate::engine::lane::{Cursor, Lost, Notice, Queued, Skipped};
use crate::sync::Arc;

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

    /// Adds the next entries for which the bookmark of this membership stands.
    pub(super) fn catch_up(&mut self, cursor: &Cursor) {
        let max = BATCH_LEN.saturating_sub(self.heap.len()).max(1);
        self.frees = cursor.catch_up(max, |entry| self.push(entry));
    }

    /// Takes the lowest entry, unless `other` comes first.
    pub(super) fn pop_before(&mut self, other: Option<&Queued>) -> Option<Queued> {
        self.heap.peek().filter(|late| other.is_none_or(|other| late.0.rank() <= other.rank()))?;
        let late = self.heap.pop()?;
        if self.frees && self.is_empty() {
            *self = Self::default();
        }
        Some(late.0)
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

/// The messages that a skipping member has passed over since its last event.
pub(super) struct Gap {
    lost: Lost,
    /// The memory of the last gap's notice.
    spare: Arc<Skipped>,
}

impl Gap {
    pub(super) fn new() -> Self {
        Self { lost: Lost::default(), spare: Arc::new(Skipped { count: 0 }) }
    }

    /// Whether there are such messages.
    #[inline]
    pub(super) fn is_open(&self) -> bool {
        self.lost.count > 0
    }

    /// Returns the number of the last message that was passed over, also after the gap has ended.
    pub(super) fn last_seq(&self) -> u64 {
        self.lost.last_seq
    }

    pub(super) fn add(&mut self, lost: Lost) {
        self.lost.add(lost);
    }

    /// Ends an open gap. Returns the number of its first message, and its notice.
    pub(super) fn end(&mut self) -> (u64, Notice) {
        let count = std::mem::take(&mut self.lost.count);
        (self.lost.first_seq, Notice::skipped(count, &mut self.spare))
    }
}
