//! A membership begins and ends by the sends. A receiver that joins a group gets none of the broadcasts that were sent
//! before, and one that leaves gets all of them, although these may have no sequence numbers yet.
//!
//! ```text
//!   joining thread    reads the tails of the group's lanes, and submits them with its change
//!   pass              applies the change: the lanes stop streaming, and the member gets no run yet
//!                     assigns the marks
//!                     assigns the numbers up to these tails, to the earlier members
//!                     the member begins: `joined_at` is the clock
//!                     assigns all other numbers
//! ```
//!
//! A message that was sent after the join lies beyond its lane's tail, so the member gets it. The marks come in
//! between, since a mark that was submitted before one of the older messages has to get a lower number.
//!
//! A leave carries the tails in the same way, and its member ends where a new one would begin. A pass finishes its
//! joins and leaves in the order in which they were submitted.

use super::Dispatcher;
use super::source::{Broadcast, SourceKind};
use crate::engine::board::{Join, Leave, Sent};
use crate::engine::lane::{GroupBacklog, Inbox, LaneState};
use crate::sync::Arc;

/// A change of a group's members that waits until the messages before it have their numbers.
pub(super) enum OpenChange {
    /// Has the inbox if the receiver is new.
    Join(Join, Option<Arc<Inbox>>),
    Leave(Leave),
}

impl Dispatcher {
    /// Applies the change by which a receiver joins. It begins at once if no message has to get its number first.
    pub(super) fn add_join(&mut self, join: Join, new_inbox: Option<Arc<Inbox>>) {
        // The member has had no run by which it would know them.
        join.member.iter().for_each(|member| self.end_streams(&member.backlog));
        if join.sent.is_empty() && self.joins.is_empty() {
            self.finish_join(&join, new_inbox);
        } else {
            self.joins.push(OpenChange::Join(join, new_inbox));
        }
    }

    /// Applies the change by which a member leaves. It ends at once if no message has to get its number first.
    pub(super) fn add_leave(&mut self, leave: Leave) {
        if leave.sent.is_empty() {
            return self.finish_leave(leave);
        }

        self.joins.push(OpenChange::Leave(leave));
    }

    /// Assigns numbers to the marks, and then has members begin and end.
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
            self.finish_open_changes();
        }
    }

    #[cold]
    fn finish_open_changes(&mut self) {
        for change in std::mem::take(&mut self.joins) {
            match change {
                OpenChange::Join(join, new_inbox) => self.finish_join(&join, new_inbox),
                OpenChange::Leave(leave) => self.finish_leave(leave),
            }
        }
    }

    fn finish_join(&mut self, Join { member, sent }: &Join, new_inbox: Option<Arc<Inbox>>) {
        self.assign_all_sent(sent);
        new_inbox.inspect(|inbox| inbox.set_joined_at(self.sequencer.now()));
        member.iter().for_each(|member| member.begin(&mut self.destinations));
    }

    fn finish_leave(&mut self, Leave { inbox, member, sent, stop_stage }: Leave) {
        self.assign_all_sent(&sent);
        if let Some(stop_stage) = stop_stage {
            stop_stage(self.sequencer.now());
            // No run wakes the member of a group without lanes.
            if let Some(id) = inbox.destination_id() {
                self.destinations.wake_receiver(id);
            }
        }
        member.inspect(|member| member.end(&mut self.destinations));
    }

    /// Makes the lanes of a group eager. The next poll of the sources finds what they have.
    pub(super) fn end_streams(&mut self, backlog: &GroupBacklog) {
        match backlog.end_streams() {
            Some(true) => self.sources.set_needs_barrier(),
            // Pairs with the fence of each writer: the poll finds its message, or the writer sees its wake-up flag.
            Some(false) => fence!("pass.member.fence", SeqCst),
            None => {}
        }
    }

    fn assign_all_sent(&mut self, sent: &[Sent]) {
        sent.iter().for_each(|Sent { origin, tail }| self.assign_sent(origin.state(), *tail));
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
