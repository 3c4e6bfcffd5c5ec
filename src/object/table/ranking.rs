//! `Ranking`: contracts in the order of a rank that changes.

use std::collections::{BTreeMap, BTreeSet};

use crate::object::lease::ContractId;

/// Of two contracts with one rank, the older one comes first.
pub(super) struct Ranking<R> {
    sorted: BTreeSet<(R, ContractId)>,
    /// The same pairs as in `sorted`.
    ranks: BTreeMap<ContractId, R>,
}

impl<R> Default for Ranking<R> {
    fn default() -> Self {
        Self { sorted: BTreeSet::new(), ranks: BTreeMap::new() }
    }
}

impl<R: Copy + Ord> Ranking<R> {
    pub(super) fn set(&mut self, id: ContractId, rank: R) {
        if let Some(before) = self.ranks.insert(id, rank) {
            self.sorted.remove(&(before, id));
        }
        self.sorted.insert((rank, id));
    }

    pub(super) fn remove(&mut self, id: ContractId) {
        if let Some(rank) = self.ranks.remove(&id) {
            self.sorted.remove(&(rank, id));
        }
    }

    pub(super) fn contains(&self, id: ContractId) -> bool {
        self.ranks.contains_key(&id)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ranks.is_empty()
    }

    /// The lowest rank comes first.
    pub(super) fn iter(&self) -> impl Iterator<Item = (R, ContractId)> {
        self.sorted.iter().copied()
    }

    /// Returns the lowest rank that is above this one.
    pub(super) fn next_above(&self, rank: R) -> Option<R> {
        self.sorted.range((rank, ContractId::MAX)..).map(|it| it.0).find(|it| *it > rank)
    }
}
