//! The election: which contract gets the sink of an object, and when.
//!
//! - An observed object goes to the contract with the least load for its capacity. A contract for a tag has its own
//!   load. The contracts of one node for single objects have a common one.
//! - The object moves if its share would be strictly lower at another contract. Each move lowers the product of the
//!   factorials of all loads, divided by the capacities in use, so the moves come to an end.
//! - A move is planned: the successor gets a sink, and its first state ends the exposer's.
//! - A successor that is late keeps its sink until another contract can take its place. That one has twice the time.
//! - A contract that drops its sink has resigned. It comes after all others for this object, and not before a pause.

use std::sync::Arc;
use std::time::Duration;

use super::object::Waits;
use super::role::LastState;
use super::{Record, Role, Table, Tag, Target};
use crate::base::log;
use crate::object::error::{SinkError, SinkReason};
use crate::object::lease::{Key, Lease};
use crate::object::state::{ObjectState, StaleReason};
use crate::object::time::Instant;

/// How long a contract that has resigned does not get the object again.
const BACKOFF: Duration = Duration::from_millis(100);
/// How long the first successor has for its first state, before it can be replaced.
const WARM_UP: Duration = Duration::from_secs(5);
/// The time doubles so often, to about six hours.
const DOUBLINGS_MAX: u32 = 12;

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
        let object = self.object(key);
        let is_observed = object.is_observed();

        let lingers = !is_observed && object.sink().is_some();
        waits.linger = lingers.then(|| waits.linger.unwrap_or(now + self.linger));
        if waits.linger.take_if(|until| *until <= now).is_some() {
            self.depose(key, |_| true);
        }

        if let Some(late) = self.object(key).successor().cloned()
            && waits.warm_up <= Some(now)
            && (self.contract(late.contract.key).capacity() == 0 || self.choose(key).is_some())
        {
            log!(WARN, object = self.object(key).cell.descriptor; "a new exposer has sent no state in time");
            self.note_resignation(&late);
            self.depose(key, |lease| lease.serial == late.serial);
            waits.late_successors = (waits.late_successors + 1).min(DOUBLINGS_MAX);
        }

        if self.object(key).successor().is_none() {
            if is_observed && let Some(best) = self.choose(key) {
                self.open_sink(best, key);
            }
            let successor = self.object(key).successor();
            waits.warm_up = successor.map(|_| now + WARM_UP * (1 << waits.late_successors));
        }

        let last = self.object(key).sinks().next_back().map(|lease| lease.contract.key);
        let is_unserved = is_observed && last.is_none_or(|it| self.contract(it).capacity() == 0);
        if !is_unserved && waits.warm_up.is_none() {
            waits.late_successors = 0;
        }
        let is_contested = last.is_some() && self.exposers_of(key).nth(1).is_some();
        self.balance.set_contested(key, is_contested);
        self.set_unserved(key, is_unserved);
        self.put_waits(key, waits);
    }

    pub(super) fn set_unserved(&mut self, key: Key, is_unserved: bool) {
        for name in self.objects[key as usize].cell.descriptor.tag_texts() {
            let Some(tag) = self.tags.get_mut(name) else { continue };
            _ = if is_unserved { tag.unserved.insert(key) } else { tag.unserved.remove(&key) };
        }
    }

    // ── sinks ──────────────────────────────────────────────────────────────────────────────────────────────

    pub(super) fn open_sink(&mut self, contract: Key, object: Key) -> Arc<Lease> {
        log!(
            DEBUG,
            object = self.object(object).cell.descriptor,
            node = self.nodes[self.contract(contract).node as usize].name;
            "an exposer gets a sink"
        );
        let lease = self.offer(contract, object);
        self.contracts[contract as usize].sinks += 1;
        self.charge(object, -1);
        self.object_mut(object).add_sink(lease.clone());
        self.charge(object, 1);
        lease
    }

    pub(super) fn end_sinks(&mut self, key: Key, ends: impl Fn(&Lease) -> bool) {
        if !self.object(key).sinks().any(|lease| ends(lease)) {
            return;
        }
        self.charge(key, -1);
        while let Some(lease) = self.object_mut(key).remove_sink(&ends) {
            let object = &self.objects[key as usize];
            log!(DEBUG, object = object.cell.descriptor; "a sink ends");
            // First the cell, so that a sink that has ended cannot write.
            if let Some(mut cell) = object.cell.lock(&mut self.wake_ups)
                && cell.is_written_by(&lease)
            {
                cell.make_stale(StaleReason::ExposerLost, self.now);
            }
            lease.end(&mut self.wake_ups);
            self.offers.remove(&(lease.contract.key, lease.serial));
            let contract = lease.contract.key;
            let is_own = self.is_own(self.contract(contract).node);
            let record = &mut self.contracts[contract as usize];
            if !record.is_below_limit() {
                self.freed.push(record.id);
            }
            record.sinks -= 1;
            if is_own && lease.unconfirmed().is_some() {
                let object = object.cell.descriptor.clone();
                let target = record.describe(|_| object.clone());
                self.last_states.insert(lease.serial, LastState { object, target, lease });
            }
            self.update_rank(contract);
        }
        self.charge(key, 1);
    }

    pub(super) fn note_resignation(&mut self, lease: &Lease) {
        if let Role::Home(_) = self.role {
            let place = self.contract(lease.contract.key).place();
            self.objects[lease.object as usize].resign(place, self.now + BACKOFF);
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
            _ if !self.has_quorum => return Err(SinkReason::NoQuorum.with(state)),
            _ if lease.is_over() => return Err(SinkReason::Deposed.with(state)),
            Role::Member => {
                let posted = lease.post(state, &mut self.wake_ups);
                return posted.map_err(|state| SinkReason::Deposed.with(state));
            }
            Role::Home(office) | Role::Gathering(office) => office,
        };
        let cell = &self.objects[lease.object as usize].cell;
        cell.open(&self.engine, &mut self.wake_ups).take_over((lease, office), state, self.now)?;
        self.depose(lease.object, |other| other.serial < lease.serial);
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
                if !self.contract(id.key).is_full()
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
        let pause = self.object(key).resigned().and_then(|it| it.next_above(self.now));
        let times = [pause, waits.linger, waits.warm_up, self.reserved_until(key)];
        if let Some(first) = times.into_iter().flatten().filter(|it| *it > self.now).min() {
            self.timers.set(key, first);
        }
        if waits != Waits::default() {
            *self.object_mut(key).waits_mut() = waits;
        }
    }

    /// When [`handle_timers`](Self::handle_timers) has work next.
    pub(in crate::object) fn next_timer(&self) -> Option<Instant> {
        self.timers.first().into_iter().chain(self.balance.due()).min()
    }

    pub(in crate::object) fn handle_timers(&mut self) {
        while let Some(object) = self.timers.take_due(self.now) {
            self.review(object);
        }
        self.balance.take_due(self.now).into_iter().for_each(|object| self.review(object));
    }
}
