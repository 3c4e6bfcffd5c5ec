//! What a feed needs beyond a plain topic: a choice about slow subscribers, and messages for late ones.
//!
//! `retained` keeps the last broadcasts of a node. `input` is what a link reads: those, and then the group.

mod input;
mod retained;

pub(super) use input::{Input, Visit};
pub(super) use retained::{Replay, Retained};

/// What a slow or dead subscriber causes. [`TopicOptions::slow`](super::TopicOptions::slow) sets it.
///
/// A subscriber is slow when it stays at its limit for the topic's [`patience`](super::TopicOptions::patience). On
/// another node, the limit is [`unhandled_max`](crate::node::Builder::unhandled_max). On this node, it is a full lane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Slow {
    /// The publishers wait, and so do all other subscribers. Nothing is lost.
    #[default]
    Wait,
    /// The subscriber gets nothing new until it has handled what it has. Then it gets a [`Gap`](super::Gap) with the
    /// count. The skipped messages are [undelivered](super::Topic::undelivered).
    Skip,
    /// The next message [removes](super::Topic::remove) the subscriber. A pool is not removed; it skips.
    Remove,
}
