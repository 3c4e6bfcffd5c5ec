//! `Object`: the contracts, leases and times of one object in the table.
//!
//! Most objects have at most one expose contract, one stream and one sink, and no timer. Anything beyond that is boxed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use crate::object::cell::Cell;
use crate::object::lease::{ContractId, Key, Lease};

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
    exposers: BTreeSet<Key>,
    /// By contract.
    streams: BTreeMap<Key, Arc<Lease>>,
    sinks: Vec<Arc<Lease>>,
    waits: Option<Box<Waits>>,
}

/// The times of one object.
#[derive(Default, PartialEq)]
pub(super) struct Waits {
    /// When the exposer of an object without observers stops.
    pub(super) linger: Option<Instant>,
    /// When the successor's time is up.
    pub(super) warm_up: Option<Instant>,
    /// The contracts that have resigned, and the ends of their pauses.
    pub(super) resigned: Vec<(ContractId, Instant)>,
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
        let first = (self.exposer != NONE).then_some(self.exposer);
        first.into_iter().chain(self.more.iter().flat_map(|more| &more.exposers).copied())
    }

    pub(super) fn add_exposer(&mut self, contract: Key) {
        match self.exposer {
            NONE => self.exposer = contract,
            _ => _ = self.more.get_or_insert_default().exposers.insert(contract),
        }
    }

    pub(super) fn remove_exposer(&mut self, contract: Key) {
        if self.exposer == contract {
            self.exposer = self.take_more(|more| more.exposers.pop_first()).unwrap_or(NONE);
        } else {
            self.take_more(|more| more.exposers.take(&contract));
        }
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
            more.exposers.len() + more.streams.len() + more.sinks.len() == 0 && more.waits.is_none()
        });
        taken
    }
}
