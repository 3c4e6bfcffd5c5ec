//! Closing the engine, and what happens if a pass panics. In both cases the dispatcher's lock is poisoned, so that no
//! pass runs any more.

use super::Shared;
use crate::engine::dispatcher::{Dispatcher, Shutdown};
use crate::engine::lane::LaneState;
use crate::engine::shared::CombiningGuard;
use crate::engine::trace;
use crate::sync;

/// The result of an attempt to close the engine.
pub(crate) enum CloseAttempt<R> {
    Closed(R),
    /// Not everything was received yet.
    NotDrained,
    /// The engine was closed before, or a pass has panicked.
    AlreadyClosed,
}

impl Shared {
    /// Closes the engine if `is_drained` returns something, and makes a report of that.
    ///
    /// While `is_drained` and `report` run, no sender publishes a message that counts as sent. No receiver has learned
    /// of the end yet, and leaves because of it. The two must not access the dispatcher, which is locked.
    pub(crate) fn try_close<D, R>(
        &self,
        is_drained: impl Fn() -> Option<D>,
        report: impl Fn(D) -> R,
    ) -> CloseAttempt<R> {
        let mut attempt = 0_u32;
        while !self.is_poisoned() {
            let Some(mut held) = self.dispatcher.try_lock() else {
                sync::back_off(attempt);
                attempt = attempt.saturating_add(1);
                continue;
            };
            let report = self.poison_on_panic(&mut held, |held| {
                held.lanes().for_each(LaneState::suspend);
                // Pairs with the light barrier of each sender: this thread finds what the sender has published, or the
                // sender sees that its lane is suspended.
                heavy!("close.decide.heavy");
                // A source that has joined since the last pass may have sent something.
                let drained = is_drained().filter(|_| held.start_closing());
                let decide =
                    if drained.is_some() { LaneState::set_closed } else { LaneState::resume };
                held.lanes().for_each(decide);
                let drained = drained?;
                // This finds all marks that were submitted before the last message was received. Later marks never get
                // a sequence number.
                held.assign_last_marks(self.timestamp());
                Some(report(drained))
            });
            if let Some(report) = report {
                self.shut_down(&mut held, Shutdown::Closed);
                return CloseAttempt::Closed(report);
            }
            if held.release() {
                self.request_pass();
            }
            return CloseAttempt::NotDrained;
        }
        CloseAttempt::AlreadyClosed
    }

    /// Does what a panic in a pass would do, for tests.
    pub(crate) fn poison(&self) {
        while !self.is_poisoned() {
            if let Some(mut held) = self.dispatcher.try_lock() {
                self.shut_down(&mut held, Shutdown::Panic);
            }
            sync::yield_now();
        }
    }

    /// Runs `act`. If it panics, which is a bug of the engine, all handles find the engine closed.
    #[inline(always)]
    pub(super) fn poison_on_panic<'a, R>(
        &self,
        held: &mut CombiningGuard<'a, Dispatcher>,
        act: impl FnOnce(&mut CombiningGuard<'a, Dispatcher>) -> R,
    ) -> R {
        struct Poison<'a, 'b>(&'a Shared, &'a mut CombiningGuard<'b, Dispatcher>);
        impl Drop for Poison<'_, '_> {
            fn drop(&mut self) {
                self.0.shut_down(self.1, Shutdown::Panic);
            }
        }
        let guard = Poison(self, held);
        let result = act(guard.1);
        std::mem::forget(guard);
        result
    }

    /// Poisons the dispatcher's lock, closes everything, and wakes all waiters.
    fn shut_down(&self, held: &mut CombiningGuard<'_, Dispatcher>, shutdown: Shutdown) {
        // Before the lock is poisoned: a report that finds it poisoned finds the counts.
        self.final_pass_counts.set((**held).pass_counts()).ok();
        held.poison();
        // From here on, each parker is woken by read-modify-write, and the clock waiters under the lock of their list.
        // So a waiter that registers later finds the lock poisoned.
        (**held).close_all(shutdown);
        self.board.clock_waiters.wake(u64::MAX);
        self.pass_tickets.end_pass(u64::MAX);
        self.wake_mark_waiters((**held).take_done_marks());
        if shutdown == Shutdown::Panic {
            trace::poisoned();
        }
        self.run_all_callbacks();
    }
}
