//! How a thread waits at an end that spins: it looks again and again, and runs a pass when that can help.
//!
//! It announces nothing, so no publisher has to wake it, and no barrier is needed. It neither yields nor sweeps.

use super::{Condition, Pace, Passes, Policy, Unfinished};
use crate::engine::driver::Shard;
use crate::engine::wait::Deadline;
use crate::sync::{SLOT_PAUSES, pause};

/// Spins for as long as `is_empty`, which has to be as cheap as a few loads, and false once the engine is closed.
#[inline(always)]
pub(crate) fn spin_while(is_empty: impl Fn() -> bool) {
    while is_empty() {
        pause();
    }
}

impl Shard {
    /// Spins until a condition holds.
    ///
    /// # Errors
    ///
    /// If the deadline has passed, or the shard's lock is poisoned.
    pub(super) fn spin_until_done(
        &self,
        condition: &mut dyn Condition,
        deadline: Option<Deadline>,
    ) -> Result<(), Unfinished> {
        let policy = condition.policy();
        condition.backpressure().inspect(|full| full.count_stall());
        // Each look of a sender takes a cache line that its receiver writes for each message.
        let waits_for_slots = condition.backpressure().is_some() && policy.pace != Pace::AtOnce;
        let pauses = if waits_for_slots { SLOT_PAUSES } else { 1 };
        let mut looks = 0_u32;
        loop {
            let is_asked_anyway = policy.passes == Passes::IfNeeded;
            if is_asked_anyway || condition.needs_pass() || policy == Policy::OWN_SEQ {
                self.try_numbering(condition, policy);
            }
            looks = looks.saturating_add(1);
            if condition.look_while_spinning(looks) {
                return Ok(());
            }
            let is_late = deadline.is_some_and(Deadline::has_passed);
            if (is_late || self.is_poisoned())
                && let Some(result) = self.look_for_the_last_time(condition, policy)
            {
                return result;
            }
            if is_late {
                return Err(Unfinished::Timeout);
            }
            (0..pauses).for_each(|_| pause());
        }
    }
}
