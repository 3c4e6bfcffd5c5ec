//! What has to follow a pass or a step when the shard's lock is released: wake-ups, callbacks, another pass.

use super::Dispatcher;
use crate::engine::board::{Chain, DONE_LINK};
use crate::engine::wait::Parker;
use crate::sync::Arc;

/// Marks that have got their sequence numbers, or never get one. Their waiters are to be woken.
pub(super) type DoneMarks = Chain<DONE_LINK>;

/// What the driver has to do after a pass, beside waking the [parked](Dispatcher::next_parked) receivers and writers.
#[derive(Default)]
#[must_use]
pub(crate) struct PassEffects {
    pub(crate) marks: DoneMarks,
    /// Whether callbacks of marks wait to be run.
    pub(crate) has_callbacks: bool,
    /// Whether another pass has to follow at once.
    pub(crate) needs_pass: bool,
    /// Whether the pass has assigned sequence numbers.
    pub(crate) has_assigned: bool,
    /// Whether it is this shard's turn to run the sweeper.
    pub(crate) is_sweep_due: bool,
}

impl Dispatcher {
    /// Takes the next receiver or writer that a pass or a step has noted, and that is parked.
    #[inline(always)]
    pub(crate) fn next_parked(&mut self) -> Option<Arc<Parker>> {
        match self.destinations.next_parked_receiver() {
            None => self.sources.next_parked_writer(),
            receiver => receiver,
        }
    }
}
