//! Tables and lists return the memory of a peak. Each one keeps a little, so that a small one never allocates again.

use slab::Slab;

use super::Count;

/// No list is searched before so many drops.
const DROPS_MIN: u64 = 32;

/// The memory for so many entries is kept for later ones.
pub(crate) const ENTRIES_KEPT: usize = 256;

/// Whether a table with this capacity should shrink, after it has lost an entry and has `len` left.
///
/// That is so only at a few lengths, since a table that keeps a late entry cannot shrink.
pub(crate) fn is_sparse(len: usize, capacity: usize) -> bool {
    capacity > ENTRIES_KEPT.max(4 * len) && (len == 0 || len.is_power_of_two())
}

/// Frees the end of a table that has lost an entry, if it [is sparse](is_sparse). Returns whether it is.
pub(crate) fn shrink_table<E>(table: &mut Slab<E>) -> bool {
    let is_sparse = is_sparse(table.len(), table.capacity());
    if is_sparse {
        table.shrink_to_fit();
    }
    is_sparse
}

/// Frees the memory of a list that is much larger than its entries, and than the `needed` number of them.
pub(crate) fn shrink_list<E>(list: &mut Vec<E>, needed: usize) {
    if list.capacity() > ENTRIES_KEPT.max(4 * needed.max(list.len())) {
        list.shrink_to(needed);
    }
}

/// Says when to search a list for entries whose objects have gone. Each drop pays for a few steps of that search.
#[derive(Default)]
pub(crate) struct Cleanup {
    drops: Count,
    /// The length of the list after the last search.
    len: Count,
}

impl Cleanup {
    /// Counts a drop. True if the caller should search the list, and then [`restart`](Self::restart).
    pub(crate) fn is_due(&self) -> bool {
        self.drops.add(1) >= DROPS_MIN.max(self.len.get() / 2)
    }

    pub(crate) fn restart(&self, len: usize) {
        self.drops.set(0);
        self.len.set(len as u64);
    }
}
