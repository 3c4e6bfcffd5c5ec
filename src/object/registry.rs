//! `Registry`: finds the cell of a descriptor, without a lock.
//!
//! ```text
//!   array ──▶ [ free | cell | removed | cell | free | … ]      a search goes from its hash's place to a free entry
//! ```
//!
//! The registry is a hash table with linear probing. The holder of its lock writes the entries, and replaces the array
//! when that is three quarters full. Readers are pinned by `crossbeam-epoch`.
//!
//! # Invariants
//!
//! 1. No free entry lies between the place of a cell's hash and its entry, and a cell never moves within an array. So
//!    a search finds each cell that stays while it runs.
//! 2. The current array owns one weak reference for each of its cells. A replaced array owns none, and never changes.
//! 3. The epoch frees a replaced array, and the reference of a removed cell. A reader that can reach either was pinned
//!    before that change.
//!
//! An epoch ends late. The references are weak, so that no state waits for it.

use std::hash::{BuildHasher, RandomState};
use std::mem::ManuallyDrop;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicPtr, AtomicU32};
use std::sync::{Arc, Weak};

use crossbeam_epoch::{Atomic, Guard, Owned, pin};
use parking_lot::Mutex;

use super::cell::Cell;
use super::descriptor::ObjectDescriptor;
use super::lease::Key;

const ENTRIES_MIN: usize = 64;
/// In place of a hash. Those of descriptors are higher.
const FREE: u32 = 0;
const REMOVED: u32 = 1;

pub(super) struct Registry {
    /// Never null.
    array: Atomic<Array>,
    hasher: RandomState,
    /// How many entries are not free.
    used: Mutex<usize>,
}

struct Array(Box<[Entry]>);

#[derive(Default)]
struct Entry {
    hash: AtomicU32,
    /// The object's place in the table. Only the holder of the lock reads it.
    key: AtomicU32,
    /// From `Weak::into_raw`, or null.
    cell: AtomicPtr<Cell>,
}

impl Entry {
    fn hash(&self) -> u32 {
        // Relaxed: a reader compares the descriptor of the cell, too.
        self.hash.load(Relaxed)
    }

    fn key(&self) -> Key {
        // Relaxed: the lock orders it.
        self.key.load(Relaxed)
    }

    fn cell(&self) -> *mut Cell {
        // Acquire: pairs with `set`.
        self.cell.load(Acquire)
    }

    fn set(&self, hash: u32, key: Key, cell: *mut Cell) {
        // Release: a reader that loads the pointer sees the cell. Relaxed, both: see the loads.
        self.cell.store(cell, Release);
        self.key.store(key, Relaxed);
        self.hash.store(hash, Relaxed);
    }

    /// Marks an entry of the current array as removed, and returns its reference. For the only writer.
    fn take(&self) -> Option<Weak<Cell>> {
        let cell = self.cell();
        self.set(REMOVED, 0, std::ptr::null_mut());
        // SAFETY: the entry owned this reference (2), and has given it up.
        (!cell.is_null()).then(|| unsafe { Weak::from_raw(cell) })
    }
}

impl Array {
    fn with_space_for(cells: usize) -> Self {
        Self((0..ENTRIES_MIN.max(2 * cells)).map(|_| Entry::default()).collect())
    }

    /// All entries with their indices, from the place of a hash on.
    fn probe(&self, hash: u32) -> impl Iterator<Item = (usize, &Entry)> {
        let place = ((u64::from(hash) * self.0.len() as u64) >> 32) as usize;
        (place..self.0.len()).chain(0..place).map(|index| (index, &self.0[index]))
    }

    fn vacancy(&self, hash: u32) -> &Entry {
        self.probe(hash).find(|(_, it)| it.hash() <= REMOVED).expect("a quarter is free").1
    }
}

impl Registry {
    pub(super) fn new() -> Self {
        let array = Atomic::new(Array::with_space_for(0));
        Self { array, hasher: RandomState::new(), used: Mutex::new(0) }
    }

    pub(super) fn get(&self, descriptor: &ObjectDescriptor) -> Option<Arc<Cell>> {
        self.find(self.hash(descriptor), descriptor, &pin()).map(|(_, cell)| cell)
    }

    /// Creates the cell of a new object with this key. If the object exists, the error is its key.
    pub(super) fn create(&self, descriptor: ObjectDescriptor, key: Key) -> Result<Arc<Cell>, Key> {
        let (hash, mut used, guard) = (self.hash(&descriptor), self.used.lock(), &pin());
        if let Some((entry, _)) = self.find(hash, &descriptor, guard) {
            return Err(entry.key());
        }
        if *used >= self.array(guard).0.len() / 4 * 3 {
            *used = self.replace_array(guard);
        }
        let (entry, cell) = (self.array(guard).vacancy(hash), Arc::new(Cell::new(descriptor)));
        *used += usize::from(entry.hash() == FREE);
        entry.set(hash, key, Arc::downgrade(&cell).into_raw().cast_mut());
        Ok(cell)
    }

    pub(super) fn remove(&self, cell: &Cell) {
        let (hash, mut used, guard) = (self.hash(&cell.descriptor), self.used.lock(), &pin());
        let array @ Array(entries) = self.array(guard);
        let found = array.probe(hash).find(|(_, entry)| std::ptr::eq(entry.cell(), cell));
        let Some((index, entry)) = found else { return };
        let reference = entry.take();
        guard.defer(move || drop(reference));
        // No search has to pass the removed entries before a free one.
        if entries.get(index + 1).unwrap_or(&entries[0]).hash() == FREE {
            for entry in entries[..=index].iter().rev().take_while(|it| it.hash() == REMOVED) {
                entry.set(FREE, 0, std::ptr::null_mut());
                *used -= 1;
            }
        }
    }

    fn hash(&self, descriptor: &ObjectDescriptor) -> u32 {
        (self.hasher.hash_one(descriptor) as u32).max(REMOVED + 1)
    }

    fn array<'a>(&'a self, guard: &'a Guard) -> &'a Array {
        // SAFETY: the pointer is not null, and the array outlives the guard (3). Acquire: pairs with `replace_array`.
        unsafe { self.array.load(Acquire, guard).deref() }
    }

    fn find<'a>(
        &'a self,
        hash: u32,
        descriptor: &ObjectDescriptor,
        guard: &'a Guard,
    ) -> Option<(&'a Entry, Arc<Cell>)> {
        let run = self.array(guard).probe(hash).take_while(|(_, it)| it.hash() != FREE);
        run.filter(|(_, it)| it.hash() == hash).find_map(|(_, entry)| {
            let cell = Some(entry.cell()).filter(|cell| !cell.is_null())?;
            // SAFETY: the entry's reference outlives the guard (2, 3). It is only borrowed here.
            let cell = ManuallyDrop::new(unsafe { Weak::from_raw(cell) }).upgrade()?;
            (cell.descriptor == *descriptor).then_some((entry, cell))
        })
    }

    /// Moves the cells to an array that is half full, under the lock. Returns their number.
    #[cold]
    fn replace_array(&self, guard: &Guard) -> usize {
        let entries = self.array(guard).0.iter().filter(|entry| entry.hash() > REMOVED);
        let cells = entries.clone().count();
        let new = Array::with_space_for(cells);
        entries.for_each(|it| new.vacancy(it.hash()).set(it.hash(), it.key(), it.cell()));
        // Release: a reader that loads the array sees its entries.
        let old = self.array.swap(Owned::new(new), Release, guard);
        // SAFETY: only readers that are pinned now can reach the old array, and only this call has replaced it.
        unsafe { guard.defer_destroy(old) };
        guard.flush();
        cells
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        // SAFETY: the pointer is not null. A reader borrows the registry, so none is left.
        let array = unsafe { std::mem::take(&mut self.array).into_owned() };
        array.0.iter().for_each(|entry| drop(entry.take()));
    }
}
