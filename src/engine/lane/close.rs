//! How a lane is closed from outside: by a fence, which revokes its sender, or by the end of the engine.
//!
//! ```text
//!   pass or closing caller              sender that publishes meanwhile
//!     sets SUSPENDED                      publishes the tail
//!     heavy barrier                       light barrier
//!     reads the tail, and decides         reads the flags: SUSPENDED? then it waits for the decision
//!       revoke_at: the sender ends at a position, and takes back what lies beyond
//!       set_closed: no message gets a sequence number any more, and the sender takes those without one back
//!       resume: the publication counts
//! ```
//!
//! *If a publication precedes the heavy barrier*, the decision takes it into account. *Otherwise* the sender sees
//! `SUSPENDED`, and learns from the decision whether the message is sent or its own again.
//!
//! A receiver that leaves after `REVOKED` does not touch the messages beyond the end (`TAKEN_BACK`). If it has left
//! before, the rules of [`drain`](super::drain) hold.

use crossbeam_utils::CachePadded;

use super::flags::{
    CLOSED, CLOSING, POISONED, RECEIVER_GONE, REFUSED, REVOKED, SUSPENDED, TAKEN_BACK,
};
use super::state::LaneState;
use crate::sync::atomic::AtomicBool;
use crate::sync::{Arc, Backoff, Ordering::Relaxed};

/// Says that the engine is closing or closed. All its producers read this one flag before they write a message.
///
/// The flags of a lane would come too late: a sender reads them when a pass may have numbered its message already.
#[derive(Clone, Default)]
pub(crate) struct ClosingFlag(Arc<CachePadded<AtomicBool>>);

impl ClosingFlag {
    pub(crate) fn set(&self) {
        // Relaxed: see `is_set`.
        self.0.store(true, Relaxed);
    }

    #[inline(always)]
    pub(crate) fn is_set(&self) -> bool {
        // Relaxed: a source that joins has locked its shard's list of changes before. A sender that misses the flag
        // overlaps the close, and the flags of its lane decide about its message.
        self.0.load(Relaxed)
    }
}

impl LaneState {
    // ── the sender's side ──────────────────────────────────────────────────────────────────────────────────

    /// Whether the receiver has left.
    pub(crate) fn has_receiver_left(&self) -> bool {
        // Relaxed: a caller that relies on the answer has seen a sign of it before.
        self.sender.flags.load(Relaxed) & RECEIVER_GONE != 0
    }

    /// Whether a fence has revoked the sender.
    pub(crate) fn is_revoked(&self) -> bool {
        // Relaxed: a hint. `revoked_at` reads again.
        self.sender.flags.load(Relaxed) & REVOKED != 0
    }

    /// Whether the receiver has closed itself.
    pub(crate) fn is_refused(&self) -> bool {
        // Relaxed: the flag is set before `REVOKED`, in the same word.
        self.sender.flags.load(Relaxed) & REFUSED != 0
    }

    /// Returns the position at which the sender was revoked, if it was.
    pub(crate) fn revoked_at(&self) -> Option<u64> {
        if !self.is_revoked() {
            return None;
        }
        // Acquire: pairs with `revoke_at`, for the position.
        let flags = self.sender.flags.load(ord!("lane.fenced.read", Acquire));
        // Relaxed: see above.
        (flags & REVOKED != 0).then(|| self.end.load(Relaxed))
    }

    /// Claims the published messages from `position` on for the sender, which was revoked there. False if the receiver
    /// has left before: then its drain decides what becomes of them.
    pub(crate) fn claim_from(&self, position: u64) -> bool {
        // Relaxed: the CAS decides.
        let mut seen = self.sender.flags.load(Relaxed);
        while seen & TAKEN_BACK == 0 {
            if seen & RECEIVER_GONE != 0 {
                return false;
            }
            // Relaxed: released below. The position is there already, unless this is a lane of an outbox that the
            // dispatcher has not heard of yet.
            self.end.store(position, Relaxed);
            // Release: pairs with the barrier of a receiver that leaves, for the position. A receiver that needs no
            // barrier has acquired the lane's end. Relaxed failing: tries again with what it has seen.
            match self.sender.flags.compare_exchange(
                seen,
                seen | TAKEN_BACK,
                ord!("lane.taken.publish", Release),
                Relaxed,
            ) {
                Ok(_) => break,
                Err(now) => seen = now,
            }
        }
        true
    }

    /// Returns how many messages have sequence numbers in a closed engine. No other message will ever get one.
    pub(super) fn final_assigned(&self) -> u64 {
        // Acquire: pairs with `set_closed`: the last pass is over, and the numbers that it has assigned are visible.
        self.sender.flags.load(ord!("lane.closed.read", Acquire));
        self.assigned_relaxed()
    }

    /// Waits until it is decided whether a publication that has found `CLOSING` or `SUSPENDED` counts. Returns the
    /// flags as they are then.
    #[cold]
    pub(crate) fn wait_until_resumed(&self) -> u32 {
        let mut backoff = Backoff::default();
        loop {
            // Relaxed: the barrier before the first check ordered it after the publication. Messages that are taken
            // back are read with Acquire (`final_assigned`).
            let flags = self.sender.flags.load(Relaxed);
            if flags & SUSPENDED == 0 || flags & POISONED != 0 {
                return flags;
            }
            // The deciding thread holds the dispatcher meanwhile. It reads some counters, or passes a barrier.
            backoff.wait();
        }
    }

    // ── the dispatcher's side ──────────────────────────────────────────────────────────────────────────────

    /// Closes the lane after a pass has panicked.
    pub(crate) fn poison(&self) {
        // Relaxed: no other data depends on the flag.
        self.sender.flags.fetch_or(POISONED, Relaxed);
        self.parker.wake();
    }

    /// Notes that the engine is being closed. The caller has to wake the sender.
    pub(crate) fn begin_closing(&self) {
        // Relaxed: the wake-up releases it.
        self.sender.flags.fetch_or(CLOSING, Relaxed);
    }

    /// Notes that the receiver closes itself. The caller has to wake the sender.
    pub(crate) fn refuse(&self) {
        // Relaxed: the wake-up releases it.
        self.sender.flags.fetch_or(CLOSING | REFUSED, Relaxed);
    }

    /// Suspends the sender: what it publishes from now on does not count before a decision. A heavy barrier has to
    /// follow, and then [`set_closed`](Self::set_closed), [`resume`](Self::resume), or [`revoke_at`](Self::revoke_at).
    pub(crate) fn suspend(&self) {
        // Relaxed: the barrier orders it before the reads that follow.
        self.sender.flags.fetch_or(SUSPENDED, Relaxed);
    }

    /// Decides that what was published counts.
    pub(crate) fn resume(&self) {
        // Relaxed: no other data depends on the flag.
        self.sender.flags.fetch_and(!SUSPENDED, Relaxed);
    }

    /// Decides that the sender ends at a position, whatever it has published beyond that.
    pub(crate) fn revoke_at(&self, position: u64) {
        // Relaxed: released below.
        self.end.store(position, Relaxed);
        // Release: pairs with `revoked_at`.
        self.sender.flags.fetch_or(REVOKED, ord!("lane.fenced.publish", Release));
        self.resume();
    }

    /// Decides that no pass runs any more: messages without a sequence number are the sender's again.
    pub(crate) fn set_closed(&self) {
        // Release: pairs with `final_assigned`, also for a drain.
        self.sender.flags.fetch_or(POISONED | CLOSED, ord!("lane.closed.publish", Release));
    }

    /// Closes the lane with its engine.
    pub(crate) fn close(&self) {
        self.set_closed();
        self.parker.wake();
    }
}
