//! What a subscriber receives: the bare message, the message with its origin, or a request with its reply.

use crate::node::codec::Message;
use crate::node::identity::NodeId;
use crate::node::link::record::Label;
use crate::node::pool::Responder;
use crate::{Reply, Seq};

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
    /// The message comes from `node`. A server has a responder.
    fn wrap(node: &NodeId, label: Label, responder: Option<&mut Responder>, message: T) -> Self;
}

impl<T: Send + 'static> Wrap<T> for T {
    #[inline]
    fn wrap(_: &NodeId, _: Label, _: Option<&mut Responder>, message: T) -> Self {
        message
    }
}

impl<T: Send + 'static> Wrap<T> for Received<T> {
    #[inline]
    fn wrap(node: &NodeId, label: Label, _: Option<&mut Responder>, message: T) -> Self {
        Self { node: node.clone(), seq: label.seq, message }
    }
}

impl<T: Send + 'static> Wrap<T> for Delivery<T> {
    #[inline]
    fn wrap(
        node: &NodeId,
        Label { seq, repeats }: Label,
        _: Option<&mut Responder>,
        message: T,
    ) -> Self {
        Self { node: node.clone(), seq, repeats, message }
    }
}

impl<T: Send + 'static, A: Message> Wrap<T> for (T, Reply<A>) {
    #[inline]
    fn wrap(_: &NodeId, _: Label, responder: Option<&mut Responder>, request: T) -> Self {
        (request, responder.expect("a server has a responder").reply())
    }
}
