//! `Agenda`: the contracts or channels of a link that have news, in turn.
//!
//! Each item is on the agenda at most once, and a cursor goes round. So an object that changes without pause gets one
//! turn in a round, like any other.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;
use std::task::{Wake, Waker};

use parking_lot::Mutex;

pub(in crate::object) struct Agenda<T> {
    due: Arc<Due<T>>,
    cursor: Bound<T>,
}

struct Due<T> {
    items: Mutex<BTreeSet<T>>,
    link: Waker,
}

impl<T: Ord> Due<T> {
    fn add(&self, item: T) {
        self.items.lock().insert(item);
        self.link.wake_by_ref();
    }
}

struct Reminder<T>(Arc<Due<T>>, T);

impl<T: Copy + Ord> Wake for Reminder<T> {
    fn wake(self: Arc<Self>) {
        self.0.add(self.1);
    }
}

impl<T: Copy + Ord + Send + Sync + 'static> Agenda<T> {
    /// `link` is woken when there is a new item.
    pub(in crate::object) fn new(link: &Waker) -> Self {
        Self {
            due: Arc::new(Due { items: Mutex::default(), link: link.clone() }),
            cursor: Bound::Unbounded,
        }
    }

    pub(super) fn add(&self, item: T) {
        self.due.add(item);
    }

    /// Adds an item, and returns a waker that adds it again.
    pub(in crate::object) fn watch(&self, item: T) -> Waker {
        self.add(item);
        Arc::new(Reminder(self.due.clone(), item)).into()
    }

    pub(super) fn remove(&self, item: T) {
        self.due.items.lock().remove(&item);
    }

    pub(super) fn len(&self) -> usize {
        self.due.items.lock().len()
    }

    /// Takes the item whose turn it is.
    pub(in crate::object) fn take(&mut self) -> Option<T> {
        let mut items = self.due.items.lock();
        let item =
            *items.range((self.cursor, Bound::Unbounded)).next().or_else(|| items.first())?;
        self.cursor = Bound::Excluded(item);
        items.take(&item)
    }
}
