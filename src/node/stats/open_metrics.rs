//! The statistics of a node in the OpenMetrics text format.

use std::fmt::{self, Display, Write};

use super::{NodeStats, SubscriberStats, TopicStats};
use crate::engine::open_metrics::{Escaped, Family, Value, counter, gauge, seconds};

/// A family, and how to read its value from the report on a topic or a subscriber.
type Metric<T> = (Family, fn(&T) -> u64);

const TOPIC_METRICS: &[Metric<TopicStats>] = &[
    (gauge("topic_subscriptions", "Subscriptions of this node."), |it| it.subscriptions as u64),
    (counter("topic_received", "Messages of other nodes."), |it| it.received),
    (counter("topic_undelivered", "Messages that may not have been handled."), |it| it.undelivered),
    (counter("topic_unheard", "Broadcasts that have found no subscriber."), |it| it.unheard),
];

const SUBSCRIBER_METRICS: &[Metric<SubscriberStats>] = &[
    (counter("subscriber_sent", "Messages sent to a subscriber on another node."), |it| it.sent),
    (counter("subscriber_handled", "Messages that it has handled."), |it| it.handled),
    (gauge("subscriber_waiting", "Messages that wait for it."), |it| it.waiting),
];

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
    /// The text is a whole exposition, with its end. So it needs an endpoint of its own, beside that of the
    /// [engine](crate::Stats::open_metrics).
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
        text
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
        out.write_str("# EOF\n")
    }
}

/// The subscribers of a topic. Those of one node are one: each sample needs labels of its own.
fn by_node(topic: &TopicStats) -> impl Iterator<Item = (&str, SubscriberStats)> {
    let mut nodes: Vec<SubscriberStats> = Vec::new();
    for subscriber in &topic.subscribers {
        match nodes.iter_mut().find(|known| known.node == subscriber.node) {
            Some(known) => {
                known.sent += subscriber.sent;
                known.handled += subscriber.handled;
                known.waiting += subscriber.waiting;
            }
            None => nodes.push(subscriber.clone()),
        }
    }
    nodes.into_iter().map(|node| (topic.name.as_str(), node))
}
