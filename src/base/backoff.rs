//! Exponential backoff. The caller adds jitter from its own generator, which keeps a seeded run repeatable.

use std::time::Duration;

/// The pauses between attempts: each is twice as long as the one before, up to a limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RetryPauses {
    first: Duration,
    longest: Duration,
    /// In `first..=longest`.
    next: Duration,
}

impl RetryPauses {
    /// No pause is longer than `longest`, not even the first.
    pub(crate) fn new(first: Duration, longest: Duration) -> Self {
        let first = first.min(longest);
        Self { first, longest, next: first }
    }

    /// Returns the pause before the next attempt, and doubles the one after it.
    pub(crate) fn take(&mut self) -> Duration {
        let pause = self.next;
        self.next = pause.saturating_mul(2).min(self.longest);
        pause
    }

    /// Begins with the first pause again.
    pub(crate) fn reset(&mut self) {
        self.next = self.first;
    }

    /// Makes all pauses until the next reset the longest.
    #[cfg(feature = "net")]
    pub(crate) fn skip_to_longest(&mut self) {
        self.next = self.longest;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::RetryPauses;

    fn seconds(first: u64, longest: u64) -> [u64; 5] {
        let mut pauses = RetryPauses::new(Duration::from_secs(first), Duration::from_secs(longest));
        [(); 5].map(|()| pauses.take().as_secs())
    }

    #[test]
    fn pauses_double_up_to_the_limit() {
        assert_eq!(seconds(1, 5), [1, 2, 4, 5, 5]);
        assert_eq!(seconds(0, 5), [0; 5]);
        assert_eq!(seconds(9, 5), [5; 5]);
        assert_eq!(seconds(u64::MAX - 1, u64::MAX)[1..], [u64::MAX; 4]);
    }

    #[test]
    fn a_reset_begins_with_the_first_pause() {
        let mut pauses = RetryPauses::new(Duration::from_secs(1), Duration::MAX);
        pauses.take();
        pauses.reset();
        assert_eq!(pauses.take(), Duration::from_secs(1));
    }
}
