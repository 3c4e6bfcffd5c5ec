//! The errors of descriptors, settings, contracts, reads and sinks, and the limits that they name.

use std::convert::Infallible;
use std::error::Error;
use std::fmt;

use super::state::{FORMAT_MAX, ObjectState, StaleReason};

/// The most bytes of a descriptor as canonical JSON, with its tags.
pub(super) const DESCRIPTOR_MAX: usize = 4096;
pub(super) const DEPTH_MAX: usize = 32;
pub(super) const TAGS_MAX: usize = 64;

/// Why a value cannot name an object or a tag.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DescriptorError {
    /// The text is no JSON. This is the parser's message.
    #[error("the descriptor is no JSON: {0}")]
    NotJson(String),
    /// A JSON object has this key twice.
    #[error("the descriptor has the key {0} twice")]
    RepeatedKey(String),
    /// A number is 2⁵³ or more, without its sign. A double cannot tell it from its neighbours.
    #[error("the descriptor has a number that a double cannot hold exactly; use a string")]
    InexactNumber,
    /// Arrays and objects are nested more than 32 deep.
    #[error("the descriptor is nested more than {DEPTH_MAX} deep")]
    TooDeep,
    /// The value and the tags have more than 4,096 bytes as JSON.
    #[error("the descriptor has more than {DESCRIPTOR_MAX} bytes")]
    TooLarge,
    /// There are more than 64 tags.
    #[error("the descriptor has more than {TAGS_MAX} tags")]
    TooManyTags,
}

impl From<Infallible> for DescriptorError {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}

/// The node has an exchange for which another value of a setting is in force.
#[cfg(feature = "net")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the node has an exchange with another `{setting}`; name that setting where it is first opened"
)]
#[non_exhaustive]
pub struct SettingsError {
    /// The name of the setting's method in [`ExchangeBuilder`](super::ExchangeBuilder).
    pub setting: &'static str,
}

/// Why an exchange further up in a tree does not take a contract. The contract has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Denial {
    /// The client, or an exchange above it, lacks the right for a tag of the contract.
    #[error("the rights of the client do not cover the contract and all its tags")]
    Forbidden,
    /// The client, or an exchange above it, has as many contracts as its listener takes.
    #[error("the listener takes no more contracts")]
    TooManyContracts,
    /// The contract exposes, and the tree stands below a cluster with a quorum. Only nodes expose there.
    #[error("a cluster with a quorum takes no exposers from clients")]
    Quorum,
    /// The clients of the listener, or of a listener above it, have reached their limit of memory.
    #[error("the listener has reached its limit of memory for clients")]
    OutOfMemory,
}

/// Why a contract was not made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ContractError {
    /// The object or the tag has no valid descriptor.
    #[error("{0}")]
    Descriptor(#[source] DescriptorError),
    /// The node has as many contracts as a node of its cluster may have.
    #[error("a node may have {max} contracts")]
    TooMany {
        /// How many that is.
        max: usize,
    },
}

/// Why [`Exchange::read`](super::Exchange::read) has returned no state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The object cannot be observed.
    #[error("{0}")]
    Contract(#[source] ContractError),
    /// No live state has come in time.
    #[error("{}", describe_timeout(.stale))]
    Timeout {
        /// The last state that is known.
        stale: Option<ObjectState>,
    },
    /// The engine is closed, or the node has left.
    #[error("the engine is closed, or the node has left")]
    Closed,
    /// The upstream does not take the contract.
    #[error("{0}")]
    Denied(#[source] Denial),
}

fn describe_timeout(stale: &Option<ObjectState>) -> String {
    match stale.as_ref().and_then(|it| it.freshness.reason()) {
        Some(reason) => format!("the state of the object is stale: {reason}"),
        None => "no exposer has sent a state in time".to_owned(),
    }
}

/// A state that a sink has refused, and the reason.
#[derive(Clone, PartialEq, Eq)]
pub struct SinkError {
    /// The state.
    pub state: ObjectState,
    /// Why the sink has refused it.
    pub reason: SinkReason,
}

/// Why a sink refuses a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SinkReason {
    /// The sink has ended: another exposer has taken over, the last observer has gone, or the contract was dropped.
    Deposed,
    /// The engine is closed, or the node has left.
    Closed,
    /// The data is beyond the limit of the exchange. The sink stays open.
    TooLarge {
        /// The limit, in bytes.
        max: usize,
    },
    /// The names of the format have more than 1,024 bytes. The sink stays open.
    FormatTooLong,
    /// The cluster has a quorum, and this node cannot reach a majority of the voters. The sink has ended.
    NoQuorum,
}

impl SinkReason {
    pub(super) fn with(self, state: ObjectState) -> SinkError {
        SinkError { state, reason: self }
    }
}

impl fmt::Display for SinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.reason {
            SinkReason::Deposed => f.write_str("this exposer is not elected any more"),
            SinkReason::Closed => f.write_str("the engine is closed, or the node has left"),
            SinkReason::TooLarge { max } => {
                write!(f, "the state has {} bytes, and may have {max}", self.state.data.len())
            }
            SinkReason::FormatTooLong => write!(f, "the format has more than {FORMAT_MAX} bytes"),
            SinkReason::NoQuorum => StaleReason::NoQuorum.fmt(f),
        }
    }
}

impl fmt::Debug for SinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SinkError").field("reason", &self.reason).finish_non_exhaustive()
    }
}

impl Error for SinkError {}
