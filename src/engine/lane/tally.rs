//! What passes count for a group that has an owner (`send/owned_group.rs`).

use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicU64;

/// Shared by all broadcast lanes of one group. Only the dispatcher writes it.
#[derive(Default)]
pub(crate) struct Tally {
    unheard: AtomicU64,
    last_seq: AtomicU64,
}

impl Tally {
    /// Notes a run that ends with `last_seq`. So many of its messages have found no member.
    pub(crate) fn add_run(&self, last_seq: u64, unheard: u64) {
        // Relaxed, here and below: a reader that needs the last run has run a pass since, or has waited for one.
        self.last_seq.store(last_seq, Relaxed);
        if unheard > 0 {
            self.unheard.fetch_add(unheard, Relaxed);
        }
    }

    /// How many broadcasts have found no member.
    pub(crate) fn unheard(&self) -> u64 {
        // Relaxed: see `add_run`.
        self.unheard.load(Relaxed)
    }

    /// The sequence number of the last broadcast, or 0.
    pub(crate) fn last_seq(&self) -> u64 {
        // Relaxed: see `add_run`.
        self.last_seq.load(Relaxed)
    }
}
