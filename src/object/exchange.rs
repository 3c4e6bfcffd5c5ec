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
/// This is a handle. Clones belong to the same exchange. Contracts go on when the last handle is dropped.
///
/// An object is named by `(tags, value)`, by `(value,)`, by a `serde_json::Value` or by an [`ObjectDescriptor`].
///
/// ```
/// use futures_util::StreamExt;
/// use mainspring::object::{Exchange, JsonDeserializeState, JsonSerializeState, ObjectState};
///
/// # smol::block_on(async {
/// let exchange = Exchange::new();
/// let mut observe = exchange.object_observe_contract(("speed",)).build();
/// let mut expose = exchange.object_expose_contract(("speed",)).build();
///
/// let sink = expose.next().await.unwrap();
/// sink.publish(ObjectState::new(88).json_serialize())?;
///
/// let mut states = observe.next().await.unwrap();
/// assert_eq!(states.next().await.unwrap().json_deserialize::<u32>().data, 88);
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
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
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// let engine = mainspring::Engine::new();
    /// let exchange = Exchange::on(&engine);
    /// let mut observe = exchange.object_observe_contract(("limit",)).build();
    /// let mut expose = exchange.object_expose_contract(("limit",)).build();
    /// let (mut orders, _desk) = engine.channel();
    ///
    /// let sink = expose.next().await.unwrap();
    /// sink.publish(ObjectState::new(500).json_serialize())?;
    /// let order = orders.send_stamped_async("buy").await?;
    ///
    /// let limit = observe.next().await.unwrap().next().await.unwrap();
    /// assert!(limit.version.number < order);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn on(engine: &Engine) -> Self {
        Self::builder().on(engine)
    }

    /// Returns the exchange of a node, which spans the cluster. It ends when the node leaves or is dropped.
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::{Engine, node::Node, object::*}};
    /// # smol::block_on(async {
    /// # let folder = tempfile::tempdir()?;
    /// # let start = |name| Node::builder().name(name).state_dir(folder.path()).start(&Engine::new());
    /// let (here, there) = (start("here")?, start("there")?);
    /// let mut expose = Exchange::of(&here).object_expose_contract(("speed",)).build();
    /// let mut observe = Exchange::of(&there).object_observe_contract(("speed",)).build();
    ///
    /// let sink = expose.next().await.unwrap();
    /// sink.publish(ObjectState::new(88).json_serialize())?;
    /// let state = observe.next().await.unwrap().next().await.unwrap();
    /// assert_eq!(state.json_deserialize::<u32>().data, 88);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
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
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// # let exchange = Exchange::new();
    /// let mut observe = exchange.object_observe_contract((["sensor"], "attic")).build();
    /// let states = observe.next().await.unwrap(); // at once, without an exposer
    /// assert_eq!(states.descriptor().json(), "attic");
    /// assert_eq!(states.current(), None);
    /// # });
    /// ```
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
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// # let exchange = Exchange::new();
    /// use futures_util::FutureExt;
    ///
    /// let mut expose = exchange.object_expose_contract(("speed",)).build();
    /// assert!(expose.next().now_or_never().is_none()); // no election without an observer
    ///
    /// let _observe = exchange.object_observe_contract(("speed",)).build();
    /// assert_eq!(expose.next().await.unwrap().descriptor().json(), "speed");
    /// # });
    /// ```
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
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// # let exchange = Exchange::new();
    /// let mut sensors = exchange.tag_observe_contract("sensor").build();
    /// let _lamp = exchange.object_expose_contract((["lamp"], "hall")).build();
    /// let _sensor = exchange.object_expose_contract((["sensor"], "attic")).build();
    /// assert_eq!(sensors.next().await.unwrap().descriptor().json(), "attic");
    /// # });
    /// ```
    pub fn tag_observe_contract(
        &self,
        tag: impl Into<Value>,
    ) -> ContractBuilder<TagObserveContract> {
        TagObserveContract::builder(&self.shared, TagDescriptor::new(tag).map(Target::Tag))
    }

    /// Begins a contract that offers to expose all objects with a tag.
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// # let exchange = Exchange::new();
    /// let mut lengths = exchange.tag_expose_contract("length").build();
    /// let mut question = exchange.object_observe_contract((["length"], "spring")).build();
    ///
    /// let sink = lengths.next().await.unwrap();
    /// let length = sink.descriptor().json().as_str().map(str::len);
    /// sink.publish(ObjectState::new(length).json_serialize())?;
    ///
    /// let answer = question.next().await.unwrap().next().await.unwrap();
    /// assert_eq!(answer.json_deserialize::<usize>().data, 6);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn tag_expose_contract(&self, tag: impl Into<Value>) -> ContractBuilder<TagExposeContract> {
        TagExposeContract::builder(&self.shared, TagDescriptor::new(tag).map(Target::Tag))
    }

    /// Returns the newest state of an object that this process observes. Takes no lock.
    ///
    /// A state appears when it has its sequence number. During another thread's pass, that can be after `publish`.
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// # let exchange = Exchange::new();
    /// let speed = ObjectDescriptor::try_from(("speed",))?;
    /// let _observe = exchange.object_observe_contract(&speed).build();
    /// let mut expose = exchange.object_expose_contract(&speed).build();
    /// assert_eq!(exchange.state(&speed), None);
    ///
    /// let sink = expose.next().await.unwrap();
    /// sink.publish(ObjectState::new(88).json_serialize())?;
    /// assert_eq!(*exchange.state(&speed).unwrap().data, b"88");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn state(&self, object: &ObjectDescriptor) -> Option<ObjectState> {
        self.shared.registry.get(object)?.state()
    }

    /// Returns the state that an object had in this process at the sequence number of a cut. Takes no lock.
    ///
    /// The object has to stay alive from the cut to the call.
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// # let exchange = Exchange::new();
    /// let speed = ObjectDescriptor::try_from(("speed",))?;
    /// let _observe = exchange.object_observe_contract(&speed).build();
    /// let mut expose = exchange.object_expose_contract(&speed).build();
    /// let sink = expose.next().await.unwrap();
    ///
    /// sink.publish(ObjectState::new(88).json_serialize())?;
    /// let cut = exchange.engine().cut()?;
    /// sink.publish(ObjectState::new(99).json_serialize())?;
    /// assert_eq!(*exchange.state_at(&speed, &cut)?.unwrap().data, b"88");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    ///
    /// [`Foreign`](AddressError::Foreign) if the cut is of another engine, and the object has had a state.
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
    ///
    /// ```
    /// # use mainspring::object::*;
    /// let exchange = Exchange::new();
    /// let _observe = exchange.object_observe_contract(("speed",)).build();
    /// let _elected = exchange.object_expose_contract(("speed",)).build();
    /// let _standby = exchange.object_expose_contract(("speed",)).build();
    ///
    /// let speed = &exchange.snapshot().objects[0];
    /// assert_eq!(speed.exposer.as_deref(), Some("local"));
    /// assert_eq!((speed.observers.len(), speed.standbys.len()), (1, 1));
    /// ```
    pub fn snapshot(&self) -> ExchangeSnapshot {
        self.shared.with(|table| table.snapshot())
    }

    /// Waits until there is a home, and it has answered the contracts that this process has now.
    ///
    /// After that, a contract that is elected has its sink ready, and a contract for a tag has a stream for each
    /// object. The states may still be on their way. The wait also ends when the node leaves.
    ///
    /// ```
    /// # use {futures_util::{FutureExt, StreamExt}, mainspring::{Engine, node::Node, object::*}};
    /// # let folder = tempfile::tempdir()?;
    /// # let node = Node::builder().state_dir(folder.path()).start(&Engine::new())?;
    /// let exchange = Exchange::of(&node);
    /// let _observe = exchange.object_observe_contract(("speed",)).build();
    /// let mut expose = exchange.object_expose_contract(("speed",)).build();
    /// exchange.settled().wait();
    /// assert!(expose.next().now_or_never().flatten().is_some()); // elected
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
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

    /// Makes [`Node::leave`] return false unless another node has confirmed this state, which is about to be published.
    ///
    /// The next call replaces the state.
    #[cfg(feature = "net")]
    #[doc(hidden)] // for the command `expose`
    pub fn require_arrival(&self, state: &ObjectState) {
        self.shared.arrival.require(&state.data);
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
///
/// ```
/// # use {futures_util::StreamExt, mainspring::object::*};
/// # smol::block_on(async {
/// let exchange = Exchange::builder().state_max(4).on(&mainspring::Engine::new());
/// let _observe = exchange.object_observe_contract(("motto",)).build();
/// let mut expose = exchange.object_expose_contract(("motto",)).build();
///
/// let sink = expose.next().await.unwrap();
/// let refused = sink.publish(ObjectState::new("too long").json_serialize()).unwrap_err();
/// assert_eq!(refused.reason, SinkReason::TooLarge { max: 4 });
/// # });
/// ```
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
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// let exchange = Exchange::builder().linger(std::time::Duration::ZERO).on(&mainspring::Engine::new());
    /// let observe = exchange.object_observe_contract(("speed",)).build();
    /// let mut expose = exchange.object_expose_contract(("speed",)).build();
    /// let sink = expose.next().await.unwrap();
    ///
    /// drop(observe);
    /// assert!(sink.has_ended());
    /// # });
    /// ```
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
