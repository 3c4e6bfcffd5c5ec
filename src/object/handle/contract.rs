//! The four contracts, and their builder.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;

use super::leased::Leased;
use super::sink::ObjectStateSink;
use super::stream::ObjectStateStream;
use super::wait;
use crate::RecvTimeoutError;
use crate::object::error::{ContractError, Denial, DescriptorError};
use crate::object::lease::{ContractId, Key};
use crate::object::shared::Shared;
use crate::object::table::{LOCAL, Losses, Target, Terms};
use crate::sync::block_on;

/// A contract of any kind. It stands in the table until this is dropped.
pub(in crate::object) struct Contract {
    shared: Arc<Shared>,
    pub(in crate::object) id: ContractId,
}

impl Contract {
    pub(in crate::object) fn new(
        shared: &Arc<Shared>,
        node: Key,
        target: Target,
        terms: Terms,
    ) -> Self {
        Self { shared: shared.clone(), id: shared.with(|table| table.add(node, target, terms)) }
    }

    pub(in crate::object) fn poll_lease(&self, cx: &Context<'_>) -> Poll<Option<Leased>> {
        let mut waker = Some(cx.waker().clone());
        let offer = ready!(self.shared.with(|table| table.poll_offer(self.id, &mut waker)));
        Poll::Ready(offer.map(|(lease, cell)| Leased { shared: self.shared.clone(), cell, lease }))
    }

    pub(in crate::object) fn losses(&self) -> Losses {
        self.shared.with(|table| table.losses(self.id))
    }

    pub(in crate::object) fn denial(&self) -> Option<Denial> {
        self.shared.with(|table| table.denial(self.id))
    }

    /// Changes the capacity or the limit.
    pub(in crate::object) fn amend(&self, change: impl FnOnce(&mut u32, &mut u32)) {
        self.shared.with(|table| table.amend(self.id, change));
    }
}

impl Drop for Contract {
    fn drop(&mut self) {
        self.shared.with(|table| table.remove(self.id));
    }
}

/// The settings of a new contract of the type `C`. An [`Exchange`](crate::object::Exchange) creates it.
#[must_use = "`build` makes the contract"]
pub struct ContractBuilder<C> {
    shared: Arc<Shared>,
    target: Result<Target, DescriptorError>,
    terms: Terms,
    wrap: fn(Contract) -> C,
}

impl<C> ContractBuilder<C> {
    /// Makes the contract.
    ///
    /// ```
    /// # use mainspring::object::*;
    /// let refused = Exchange::new().object_observe_contract((u64::MAX,)).try_build();
    /// assert_eq!(refused.unwrap_err(), ContractError::Descriptor(DescriptorError::InexactNumber));
    /// ```
    ///
    /// # Errors
    ///
    /// If the descriptor is invalid, or the node has too many contracts.
    pub fn try_build(self) -> Result<C, ContractError> {
        let Self { shared, target, terms, wrap } = self;
        let (target, max) =
            (target.map_err(ContractError::Descriptor)?, shared.limits.contracts_max);
        let id = shared
            .with(|table| (table.local_contracts() < max).then(|| table.add(LOCAL, target, terms)));
        Ok(wrap(Contract { id: id.ok_or(ContractError::TooMany { max })?, shared }))
    }

    /// Makes the contract. For descriptors that come from outside the program, use [`try_build`](Self::try_build).
    ///
    /// # Panics
    ///
    /// If the descriptor is invalid, or the node has too many contracts.
    #[track_caller]
    pub fn build(self) -> C {
        match self.try_build() {
            Ok(contract) => contract,
            Err(error) => panic!("{error}"),
        }
    }

    fn amend(mut self, change: impl FnOnce(&mut u32, &mut u32)) -> Self {
        if let Terms::Expose { capacity, limit } = &mut self.terms {
            change(capacity, limit);
        }
        self
    }
}

impl<C> fmt::Debug for ContractBuilder<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ContractBuilder").field(&self.target).field(&self.terms).finish()
    }
}

macro_rules! contract {
    ($(#[$doc:meta])* $name:ident: $terms:expr => $item:ident) => {
        $(#[$doc])*
        ///
        /// Dropping the contract ends all that it has yielded. The contract itself ends only with its node or its
        /// engine, or when an upstream [denies](Self::denial) it.
        #[must_use = "dropping a contract withdraws it"]
        pub struct $name(Contract);

        impl $name {
            pub(in crate::object) fn builder(
                shared: &Arc<Shared>,
                target: Result<Target, DescriptorError>,
            ) -> ContractBuilder<Self> {
                ContractBuilder { shared: shared.clone(), target, terms: $terms, wrap: Self }
            }

            /// Returns why an upstream has ended the contract, if it has.
            pub fn denial(&self) -> Option<Denial> {
                self.0.denial()
            }

            /// Waits for what the contract yields next. Returns none when the contract has ended.
            ///
            /// # Blocking
            ///
            /// Blocks the thread until the contract yields or ends. In a task, use the `Stream`.
            pub fn recv(&mut self) -> Option<$item> {
                block_on(poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)))
            }

            /// Waits for what the contract yields next, but no longer than `timeout`.
            ///
            /// # Blocking
            ///
            /// Blocks the thread until the contract yields or ends, or the time is up.
            ///
            /// # Errors
            ///
            /// [`Timeout`](RecvTimeoutError::Timeout), or [`Closed`](RecvTimeoutError::Closed) when the contract has
            /// ended.
            pub fn recv_timeout(&mut self, timeout: Duration) -> Result<$item, RecvTimeoutError> {
                wait::recv_timeout(timeout, |cx| Pin::new(&mut *self).poll_next(cx))
            }
        }

        impl Stream for $name {
            type Item = $item;

            fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<$item>> {
                self.0.poll_lease(cx).map(|leased| leased.map($item::new))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    };
}

const EXPOSE: Terms = Terms::Expose { capacity: 1, limit: u32::MAX };

contract! {
    /// Observes one object, and keeps it alive. Yields a stream at once, and another one when that is dropped.
    ObjectObserveContract: Terms::Observe => ObjectStateStream
}

contract! {
    /// Observes all objects with a tag, and keeps none of them alive. Yields a stream for each, and another one when
    /// that is dropped.
    ///
    /// An object that ends before its stream is yielded is not lost: the stream comes later, and has the last state.
    TagObserveContract: Terms::Observe => ObjectStateStream
}

contract! {
    /// Offers to expose one object, and keeps it alive. Yields a sink each time that it is elected.
    ///
    /// A second contract stands by, and is elected when the first one goes:
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// # let exchange = Exchange::new();
    /// let _observe = exchange.object_observe_contract(("speed",)).build();
    /// let mut first = exchange.object_expose_contract(("speed",)).build();
    /// let mut standby = exchange.object_expose_contract(("speed",)).build();
    /// let sink = first.next().await.unwrap();
    ///
    /// drop(first);
    /// assert!(sink.has_ended());
    /// assert!(!standby.next().await.unwrap().has_ended());
    /// # });
    /// ```
    ///
    /// In an election, the contracts of one node for single objects have a common load. In a planned change, the
    /// successor keeps its sink for as long as it needs for its first state. Only after five seconds can another
    /// contract take its place, and each further successor has twice the time.
    ObjectExposeContract: EXPOSE => ObjectStateSink
}

contract! {
    /// Offers to expose all objects with a tag, and keeps none of them alive. Yields a sink each time that it is
    /// elected for one.
    ///
    /// The load of the contract is its number of objects. An exposer that works in a loop runs it in
    /// [`for_each_till_next`](crate::object::ObjectStreamExt::for_each_till_next), so that the end of the sink cancels
    /// it.
    ///
    /// ```rust
    /// use futures_util::StreamExt;
    /// use mainspring::object::*;
    ///
    /// #[tokio::main]
    /// async fn main() {
    ///     let exchange = Exchange::new();
    ///     let squares = exchange.tag_expose_contract("square").with_limit(1000).build();
    ///     tokio::spawn(squares.for_each_concurrent(None, |mut sink| async move {
    ///         let square = sink.descriptor().json().as_f64().map(|number| number * number);
    ///         if sink.publish(ObjectState::new(square).json_serialize()).is_ok() {
    ///             while sink.next().await.is_some() {}
    ///         }
    ///     }));
    ///
    ///     let mut question = exchange.object_observe_contract((["square"], 12)).build();
    ///     let answer = question.next().await.unwrap().next().await.unwrap();
    ///     assert_eq!(answer.json_deserialize::<f64>().data, 144.0);
    /// }
    /// ```
    TagExposeContract: EXPOSE => ObjectStateSink
}

impl TagObserveContract {
    /// Returns how many objects have ended, and were dropped before the contract could yield their streams.
    ///
    /// The last states of 10,000 objects wait for a contract, and at most 64 MiB. Beyond that, the oldest ones are
    /// dropped. The contract's task is woken when the count grows.
    ///
    /// If an object ends and begins again while a link between nodes is behind, the contract may get only the newest
    /// state. The earlier lives of that object are not counted.
    pub fn missed(&self) -> u64 {
        self.0.losses().missed
    }

    /// Returns how often the node has lost its home, other than by a short break or by an orderly change.
    ///
    /// In a tree, each broken connection on the way to the root counts.
    ///
    /// Objects that came and went in such a gap are unknown, and [`missed`](Self::missed) does not count them. The
    /// contract's task is woken when the count grows.
    ///
    /// The home keeps the last state of an object that has ended until the observer's node has confirmed it. That state
    /// is lost if the home dies first, or declares the node dead. Both count as a gap.
    pub fn gaps(&self) -> u64 {
        self.0.losses().gaps
    }
}

impl ContractBuilder<ObjectExposeContract> {
    /// Sets the weight of the contract in elections: 1 by default. With 0 it is not elected.
    pub fn with_capacity(self, capacity: u32) -> Self {
        self.amend(|it, _| *it = capacity)
    }
}

impl ContractBuilder<TagExposeContract> {
    /// Sets the contract's share of the objects: 1 by default. Twice the capacity gets twice as many, and 0 gets none.
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// # let exchange = Exchange::new();
    /// use futures_util::FutureExt;
    ///
    /// let mut small = exchange.tag_expose_contract("job").build();
    /// let mut large = exchange.tag_expose_contract("job").with_capacity(2).build();
    /// let _jobs = [1, 2, 3].map(|job| exchange.object_observe_contract((["job"], job)).build());
    ///
    /// let sinks = |contract: &mut TagExposeContract| -> Vec<_> {
    ///     std::iter::from_fn(|| contract.next().now_or_never()?).collect()
    /// };
    /// let (few, many) = (sinks(&mut small), sinks(&mut large));
    /// assert_eq!((few.len(), many.len()), (1, 2));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn with_capacity(self, capacity: u32) -> Self {
        self.amend(|it, _| *it = capacity)
    }

    /// Sets the most sinks that the contract has open at once. Further objects go to other contracts, or wait.
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// # let exchange = Exchange::new();
    /// use futures_util::FutureExt;
    ///
    /// let mut worker = exchange.tag_expose_contract("job").with_limit(1).build();
    /// let _jobs = [1, 2].map(|job| exchange.object_observe_contract((["job"], job)).build());
    /// let _first = worker.next().await.unwrap();
    /// assert!(worker.next().now_or_never().is_none()); // the second job waits
    ///
    /// worker.set_limit(2);
    /// assert_eq!(worker.next().await.unwrap().descriptor().json(), 2);
    /// # });
    /// ```
    pub fn with_limit(self, sinks: u32) -> Self {
        self.amend(|_, it| *it = sinks)
    }
}

impl ObjectExposeContract {
    /// Changes the capacity. With 0, the contract hands the object over without a gap, as soon as another one can take
    /// it.
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// # let exchange = Exchange::new();
    /// let _observe = exchange.object_observe_contract(("speed",)).build();
    /// let mut old = exchange.object_expose_contract(("speed",)).build();
    /// let mut new = exchange.object_expose_contract(("speed",)).build();
    /// let old_sink = old.next().await.unwrap();
    /// old_sink.publish(ObjectState::new(88).json_serialize())?;
    ///
    /// old.set_capacity(0);
    /// let new_sink = new.next().await.unwrap();
    /// assert!(!old_sink.has_ended()); // until the successor's first state
    /// new_sink.publish(ObjectState::new(89).json_serialize())?;
    /// assert!(old_sink.has_ended());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn set_capacity(&self, capacity: u32) {
        self.0.amend(|it, _| *it = capacity);
    }
}

impl TagExposeContract {
    /// Changes the capacity. With 0, the contract hands its objects over without a gap, as soon as others can take
    /// them.
    pub fn set_capacity(&self, capacity: u32) {
        self.0.amend(|it, _| *it = capacity);
    }

    /// Changes the most sinks that the contract has open at once. A lower limit ends no sink.
    pub fn set_limit(&self, sinks: u32) {
        self.0.amend(|_, it| *it = sinks);
    }
}
