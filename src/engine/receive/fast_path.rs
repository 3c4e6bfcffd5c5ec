//! The fast path: round trips as fast as through a plain channel.
//!
//! A receiver whose last run was short waits for the next message as a plain channel would: it spins on the tail of the
//! same lane. When the tail moves, the receiver locks its shard, assigns the sequence numbers of this lane alone
//! (`dispatcher/fast_path.rs`), and has the message.
//!
//! The receiver also takes the fast path for its other lanes, which it finds by its doorbell (`reader/news.rs`).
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

/// A receiver with other lanes that neither ring nor request a pass runs a full pass in place of every 64th use of the
/// fast path.
const FULL_PASS_INTERVAL: u32 = 64;

/// Each other receiver runs a full pass in place of every 256th use. That pass serves other
/// receivers only. A round trip uses the fast path twice, once at each end. So less than one round trip in a hundred
/// has a full pass, and the pass does not show in the 99th percentile.
const RARE_PASS_INTERVAL: u32 = 256;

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

    /// Takes the only new message of another lane, if that needs no pass.
    #[inline(always)]
    pub(super) fn take_from_other_lane(&mut self) -> Option<(Seq, T)> {
        if self.runs.has_other_rung() { self.take_single() } else { None }
    }

    #[inline(never)]
    fn take_single(&mut self) -> Option<(Seq, T)> {
        let uses = self.fast_path_uses.filter(|_| self.dependencies.is_none())?.wrapping_add(1);
        let message = self.runs.take_single()?;
        (self.last_seq, self.fast_path_uses) = (message.0, Some(uses));
        if uses.is_multiple_of(RARE_PASS_INTERVAL) {
            self.shard.sweep_while_busy();
        }
        Some(message)
    }

    /// Finds a message in the inbox, or in any lane that allows the fast path. False if that takes a pass.
    #[inline(never)]
    pub(super) fn find_in_any_lane(&mut self) -> bool {
        if self.fast_path_uses.is_none() || self.dependencies.is_some() {
            return false;
        }
        if !self.runs.find_run() && self.runs.turn_to_news() {
            self.assign_after_turn();
            return self.runs.find_run();
        }
        self.runs.has_more()
    }

    /// Whether it is certain, without any further look, that a `try_` call finds nothing.
    #[inline(always)]
    pub(super) fn is_plainly_empty(&self) -> bool {
        self.fast_path_uses.is_some()
            && self.dependencies.is_none()
            && self.runs.is_plainly_quiet()
            && !self.runs.inbox().is_closed()
            && self.shard.is_settled()
            && !self.runs.has_pending()
    }

    /// Whether the receiver waits for single messages, and reads the tails of their lanes itself.
    #[inline]
    pub(super) fn waits_for_single_messages(&self) -> bool {
        self.runs.is_one_by_one() & self.fast_path_uses.is_some() & self.dependencies.is_none()
    }

    /// Polls a receiver whose messages may come one by one. That parks without a pass if it can: its senders wake it
    /// directly. Ready with false if the wait needs a pass.
    #[inline(always)]
    pub(super) fn poll_lane(&mut self, waiter: &mut Waiter, cx: &Context<'_>) -> Poll<bool> {
        if self.find_ready_in_lane() {
            return Poll::Ready(true);
        }
        if self.waits_for_single_messages() {
            let Waiter { parker, task_wait, .. } = waiter;
            if task_wait.is_still_parked(cx) {
                return Poll::Pending;
            }
            if !self.runs.is_current_alone() && self.find_in_any_lane() {
                return Poll::Ready(true);
            }
            if self.shard.yield_task_once(task_wait, cx, || self.runs.has_pending()) {
                return Poll::Pending;
            }
            if Mechanism::DirectWake.is_on() && self.runs.rely_on_flags() {
                self.shard.park_without_pass(task_wait, parker, cx);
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
        let Self { runs, .. } = self;
        runs.is_fast_path_worthwhile()
            | runs.has_other_rung()
            | runs.has_pending()
            | self.is_closed()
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
            self.runs.has_pending() || self.runs.has_other_rung() && self.find_in_any_lane()
        })
    }

    /// Whether a thread spins again after the nth look of its wait, since a message that comes during a yield waits for
    /// its end. The first yields come at once: the sender may need this core.
    pub(super) fn spins_between_yields(&self, nth: u32) -> bool {
        let lingers = LINGER.is_some() && Mechanism::Lingering.is_on();
        nth > SPIN_ROUNDS + 2 && lingers && self.waits_for_single_messages()
    }

    /// Assigns the numbers of the current lane, or runs a full pass if one is due. Not inlined, so that the callers
    /// stay small.
    #[inline(never)]
    fn take_fast_path(&mut self) {
        self.take_fast_path_inlined();
    }

    #[inline(always)]
    fn take_fast_path_inlined(&mut self) {
        if self.runs.has_other_rung() {
            self.take_turns();
        } else {
            self.assign_or_pass();
        }
    }

    /// Serves the lanes that have rung before the current one, so that a busy lane delays no other.
    #[inline(never)]
    fn take_turns(&mut self) {
        if self.fast_path_uses.is_some() && self.runs.turn_to_news() {
            self.assign_after_turn();
        } else {
            self.assign_or_pass();
        }
    }

    #[inline(always)]
    fn assign_after_turn(&mut self) {
        if !self.assign_or_pass() {
            self.runs.ring_again();
        }
    }

    /// True if the messages of the current lane have got their numbers without a pass.
    #[inline(always)]
    fn assign_or_pass(&mut self) -> bool {
        let Some(uses) = &mut self.fast_path_uses else { return false };
        *uses = uses.wrapping_add(1);
        let are_others_heard = self.runs.are_others_heard();
        let interval = if are_others_heard { RARE_PASS_INTERVAL } else { FULL_PASS_INTERVAL };
        if *uses & (interval - 1) == 0 {
            std::hint::cold_path();
            self.shard.try_pass();
            self.shard.sweep_while_busy();
            return false;
        }
        let has_assigned = self.runs.assign_own_lane();
        if has_assigned {
            // This overrides a wait, which otherwise counts as a look at all lanes.
            self.has_looked = are_others_heard && !self.runs.has_other_rung();
        }
        has_assigned
    }
}

impl<T: Send + 'static> Receiver<T> {
    /// Does what a wait for an event does if a run comes just after its first look: begins the run, and spins.
    pub(crate) fn begin_run_and_spin(&mut self) {
        self.events.runs.find_run();
        self.events.spin_on_lane();
    }
}
