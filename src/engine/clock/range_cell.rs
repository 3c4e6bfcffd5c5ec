//! Numbers that one thread claims for the messages of another. The *owner* never waits for the claimer.
//!
//! The claimer claims the range as it would claim the number of a mark ([`seq_cell`](super::seq_cell)). The owner has
//! to know for good whether that happens, before it claims any other number for these messages:
//!
//! | the owner finds that the claim | and so |
//! |---|---|
//! | has not begun | withdraws the cell |
//! | has happened | has the numbers |
//! | is under way | sets `is_taken_over`, and claims the range itself |
//!
//! **Only one of them claims.** Each loads the clock's word, checks that the other is not ahead, and replaces that very
//! word. If the claimer is first, the owner's exchange fails or its check finds the number. If the owner is first, the
//! claimer's exchange fails or its check finds the flag.

use super::seq_cell::{SeqCell, SeqState, Withdrawal};
use super::{COUNT, ClockCell, Seq};
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicBool;

/// See the module's documentation.
#[derive(Debug)]
pub struct RangeCell {
    len: u64,
    last: SeqCell,
    is_taken_over: AtomicBool,
}

impl RangeCell {
    /// Makes a cell for `len` numbers, at least one.
    pub fn new(len: u64) -> Self {
        Self { len, last: SeqCell::default(), is_taken_over: AtomicBool::new(false) }
    }

    /// Claims the range, and returns its last number. None if the owner was first, or the engine is closed. Lock-free.
    pub fn claim(&self, clock: &ClockCell) -> Option<Seq> {
        // Relaxed: the load of the word before it acquires the owner's exchange.
        let is_wanted = || !self.is_taken_over.load(Relaxed);
        self.last.claim_many_from(self.last.begin_claim(clock)?, clock, self.len, is_wanted)
    }

    /// For the owner: returns the first number of the range, or none if the range is never claimed. Lock-free.
    pub fn settle(&self, clock: &ClockCell) -> Option<u64> {
        if self.last.withdraw(Withdrawal::Refused) {
            return None;
        }
        // Relaxed: the exchange below releases it.
        self.is_taken_over.store(true, Relaxed);
        loop {
            let word = clock.load_word();
            match self.last.get(clock) {
                SeqState::Assigned(last) => return Some(last.get() - (self.len - 1)),
                SeqState::Withdrawn(_) => return None,
                SeqState::Pending => {}
            }
            // Release: pairs with the claimer's load of the word, and with `now`. No Acquire: `load_word` has read this
            // very value. Relaxed on failure: the loop tries again.
            let take_over = ord!("clock.range.take_over", Release);
            if clock.word.compare_exchange(word, word + self.len, take_over, Relaxed).is_ok() {
                return Some(*clock.start + (word & COUNT) + 1);
            }
        }
    }
}
