//! `Exchange`: where observers and exposers meet. `builder` has its settings.

mod builder;

pub use builder::ExchangeBuilder;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::cell::Written;
#[cfg(feature = "net")]
use super::cluster::Network;
use super::descriptor::{ObjectDescriptor, TagDescriptor};
use super::error::{DescriptorError, ReadError};
use super::handle::contract::{
    ContractBuilder, ObjectExposeContract, ObjectObserveContract, TagExposeContract,
    TagObserveContract,
};
#[cfg(any(feature = "net", feature = "websocket"))]
use super::handle::question::Question;
use super::handle::read;
use super::shared::Shared;
use super::state::ObjectState;
use super::table::{ExchangeSnapshot, Table, Target};
#[cfg(feature = "net")]
use crate::node::Node;
#[cfg(any(feature = "net", feature = "websocket"))]
use crate::sync::Waiting;
use crate::sync::cooperative;
use crate::{AddressError, Cut, Engine};

/// Hands out contracts, elects an exposer for each observed object, and carries its states to the observers.
///
/// This is a handle. Clones belong to the same exchange. Contracts go on when the last handle is dropped.
///
/// An object is named by `(tags, value)`, by `(value,)`, by a `serde_json::Value` or by an [`ObjectDescriptor`].
/// [Porting](crate::manual::porting#from-hakuban) lists the differences from hakuban's `Exchange`.
///
/// Each exchange has a thread for its timers, which starts on demand, and ends after a second without a timer.
///
/// After the engine is closed, the next state is refused, and that ends all contracts, streams and sinks. A home then
/// gives up its leadership.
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
///
/// # Blocking
///
/// Reading takes no lock, unless a stream has to wait. Changes of contracts take one lock of the exchange. A change for
/// a tag holds it for all objects with that tag, and the table of names is rebuilt under it as it grows. Elected
/// exposers and readers in the process go on meanwhile.
#[derive(Clone)]
pub struct Exchange {
    pub(super) shared: Arc<Shared>,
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
        Self::over(Self::builder().open(node))
    }

    #[cfg(feature = "net")]
    fn over(network: Arc<Network>) -> Self {
        Self { shared: network.shared.clone(), network: Some(network) }
    }

    /// Returns the settings of a new exchange.
    pub fn builder() -> ExchangeBuilder {
        ExchangeBuilder::new()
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

    /// Observes an object until it has a live state, and returns that state.
    ///
    /// The call counts as an observer while it waits, so an exposer is elected for it. To read often, keep a contract.
    ///
    /// ```
    /// # use {mainspring::object::*, std::time::Duration};
    /// let exchange = Exchange::new();
    /// let mut expose = exchange.object_expose_contract(("speed",)).build();
    /// std::thread::spawn(move || {
    ///     let mut sink = expose.recv().unwrap();
    ///     sink.publish(ObjectState::new(88).json_serialize()).unwrap();
    ///     sink.wait_ended();
    /// });
    ///
    /// assert_eq!(exchange.read(("speed",), Duration::from_secs(60))?.json::<u32>()?, 88);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until there is a live state, or the time is up. In a task, use
    /// [`read_async`](Self::read_async).
    ///
    /// # Errors
    ///
    /// If the descriptor is invalid, the exchange has ended, or the time is up. A time-out returns a stale state, if
    /// one is known.
    pub fn read(
        &self,
        object: impl TryInto<ObjectDescriptor, Error: Into<DescriptorError>>,
        timeout: Duration,
    ) -> Result<ObjectState, ReadError> {
        read::live_within(self.object_observe_contract(object), timeout)
    }

    /// Observes an object until it has a live state, and returns that state. It waits for an exposer without a limit.
    ///
    /// # Cancel safety
    ///
    /// Safe: the observer is withdrawn.
    ///
    /// # Errors
    ///
    /// If the descriptor is invalid, or the exchange has ended.
    pub async fn read_async(
        &self,
        object: impl TryInto<ObjectDescriptor, Error: Into<DescriptorError>>,
    ) -> Result<ObjectState, ReadError> {
        cooperative(read::live(self.object_observe_contract(object), &mut None)).await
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
    /// On a node that is not the home, a cut shows the states that had reached that node. Links skip states, so the
    /// home may never have had this combination.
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

    /// Returns the most bytes of a state. A client takes this limit from the root of its tree when it connects.
    pub fn state_max(&self) -> usize {
        self.shared.state_max()
    }

    /// Whether this exchange reaches objects that a secret or a token protects.
    #[cfg(feature = "websocket")]
    pub(super) fn is_protected(&self) -> bool {
        self.is_of_node() || self.shared.has_token.get().is_some()
    }

    pub(super) fn is_of_node(&self) -> bool {
        #[cfg(feature = "net")]
        return self.network.is_some();
        #[cfg(not(feature = "net"))]
        false
    }

    /// Moves objects to exposers that have less load, at once. Only the home does so.
    ///
    /// Without this call, the home begins such moves a second after a load has changed.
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
    /// object. The states may still be on their way. In a tree, the answer is that of the root. The wait also ends when
    /// the exchange leaves.
    ///
    /// ```
    /// # use {futures_util::{FutureExt, StreamExt}, mainspring::object::*};
    /// # let exchange = Exchange::new();
    /// let _observe = exchange.object_observe_contract(("speed",)).build();
    /// let mut expose = exchange.object_expose_contract(("speed",)).build();
    /// exchange.settled().wait();
    /// assert!(expose.next().now_or_never().flatten().is_some()); // elected
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[cfg(any(feature = "net", feature = "websocket"))]
    pub fn settled(&self) -> Waiting<()> {
        Waiting::new(Question::ask(&self.shared))
    }

    /// Asks the home for all objects and tags of the cluster. Returns none if no home answers within three seconds.
    #[cfg(feature = "net")]
    pub fn cluster_snapshot(&self) -> Waiting<Option<ExchangeSnapshot>> {
        match &self.network {
            Some(network) => network.snapshot(),
            None => Waiting::new(std::future::ready(Some(self.snapshot()))),
        }
    }

    /// Makes `leave`, of the node or of the connector, return false unless this state has reached an observer's node.
    ///
    /// Otherwise `leave` only asks whether the home has the last states. A program that reports one value and ends
    /// uses this to learn whether another process has the value. An observer in the same exchange may not count.
    ///
    /// Call this first, and then publish the state or a clone of it: an equal state with data of its own does not
    /// count. An exchange has one required state, so the next call replaces it.
    ///
    /// In a tree, the state has arrived when the root has delivered it to one of its clients that observes the object.
    /// That client may be a router, with the observer below it. `mainspring expose --exit` succeeds by this rule.
    ///
    /// ```
    /// # #[cfg(feature = "net")] {
    /// # use {mainspring::{Engine, node::Node, object::*}, std::time::Duration};
    /// # let folder = tempfile::tempdir()?;
    /// let node = Node::builder().state_dir(folder.path()).start(&Engine::new())?;
    /// let exchange = Exchange::of(&node);
    ///
    /// let state = ObjectState::new(b"done".to_vec().into());
    /// exchange.require_arrival(&state);
    /// assert!(!node.leave(Duration::from_millis(100)).wait()); // no observer has got it
    /// # }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn require_arrival(&self, state: &ObjectState) {
        let mut required = self.shared.required.lock();
        *required = None; // first, because the state may be the same
        *required = Some(self.shared.arrivals.watch(&state.data, std::task::Waker::noop()));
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
