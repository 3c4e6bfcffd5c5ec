//! The doorbell of a merge: its *silent* inputs cost a look nothing.
//!
//! An input is silent if it has nothing to read, each of its senders rings, and no lane of its groups streams.
//! The parker of such an input relays
//! each ring to the doorbell of the merge (`wait/parker.rs`), where the input's index is its key. These ring, too:
//!
//! - A pass or a step that hands out a run, before it lifts the floor. The message's sender may not have rung yet.
//! - A thread that adds or removes a lane or a notice of the input, or closes it.
//!
//! So a merge that has read the clock, and then its doorbell, knows that no silent input has anything up to that clock.
//!
//! An input with a lane that streams is *polled*, as is the target of an outbox. If the merge has checked many
//! polled inputs in vain, it asks their senders to ring.

use crate::engine::wait::{KeySet, Parker, RungKeys};
use crate::sync::{Arc, POLLED_INPUTS_MAX, VAIN_CHECKS_MAX};

/// The inputs of a merge that it does not check until their senders ring.
#[derive(Default)]
pub(super) struct SilentInputs {
    /// Where the merge waits. It has the doorbell.
    pub(super) parker: Arc<Parker>,
    rung: RungKeys,
    /// The inputs that have become silent since the merge last parked.
    since_park: KeySet,
    /// How many polled inputs were checked in vain, beyond the first few of each look.
    vain_checks: usize,
}

impl SilentInputs {
    /// Allocates what the input with this index needs. None if the index is too high to have a bit.
    pub(super) fn reserve(&mut self, index: usize) -> Option<u32> {
        let key = u32::try_from(index).ok().filter(|&key| self.parker.doorbell.reserve(key))?;
        self.since_park.reserve(key);
        Some(key)
    }

    /// Notes that an input has become silent.
    #[inline]
    pub(super) fn add(&mut self, key: u32) {
        self.since_park.insert(key);
    }

    #[inline]
    pub(super) fn has_rung(&self) -> bool {
        self.parker.doorbell.has_rung(&self.rung)
    }

    /// Calls `each` with the index of each input that has rung. It may have nothing, or may have gone.
    #[inline]
    pub(super) fn take_rung(&mut self, mut each: impl FnMut(usize)) {
        if self.has_rung() {
            self.parker.doorbell.take(&mut self.rung);
        }
        while let Some(key) = self.rung.first() {
            self.rung.remove_first();
            each(key as usize);
        }
    }

    /// Calls `each` once with the index of each input that has rung, and leaves the doorbell as it is.
    pub(super) fn peek_rung(&self, mut each: impl FnMut(usize)) {
        self.parker.doorbell.peek(&self.rung, |key| each(key as usize));
    }

    /// Takes the index of an input that has become silent since the merge last parked.
    pub(super) fn pop_since_park(&mut self) -> Option<usize> {
        self.since_park.pop().map(|key| key as usize)
    }

    /// Counts the polled inputs that had nothing. True if it is time to ask their senders to ring.
    #[inline]
    pub(super) fn count_vain(&mut self, polled: usize) -> bool {
        self.vain_checks += polled.saturating_sub(POLLED_INPUTS_MAX);
        let is_due = self.vain_checks > VAIN_CHECKS_MAX;
        if is_due {
            self.vain_checks = 0;
        }
        is_due
    }
}
