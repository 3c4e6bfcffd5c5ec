//! `Backlog`: the objects that have ended before a contract for their tag has yielded their streams.
//!
//! The contract yields these streams all the same, each with the last state. Beyond a limit the oldest ones are
//! dropped, and counted.

use std::collections::VecDeque;
use std::sync::Arc;

use super::budget::{Charge, KeptState, object_bytes};
use super::{Table, Terms};
use crate::object::cell::Cell;
use crate::object::lease::{ContractId, Key, Lease};

const OBJECTS_MAX: usize = 10_000;
/// The newest state stays, whatever its size.
const BYTES_MAX: usize = 64 << 20;

#[derive(Default)]
pub(super) struct Backlog {
    /// In the order of their ends.
    ended: VecDeque<Remains>,
    bytes: usize,
    losses: Losses,
    /// The session of the home that has reported losses last, and its total.
    reported: (u64, u64),
}

struct Remains {
    lease: Arc<Lease>,
    cell: Arc<Cell>,
    bytes: usize,
    /// Only for the contract of a client.
    _charge: Option<(Charge, KeptState)>,
}

/// What a contract for a tag has not yielded.
#[derive(Clone, Copy, Default)]
pub(in crate::object) struct Losses {
    pub(in crate::object) missed: u64,
    pub(in crate::object) gaps: u64,
}

impl Backlog {
    fn push(&mut self, ended: Remains) {
        self.bytes += ended.bytes;
        self.ended.push_back(ended);
        while self.ended.len() > OBJECTS_MAX || self.bytes > BYTES_MAX && self.ended.len() > 1 {
            self.pop_before(u64::MAX);
            self.losses.missed = self.losses.missed.saturating_add(1);
        }
    }

    /// Takes the first stream, if its lease is older than the one with this serial.
    pub(super) fn pop_before(&mut self, serial: u64) -> Option<(Arc<Lease>, Arc<Cell>)> {
        let Remains { lease, cell, bytes, .. } =
            self.ended.pop_front_if(|it| it.lease.serial < serial)?;
        self.bytes -= bytes;
        Some((lease, cell))
    }
}

impl Table {
    /// Keeps the streams of an object that ends, if they are still offers and have a state.
    pub(super) fn keep_offers(&mut self, key: Key) {
        let object = &self.objects[key as usize];
        let is_offer = |it: &&Arc<Lease>| self.offers.contains_key(&(it.contract.key, it.serial));
        for lease in object.streams().filter(is_offer) {
            let Some(state) = object.cell.last() else { return };
            let (cell, bytes) = (object.cell.clone(), state.data.len());
            let party = &self.nodes[self.contract(lease.contract.key).node as usize];
            let _charge = party.charge.as_ref().map(|charge| {
                (charge.another(object_bytes(&cell.descriptor)), charge.keep_state(&state.data))
            });
            let backlog = self.backlogs.entry(lease.contract.key).or_default();
            backlog.push(Remains { lease: lease.clone(), cell, bytes, _charge });
        }
    }

    pub(in crate::object) fn losses(&self, id: ContractId) -> Losses {
        let backlog = self.backlogs.get(&id.key).filter(|_| self.has_contract(id));
        backlog.map(|backlog| backlog.losses).unwrap_or_default()
    }

    /// A session of the home has dropped so many objects of a contract in all.
    pub(in crate::object) fn note_missed(&mut self, id: ContractId, session: u64, total: u64) {
        if self.has_contract(id) {
            let Backlog { losses, reported, .. } = self.backlogs.entry(id.key).or_default();
            let known = if reported.0 == session { reported.1 } else { 0 };
            losses.missed = losses.missed.saturating_add(total.saturating_sub(known));
            *reported = (session, total);
            self.wake_ups.add(self.wakers.remove(&id.key));
        }
    }

    /// For a time, no home has kept objects for this node.
    pub(in crate::object) fn note_gap(&mut self) {
        let own = self.contracts.iter().filter(|(_, record)| self.is_own(record.node));
        let own: Vec<_> = own.map(|(_, record)| record.id).collect();
        own.into_iter().for_each(|id| self.note_gap_of(id));
    }

    /// Counts a gap, if the contract observes a tag.
    pub(in crate::object) fn note_gap_of(&mut self, id: ContractId) {
        if self.find_contract(id).is_some_and(|it| it.is_for_tag() && it.terms == Terms::Observe) {
            self.backlogs.entry(id.key).or_default().losses.gaps += 1;
            self.wake_ups.add(self.wakers.remove(&id.key));
        }
    }
}
