//! `Remote`: what a topic knows of a subscriber on another node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quinn::{RecvStream, SendStream};
use tokio::sync::{mpsc, oneshot};

use crate::node::peers::Peer;
use crate::node::reason::Ended;

#[derive(Debug)]
pub(super) struct Remote {
    pub(super) peer: Arc<Peer>,
    pub(super) subscription: u64,
    pub(super) link: u64,
    /// The id of the receiver that stands for it in the group.
    pub(super) address: u64,
    /// To the task of the link.
    commands: mpsc::UnboundedSender<Command>,
    sent: AtomicU64,
    handled: AtomicU64,
}

/// What the task of a link is told to do.
#[derive(Debug)]
pub(super) enum Command {
    /// Go on over this connection, for a subscriber that has received so many messages.
    Attach { received: u64, send: SendStream, recv: RecvStream },
    /// Tell when everything that was sent before is handled, or undelivered.
    Settle(oneshot::Sender<()>),
    /// End in order.
    Leave,
    /// End at once.
    End(Ended),
}

impl Remote {
    pub(super) fn new(
        peer: Arc<Peer>,
        subscription: u64,
        link: u64,
        address: u64,
    ) -> (Arc<Self>, mpsc::UnboundedReceiver<Command>) {
        let (commands, receiver) = mpsc::unbounded_channel();
        let (sent, handled) = (AtomicU64::new(0), AtomicU64::new(0));
        (Arc::new(Self { peer, subscription, link, address, commands, sent, handled }), receiver)
    }

    pub(super) fn tell(&self, command: Command) {
        // An error means that the link has ended.
        drop(self.commands.send(command));
    }

    /// So many messages were sent, and so many of these are handled.
    pub(super) fn count(&self, sent: u64, handled: u64) {
        // Relaxed, here and below: counts.
        self.sent.store(sent, Relaxed);
        self.handled.store(handled, Relaxed);
    }

    /// How many messages were sent, and how many of these are handled.
    pub(super) fn counts(&self) -> (u64, u64) {
        // The second one first, so that it is not the larger one.
        let handled = self.handled.load(Relaxed);
        (self.sent.load(Relaxed), handled)
    }
}
