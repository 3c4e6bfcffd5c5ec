//! `Source`: what the task of a link needs of its account, which owns the messages for one subscriber.

use bytes::Bytes;
use smallbox::space::S64;
use tokio::sync::oneshot;

use crate::engine::Backlog;
use crate::node::Ended;
use crate::node::link::record::{Malformed, Request};
use crate::node::tasks::{BoxFuture, InlineFuture};

/// Why an account takes nothing more.
pub(crate) enum Halt {
    /// Its source has closed. The link ends when the subscriber has handled the rest.
    Closed,
    /// The link has to end at once.
    End(Ended),
}

pub(crate) type Taking<'a> = InlineFuture<'a, Result<(), Halt>, S64>;

pub(crate) trait Source: Send + 'static {
    /// The size of the buffer for the subscriber's requests.
    fn read_bytes(&self) -> usize;

    /// Whether [`take`](Self::take) may be called.
    fn can_take(&self) -> bool;

    /// Waits for messages, or for another change, and makes a chunk of what is there.
    ///
    /// Cancel safe: it takes nothing before its last wait is over.
    fn take(&mut self) -> Taking<'_>;

    /// Returns what the stream has to take next.
    fn next_write(&mut self) -> Option<Bytes>;

    /// Another stream takes over, for a subscriber that has received so many messages.
    fn resume(&mut self, received: u64) -> Result<(), Malformed>;

    /// Handles what the subscriber says. Returns its requests.
    fn handle_data(&mut self, data: &[u8]) -> Result<Vec<Request>, Malformed>;

    /// Drops `done` when these messages are handled or reported, and those before them. By default, a flush does not
    /// wait for the link.
    fn add_flush(&mut self, _: Backlog, _done: oneshot::Sender<()>) {}

    /// Publishes what has changed. Called after each step.
    fn update(&mut self);

    /// Whether the subscriber has handled everything that was sent to it by now.
    fn is_empty(&self) -> bool;

    /// Returns what the task has to await before the close, if there is anything.
    fn before_close(&self) -> Option<BoxFuture<'_, ()>> {
        None
    }

    /// Drops the account, for this reason.
    fn close(self: Box<Self>, reason: Ended);
}
