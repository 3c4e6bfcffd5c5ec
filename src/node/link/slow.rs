//! When a subscriber counts as slow, and what it has missed since. Links, forwarders and pools share this policy.
//!
//! ```text
//!   keeps up ──at its limit for the whole patience──▶ skipped ──has caught up──▶ is told its gap, and keeps up
//! ```

use std::future::pending;
use std::time::{Duration, Instant};

use tokio::time::sleep_until;

use crate::Seq;
use crate::node::time::now;
use crate::node::{Ended, Undeliverable};

/// What a slow or dead subscriber causes. [`TopicOptions::slow`](crate::node::TopicOptions::slow) sets it.
///
/// A subscriber is slow when it stays at its limit for the topic's [`patience`](crate::node::TopicOptions::patience).
/// On another node, the limit is [`unhandled_max`](crate::node::Builder::unhandled_max). On this node, it is a full
/// lane.
///
/// A subscriber that clears much of its backlog within each patience is never slow. The publisher then runs at its
/// speed.
///
/// With `Skip` or `Remove`, a pool has a queue of its `capacity` for the keys of each worker, and one for the jobs
/// without a key. A queue that stays full for the patience is slow: its jobs are skipped until it is half empty. The
/// workers get no gap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Slow {
    /// The publishers wait, and so do all other subscribers. Nothing is lost.
    #[default]
    Wait,
    /// The subscriber gets nothing new until it has handled what it has. Then it gets a [`Gap`](crate::node::Gap) with
    /// the count. The skipped messages are [undelivered](crate::node::Topic::undelivered).
    Skip,
    /// The next message [removes](crate::node::Topic::remove) the subscriber. A pool is not removed; it skips.
    Remove,
}

/// The policy for one subscriber, and where that stands in it. Each subscriber begins with a copy of its topic's.
#[derive(Clone, Copy)]
pub(crate) struct Pace {
    slow: Slow,
    patience: Duration,
    full_since: Option<Instant>,
    /// Set while the subscriber counts as slow.
    missed: Option<Missed>,
}

/// The messages that a slow subscriber has missed, and has yet to be told of.
#[derive(Clone, Copy, Default)]
pub(crate) struct Missed {
    pub(crate) count: u64,
    pub(crate) last: Seq,
}

impl Pace {
    pub(crate) fn new(slow: Slow, patience: Duration) -> Self {
        Self { slow, patience, full_since: None, missed: None }
    }

    /// Whether the publishers wait for the subscriber, however slow it is.
    pub(crate) fn waits(&self) -> bool {
        self.slow == Slow::Wait
    }

    /// Whether the first message that the subscriber misses ends its subscription.
    pub(crate) fn removes(&self) -> bool {
        self.slow == Slow::Remove
    }

    pub(crate) fn reason(&self) -> Undeliverable {
        if self.removes() { Undeliverable::Ended(Ended::Removed) } else { Undeliverable::Skipped }
    }

    /// The subscriber is at its limit. Waits until it counts as slow. Cancel safe: the time goes on.
    pub(crate) async fn overrun(&mut self) {
        let end = self.full_since.get_or_insert_with(now).checked_add(self.patience);
        match end.filter(|_| !self.waits()) {
            Some(end) => sleep_until(end.into()).await,
            None => pending().await,
        }
        self.missed.get_or_insert_default();
    }

    /// The subscriber is at its limit. Returns whether `relief` has come before it counts as slow.
    pub(crate) async fn is_relieved(&mut self, relief: impl Future<Output = ()>) -> bool {
        tokio::select! {
            biased;
            () = relief => drop(self.recover()),
            () = self.overrun() => {}
        }
        !self.is_slow()
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.missed.is_some()
    }

    /// The slow subscriber misses the message with this number.
    pub(crate) fn miss(&mut self, seq: Seq) {
        self.missed = Some(Missed { count: self.missed() + 1, last: seq });
    }

    pub(crate) fn missed(&self) -> u64 {
        self.missed.map_or(0, |missed| missed.count)
    }

    /// The subscriber has caught up, and gets messages again. Returns its gap, if it has one.
    pub(crate) fn recover(&mut self) -> Option<Missed> {
        self.full_since = None;
        self.missed.take().filter(|missed| missed.count > 0)
    }
}
