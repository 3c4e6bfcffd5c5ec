//! What becomes of single messages, if several workers finish them in any order.
//!
//! Progress is one number, so it stays before the oldest message that a worker still has. What that number cannot say
//! goes to the receiver's observer: a message that was finished ahead of it, lost, or recalled.

use super::activity::Activity;
use crate::engine::clock::Seq;
use crate::engine::receive::Receiver;
use crate::sync::Arc;

/// What has become of a message that a worker had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// A worker of a shared receiver has it. Another outcome follows, unless the progress tells it.
    Running,
    Handled,
    /// Its handlers have failed too often.
    GivenUp,
    /// Its worker has ended.
    Abandoned,
    /// The receiver cannot store the message, and keeps no copy of it.
    #[allow(dead_code, reason = "only a journal refuses messages")]
    Refused,
    /// The receiver has passed over the message, because its sender has recalled it.
    Recalled,
}

/// Runs on the worker's thread, before the progress passes the message. It must not read that progress.
pub(crate) type Observer = dyn Fn(Seq, Outcome) + Send + Sync;

impl<T: Send + 'static> Receiver<T> {
    /// Sets the observer.
    pub(crate) fn observe_outcomes(
        &mut self,
        observer: impl Fn(Seq, Outcome) + Send + Sync + 'static,
    ) {
        self.events.dependencies.get_or_insert_default().observer = Some(Arc::new(observer));
    }

    /// Whether an observer tells the senders what has become of their messages.
    pub(crate) fn reports_outcomes(&self) -> bool {
        self.events.dependencies.as_ref().is_some_and(|it| it.observer.is_some())
    }

    /// Lets senders [recall](crate::Sender::recall) messages. The receiver has received nothing yet.
    pub(crate) fn allow_recalls(&mut self) {
        self.events.dependencies.get_or_insert_default().allows_recalls = true;
    }

    /// Has the receiver report its empty looks. If it allows recalls, it also reports each message that it begins.
    pub(crate) fn report_to(&mut self, activity: Arc<Activity>) {
        self.events.dependencies.get_or_insert_default().activity = Some(activity);
    }
}
