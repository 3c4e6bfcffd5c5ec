//! `Object`: the contracts, leases and times of one object in the table.
//!
//! Most objects have at most one expose contract, one stream and one sink, and no timer. Anything beyond that is boxed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::ranking::Ranking;
use crate::object::cell::Cell;
use crate::object::lease::{ContractId, Key, Lease};
use crate::object::time::Instant;

/// No contract has this key.
const NONE: Key = Key::MAX;

pub(super) struct Object {
    pub(super) cell: Arc<Cell>,
    /// How many contracts name this object to observe or to hold it. They keep its state.
    pub(super) keepers: u32,
    /// One of the expose contracts that name this object. This and the next two are empty only if `more` has none.
    exposer: Key,
    stream: Option<Arc<Lease>>,
    sink: Option<Arc<Lease>>,
    more: Option<Box<More>>,
}

#[derive(Default)]
struct More {
    exposers: BTreeSet<Place>,
    /// By contract.
    streams: BTreeMap<Key, Arc<Lease>>,
    sinks: Vec<Arc<Lease>>,
    waits: Option<Box<Waits>>,
    /// The contracts that have resigned, by the ends of their pauses. Never empty.
    resigned: Option<Box<Ranking<Instant>>>,
}

/// Sorts the expose contracts that name an object. Those of one node have one load, so the first of them is their best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    has_resigned: bool,
    node: Key,
    capacity: Reverse<u32>,
    id: ContractId,
}

impl Place {
    pub(super) fn new(id: ContractId, node: Key, capacity: u32) -> Self {
        Self { has_resigned: false, node, capacity: Reverse(capacity), id }
    }

    fn first_of(node: Key) -> Self {
        Self::new(ContractId::MIN, node, u32::MAX)
    }
}

/// The times of one object.
#[derive(Default, PartialEq)]
pub(super) struct Waits {
    /// When the exposer of an object without observers stops.
    pub(super) linger: Option<Instant>,
    /// From when another contract may take the successor's place.
    pub(super) warm_up: Option<Instant>,
    /// How many successors in a row were too late.
    pub(super) late_successors: u32,
}

impl Object {
    pub(super) fn new(cell: Arc<Cell>) -> Self {
        Self { cell, keepers: 0, exposer: NONE, stream: None, sink: None, more: None }
    }

    /// Whether any contract names this object, and so keeps it alive.
    pub(super) fn is_named(&self) -> bool {
        self.keepers > 0 || self.exposer != NONE
    }

    pub(super) fn is_observed(&self) -> bool {
        self.is_named() && self.stream.is_some()
    }

    /// The expose contracts that name this object.
    pub(super) fn exposers(&self) -> impl Iterator<Item = Key> {
        let others = self.more.iter().flat_map(|more| &more.exposers).map(|place| place.id.key);
        self.first_exposer().into_iter().chain(others)
    }

    fn first_exposer(&self) -> Option<Key> {
        (self.exposer != NONE).then_some(self.exposer)
    }

    /// Some expose contracts that `may` be elected, with the best of each node among them. `may` has to refuse the
    /// contracts that have resigned, those without a capacity, and those of a node that is not `permitted`.
    pub(super) fn best_exposers(
        &self,
        permitted: impl Fn(Key) -> bool,
        may: impl Fn(Key) -> bool,
    ) -> impl Iterator<Item = Key> {
        let first = self.first_exposer().filter(|key| may(*key));
        let mut from = Place::first_of(0);
        first.into_iter().chain(std::iter::from_fn(move || {
            loop {
                let rest = self.more.as_ref()?.exposers.range(from..);
                let node = rest.clone().next().filter(|it| !it.has_resigned)?.node;
                from = Place::first_of(node + 1);
                let mut open = rest.take_while(|it| **it < from && it.capacity.0 > 0);
                if permitted(node)
                    && let Some(best) = open.find(|it| may(it.id.key))
                {
                    return Some(best.id.key);
                }
            }
        }))
    }

    pub(super) fn add_exposer(&mut self, place: Place) {
        let place = Place { has_resigned: self.has_resigned(place.id), ..place };
        match self.exposer {
            NONE => self.exposer = place.id.key,
            _ => _ = self.more.get_or_insert_default().exposers.insert(place),
        }
    }

    pub(super) fn remove_exposer(&mut self, place: Place) {
        let place = Place { has_resigned: self.has_resigned(place.id), ..place };
        if self.exposer == place.id.key {
            let next = self.take_more(|more| more.exposers.pop_first());
            self.exposer = next.map_or(NONE, |next| next.id.key);
        } else {
            self.take_more(|more| more.exposers.take(&place));
        }
    }

    pub(super) fn resigned(&self) -> Option<&Ranking<Instant>> {
        self.more.as_ref()?.resigned.as_deref()
    }

    pub(super) fn has_resigned(&self, contract: ContractId) -> bool {
        self.resigned().is_some_and(|resigned| resigned.contains(contract))
    }

    /// Puts a contract, for the object or for a tag, behind all others.
    pub(super) fn resign(&mut self, place: Place, pause_end: Instant) {
        let more = self.more.get_or_insert_default();
        more.resigned.get_or_insert_default().set(place.id, pause_end);
        if more.exposers.remove(&place) {
            more.exposers.insert(Place { has_resigned: true, ..place });
        }
    }

    pub(super) fn forget_resignation(&mut self, contract: ContractId) {
        self.take_more(|more| {
            more.resigned.as_mut()?.remove(contract);
            more.resigned.take_if(|resigned| resigned.is_empty())
        });
    }

    /// A lease for each observe contract.
    pub(super) fn streams(&self) -> impl Iterator<Item = &Arc<Lease>> {
        self.stream.iter().chain(self.more.iter().flat_map(|more| more.streams.values()))
    }

    pub(super) fn add_stream(&mut self, lease: Arc<Lease>) {
        match self.stream {
            None => self.stream = Some(lease),
            _ => _ = self.more.get_or_insert_default().streams.insert(lease.contract.key, lease),
        }
    }

    /// Removes the stream of a contract, or without a contract any stream.
    pub(super) fn remove_stream(&mut self, contract: Option<Key>) -> Option<Arc<Lease>> {
        let first = self.stream.as_ref()?.contract.key;
        if let Some(contract) = contract.filter(|it| *it != first) {
            return self.take_more(|more| more.streams.remove(&contract));
        }
        let next = self.take_more(|more| more.streams.pop_first());
        std::mem::replace(&mut self.stream, next.map(|(_, lease)| lease))
    }

    /// The sink of the exposer.
    pub(super) fn sink(&self) -> Option<&Arc<Lease>> {
        self.sink.as_ref()
    }

    pub(super) fn successor(&self) -> Option<&Arc<Lease>> {
        self.more.as_ref()?.sinks.first()
    }

    /// The sink of the exposer, then that of its successor.
    pub(super) fn sinks(&self) -> impl DoubleEndedIterator<Item = &Arc<Lease>> {
        self.sink.iter().chain(self.more.as_ref().map_or(&[][..], |more| &more.sinks))
    }

    pub(super) fn add_sink(&mut self, lease: Arc<Lease>) {
        match self.sink {
            None => self.sink = Some(lease),
            _ => self.more.get_or_insert_default().sinks.push(lease),
        }
    }

    /// Removes the first sink that `ends`.
    pub(super) fn remove_sink(&mut self, ends: impl Fn(&Lease) -> bool) -> Option<Arc<Lease>> {
        let is_first = ends(self.sink.as_ref()?);
        let later = self.take_more(|it| it.sinks.extract_if(.., |it| is_first || ends(it)).next());
        if is_first { std::mem::replace(&mut self.sink, later) } else { later }
    }

    pub(super) fn waits_mut(&mut self) -> &mut Waits {
        self.more.get_or_insert_default().waits.get_or_insert_default()
    }

    pub(super) fn take_waits(&mut self) -> Waits {
        self.take_more(|more| more.waits.take()).map(|waits| *waits).unwrap_or_default()
    }

    /// Takes something out of the box, and frees the box if that was the last.
    fn take_more<R>(&mut self, take: impl FnOnce(&mut More) -> Option<R>) -> Option<R> {
        let taken = take(self.more.as_mut()?);
        self.more.take_if(|more| {
            more.exposers.len() + more.streams.len() + more.sinks.len() == 0
                && more.waits.is_none()
                && more.resigned.is_none()
        });
        taken
    }
}
