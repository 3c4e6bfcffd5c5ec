//! `Remote`: what a hub knows of a subscriber on another node.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use quinn::SendStream;
use tokio::sync::{mpsc, oneshot};

use super::Route;
use super::presence::Listener;
use crate::Address;
use crate::engine::Backlog;
use crate::node::Ended;
use crate::node::peers::Peer;
use crate::node::wire::{LinkEnd, Reader, Subscribe};
use crate::sync::Mutex;

pub(crate) struct Remote {
    pub(crate) peer: Arc<Peer>,
    pub(crate) subscription: u64,
    pub(crate) link: u64,
    /// Names the subscriber in the group. It is a member there, unless the route has one for several subscribers.
    pub(crate) address: Address<()>,
    pub(crate) route: Box<dyn Route>,
    /// How its link has ended.
    pub(crate) end: OnceLock<LinkEnd>,
    /// None when it leaves the group.
    listener: Mutex<Option<Listener>>,
    /// To the task of the link.
    commands: mpsc::UnboundedSender<Box<Command>>,
    sent: AtomicU64,
    settled: AtomicU64,
}

/// What the task of a link is told to do.
pub(crate) enum Command {
    /// Go on over this connection, for a subscriber that has received so many messages.
    Attach { received: u64, send: SendStream, recv: Reader },
    /// Tell when these messages are handled or undelivered, and those before them.
    Flush(Backlog, oneshot::Sender<()>),
    /// End in order.
    Stop(Ended),
    /// End at once.
    End(Ended),
}

/// Each command has a box, because even an empty channel has space for 32 values.
pub(crate) type Commands = mpsc::UnboundedReceiver<Box<Command>>;

impl Remote {
    pub(crate) fn new(
        peer: Arc<Peer>,
        request: &Subscribe,
        address: Address<()>,
        route: Box<dyn Route>,
        listener: Listener,
    ) -> (Arc<Self>, Commands) {
        let (commands, receiver) = mpsc::unbounded_channel();
        let remote = Self {
            peer,
            subscription: request.subscription,
            link: request.link,
            address,
            route,
            end: OnceLock::new(),
            listener: Mutex::new(Some(listener)),
            commands,
            sent: AtomicU64::new(0),
            settled: AtomicU64::new(0),
        };
        (Arc::new(remote), receiver)
    }

    pub(crate) fn tell(&self, command: Command) {
        // An error means that the link has ended.
        drop(self.commands.send(Box::new(command)));
    }

    /// Whether it gets what is sent now.
    pub(crate) fn is_member(&self) -> bool {
        self.listener.lock().is_some()
    }

    /// Returns when no publisher relies on this subscriber any more.
    pub(crate) fn stop_listening(&self) {
        // Dropped under the lock, so that a second caller waits, too.
        *self.listener.lock() = None;
    }

    /// So many messages were sent, and so many of these are handled or reported.
    pub(crate) fn count(&self, sent: u64, settled: u64) {
        // Relaxed, here and below: counts.
        self.sent.store(sent, Relaxed);
        self.settled.store(settled, Relaxed);
    }

    /// How many messages were sent, and how many of these are handled or reported.
    pub(crate) fn counts(&self) -> (u64, u64) {
        // The second one first, so that it is not the larger one.
        let settled = self.settled.load(Relaxed);
        (self.sent.load(Relaxed).max(settled), settled)
    }
}
