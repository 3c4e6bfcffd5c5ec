//! `Outcomes`: what has become of the messages that one node has given to a subscriber.

use std::any::Any;
use std::future::pending;
use std::sync::Arc;

use tokio::sync::Notify;

use super::Subscription;
use crate::node::Undeliverable;
use crate::{Progress, Seq};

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

impl dyn Outcomes {
    /// Waits until there may be [news](Self::take_news) of the messages that have their numbers by now.
    /// Progress is news when it has passed `count` of them, or all.
    pub(crate) fn news(
        &self,
        progress: &Progress,
        count: u64,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (first, changed) = self.next_news(count);
        let progress = progress.clone();
        async move {
            tokio::select! {
                biased;
                () = passed(progress, first.unwrap_or_default()), if first.is_some() => {}
                () = changed.notified() => {}
            }
        }
    }
}

/// Waits until the subscriber has handled a number. A receiver that is dropped before that ends its links itself.
async fn passed(progress: Progress, seq: Seq) {
    progress.reached(seq).await.ok();
    if progress.handled() < seq {
        pending::<()>().await;
    }
}
