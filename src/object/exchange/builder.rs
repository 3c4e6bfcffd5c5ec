//! `ExchangeBuilder`: the settings of an exchange.

#[cfg(feature = "net")]
use std::sync::Arc;
use std::time::Duration;

use super::Exchange;
use crate::Engine;
#[cfg(feature = "net")]
use crate::node::Node;
#[cfg(feature = "net")]
use crate::object::cluster::{Network, Site};
#[cfg(feature = "net")]
use crate::object::error::SettingsError;
#[cfg(feature = "net")]
use crate::object::link::wire::HomeOffer;
#[cfg(feature = "net")]
use crate::object::permit::Quorum;
use crate::object::shared::{Limits, STATE_MAX_MAX, Shared};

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
    #[cfg(feature = "net")]
    quorum: Option<Quorum>,
    /// The settings that the program has named.
    named: Vec<(&'static str, IsInForce)>,
}

/// Compares one of the wanted settings with those in force.
type IsInForce = fn(&ExchangeBuilder, &ExchangeBuilder) -> bool;

impl ExchangeBuilder {
    pub(super) fn new() -> Self {
        Self {
            limits: Limits { state_max: 16 << 20, contracts_max: 250_000 },
            linger: Duration::from_millis(100),
            #[cfg(feature = "net")]
            offer: HomeOffer::Always,
            #[cfg(feature = "net")]
            quorum: None,
            named: Vec::new(),
        }
    }

    fn named(mut self, name: &'static str, is_in_force: IsInForce) -> Self {
        self.named.push((name, is_in_force));
        self
    }

    /// Sets the most bytes of a state: 16 MiB by default, and at most 1 GiB. All nodes of a cluster need the same
    /// limit. In a tree, the limit of the root counts.
    pub fn state_max(mut self, bytes: usize) -> Self {
        self.limits.state_max = bytes.min(STATE_MAX_MAX);
        self.named("state_max", |a, b| a.limits.state_max == b.limits.state_max)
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
        self.named("linger", |a, b| a.linger == b.linger)
    }

    /// Creates an exchange for this process. Its states are in one order with the messages of `engine`.
    pub fn on(self, engine: &Engine) -> Exchange {
        let limits = Limits { contracts_max: usize::MAX, ..self.limits };
        Exchange {
            shared: Shared::new(engine, limits, self.linger, None, None),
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
        self.named("contracts_max", |a, b| a.limits.contracts_max == b.limits.contracts_max)
    }

    /// Sets whether the node offers to be the home of the cluster: [`Always`](HomeOffer::Always) by default.
    ///
    /// - A new node looks for a home for 300 ms before it becomes one, and for some seconds if an address or a peer has
    ///   not answered. A node that cannot reach the home waits as long as its peers can.
    /// - A command other than `router` becomes the home only if no other program offers itself.
    /// - A new home takes a higher term, and waits up to 15 seconds for the contracts of the other nodes.
    /// - A new home that was paused, or on the smaller side of a partition, may have old states. So it finds the
    ///   previous home that most nodes had, and takes the states of those nodes.
    /// - When a partition heals, the side with more nodes wins. Between equal sides, the home's offer decides, and then
    ///   the higher term.
    pub fn home(mut self, offer: HomeOffer) -> Self {
        self.offer = offer;
        self.named("home", |a, b| a.offer == b.offer)
    }

    /// Lets exposers work only while a majority of the `voters`, which are names of nodes, supports their home.
    ///
    /// So a partition has exposers on one side at most. A node that is cut off ends its sinks within the time of the
    /// `lease`, which is at least 100 ms and at most an hour. The first election waits for that time, too. All nodes of
    /// a cluster need the same settings. See [the quorum](crate::object#a-quorum).
    ///
    /// - On a node that has lost the majority or its home, sinks refuse states with `SinkReason::NoQuorum`, and states
    ///   are stale with `StaleReason::NoQuorum`.
    /// - When the home changes, all sinks end. The next elections wait until the votes for the old home have expired.
    /// - A voter waits for one lease after its start, because a vote from before a restart may still be valid.
    /// - When a partition heals, the side with the majority of the voters wins, also against more nodes.
    ///
    /// ```
    /// # use {mainspring::{Engine, node::Node, object::*}, std::time::Duration};
    /// # let folder = tempfile::tempdir()?;
    /// let node = Node::builder().name("a").state_dir(folder.path()).start(&Engine::new())?;
    /// let exchange = Exchange::builder().quorum(["a", "b", "c"], Duration::from_secs(3)).of(&node)?;
    ///
    /// let _observe = exchange.object_observe_contract(("leader",)).build();
    /// let mut expose = exchange.object_expose_contract(("leader",)).build();
    /// assert!(expose.recv_timeout(Duration::from_millis(100)).is_err()); // one voter is no majority
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Panics
    ///
    /// If there is no voter.
    #[track_caller]
    pub fn quorum(
        mut self,
        voters: impl IntoIterator<Item: Into<String>>,
        lease: Duration,
    ) -> Self {
        let voters = voters.into_iter().map(Into::into).collect();
        let lease = lease.clamp(Duration::from_millis(100), Duration::from_secs(3600));
        let quorum = Quorum { voters, lease };
        assert!(!quorum.voters.is_empty(), "a quorum needs a voter");
        self.quorum = Some(quorum);
        self.named("quorum", |a, b| a.quorum == b.quorum)
    }

    /// Returns the exchange of a node, which spans the cluster. A node has one, with the settings of the first call.
    ///
    /// A peer that breaks the protocol or a limit loses its contracts until it starts again, and the node has an event
    /// `Refused`. No other peer is affected.
    ///
    /// # Errors
    ///
    /// If the node has its exchange already, and a setting that is named here differs from the one in force.
    pub fn of(self, node: &Node) -> Result<Exchange, SettingsError> {
        let network = self.open(node);
        let in_force = Self {
            limits: network.shared.limits,
            linger: network.linger,
            offer: network.offer,
            quorum: network.shared.permit.as_ref().map(|permit| permit.quorum.clone()),
            named: Vec::new(),
        };
        match self.named.iter().find(|(_, is_in_force)| !is_in_force(&self, &in_force)) {
            Some(&(setting, _)) => Err(SettingsError { setting }),
            None => Ok(Exchange::over(network)),
        }
    }

    /// Returns the network of a node. A new one gets these settings.
    pub(super) fn open(&self, node: &Node) -> Arc<Network> {
        let quorum = self.quorum.clone();
        let shared = || Shared::new(node.engine(), self.limits, self.linger, quorum, None);
        Network::of(node, self.offer, self.linger, shared)
    }

    /// Creates an exchange whose network and time are the caller's.
    #[doc(hidden)] // for tests
    pub fn simulated(self, id: u64, name: &str, now: std::time::Instant) -> (Exchange, Site) {
        let shared = Shared::new(&Engine::new(), self.limits, self.linger, self.quorum, Some(now));
        (
            Exchange { shared: shared.clone(), network: None },
            Site::new(shared, id, name, self.offer),
        )
    }
}
