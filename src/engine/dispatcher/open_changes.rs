//! Changes that take effect between two messages of a source: after those that it had sent, and before all others.
//!
//! ```text
//!   any thread    reads the tails of some sources, and submits them with its change
//!   pass          applies the change, which stays open
//!                 assigns the marks
//!                 assigns the numbers up to these tails
//!                 finishes the change
//!                 assigns all other numbers
//! ```
//!
//! The marks come in between, since a mark that was submitted before one of the older messages has to get a lower
//! number. A pass finishes its open changes in the order in which they were submitted. `branches/members.rs` has
//! memberships begin and end in this way, and the places of sends (`driver/places.rs`) get their numbers so.

use super::Dispatcher;
use crate::engine::board::{Apply, Sent};
use crate::engine::wait::Taken;
use crate::sync::Arc;

/// A change that waits until the messages before it have their numbers.
pub(super) enum OpenChange {
    Call { sent: Vec<Sent>, finish: Apply<Dispatcher> },
    Places(Taken<Sent>),
}

impl Dispatcher {
    /// Calls `finish` in this pass: after these messages and the earlier open changes, and before all other messages.
    pub(crate) fn after(
        &mut self,
        sent: Vec<Sent>,
        finish: impl FnOnce(&mut Self) + Send + 'static,
    ) {
        if sent.is_empty() && self.open_changes.is_empty() {
            finish(self);
        } else {
            self.open_changes.push(OpenChange::Call { sent, finish: Box::new(finish) });
        }
    }

    /// Assigns numbers to the marks, and then finishes the open changes. The pass has read the tails, so this finds
    /// each mark and each place that came before one of its messages.
    #[inline]
    pub(super) fn assign_marks_and_finish_changes(&mut self) {
        let has_places = self.board.marks.has_pending() && self.take_places_and_assign_marks();
        if !self.open_changes.is_empty() {
            self.finish_open_changes();
        }
        if has_places {
            self.board.marks.finish_places();
        }
    }

    /// True if there were places.
    #[inline(never)]
    fn take_places_and_assign_marks(&mut self) -> bool {
        // The places first, since a mark that was submitted before one of their messages has the lower number.
        let has_places = self.board.marks.begin_places();
        if has_places {
            self.take_places();
        }

        // A mark can have further changes applied. Then the marks that came before those have to be taken, too.
        loop {
            let known = self.open_changes.len();
            self.assign_marks();
            if self.open_changes.len() == known {
                return has_places;
            }
        }
    }

    /// Opens a change for the places, behind all changes that were submitted before them.
    fn take_places(&mut self) {
        let places = &self.board.topology.places;
        let mut list = self.board.topology.lock();
        if !self.is_current() {
            list.list_places(places);
            drop(list);
            return self.apply_listed_changes();
        }

        // Without the list, which would allocate in the pass of a handle that spins.
        let places = places.take();
        drop(list);
        self.apply_posts();
        self.open_changes.push(OpenChange::Places(places));
    }

    #[cold]
    fn finish_open_changes(&mut self) {
        let mut changes = std::mem::take(&mut self.open_changes);
        for change in changes.drain(..) {
            match change {
                OpenChange::Call { sent, finish } => {
                    self.assign_in_order(sent.into_iter());
                    finish(self);
                }
                OpenChange::Places(places) => self.assign_in_order(places),
            }
        }
        if self.serves_spinning() {
            self.open_changes = changes;
        }
    }

    /// Assigns numbers to what some sources had sent, unless these have been released.
    fn assign_in_order(&mut self, sent: impl Iterator<Item = Sent>) {
        let mut sent = sent.peekable();
        while let Some(Sent { source, tail }) = sent.next() {
            // Adjacent places of one lane become one run.
            let goes_on = |next: &Sent| Arc::ptr_eq(&next.source, &source) && next.tail >= tail;
            let Some(id) = source.id().filter(|_| !sent.peek().is_some_and(goes_on)) else {
                continue;
            };

            // A revoked writer takes back what it has published beyond its end.
            let end = tail.min(self.sources[id as usize].published().0);
            self.assign_out_of_turn(id as usize, end);
        }
        self.compact_served();
    }
}
