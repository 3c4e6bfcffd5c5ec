//! `Subscription`: what the links of one subscriber of this node share, whatever the type of its messages.
//!
//! | file | content |
//! |---|---|
//! | `plan` | what the subscriber has chosen |
//! | `frontier` | how far it has come with the messages of one node |
//! | `receipts` | the [`Outcomes`] of a link whose subscriber finishes a message by handling it |
//! | `received` | the forms in which it gets a message |
//! | `sink`, `handover` | a lane to it; the runs on that lane |
//! | `suppliers` | the tasks that may still bring messages |

mod frontier;
mod handover;
mod plan;
mod receipts;
mod received;
mod sink;
mod suppliers;

pub use frontier::ReachedError;
pub(crate) use frontier::Standing;
pub(crate) use handover::Handover;
pub(crate) use plan::{Plan, Start, share};
pub(crate) use receipts::Verdict;
pub(crate) use received::Wrap;
pub use received::{Delivery, Received};
pub(crate) use sink::{Records, Sink, Supply, sink};
pub(crate) use suppliers::Supplier;

use std::any::Any;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, Weak};

use tokio::sync::{Notify, watch};

use crate::engine::Activity;
use crate::node::peers::Peer;
use crate::node::{Ended, Gap, NodeId, Undeliverable};
use crate::sync::Mutex;
use crate::{Progress, Receiver, Seq};
use frontier::Frontier;
use receipts::{SharedReceipts, Unclaimed};
use suppliers::Suppliers;

pub(crate) struct Subscription {
    /// Names it among those of this node.
    pub(crate) id: u64,
    pub(crate) plan: Plan,
    pub(crate) progress: Progress,
    /// Counts the receiver's empty looks, and the messages that it has begun if those can be recalled.
    pub(crate) activity: Arc<Activity>,
    /// Has the gaps among the messages of this node. Most subscriptions never have one.
    pub(crate) own: LazyLock<Frontier>,
    /// Only the tasks of its links hold receivers of this.
    phase: watch::Sender<Phase>,
    pub(crate) suppliers: Arc<Suppliers>,
    origins: Mutex<HashMap<NodeId, Arc<Origin>>>,
    /// The nodes with a starting number at which a task has subscribed, or whose absence was told.
    met: Mutex<Vec<NodeId>>,
    /// The links whose publishers are told of single outcomes.
    observers: Mutex<Vec<Weak<SharedReceipts>>>,
    /// A message was not handled, since the subscription began to drain.
    has_lost: AtomicBool,
}

/// What has become of the messages that one link has given to a subscriber, and what its publisher has yet to be told.
pub(crate) trait Outcomes: Any + Send + Sync {
    /// A run is about to be sent to the subscriber.
    fn begin_run(&self) {}

    /// The run has so many messages, and ends with this number.
    fn end_run(&self, _len: u64, _last: Seq) {}

    /// The next message does not reach the subscriber. The publisher is told the `rejection`, if there is one.
    fn add_gap(&mut self, subscription: &Subscription, rejection: Option<&Undeliverable>);

    /// The subscriber will not begin the message with this index.
    fn add_recalled(&mut self, index: u64);

    /// Follows a [confirmation](crate::node::link::record::Note::Confirmed) of the publisher.
    fn confirm(&mut self, number: u64);

    /// Frees the memory that only a busy link needs.
    fn shrink(&self) {}

    /// Another stream takes over. What the last one has carried may be lost.
    fn resume(&mut self);

    /// Whether the present stream has yet to tell the outcome of a message.
    fn is_open(&self) -> bool;

    /// Returns the requests that tell the publisher what is new.
    fn take_news(&mut self, progress: &Progress) -> Vec<u8>;

    /// Returns the number at which the subscriber's progress is news, if any, and what notifies of other news.
    fn next_news(&self, count: u64) -> (Option<Seq>, Arc<Notify>);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Open,
    /// It finishes what was sent to it, and then ends for this reason.
    Draining(Ended),
    Ended(Ended),
}

/// Which came later, when a subscription meets a peer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Newcomer {
    Peer,
    Subscription,
}

/// One run of another node, as a source of messages. A node that was declared dead comes back as another peer.
#[derive(Default)]
pub(crate) struct Origin {
    pub(crate) frontier: Frontier,
    /// The task of a peer holds this lock. So the task of the next peer cannot overtake its messages.
    pub(crate) history: tokio::sync::Mutex<History>,
    /// The peer of the latest task, while that runs.
    followed: Mutex<Weak<Followed>>,
}

/// What the next link to a node has to know of the earlier ones.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// The node has known the subscription, so what it has sent since was meant for it.
    pub(crate) has_begun: bool,
    /// The subscription was running before the node started, so all that the node sends is meant for it.
    pub(crate) is_older: bool,
    /// A message of the node has come.
    pub(crate) has_sent: bool,
    /// The subscriber was told of a gap of unknown size, and no link has begun since.
    pub(crate) is_in_gap: bool,
    /// Where the next link begins, among the retained messages. None when it has begun.
    pub(crate) start: Option<Start>,
}

impl History {
    /// Whether it is a gap if the node has sent messages before a new link.
    pub(crate) fn expects_all(&self) -> bool {
        self.has_begun || self.is_older
    }

    /// Why the subscriber lacks messages from before a new link.
    pub(crate) fn lack(&self) -> Undeliverable {
        match self.start {
            Some(Start { is_exact: true, .. }) => Undeliverable::TooOld,
            _ => Undeliverable::Ended(Ended::Down),
        }
    }
}

/// The right of one task to subscribe at a peer.
pub(crate) struct Followed {
    pub(crate) peer: Arc<Peer>,
    pub(crate) origin: Arc<Origin>,
    /// Tells the task that the way to the peer stays cut.
    pub(crate) cut: Notify,
    /// None when the peer has said that no further message comes.
    pub(crate) supplier: Mutex<Option<Supplier>>,
}

impl Subscription {
    /// Creates the subscription of a receiver. The caller has to pass the receiver's [outcomes](Self::add_outcome) on.
    pub(crate) fn new<U: Send + 'static>(
        plan: Plan,
        id: u64,
        receiver: &mut Receiver<U>,
    ) -> Arc<Self> {
        let (progress, activity) = (receiver.internal_progress(), Arc::<Activity>::default());
        receiver.report_to(activity.clone());
        Arc::new(Self {
            id,
            plan,
            progress,
            activity,
            own: LazyLock::default(),
            phase: watch::Sender::new(Phase::Open),
            suppliers: Arc::default(),
            origins: Mutex::default(),
            met: Mutex::default(),
            observers: Mutex::default(),
            has_lost: AtomicBool::new(false),
        })
    }

    pub(crate) fn is_open(&self) -> bool {
        *self.phase.borrow() == Phase::Open
    }

    /// For the task of a link, which counts as running until it drops this.
    pub(crate) fn watch_phase(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    /// Goes on to a later phase.
    pub(crate) fn enter(&self, next: Phase) {
        self.phase.send_modify(|phase| {
            if matches!((*phase, next), (Phase::Open, _) | (Phase::Draining(_), Phase::Ended(_))) {
                *phase = next;
            }
        });
    }

    /// Has the links of a draining subscription ask their publishers to say when no further message comes.
    pub(crate) fn begin_closing(&self) {
        self.suppliers.begin_closing();
        // The links watch only the phase.
        self.phase.send_modify(|_| {});
    }

    /// Waits until the tasks of all links have ended. Returns false if a message was lost since the drain began.
    pub(crate) async fn links_ended(&self) -> bool {
        self.phase.closed().await;
        // Relaxed: a task has set it before it ended.
        !self.has_lost.load(Relaxed)
    }

    /// A message for the subscriber is not handled.
    pub(crate) fn note_loss(&self) {
        if !self.is_open() {
            // Relaxed: see `links_ended`.
            self.has_lost.store(true, Relaxed);
        }
    }

    /// Returns the right to subscribe at a peer, unless a task has it.
    pub(crate) fn follow(&self, peer: &Arc<Peer>) -> Option<Arc<Followed>> {
        let new = || self.new_origin(&peer.id);
        let origin = self.origins.lock().entry(peer.id.clone()).or_insert_with(new).clone();
        let mut latest = origin.followed.lock();
        if latest.upgrade().is_some_and(|latest| Arc::ptr_eq(&latest.peer, peer)) {
            return None;
        }
        let followed = Arc::new(Followed {
            peer: peer.clone(),
            origin: origin.clone(),
            cut: Notify::new(),
            supplier: Mutex::new(Some(self.suppliers.add())),
        });
        *latest = Arc::downgrade(&followed);
        Some(followed)
    }

    fn new_origin(&self, node: &NodeId) -> Arc<Origin> {
        let mut origin = Origin::default();
        let history = origin.history.get_mut();
        history.start = self.plan.start_at(node);
        if let Some(Start { after, is_exact: true }) = history.start {
            // The subscriber stands as if an earlier link had brought it so far.
            (history.has_begun, history.has_sent) = (true, true);
            origin.frontier.advance(after, Seq::ZERO);
        }
        if self.plan.starts.iter().any(|(named, _)| named == node) {
            self.met.lock().push(node.clone());
        }
        Arc::new(origin)
    }

    /// Whether a task has subscribed at this node, which has a starting number.
    pub(crate) fn has_met(&self, node: &NodeId) -> bool {
        self.met.lock().contains(node)
    }

    /// Returns a gap for each node with a starting number that `is_over` and was never met. Each gap comes once.
    pub(crate) fn take_missing(&self, is_over: impl Fn(&NodeId) -> bool) -> Vec<Gap> {
        let (mut met, mut gaps) = (self.met.lock(), Vec::new());
        for (node, _) in &self.plan.starts {
            if is_over(node) && !met.contains(node) {
                met.push(node.clone());
                let reason = Undeliverable::Ended(Ended::Down);
                gaps.push(Gap { node: node.clone(), count: None, reason, was_silent: false });
            }
        }
        gaps
    }

    pub(crate) fn origin(&self, node: &NodeId) -> Option<Arc<Origin>> {
        self.origins.lock().get(node).cloned()
    }

    /// Gives up the link to a node, because the way to it stays cut.
    pub(crate) fn cut(&self, node: &NodeId) {
        if let Some(followed) = self.origin(node).and_then(|it| it.followed.lock().upgrade()) {
            followed.cut.notify_one();
        }
    }

    /// This run of the node does not come back.
    pub(crate) fn forget(&self, node: &NodeId) {
        self.origins.lock().remove(node);
    }

    /// Creates the receipts of a link. They get the outcomes of single messages.
    ///
    /// With a `window`, the publisher has at most so many unfinished messages on the link.
    pub(crate) fn new_receipts(&self, window: Option<usize>) -> Box<dyn Outcomes> {
        let receipts = Arc::new(SharedReceipts::new(window));
        let mut observers = self.observers.lock();
        observers.retain(|observer| observer.strong_count() > 0);
        observers.push(Arc::downgrade(&receipts));
        Box::new(receipts)
    }

    /// Gives a message back to its publisher. False unless the subscriber is known to have begun it, and not finished.
    pub(crate) fn give_back(&self, seq: Seq) -> bool {
        let awaits = |link: Arc<SharedReceipts>| link.receipts.lock().awaits_verdict(seq);
        let is_open = seq <= self.activity.last_begun()
            && self.progress.handled() < seq
            && self.observers.lock().iter().filter_map(Weak::upgrade).any(awaits);
        if is_open {
            self.progress.add_lost(&(seq.get()..=seq.get()));
            self.add_outcome(seq, Verdict::GivenBack);
        }
        is_open
    }

    /// Calls `report` unless the message has come over a link.
    pub(crate) fn report_unless_remote(&self, seq: Seq, report: Box<dyn FnOnce() + Send>) {
        let message = Arc::new(Unclaimed { seq, report: Mutex::new(Some(report)) });
        for link in self.observers.lock().iter().filter_map(Weak::upgrade) {
            link.receipts.lock().claim(&message);
        }
    }

    /// Passes the outcome of a message to the link over which it came.
    pub(crate) fn add_outcome(&self, seq: Seq, outcome: Verdict) {
        if matches!(outcome, Verdict::SetAside | Verdict::Abandoned) {
            self.note_loss();
        }
        for link in self.observers.lock().iter().filter_map(Weak::upgrade) {
            if link.receipts.lock().add_outcome(seq, outcome) {
                link.changed.notify_one();
            }
        }
    }
}
