//! `Handover`: gives the messages of one link to a subscriber.
//!
//! One run at a time waits for its sequence numbers. That tells the [`Outcomes`] the number of each message.
//!
//! All waits are cancel safe, and None says that the receiver has gone.

use std::future::pending;
use std::sync::Arc;
use std::time::Instant;

use super::sink::{Sink, Supply};
use super::{Outcomes, Subscription};
use crate::node::NodeId;
use crate::node::time::now;
use crate::{Progress, Seq};

pub(crate) struct Handover {
    pub(crate) subscription: Arc<Subscription>,
    pub(crate) sink: Box<dyn Sink>,
    pub(crate) outcomes: Box<dyn Outcomes>,
    /// How many messages the run has that waits for its numbers.
    run: Option<u64>,
    /// How many messages have their numbers, and the number of the last.
    placed: u64,
    pub(crate) last: Seq,
    /// What the subscriber had done at the last check, if it had run out of messages.
    last_check: Option<Check>,
}

struct Check {
    at: Instant,
    /// How many messages the subscriber had taken.
    taken: u64,
    empty_looks: u64,
    /// How many checks have found new looks since it took the last one.
    rises: u32,
}

impl Handover {
    pub(crate) fn new(
        to: Arc<Subscription>,
        sink: Box<dyn Sink>,
        outcomes: Box<dyn Outcomes>,
    ) -> Self {
        Self {
            subscription: to,
            sink,
            outcomes,
            run: None,
            placed: 0,
            last: Seq::ZERO,
            last_check: None,
        }
    }

    /// Returns how many messages have their numbers.
    pub(crate) fn placed(&self) -> u64 {
        self.placed
    }

    /// Whether a run has yet to be [placed](Self::place).
    pub(crate) fn has_run(&self) -> bool {
        self.run.is_some()
    }

    /// Waits for a free slot, and sends one run. Returns how many messages it has.
    pub(crate) async fn send_run(&mut self, node: &NodeId, supply: Supply<'_, '_>) -> Option<u64> {
        self.sink.wait_for_slot().await?;
        self.outcomes.begin_run();
        self.run = self.sink.send_run(node, &mut *self.outcomes, supply);
        self.run
    }

    /// Waits until the last run has its numbers.
    pub(crate) async fn place(&mut self) -> Option<()> {
        if let Some(len) = self.run {
            if len > 0 {
                self.last = self.sink.stamped().await?;
            }
            self.outcomes.end_run(len, self.last);
            self.placed += len;
            self.run = None;
        }
        Some(())
    }

    /// Returns the requests that tell the publisher of the new outcomes.
    pub(crate) fn take_news(&mut self) -> Vec<u8> {
        self.outcomes.take_news(&self.subscription.progress)
    }

    /// Waits until there may be [news](Self::take_news) of the messages that have their numbers by now.
    /// Progress is news when it has passed `count` of them, or all.
    pub(crate) fn news(&self, count: u64) -> impl Future<Output = ()> + Send + use<> {
        let (first, changed) = self.outcomes.next_news(count);
        let progress = self.subscription.progress.clone();
        async move {
            tokio::select! {
                biased;
                () = passed(progress, first.unwrap_or_default()), if first.is_some() => {}
                () = changed.notified() => {}
            }
        }
    }

    /// Returns when the last [check](Self::check) was.
    pub(crate) fn checked_at(&self) -> Option<Instant> {
        self.last_check.as_ref().map(|check| check.at)
    }

    /// Checks a subscriber that has run out of messages after it has `taken` so many. Returns 0 if it has not looked
    /// since the last such check, and else how many checks have found new looks.
    pub(crate) fn check(&mut self, taken: u64) -> u32 {
        let empty_looks = self.subscription.activity.empty_looks();
        let before = self.last_check.take().filter(|it| it.taken == taken);
        let has_looked = before.as_ref().is_some_and(|it| empty_looks > it.empty_looks);
        let rises = before.map_or(0, |it| it.rises.saturating_add(has_looked.into()));
        self.last_check = Some(Check { at: now(), taken, empty_looks, rises });
        if has_looked { rises } else { 0 }
    }
}

/// Waits until the subscriber has handled a number. A receiver that is dropped before that ends its links itself.
async fn passed(progress: Progress, seq: Seq) {
    progress.reached(seq).await.ok();
    if progress.handled() < seq {
        pending::<()>().await;
    }
}
