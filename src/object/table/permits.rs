//! The table in a cluster with a quorum, where a node has sinks only while it has a [permit](crate::object::permit).
//!
//! A member learns late, or never, that the home has ended its sink. So the object is *reserved* until that member's
//! permit has run out, and no other contract is elected meanwhile.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Record, Role, Table};
use crate::base::log;
use crate::object::lease::{ContractId, Key, Lease};
use crate::object::state::StaleReason;
use crate::object::time::Instant;

#[derive(Clone, Copy)]
pub(super) struct Reservation {
    until: Instant,
    /// This contract may get the object again: its node hears of the end first.
    holder: Option<ContractId>,
}

impl Table {
    /// Says whether this node has a permit. Without one, all sinks end and all states are stale.
    pub(in crate::object) fn set_quorum(&mut self, has_quorum: bool) {
        if std::mem::replace(&mut self.has_quorum, has_quorum) == has_quorum {
            return;
        }
        if has_quorum {
            log!(INFO; "this node reaches a majority of the voters");
            return self.begin_elections();
        }
        // A new table has no quorum yet.
        if !self.contracts.is_empty() {
            log!(WARN; "this node reaches no majority of the voters, so its sinks end");
        }
        for key in self.all_objects() {
            if let Some(cell) = self.objects[key as usize].cell.lock(&mut self.wake_ups) {
                cell.make_stale(StaleReason::NoQuorum, self.now);
            }
            self.end_sinks(key, |_| true);
            self.review(key);
        }
    }

    /// Why a state without an exposer is stale.
    pub(in crate::object) fn stale_reason(&self) -> StaleReason {
        if self.has_quorum { StaleReason::ExposerLost } else { StaleReason::NoQuorum }
    }

    /// A member may have sinks for so long from now.
    pub(in crate::object) fn permit(&mut self, node: Key, time: Duration) {
        let party = &mut self.nodes[node as usize];
        let before = party.permit.replace(self.now + time);
        party.may_have_sinks |= !time.is_zero();
        if !time.is_zero() && before <= Some(self.now) && matches!(self.role, Role::Home(_)) {
            self.review_all();
        }
    }

    pub(super) fn has_permit(&self, node: Key) -> bool {
        self.has_quorum && self.nodes[node as usize].permit.is_none_or(|until| until > self.now)
    }

    pub(super) fn is_permitted(&self, record: &Record, object: Key) -> bool {
        self.has_permit(record.node)
            && self.reservation(object).is_none_or(|it| it.holder == Some(record.id))
    }

    pub(super) fn reserved_until(&self, object: Key) -> Option<Instant> {
        self.reservation(object).map(|reservation| reservation.until)
    }

    fn reservation(&self, object: Key) -> Option<&Reservation> {
        self.reservations.get(&self.object(object).cell.descriptor).filter(|it| it.until > self.now)
    }

    /// Ends the sinks of the members whose permits have run out, as these members have done themselves.
    pub(in crate::object) fn expire_permits(&mut self) {
        self.reservations.retain(|_, reservation| reservation.until > self.now);
        let mut lapsed = BTreeSet::new();
        for (node, party) in &mut self.nodes {
            if party.permit <= Some(self.now) && std::mem::take(&mut party.may_have_sinks) {
                lapsed.insert(node as Key);
            }
        }
        if lapsed.is_empty() {
            return;
        }
        for key in self.all_objects() {
            self.end_sinks_of(key, |node| lapsed.contains(&node));
            self.review(key);
        }
    }

    /// Ends sinks by a decision of the home.
    pub(super) fn depose(&mut self, key: Key, ends: impl Fn(&Lease) -> bool) {
        self.reserve(key, |_, lease| ends(lease));
        self.end_sinks(key, ends);
    }

    /// Reserves the objects of a member whose contracts are about to be removed.
    pub(in crate::object) fn give_up(&mut self, node: Key) {
        if self.nodes[node as usize].permit > Some(self.now) {
            self.all_objects().into_iter().for_each(|key| self.reserve(key, |it, _| it == node));
        }
    }

    fn reserve(&mut self, key: Key, ends: impl Fn(Key, &Lease) -> bool) {
        let object = &self.objects[key as usize];
        for lease in object.sinks() {
            let node = self.contracts[lease.contract.key as usize].node;
            let permit = self.nodes[node as usize].permit;
            let Some(until) = permit.filter(|until| *until > self.now && ends(node, lease)) else {
                continue;
            };
            let mut new = Reservation { until, holder: Some(lease.contract) };
            let earlier = self.reservations.get(&object.cell.descriptor);
            if let Some(earlier) = earlier.filter(|earlier| earlier.until > self.now) {
                new.until = until.max(earlier.until);
                new.holder.take_if(|holder| Some(*holder) != earlier.holder);
            }
            self.reservations.insert(object.cell.descriptor.clone(), new);
        }
    }
}
