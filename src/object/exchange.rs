//! `Exchange`: where observers and exposers meet.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::cell::Written;
#[cfg(feature = "net")]
use super::cluster::{HomeOffer, Network, Site};
use super::descriptor::{ObjectDescriptor, TagDescriptor};
use super::error::DescriptorError;
use super::handle::contract::{
    ContractBuilder, ObjectExposeContract, ObjectObserveContract, TagExposeContract,
    TagObserveContract,
};
use super::shared::{Limits, Shared};
use super::state::ObjectState;
use super::table::{ExchangeSnapshot, Table, Target};
#[cfg(feature = "net")]
use crate::node::{Node, Waiting};
use crate::{AddressError, Cut, Engine};

/// Hands out contracts, elects an exposer for each observed object, and carries its states to the observers.
///
/// This is a handle. Clones belong to the same exchange, and contracts go on when the last one is dropped.
///
/// An object is named by `(tags, value)`, by `(value,)`, by a `serde_json::Value` or by an [`ObjectDescriptor`].
///
/// # Deadlocks
///
/// The exchange writes states under its locks, and a write can run the engine's callbacks. So a callback of a
/// [`Marker`](crate::Marker) may read states, and must not use or drop contracts, streams and sinks of the same engine.
#[derive(Clone)]
pub struct Exchange {
    shared: Arc<Shared>,
    #[cfg(feature = "net")]
    network: Option<Arc<Network>>,
}

impl Exchange {
    /// Creates an exchange for this process, with an engine of its own.
    pub fn new() -> Self {
        Self::on(&Engine::new())
    }

    /// Creates an exchange for this process. Its states are in one order with the messages of `engine`.
    pub fn on(engine: &Engine) -> Self {
        Self::builder().on(engine)
    }

    /// Returns the exchange of a node, which spans the cluster. It ends when the node leaves or is dropped.
    #[cfg(feature = "net")]
    pub fn of(node: &Node) -> Self {
        Self::builder().of(node)
    }

    /// Returns the settings of a new exchange.
    pub fn builder() -> ExchangeBuilder {
        ExchangeBuilder {
            limits: Limits { state_max: 16 << 20, contracts_max: 250_000 },
            linger: Duration::from_millis(100),
            #[cfg(feature = "net")]
            offer: HomeOffer::Always,
        }
    }

    /// Begins a contract that observes one object.
    pub fn object_observe_contract(
        &self,
        object: impl TryInto<ObjectDescriptor, Error: Into<DescriptorError>>,
    ) -> ContractBuilder<ObjectObserveContract> {
        ObjectObserveContract::builder(
            &self.shared,
            object.try_into().map(Target::Object).map_err(Into::into),
        )
    }

    /// Begins a contract that offers to expose one object.
    pub fn object_expose_contract(
        &self,
        object: impl TryInto<ObjectDescriptor, Error: Into<DescriptorError>>,
    ) -> ContractBuilder<ObjectExposeContract> {
        ObjectExposeContract::builder(
            &self.shared,
            object.try_into().map(Target::Object).map_err(Into::into),
        )
    }

    /// Begins a contract that observes all objects with a tag.
    pub fn tag_observe_contract(
        &self,
        tag: impl Into<Value>,
    ) -> ContractBuilder<TagObserveContract> {
        TagObserveContract::builder(&self.shared, TagDescriptor::new(tag).map(Target::Tag))
    }

    /// Begins a contract that offers to expose all objects with a tag.
    pub fn tag_expose_contract(&self, tag: impl Into<Value>) -> ContractBuilder<TagExposeContract> {
        TagExposeContract::builder(&self.shared, TagDescriptor::new(tag).map(Target::Tag))
    }

    /// Returns the newest state of an object that this process observes. Takes no lock.
    pub fn state(&self, object: &ObjectDescriptor) -> Option<ObjectState> {
        self.shared.registry.get(object)?.state()
    }

    /// Returns the state that an object had in this process at the sequence number of a cut. Takes no lock.
    ///
    /// The object has to stay alive from the cut to the call.
    ///
    /// # Errors
    ///
    /// [`Foreign`](AddressError::Foreign) if the cut is of another engine.
    pub fn state_at(
        &self,
        object: &ObjectDescriptor,
        cut: &Cut,
    ) -> Result<Option<ObjectState>, AddressError> {
        let cell = self.shared.registry.get(object);
        let Some(slot) = cell.as_ref().and_then(|cell| cell.slot.get()) else { return Ok(None) };
        Ok(cut.read_inner(slot)?.as_ref().and_then(Written::state))
    }

    /// Returns the engine, which takes [cuts](Engine::cut).
    pub fn engine(&self) -> &Engine {
        &self.shared.engine
    }

    /// Moves objects to exposers that have lost load. Only the home does so.
    ///
    /// New objects, new exposers and changed capacities are balanced without this call.
    pub fn rebalance(&self) {
        self.shared.with(Table::review_all);
    }

    /// Returns the objects and tags that this process knows.
    pub fn snapshot(&self) -> ExchangeSnapshot {
        self.shared.with(|table| table.snapshot())
    }

    /// Waits until there is a home, and it has answered the contracts that this process has now.
    ///
    /// After that, a contract that is elected has its sink ready, and a contract for a tag has a stream for each
    /// object. The states may still be on their way. The wait also ends when the node leaves.
    #[cfg(feature = "net")]
    pub fn settled(&self) -> Waiting<()> {
        self.network.as_ref().map_or_else(|| Waiting::new(async {}), |network| network.settled())
    }

    /// Asks the home for all objects and tags of the cluster. Returns none if no home answers within three seconds.
    #[cfg(feature = "net")]
    pub fn cluster_snapshot(&self) -> Waiting<Option<ExchangeSnapshot>> {
        match &self.network {
            Some(network) => network.snapshot(),
            None => Waiting::new(std::future::ready(Some(self.snapshot()))),
        }
    }
}

impl Default for Exchange {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exchange").finish_non_exhaustive()
    }
}

/// The settings of a new exchange. Created by [`Exchange::builder`].
#[derive(Clone, Debug)]
#[must_use]
pub struct ExchangeBuilder {
    limits: Limits,
    linger: Duration,
    #[cfg(feature = "net")]
    offer: HomeOffer,
}

impl ExchangeBuilder {
    /// Sets the most bytes of a state: 16 MiB by default, and at most 1 GiB. All nodes of a cluster need the same
    /// limit.
    pub fn state_max(mut self, bytes: usize) -> Self {
        self.limits.state_max = bytes.min(1 << 30);
        self
    }

    /// Sets how long an exposer goes on after the last observer has gone: 100 ms by default, and at most a year.
    ///
    /// An observer that returns in this time finds the state live. In a cluster, the setting of the home counts.
    pub fn linger(mut self, time: Duration) -> Self {
        self.linger = time.min(Duration::from_secs(365 * 24 * 3600));
        self
    }

    /// Creates an exchange for this process. Its states are in one order with the messages of `engine`.
    pub fn on(self, engine: &Engine) -> Exchange {
        let limits = Limits { contracts_max: usize::MAX, ..self.limits };
        Exchange {
            shared: Shared::new(engine, limits, self.linger, None),
            #[cfg(feature = "net")]
            network: None,
        }
    }
}

#[cfg(feature = "net")]
impl ExchangeBuilder {
    /// Sets the most contracts of one node: 250,000 by default. All nodes of a cluster need the same limit.
    pub fn contracts_max(mut self, contracts: usize) -> Self {
        self.limits.contracts_max = contracts.min(1 << 30);
        self
    }

    /// Sets whether the node offers to be the home of the cluster: [`Always`](HomeOffer::Always) by default.
    pub fn home(mut self, offer: HomeOffer) -> Self {
        self.offer = offer;
        self
    }

    /// Returns the exchange of a node, which spans the cluster. A node has one, with the settings of the first call.
    pub fn of(self, node: &Node) -> Exchange {
        let shared = || Shared::new(node.engine(), self.limits, self.linger, None);
        let network = Network::of(node, self.offer, shared);
        Exchange { shared: network.shared.clone(), network: Some(network) }
    }

    /// Creates an exchange whose network and time are the caller's.
    #[doc(hidden)] // for tests
    pub fn simulated(self, id: u64, name: &str, now: std::time::Instant) -> (Exchange, Site) {
        let shared = Shared::new(&Engine::new(), self.limits, self.linger, Some(now));
        (
            Exchange { shared: shared.clone(), network: None },
            Site::new(shared, id, name, self.offer),
        )
    }
}
