//! Why a device gets no name, and why a monitor is not attached.

/// How many devices one node may monitor at another one.
pub(super) const MONITORS_MAX: usize = 10_000;

const NAME_RULE: &str = "a name has 1 to 255 bytes, and no control characters";

/// Why [`Node::register`](crate::node::Node::register) has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum RegisterError {
    /// The name is empty, is longer than 255 bytes, or has control characters.
    #[error("{NAME_RULE}")]
    Name,
    /// Another device of this node has the name, and still runs.
    #[error("another device of the node has this name")]
    Taken,
    /// The device has ended.
    #[error("the device has ended")]
    Ended,
    /// The node has left.
    #[error("the node has left")]
    Left,
}

/// Why [`Node::monitor`](crate::node::Node::monitor) has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum MonitorError {
    /// One of the two names is empty, is longer than 255 bytes, or has control characters.
    #[error("{NAME_RULE}")]
    Name,
    /// The time is up. In its last answer, the node had no device of this name.
    #[error("the node has no device of this name")]
    Unknown,
    /// The time is up. No node has this name, or the node has not answered.
    #[error("no node of this name has answered in time")]
    Unreached,
    /// This node has 10,000 monitors at the other one.
    #[error("a node may have {MONITORS_MAX} monitors at another one")]
    TooMany,
    /// This node has left.
    #[error("this node has left")]
    Left,
}
