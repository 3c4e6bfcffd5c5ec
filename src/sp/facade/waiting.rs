//! What a waiting call keeps from one poll to the next.

use std::task::{Poll, Waker};

use crate::sp::core::Shared;
use crate::sp::error::Error;
use crate::sp::message::Message;
use crate::sp::protocol::ContextId;

/// A receive that can be cancelled. A message wakes one receiver, so a cancelled receive passes its wake-up on.
pub(super) struct Receive<'a> {
    socket: &'a Shared,
    context: ContextId,
    is_pending: bool,
}

impl<'a> Receive<'a> {
    pub(super) fn new(socket: &'a Shared, context: ContextId) -> Self {
        Self { socket, context, is_pending: false }
    }

    pub(super) fn poll(&mut self, waker: &Waker) -> Poll<Result<Message, Error>> {
        let polled = poll_recv(self.socket, self.context, waker);
        self.is_pending = polled.is_pending();
        polled
    }
}

impl Drop for Receive<'_> {
    fn drop(&mut self) {
        if self.is_pending {
            self.socket.with(|core| core.end_recv(self.context));
        }
    }
}

pub(super) fn poll_recv(
    socket: &Shared,
    context: ContextId,
    waker: &Waker,
) -> Poll<Result<Message, Error>> {
    let mut is_early = false;
    let polled = socket.with(|core| {
        let polled = core.poll_recv(context, waker);
        is_early = polled.is_pending() && core.has_message(context);
        polled
    });
    if is_early {
        // The message has no sequence number yet: the engine is driven by hand, and its pass is due.
        waker.wake_by_ref();
    }
    polled
}
