//! What has to follow a pass when the shard's lock is released: wake-ups, callbacks, another pass.

use super::destinations::Destinations;
use super::sources::Sources;
use crate::engine::board::{Chain, DONE_LINK, Mark};
use crate::engine::wait::Parker;
use crate::sync::Arc;

/// How many parked threads and tasks one pass reports. It leaves the others to the next pass, which it requests.
const WAKES_MAX: usize = 8;

/// What the driver has to do after a pass, when it has released the dispatcher.
#[derive(Default)]
#[must_use]
pub(crate) struct PassEffects {
    wakes: [Option<Arc<Parker>>; WAKES_MAX],
    marks: Chain<DONE_LINK>,
    /// Whether callbacks of marks wait to be run.
    pub(crate) has_callbacks: bool,
    /// Whether another pass has to follow at once.
    pub(crate) needs_pass: bool,
    /// Whether the pass has assigned sequence numbers.
    pub(crate) has_assigned: bool,
    /// Whether it is this shard's turn to run the sweeper.
    pub(crate) is_sweep_due: bool,
}

impl PassEffects {
    /// Takes the marks whose waiters are to be woken.
    pub(crate) fn take_marks(&mut self) -> Chain<DONE_LINK> {
        std::mem::take(&mut self.marks)
    }

    /// Takes the parkers to wake.
    pub(crate) fn take_wakes(&mut self) -> impl Iterator<Item = Arc<Parker>> {
        self.wakes.iter_mut().map_while(Option::take)
    }
}

/// The wake-ups of events, collected during a pass. [`Sources`] and [`Destinations`] collect the wake-ups of writers
/// and receivers.
#[derive(Default)]
pub(super) struct WakeUps {
    /// Marks that have got their sequence numbers, or never get one.
    marks: Chain<DONE_LINK>,
}

impl WakeUps {
    /// Notes that a mark has got its sequence number, or never gets one.
    pub(super) fn finish_mark(&mut self, mark: Arc<Mark>) {
        self.marks.push(mark);
    }

    /// Whether the waiters of a mark are to be woken.
    #[inline]
    pub(super) fn has_marks(&self) -> bool {
        !self.marks.is_empty()
    }

    /// Takes the marks whose waiters are to be woken.
    pub(super) fn take_marks(&mut self) -> Chain<DONE_LINK> {
        std::mem::take(&mut self.marks)
    }

    /// Returns the effects of the pass: its wake-ups. Wake-ups that do not fit are left to the next pass.
    pub(super) fn collect(
        &mut self,
        sources: &mut Sources,
        destinations: &mut Destinations,
    ) -> PassEffects {
        let mut effects = PassEffects { marks: self.take_marks(), ..PassEffects::default() };
        for wake in &mut effects.wakes {
            *wake = destinations.next_parked_receiver().or_else(|| sources.next_parked_writer());
            if wake.is_none() {
                return effects;
            }
        }
        if destinations.has_receivers_to_wake() || sources.has_writers_to_wake() {
            sources.request_pass();
        }
        effects
    }
}
