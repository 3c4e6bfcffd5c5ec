//! How a thread waits.
//!
//! The thread first looks a few times, each after a pass if that can help, and pauses or yields in between. A receiver
//! may linger a while longer. Then the thread parks, until a look succeeds or the time is up.

use super::backpressure::BackpressureTrace;
use super::watcher::Watcher;
use super::{Caller, Condition, Unfinished, WaitFor};
use crate::engine::driver::Shard;
use crate::engine::wait::{Deadline, Parker};
use crate::sync::{self, Arc, FAST_PATH_POLLS, LINGER, Mechanism, SPIN_ROUNDS, YIELD_ROUNDS};

/// Pauses after a round of spinning that has found nothing: a little longer each time, and then by a yield.
pub(crate) fn pause_after(round: u32) {
    if round < SPIN_ROUNDS {
        (0..1 << round).for_each(|_| sync::pause());
    } else {
        sync::yield_now();
    }
}

/// Spins for a moment until `has_news`, which has to be as cheap as a load. False if the moment is over before.
#[inline(always)]
pub(crate) fn spin_until(mut has_news: impl FnMut() -> bool) -> bool {
    for _ in 0..FAST_PATH_POLLS {
        if has_news() {
            return true;
        }
        sync::pause();
    }
    false
}

/// A condition whose waiter has not parked yet.
struct Spinning<'a> {
    condition: &'a mut dyn Condition,
    looks: u32,
}

impl Spinning<'_> {
    fn look(&mut self) -> bool {
        self.looks += 1;
        self.condition.look_while_spinning(self.looks)
    }
}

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
        if self.spins() && !matches!(condition.kind(), WaitFor::Seq(_)) {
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
        let kind = condition.kind();
        condition.backpressure().inspect(|full| full.count_stall());
        let mut spinning = Spinning { condition, looks: 0 };
        let is_found = self.spin(&mut spinning, kind)
            || kind.lingers() && self.linger(&mut spinning, kind, deadline);
        let result = if is_found { Ok(()) } else { self.park_until(condition, kind, deadline) };
        condition.withdraw();
        result
    }

    /// The part of a wait before the thread parks. With manual passes, spinning cannot help, so this looks only once.
    fn spin(&self, spinning: &mut Spinning<'_>, kind: WaitFor) -> bool {
        if self.is_manual() {
            return spinning.look();
        }
        if kind.yields_first() {
            sync::yield_now();
            if spinning.look() {
                return true;
            }
        }
        for _ in 0..kind.polls() {
            (0..4).for_each(|_| sync::pause());
            if spinning.look() {
                return true;
            }
        }
        let first = if kind.only_yields() { SPIN_ROUNDS } else { 0 };
        for round in first..SPIN_ROUNDS + YIELD_ROUNDS {
            self.try_numbering(spinning.condition, kind);
            if spinning.look() {
                return true;
            }
            // The clock often moves by other receivers' passes. A waiter for any event gives them a moment.
            let sweeps = match kind {
                WaitFor::Seq(_) | WaitFor::DependentSeq(_) => round == first,
                kind => kind == WaitFor::Event && round == SPIN_ROUNDS,
            };
            if sweeps && self.sweep_for(kind) && spinning.look() {
                return true;
            }
            pause_after(round);
        }
        false
    }

    /// Goes on polling for a short time, if that has often spared the receiver a park. To park and to be woken takes
    /// about as long, and delays the message.
    fn linger(
        &self,
        spinning: &mut Spinning<'_>,
        kind: WaitFor,
        deadline: Option<Deadline>,
    ) -> bool {
        let time = LINGER.filter(|_| !self.is_manual() && Mechanism::Lingering.is_on());
        let is_worthwhile = || spinning.condition.parker().is_some_and(|it| it.lingering.begin());
        let Some(end) = time.filter(|_| is_worthwhile()).and_then(Deadline::after) else {
            return false;
        };

        let end = deadline.map_or(end, |deadline| deadline.min(end));
        while !end.has_passed() {
            if self.is_pass_worthwhile(spinning.condition, kind) {
                self.try_pass();
            }
            if spinning.look() {
                spinning.condition.parker().inspect(|it| it.lingering.succeed());
                return true;
            }
            sync::yield_now();
        }
        false
    }

    /// Parks the thread again and again, until the condition holds after a wake-up.
    fn park_until(
        &self,
        condition: &mut dyn Condition,
        kind: WaitFor,
        deadline: Option<Deadline>,
    ) -> Result<(), Unfinished> {
        let parker = condition.parker().cloned().unwrap_or_default();
        let mut trace = BackpressureTrace::begin(condition);
        let mut watcher: Option<Watcher<'_>> = None;
        let result = loop {
            let next_report = trace.as_mut().and_then(BackpressureTrace::report_if_slow);
            let interval_end = watcher.as_ref().and_then(|watcher| watcher.interval_end);
            let wake_at = Deadline::earlier(Deadline::earlier(deadline, next_report), interval_end);
            if let Some(result) = self.park_at(&parker, condition, kind, wake_at) {
                break result;
            }
            // A sender that rings leaves the numbers to its receiver.
            if kind.is_for_own_lanes() && self.is_sharded() && condition.needs_pass() {
                self.try_pass();
            }
            if condition.look() {
                break Ok(());
            }
            if deadline.is_some_and(Deadline::has_passed) {
                break Err(Unfinished::Timeout);
            }
            watcher = Watcher::update(watcher, self, kind);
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
        let kind = condition.kind();
        let result = self.park_at(&parker, condition, kind, deadline);
        condition.withdraw();
        result.is_some()
    }

    /// Takes the parking steps, and sleeps unless they have a result.
    fn park_at(
        &self,
        parker: &Arc<Parker>,
        condition: &mut dyn Condition,
        kind: WaitFor,
        deadline: Option<Deadline>,
    ) -> Option<Result<(), Unfinished>> {
        let mut clock_id = None;
        let park = parker.register_thread();
        let result =
            self.take_parking_steps(condition, Caller::Thread, kind, parker, &mut clock_id);

        if result.is_none() {
            parker.park(
                park,
                Deadline::earlier(deadline, kind.poll_interval().and_then(Deadline::after)),
            );
        }
        parker.unregister_thread(park);
        self.unregister_from_clock(&mut clock_id);
        result
    }
}
