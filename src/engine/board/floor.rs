//! A shard's floor: how far everything for the shard's receivers is handed out.
//!
//! A pass claims numbers first, and writes their runs after that. In between, the clock covers messages that are in no
//! inbox yet. The floor tells the shard's receivers, and concerns no other shard.
//!
//! ```text
//!   pass                                      receiver
//!     floor = a recent clock                    reads the clock: t
//!     claims numbers from the clock             reads the floor: f
//!     writes the runs                           looks into its inbox
//!     floor = NONE                              finds nothing: it has received everything up to min(t, f)
//! ```
//!
//! *If t covers a claim of the pass*, the receiver reads the floor that was set before the claim, or a later value.
//! The floor is below the claim, and each later value is written after the runs. *Otherwise* the runs are above t.
//!
//! **The result can fall** while a pass claims numbers. Each result stays true. A waiter that relies on a later look
//! finding as much [keeps](Floor::keep) its result.

use crate::sync::atomic::AtomicU64;

/// In `claiming_above`: no pass has numbers that it has not handed out.
const NONE: u64 = u64::MAX;

/// The number up to which everything for a shard's receivers is handed out, while a claim is under way.
#[derive(Debug)]
pub struct Floor {
    /// Written by the holder of the shard.
    claiming_above: AtomicU64,
    /// The highest result that a waiter has kept.
    kept: AtomicU64,
}

impl Default for Floor {
    fn default() -> Self {
        Self { claiming_above: AtomicU64::new(NONE), kept: AtomicU64::new(0) }
    }
}

impl Floor {
    /// The holder of the shard is about to claim numbers. Everything up to `seq` is handed out.
    #[inline]
    pub fn begin_claims(&self, seq: u64) {
        // Release: pairs with `cap`, which finds the runs of earlier passes.
        self.claiming_above.store(seq, ord!("floor.begin", Release));
    }

    /// The holder of the shard has handed out everything that it has claimed.
    #[inline]
    pub fn end_claims(&self) {
        // Release: pairs with `cap`, which finds the runs.
        self.claiming_above.store(NONE, ord!("floor.end", Release));
    }

    /// Returns how much of a clock is handed out. The caller has read the clock before. Wait-free.
    #[cfg(feature = "parts")]
    #[inline]
    pub fn cap(&self, clock: u64) -> u64 {
        self.cap_below(clock, clock)
    }

    /// Returns how much of a clock is handed out, if numbers above `allotted_above` may be allotted.
    #[inline]
    pub(super) fn cap_below(&self, clock: u64, allotted_above: u64) -> u64 {
        let floor = self.read().min(allotted_above);
        if floor >= clock {
            return clock;
        }
        // Acquire: pairs with `keep`, whose caller had found the runs.
        floor.max(self.kept.load(ord!("floor.kept.read", Acquire))).min(clock)
    }

    /// Whether no pass has numbers that it has not handed out.
    #[inline]
    pub(super) fn is_lifted(&self) -> bool {
        self.read() == NONE
    }

    #[inline]
    fn read(&self) -> u64 {
        // Acquire: pairs with `begin_claims` and `end_claims`.
        self.claiming_above.load(ord!("floor.read", Acquire))
    }

    /// Makes later calls of [`cap`](Self::cap) on this thread return at least an earlier result. Returns the highest
    /// result that was kept before.
    pub fn keep(&self, seq: u64) -> u64 {
        // Release: pairs with `cap`. Acquire: pairs with the thread that absorbs the shard, and has retired its lock.
        self.kept.fetch_max(seq, ord!("floor.kept.raise", AcqRel))
    }
}
