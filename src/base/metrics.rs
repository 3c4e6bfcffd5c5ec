//! Metrics for Prometheus. Each layer lists its families and their samples, and prometheus-client writes them.

#![allow(dead_code, reason = "which layers there are depends on the features")]

use std::fmt;
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::{Registry, Unit};

/// Returns a collector for a registry of prometheus-client 0.26, which asks for new statistics at each scrape.
///
/// The function may return the statistics of an engine, a journal or a state machine, or the `metrics` of a node or a
/// listener. For several of one kind, give each a registry with a label of its own.
///
/// ```
/// use prometheus_client::{encoding::text::encode, registry::Registry};
///
/// let engine = mainspring::Engine::new();
/// let mut registry = Registry::default();
/// registry.register_collector(mainspring::collector(move || engine.stats()));
///
/// let mut text = String::new();
/// encode(&mut text, &registry)?;
/// assert!(text.contains("mainspring_clock 0\n"));
/// # Ok::<(), std::fmt::Error>(())
/// ```
#[cfg_attr(docsrs, doc(cfg(feature = "openmetrics")))]
pub fn collector<S: Collector>(
    stats: impl Fn() -> S + Send + Sync + 'static,
) -> Box<dyn Collector> {
    Box::new(Fresh(Box::new(stats)))
}

struct Fresh<S>(Box<dyn Fn() -> S + Send + Sync>);

impl<S: Collector> Collector for Fresh<S> {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        self.0().encode(encoder)
    }
}

impl<S> fmt::Debug for Fresh<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("mainspring::collector")
    }
}

/// Samples with one name and type. The name lacks its prefix.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Family {
    name: &'static str,
    kind: MetricType,
    is_in_seconds: bool,
    help: &'static str,
}

pub(crate) const fn counter(name: &'static str, help: &'static str) -> Family {
    Family { name, kind: MetricType::Counter, is_in_seconds: false, help }
}

pub(crate) const fn gauge(name: &'static str, help: &'static str) -> Family {
    Family { name, kind: MetricType::Gauge, is_in_seconds: false, help }
}

/// A gauge whose name ends with this unit.
pub(crate) const fn seconds(name: &'static str, help: &'static str) -> Family {
    Family { is_in_seconds: true, ..gauge(name, help) }
}

pub(crate) const fn histogram(name: &'static str, help: &'static str) -> Family {
    Family { kind: MetricType::Histogram, ..seconds(name, help) }
}

pub(crate) type Labels = Vec<(&'static str, String)>;

pub(crate) fn labels<const N: usize>(pairs: [(&'static str, &str); N]) -> Labels {
    pairs.map(|(name, value)| (name, value.to_owned())).into()
}

/// Returns the labels of a receiver, an outbox or a reader.
pub(crate) fn labels_of(id: u64, name: &Option<Box<str>>) -> Labels {
    labels_as(["id", "name"], id, name)
}

/// Returns an id and a name under these keys. An empty name is the same as none.
pub(crate) fn labels_as(
    [of_id, of_name]: [&'static str; 2],
    id: u64,
    name: &Option<Box<str>>,
) -> Labels {
    let name = name.as_deref().filter(|name| !name.is_empty());
    [(of_id, id.to_string())].into_iter().chain(name.map(|name| (of_name, name.into()))).collect()
}

#[derive(Clone, Debug)]
pub(crate) enum Value {
    Whole(u64),
    Seconds(f64),
    /// Each bucket has its upper bound, and the count since the bound before it.
    Histogram {
        sum: f64,
        count: u64,
        buckets: Vec<(f64, u64)>,
    },
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Self::Whole(number)
    }
}

impl From<usize> for Value {
    fn from(number: usize) -> Self {
        Self::Whole(number as u64)
    }
}

impl From<Duration> for Value {
    fn from(time: Duration) -> Self {
        Self::Seconds(time.as_secs_f64())
    }
}

/// The metrics of one moment.
#[derive(Debug, Default)]
pub(crate) struct Families(Vec<(Family, Vec<(Labels, Value)>)>);

impl Families {
    /// Begins with the families that have one sample, without labels.
    pub(crate) fn of<const N: usize>(values: [(Family, Value); N]) -> Self {
        Self(values.map(|(family, value)| (family, vec![(Labels::new(), value)])).into())
    }

    pub(crate) fn add(
        &mut self,
        family: Family,
        samples: impl IntoIterator<Item = (Labels, Value)>,
    ) {
        self.0.push((family, Vec::from_iter(samples)));
    }

    pub(crate) fn and(mut self, others: Self) -> Self {
        self.0.extend(others.0);
        self
    }

    pub(crate) fn into_text(self) -> String {
        let mut text = String::new();
        self.add_to(&mut text);
        text
    }

    /// Adds the families to a text in the OpenMetrics format, which may have its last line already.
    pub(crate) fn add_to(self, exposition: &mut String) {
        exposition.truncate(exposition.trim_suffix("# EOF\n").len());
        let mut registry = Registry::default();
        registry.register_collector(Box::new(self));
        text::encode(exposition, &registry).expect("a string takes everything");
    }
}

impl Collector for Families {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for (family, samples) in self.0.iter().filter(|(_, samples)| !samples.is_empty()) {
            // The encoder appends the unit.
            let unit = family.is_in_seconds.then_some(&Unit::Seconds);
            let name = family.name.strip_suffix("_seconds").filter(|_| unit.is_some());
            let name = format!("mainspring_{}", name.unwrap_or(family.name));
            let mut encoder = encoder.encode_descriptor(&name, family.help, unit, family.kind)?;

            for (labels, value) in samples {
                let mut sample = encoder.encode_family(labels)?;
                match (value, family.kind) {
                    (Value::Whole(it), MetricType::Counter) => {
                        ConstCounter::new(*it).encode(sample)
                    }
                    (Value::Seconds(it), MetricType::Counter) => {
                        ConstCounter::new(*it).encode(sample)
                    }
                    (Value::Whole(it), _) => sample.encode_gauge(it),
                    (Value::Seconds(it), _) => sample.encode_gauge(it),
                    (Value::Histogram { sum, count, buckets }, _) => {
                        sample.encode_histogram::<NoLabelSet>(*sum, *count, buckets, None)
                    }
                }?;
            }
        }
        Ok(())
    }
}
