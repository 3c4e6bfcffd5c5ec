//! The table in a cluster: as the home, as a member that follows one, and between the two.
//!
//! ```text
//!   Member ──gather──▶ Gathering ──preside──▶ Home ──follow──▶ Member          any ──leave──▶ Leaving
//! ```
//!
//! Sinks stay open over these changes. A member's sinks post their states for the home, and a home's write them.
//! The last state of a member's sink stays in the table until a home has accepted or refused it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Waker;

use super::balance::Balance;
use super::{LOCAL, Party, Record, Role, Table, Target, Terms};
use crate::object::descriptor::ObjectDescriptor;
use crate::object::lease::{ContractId, Key, Lease};
use crate::object::state::{Office, StaleReason};

/// The contracts of this node that the home knows in another form, or not at all.
pub(super) struct Changes {
    /// True for a contract that the home has never heard of.
    contracts: BTreeMap<ContractId, bool>,
    uplink: Waker,
}

impl Changes {
    pub(super) fn add(&mut self, id: ContractId) {
        self.contracts.insert(id, true);
    }

    pub(super) fn amend(&mut self, id: ContractId) {
        self.contracts.entry(id).or_insert(false);
    }

    /// A contract that comes and goes while the link is blocked leaves no entry.
    pub(super) fn remove(&mut self, id: ContractId) {
        if self.contracts.insert(id, false) == Some(true) {
            self.contracts.remove(&id);
        }
    }
}

/// A sink that has ended before the home has confirmed its last state.
pub(in crate::object) struct LastState {
    pub(in crate::object) object: ObjectDescriptor,
    /// The target of its contract, which may have ended, too.
    pub(in crate::object) target: Target,
    pub(in crate::object) lease: Arc<Lease>,
}

impl Record {
    pub(super) fn describe(&self, object: impl FnOnce(Key) -> ObjectDescriptor) -> Target {
        match &self.target {
            Target::Object(key) => Target::Object(object(*key)),
            Target::Tag(tag) => Target::Tag(tag.clone()),
        }
    }
}

impl Table {
    pub(in crate::object) fn set_name(&mut self, name: &str) {
        name.clone_into(&mut self.nodes[LOCAL as usize].name);
    }

    /// The objects that a change of the home concerns.
    pub(in crate::object) fn descriptors(&self) -> Vec<ObjectDescriptor> {
        let alive = self.objects.iter().map(|(_, object)| &object.cell.descriptor);
        alive.chain(self.last_states().map(|last| &last.object)).cloned().collect()
    }

    /// Ends the sinks of this node, and elects no more.
    pub(in crate::object) fn leave(&mut self) {
        if !self.change_role(Role::Leaving) {
            return;
        }
        // The exposers of other nodes keep their sinks for the next home.
        let own = self.nodes.iter().map(|(node, _)| node as Key).filter(|node| self.is_own(*node));
        let own: BTreeSet<_> = own.collect();
        for key in self.all_objects() {
            self.end_sinks_of(key, |node| own.contains(&node));
        }
        self.answer_here();
        self.wake_clients();
    }

    /// Ends the sinks that some nodes have for an object.
    pub(super) fn end_sinks_of(&mut self, key: Key, ends: impl Fn(Key) -> bool) {
        let sinks = self.object(key).sinks().filter(|it| ends(self.contract(it.contract.key).node));
        let serials: Vec<_> = sinks.map(|lease| lease.serial).collect();
        self.end_sinks(key, |lease| serials.contains(&lease.serial));
    }

    fn change_role(&mut self, role: Role) -> bool {
        let may = !matches!(self.role, Role::Leaving | Role::Closed);
        if may {
            self.role = role;
        }
        may
    }

    // ── as the home ────────────────────────────────────────────────────────────────────────────────────────

    /// Takes an office. The states of open sinks get versions of the new term.
    pub(in crate::object) fn gather(&mut self, office: Office) {
        if !self.change_role(Role::Gathering(office)) {
            return;
        }
        // Without a permit, this node writes nothing.
        let last_states = self.take_last_states(|_| true);
        let has_quorum = self.has_quorum;
        for LastState { object, lease, .. } in last_states.iter().filter(|_| has_quorum) {
            let Some((cell, state)) = self.registry.get(object).zip(lease.unconfirmed()) else {
                continue;
            };
            let Self { engine, wake_ups, now, .. } = self;
            if cell.open(engine, wake_ups).take_over((lease, office), state, *now).is_ok() {
                cell.open(engine, wake_ups).make_stale(StaleReason::ExposerLost, *now);
                lease.end_posting();
            }
        }
        for key in self.all_objects() {
            // Of two sinks, the later one has taken over if it has a state.
            let object = self.object(key);
            let kept = object.sinks().rfind(|lease| lease.posted().is_some());
            let Some(kept) = kept.or_else(|| object.sink()).cloned() else { continue };
            self.end_sinks(key, |lease| lease.serial != kept.serial);
            let mut cell = self.objects[key as usize].cell.open(&self.engine, &mut self.wake_ups);
            let live = cell.last_of(&kept);
            if let Some(state) = kept.end_posting().or(live) {
                // The next state of the sink finds a closed engine, too.
                cell.take_over((&kept, office), state, self.now).ok();
            }
        }
        self.take_last_states(|_| true); // of the sinks that were deposed above
    }

    /// Goes on as the home in a higher term. The live states get versions of that term.
    pub(in crate::object) fn renew(&mut self, office: Office) {
        let (Role::Home(own) | Role::Gathering(own)) = &mut self.role else { return };
        *own = office;
        for (_, object) in &self.objects {
            if let Some(cell) = object.cell.lock(&mut self.wake_ups)
                && cell.last().is_some_and(|state| state.freshness.is_live())
            {
                cell.restate(office);
            }
        }
    }

    /// Lets a contract keep the sink that it had from the home before, if no other one has claimed it. Returns whether
    /// the contract has the sink now.
    ///
    /// A sink without a state may be a successor's. It yields to a sink that has one.
    pub(in crate::object) fn claim(
        &mut self,
        id: ContractId,
        descriptor: ObjectDescriptor,
        has_state: bool,
    ) -> bool {
        if !matches!(self.role, Role::Gathering(_)) || !self.may_expose(id, &descriptor) {
            return false;
        }
        if !has_state {
            self.idle_claims.insert((id, descriptor));
            return false;
        }
        let key = self.find_or_create(descriptor);
        let object = &self.objects[key as usize];
        if let Some(own) =
            object.sink().filter(|it| self.is_own(self.contract(it.contract.key).node))
            && !object.cell.lock(&mut self.wake_ups).is_some_and(|mut it| it.is_written_by(own))
        {
            self.end_sinks(key, |_| true);
        }
        self.open_if_vacant(id, key)
    }

    fn open_if_vacant(&mut self, id: ContractId, object: Key) -> bool {
        let is_vacant = self.object(object).sink().is_none();
        if is_vacant {
            self.open_sink(id.key, object);
        }
        is_vacant
    }

    /// Ends the gathering.
    pub(in crate::object) fn preside(&mut self) {
        let Role::Gathering(office) = self.role else { return };
        for (id, descriptor) in std::mem::take(&mut self.idle_claims) {
            if self.may_expose(id, &descriptor) {
                let object = self.find_or_create(descriptor);
                self.open_if_vacant(id, object);
            }
        }
        self.role = Role::Home(office);
        self.begin_elections();
    }

    pub(super) fn begin_elections(&mut self) {
        let Role::Home(_) = self.role else { return };
        let reason = self.stale_reason();
        for (_, object) in self.objects.iter().filter(|(_, object)| object.sink().is_none()) {
            if let Some(cell) = object.cell.lock(&mut self.wake_ups) {
                cell.make_stale(reason, self.now);
            }
        }
        self.review_all();
        self.answer_here();
    }

    /// Whether a contract of this process observes the object of a sink that is open, and writes into it.
    pub(in crate::object) fn is_observed_here(&self, sink: &Lease) -> bool {
        let is_local = |stream: &Arc<Lease>| self.contract(stream.contract.key).node == LOCAL;
        self.role != Role::Member
            && !sink.is_over()
            && self.object(sink.object).streams().any(is_local)
    }

    pub(in crate::object) fn add_node(&mut self, name: &str) -> Key {
        self.nodes.insert(Party { name: name.to_owned(), ..Party::default() }) as Key
    }

    /// Removes a node whose contracts are removed.
    pub(in crate::object) fn remove_node(&mut self, node: Key) {
        self.nodes.remove(node as usize);
    }

    // ── as a member ────────────────────────────────────────────────────────────────────────────────────────

    /// Becomes a member that is attached to no home. All states are stale.
    pub(in crate::object) fn follow(&mut self) {
        let was_home = self.role != Role::Member;
        self.changes = None;
        if !self.change_role(Role::Member) {
            return;
        }
        self.idle_claims.clear();
        self.balance = Balance::default();
        for key in self.all_objects() {
            self.take_waits(key);
            self.set_unserved(key, false);
            let object = &self.objects[key as usize];
            let mut cell = object.cell.lock(&mut self.wake_ups);
            for lease in object.sinks().filter(|_| was_home) {
                self.serial += 1;
                lease.begin_posting(self.serial, cell.as_mut().and_then(|it| it.last_of(lease)));
            }
            if let Some(cell) = cell {
                cell.lose_home(self.now);
            }
        }
    }

    /// Begins to note changes for a home, to which all contracts are new. Returns the sinks to be claimed.
    pub(in crate::object) fn attach(
        &mut self,
        uplink: Waker,
    ) -> Vec<(ObjectDescriptor, Arc<Lease>)> {
        let own = self.contracts.iter().filter(|(_, record)| self.concerns_home(record));
        let contracts = own.map(|(_, record)| (record.id, true)).collect();
        self.changes = Some(Changes { contracts, uplink });
        self.take_last_states(|lease| lease.unconfirmed().is_none());
        let sinks = self.objects.iter().flat_map(|(_, object)| {
            object.sinks().map(|lease| (object.cell.descriptor.clone(), lease.clone()))
        });
        self.last_states().map(|it| (it.object.clone(), it.lease.clone())).chain(sinks).collect()
    }

    pub(in crate::object) fn last_states(&self) -> impl Iterator<Item = &LastState> {
        self.last_states.values().filter(|last| last.lease.unconfirmed().is_some())
    }

    /// Whether a sink has ended, and a home has yet to answer its last state. The answer wakes the sink's task.
    pub(in crate::object) fn awaits_answer(&self, sink: &Lease) -> bool {
        self.last_states.contains_key(&sink.serial) && sink.unconfirmed().is_some()
    }

    fn take_last_states(&mut self, takes: impl Fn(&Lease) -> bool) -> Vec<LastState> {
        let taken = self.last_states.extract_if(.., |_, last| takes(&last.lease));
        let taken: Vec<_> = taken.map(|(_, last)| last).collect();
        self.wake_ups.add(taken.iter().filter_map(|last| last.lease.register(None)));
        taken
    }

    pub(in crate::object) fn has_contract(&self, id: ContractId) -> bool {
        self.find_contract(id).is_some()
    }

    /// Ends a sink of which the home takes no more states.
    pub(in crate::object) fn revoke(&mut self, lease: &Lease) {
        self.note_verdict(lease);
        self.release(lease);
        self.last_states.remove(&lease.serial);
        self.wake_ups.add(lease.register(None));
    }

    pub(super) fn concerns_home(&self, record: &Record) -> bool {
        self.is_own(record.node) && record.terms != Terms::Hold
    }

    pub(super) fn wake_uplink(&mut self) {
        self.wake_ups.add(self.changes.as_ref().map(|changes| changes.uplink.clone()));
    }

    pub(super) fn note(&mut self, id: ContractId, change: fn(&mut Changes, ContractId)) {
        if self.concerns_home(self.contract(id.key))
            && let Some(changes) = &mut self.changes
        {
            change(changes, id);
            self.wake_uplink();
        }
    }

    /// Takes the oldest contract that has changed, with what it says now. A contract that was removed says nothing.
    pub(in crate::object) fn next_change(
        &mut self,
    ) -> Option<(ContractId, Option<(Target, Terms)>)> {
        let (id, _) = self.changes.as_mut()?.contracts.pop_first()?;
        let object = |key| self.object(key).cell.descriptor.clone();
        Some((id, self.find_contract(id).map(|record| (record.describe(object), record.terms))))
    }

    /// Opens a sink that the home has granted. None if the contract is gone, or at its limit.
    pub(in crate::object) fn grant(
        &mut self,
        id: ContractId,
        descriptor: ObjectDescriptor,
    ) -> Option<Arc<Lease>> {
        (self.role == Role::Member && self.may_expose(id, &descriptor)).then(|| {
            let object = self.find_or_create(descriptor);
            let lease = self.open_sink(id.key, object);
            lease.begin_posting(lease.serial, None);
            lease
        })
    }

    fn may_expose(&self, id: ContractId, descriptor: &ObjectDescriptor) -> bool {
        let record = self.find_contract(id).filter(|it| self.has_quorum && it.is_below_limit());
        record.is_some_and(|record| match &record.target {
            Target::Object(key) => self.object(*key).cell.descriptor == *descriptor,
            Target::Tag(tag) => descriptor.tags().any(|it| it == *tag),
        })
    }
}
