//! Receivers that say themselves what they have handled, and the early end of a receiver in front of others.
//!
//! ```text
//!   stage      received ──▶ … ──▶ handled(seq) ──▶ its progress
//!   behind it  gets what the stage has handled; if the stage ends early: a notice, then the end
//! ```
//!
//! A receiver ends *early* if it is dropped before it has handled all that its sources have sent, or while it still has
//! a source. A stage also ends early before a message that it loses, and at its removal from a group, as soon as it has
//! handled the messages before that. Its progress then stays where it is, for ever. The progress of any other member
//! goes on after a removal, and only the receivers behind it stop there.
//!
//! A receiver behind takes what that allows, and looks for the failure only when it finds nothing more. So it may
//! return nothing else afterwards, and ends.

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
    /// Like any receiver, a stage can [end early](Self::behind), which ends the receivers behind it. It also does if it
    /// loses a message because the message's `clone` has panicked. The stage finds that out when it asks for the next
    /// message, and ends when it has handled the messages before. It can go on receiving, but its progress stays.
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
            dependencies.declare_stage(last_seq, true);
            self.endpoint.set_stage();
        }
        self.events.publish_handled();
        progress
    }

    /// Whether [`stage`](Self::stage) was called.
    #[cfg(all(feature = "journal", unix))]
    pub(crate) fn is_stage(&self) -> bool {
        self.events.dependencies.as_ref().is_some_and(|it| it.is_stage())
    }

    /// Says that every message up to `seq` is handled, without asking for the next one.
    ///
    /// Call it after the last message that the program wants, or when a collected batch is written. For a
    /// [stage](Self::stage), nothing else counts. A stage may receive further messages first. So a thread that feeds a
    /// replica can go on sending, and call this when an acknowledgement arrives.
    ///
    /// Numbers above the last message that was received count as that one, so [`Seq::MAX`] stands for all. Notices and
    /// the clock count as handled with the messages before them.
    ///
    /// ```
    /// let (mut tx, mut rx) = mainspring::Engine::new().channel();
    /// let (worker, sent) = (rx.progress(), tx.send_stamped("last job")?);
    /// let (seq, _) = rx.recv()?;
    /// rx.handled(seq);
    /// drop(rx);
    /// worker.wait_handled(sent)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handled(&mut self, seq: Seq) {
        let last_seq = self.events.last_seq();
        let Some(dependencies) = &mut self.events.dependencies else { return };
        if !dependencies.is_stage() && seq < last_seq {
            return dependencies.publish(seq.get());
        }
        // First for the last message, which the declaration is compared with.
        self.events.publish_handled();
        if let Some(stage) = self.events.dependencies.as_mut().filter(|it| it.is_stage()) {
            stage.declare_handled(seq.get());
            self.events.publish_handled();
        }
    }

    /// Drops the receiver, and lets the receivers [behind](Self::behind) it go on without it.
    ///
    /// They then also get the messages that this one has not handled. What it has returned counts as handled, unless it
    /// is a [stage](Self::stage).
    ///
    /// ```
    /// let orders = mainspring::Engine::new().group();
    /// let (mut check, mut desk) = (orders.subscribe(), orders.subscribe());
    /// desk.behind(&[check.progress()])?;
    /// check.retire();
    /// orders.broadcaster().send("unchecked")?;
    /// assert_eq!(desk.recv()?.1, "unchecked");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn retire(mut self) {
        self.events.publish_handled();
        if let Some(dependencies) = &mut self.events.dependencies {
            dependencies.retire();
        }
    }

    /// The receiver is dropped. If it has not handled everything, those behind it stay there.
    /// One that `is_finished` has read its lanes to their ends, and waits for no lock.
    pub(crate) fn end_if_early(&mut self, is_finished: bool) {
        let Some(front) = self.events.dependencies.as_ref().filter(|it| it.can_end_early()) else {
            return;
        };
        let is_stage = front.is_stage();

        // First the flag and the clock, then the look.
        let has_sources = !(self.endpoint.inbox.takes_no_source() || self.shard.is_poisoned());
        let clock = self.shard.handed_out_to(|| !is_finished && self.endpoint.has_unassigned());
        // The lanes do not count what a removed member has yet to find lost.
        let has_unread =
            !is_finished && (self.events.runs.find_run() || self.endpoint.has_unread());
        if is_stage {
            self.events.publish_handled();
        }
        let Some(front) = &self.events.dependencies else { return };
        if std::thread::panicking() && front.has_unhandled_up_to(self.events.last_seq()) {
            // The report of a close counts the unread messages. This one was read.
            self.shard.add_discarded(1);
        }
        if has_sources || has_unread || front.is_unfinished() {
            front.end_early(clock);
        }
    }
}
