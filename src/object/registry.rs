//! `Registry`: finds the cell of a descriptor, without a lock.
//!
//! The registry is a hash table of skip lists, which `crossbeam-epoch` protects. With 100,000 objects a list has a
//! hundred entries. An epoch frees a removed entry late, so the entries are weak: no state waits for an epoch.

use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, OnceLock, Weak};

use crossbeam_skiplist::SkipMap;

use super::cell::Cell;
use super::descriptor::ObjectDescriptor;
use super::lease::Key;

const LISTS: usize = 1024;

/// Sorted by the hash of the descriptor. The key tells objects with equal hashes apart.
type List = SkipMap<(u32, Key), Weak<Cell>>;

pub(super) struct Registry {
    lists: Box<[OnceLock<Box<List>>]>,
    hasher: RandomState,
}

impl Registry {
    pub(super) fn new() -> Self {
        Self { lists: (0..LISTS).map(|_| OnceLock::new()).collect(), hasher: RandomState::new() }
    }

    fn place(&self, descriptor: &ObjectDescriptor) -> (&OnceLock<Box<List>>, u32) {
        let hash = self.hasher.hash_one(descriptor);
        (&self.lists[hash as usize % LISTS], (hash >> 32) as u32)
    }

    pub(super) fn get(&self, descriptor: &ObjectDescriptor) -> Option<Arc<Cell>> {
        let (list, hash) = self.place(descriptor);
        let entries = list.get()?.range((hash, 0)..=(hash, Key::MAX));
        entries.filter_map(|entry| entry.value().upgrade()).find(|it| it.descriptor == *descriptor)
    }

    pub(super) fn insert(&self, cell: &Arc<Cell>) {
        let (list, hash) = self.place(&cell.descriptor);
        list.get_or_init(Box::default).insert((hash, cell.key), Arc::downgrade(cell));
    }

    pub(super) fn remove(&self, cell: &Cell) {
        let (list, hash) = self.place(&cell.descriptor);
        list.get_or_init(Box::default).remove(&(hash, cell.key));
    }
}
