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
//! Now and then the receiver sweeps for all other receivers, and runs a full pass for its lanes that do not ring. It
//! also leaves to a pass what it must not decide alone: see `dispatcher/fast_path.rs`.

use std::task::{Context, Poll};

use super::Receiver;
use super::event_reader::EventReader;
use super::forms::Waiter;
use crate::engine::clock::Seq;
use crate::engine::driver::{spin_until, spin_while};
use crate::sync::{LINGER, Mechanism, SPIN_ROUNDS};

/// A receiver with other lanes that neither ring nor request a pass runs a full pass in place of every 64th use of the
/// fast path.
const USES_PER_FULL_PASS: u32 = 64;

/// Each receiver sweeps after every 256th use. A round trip uses the fast path twice, once at each end. So less than
/// one round trip in a hundred has a sweep, and the sweep does not show in the 99th percentile.
const USES_PER_SWEEP: u32 = 256;

impl<T: Send + 'static> EventReader<T> {
    /// Finds a message of the current lane without waiting. False if there are dependencies, which need more checks.
    #[inline(always)]
    pub(super) fn find_ready_in_lane(&mut self) -> bool {
        if !self.runs.has_more() && self.runs.is_fast_path_worthwhile() {
            self.take_fast_path();
        }
        self.runs.has_more() && self.dependencies.is_none()
    }

    /// Takes the next message of the current lane, for which the fast path is worthwhile. The run is consumed, and no
    /// other lane has rung. None if the call needs more steps.
    #[inline(always)]
    pub(super) fn take_from_current_lane(&mut self) -> Option<(Seq, T)> {
        self.count_plain_use()?;
        self.runs.take_from_current_lane().inspect(|message| self.last_seq = message.0)
    }

    /// Takes the next message of a lane that has rung. The run is consumed. None if the call needs more steps.
    #[inline(always)]
    pub(super) fn take_from_rung_lane(&mut self) -> Option<(Seq, T)> {
        if !self.runs.is_one_by_one() {
            return None;
        }
        self.count_plain_use()?;
        self.runs.take_from_rung_lane().inspect(|message| self.last_seq = message.0)
    }

    /// Counts a use of the fast path. None if the receiver must not use it, has dependencies, or may have to run a
    /// pass or a sweep.
    #[inline(always)]
    fn count_plain_use(&mut self) -> Option<()> {
        let uses = self.fast_path_uses.as_mut().filter(|_| self.dependencies.is_none())?;
        let next = uses.wrapping_add(1);
        let is_plain = !next.is_multiple_of(USES_PER_FULL_PASS)
            || !next.is_multiple_of(USES_PER_SWEEP) && self.runs.has_one_lane();
        is_plain.then(|| *uses = next)
    }

    /// Finds a message in the inbox, or in any lane that allows the fast path. False if that takes a pass.
    #[inline(never)]
    pub(super) fn find_in_any_lane(&mut self) -> bool {
        if self.fast_path_uses.is_none() || self.dependencies.is_some() {
            return false;
        }
        if !self.runs.find_run()
            && let Some(key) = self.runs.find_news()
        {
            self.assign_lane(key);
            return self.runs.find_run();
        }
        self.runs.has_more()
    }

    /// Whether it is certain, without any further look, that a `try_` call finds nothing. No other lane has rung.
    #[inline(always)]
    pub(super) fn is_plainly_empty(&self) -> bool {
        self.fast_path_uses.is_some()
            && self.dependencies.is_none()
            && self.runs.is_plainly_quiet()
            && !self.runs.inbox().is_closed()
            && self.shard.is_settled()
            && !self.runs.has_pending()
    }

    /// If the receiver spins: waits as a loop over `try_recv` does, which is the shortest way to a single message. True
    /// if the fast path is worthwhile then.
    #[inline(always)]
    pub(super) fn spin_while_empty(&self) -> bool {
        if !self.shard.spins() {
            return false;
        }
        spin_while(|| !self.runs.has_other_rung() && self.is_plainly_empty());
        self.runs.is_fast_path_worthwhile()
    }

    /// Whether the receiver waits for single messages, and reads the tails of their lanes itself.
    #[inline]
    pub(super) fn waits_for_single_messages(&self) -> bool {
        self.runs.is_one_by_one() & self.fast_path_uses.is_some() & self.dependencies.is_none()
    }

    /// Polls a receiver whose messages may come one by one. Ready with false if the wait needs a pass.
    #[inline(always)]
    pub(super) fn poll_lane(&mut self, waiter: &mut Waiter, cx: &Context<'_>) -> Poll<bool> {
        if self.find_ready_in_lane() {
            return Poll::Ready(true);
        }
        if self.waits_for_single_messages() {
            if !self.runs.is_current_alone() && self.find_in_any_lane() {
                return Poll::Ready(true);
            }
            // A bit that is left stands for a lane that needs a pass.
            if !self.runs.has_other_rung() && self.park_without_pass(waiter, cx) {
                return Poll::Pending;
            }
        }
        Poll::Ready(self.find_ready_in_lane() || self.find_run())
    }

    /// Has a task that [waits for single messages](Self::waits_for_single_messages) yield, or park without a pass: its
    /// senders wake it directly. False if there may be something to find, or the wait needs a pass.
    #[inline(always)]
    pub(super) fn park_without_pass(&mut self, waiter: &mut Waiter, cx: &Context<'_>) -> bool {
        let Waiter { parker, task_wait, .. } = waiter;
        if task_wait.is_still_parked(cx)
            || self.shard.yield_task_once(task_wait, cx, || self.has_pending())
        {
            return true;
        }
        if !(Mechanism::DirectWake.is_on() && self.runs.rely_on_flags()) {
            return false;
        }
        self.shard.park_without_pass(task_wait, parker, cx);
        let has_pending = self.has_pending();
        if has_pending {
            task_wait.unpark();
        }
        !has_pending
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

    /// Assigns the numbers of a lane that has rung, or else of the current one. So a busy lane delays no other.
    #[inline(never)]
    fn take_fast_path(&mut self) {
        let rung = self.runs.has_other_rung().then(|| self.runs.find_news()).flatten();
        self.assign_lane(rung.unwrap_or_else(|| self.runs.current_key()));
    }

    #[inline(always)]
    fn assign_lane(&mut self, key: u32) {
        let Some(uses) = self.fast_path_uses.map(|uses| uses.wrapping_add(1)) else { return };
        self.fast_path_uses = Some(uses);
        if uses.is_multiple_of(USES_PER_FULL_PASS) && self.is_pass_due(key, uses) {
            self.shard.try_pass();
        } else if self.runs.assign_lane(key) {
            // This overrides a wait, which otherwise counts as a look at all lanes.
            self.has_looked = self.runs.is_current_alone();
        }
        if uses.is_multiple_of(USES_PER_SWEEP) {
            self.runs.count_runs(USES_PER_SWEEP as usize);
            self.shard.sweep_while_busy();
        }
    }

    /// Whether a full pass takes the place of this use of the fast path: for other lanes, or to clear the flag of this
    /// one.
    #[cold]
    fn is_pass_due(&self, key: u32, uses: u32) -> bool {
        !self.runs.are_others_heard()
            || uses.is_multiple_of(USES_PER_SWEEP) && self.runs.needs_pass(key)
    }
}

impl<T: Send + 'static> Receiver<T> {
    /// Does what a wait for an event does if a run comes just after its first look: begins the run, and spins.
    pub(crate) fn begin_run_and_spin(&mut self) {
        self.events.runs.find_run();
        self.events.spin_on_lane();
    }
}
