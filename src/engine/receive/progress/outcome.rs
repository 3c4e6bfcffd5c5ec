//! Receivers whose messages several workers finish, in any order.
//!
//! Progress is one number, so it stays before the oldest message that a worker still has. What that number cannot say
//! goes to the receiver's observer: a message that was finished ahead of it, given up, or recalled.

use super::activity::Activity;
use super::dependencies::{Dependencies, Outcome};
use crate::engine::clock::Seq;
use crate::engine::receive::Receiver;
use crate::sync::Arc;

impl<T: Send + 'static> Receiver<T> {
    /// Sets the observer. It runs on the worker's thread, before the progress passes the message.
    pub(crate) fn observe_outcomes(
        &mut self,
        observer: impl Fn(Seq, Outcome) + Send + Sync + 'static,
    ) {
        self.events.dependencies.get_or_insert_default().observer = Some(Box::new(observer));
    }

    /// Whether an observer tells the senders what has become of their messages.
    #[cfg(all(feature = "journal", unix))]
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

    /// From now on only [`finish`](Self::finish) moves the progress. Returns false if the receiver publishes none.
    pub(crate) fn await_outcomes(&mut self) -> bool {
        let last_seq = self.events.last_seq();
        self.events.dependencies.as_mut().is_some_and(|it| it.await_outcomes(last_seq))
    }

    /// A worker is through with the message `seq`. `oldest_open` is the first message that still has no outcome.
    pub(crate) fn finish(&mut self, seq: Seq, outcome: Outcome, oldest_open: Option<Seq>) {
        let is_ahead = oldest_open.is_some_and(|open| open < seq);
        if (is_ahead || outcome == Outcome::GivenUp)
            && let Some(dependencies) = &self.events.dependencies
        {
            dependencies.tell_observer(seq, outcome);
        }
        self.handled(oldest_open.map_or(Seq::MAX, |open| Seq::new(open.get() - 1)));
    }
}

impl Dependencies {
    pub(crate) fn tell_observer(&self, seq: Seq, outcome: Outcome) {
        self.observer.as_ref().inspect(|observer| observer(seq, outcome));
    }
}
