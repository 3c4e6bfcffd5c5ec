//! A receiver that joins a group gets none of the broadcasts that were sent before, although these may have no
//! sequence numbers yet.
//!
//! ```text
//!   joining thread    reads the tails of the group's lanes, and submits them with its change
//!   pass              applies the change: the member is a destination of the lanes, and gets no run yet
//!                     assigns the marks
//!                     assigns the numbers up to these tails, to the earlier members
//!                     the member begins: `joined_at` is the clock
//!                     assigns all other numbers
//! ```
//!
//! A message that was sent after the join lies beyond its lane's tail, so the member gets it. The marks come in
//! between, since a mark that was submitted before one of the older messages has to get a lower number.

use super::Dispatcher;
use super::broadcast;
use super::source::{Broadcast, SourceKind};
use crate::engine::board::{Join, Sent};
use crate::engine::lane::{Inbox, LaneState};
use crate::sync::Arc;

/// A join whose member has not begun, and the inbox if the receiver is new.
pub(super) type OpenJoin = (Join, Option<Arc<Inbox>>);

impl Dispatcher {
    /// Applies the change by which a receiver joins. It begins at once if no message has to get its number first.
    pub(super) fn add_join(&mut self, join: Join, new_inbox: Option<Arc<Inbox>>) {
        for membership in &join.memberships {
            broadcast::add_member(membership, &mut self.sources, &mut self.destinations);
        }
        if join.sent.is_empty() && self.joins.is_empty() {
            self.finish_join((join, new_inbox));
        } else {
            self.joins.push((join, new_inbox));
        }
    }

    /// Assigns numbers to the marks, and has the new members begin.
    #[inline]
    pub(super) fn assign_marks_and_joins(&mut self) {
        // A mark can have further changes applied. Then the marks that came before those have to be taken, too.
        loop {
            let known = self.joins.len();
            self.assign_marks();
            if self.joins.len() == known {
                break;
            }
        }
        if !self.joins.is_empty() {
            std::mem::take(&mut self.joins).into_iter().for_each(|join| self.finish_join(join));
        }
    }

    #[cold]
    fn finish_join(&mut self, (Join { memberships, sent }, new_inbox): OpenJoin) {
        for Sent { origin, tail } in &sent {
            self.assign_sent(origin.state(), *tail);
        }
        new_inbox.inspect(|inbox| inbox.set_joined_at(self.sequencer.now()));
        for membership in &memberships {
            broadcast::begin_member(membership, &mut self.sources);
        }
    }

    /// Assigns numbers to the messages of a source before `tail`, unless the source has been released.
    fn assign_sent(&mut self, state: &LaneState, tail: u64) {
        let Some(id) = state.id().map(|id| id as usize) else { return };
        if let SourceKind::Broadcast(Broadcast { predecessor: Some(lane), .. }) =
            &self.sources[id].kind
        {
            self.assign_sent(&lane.clone(), u64::MAX);
        }
        // A revoked writer takes back what it has published beyond its end.
        let end = tail.min(self.sources[id].published().0);
        self.turns().assign_up_to(id, end);
        self.served.push(id);
    }
}
