//! The registry through which reports, and the thread that closes the engine, find its receivers, outboxes and shards.

use std::sync::Weak;

use smallvec::SmallVec;

use crate::sync::{Arc, Cleanup, Mutex, shrink_list};

/// The objects of a [`Registry`].
pub(crate) type Alive<T> = SmallVec<[Arc<T>; 16]>;

/// Weak references to all objects of a kind.
pub(crate) struct Registry<T: ?Sized> {
    entries: Mutex<Entries<T>>,
    cleanup: Cleanup,
}

struct Entries<T: ?Sized> {
    list: Vec<Weak<T>>,
    /// When the list is this long, the next `add` removes the entries of dropped objects.
    sweep_len: usize,
    /// How many objects were ever added.
    added: u64,
}

impl<T: ?Sized> Default for Registry<T> {
    fn default() -> Self {
        Self {
            entries: Mutex::new(Entries { list: Vec::new(), sweep_len: 16, added: 0 }),
            cleanup: Cleanup::default(),
        }
    }
}

impl<T: ?Sized> Registry<T> {
    pub(crate) fn add(&self, entry: &Arc<T>) {
        let mut entries = self.entries.lock();
        // An entry keeps the memory of its object. The newest objects are dropped first, most often.
        while entries.list.pop_if(|entry| entry.strong_count() == 0).is_some() {}
        if entries.list.len() >= entries.sweep_len {
            self.remove_dropped(&mut entries);
        }
        entries.list.push(Arc::downgrade(entry));
        entries.added += 1;
    }

    /// An object may have been dropped. After many, their entries are removed. Never waits.
    pub(crate) fn note_drop(&self) {
        if let Some(mut entries) = self.cleanup.is_due().then(|| self.entries.try_lock()).flatten()
        {
            self.remove_dropped(&mut entries);
        }
    }

    fn remove_dropped(&self, entries: &mut Entries<T>) {
        entries.list.retain(|entry| entry.strong_count() > 0);
        shrink_list(&mut entries.list, 0);
        entries.sweep_len = 2 * entries.list.len().max(8);
        self.cleanup.restart(entries.list.len());
    }

    /// How many objects were ever added.
    pub(crate) fn added(&self) -> u64 {
        self.entries.lock().added
    }

    /// Calls `act` if exactly so many objects were added, while no other can be. False otherwise.
    pub(crate) fn if_unchanged(&self, added: u64, act: impl FnOnce() -> bool) -> bool {
        let entries = self.entries.lock();
        entries.added == added && act()
    }

    /// Returns the objects that are alive. For a few, that does not allocate.
    pub(crate) fn all(&self) -> Alive<T> {
        self.entries.lock().list.iter().filter_map(Weak::upgrade).collect()
    }
}
