//! The election: which contract gets the sink of an object, and when.
//!
//! - An observed object goes to the contract with the least load for its capacity. A contract for a tag has its own
//!   load. The contracts of one node for single objects have a common one.
//! - The object moves if its share would be strictly lower at another contract. Each move lowers the product of the
//!   factorials of all loads, divided by the capacities in use, so the moves come to an end.
//! - A move is planned: the successor gets a sink, and its first state ends the exposer's.
//! - A contract that drops its sink has resigned. It comes after all others for this object, and not before a pause.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::object::Waits;
use super::role::LastState;
use super::{LOCAL, Record, Role, Table, Tag, Target, Terms};
use crate::object::error::{SinkError, SinkReason};
use crate::object::lease::{ContractId, Key, Lease};
use crate::object::state::{ObjectState, StaleReason};

/// How long a contract that has resigned does not get the object again.
const BACKOFF: Duration = Duration::from_millis(100);
/// How long a successor has for its first state. After that it counts as having resigned.
const WARM_UP: Duration = Duration::from_secs(5);

impl Waits {
    fn pause_of(&self, contract: ContractId) -> Option<Instant> {
        self.resigned.iter().find(|(id, _)| *id == contract).map(|(_, until)| *until)
    }

    fn resign(&mut self, contract: ContractId, now: Instant) {
        self.resigned.retain(|(id, _)| *id != contract);
        self.resigned.push((contract, now + BACKOFF));
    }
}

impl Record {
    fn capacity(&self) -> u32 {
        if let Terms::Expose { capacity, .. } = self.terms { capacity } else { 0 }
    }

    pub(super) fn is_below_limit(&self) -> bool {
        matches!(self.terms, Terms::Expose { limit, .. } if self.sinks < limit)
    }

    pub(super) fn is_for_tag(&self) -> bool {
        matches!(self.target, Target::Tag(_))
    }
}

impl Tag {
    /// The objects that wait take turns, so none is overtaken for ever.
    fn next_unserved(&mut self) -> Option<Key> {
        self.served = *self.unserved.range(self.served + 1..).chain(&self.unserved).next()?;
        Some(self.served)
    }
}

impl Table {
    pub(super) fn elect(&mut self, key: Key) {
        let (now, mut waits) = (self.now, self.take_waits(key));
        waits.resigned.retain(|(id, _)| self.find_contract(*id).is_some());
        let object = self.object(key);
        let is_observed = object.is_observed();

        let lingers = !is_observed && object.sink().is_some();
        waits.linger = lingers.then(|| waits.linger.unwrap_or(now + self.linger));
        if waits.linger.take_if(|until| *until <= now).is_some() {
            self.end_sinks(key, |_| true);
        }
        if let Some(late) = self.object(key).successor().cloned()
            && waits.warm_up <= Some(now)
        {
            waits.resign(late.contract, now);
            self.end_sinks(key, |lease| lease.serial == late.serial);
        }
        if self.object(key).successor().is_none() {
            if is_observed && let Some(best) = self.choose(key, &waits) {
                self.open_sink(best, key);
            }
            waits.warm_up = self.object(key).successor().map(|_| now + WARM_UP);
        }
        let last =
            self.object(key).sinks().next_back().map(|lease| self.contract(lease.contract.key));
        self.set_unserved(key, is_observed && last.is_none_or(|record| record.capacity() == 0));
        self.put_waits(key, waits);
    }

    /// Returns the contract that should get a sink: as the exposer, or as its successor.
    fn choose(&self, key: Key, waits: &Waits) -> Option<Key> {
        let exposer = self.object(key).sink().map(|lease| self.contract(lease.contract.key));
        // The load with this object, for the capacity.
        let share = |record: &Record| {
            let is_counted =
                exposer.is_some_and(|it| std::ptr::eq(self.load(it), self.load(record)));
            f64::from(self.load(record) + u32::from(!is_counted)) / f64::from(record.capacity())
        };
        let is_needed = exposer.is_none_or(|exposer| exposer.capacity() == 0);
        let candidates = self.exposers_of(key).filter(|record| {
            record.capacity() > 0
                && record.is_below_limit()
                && waits.pause_of(record.id).is_none_or(|until| is_needed && until <= self.now)
                && exposer.is_none_or(|exposer| share(record) < share(exposer))
        });
        // The bits of positive floats sort as the floats do.
        let best = candidates.min_by_key(|it| {
            (waits.pause_of(it.id), share(it).to_bits(), it.is_for_tag(), it.node != LOCAL, it.id)
        });
        best.map(|record| record.id.key)
    }

    fn load<'a>(&'a self, record: &'a Record) -> &'a u32 {
        if record.is_for_tag() { &record.load } else { &self.nodes[record.node as usize].load }
    }

    /// Changes the load of the contract that has an object when the planned change is done.
    fn charge(&mut self, object: Key, change: i32) {
        let Some(lease) = self.objects[object as usize].sinks().next_back() else { return };
        let record = &mut self.contracts[lease.contract.key as usize];
        let common = &mut self.nodes[record.node as usize].load;
        let load = if record.is_for_tag() { &mut record.load } else { common };
        *load = load.strict_add_signed(change);
    }

    pub(super) fn set_unserved(&mut self, key: Key, is_unserved: bool) {
        for name in self.objects[key as usize].cell.descriptor.tag_texts() {
            let Some(tag) = self.tags.get_mut(name) else { continue };
            _ = if is_unserved { tag.unserved.insert(key) } else { tag.unserved.remove(&key) };
        }
    }

    // ── sinks ──────────────────────────────────────────────────────────────────────────────────────────────

    pub(super) fn open_sink(&mut self, contract: Key, object: Key) -> Arc<Lease> {
        let lease = self.offer(contract, object);
        self.contracts[contract as usize].sinks += 1;
        self.charge(object, -1);
        self.object_mut(object).add_sink(lease.clone());
        self.charge(object, 1);
        lease
    }

    pub(super) fn end_sinks(&mut self, key: Key, ends: impl Fn(&Lease) -> bool) {
        self.charge(key, -1);
        let object = &mut self.objects[key as usize];
        while let Some(lease) = object.remove_sink(&ends) {
            // First the cell, so that a sink that has ended cannot write.
            if let Some(mut cell) = object.cell.lock(&mut self.wake_ups)
                && cell.is_written_by(&lease)
            {
                cell.make_stale(StaleReason::ExposerLost, self.now);
            }
            lease.end(&mut self.wake_ups);
            self.offers.remove(&(lease.contract.key, lease.serial));
            let record = &mut self.contracts[lease.contract.key as usize];
            if !record.is_below_limit() {
                self.freed.push(record.id);
            }
            record.sinks -= 1;
            if record.node == LOCAL && lease.unconfirmed().is_some() {
                let object = object.cell.descriptor.clone();
                let target = record.describe(|_| object.clone());
                self.last_states.insert(lease.serial, LastState { object, target, lease });
            }
        }
        self.charge(key, 1);
    }

    pub(super) fn note_resignation(&mut self, lease: &Lease) {
        if let Role::Home(_) = self.role {
            self.objects[lease.object as usize].waits_mut().resign(lease.contract, self.now);
        }
    }

    /// Takes the first state of a sink. That of a successor deposes the exposer, in one write.
    pub(in crate::object) fn publish(
        &mut self,
        lease: &Lease,
        state: ObjectState,
    ) -> Result<(), SinkError> {
        let office = match self.role {
            Role::Leaving | Role::Closed => return Err(SinkReason::Closed.with(state)),
            _ if lease.is_over() => return Err(SinkReason::Deposed.with(state)),
            Role::Member => {
                let posted = lease.post(state, &mut self.wake_ups);
                return posted.map_err(|state| SinkReason::Deposed.with(state));
            }
            Role::Home(office) | Role::Gathering(office) => office,
        };
        let cell = &self.objects[lease.object as usize].cell;
        cell.open(&self.engine, &mut self.wake_ups).take_over((lease, office), state, self.now)?;
        self.end_sinks(lease.object, |other| other.serial < lease.serial);
        self.review(lease.object);
        Ok(())
    }

    /// Gives waiting objects to the contracts that have come below their limits. To be called after each change.
    pub(in crate::object) fn serve_waiting(&mut self) {
        while let Some(id) = self.freed.pop() {
            let Some(Record { target: Target::Tag(name), .. }) = self.find_contract(id) else {
                continue;
            };
            let name = name.clone();
            for _ in 0..self.tags[&name].unserved.len() {
                let record = self.contract(id.key);
                if record.is_below_limit()
                    && record.capacity() > 0
                    && let Some(object) = self.tags.get_mut(&name).and_then(Tag::next_unserved)
                {
                    self.review(object);
                } else {
                    break;
                }
            }
        }
    }

    // ── time ───────────────────────────────────────────────────────────────────────────────────────────────

    pub(super) fn take_waits(&mut self, key: Key) -> Waits {
        self.timers.clear(key);
        self.object_mut(key).take_waits()
    }

    fn put_waits(&mut self, key: Key, waits: Waits) {
        let pauses = waits.resigned.iter().map(|(_, until)| *until).filter(|it| *it > self.now);
        if let Some(first) = pauses.chain(waits.linger).chain(waits.warm_up).min() {
            self.timers.set(key, first);
        }
        if waits != Waits::default() {
            *self.object_mut(key).waits_mut() = waits;
        }
    }

    /// When [`handle_timers`](Self::handle_timers) has work next.
    pub(in crate::object) fn next_timer(&self) -> Option<Instant> {
        self.timers.first()
    }

    pub(in crate::object) fn handle_timers(&mut self) {
        while let Some(object) = self.timers.take_due(self.now) {
            self.review(object);
        }
    }
}
