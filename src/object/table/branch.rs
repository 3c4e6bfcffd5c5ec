//! The table in a tree: its clients, its upstream, and the contracts that the upstream has denied.
//!
//! Towards a home, the contracts of the clients count as this exchange's own. So a client's contract climbs to the root
//! of the tree, and only the root elects.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::task::Waker;

use super::budget::{Charge, STREAM_BYTES};
use super::{LOCAL, Party, Role, Table, Target};
use crate::object::descriptor::ObjectDescriptor;
use crate::object::error::Denial;
use crate::object::lease::{ContractId, Key, Lease};
use crate::object::state::Office;

/// So many objects with a refused state are remembered. After that, no later state makes up for a loss.
const REFUSED_MAX: usize = 10_000;

/// The place of an exchange in its tree.
pub(super) struct Branch {
    /// A random number.
    id: u64,
    /// The ids of the exchanges above this one, the root's first.
    ancestors: Vec<u64>,
    /// Above the terms of all states that this exchange has had from an upstream, or has written as a root again.
    next_term: u64,
    /// While there is an upstream: the objects whose last state from this exchange the root has not accepted.
    refused: Option<BTreeSet<ObjectDescriptor>>,
    pub(super) client_contracts: usize,
    /// Contracts that are removed, while their handles are still there.
    pub(super) denied: BTreeMap<ContractId, Denial>,
}

impl Branch {
    pub(super) fn new() -> Self {
        Self {
            id: RandomState::new().hash_one(()),
            ancestors: Vec::new(),
            next_term: 0,
            refused: None,
            client_contracts: 0,
            denied: BTreeMap::new(),
        }
    }
}

impl Table {
    // ── as a listener ──────────────────────────────────────────────────────────────────────────────────────

    /// `waker` is woken when the [path](Self::path) changes.
    pub(in crate::object) fn add_client(
        &mut self,
        name: &str,
        waker: Waker,
        charge: Charge,
    ) -> Key {
        let client = Party {
            name: name.to_owned(),
            client: Some(waker),
            charge: Some(charge),
            ..Party::default()
        };
        self.nodes.insert(client) as Key
    }

    /// Counts streams that a contract gains or loses, if it is a client's.
    pub(super) fn charge_streams(&mut self, contract: Key, streams: isize) {
        let node = self.contract(contract).node;
        if let Some(charge) = &mut self.nodes[node as usize].charge {
            charge.set(charge.bytes().saturating_add_signed(streams * STREAM_BYTES as isize));
        }
    }

    /// Whether a node is this process, or one of its clients.
    pub(super) fn is_own(&self, node: Key) -> bool {
        node == LOCAL || self.nodes[node as usize].client.is_some()
    }

    /// How many contracts all clients have together.
    pub(in crate::object) fn client_contracts(&self) -> usize {
        self.branch.client_contracts
    }

    /// How many streams a contract would add at most: for the objects of its tag, or the observers of its tags.
    pub(in crate::object) fn streams_for(&self, target: &Target) -> usize {
        match target {
            Target::Tag(tag) => self.tags.get(tag).map_or(0, |tag| tag.objects.len()),
            Target::Object(object) => object
                .tag_texts()
                .filter_map(|tag| self.tags.get(tag))
                .map(|tag| tag.observers.len())
                .sum(),
        }
    }

    /// Whether this exchange elects, or has a link to an exchange above it.
    pub(in crate::object) fn has_home(&self) -> bool {
        matches!(self.role, Role::Home(_)) || self.changes.is_some()
    }

    /// The ids of the exchanges from the root down to this one. None if this one leaves, or has ended.
    pub(in crate::object) fn path(&self) -> Option<Vec<u64>> {
        let Branch { id, ancestors, .. } = &self.branch;
        let goes_on = !matches!(self.role, Role::Leaving | Role::Closed);
        goes_on.then(|| ancestors.iter().chain([id]).copied().collect())
    }

    pub(in crate::object) fn is_closed(&self) -> bool {
        self.role == Role::Closed
    }

    pub(super) fn wake_clients(&mut self) {
        self.wake_ups.add(self.nodes.iter().filter_map(|(_, party)| party.client.clone()));
    }

    // ── as a client ────────────────────────────────────────────────────────────────────────────────────────

    /// Stops electing, for an upstream. Returns the first term for its states, or none if this is no root.
    pub(in crate::object) fn join_tree(&mut self) -> Option<u64> {
        let Role::Home(_) = self.role else { return None };
        self.follow();
        self.branch.refused = Some(BTreeSet::new());
        let may_have_had_states = self.engine.clock().now().get() > 0;
        Some(self.branch.next_term.max(may_have_had_states.into()))
    }

    /// Elects again, in a term that is above those of the upstream.
    pub(in crate::object) fn become_root(&mut self, term: u64) {
        self.branch.next_term = term.saturating_add(1);
        self.branch.refused = None;
        self.gather(Office { term, home: self.branch.id });
        self.preside();
    }

    /// Returns false, and changes nothing, if this exchange is among them.
    pub(in crate::object) fn set_ancestors(&mut self, ancestors: Vec<u64>) -> bool {
        if ancestors.contains(&self.branch.id) {
            return false;
        }
        self.branch.ancestors = ancestors;
        self.wake_clients();
        true
    }

    pub(in crate::object) fn has_upstream(&self) -> bool {
        self.branch.refused.is_some()
    }

    /// The home has answered the last state of a sink, which is about to be revoked.
    pub(super) fn note_verdict(&mut self, sink: &Lease) {
        let object = match self.last_states.get(&sink.serial) {
            Some(last) => &last.object,
            None if sink.is_over() || sink.posted().is_none() => return,
            None => &self.objects[sink.object as usize].cell.descriptor,
        };
        let refused = self.branch.refused.as_mut().filter(|it| it.len() < REFUSED_MAX);
        let Some(refused) = refused else { return };
        _ = if sink.unconfirmed().is_some() {
            refused.insert(object.clone())
        } else {
            refused.remove(object)
        };
    }

    /// Whether the root has refused the last state of an object.
    pub(in crate::object) fn has_refused_states(&self) -> bool {
        self.branch.refused.as_ref().is_some_and(|refused| !refused.is_empty())
    }

    /// Ends a contract that the upstream does not take.
    pub(in crate::object) fn deny(&mut self, id: ContractId, denial: Denial) {
        if self.find_contract(id).is_some_and(|record| self.concerns_home(record)) {
            self.remove(id);
            self.branch.denied.insert(id, denial);
        }
    }

    pub(in crate::object) fn denial(&self, id: ContractId) -> Option<Denial> {
        self.branch.denied.get(&id).copied()
    }
}
