//! The lists of a group: its members, its lanes, and the cursor of each member in each lane.

use std::sync::Weak;

use super::{MemberOptions, Selectable};
use crate::engine::board::{Membership, Sent};
use crate::engine::lane::{AnyLane, ExplicitSeqs, RemovalFlag, SubscriberCursor};
use crate::engine::receive::{Endpoint, IncomingLane};
use crate::engine::wait::Parker;
use crate::sync::{Arc, shrink_list};

#[derive(Default)]
pub(super) struct MemberLists {
    pub(super) members: Vec<Member>,
    /// Receivers that have left the group, and still have messages of the group to read.
    pub(super) former: Vec<Member>,
    pub(super) lanes: Vec<GroupLane>,
    /// What the lanes that have ended had sent, until it has its sequence numbers.
    pub(super) ended: Vec<Sent>,
    /// How many receivers were dropped since the lists last forgot such members.
    pub(super) dropped: usize,
    /// How many receivers have ever joined.
    joined: u64,
    /// Where outboxes park that wait for a free slot at any member.
    pub(super) outbox_parkers: Vec<Weak<Parker>>,
}

/// A lane to all members. If it is a forwarder's, the sequence numbers of its messages, too.
pub(super) struct GroupLane {
    pub(super) lane: Arc<dyn AnyLane>,
    pub(super) explicit_seqs: Option<Arc<ExplicitSeqs>>,
}

pub(super) struct Member {
    pub(super) endpoint: Arc<Endpoint>,
    /// How many receivers had joined before this one.
    pub(super) ordinal: u64,
    /// Names the member when a key selects one.
    pub(super) id: u64,
    pub(super) options: MemberOptions,
    pub(super) removal: Arc<RemovalFlag>,
    /// One for each lane.
    pub(super) memberships: Vec<Membership>,
}

impl MemberLists {
    pub(super) fn position(&self, endpoint: &Arc<Endpoint>) -> Option<usize> {
        self.members.iter().position(|member| Arc::ptr_eq(&member.endpoint, endpoint))
    }

    /// Adds a member, with a cursor in each lane.
    pub(super) fn add_member(
        &mut self,
        endpoint: Arc<Endpoint>,
        id: Option<u64>,
        options: MemberOptions,
        now: u64,
    ) -> Vec<Membership> {
        if self.members.len() == self.members.capacity() {
            self.remove_closed();
            self.remove_drained();
        }
        let mut member = Member {
            removal: Arc::new(RemovalFlag::new(endpoint.inbox.skips())),
            endpoint,
            ordinal: self.joined,
            id: id.unwrap_or(self.joined + 1),
            options,
            memberships: Vec::new(),
        };
        self.joined += 1;
        let lanes = self.lanes.iter();
        let memberships = lanes.filter_map(|lane| member.join_lane(lane, now)).collect();
        self.members.push(member);
        memberships
    }

    /// Returns what the broadcasters and outboxes have sent, if it has no sequence numbers yet.
    pub(super) fn unassigned(&mut self) -> Vec<Sent> {
        self.ended.retain(|sent| !sent.is_assigned());
        let is_behind =
            |lane: &&GroupLane| lane.lane.state().assigned() < lane.lane.state().published().0;
        let live = self.lanes.iter().filter(is_behind).map(|known| Sent::on(&*known.lane));
        self.ended.iter().cloned().chain(live).collect()
    }

    /// Removes members whose receivers were dropped or have closed. A closed receiver stays closed.
    pub(super) fn remove_closed(&mut self) {
        self.members.retain(|member| !member.is_closed());
    }

    /// Whether there is no member that the group counts. Removes nothing, and so runs no user code.
    pub(super) fn is_empty(&self) -> bool {
        self.members.iter().all(|it| it.options.selectable == Selectable::Never || it.is_closed())
    }

    /// Removes cursors that have reached their end, and former members that have no cursor left.
    pub(super) fn remove_drained(&mut self) {
        let Self { members, former, .. } = self;
        for member in members.iter_mut().chain(&mut *former) {
            member.memberships.retain(|membership| membership.cursor.needed_from().is_some());
            shrink_list(&mut member.memberships, 0);
        }
        former.retain(|member| !member.memberships.is_empty() && !member.endpoint.has_left());
    }

    /// Removes members that the topology has refused, since their receivers had closed before they could join.
    pub(super) fn remove_refused(&mut self, refused: Vec<Membership>) {
        for Membership { inbox, .. } in &refused {
            let is_it = |member: &Member| Arc::ptr_eq(&member.endpoint.inbox, inbox);
            let Some(position) = self.members.iter().position(is_it) else { continue };
            let member = self.members.swap_remove(position);
            for membership in refused.iter().filter(|it| Arc::ptr_eq(&it.inbox, inbox)) {
                membership.cursor.finish();
                member.endpoint.remove_lane(membership.key);
            }
        }
    }
}

impl Member {
    fn is_closed(&self) -> bool {
        self.endpoint.has_left() || self.endpoint.inbox.takes_no_source()
    }

    /// Gives the member a cursor in a lane. Returns `None` if the receiver was dropped, or has too many lanes.
    pub(super) fn join_lane(
        &mut self,
        GroupLane { lane, explicit_seqs }: &GroupLane,
        now: u64,
    ) -> Option<Membership> {
        let cursor = SubscriberCursor::new(self.removal.clone(), lane.state().published().0);
        cursor.receiver_label.set(&self.endpoint.label);
        let incoming = IncomingLane { lane: lane.clone(), cursor: Some(cursor.clone()) };
        let key = self.endpoint.add_lane(incoming).ok()?;
        lane.subscribers()?.add(&cursor);
        // The group's lock also covers the publication, so the member gets exactly what is forwarded after this.
        let explicit_seqs = explicit_seqs.as_ref().map(|seqs| {
            let (from, _) = seqs.state().published();
            self.endpoint.forwarded.add(seqs, from, now);
            (seqs.clone(), from)
        });
        let membership = Membership {
            lane: lane.state().clone(),
            target_log: lane.target_log().cloned(),
            cursor,
            explicit_seqs,
            inbox: self.endpoint.inbox.clone(),
            key,
        };
        self.memberships.push(membership.clone());
        Some(membership)
    }
}
