//! The statistics of a node in the OpenMetrics text format.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::{NodeStats, PoolStats, SubscriberStats, TopicStats};
use crate::base::metrics::{Families, Family, Value, counter, gauge, labels, seconds};
use crate::node::identity::NodeId;

/// A family, and how to read its value from the report on a topic, a pool or a subscriber.
type Metric<T, V = u64> = (Family, fn(&T) -> V);

const TOPIC_METRICS: &[Metric<TopicStats>] = &[
    (gauge("topic_subscriptions", "Subscriptions of this node."), |it| it.subscriptions as u64),
    (counter("topic_received", "Messages of other nodes."), |it| it.received),
    (counter("topic_undelivered", "Messages that may not have been handled."), |it| it.undelivered),
    (counter("topic_unheard", "Broadcasts that have found no subscriber."), |it| it.unheard),
];

const SUBSCRIBER_METRICS: &[Metric<SubscriberStats>] = &[
    (counter("subscriber_sent", "Messages sent to a subscriber on another node."), |it| it.sent),
    (counter("subscriber_handled", "Messages that are handled or undelivered."), |it| it.handled),
    (gauge("subscriber_waiting", "Messages that wait for it."), |it| it.waiting),
];

const POOL_METRICS: &[Metric<PoolStats, Value>] = &[
    (gauge("pool_workers", "Workers of a pool, or servers."), |it| it.workers.len().into()),
    (gauge("pool_waiting", "Jobs of this node that no worker has started."), |it| {
        it.waiting.into()
    }),
    (seconds("pool_oldest_seconds", "Age of the oldest waiting job."), |it| it.oldest.into()),
];

const WORKER_HELD: Family = gauge("worker_held", "Unfinished jobs of this node at a worker.");
const MEMBERS: Family = gauge("members", "Other members of the cluster.");
const MEMBER_CONNECTED: Family = gauge("member_connected", "1 for a member with a connection.");
const EVENTS: Family = counter("node_events", "Events of this node, by their kind.");

impl NodeStats {
    /// Returns the report in the OpenMetrics text format, which Prometheus and compatible systems read.
    ///
    /// The text is a whole exposition, with its end. [`Node::open_metrics`](crate::node::Node::open_metrics)
    /// returns one that also has the engine and the members.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let folder = tempfile::tempdir()?;
    /// # let node = mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new())?;
    /// let orders = node.topic::<u32>("orders")?;
    /// let _receiver = orders.subscribe()?;
    /// let text = node.stats().to_open_metrics();
    /// assert!(text.contains("mainspring_topic_subscriptions{topic=\"orders\"} 1\n"));
    /// # Ok(()) }
    /// ```
    pub fn to_open_metrics(&self) -> String {
        self.families().into_text()
    }

    fn families(&self) -> Families {
        let mut all = Families::default();
        let peers = self.peers.iter().filter_map(|peer| {
            Some((labels([("node", peer.id.name())]), Value::from(peer.round_trip?)))
        });
        all.add(seconds("node_round_trip_seconds", "Round trip to a connected node."), peers);
        for (family, value_of) in TOPIC_METRICS {
            let samples = self.topics.iter().map(|topic| {
                (labels([("topic", topic.name.as_str())]), Value::from(value_of(topic)))
            });
            all.add(*family, samples);
        }
        let subscribers: Vec<_> = self.topics.iter().flat_map(by_node).collect();
        for (family, value_of) in SUBSCRIBER_METRICS {
            let samples = subscribers.iter().map(|(topic, subscriber)| {
                let labels = labels([("topic", topic), ("node", subscriber.node.name())]);
                (labels, Value::from(value_of(subscriber)))
            });
            all.add(*family, samples);
        }
        self.add_pools(&mut all);
        all
    }

    fn add_pools(&self, all: &mut Families) {
        let pools =
            || self.topics.iter().flat_map(|it| it.pools.iter().map(|pool| (&*it.name, pool)));
        for (family, value_of) in POOL_METRICS {
            let samples = pools().map(|(topic, pool)| {
                (labels([("topic", topic), ("pool", &pool.name)]), value_of(pool))
            });
            all.add(*family, samples);
        }

        // The workers of a node that have no ids are one, since each sample needs labels of its own.
        let mut held = BTreeMap::<_, u64>::new();
        for (topic, pool) in pools() {
            for worker in &pool.workers {
                let (node, id) = (worker.node.name(), worker.id.as_deref().unwrap_or_default());
                let labels = [("topic", topic), ("pool", &pool.name), ("node", node), ("id", id)];
                let sum = held.entry(labels).or_default();
                *sum = sum.saturating_add(worker.held);
            }
        }
        all.add(WORKER_HELD, held.into_iter().map(|(pairs, sum)| (labels(pairs), sum.into())));
    }
}

impl Collector for NodeStats {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.families().encode(encoder)
    }
}

/// Returns the metrics of an engine, its node, the other members, and the counts of events.
pub(in crate::node) fn all_families(
    engine: &crate::Stats,
    node: &NodeStats,
    members: &[NodeId],
    events: &BTreeMap<&str, u64>,
) -> Families {
    let connected = node.peers.iter().filter(|peer| peer.round_trip.is_some());
    let connected: BTreeSet<_> = connected.map(|peer| &peer.id).collect();
    let links = members.iter().map(|member| {
        (labels([("node", member.name())]), u64::from(connected.contains(member)).into())
    });
    let events = events.iter().map(|(kind, count)| (labels([("kind", kind)]), (*count).into()));

    let mut own = Families::of([(MEMBERS, members.len().into())]);
    own.add(MEMBER_CONNECTED, links);
    own.add(EVENTS, events);
    engine.families().and(node.families()).and(own)
}

/// The subscribers of a topic. Those of one name are one, since each sample needs labels of its own.
///
/// The sums include the subscriptions that have ended, whose messages are all handled or undelivered. So no counter
/// falls when a subscription ends.
fn by_node(topic: &TopicStats) -> impl Iterator<Item = (&str, SubscriberStats)> {
    let mut nodes = BTreeMap::new();
    for subscriber in &topic.subscribers {
        let sum = nodes.entry(subscriber.node.name()).or_insert_with(|| {
            let earlier = subscriber.sent_earlier;
            SubscriberStats { sent: earlier, handled: earlier, waiting: 0, ..subscriber.clone() }
        });
        // The figures may be those of another node.
        sum.sent = sum.sent.saturating_add(subscriber.sent);
        sum.handled = sum.handled.saturating_add(subscriber.handled);
        sum.waiting = sum.waiting.saturating_add(subscriber.waiting);
    }
    nodes.into_values().map(|node| (topic.name.as_str(), node))
}
