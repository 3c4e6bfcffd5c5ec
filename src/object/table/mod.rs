//! `Table`: the contracts of an exchange, the objects that they keep alive, and the leases between the two.
//!
//! ```text
//!   contract for an object ─────────▶ object ◀── tag ◀── contract for a tag
//!                                       ├─ streams: a lease for each observe contract
//!                                       └─ sinks:   the exposer's lease, and its successor's
//! ```
//!
//! The table has no I/O and no clock: its owner sets [`Table::now`] before each call. Each change ends in a
//! [review](Table::review) of the objects that it concerns. A new lease is an *offer* until its contract yields it.
//!
//! | file | content |
//! |---|---|
//! | `terms` | what a contract says |
//! | `budget` | the memory of the clients in a tree |
//! | `ranking` | contracts in an order that changes |
//! | `object` | the contracts and leases of one object |
//! | `backlog` | the offers of objects that have ended |
//! | `candidates` | which contract is the best one for an object |
//! | `election` | when a contract gets the sink of an object |
//! | `balance` | when elections are repeated |
//! | `role` | what changes in a cluster |
//! | `permits` | what changes with a quorum |
//! | `branch` | what changes in a tree |
//! | `questions` | the wait for the answers of the home |
//! | `snapshot` | the table as plain data |

mod backlog;
mod balance;
mod branch;
mod budget;
mod candidates;
mod election;
mod object;
mod permits;
mod questions;
mod ranking;
mod role;
mod snapshot;
mod terms;

pub(super) use backlog::Losses;
pub(super) use budget::{Budget, Charge, KeptState};
pub use snapshot::{ExchangeSnapshot, ObjectSnapshot, StateSnapshot, TagSnapshot};
pub(super) use terms::{Target, Terms};

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use slab::Slab;
use smallvec::SmallVec;

use super::cell::Cell;
use super::descriptor::{ObjectDescriptor, TagDescriptor};
use super::lease::{ContractId, Key, Lease};
use super::registry::Registry;
use super::state::Office;
use super::time::Instant;
use crate::Engine;
use crate::base::Deadlines;
use crate::sync::WakeUps;
use backlog::Backlog;
use balance::Balance;
use branch::Branch;
use candidates::Rank;
use object::Object;
use permits::Reservation;
use questions::Questions;
use ranking::Ranking;
use role::{Changes, LastState};

/// The key of this process among the nodes.
pub(super) const LOCAL: Key = 0;

/// What the table decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// The table elects. Without a cluster it always does.
    Home(Office),
    /// The node is a new home, and waits for the contracts of the others. Exposers keep their sinks.
    Gathering(Office),
    /// Another node elects.
    Member,
    /// The node leaves. Its sinks have ended, and streams get the last states.
    Leaving,
    Closed,
}

pub(super) struct Table {
    pub(super) now: Instant,
    pub(super) wake_ups: WakeUps,
    engine: Engine,
    registry: Arc<Registry>,
    linger: Duration,
    role: Role,
    objects: Slab<Object>,
    tags: HashMap<TagDescriptor, Tag>,
    contracts: Slab<Record>,
    nodes: Slab<Party>,
    /// The leases that their contracts have yet to yield, by contract and age.
    offers: BTreeMap<(Key, u64), Arc<Lease>>,
    backlogs: BTreeMap<Key, Backlog>,
    /// The tasks that wait for an offer, by contract.
    wakers: HashMap<Key, Waker>,
    /// When objects need a review.
    timers: Deadlines<Instant, Key>,
    balance: Balance,
    /// Contracts that were at their limits, and can take another object.
    freed: Vec<ContractId>,
    /// What the home has yet to learn, if this node is attached to one.
    changes: Option<Changes>,
    /// The sinks that have ended, and wait for the answer of a home, by serial.
    last_states: BTreeMap<u64, LastState>,
    /// The claims of sinks without a state. They count when the gathering ends.
    idle_claims: BTreeSet<(ContractId, ObjectDescriptor)>,
    /// False while this node needs a permit, and has none.
    has_quorum: bool,
    reservations: BTreeMap<ObjectDescriptor, Reservation>,
    branch: Branch,
    questions: Questions,
    serial: u64,
}

#[derive(Default)]
struct Tag {
    observers: BTreeSet<ContractId>,
    exposers: Ranking<Rank>,
    objects: BTreeSet<Key>,
    /// The objects that are observed and need an exposer.
    unserved: BTreeSet<Key>,
    /// The one of them that had the last turn.
    served: Key,
}

/// A contract.
struct Record {
    id: ContractId,
    node: Key,
    target: Target<Key>,
    terms: Terms,
    /// How many open sinks the contract has.
    sinks: u32,
    /// How many objects a contract for a tag has when the planned changes are done.
    load: u32,
}

/// A node or a client with contracts in this table.
#[derive(Default)]
struct Party {
    name: String,
    contracts: usize,
    /// The common load of the node's contracts for single objects.
    load: u32,
    /// With a quorum: until when the node may have sinks. None for this node.
    permit: Option<Instant>,
    /// The node has had a permit since its sinks were last ended for the lack of one.
    may_have_sinks: bool,
    /// Only a client in a tree has this.
    client: Option<Waker>,
    /// For the streams of such a client.
    charge: Option<Charge>,
}

impl Table {
    pub(super) fn new(
        engine: Engine,
        registry: Arc<Registry>,
        linger: Duration,
        now: Instant,
    ) -> Self {
        let local = Party { name: "local".to_owned(), ..Party::default() };
        Self {
            now,
            wake_ups: WakeUps::default(),
            engine,
            registry,
            linger,
            role: Role::Home(Office::default()),
            objects: Slab::new(),
            tags: HashMap::new(),
            contracts: Slab::new(),
            nodes: Slab::from_iter([(LOCAL as usize, local)]),
            offers: BTreeMap::new(),
            backlogs: BTreeMap::new(),
            wakers: HashMap::new(),
            timers: Deadlines::new(),
            balance: Balance::default(),
            freed: Vec::new(),
            changes: None,
            last_states: BTreeMap::new(),
            idle_claims: BTreeSet::new(),
            has_quorum: true,
            reservations: BTreeMap::new(),
            branch: Branch::new(),
            questions: Questions::default(),
            serial: 0,
        }
    }

    // ── contracts ──────────────────────────────────────────────────────────────────────────────────────────

    pub(super) fn add(&mut self, node: Key, target: Target, terms: Terms) -> ContractId {
        let key = self.contracts.vacant_key() as Key;
        let id = ContractId { serial: self.next_serial() as u32, key };
        let target = match target {
            Target::Object(descriptor) => Target::Object(self.find_or_create(descriptor)),
            Target::Tag(tag) => Target::Tag(tag),
        };
        let record = Record { id, node, target, terms, sinks: 0, load: 0 };
        match (&record.target, terms.exposes()) {
            (Target::Object(object), true) => self.object_mut(*object).add_exposer(record.place()),
            (Target::Object(object), false) => self.object_mut(*object).keepers += 1,
            (Target::Tag(tag), true) => self.tag_mut(tag).exposers.set(id, record.rank()),
            (Target::Tag(tag), false) => _ = self.tag_mut(tag).observers.insert(id),
        }
        self.contracts.insert(record);
        self.nodes[node as usize].contracts += usize::from(terms != Terms::Hold);
        self.branch.client_contracts += usize::from(node != LOCAL && self.is_own(node));
        self.note(id, Changes::add);
        for object in self.objects_of(key) {
            if terms == Terms::Observe {
                self.open_stream(key, object);
            }
            self.review(object);
        }
        id
    }

    pub(super) fn remove(&mut self, id: ContractId) {
        if self.branch.denied.remove(&id).is_some() {
            return;
        }
        let (objects, terms) = (self.objects_of(id.key), self.contract(id.key).terms);
        match self.contract(id.key).target.clone() {
            Target::Object(key) if terms.exposes() => {
                let place = self.contract(id.key).place();
                self.object_mut(key).remove_exposer(place);
            }
            Target::Object(key) => self.object_mut(key).keepers -= 1,
            Target::Tag(tag) => self.leave_tag(&tag, |tag| {
                tag.exposers.remove(id);
                tag.observers.remove(&id);
            }),
        }
        for object in objects {
            self.object_mut(object).forget_resignation(id);
            self.end_streams(object, Some(id.key));
            let was_elected = self.object(object).sinks().any(|lease| lease.contract == id);
            // The end of a standby, or of one observer among others, changes no election.
            if was_elected || !self.object(object).is_observed() {
                self.end_sinks(object, |lease| lease.contract == id);
                self.review(object);
            }
        }
        self.note(id, Changes::remove);
        let record = self.contracts.remove(id.key as usize);
        self.nodes[record.node as usize].contracts -= usize::from(record.terms != Terms::Hold);
        self.branch.client_contracts -=
            usize::from(record.node != LOCAL && self.is_own(record.node));
        self.backlogs.remove(&id.key);
        self.wake_ups.add(self.wakers.remove(&id.key));
    }

    /// Changes the capacity or the limit of an expose contract.
    pub(super) fn amend(&mut self, id: ContractId, change: impl FnOnce(&mut u32, &mut u32)) {
        if !self.has_contract(id) {
            return;
        }
        let record = &mut self.contracts[id.key as usize];
        let before = record.place();
        let Terms::Expose { capacity, limit } = &mut record.terms else { return };
        change(capacity, limit);

        if let Target::Object(object) = record.target {
            self.objects[object as usize].remove_exposer(before);
            self.objects[object as usize].add_exposer(record.place());
        }
        self.update_rank(id.key);
        self.note(id, Changes::amend);
        self.objects_of(id.key).into_iter().for_each(|object| self.review(object));
    }

    /// Yields the oldest offer of a contract. If there is none, `waker` changes places with the contract's.
    pub(super) fn poll_offer(
        &mut self,
        id: ContractId,
        waker: &mut Option<Waker>,
    ) -> Poll<Option<(Arc<Lease>, Arc<Cell>)>> {
        if !self.has_contract(id) {
            return Poll::Ready(None);
        }
        let (offers, is_closed) = ((id.key, 0)..(id.key + 1, 0), self.role == Role::Closed);
        if let Some(backlog) = self.backlogs.get_mut(&id.key) {
            let oldest = self.offers.range(offers.clone()).next().filter(|_| !is_closed);
            if let Some(ended) = backlog.pop_before(oldest.map_or(u64::MAX, |it| it.1.serial)) {
                return Poll::Ready(Some(ended));
            }
        }
        if is_closed {
            return Poll::Ready(None);
        }
        let oldest = self.offers.extract_if(offers, |_, _| true).next();
        let Some((_, lease)) = oldest else {
            *waker = waker.take().and_then(|waker| self.wakers.insert(id.key, waker));
            return Poll::Pending;
        };
        let cell = self.object(lease.object).cell.clone();
        Poll::Ready(Some((lease, cell)))
    }

    /// How many contracts this process has.
    pub(super) fn local_contracts(&self) -> usize {
        self.nodes[LOCAL as usize].contracts
    }

    fn contract(&self, key: Key) -> &Record {
        &self.contracts[key as usize]
    }

    /// Returns a contract, unless it was removed.
    fn find_contract(&self, id: ContractId) -> Option<&Record> {
        self.contracts.get(id.key as usize).filter(|record| record.id == id)
    }

    fn objects_of(&self, contract: Key) -> SmallVec<[Key; 1]> {
        match &self.contract(contract).target {
            Target::Object(object) => [*object].into(),
            Target::Tag(tag) => self.tags[tag].objects.iter().copied().collect(),
        }
    }

    /// The expose contracts for an object and for its tags.
    fn exposers_of(&self, object: Key) -> impl Iterator<Item = &Record> {
        let of_tags = self.tags_of(object).flat_map(|tag| tag.exposers.iter()).map(|it| it.1.key);
        self.object(object).exposers().chain(of_tags).map(|key| self.contract(key))
    }

    fn tag_mut(&mut self, name: &TagDescriptor) -> &mut Tag {
        self.tags.entry(name.clone()).or_default()
    }

    fn tags_of(&self, object: Key) -> impl Iterator<Item = &Tag> {
        self.object(object).cell.descriptor.tag_texts().map(|tag| &self.tags[tag])
    }

    // ── objects ────────────────────────────────────────────────────────────────────────────────────────────

    fn object(&self, key: Key) -> &Object {
        &self.objects[key as usize]
    }

    fn object_mut(&mut self, key: Key) -> &mut Object {
        &mut self.objects[key as usize]
    }

    fn all_objects(&self) -> Vec<Key> {
        self.objects.iter().map(|(key, _)| key as Key).collect()
    }

    fn find_or_create(&mut self, descriptor: ObjectDescriptor) -> Key {
        let key = self.objects.vacant_key() as Key;
        let cell = match self.registry.create(descriptor, key) {
            Ok(cell) => cell,
            Err(existing) => return existing,
        };
        for tag in cell.descriptor.tags() {
            self.tags.entry(tag).or_default().objects.insert(key);
        }
        self.objects.insert(Object::new(cell));
        let observers = self.tags_of(key).flat_map(|tag| &tag.observers);
        for observer in observers.map(|id| id.key).collect::<Vec<_>>() {
            self.open_stream(observer, key);
        }
        key
    }

    /// Brings an object in line with its contracts: elects, drops a state without readers, or removes the object.
    fn review(&mut self, key: Key) {
        if let Role::Home(_) = self.role {
            self.elect(key);
        }
        let object = &self.objects[key as usize];
        if object.sink().is_some() || object.keepers > 0 || object.is_observed() {
            return;
        }
        if !object.is_named() {
            self.remove_object(key);
        } else if self.role != Role::Closed
            && let Some(cell) = object.cell.lock(&mut self.wake_ups)
        {
            cell.clear();
        }
    }

    pub(super) fn review_all(&mut self) {
        self.all_objects().into_iter().for_each(|object| self.review(object));
    }

    fn remove_object(&mut self, key: Key) {
        if self.role != Role::Closed {
            self.keep_offers(key);
        }
        self.end_streams(key, None);
        self.take_waits(key);
        self.balance.set_contested(key, false);
        let cell = self.objects.remove(key as usize).cell;
        self.registry.remove(&cell);
        for tag in cell.descriptor.tags() {
            self.leave_tag(&tag, |tag| {
                tag.objects.remove(&key);
                tag.unserved.remove(&key);
            });
        }
    }

    /// Removes something from a tag, and the tag if that was its last use.
    fn leave_tag(&mut self, name: &TagDescriptor, remove: impl FnOnce(&mut Tag)) {
        let Some(tag) = self.tags.get_mut(name) else { return };
        remove(tag);
        if tag.objects.is_empty() && tag.observers.is_empty() && tag.exposers.is_empty() {
            self.tags.remove(name);
        }
    }

    // ── leases ─────────────────────────────────────────────────────────────────────────────────────────────

    fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    fn offer(&mut self, contract: Key, object: Key) -> Arc<Lease> {
        let serial = self.next_serial();
        let lease = Arc::new(Lease::new(serial, self.contract(contract).id, object));
        self.offers.insert((contract, serial), lease.clone());
        self.wake_ups.add(self.wakers.remove(&contract));
        lease
    }

    fn open_stream(&mut self, contract: Key, object: Key) {
        let lease = self.offer(contract, object);
        self.object_mut(object).add_stream(lease);
        self.charge_streams(contract, 1);
    }

    /// Ends the stream of one contract, or all streams.
    fn end_streams(&mut self, object: Key, contract: Option<Key>) {
        while let Some(lease) = self.object_mut(object).remove_stream(contract) {
            self.charge_streams(lease.contract.key, -1);
            self.offers.remove(&(lease.contract.key, lease.serial));
            lease.end(&mut self.wake_ups);
        }
    }

    /// A stream or a sink was dropped. An observer gets another stream, and an exposer resigns.
    pub(super) fn release(&mut self, lease: &Lease) {
        if lease.is_over() {
            return;
        }
        if self.contract(lease.contract.key).terms == Terms::Observe {
            self.end_streams(lease.object, Some(lease.contract.key));
            self.open_stream(lease.contract.key, lease.object);
        } else {
            self.end_sinks(lease.object, |it| it.serial == lease.serial);
            self.note_resignation(lease);
            self.review(lease.object);
        }
    }

    /// Ends all contracts, streams and sinks, for good.
    pub(super) fn close(&mut self) {
        if std::mem::replace(&mut self.role, Role::Closed) == Role::Closed {
            return;
        }
        for key in self.all_objects() {
            self.end_sinks(key, |_| true);
            if let Some(cell) = self.objects[key as usize].cell.lock(&mut self.wake_ups) {
                cell.lose_home(self.now);
            }
            self.end_streams(key, None);
        }
        self.wake_ups.add(self.wakers.drain().map(|(_, waker)| waker));
        self.answer_here();
        self.wake_clients();
    }
}
