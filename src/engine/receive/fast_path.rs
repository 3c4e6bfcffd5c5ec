//! The fast path: round trips as fast as through a plain channel.
//!
//! A receiver whose last run was short waits for the next message as a plain channel would: it spins on the tail of the
//! same lane. When the tail moves, the receiver locks its shard, assigns the sequence numbers of this lane alone
//! (`dispatcher/fast_path.rs`), and has the message.
//!
//! Three cache lines move to the receiver: first the tail, then the message and the clock's line at the same time.
//!
//! Now and then the receiver runs a full pass instead, for its other lanes, and a sweep for all other receivers. It
//! also leaves to a pass what it must not decide alone: see `dispatcher/fast_path.rs`.

use std::task::{Context, Poll};

use super::Receiver;
use super::event_reader::EventReader;
use super::forms::Waiter;
use crate::engine::clock::Seq;
use crate::engine::driver::spin_until;
use crate::sync::{LINGER, Mechanism, SPIN_ROUNDS};

/// A receiver of several lanes runs a full pass in place of every 64th use of the fast path.
const FULL_PASS_INTERVAL: u32 = 64;

/// A receiver that has had runs of one lane only since it last parked runs a full pass in place of every 256th use. Its
/// other lanes have their wake-up flag set, so the pass serves other receivers only. A round trip uses the fast path
/// twice, once at each end. So less than one round trip in a hundred has a full pass, and the pass does not show in the
/// 99th percentile.
const FULL_PASS_INTERVAL_ONE_LANE: u32 = 256;

impl<T: Send + 'static> EventReader<T> {
    /// Finds a message of the current lane without waiting. False if there are dependencies, which need more checks.
    #[inline(always)]
    pub(super) fn find_ready_in_lane(&mut self) -> bool {
        if !self.runs.has_more() && self.runs.is_fast_path_worthwhile() {
            self.take_fast_path();
        }
        self.runs.has_more() && self.dependencies.is_none()
    }

    /// Takes a message of the current lane without waiting, when the run is consumed.
    #[inline(always)]
    pub(super) fn take_next_in_lane(&mut self) -> Option<(Seq, T)> {
        if self.runs.is_fast_path_worthwhile() {
            self.take_fast_path_inlined();
        }
        self.take_plain()
    }

    /// Whether the receiver waits for the next message of one lane, and reads that lane's tail itself.
    #[inline]
    pub(super) fn waits_for_one_lane(&self) -> bool {
        self.runs.is_one_by_one() & self.fast_path_uses.is_some() & self.dependencies.is_none()
    }

    /// Polls a receiver that may wait for one lane only. That parks without a pass if it can: its sender wakes it
    /// directly. Ready with false if the wait needs a pass.
    #[inline(always)]
    pub(super) fn poll_lane(&mut self, waiter: &mut Waiter, cx: &Context<'_>) -> Poll<bool> {
        if self.find_ready_in_lane() {
            return Poll::Ready(true);
        }
        if self.waits_for_one_lane() {
            let Waiter { parker, task_wait, .. } = waiter;
            if task_wait.is_still_parked(cx)
                || self.shard.yield_task_once(task_wait, cx, || self.runs.has_pending())
            {
                return Poll::Pending;
            }
            if Mechanism::DirectWake.is_on()
                && self.runs.are_others_armed()
                && self.shard.park_without_pass(task_wait, parker, cx)
            {
                if !self.has_pending() {
                    return Poll::Pending;
                }
                task_wait.finish();
            }
        }
        Poll::Ready(self.find_ready_in_lane() || self.find_run())
    }

    /// The last look before the receiver parks without a pass: whether there may be something.
    ///
    /// By `|`, here and in the functions called: nearly always all of them have to look, and a branch costs more.
    #[inline(always)]
    fn has_pending(&self) -> bool {
        self.runs.is_fast_path_worthwhile() | self.runs.has_pending() | self.is_closed()
    }

    /// Spins for the next message; after a burst, for about half as many messages as that had. False if the wait has to
    /// go on with a full pass.
    #[inline]
    pub(super) fn spin_on_lane(&mut self) -> bool {
        if self.fast_path_uses.is_none() || !self.runs.supports_fast_path() {
            return false;
        }
        // The last look may have begun a run, and returned nothing of it. The fast path would overwrite that run.
        if self.runs.has_more() {
            return true;
        }
        spin_until(|| {
            if self.runs.is_fast_path_worthwhile() {
                self.take_fast_path();
                return true;
            }
            self.runs.has_pending()
        })
    }

    /// Whether a thread spins again after the nth look of its wait, since a message that comes during a yield waits for
    /// its end. The first yields come at once: the sender may need this core.
    pub(super) fn spins_between_yields(&self, nth: u32) -> bool {
        let lingers = LINGER.is_some() && Mechanism::Lingering.is_on();
        nth > SPIN_ROUNDS + 2 && lingers && self.waits_for_one_lane()
    }

    /// Assigns the numbers of the current lane, or runs a full pass if one is due. Not inlined, so that the callers
    /// stay small.
    #[inline(never)]
    fn take_fast_path(&mut self) {
        self.take_fast_path_inlined();
    }

    #[inline(always)]
    fn take_fast_path_inlined(&mut self) {
        let Some(uses) = &mut self.fast_path_uses else { return };
        *uses = uses.wrapping_add(1);
        let has_one = self.runs.has_one_lane_to_rearm();
        let interval = if has_one { FULL_PASS_INTERVAL_ONE_LANE } else { FULL_PASS_INTERVAL };
        if *uses & (interval - 1) == 0 {
            std::hint::cold_path();
            self.shard.try_pass();
            return self.shard.sweep_while_busy();
        }
        // That is a look at all lanes if the others have their wake-up flags: their senders run passes.
        self.has_looked |= self.runs.assign_own_lane() & has_one;
    }
}

impl<T: Send + 'static> Receiver<T> {
    /// Does what a wait for an event does if a run comes just after its first look: begins the run, and spins.
    pub(crate) fn begin_run_and_spin(&mut self) {
        self.events.runs.find_run();
        self.events.spin_on_lane();
    }
}
