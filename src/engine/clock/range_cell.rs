//! Numbers that a thread claims for the messages of a shard that it does not hold. The *holder* never waits for it.
//!
//! The claimer claims the range as it would claim the number of a mark ([`seq_cell`](super::seq_cell)). The holder has
//! to know for good whether that happens, before it claims any other number for these messages. So it *cancels* the
//! cell:
//!
//! | the claim | and so |
//! |---|---|
//! | has not begun | it never does |
//! | has happened | the holder has the numbers |
//! | is under way | it can happen until the clock's word changes. The holder [takes it over](ClockCell::take_over) |
//!
//! **Only one of them claims.** Each loads the clock's word, checks that the other is not ahead, and replaces that very
//! word. If the claimer is first, the holder's exchange fails or its check finds the number. If the holder is first,
//! the claimer's exchange fails or its check finds the cell cancelled.

use super::seq_cell::{SeqCell, SeqState};
use super::{CLOSED, COUNT, ClockCell, Seq, tag};
use crate::sync::atomic::AtomicBool;
use crate::sync::{Ordering::Relaxed, READS_BEFORE_LOCKING};

/// The numbers of one reservation, on which its claimer and the holder of the shard agree.
#[derive(Debug, Default)]
pub struct RangeCell {
    last: SeqCell,
    is_cancelled: AtomicBool,
}

impl RangeCell {
    /// Claims `len` numbers, and returns the last. Lock-free.
    ///
    /// None if the cell was cancelled, if the engine is closed, or if `is_wanted` is false. Each attempt asks that
    /// after it has loaded the clock's word.
    #[inline(always)]
    pub fn claim(&self, clock: &ClockCell, len: u64, is_wanted: impl Fn() -> bool) -> Option<Seq> {
        // Relaxed: the load of the word before it acquires each claim that has followed the cancellation.
        let is_wanted = || !self.is_cancelled.load(Relaxed) && is_wanted();
        self.last.claim_many_from(self.last.begin_claim(clock)?, clock, len, is_wanted)
    }

    /// Makes the claim fail, unless it happens before the caller's next claim.
    #[inline]
    pub fn cancel(&self) {
        // Most cells have their numbers. A failing exchange would take the cache line from the claimer.
        let is_decided = READS_BEFORE_LOCKING && self.last.get_final() != SeqState::Pending;
        if !is_decided && !self.last.withdraw() {
            // Relaxed: that claim releases it.
            self.is_cancelled.store(true, Relaxed);
        }
    }

    /// Returns the last number of the range, or why there is none. Wait-free.
    #[inline]
    pub fn get(&self, clock: &ClockCell) -> SeqState {
        self.last.get(clock)
    }
}

impl ClockCell {
    /// Claims the numbers of a cancelled range whose claim is under way, and returns the last. That ends the claims of
    /// all cancelled ranges. Lock-free.
    ///
    /// Each attempt calls `find_len` after it has loaded the clock's word. That returns none if there is no such range.
    pub fn take_over(&self, mut find_len: impl FnMut() -> Option<u64>) -> Option<u64> {
        loop {
            let word = self.load_word();
            let len = find_len()?;
            // Release: pairs with the claimer's load of the word, and with `now`. No Acquire: `load_word` has read this
            // very value. Relaxed on failure: the loop tries again.
            let take_over = ord!("clock.range.take_over", Release);
            if self.word.compare_exchange(word, word + len, take_over, Relaxed).is_ok() {
                return Some(*self.start + (word & COUNT) + len);
            }
        }
    }

    /// Whether the engine has closed the clock, so that each claim of a range fails.
    #[inline]
    pub(crate) fn is_closed(&self) -> bool {
        // Relaxed: the caller has seen a claim fail, or has acquired what the closing thread wrote afterwards.
        tag(self.word.load(Relaxed)) == CLOSED
    }
}
