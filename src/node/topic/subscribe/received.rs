//! What a subscriber receives: the bare message, or the message with its origin.

use crate::Seq;
use crate::node::identity::NodeId;

/// A message with its origin. [`Topic::subscribe_with_origin`](crate::node::Topic::subscribe_with_origin) yields
/// them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received<T> {
    /// The node on which the message was sent.
    pub node: NodeId,
    /// The message's sequence number there.
    pub seq: Seq,
    /// The message.
    pub message: T,
}

/// What a subscriber receives for a message of the type `T`.
pub(in crate::node::topic) trait Wrap<T>: Send + 'static {
    /// The message has the number `seq` at `node`.
    fn wrap(node: &NodeId, seq: Seq, message: T) -> Self;
}

impl<T: Send + 'static> Wrap<T> for T {
    #[inline]
    fn wrap(_: &NodeId, _: Seq, message: T) -> Self {
        message
    }
}

impl<T: Send + 'static> Wrap<T> for Received<T> {
    #[inline]
    fn wrap(node: &NodeId, seq: Seq, message: T) -> Self {
        Self { node: node.clone(), seq, message }
    }
}
