//! What a subscriber receives: the bare message, or the message with its origin.

use super::Outcomes;
use crate::Seq;
use crate::node::NodeId;
use crate::node::link::record::Label;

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

/// A message with its origin, and whether it is repeated.
/// [`SubscribeOptions::open_deliveries`](crate::node::SubscribeOptions::open_deliveries) yields them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delivery<T> {
    /// The node on which the message was sent.
    pub node: NodeId,
    /// The message's sequence number there. A repeated message keeps its number.
    pub seq: Seq,
    /// How often the job was repeated: a worker was lost, refused it, gave it back, or exceeded the time limit.
    pub repeats: u32,
    /// The message.
    pub message: T,
}

/// What a subscriber receives for a message of the type `T`.
pub(crate) trait Wrap<T>: Send + 'static {
    /// The message comes from `node`. Its link has `outcomes`.
    fn wrap(node: &NodeId, label: Label, outcomes: Option<&mut dyn Outcomes>, message: T) -> Self;
}

impl<T: Send + 'static> Wrap<T> for T {
    #[inline]
    fn wrap(_: &NodeId, _: Label, _: Option<&mut dyn Outcomes>, message: T) -> Self {
        message
    }
}

impl<T: Send + 'static> Wrap<T> for Received<T> {
    #[inline]
    fn wrap(node: &NodeId, label: Label, _: Option<&mut dyn Outcomes>, message: T) -> Self {
        Self { node: node.clone(), seq: label.seq, message }
    }
}

impl<T: Send + 'static> Wrap<T> for Delivery<T> {
    #[inline]
    fn wrap(
        node: &NodeId,
        Label { seq, repeats }: Label,
        _: Option<&mut dyn Outcomes>,
        message: T,
    ) -> Self {
        Self { node: node.clone(), seq, repeats, message }
    }
}
