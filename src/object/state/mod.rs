//! A state of an object: its data, format, version and freshness. `json` has the encoding that is built in.

mod json;

pub use json::{JsonDeserializeError, JsonDeserializeState, JsonSerializeState};

use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use super::time::Instant;
use crate::Seq;

/// The data that sinks take and streams yield. All readers of a process share it.
pub type DataBytes = Arc<Vec<u8>>;

/// One value of an object.
///
/// ```
/// use mainspring::object::{DataBytes, ObjectState};
///
/// let text = ObjectState::new("21,48").with_format(["CSV"]);
/// let bytes = DataBytes::new(text.data.into());
/// let state: ObjectState = text.with_data(bytes); // what a sink takes
/// assert_eq!(*state.data, b"21,48");
/// assert_eq!(*state.format, ["CSV"]);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ObjectState<T = DataBytes> {
    /// The value.
    pub data: T,
    /// The encodings that were applied to the value.
    pub format: DataFormat,
    /// The place of the state in the history of the object. The exchange sets it.
    pub version: DataVersion,
    /// Whether the exposer of this state is still there. The exchange sets it.
    pub freshness: Freshness,
}

impl<T> ObjectState<T> {
    /// Creates a state with an empty format.
    #[inline]
    pub fn new(data: T) -> Self {
        let (format, version) = Default::default();
        Self { data, format, version, freshness: Freshness::Live }
    }

    /// Replaces the data.
    pub fn with_data<U>(self, data: U) -> ObjectState<U> {
        let Self { format, version, freshness, .. } = self;
        ObjectState { data, format, version, freshness }
    }

    /// Replaces the format.
    #[must_use]
    pub fn with_format(self, names: impl IntoIterator<Item: Into<String>>) -> Self {
        let names: Vec<_> = names.into_iter().map(Into::into).collect();
        Self { format: names.into(), ..self }
    }
}

/// The place of a state in the history of its object. A reader never gets a lower version after a higher one.
///
/// Versions are compared as a whole: by term, then by home, then by number. Without a cluster, term and home are 0.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct DataVersion {
    /// The term of the home. Each new home takes a higher one.
    pub term: u64,
    /// Names the home: both sides of a partition may take the same term.
    pub home: u64,
    /// The sequence number of the state in the home's engine.
    pub number: Seq,
}

/// One term of one home: the first two parts of a version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Office {
    pub(super) term: u64,
    pub(super) home: u64,
}

impl Office {
    /// The version of a state that has yet to get its number.
    pub(super) fn version(self) -> DataVersion {
        DataVersion { term: self.term, home: self.home, number: Seq::ZERO }
    }
}

impl DataVersion {
    pub(super) fn office(self) -> Office {
        Office { term: self.term, home: self.home }
    }
}

/// Whether a state is the current one of an elected exposer.
///
/// ```
/// # use {futures_util::StreamExt, mainspring::object::*};
/// # smol::block_on(async {
/// # let exchange = Exchange::new();
/// let mut observe = exchange.object_observe_contract(("speed",)).build();
/// let mut expose = exchange.object_expose_contract(("speed",)).build();
/// let (mut states, sink) = (observe.next().await.unwrap(), expose.next().await.unwrap());
/// sink.publish(ObjectState::new(88).json_serialize())?;
/// assert!(states.next().await.unwrap().freshness.is_live());
///
/// drop(sink);
/// let last = states.next().await.unwrap(); // the same data again
/// assert_eq!(last.freshness.reason(), Some(StaleReason::ExposerLost));
/// assert_eq!(*last.data, b"88");
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The exposer of the state is elected, and can be reached.
    Live,
    /// The state is the last one that is known.
    Stale {
        /// When the state ceased to be live.
        since: Instant,
        /// Why.
        reason: StaleReason,
    },
}

impl Freshness {
    /// Returns whether the state is live.
    pub fn is_live(self) -> bool {
        self == Self::Live
    }

    /// Returns why the state is stale, or none if it is live.
    pub fn reason(self) -> Option<StaleReason> {
        match self {
            Self::Live => None,
            Self::Stale { reason, .. } => Some(reason),
        }
    }

    /// Stale for this reason. A state that is stale already keeps its time.
    pub(super) fn stale(self, reason: StaleReason, now: Instant) -> Self {
        let since = if let Self::Stale { since, .. } = self { since } else { now };
        Self::Stale { since, reason }
    }
}

/// Why a state is stale.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StaleReason {
    /// The exposer has ended, and no other one has sent a state yet.
    ExposerLost,
    /// This node cannot reach the home of the cluster, or the home changes. In a tree: a connection between here and
    /// the root is broken.
    HomeLost,
    /// The cluster has a quorum, and this node or its home cannot reach a majority of the voters.
    NoQuorum,
}

impl fmt::Display for StaleReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ExposerLost => "its exposer has stopped",
            Self::HomeLost => "the home cannot be reached",
            Self::NoQuorum => "a majority of the voters cannot be reached",
        })
    }
}

/// The most bytes of the names of a format, with one more for each name.
pub(super) const FORMAT_MAX: usize = 1024;
pub(super) const JSON: &str = "JSON";

/// A stack of the names of encodings, the last applied last: `["JSON", "gzip"]`.
///
/// An encoder pushes its name, and a decoder pops it. The exchange does not interpret the names.
///
/// ```
/// let mut format = mainspring::object::DataFormat::default();
/// format.push("JSON");
/// format.push("gzip");
/// assert!(!format.pop("JSON")); // gzip has to be undone first
/// assert!(format.pop("gzip"));
/// assert_eq!(*format, ["JSON"]);
/// ```
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "Vec<String>")]
pub struct DataFormat(Names);

/// The two usual stacks need no memory.
#[derive(Clone, Default, PartialEq, Eq)]
enum Names {
    #[default]
    None,
    Json,
    Other(Arc<Vec<String>>),
}

impl DataFormat {
    /// Adds the name of an encoding that was applied.
    pub fn push(&mut self, name: &str) {
        *self = match self.0 {
            Names::None if name == JSON => Self(Names::Json),
            _ => [self, &[name.to_owned()][..]].concat().into(),
        };
    }

    /// Removes the last name if it is this one. Returns false if it is not.
    #[must_use]
    pub fn pop(&mut self, name: &str) -> bool {
        let rest = self.split_last().filter(|(last, _)| *last == name);
        rest.map(|(_, rest)| rest.to_vec()).map(|rest| *self = rest.into()).is_some()
    }

    #[inline]
    pub(super) fn is_too_long(&self) -> bool {
        let Names::Other(names) = &self.0 else { return false };
        names.iter().map(|name| name.len() + 1).sum::<usize>() > FORMAT_MAX
    }
}

impl From<Vec<String>> for DataFormat {
    fn from(names: Vec<String>) -> Self {
        Self(match &names[..] {
            [] => Names::None,
            [name] if name == JSON => Names::Json,
            _ => Names::Other(names.into()),
        })
    }
}

impl Deref for DataFormat {
    type Target = [String];

    fn deref(&self) -> &[String] {
        static ONLY_JSON: LazyLock<[String; 1]> = LazyLock::new(|| [JSON.to_owned()]);
        match &self.0 {
            Names::None => &[],
            Names::Json => &*ONLY_JSON,
            Names::Other(names) => names,
        }
    }
}

impl Serialize for DataFormat {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self[..].serialize(serializer)
    }
}

impl fmt::Debug for DataFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self[..].fmt(f)
    }
}
