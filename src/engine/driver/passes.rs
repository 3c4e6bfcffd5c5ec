//! Running passes, and what follows from a pass.
//!
//! ```text
//!   lock ─▶ pass ─▶ unlock ─▶ wake the waiters that the pass has found ─▶ another pass due? ─ yes ─▶ lock …
//!                                                                         └─ no ─▶ run the callbacks of marks
//! ```
//!
//! Wakers and callbacks run after the dispatcher's lock was released, because they can run user code.
//!
//! **Which thread continues.** If another thread has requested a pass meanwhile, the thread that releases the lock has
//! to run it. After a few such passes it yields with the lock free, so that the requesting threads run their passes
//! themselves.

use super::Shared;
use super::mode::Drive;
use crate::engine::dispatcher::{Dispatcher, PassEffects};
use crate::engine::shared::CombiningGuard;
use crate::sync::{self, EXTRA_PASSES, Ordering::Relaxed};

impl Shared {
    /// Runs a pass if no other thread does. Leaves passes to the dispatcher thread, if there is one.
    #[inline]
    pub(crate) fn try_pass(&self) {
        match &self.drive {
            Drive::Callers => self.try_pass_beside_thread(),
            Drive::Thread(_) if !self.thread.has_ended() => {}
            Drive::Thread(_) => self.try_pass_beside_thread(),
            Drive::Manual(hook) => hook.0(),
        }
    }

    /// Runs a pass if no other thread does, also if there is a dispatcher thread.
    #[inline]
    pub(super) fn try_pass_beside_thread(&self) {
        match &self.drive {
            Drive::Manual(hook) => hook.0(),
            _ => {
                self.pass_if_free();
            }
        }
    }

    /// Runs a pass if the dispatcher is free, whatever the drive. True if a pass did something.
    #[inline]
    pub(super) fn pass_if_free(&self) -> bool {
        self.dispatcher.try_lock().is_some_and(|held| self.run_passes_and_callbacks(held))
    }

    /// Runs a pass, or has the holder of the dispatcher run one, whatever the drive. True if a pass did something.
    pub(crate) fn pass_or_request(&self) -> bool {
        self.dispatcher.lock_or_request().is_some_and(|held| self.run_passes_and_callbacks(held))
    }

    /// Makes sure that a full pass begins after this moment, on any thread.
    #[cold]
    pub(crate) fn request_pass(&self) {
        // Relaxed: a count.
        self.pass_requests.fetch_add(1, Relaxed);
        match &self.drive {
            Drive::Callers => {
                self.pass_or_request();
            }
            Drive::Thread(_) => {
                // Pairs with the heavy barriers of the dispatcher thread, before it parks and when it ends.
                light!("drive.kick.light");
                if self.thread.has_ended() {
                    self.pass_or_request();
                } else {
                    self.thread.wake();
                }
            }
            Drive::Manual(hook) => hook.0(),
        }
    }

    /// Runs passes until nothing is left to do. If another thread is running a pass, waits for its end.
    pub(crate) fn run_until_idle(&self) {
        let mut attempt = 0_u32;
        while !self.is_poisoned() {
            match self.dispatcher.try_lock().map(|held| self.run_passes_and_callbacks(held)) {
                Some(true) => attempt = 0,
                Some(false) => return,
                None => sync::back_off(attempt),
            }
            attempt = attempt.saturating_add(1);
        }
    }

    /// Runs passes and then callbacks, until none are due. True if a pass did something.
    pub(super) fn run_passes_and_callbacks<'a>(
        &'a self,
        held: CombiningGuard<'a, Dispatcher>,
    ) -> bool {
        let (mut did_something, has_callbacks) = self.run_passes(held);
        // Other threads may have requested passes during the callbacks. `run_callbacks` also returns after a number of
        // callbacks, so that a pass runs in between.
        while has_callbacks && self.run_callbacks() {
            let Some(held) = self.dispatcher.lock_or_request() else { break };
            let (did_more, _) = self.run_passes(held);
            did_something |= did_more;
        }
        did_something
    }

    /// Runs passes until none is due. Returns whether one did something, and whether there are callbacks to run.
    fn run_passes<'a>(&'a self, mut held: CombiningGuard<'a, Dispatcher>) -> (bool, bool) {
        let (mut did_something, mut watches, mut has_callbacks) = (false, false, false);
        for passes in 0.. {
            let tickets = self.pass_tickets.begin_pass();
            let mut effects = self.run_pass(&mut held, watches);
            did_something |= effects.assigned > 0 || effects.needs_pass;
            has_callbacks |= effects.has_callbacks;
            let is_requested = held.release();
            if let Some(last) = tickets {
                self.pass_tickets.end_pass(last);
            }
            let is_due = effects.needs_pass || is_requested;
            let has_waiters_left = self.apply_effects(&mut effects);
            // Waiters that remain need a pass after the next message. So the lanes need their flags set. A pass that
            // finds nothing sets them. If every pass finds something, one that `watches` does it.
            let needs_flags = has_waiters_left && !watches;
            if !(is_due || needs_flags) {
                break;
            }
            watches = needs_flags && !is_due && passes >= EXTRA_PASSES;
            if is_due && passes >= EXTRA_PASSES {
                // Threads that keep requesting passes find the dispatcher free meanwhile, and run them themselves.
                sync::give_way();
            }
            match self.dispatcher.lock_or_request() {
                Some(again) => held = again,
                None => break,
            }
        }
        (did_something, has_callbacks)
    }

    /// Runs one pass. With `watches`, it also sets the flags by which all lanes request a pass after their next
    /// message.
    fn run_pass(&self, held: &mut CombiningGuard<'_, Dispatcher>, watches: bool) -> PassEffects {
        let now = self.timestamp();
        self.poison_on_panic(held, |held| {
            if watches {
                held.pass_and_watch(&self.clock, now)
            } else {
                held.pass(&self.clock, now)
            }
        })
    }

    /// Wakes the waiters that a pass has found. True if others remain, for numbers that the clock has not reached.
    fn apply_effects(&self, effects: &mut PassEffects) -> bool {
        self.wake_mark_waiters(effects.take_marks());
        effects.take_wakes().for_each(|parker| parker.wake());
        effects.clock_moved && self.board.clock_waiters.wake(self.clock.now())
    }

    /// Wakes the waiters whose sequence number the clock has reached.
    #[cold]
    pub(super) fn wake_clock_waiters(&self) {
        if self.board.clock_waiters.wake(self.clock().now()) {
            // The pass sets the flags by which the lanes request a pass after their next message, for the waiters that
            // remain.
            self.request_pass();
        }
    }
}
