//! Stages: receivers that say themselves what they have handled, and those behind them when one ends too early.
//!
//! ```text
//!   stage      received ──▶ … ──▶ handled(seq) ──▶ its progress
//!   behind it  gets what the stage has handled; if the stage ends early: a notice, then the end
//! ```
//!
//! A stage ends *early* if it is dropped before it has handled all that its sources have sent, or while it still has a
//! source. It also ends early before a message that it loses, and at its removal from a group, as soon as it has
//! handled the messages before that.
//! Its progress then stays where it is, for ever. A receiver behind it takes what that allows, and looks for
//! the failure only when it finds nothing more. So it may return nothing else afterwards, and ends.

use super::Progress;
use crate::engine::clock::Seq;
use crate::engine::driver::AnyReceiver;
use crate::engine::receive::Receiver;

impl<T: Send + 'static> Receiver<T> {
    /// Makes this receiver a stage, which says itself what it has handled. Returns its [progress](Progress).
    ///
    /// From then on, a message counts as handled after [`handled`](Self::handled) was called for it, and not when the
    /// next is asked for. So a journal can write a whole batch, sync it once, and only then let pass those
    /// [behind](Self::behind) it. [Progress](mod@crate::manual::progress#stages-in-front-of-a-service) has an example.
    ///
    /// If a stage *ends early*, receivers behind it stay behind it: they receive everything up to the stage's last
    /// progress, then a notice with a [`StageEnded`](crate::StageEnded), and then they are closed. A stage ends early
    /// if it is dropped before it has handled all messages, or before it is [closed](Self#closing): messages could
    /// still come that it would not handle. Receivers behind one that is no stage are free when it is dropped.
    ///
    /// A stage also ends early if [`Group::remove`](crate::Group::remove) takes it out of a group, or if it loses a
    /// message because the message's `clone` has panicked. The stage finds that out when it asks for the next message,
    /// and ends when it has handled the messages before. It can go on receiving, but its progress stays.
    ///
    /// Only a [`Receiver`] can declare what it has handled. If a stage is [merged](Self::merge), [mapped](Self::map) or
    /// [shared](Self::into_shared), what is behind it gets nothing more.
    ///
    /// What was received before the first call counts as handled. A second call changes nothing.
    ///
    /// # Panics
    ///
    /// If the receiver is a [skipping member](crate::Group::subscribe_skipping): a stage has to handle each message.
    pub fn stage(&mut self) -> Progress {
        assert!(
            !self.endpoint.inbox.skips(),
            "a skipping member cannot be a stage: use `subscribe`"
        );
        let (progress, last_seq) = (self.progress(), self.events.last_seq());
        if let Some(dependencies) = &mut self.events.dependencies {
            if !dependencies.is_stage() {
                self.events.runs.losses.first = None;
            }
            dependencies.declare_stage(last_seq, self.endpoint.name.clone());
            if dependencies.can_end_early() {
                self.endpoint.set_stage();
            }
        }
        self.events.publish_handled();
        progress
    }

    /// Whether [`stage`](Self::stage) was called.
    #[cfg(all(feature = "journal", unix))]
    pub(crate) fn is_stage(&self) -> bool {
        self.events.dependencies.as_ref().is_some_and(|it| it.is_stage())
    }

    /// Says that this [stage](Self::stage) has handled every message up to `seq`.
    ///
    /// Numbers above the last message that was received count as that one. Notices and the clock count as handled with
    /// the messages before them.
    ///
    /// A stage may receive further messages first. So a thread that feeds a replica can go on sending, and call this
    /// when an acknowledgement arrives.
    ///
    /// # Panics
    ///
    /// If [`stage`](Self::stage) was not called before. What is behind this receiver may have got the message already.
    pub fn handled(&mut self, seq: Seq) {
        // First for the last message, which the declaration is compared with.
        self.events.publish_handled();
        let dependencies = self.events.dependencies.as_mut().filter(|it| it.is_stage());
        let stage = dependencies.expect("`Receiver::stage` comes first, before others get behind");
        stage.declare_handled(seq.get());
        self.events.publish_handled();
    }

    /// The receiver is dropped. If it is a stage, and has not handled everything, those behind it stay there.
    pub(crate) fn end_stage(&mut self) {
        if !self.events.dependencies.as_ref().is_some_and(|it| it.can_end_early()) {
            return;
        }
        // First the flag and the clock, then the look.
        let has_sources = !(self.endpoint.inbox.takes_no_source() || self.shard.is_poisoned());
        let clock = self.shard.handed_out_to(|| self.endpoint.has_unassigned());
        // The depth does not count what a removed member has yet to find lost.
        let has_unread = self.events.runs.find_run() || self.endpoint.depth() > 0;
        self.events.publish_handled();
        if let Some(stage) = &self.events.dependencies
            && (has_sources || has_unread || stage.has_undeclared() || stage.removed_at().is_some())
        {
            stage.end_early(clock);
        }
    }
}
