//! The statistics of a node in the OpenMetrics text format.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Write};

use super::{NodeStats, PoolStats, SubscriberStats, TopicStats};
use crate::engine::open_metrics::{END, Escaped, Family, Value, counter, gauge, seconds};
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
    (gauge("pool_waiting", "Jobs of this node that no worker has begun."), |it| it.waiting.into()),
    (seconds("pool_oldest_seconds", "Age of the oldest waiting job."), |it| it.oldest.into()),
];

const WORKER_HELD: Family = gauge("worker_held", "Unfinished jobs of this node at a worker.");
const MEMBERS: Family = gauge("members", "Other members of the cluster.");
const MEMBER_CONNECTED: Family = gauge("member_connected", "1 for a member with a connection.");
const EVENTS: Family = counter("node_events", "Events of this node, by their kind.");

/// The labels of a sample: names and values.
struct Labels<'a, const N: usize>([(&'static str, &'a str); N]);

impl<const N: usize> Display for Labels<'_, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (name, value)) in self.0.iter().enumerate() {
            let before = if index == 0 { '{' } else { ',' };
            write!(f, "{before}{name}=\"{}\"", Escaped(value))?;
        }
        f.write_char('}')
    }
}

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
        let mut text = String::new();
        self.write_open_metrics(&mut text).expect("a string takes everything");
        text + END
    }

    fn write_open_metrics(&self, out: &mut String) -> fmt::Result {
        let peers = self.peers.iter().filter_map(|peer| {
            Some((Labels([("node", peer.id.name())]), Value::from(peer.round_trip?)))
        });
        seconds("node_round_trip_seconds", "Round trip to a connected node.").write(out, peers)?;
        for (family, value_of) in TOPIC_METRICS {
            let samples = self.topics.iter().map(|topic| {
                (Labels([("topic", topic.name.as_str())]), Value::from(value_of(topic)))
            });
            family.write(out, samples)?;
        }
        let subscribers: Vec<_> = self.topics.iter().flat_map(by_node).collect();
        for (family, value_of) in SUBSCRIBER_METRICS {
            let samples = subscribers.iter().map(|(topic, subscriber)| {
                let labels = Labels([("topic", topic), ("node", subscriber.node.name())]);
                (labels, Value::from(value_of(subscriber)))
            });
            family.write(out, samples)?;
        }
        self.write_pools(out)
    }

    fn write_pools(&self, out: &mut String) -> fmt::Result {
        let pools =
            || self.topics.iter().flat_map(|it| it.pools.iter().map(|pool| (&*it.name, pool)));
        for (family, value_of) in POOL_METRICS {
            let samples = pools().map(|(topic, pool)| {
                (Labels([("topic", topic), ("pool", &pool.name)]), value_of(pool))
            });
            family.write(out, samples)?;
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
        WORKER_HELD.write(out, held.into_iter().map(|(labels, sum)| (Labels(labels), sum.into())))
    }
}

/// Returns one text for an engine, its node, the other members, and the counts of events.
pub(in crate::node) fn whole_text(
    engine: &crate::Stats,
    node: &NodeStats,
    members: &[NodeId],
    events: &BTreeMap<&str, u64>,
) -> String {
    let mut text = engine.to_open_metrics();
    text.truncate(text.len() - END.len());

    let connected = node.peers.iter().filter(|peer| peer.round_trip.is_some());
    let connected: BTreeSet<_> = connected.map(|peer| &peer.id).collect();
    let links = members.iter().map(|member| {
        (Labels([("node", member.name())]), u64::from(connected.contains(member)).into())
    });
    let events = events.iter().map(|(kind, count)| (Labels([("kind", kind)]), (*count).into()));

    let written = (node.write_open_metrics(&mut text))
        .and_then(|()| MEMBERS.write(&mut text, [("", members.len().into())]))
        .and_then(|()| MEMBER_CONNECTED.write(&mut text, links))
        .and_then(|()| EVENTS.write(&mut text, events));
    written.expect("a string takes everything");
    text + END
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
