//! Posts: how a `Sender` with a bell joins and ends, without a lock and without a pass.
//!
//! A sender posts its join with its first message, so a sender that never sends leaves nothing here. It then rings, and
//! its receiver runs the pass that takes the posts. They come before the [changes](super::topology) of that pass, and
//! before its reservations.
//!
//! Unlike a change, a post keeps no thread from reserving numbers: it concerns no broadcast.
//!
//! **No post is lost.** A thread that unites the shard with another one, or closes the engine, *seals* the list. A
//! sender that finds it sealed waits for the outcome, and then goes to the shard's successor, or gives up.

use crate::engine::lane::{Inbox, LaneState, NewLane};
use crate::sync::Arc;

/// The join or the end of a sender with a bell, or the close of a receiver, for the next pass to apply.
pub(crate) enum Post {
    /// A sender joins. Several threads can post that for one lane.
    Join { lane: Arc<LaneState>, inbox: Arc<Inbox>, new: NewLane },
    /// A sender was dropped. The lane's tail has this too, but passes do not poll an idle lane.
    End { lane: Arc<LaneState> },
    /// The last source of a receiver has ended.
    Close { inbox: Arc<Inbox> },
}
