//! Tables and lists return the memory of a peak. Each one keeps a little, so that a small one never allocates again.
//! In a [`DenseSlab`], a peak does not slow down later walks either.

use std::ops::{Index, IndexMut};

use slab::Slab;
use smallvec::SmallVec;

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

/// A table with stable keys, in which a walk over all entries passes no vacant place.
///
/// A plain `Slab` keeps the places of its peak for as long as one late entry lives, and each walk reads all of them.
/// This one also lists its keys without gaps. A look-up by key does not read that list. A removal changes the order of
/// the remaining entries.
pub(crate) struct DenseSlab<E> {
    entries: Slab<Listed<E>>,
    /// The key of each entry, once.
    keys: SmallVec<[usize; 2]>,
}

struct Listed<E> {
    entry: E,
    /// Where `keys` has the entry's key.
    place: usize,
}

impl<E> Default for DenseSlab<E> {
    fn default() -> Self {
        Self { entries: Slab::new(), keys: SmallVec::new() }
    }
}

impl<E> DenseSlab<E> {
    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.keys.len()
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns a number above each key. It falls when the table frees memory.
    pub(crate) fn key_limit(&self) -> usize {
        self.entries.capacity()
    }

    /// Returns the key that the next entry gets.
    pub(crate) fn vacant_key(&self) -> usize {
        self.entries.vacant_key()
    }

    pub(crate) fn contains(&self, key: usize) -> bool {
        self.entries.contains(key)
    }

    #[inline]
    pub(crate) fn get(&self, key: usize) -> Option<&E> {
        self.entries.get(key).map(|listed| &listed.entry)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, key: usize) -> Option<&mut E> {
        self.entries.get_mut(key).map(|listed| &mut listed.entry)
    }

    /// Returns the keys of all entries.
    #[inline]
    pub(crate) fn keys(&self) -> &[usize] {
        &self.keys
    }

    #[inline]
    pub(crate) fn iter(&self) -> impl Iterator<Item = (usize, &E)> {
        self.keys.iter().map(|&key| (key, &self[key]))
    }

    #[inline]
    pub(crate) fn values(&self) -> impl DoubleEndedIterator<Item = &E> {
        self.keys.iter().map(|&key| &self[key])
    }

    /// Returns the entries in the order of their keys, which no removal changes.
    pub(crate) fn sorted_values(&self) -> impl Iterator<Item = &E> {
        let mut keys = SmallVec::<[usize; 8]>::from_slice(&self.keys);
        keys.sort_unstable();
        keys.into_iter().map(|key| &self[key])
    }

    /// Returns the entries in the order of their keys. Unlike the other walks, it reads the places of the peak.
    pub(crate) fn into_entries(self) -> impl Iterator<Item = (usize, E)> {
        self.entries.into_iter().map(|(key, listed)| (key, listed.entry))
    }

    /// Calls `visit` with the key of each entry, and with the entry.
    pub(crate) fn for_each_mut(&mut self, mut visit: impl FnMut(usize, &mut E)) {
        for &key in &self.keys {
            visit(key, &mut self.entries[key].entry);
        }
    }

    /// Adds an entry, and returns its key. That can be the key of an entry that was removed.
    pub(crate) fn insert(&mut self, entry: E) -> usize {
        if self.entries.capacity() == 0 {
            // Many tables have one entry, and an empty one would grow to four.
            self.entries.reserve_exact(1);
        }
        let key = self.entries.insert(Listed { entry, place: self.keys.len() });
        self.keys.push(key);
        key
    }

    /// Removes an entry, and frees the memory of a peak as far as the other keys allow. Panics if the key is vacant.
    pub(crate) fn remove(&mut self, key: usize) -> E {
        let Listed { entry, place } = self.entries.remove(key);
        self.keys.swap_remove(place);
        if let Some(&moved) = self.keys.get(place) {
            self.entries[moved].place = place;
        }
        if shrink_table(&mut self.entries) {
            self.keys.shrink_to_fit();
        }
        entry
    }
}

impl<E> Index<usize> for DenseSlab<E> {
    type Output = E;

    #[inline]
    fn index(&self, key: usize) -> &E {
        &self.entries[key].entry
    }
}

impl<E> IndexMut<usize> for DenseSlab<E> {
    #[inline]
    fn index_mut(&mut self, key: usize) -> &mut E {
        &mut self.entries[key].entry
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn keys_stay_valid_and_a_walk_finds_each_entry_once() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut table = DenseSlab::default();
        let mut model = BTreeMap::new();
        for len in [1, 0, 600, 3, 40, 700, 0, 2] {
            while model.len() < len {
                let value = random.u32(..);
                assert_eq!(model.insert(table.insert(value), value), None);
            }
            while model.len() > len {
                let key = table.keys()[random.usize(..table.len())];
                assert_eq!(Some(table.remove(key)), model.remove(&key));
            }
            assert_eq!(table.len(), len);
            assert!(table.sorted_values().eq(model.values()));
            assert_eq!(BTreeMap::from_iter(table.iter().map(|(key, value)| (key, *value))), model);
        }
    }
}
