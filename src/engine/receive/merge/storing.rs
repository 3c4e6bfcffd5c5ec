//! A merge whose messages count as handled only when its owner has stored them.
//!
//! Each input declares its progress as a stage does, and ends early if the store fails. An input with a message that is
//! not stored stays among the active ones. So a declaration costs no time for the silent inputs.

use std::sync::Weak;

use super::Merge;
use crate::engine::clock::Seq;
use crate::engine::driver::LossListener;
use crate::engine::receive::Receiver;
use crate::engine::receive::forms::Reader;
use crate::engine::receive::progress::Outcome;

impl<T: Send + 'static> Receiver<T> {
    /// Has each wait for a progress of this receiver's engine call `listener` if it fails for a lost message.
    pub(crate) fn listen_to_losses(&self, listener: Weak<LossListener>) {
        self.shard.engine.stores.listen(listener);
    }

    /// Maps the receiver as [`map_then`](Self::map_then) does, for a store. A call for messages does not pass over its
    /// gaps: it reports a notice.
    pub(crate) fn map_for_store<M: 'static>(
        mut self,
        map: impl FnMut(T) -> M + Send + Sync + 'static,
        last: fn() -> M,
    ) -> Merge<M> {
        let progress = self.progress();
        let last_seq = self.events.last_seq();
        self.events.for_dependencies(|it| it.declare_stage(last_seq, false));
        self.into_merge(map, Some(Box::new(last)), Some(progress))
    }
}

impl<M: 'static> Merge<M> {
    /// Stops reading the receivers whose ids are chosen, so that their senders wait.
    ///
    /// The caller has [declared](Self::declare_stored) all that the merge has returned.
    pub(crate) fn pause(&mut self, is_chosen: impl Fn(u64) -> bool) {
        self.reader.inputs.pause(|endpoint| is_chosen(endpoint.id));
    }

    /// Reads the paused receivers again. Their messages come next, with lower numbers than the merge has returned.
    pub(crate) fn resume(&mut self) {
        self.reader.inputs.resume();
    }

    /// Returns the lowest number of a message that waits at an input, also if a dependency holds that back.
    pub(crate) fn first_waiting(&mut self) -> Option<Seq> {
        let mut first = u64::MAX;
        self.reader
            .inputs
            .for_all(|input| first = input.first_waiting().map_or(first, |it| it.min(first)));
        (first < u64::MAX).then_some(Seq::new(first))
    }

    /// The messages up to this number are stored, or were [refused](Self::refuse).
    pub(crate) fn declare_stored(&mut self, seq: Seq) {
        self.reader.inputs.for_active(|input| {
            if input.is_stored() {
                input.handled(seq);
            }
        });
    }

    /// A message of the receiver with this id is never stored. It was not declared yet.
    pub(crate) fn refuse(&mut self, receiver: u64, seq: Seq) {
        self.reader.inputs.for_active(|input| {
            if input.endpoint().id == receiver {
                input.endpoint().inbox.unhandled_or_new().add_lost(seq.get()..=seq.get());
                if let Some(dependencies) = input.dependencies() {
                    dependencies.tell_observer(seq, Outcome::Refused);
                }
            }
        });
    }

    /// The store takes no further message.
    pub(crate) fn note_end_of_store(&self) {
        if let Some(shard) = &self.reader.shard {
            shard.engine.stores.ended.add(1);
        }
    }

    /// Whether another store of the engine has ended, and so may have lost messages.
    pub(crate) fn follows_ended_store(&self) -> bool {
        self.reader.shard.as_ref().is_some_and(|shard| shard.engine.stores.ended.get() > 0)
    }

    /// The store has failed, and has lost so many messages that it had received. No progress moves any more.
    pub(crate) fn end_early(&mut self, lost: u64) {
        let Some(shard) = &self.reader.shard else { return };
        // The count comes first, since a close does not wait for a receiver that has ended early.
        shard.add_discarded(lost);
        let clock = shard.handed_out();
        self.reader.inputs.for_all(|input| {
            if let Some(front) = input.dependencies().filter(|it| it.can_end_early()) {
                front.end_early(clock);
            }
        });
    }
}
