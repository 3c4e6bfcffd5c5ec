//! Whether a thread polls a while longer before it parks. That pays if messages come every few microseconds.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// A thread lingers until it has done so in vain this many times in a row.
const ATTEMPTS: u32 = 4;

/// After that, it tries again in one of so many waits.
const RETRY_INTERVAL: u32 = 32;

/// Counts the waits of one receiver since lingering has last found a message. A hint, which no model explores.
#[derive(Default)]
pub(crate) struct Lingering(AtomicU32);

impl Lingering {
    /// Counts a wait. True if the thread lingers in it.
    pub(crate) fn begin(&self) -> bool {
        // Relaxed, here and below: only the waiter uses the count.
        let waits = self.0.load(Relaxed);
        self.0.store(waits.wrapping_add(1), Relaxed);
        waits < ATTEMPTS || waits.is_multiple_of(RETRY_INTERVAL)
    }

    /// Notes that the thread has found a message while it lingered.
    pub(crate) fn succeed(&self) {
        self.0.store(0, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_lingers_in_vain_does_so_seldom_until_it_succeeds() {
        let lingering = Lingering::default();
        let times = |waits| (0..waits).filter(|_| lingering.begin()).count();
        assert_eq!((times(4), times(28), times(320)), (4, 0, 10));
        lingering.succeed();
        assert_eq!(times(32), 4);
    }
}
