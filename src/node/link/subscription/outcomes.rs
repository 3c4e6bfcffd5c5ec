//! `Outcomes`: what has become of the messages that one node has given to a subscriber.

use std::future::pending;
use std::sync::Arc;

use super::receipts::SharedReceipts;
use crate::node::codec::Agreed;
use crate::node::loss::Undeliverable;
use crate::node::pool::Responder;
use crate::{Engine, Progress, Seq};

pub(crate) enum Outcomes {
    /// A message is finished when the subscriber has handled it.
    Receipts(Arc<SharedReceipts>),
    /// A request is finished by its reply.
    Responder(Box<Responder>),
}

impl Outcomes {
    pub(crate) fn of_server(engine: &Engine, encoder: Option<Agreed>) -> Self {
        Self::Responder(Box::new(Responder::new(engine.clone(), encoder)))
    }

    pub(crate) fn responder(&mut self) -> Option<&mut Responder> {
        if let Self::Responder(responder) = self { Some(responder) } else { None }
    }

    /// A run is about to be sent to the subscriber.
    pub(crate) fn begin_run(&self) {
        if let Self::Receipts(shared) = self {
            shared.receipts.lock().begin_run();
        }
    }

    /// The run has so many messages, and ends with this number.
    pub(crate) fn end_run(&self, len: u64, last: Seq) {
        if let Self::Receipts(shared) = self {
            shared.receipts.lock().end_run(len, last);
        }
    }

    /// The next message does not reach the subscriber. The publisher is told the `rejection`, if there is one.
    pub(crate) fn add_gap(&mut self, rejection: Option<&Undeliverable>) {
        match self {
            Self::Receipts(shared) => shared.receipts.lock().add_gap(rejection),
            Self::Responder(responder) => {
                responder.refuse(rejection.cloned().unwrap_or(Undeliverable::Skipped));
            }
        }
    }

    /// The worker will not begin the message with this index.
    pub(crate) fn add_recalled(&mut self, index: u64) {
        match self {
            Self::Receipts(shared) => shared.receipts.lock().add_recalled(index),
            Self::Responder(responder) => responder.add_recalled(index),
        }
    }

    /// Follows a [confirmation](crate::node::link::record::Note::Confirmed) of the publisher.
    pub(crate) fn confirm(&mut self, number: u64) {
        match self {
            Self::Receipts(shared) => shared.receipts.lock().confirm(number),
            Self::Responder(responder) => responder.confirm(number),
        }
    }

    /// Frees the memory that only a busy link needs.
    pub(crate) fn shrink(&self) {
        if let Self::Receipts(shared) = self {
            shared.receipts.lock().shrink();
        }
    }

    /// Another stream takes over.
    pub(crate) fn resume(&mut self) {
        match self {
            Self::Receipts(shared) => shared.receipts.lock().resume(),
            Self::Responder(responder) => responder.resume(),
        }
    }

    /// Whether the present stream has yet to tell the outcome of a message.
    pub(crate) fn is_open(&self) -> bool {
        match self {
            Self::Receipts(shared) => shared.receipts.lock().is_open(),
            Self::Responder(responder) => responder.is_open(),
        }
    }

    /// Returns the requests that tell the publisher what is new.
    pub(crate) fn take_news(&mut self, progress: &Progress) -> Vec<u8> {
        let progress = progress.handled();
        match self {
            Self::Receipts(shared) => shared.receipts.lock().take_news(progress),
            Self::Responder(responder) => responder.take_news(),
        }
    }

    /// Waits until there may be [news](Self::take_news) of the messages that have their numbers by now.
    /// Progress is news when it has passed `count` of them, or all.
    pub(crate) fn news(
        &self,
        progress: &Progress,
        count: u64,
    ) -> impl Future<Output = ()> + Send + use<> {
        let (first, changed) = match self {
            Self::Receipts(shared) => {
                let first = shared.receipts.lock().last_of_unhandled(count).unwrap_or_default();
                (Some(first), shared.changed.clone())
            }
            Self::Responder(responder) => {
                let first = responder.has_news().then_some(Seq::ZERO);
                (first, responder.signal.changed.clone())
            }
        };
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
