//! `Subscription`: what the links of one subscriber of this node share, whatever the type of its messages.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::frontier::Frontier;
use super::receipts::Receipts;
use crate::engine::Outcome;
use crate::node::identity::NodeId;
use crate::node::peers::Peer;
use crate::node::reason::Ended;
use crate::{Progress, Seq};

pub(super) struct Subscription {
    /// Names it among those of this node.
    pub(super) id: u64,
    pub(super) progress: Progress,
    /// Only the tasks of its links hold receivers of this.
    phase: watch::Sender<Phase>,
    origins: Mutex<HashMap<NodeId, Arc<Origin>>>,
    /// The links whose publishers are told of single outcomes.
    observers: Mutex<Vec<Weak<SharedReceipts>>>,
    /// A message was not handled, since the subscription began to drain.
    has_lost: AtomicBool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Open,
    /// It finishes what was sent to it, and then ends for this reason.
    Draining(Ended),
    Ended(Ended),
}

/// One run of another node, as a source of messages. A node that was declared dead comes back as another peer.
#[derive(Default)]
pub(super) struct Origin {
    pub(super) frontier: Frontier,
    /// The task of a peer holds this lock. So the task of the next peer cannot overtake its messages.
    pub(super) history: tokio::sync::Mutex<History>,
    /// The peer of the latest task, while that runs.
    followed: Mutex<Weak<Followed>>,
}

/// What the next link to a node has to know of the earlier ones.
#[derive(Debug, Default)]
pub(super) struct History {
    /// The node has known the subscription, so what it has sent since was meant for it.
    pub(super) has_begun: bool,
    /// A message of the node has come.
    pub(super) has_sent: bool,
    /// The subscriber was told of a gap of unknown size, and no link has begun since.
    pub(super) is_in_gap: bool,
}

/// The right of one task to subscribe at a peer.
pub(super) struct Followed {
    pub(super) peer: Arc<Peer>,
    pub(super) origin: Arc<Origin>,
    /// Tells the task that the way to the peer stays cut.
    pub(super) cut: Notify,
}

/// The receipts of a link, to which the subscriber's workers add.
#[derive(Default)]
pub(super) struct SharedReceipts {
    pub(super) receipts: Mutex<Receipts>,
    pub(super) changed: Notify,
}

impl Subscription {
    pub(super) fn new(id: u64, progress: Progress) -> Self {
        Self {
            id,
            progress,
            phase: watch::Sender::new(Phase::Open),
            origins: Mutex::default(),
            observers: Mutex::default(),
            has_lost: AtomicBool::new(false),
        }
    }

    pub(super) fn is_open(&self) -> bool {
        *self.phase.borrow() == Phase::Open
    }

    /// For the task of a link, which counts as running until it drops this.
    pub(super) fn watch_phase(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    /// Goes on to a later phase.
    pub(super) fn enter(&self, next: Phase) {
        self.phase.send_modify(|phase| {
            if matches!((*phase, next), (Phase::Open, _) | (Phase::Draining(_), Phase::Ended(_))) {
                *phase = next;
            }
        });
    }

    /// Waits until the tasks of all links have ended. Returns false if a message was lost since the drain began.
    pub(super) async fn links_ended(&self) -> bool {
        self.phase.closed().await;
        // Relaxed: a task has set it before it ended.
        !self.has_lost.load(Relaxed)
    }

    /// A message for the subscriber is not handled.
    pub(super) fn note_loss(&self) {
        if !self.is_open() {
            // Relaxed: see `links_ended`.
            self.has_lost.store(true, Relaxed);
        }
    }

    /// Returns the right to subscribe at a peer, unless a task has it.
    pub(super) fn follow(&self, peer: &Arc<Peer>) -> Option<Arc<Followed>> {
        let origin = self.origins.lock().entry(peer.id.clone()).or_default().clone();
        let mut latest = origin.followed.lock();
        if latest.upgrade().is_some_and(|latest| Arc::ptr_eq(&latest.peer, peer)) {
            return None;
        }
        let followed =
            Arc::new(Followed { peer: peer.clone(), origin: origin.clone(), cut: Notify::new() });
        *latest = Arc::downgrade(&followed);
        Some(followed)
    }

    pub(super) fn origin(&self, node: &NodeId) -> Option<Arc<Origin>> {
        self.origins.lock().get(node).cloned()
    }

    /// Gives up the link to a node, because the way to it stays cut.
    pub(super) fn cut(&self, node: &NodeId) {
        if let Some(followed) = self.origin(node).and_then(|it| it.followed.lock().upgrade()) {
            followed.cut.notify_one();
        }
    }

    /// This run of the node does not come back.
    pub(super) fn forget(&self, node: &NodeId) {
        self.origins.lock().remove(node);
    }

    pub(super) fn add_observer(&self, receipts: &Arc<SharedReceipts>) {
        let mut observers = self.observers.lock();
        observers.retain(|observer| observer.strong_count() > 0);
        observers.push(Arc::downgrade(receipts));
    }

    /// Passes the outcome of a message to the link over which it came.
    pub(super) fn add_outcome(&self, seq: Seq, outcome: Outcome) {
        if outcome == Outcome::GivenUp {
            self.note_loss();
        }
        for link in self.observers.lock().iter().filter_map(Weak::upgrade) {
            if link.receipts.lock().add_outcome(seq, outcome) {
                return link.changed.notify_one();
            }
        }
    }
}
