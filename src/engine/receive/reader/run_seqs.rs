//! The sequence numbers of a run's messages, returned one by one.

/// The sequence numbers of a run's messages: adjacent, or chosen by a mask.
#[derive(Clone, Copy, Default)]
pub(super) struct RunSeqs {
    /// Everything up to this sequence number was returned, or lies before the run.
    pub(super) passed: u64,
    /// Bit n is set if `passed + 1 + n` lies between two messages of the run.
    gaps: u64,
}

impl RunSeqs {
    #[inline]
    pub(super) fn new(first_seq: u64, mask: u64) -> Self {
        let span = if mask == 0 { 0 } else { u64::MAX >> mask.leading_zeros() };
        // Saturating: in a follower, a run without messages can begin at 0.
        Self { passed: first_seq.saturating_sub(1), gaps: span & !mask }
    }

    #[inline]
    pub(super) fn next(&mut self) -> u64 {
        if self.is_contiguous() {
            return self.next_adjacent();
        }
        std::hint::cold_path();
        self.next_after_gap()
    }

    /// The next sequence number, without a branch. The gap before it can be empty.
    #[inline]
    pub(super) fn next_after_gap(&mut self) -> u64 {
        let gap = self.gaps.trailing_ones();
        (self.passed, self.gaps) = (self.passed + u64::from(gap), self.gaps >> gap >> 1);
        self.next_adjacent()
    }

    /// The next sequence number of a run that [is contiguous](Self::is_contiguous).
    #[inline]
    pub(super) fn next_adjacent(&mut self) -> u64 {
        self.passed += 1;
        self.passed
    }

    #[inline]
    pub(super) fn is_contiguous(&self) -> bool {
        self.gaps == 0
    }

    /// How many of the next sequence numbers are at most `until`, if the run is long enough.
    #[inline]
    pub(super) fn count_up_to(&self, until: u64) -> u64 {
        let span = until.saturating_sub(self.passed);
        let gaps = if span < 64 { self.gaps & ((1 << span) - 1) } else { self.gaps };
        if gaps == 0 { span } else { span - u64::from(gaps.count_ones()) }
    }

    #[inline]
    pub(super) fn peek(mut self) -> u64 {
        self.next()
    }
}
