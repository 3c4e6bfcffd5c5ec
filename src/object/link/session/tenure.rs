//! `Tenure`: what a session needs to know of its home, and whose state goes on if the two differ.

use crate::Seq;
use crate::object::cell::CellGuard;
use crate::object::state::{DataVersion, Office};

/// The history that a home goes on with.
#[derive(Clone, Copy, Default)]
pub(in crate::object) struct History {
    /// Its last office.
    pub(in crate::object) predecessor: Office,
    /// The home that this node has followed last, if most nodes have followed another one.
    pub(in crate::object) abandoned: Option<u64>,
}

impl History {
    /// Whether the last home of the history has held this office.
    pub(in crate::object) fn includes(self, office: Office) -> bool {
        office.home == self.predecessor.home && office <= self.predecessor
    }
}

#[derive(Clone, Copy, Default)]
pub(in crate::object) struct Tenure {
    pub(in crate::object) office: Office,
    pub(in crate::object) history: History,
    /// The member has that history.
    pub(in crate::object) is_heir: bool,
    pub(in crate::object) is_gathering: bool,
    /// A home that leaves takes no more states.
    pub(in crate::object) is_leaving: bool,
}

impl Tenure {
    /// Compares the home's state with a version that a member has. Returns the cell if it should get that state.
    ///
    /// A higher version from the other side of a partition is no later state. If the member has it, the home's own
    /// state gets a still higher version, so that the member takes it. If the home has it, an heir's state replaces it.
    pub(super) fn reconcile(
        self,
        cell: CellGuard<'_>,
        theirs: DataVersion,
    ) -> Option<CellGuard<'_>> {
        let Some(own) = cell.last() else { return Some(cell) };
        if own.version >= theirs || own.version.number == Seq::ZERO {
            let has_lost = own.version.home != theirs.home && self.is_of_smaller_side(own.version);
            return (self.is_heir && has_lost).then_some(cell);
        }
        let is_same_history = self.is_heir
            || own.version.office() == theirs.office()
            || self.history.includes(theirs.office());
        if is_same_history && !own.freshness.is_live() {
            return Some(cell);
        }
        cell.restate(self.office);
        None
    }

    /// No such state is live: a live one has the version of this home.
    fn is_of_smaller_side(self, version: DataVersion) -> bool {
        let History { predecessor, abandoned } = self.history;
        version.home != self.office.home
            && (version.office() > predecessor || Some(version.home) == abandoned)
    }
}
