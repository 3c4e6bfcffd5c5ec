//! How the waiters for the clock learn of messages that no receiver is reading.
//!
//! A claim that reaches a waiter's number wakes it at once. But an unread message has no number until a thread claims
//! one for it. There are two ways to see to that:
//!
//! | the engine | the lanes' wake-up flags | an unread message gets its number |
//! |---|---|---|
//! | is quiet | are set | by the pass that its sender requests |
//! | has traffic | may be clear | by the *watcher*, which sweeps after each interval (`driver/runner/watcher.rs`) |
//!
//! ```text
//!   OFF ──a waiter that was asked──▶ ON ──a thread ends its watch, and sweeps──▶ OFF
//!                                     └──the timer ends it──▶ ENDING ──the next sweep of a waiter──▶ OFF
//! ```
//!
//! When the flags have cost a number of passes, one of these *asks* a waiter to watch: it wakes that waiter. If no
//! watch with traffic follows, the next request comes twice as late. A waiter for any move of the clock always relies
//! on the flags, since each claim wakes it anyway.
//!
//! **No waiter is left without either.** The end of a watch is followed by a fence, and then by a sweep that sets the
//! flags if there is a waiter. A new waiter, and a pass that has cleared a flag, pass a fence and then read the state.
//! So they see the end, or that sweep sees them.

use super::Global;
use crate::sync::atomic::AtomicU8;
use crate::sync::{Count, Ordering::Relaxed, SEQS_BEFORE_WATCH, WATCHED_SEQS};

const OFF: u8 = 0;
const ON: u8 = 1;
/// The lanes need their flags, and no waiter has begun to set them.
const ENDING: u8 = 2;

/// Requests for a watcher come at most so many doublings later than the first.
const REQUEST_DOUBLINGS_MAX: u64 = 7;
/// The timer wakes at most 2 to this power of waiters at once.
const WAKE_UP_DOUBLINGS_MAX: u64 = 20;

/// Which waiters for the clock there are, and whether one of them sweeps for the others.
///
/// The counts are hints.
#[derive(Default)]
pub(crate) struct ClockWatch {
    state: AtomicU8,
    /// Passes keep the flags below this number, since a waiter that was there is likely to park again.
    keeps_flags_until: Count,
    /// A pass asks for a watcher when the clock has reached this.
    asks_at: Count,
    /// How many requests there were since a watcher last saw traffic.
    requests: Count,
    /// 1 if no waiter has answered the last request.
    is_asked: Count,
    /// How often the timer has woken waiters since one of them last swept.
    vain_wake_ups: Count,
}

impl ClockWatch {
    #[inline]
    fn state(&self) -> u8 {
        // Relaxed: see the module's documentation.
        self.state.load(Relaxed)
    }

    /// Whether there is no watch, and the last one has left nothing to do.
    pub(crate) fn is_off(&self) -> bool {
        self.state() == OFF
    }

    /// Whether the last watch has ended, and the flags have yet to be set.
    pub(crate) fn is_ending(&self) -> bool {
        self.state() == ENDING
    }

    /// Whether a pass has asked for a watcher. The caller is a waiter that was woken, and answers the request.
    pub(crate) fn take_request(&self) -> bool {
        let is_asked = self.is_asked.get() != 0;
        if is_asked {
            self.is_asked.set(0);
        }
        is_asked
    }

    /// Begins a watch, unless there is one. True if the caller is the watcher now.
    pub(crate) fn begin(&self) -> bool {
        // Relaxed, both: a thread that misses it sets a flag, or runs a pass, for nothing.
        self.state.compare_exchange(OFF, ON, Relaxed, Relaxed).is_ok()
    }

    /// Returns how many waiters the timer wakes next: twice as many after each two times that none has swept.
    pub(crate) fn count_wake_up(&self) -> usize {
        1 << ((self.vain_wake_ups.add(1) - 1) / 2).min(WAKE_UP_DOUBLINGS_MAX)
    }

    /// A waiter sweeps.
    pub(crate) fn note_sweep(&self) {
        if self.vain_wake_ups.get() > 0 {
            self.vain_wake_ups.set(0);
        }
    }

    /// The watcher has seen traffic.
    pub(crate) fn note_traffic(&self) {
        self.requests.set(0);
    }

    /// Ends the caller's watch. The caller has to sweep next.
    pub(crate) fn end(&self, clock: u64) {
        self.delay_request(clock);
        self.change(ON, OFF);
    }

    /// Ends the caller's watch. The caller has to wake waiters for as long as the watch [is ending](Self::is_ending).
    pub(crate) fn end_without_sweep(&self, clock: u64) {
        self.delay_request(clock);
        self.change(ON, ENDING);
    }

    /// The caller is about to set the flags, or has found that there is no waiter.
    pub(crate) fn finish_ending(&self) {
        if self.is_ending() {
            self.change(ENDING, OFF);
        }
    }

    fn change(&self, from: u8, to: u8) {
        // Relaxed, both: the fence orders it.
        self.state.compare_exchange(from, to, Relaxed, Relaxed).ok();
        // Pairs with the fences of new waiters, senders and passes: see the module's documentation.
        fence!("watch.end.fence", SeqCst);
    }

    fn delay_request(&self, clock: u64) {
        let delay = SEQS_BEFORE_WATCH << self.requests.get().min(REQUEST_DOUBLINGS_MAX);
        self.asks_at.set(clock.saturating_add(delay));
    }
}

impl Global {
    /// Notes that a waiter is about to park until the clock has reached `seq`; 0 stands for any move.
    pub(crate) fn note_clock_waiter(&self, seq: u64) {
        let (watch, now) = (&self.watch, self.clock.now());
        if WATCHED_SEQS > 0 && (seq == 0 || watch.state() != ON) {
            watch.keeps_flags_until.raise(now.saturating_add(WATCHED_SEQS));
        }
        if seq > 0 && !self.clock_waiters.has_waiters() {
            watch.is_asked.set(0);
            watch.delay_request(now);
        }
    }

    /// Whether a waiter for the clock relies on the wake-up flags of all lanes. Meaningful after a fence.
    #[inline]
    pub(crate) fn needs_flags(&self) -> bool {
        self.clock_waiters.least().is_some_and(|least| least == 0 || self.watch.state() != ON)
    }

    /// Whether a pass after the number `seq` leaves the flags set. To set them again would take a heavy barrier.
    #[inline]
    pub(crate) fn keeps_flags(&self, seq: u64) -> bool {
        self.needs_flags() || seq < self.watch.keeps_flags_until.get()
    }

    /// Whether the clock has reached the number of a waiter. Meaningful after a fence.
    #[inline(always)]
    pub(crate) fn has_reached_waiter(&self) -> bool {
        self.clock_waiters.least().is_some_and(|least| least <= self.clock.now())
    }

    /// Wakes the waiters whose numbers the clock has reached.
    pub(crate) fn wake_reached_waiters(&self) {
        self.clock_waiters.wake(self.clock.now());
    }

    /// A pass has left waiters that rely on the flags. Asks one of them to watch, if that is due.
    pub(crate) fn ask_for_watcher(&self) {
        let (watch, now) = (&self.watch, self.clock.now());
        if now >= watch.asks_at.get() && self.clock_waiters.least() > Some(now) {
            watch.requests.add(1);
            watch.delay_request(now);
            watch.is_asked.set(1);
            self.clock_waiters.wake_first(1);
        }
    }
}
