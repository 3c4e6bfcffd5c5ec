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
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DescriptorError {
    /// The text is no JSON. This is the parser's message.
    NotJson(String),
    /// A JSON object has this key twice.
    RepeatedKey(String),
    /// A number is 2⁵³ or more, without its sign. A double cannot tell it from its neighbours.
    InexactNumber,
    /// Arrays and objects are nested more than 32 deep.
    TooDeep,
    /// The value and the tags have more than 4,096 bytes as JSON.
    TooLarge,
    /// There are more than 64 tags.
    TooManyTags,
}

impl fmt::Display for DescriptorError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the descriptor ")?;
        match self {
            Self::NotJson(error) => write!(f, "is no JSON: {error}"),
            Self::RepeatedKey(key) => write!(f, "has the key {key} twice"),
            Self::InexactNumber => {
                f.write_str("has a number that a double cannot hold exactly; use a string")
            }
            Self::TooDeep => write!(f, "is nested more than {DEPTH_MAX} deep"),
            Self::TooLarge => write!(f, "has more than {DESCRIPTOR_MAX} bytes"),
            Self::TooManyTags => write!(f, "has more than {TAGS_MAX} tags"),
        }
    }
}

impl Error for DescriptorError {}

impl From<Infallible> for DescriptorError {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}

/// The node has an exchange for which another value of a setting is in force.
#[cfg(feature = "net")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SettingsError {
    /// The name of the setting's method in [`ExchangeBuilder`](super::ExchangeBuilder).
    pub setting: &'static str,
}

#[cfg(feature = "net")]
impl fmt::Display for SettingsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { setting } = self;
        write!(
            f,
            "the node has an exchange with another `{setting}`; name that setting where it is first opened"
        )
    }
}

#[cfg(feature = "net")]
impl Error for SettingsError {}

/// Why an exchange further up in a tree does not take a contract. The contract has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Denial {
    /// The client, or an exchange above it, lacks the right for a tag of the contract.
    Forbidden,
    /// The client, or an exchange above it, has as many contracts as its listener takes.
    TooManyContracts,
    /// The contract exposes, and the tree stands below a cluster with a quorum. Only nodes expose there.
    Quorum,
    /// The clients of the listener, or of a listener above it, have reached their limit of memory.
    OutOfMemory,
}

impl fmt::Display for Denial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Forbidden => {
                "the rights of the client do not cover the contract and all its tags"
            }
            Self::TooManyContracts => "the listener takes no more contracts",
            Self::OutOfMemory => "the listener has reached its limit of memory for clients",
            Self::Quorum => "a cluster with a quorum takes no exposers from clients",
        })
    }
}

impl Error for Denial {}

/// Why a contract was not made.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ContractError {
    /// The object or the tag has no valid descriptor.
    Descriptor(DescriptorError),
    /// The node has as many contracts as a node of its cluster may have.
    TooMany {
        /// How many that is.
        max: usize,
    },
}

impl fmt::Display for ContractError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Descriptor(error) => error.fmt(f),
            Self::TooMany { max } => write!(f, "a node may have {max} contracts"),
        }
    }
}

impl Error for ContractError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match self {
            Self::Descriptor(error) => Some(error),
            Self::TooMany { .. } => None,
        }
    }
}

/// Why [`Exchange::read`](super::Exchange::read) has returned no state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadError {
    /// The object cannot be observed.
    Contract(ContractError),
    /// No live state has come in time.
    Timeout {
        /// The last state that is known.
        stale: Option<ObjectState>,
    },
    /// The engine is closed, or the node has left.
    Closed,
    /// The upstream does not take the contract.
    Denied(Denial),
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Contract(error) => error.fmt(f),
            Self::Denied(denial) => denial.fmt(f),
            Self::Timeout { stale } => match stale.as_ref().and_then(|it| it.freshness.reason()) {
                Some(reason) => write!(f, "the state of the object is stale: {reason}"),
                None => f.write_str("no exposer has sent a state in time"),
            },
            Self::Closed => f.write_str("the engine is closed, or the node has left"),
        }
    }
}

impl Error for ReadError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match self {
            Self::Contract(error) => Some(error),
            Self::Denied(denial) => Some(denial),
            Self::Timeout { .. } | Self::Closed => None,
        }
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
