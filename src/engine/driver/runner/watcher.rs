//! The watcher: beside traffic, one waiter for the clock sweeps at short *intervals*, and no sender runs a pass for it.
//!
//! `board/clock_watch.rs` says when a watch begins, and how the wake-up flags take over when it ends.
//!
//! - A **thread** parks for one interval at a time, and takes the parking steps again after each. These sweep.
//! - A **task** has no time limit, and may never be polled again. So it leaves the watch to the timer thread, which
//!   wakes one waiter after each interval. A waiter that has not parked again is not in the list, so the timer wakes
//!   another one next. While none of them sweeps, it wakes more and more at once. The timer thread never sweeps.
//!
//! So a thousand tasks whose executor is busy can delay the other waiters by 20 ms. Without threads, as in WebAssembly,
//! the flags stay set. An engine with one shard has no watcher.

use std::sync::Weak;
use std::task::Wake;

use super::Policy;
use crate::engine::board::Global;
use crate::engine::driver::Shard;
use crate::engine::wait::Deadline;
use crate::sync::{
    Arc, HAS_TIMER, Mutex, QUIET_INTERVALS, TRAFFIC_PER_INTERVAL, WATCH_INTERVAL, wake_after,
};

/// Tells from the clock whether a watch is still worthwhile.
struct Intervals {
    /// The clock after the last interval.
    clock: u64,
    /// How many intervals in a row have had no traffic.
    quiet: u32,
}

impl Intervals {
    fn new(global: &Global) -> Self {
        Self { clock: global.clock.now(), quiet: 0 }
    }

    /// Counts an interval. False if the watch has to end.
    fn count(&mut self, global: &Global) -> bool {
        let now = global.clock.now();
        if now - std::mem::replace(&mut self.clock, now) >= TRAFFIC_PER_INTERVAL {
            global.watch.note_traffic();
            self.quiet = 0;
        } else {
            self.quiet += 1;
        }
        self.quiet < QUIET_INTERVALS
    }
}

/// The watch of a thread. Dropping this ends it.
pub(super) struct Watcher<'a> {
    shard: &'a Shard,
    intervals: Intervals,
    pub(super) interval_end: Option<Deadline>,
}

impl<'a> Watcher<'a> {
    /// Begins, continues or ends the watch of a thread that was woken, and has to park again.
    pub(super) fn update(watcher: Option<Self>, shard: &'a Shard, policy: Policy) -> Option<Self> {
        let global = &shard.global;
        if !shard.is_beyond_clock(policy) {
            return None;
        }
        let Some(mut watcher) = watcher else {
            let begin = || Self {
                shard,
                intervals: Intervals::new(global),
                interval_end: Deadline::after(WATCH_INTERVAL),
            };
            return (global.watch.take_request() && global.watch.begin()).then(begin);
        };
        if watcher.interval_end.is_some_and(Deadline::has_passed) {
            watcher.interval_end = Deadline::after(WATCH_INTERVAL);
            return watcher.intervals.count(global).then_some(watcher);
        }
        Some(watcher)
    }
}

impl Drop for Watcher<'_> {
    fn drop(&mut self) {
        self.shard.end_watch();
    }
}

impl Shard {
    /// Whether a task that was woken was asked to watch.
    pub(super) fn is_task_asked(&self, policy: Policy) -> bool {
        HAS_TIMER && self.is_beyond_clock(policy) && self.global.watch.take_request()
    }

    /// Has the timer thread watch for a task that was asked to, and has parked again.
    pub(super) fn watch_for_task(&self) {
        let global = &self.global;
        if global.watch.begin() {
            let intervals = Mutex::new(Some(Intervals::new(global)));
            let timer = Arc::new(WatchTimer { global: Arc::downgrade(global), intervals });
            if !wake_after(WATCH_INTERVAL, timer.into()) {
                self.end_watch();
            }
        }
    }

    /// Ends the caller's watch. The waiters that remain get the flags.
    pub(crate) fn end_watch(&self) {
        self.global.watch.end(self.clock().now());
        if self.global.needs_flags() {
            self.sweep_for_waiter();
        }
    }
}

/// The waker of the timer that watches for tasks.
struct WatchTimer {
    global: Weak<Global>,
    /// None when the watch has ended.
    intervals: Mutex<Option<Intervals>>,
}

impl WatchTimer {
    /// Counts an interval. False if no waiter has to sweep any more.
    fn count_interval(&self, global: &Global) -> bool {
        let mut intervals = self.intervals.lock();
        if intervals
            .as_mut()
            .is_some_and(|it| it.count(global) && global.clock_waiters.has_waiters())
        {
            return true;
        }
        if intervals.take().is_some() {
            global.watch.end_without_sweep(global.clock.now());
        }
        if !global.clock_waiters.has_waiters() {
            global.watch.finish_ending();
        }
        global.watch.is_ending()
    }
}

impl Wake for WatchTimer {
    fn wake(self: Arc<Self>) {
        if let Some(global) = self.global.upgrade().filter(|global| self.count_interval(global)) {
            // First the timer: the waker may panic. The call cannot fail, since it runs on the timer's thread.
            wake_after(WATCH_INTERVAL, self.into());
            global.clock_waiters.wake_first(global.watch.count_wake_up());
        }
    }
}
