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
//! memberships begin and end in this way.

use super::Dispatcher;
use crate::engine::board::{Apply, Sent};
use crate::engine::lane::LaneState;

/// A change that waits until the messages before it have their numbers.
pub(super) struct OpenChange {
    sent: Vec<Sent>,
    finish: Apply<Dispatcher>,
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
            self.open_changes.push(OpenChange { sent, finish: Box::new(finish) });
        }
    }

    /// Assigns numbers to the marks, and then finishes the open changes.
    #[inline]
    pub(super) fn assign_marks_and_finish_changes(&mut self) {
        // A mark can have further changes applied. Then the marks that came before those have to be taken, too.
        loop {
            let known = self.open_changes.len();
            self.assign_marks();
            if self.open_changes.len() == known {
                break;
            }
        }
        if !self.open_changes.is_empty() {
            self.finish_open_changes();
        }
    }

    #[cold]
    fn finish_open_changes(&mut self) {
        for OpenChange { sent, finish } in std::mem::take(&mut self.open_changes) {
            sent.iter().for_each(|Sent { source, tail }| self.assign_sent(source, *tail));
            finish(self);
        }
    }

    /// Assigns numbers to the messages of a source before `tail`, unless the source has been released.
    fn assign_sent(&mut self, state: &LaneState, tail: u64) {
        let Some(id) = state.id().map(|id| id as usize) else { return };
        if let Some(lane) = self.sources[id].branch().and_then(|it| it.predecessor.clone()) {
            self.assign_sent(&lane, u64::MAX);
        }
        // A revoked writer takes back what it has published beyond its end.
        let end = tail.min(self.sources[id].published().0);
        self.turns().assign_up_to(id, end);
        self.served.push(id);
    }
}
