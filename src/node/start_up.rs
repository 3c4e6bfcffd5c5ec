//! `StartUp`: a node that has just started learns the subscriptions that were running before it.
//!
//! Each member subscribes by itself when it meets the new node, and does not say when it is done. So the node asks how
//! many subscriptions each member has, and compares that with those that have arrived. It begins to ask with its first
//! publisher. A node that makes none in its first seconds never asks.
//!
//! The start-up is *over* when all members have stated their subscriptions. Publishers wait for that, but are
//! *released* after some seconds. What they send before it is over may miss a subscriber, so that `leave` has to say
//! so. A subscriber that the node learns of only later finds out by itself that it is the older one, and gets a gap.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::time::real_now;
use super::{NodeId, NodeStats};
use crate::sync::{Sleep, Waiting};

/// How long after the node's start a publisher waits at most.
pub(super) const START_UP_TIME: Duration = Duration::from_secs(3);

pub(super) struct StartUp {
    /// In real time, since a caller may block the node's runtime.
    began: Instant,
    is_released: watch::Sender<bool>,
    is_over: AtomicBool,
    /// A publisher has sent a message before that.
    has_sent: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_asking: bool,
    has_stopped_asking: bool,
    /// The subscriptions that have arrived, for each member and topic.
    arrived: HashMap<(NodeId, String), HashSet<u64>>,
    /// The members whose subscriptions have all arrived.
    complete: HashSet<NodeId>,
}

impl StartUp {
    pub(super) fn new() -> Self {
        Self {
            began: real_now(),
            is_released: watch::Sender::new(false),
            is_over: AtomicBool::new(false),
            has_sent: AtomicBool::new(false),
            state: Mutex::default(),
        }
    }

    #[inline]
    pub(super) fn is_over(&self) -> bool {
        // Relaxed: a send finds the new members through the lock of the topic's presence.
        self.is_over.load(Relaxed)
    }

    /// The node has a publisher. Returns true, once, if the caller has to start the task that asks.
    pub(super) fn begin_asking(&self) -> bool {
        let mut state = self.state.lock();
        !self.is_over() && !std::mem::replace(&mut state.is_asking, true)
    }

    /// A subscription is a member of its topic, waits for that topic, or was refused.
    pub(super) fn note_arrival(&self, node: &NodeId, topic: String, subscription: u64) {
        let mut state = self.state.lock();
        if !self.is_over() {
            state.arrived.entry((node.clone(), topic)).or_default().insert(subscription);
        }
    }

    /// Returns whether the subscriptions in a member's statistics have arrived, or those in earlier ones.
    pub(super) fn check(&self, node: &NodeId, stats: &NodeStats) -> bool {
        let mut state = self.state.lock();
        let arrived = |topic: &String| {
            state.arrived.get(&(node.clone(), topic.clone())).map_or(0, HashSet::len)
        };
        if stats.topics.iter().all(|topic| arrived(&topic.name) >= topic.subscriptions) {
            state.complete.insert(node.clone());
        }
        state.complete.contains(node)
    }

    /// A publisher sends a message, although a member may have yet to state its subscriptions.
    pub(super) fn note_send(&self) {
        // Relaxed: the readers follow the send, by the lock of the topic's presence or by the program's own order.
        self.has_sent.store(true, Relaxed);
    }

    pub(super) fn has_sent_early(&self) -> bool {
        !self.is_over() && self.has_sent.load(Relaxed)
    }

    /// Whether a subscriber on this member may have run before the `own` node, and have missed a message.
    pub(super) fn may_have_missed(&self, node: &NodeId, own: &NodeId) -> bool {
        let state = self.state.lock();
        self.has_sent_early() && node.life < own.life && !state.complete.contains(node)
    }

    /// Waits until publishers may send.
    pub(super) fn released(&self) -> Waiting<()> {
        let mut is_released = self.is_released.subscribe();
        let time_is_up = Sleep::after(START_UP_TIME.saturating_sub(self.began.elapsed()));
        Waiting::new(async move {
            tokio::select! {
                biased;
                _ = is_released.wait_for(|it| *it) => {}
                () = time_is_up => {}
            }
        })
    }

    /// Whether a publisher may have to wait.
    pub(super) fn holds_back(&self) -> bool {
        !*self.is_released.borrow() && self.began.elapsed() < START_UP_TIME
    }

    /// Publishers wait no longer.
    pub(super) fn release(&self) {
        let mut state = self.state.lock();
        if !state.is_asking || state.has_stopped_asking {
            // Relaxed: see the reader.
            self.is_over.store(true, Relaxed);
            *state = State::default();
        }
        self.is_released.send_replace(true);
    }

    /// All members have stated their subscriptions, or the node has given up on the rest.
    pub(super) fn end(&self) {
        self.state.lock().has_stopped_asking = true;
        self.release();
    }
}
