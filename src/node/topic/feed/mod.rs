//! What a feed needs beyond a plain topic: a choice about slow subscribers, and messages for late ones.
//!
//! `retained` keeps the last broadcasts of a node. `input` is what a link reads: those, and then the group. `slow`
//! says when a subscriber is skipped.

mod input;
mod retained;
mod slow;

pub(super) use input::{Input, Visit};
pub(super) use retained::{Replay, Retained};
pub use slow::Slow;
pub(super) use slow::{Missed, Pace};
