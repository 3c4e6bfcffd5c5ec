//! How a thread waits.
//!
//! The thread first looks a few times, each after a pass if that can help, and pauses or yields in between.
//! `sync/patience/mod.rs` decides for how long. Then the thread parks, until a look succeeds or the time is up.

use super::backpressure::BackpressureTrace;
use super::watcher::Watcher;
use super::{Caller, Condition, OnClock, Pace, Passes, Policy, Unfinished};
use crate::engine::driver::Shard;
use crate::engine::wait::{Deadline, Parker};
use crate::sync::{Arc, CAPACITY_POLLS, Polling, SPIN_ROUNDS, pause};

impl Shard {
    /// Blocks the thread of an end until a condition holds.
    ///
    /// # Errors
    ///
    /// If the deadline has passed, or the shard's lock is poisoned.
    pub(crate) fn wait(
        &self,
        condition: &mut dyn Condition,
        deadline: Option<Deadline>,
    ) -> Result<(), Unfinished> {
        // A wait for the clock has to sweep.
        let sweeps = |it: Policy| matches!(it.on_clock, OnClock::Seq(_)) && !it.is_behind;
        if self.spins() && !sweeps(condition.policy()) {
            return self.spin_until_done(condition, deadline);
        }
        self.wait_parking(condition, deadline)
    }

    /// Blocks the thread until a condition holds, and parks it even if the ends of this shard spin.
    ///
    /// # Errors
    ///
    /// If the deadline has passed, or the shard's lock is poisoned.
    pub(crate) fn wait_parking(
        &self,
        condition: &mut dyn Condition,
        deadline: Option<Deadline>,
    ) -> Result<(), Unfinished> {
        let policy = condition.policy();
        condition.backpressure().inspect(|full| full.count_stall());
        // With manual passes, polling cannot help.
        let is_found = match self.is_manual() {
            true => condition.look_while_spinning(1),
            false => Polling::EXISTS && self.poll_on_thread(condition, policy, deadline),
        };
        let result = if is_found { Ok(()) } else { self.park_until(condition, policy, deadline) };
        condition.withdraw();
        result
    }

    /// The part of a wait before the thread parks. True if the condition holds.
    fn poll_on_thread(
        &self,
        condition: &mut dyn Condition,
        policy: Policy,
        deadline: Option<Deadline>,
    ) -> bool {
        let mut polling = Polling::new(policy.pace != Pace::AtOnce);
        if polling.skip() {
            self.try_numbering(condition, policy);
            return condition.look();
        }
        // A receiver that is behind others reads their progress, which they write for each message.
        let only_yields = policy.is_behind || policy.pace == Pace::AfterYield;
        if only_yields {
            polling.begin_with_yields();
        }
        let traffic = || if policy.has_rivals { self.live().board.burst_messages.get() } else { 0 };
        let early_looks = match policy.pace {
            Pace::AtOnce | Pace::AtOnceInStream => 0,
            Pace::AfterPause | Pace::AfterYield => 1,
            Pace::AfterPauses => CAPACITY_POLLS,
        };
        // The clock often moves by other receivers' passes. A waiter for any event gives them a moment.
        let sweeps_after = match policy.on_clock {
            OnClock::Seq(_) => Some(1),
            OnClock::AnyMove if !policy.is_behind => Some(SPIN_ROUNDS + 1),
            _ => None,
        };

        for nth in 1.. {
            if nth > early_looks {
                self.try_numbering(condition, policy);
            } else if only_yields {
                polling.pause(traffic);
            } else {
                (0..3).for_each(|_| pause());
            }
            if condition.look_while_spinning(nth)
                || sweeps_after == Some(nth) && self.sweep_for(policy) && condition.look()
            {
                break;
            }
            if nth <= early_looks {
                continue;
            }
            if deadline.is_some_and(Deadline::has_passed) {
                polling.time_out();
                return false;
            }
            if !polling.pause(traffic) {
                return false;
            }
        }
        polling.succeed();
        true
    }

    /// Parks the thread again and again, until the condition holds after a wake-up.
    fn park_until(
        &self,
        condition: &mut dyn Condition,
        policy: Policy,
        deadline: Option<Deadline>,
    ) -> Result<(), Unfinished> {
        let parker = condition.parker().cloned().unwrap_or_default();
        let mut trace = BackpressureTrace::begin(condition);
        let mut watcher: Option<Watcher<'_>> = None;
        let result = loop {
            let next_report = trace.as_mut().and_then(BackpressureTrace::report_if_slow);
            let interval_end = watcher.as_ref().and_then(|watcher| watcher.interval_end);
            let wake_at = Deadline::earlier(Deadline::earlier(deadline, next_report), interval_end);
            if let Some(result) = self.park_at(&parker, condition, policy, wake_at) {
                break result;
            }
            // A sender that rings leaves the numbers to its receiver.
            if policy.passes == Passes::IfNeeded && self.is_sharded() {
                self.try_numbering(condition, policy);
            }
            if condition.look() {
                break Ok(());
            }
            if deadline.is_some_and(Deadline::has_passed) {
                break Err(Unfinished::Timeout);
            }
            watcher = Watcher::update(watcher, self, policy);
        };
        if let Some(trace) = trace {
            trace.finish(result.is_ok() && BackpressureTrace::is_open(condition));
        }
        result
    }

    /// Parks the thread once, without spinning before, and without a look after the wake-up. Returns true, and does not
    /// park, if the condition holds.
    pub(crate) fn park_once(
        &self,
        condition: &mut dyn Condition,
        deadline: Option<Deadline>,
    ) -> bool {
        let parker = condition.parker().cloned().unwrap_or_default();
        let policy = condition.policy();
        let result = self.park_at(&parker, condition, policy, deadline);
        condition.withdraw();
        result.is_some()
    }

    /// Takes the parking steps, and sleeps unless they have a result.
    fn park_at(
        &self,
        parker: &Arc<Parker>,
        condition: &mut dyn Condition,
        policy: Policy,
        deadline: Option<Deadline>,
    ) -> Option<Result<(), Unfinished>> {
        let mut clock_id = None;
        let park = parker.register_thread();
        let result =
            self.take_parking_steps(condition, Caller::Thread, policy, parker, &mut clock_id);

        if result.is_none() {
            parker.park(park, deadline);
        }
        parker.unregister_thread(park);
        self.unregister_from_clock(&mut clock_id);
        result
    }
}
