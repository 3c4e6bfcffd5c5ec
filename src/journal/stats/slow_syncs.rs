//! Warns of slow syncs, at a limited rate.

use std::time::{Duration, Instant};

use crate::Seq;
use crate::base::log;

/// A block or a hold that takes so long gets a warning. The engine warns of a sender that waits for the same time.
pub(in crate::journal) const SLOW: Duration = Duration::from_millis(100);
/// The least time between two warnings of one kind.
pub(in crate::journal) const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Blocks that were written and synced together.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::journal) struct Synced {
    /// The last number in front of them.
    pub(in crate::journal) after: Seq,
    pub(in crate::journal) last: Seq,
    pub(in crate::journal) bytes: usize,
    /// With a stream, this includes the append to it.
    pub(in crate::journal) took: Duration,
}

/// The slow syncs that no warning has reported yet. The next one counts them, and names the slowest. So does a drop.
#[derive(Default)]
pub(in crate::journal) struct SlowSyncs {
    slowest: Option<Synced>,
    count: u64,
    warned_at: Option<Instant>,
}

impl SlowSyncs {
    /// Notes a sync that has ended now, and warns if that is due.
    #[inline]
    pub(in crate::journal) fn note(&mut self, synced: Synced, now: Instant) {
        if synced.took >= SLOW {
            self.count += 1;
            self.slowest = self.slowest.filter(|it| it.took > synced.took).or(Some(synced));
        }
        if self.count > 0 && self.warned_at.is_none_or(|at| now - at >= WARNING_INTERVAL) {
            self.warned_at = Some(now);
            self.warn();
        }
    }

    #[cold]
    fn warn(&mut self) {
        let count = std::mem::take(&mut self.count);
        if let Some(Synced { after, last, bytes, took }) = self.slowest.take() {
            let took = format!("{took:.1?}");
            log!(
                WARN, took = took, after = after, last = last, bytes = bytes, slow_blocks = count;
                "a block was slow to be stored"
            );
        }
    }
}

impl Drop for SlowSyncs {
    fn drop(&mut self) {
        self.warn();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{SlowSyncs, Synced};
    use crate::Seq;
    use crate::engine::now;

    #[test]
    fn slow_syncs_within_the_interval_wait_for_one_warning() {
        let (mut slow, start) = (SlowSyncs::default(), now());
        let mut note = |second: u64, millis| {
            let (after, last) = (Seq::new(second), Seq::new(second + 1));
            let synced = Synced { after, last, bytes: 1, took: Duration::from_millis(millis) };
            slow.note(synced, start + Duration::from_secs(second));
            let warned_at = slow.warned_at.map(|at| (at - start).as_secs());
            (warned_at, slow.count, slow.slowest.map(|it| it.took.as_millis()))
        };
        assert_eq!(note(0, 99), (None, 0, None));
        assert_eq!(note(1, 100), (Some(1), 0, None));
        assert_eq!(note(2, 900), (Some(1), 1, Some(900)));
        assert_eq!(note(10, 200), (Some(1), 2, Some(900)));
        assert_eq!(note(11, 1), (Some(11), 0, None));
        assert_eq!(note(30, 1), (Some(11), 0, None));
    }
}
