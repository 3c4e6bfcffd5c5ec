//! How a thread waits at an end that spins: it looks again and again, and runs a pass when that can help.
//!
//! It announces nothing, so no publisher has to wake it, and no barrier is needed. It neither yields nor sweeps.

use super::{Condition, Numbering, Unfinished, WaitFor};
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
        let kind = condition.kind();
        condition.backpressure().inspect(|full| full.count_stall());
        // Each look of a sender takes a cache line that its receiver writes for each message.
        let pauses = if matches!(kind, WaitFor::FreeSlots { .. }) { SLOT_PAUSES } else { 1 };
        let mut looks = 0_u32;
        loop {
            if !matches!(condition.numbering(), Numbering::Passes) {
                self.try_numbering(condition, kind);
            } else if condition.needs_pass() {
                self.try_pass_for(kind);
            }
            looks = looks.saturating_add(1);
            if condition.look_while_spinning(looks) {
                return Ok(());
            }
            let is_late = deadline.is_some_and(Deadline::has_passed);
            if (is_late || self.is_poisoned())
                && let Some(result) = self.look_for_the_last_time(condition, kind)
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
