//! The devices that one device monitors, and the queue of their reports.
//!
//! A report takes the place of its target in the table, and the queue is a doubly linked list through these entries.
//! So delivering a report allocates nothing, and `unlink` withdraws one in constant time.

use super::table::Table;
use crate::supervise::report::{DeviceID, Report};

/// `L` is the address of a live target.
pub(super) struct Targets<L> {
    table: Table<Target<L>>,
    /// The head of the circular list: its `newer` is the oldest report, and its `older` the newest.
    head: Neighbours,
}

enum Target<L> {
    Live(L),
    Ended(Report, Neighbours),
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
    /// Adds a target. False if it is there already, or its report is.
    #[inline]
    pub(super) fn add(&mut self, id: DeviceID, line: &L) -> bool {
        let is_new = self.table.get_mut(id).is_none();
        if is_new {
            self.table.insert(id, Target::Live(line.clone()));
        }
        is_new
    }

    /// Queues a report, if its device is a live target.
    #[inline]
    pub(super) fn push(&mut self, report: &Report) {
        if let Some(target @ Target::Live(_)) = self.table.get_mut(report.device) {
            let older = self.head.older.replace(report.device);
            *target = Target::Ended(report.clone(), Neighbours { older, newer: None });
            self.neighbours(older).newer = Some(report.device);
        }
    }

    /// Removes a target, and returns its report if that was queued.
    #[inline]
    pub(super) fn remove(&mut self, id: DeviceID) -> Option<Report> {
        let Target::Ended(report, Neighbours { older, newer }) = self.table.remove(id)? else {
            return None;
        };
        self.neighbours(older).newer = newer;
        self.neighbours(newer).older = older;
        Some(report)
    }

    /// Takes the oldest report.
    #[inline]
    pub(super) fn pop(&mut self) -> Option<Report> {
        self.remove(self.head.newer?)
    }

    /// Discards reports until the oldest is a fault. False if none is left.
    pub(super) fn skip_to_fault(&mut self) -> bool {
        while let Some(Target::Ended(report, _)) = self.entry(self.head.newer) {
            if report.reason.is_fault() {
                return true;
            }
            self.pop();
        }
        false
    }

    #[inline]
    pub(super) fn for_each_live(self, mut take: impl FnMut(L)) {
        self.table.for_each(|target| {
            if let Target::Live(line) = target {
                take(line);
            }
        });
    }

    fn entry(&mut self, id: Option<DeviceID>) -> Option<&mut Target<L>> {
        self.table.get_mut(id?)
    }

    fn neighbours(&mut self, id: Option<DeviceID>) -> &mut Neighbours {
        match id.map(|id| self.table.get_mut(id)) {
            None => &mut self.head,
            Some(Some(Target::Ended(_, neighbours))) => neighbours,
            Some(_) => unreachable!("the neighbours of a report are reports"),
        }
    }
}
