//! `Frontier`: how far a subscription has come with the messages of one node, over all of their links.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use tokio::sync::watch;

use crate::Seq;
use crate::sync::Mutex;

/// So many gaps are told apart. Beyond that, the oldest two become one.
const GAPS_MAX: usize = 256;

/// Why it is not known whether a subscriber has everything of a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReachedError {
    /// This receiver does not subscribe to the topic, or does not any more.
    #[error("the receiver does not subscribe to the topic")]
    NoSubscription,
    /// This run of the node is over, or was never known.
    #[error("this run of the node is over, or was never known")]
    NoNode,
    /// The number lies in a [`Gap`](crate::node::Gap), or among broadcasts from before the subscription began at
    /// the node.
    #[error("the subscription was interrupted, and messages may be missing")]
    Interrupted,
}

#[derive(Debug, Default)]
pub(crate) struct Frontier {
    reached: watch::Sender<Reached>,
    /// The highest number that is awaited, or 0.
    pub(crate) wanted: watch::Sender<Seq>,
    /// All numbers that are awaited.
    waiters: Mutex<Vec<Seq>>,
}

/// Everything that the node had for the subscription up to `remote` has a number up to `local` here, or is in a gap.
#[derive(Debug, Default)]
struct Reached {
    remote: Seq,
    local: Seq,
    gaps: VecDeque<RangeInclusive<Seq>>,
    standing: Standing,
}

/// What the other node knows of the subscription.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The node has yet to answer.
    #[default]
    Asking,
    /// The subscription gets what is sent there.
    Attached,
    /// Nothing more comes.
    Over,
}

impl Frontier {
    pub(crate) fn standing(&self) -> Standing {
        self.reached.borrow().standing
    }

    pub(crate) fn set_standing(&self, standing: Standing) {
        self.reached.send_modify(|reached| reached.standing = standing);
    }

    /// The other node's number, as of the last [`advance`](Self::advance).
    pub(crate) fn remote(&self) -> Seq {
        self.reached.borrow().remote
    }

    pub(crate) fn advance(&self, remote: Seq, local: Seq) {
        self.reached.send_modify(|reached| {
            reached.remote = reached.remote.max(remote);
            reached.local = reached.local.max(local);
        });
    }

    /// Messages with these numbers of the other node may be missing.
    pub(crate) fn add_gap(&self, gap: RangeInclusive<Seq>) {
        self.reached.send_modify(|Reached { gaps, .. }| {
            gaps.push_back(gap);
            if gaps.len() > GAPS_MAX
                && let Some(oldest) = gaps.pop_front()
            {
                gaps[0] = *oldest.start()..=*gaps[0].end();
            }
        });
    }

    /// Messages above the [known](Self::remote) number may be missing, up to `seq`.
    pub(crate) fn add_gap_up_to(&self, seq: Seq) {
        self.add_gap(Seq::new(self.remote().get() + 1)..=seq);
    }

    pub(crate) fn is_in_gap(&self, seq: Seq) -> bool {
        self.reached.borrow().gaps.iter().any(|gap| gap.contains(&seq))
    }

    /// Waits until everything up to `seq` has come. Returns a number of this node that covers it.
    pub(crate) async fn reached(&self, seq: Seq) -> Result<Seq, ReachedError> {
        let _waiter = Waiter::new(self, seq);
        let mut reached = self.reached.subscribe();
        let found = reached.wait_for(|it| it.remote >= seq || it.standing == Standing::Over).await;
        match found.as_deref() {
            Ok(it) if it.gaps.iter().any(|gap| gap.contains(&seq)) => {
                Err(ReachedError::Interrupted)
            }
            Ok(it) if it.remote >= seq => Ok(it.local),
            _ => Err(ReachedError::NoNode),
        }
    }

    fn change_waiters(&self, change: impl FnOnce(&mut Vec<Seq>)) {
        let mut waiters = self.waiters.lock();
        change(&mut waiters);
        let highest = waiters.iter().copied().max().unwrap_or_default();
        // Under the lock, so that the last change wins.
        self.wanted.send_if_modified(|wanted| std::mem::replace(wanted, highest) != highest);
    }
}

/// A caller waits for a number of a frontier, until this is dropped.
struct Waiter<'a> {
    frontier: &'a Frontier,
    seq: Seq,
}

impl<'a> Waiter<'a> {
    fn new(frontier: &'a Frontier, seq: Seq) -> Self {
        frontier.change_waiters(|waiters| waiters.push(seq));
        Self { frontier, seq }
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.frontier.change_waiters(|waiters| {
            if let Some(index) = waiters.iter().position(|seq| *seq == self.seq) {
                waiters.swap_remove(index);
            }
        });
    }
}
