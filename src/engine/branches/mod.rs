//! What groups, outboxes and followers do within a pass. The dispatcher calls this code through the traits `Branch` and
//! `ExplicitOrder`, and through the changes that it applies.
//!
//! ```text
//!   a handle ──Change──▶ the shard's list ──a pass applies it──▶ a branch joins the sources
//!                                           each later pass ───▶ the turn of that branch ──runs──▶ inboxes
//! ```
//!
//! Each file has functions that make a [`Change`] for a handle to submit, and the code that passes run afterwards.
//! The handles themselves are in `send/` and `follow/`.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | [`broadcast`] | the smallest [`Branch`](super::dispatcher::Branch): one run for all members of a group |
//! | [`members`] | where a member of a group begins and ends |
//! | [`outbox`] | a branch with a lane for each target, and one order over all of them |
//! | [`follower`] | the merge of forwarded messages, which takes the place of assigning numbers |

pub(crate) mod broadcast;
pub(crate) mod follower;
pub(crate) mod members;
pub(crate) mod outbox;

use crate::engine::dispatcher::{Change, Dispatcher};
use crate::engine::lane::{Inbox, LaneState};
use crate::sync::Arc;

/// Makes a change that calls `apply` in a pass. If the engine ends first, the lane and the inbox are closed instead.
fn call(
    lane: Option<Arc<LaneState>>,
    inbox: Option<Arc<Inbox>>,
    apply: impl FnOnce(&mut Dispatcher) + Send + 'static,
) -> Change {
    Change::Call { lane, inbox, apply: Box::new(apply) }
}
