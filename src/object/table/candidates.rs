//! Which contract is the best one for an object.
//!
//! The expose contracts stay sorted: those of a tag by their shares, and those of an object by node and capacity. So
//! an election compares one contract for each tag and for each node.

use super::object::Place;
use super::{LOCAL, Record, Table, Target, Terms};
use crate::object::lease::Key;

/// Sorts the expose contracts of a tag.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// The contract has no capacity, or is at its limit.
    is_full: bool,
    share: Share,
    is_remote: bool,
}

/// A load for a capacity. It has the bits of a positive float, which sort as the floats do.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Share(u64);

impl Record {
    pub(super) fn capacity(&self) -> u32 {
        if let Terms::Expose { capacity, .. } = self.terms { capacity } else { 0 }
    }

    pub(super) fn is_below_limit(&self) -> bool {
        matches!(self.terms, Terms::Expose { limit, .. } if self.sinks < limit)
    }

    pub(super) fn is_full(&self) -> bool {
        self.capacity() == 0 || !self.is_below_limit()
    }

    pub(super) fn is_for_tag(&self) -> bool {
        matches!(self.target, Target::Tag(_))
    }

    fn share(&self, load: u32) -> Share {
        Share((f64::from(load) / f64::from(self.capacity())).to_bits())
    }

    pub(super) fn rank(&self) -> Rank {
        let share = self.share(self.load + 1);
        Rank { is_full: self.is_full(), share, is_remote: self.node != LOCAL }
    }

    pub(super) fn place(&self) -> Place {
        Place::new(self.id, self.node, self.capacity())
    }
}

impl Table {
    /// Returns the contract that should get a sink: as the exposer, as its successor, or in the successor's place.
    pub(super) fn choose(&self, key: Key) -> Option<Key> {
        if !self.has_quorum || self.exposers_of(key).next().is_none() {
            return None;
        }
        let object = self.object(key);
        let exposer = object.sink().map(|lease| self.contract(lease.contract.key));
        let successor = object.successor().map(|lease| lease.contract);
        let charged = object.sinks().next_back().map(|lease| self.contract(lease.contract.key));

        // The share that a contract has with this object.
        let share = |record: &Record| {
            let is_counted =
                charged.is_some_and(|it| std::ptr::eq(self.load(it), self.load(record)));
            record.share(self.load(record) + u32::from(!is_counted))
        };
        let is_free = |record: &Record| {
            !record.is_full() && Some(record.id) != successor && self.is_permitted(record, key)
        };
        let may = |contract: Key| {
            let record = self.contract(contract);
            is_free(record) && !object.has_resigned(record.id)
        };

        let of_tags = self.tags_of(key).filter_map(|tag| {
            let open = tag.exposers.iter().take_while(|(rank, _)| !rank.is_full);
            open.map(|(_, id)| id.key).find(|contract| may(*contract))
        });
        let best = (object.best_exposers(|node| self.has_permit(node), may).chain(of_tags))
            .map(|contract| self.contract(contract))
            .filter(|record| exposer.is_none_or(|exposer| share(record) < share(exposer)))
            .min_by_key(|it| (share(it), it.is_for_tag(), it.node != LOCAL, it.id));
        if best.is_some() || exposer.is_some_and(|exposer| exposer.capacity() > 0) {
            return best.map(|record| record.id.key);
        }

        // The object needs an exposer, and only contracts that have resigned are left.
        let rested = object.resigned()?.iter().take_while(|(until, _)| *until <= self.now);
        rested.map(|(_, id)| id.key).find(|contract| is_free(self.contract(*contract)))
    }

    fn load<'a>(&'a self, record: &'a Record) -> &'a u32 {
        if record.is_for_tag() { &record.load } else { &self.nodes[record.node as usize].load }
    }

    /// Changes the load of the contract that has an object when the planned change is done.
    pub(super) fn charge(&mut self, object: Key, change: i32) {
        let Some(lease) = self.object(object).sinks().next_back() else { return };
        let contract = lease.contract.key;
        let record = &mut self.contracts[contract as usize];
        let common = &mut self.nodes[record.node as usize].load;
        let load = if record.is_for_tag() { &mut record.load } else { common };
        *load = load.strict_add_signed(change);
        self.update_rank(contract);
        self.balance.note_change(self.now);
    }

    /// To be called when the load, the number of sinks or the terms of a contract have changed.
    pub(super) fn update_rank(&mut self, contract: Key) {
        let record = &self.contracts[contract as usize];
        if let Target::Tag(name) = &record.target
            && let Some(tag) = self.tags.get_mut(name).filter(|it| it.exposers.contains(record.id))
        {
            tag.exposers.set(record.id, record.rank());
        }
    }
}
