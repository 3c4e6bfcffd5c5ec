//! The devices that one device monitors, and the queue of those that have ended.
//!
//! The queue is a doubly linked list through the entries of the table, and a report stays with its device. So
//! delivering a report allocates and copies nothing, and `unlink` withdraws one in constant time.

use super::table::Table;
use crate::supervise::report::DeviceID;

/// `L` is the address of a target.
pub(super) struct Targets<L> {
    table: Table<Target<L>>,
    /// The head of the circular list: its `newer` is the oldest end, and its `older` the newest.
    head: Neighbours,
}

struct Target<L> {
    line: L,
    /// Set when the target has ended, and is in the queue.
    has_failed: Option<bool>,
    neighbours: Neighbours,
}

/// None stands for the head.
#[derive(Default)]
struct Neighbours {
    older: Option<DeviceID>,
    newer: Option<DeviceID>,
}

impl<L> Default for Targets<L> {
    fn default() -> Self {
        Self { table: Table::default(), head: Neighbours::default() }
    }
}

impl<L: Clone> Targets<L> {
    /// Adds a target. False if it is there already.
    pub(super) fn add(&mut self, id: DeviceID, line: &L) -> bool {
        let is_new = self.table.get_mut(id).is_none();
        if is_new {
            let neighbours = Neighbours::default();
            self.table.insert(id, Target { line: line.clone(), has_failed: None, neighbours });
        }
        is_new
    }

    /// Queues a device that has ended, if it is a target and not in the queue.
    pub(super) fn push(&mut self, id: DeviceID, has_failed: bool) {
        if let Some(target) = self.table.get_mut(id).filter(|it| it.has_failed.is_none()) {
            let older = self.head.older.replace(id);
            (target.has_failed, target.neighbours.older) = (Some(has_failed), older);
            self.neighbours(older).newer = Some(id);
        }
    }

    /// Removes a target, also from the queue.
    #[inline]
    pub(super) fn remove(&mut self, id: DeviceID) -> Option<L> {
        let Target { line, has_failed, neighbours } = self.table.remove(id)?;
        if has_failed.is_some() {
            self.neighbours(neighbours.older).newer = neighbours.newer;
            self.neighbours(neighbours.newer).older = neighbours.older;
        }
        Some(line)
    }

    /// Takes the target that has ended first.
    pub(super) fn pop(&mut self) -> Option<L> {
        self.remove(self.head.newer?)
    }

    /// Discards ended targets until the first is one that has failed. False if none is left.
    pub(super) fn skip_to_fault(&mut self) -> bool {
        while let Some(target) = self.head.newer.and_then(|id| self.table.get_mut(id)) {
            if target.has_failed == Some(true) {
                return true;
            }
            self.pop();
        }
        false
    }

    pub(super) fn for_each(self, mut take: impl FnMut(L)) {
        self.table.for_each(|target| take(target.line));
    }

    fn neighbours(&mut self, id: Option<DeviceID>) -> &mut Neighbours {
        let Some(id) = id else { return &mut self.head };
        &mut self.table.get_mut(id).expect("the queue has only targets").neighbours
    }
}
