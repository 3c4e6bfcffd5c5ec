//! The callbacks of marks: they run one at a time, in the order of their sequence numbers.
//!
//! ```text
//!   thread that claims            thread that runs callbacks
//!     announces the callback        reads the clock: t
//!     claims the mark's number      takes what was announced
//!     says that one is due          runs the callbacks with numbers up to t, the lowest first
//! ```
//!
//! Any thread can claim a number, so callbacks are announced in no order. But a callback is announced before its number
//! is claimed. So the thread that has read t finds every callback with a number up to t. No thread waits for another:
//! one that finds callbacks running leaves its own to that thread.

use std::any::Any;
use std::collections::BinaryHeap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use super::mark::{Callback, Mark};
use crate::engine::clock::{ClockCell, Seq};
use crate::engine::error::WaitError;
use crate::engine::wait::{CombiningLock, Stack};
use crate::sync::atomic::AtomicBool;
use crate::sync::{Arc, Ordering::Relaxed};

/// How many callbacks run in a row. Then a pass runs in between.
const CALLBACKS_MAX: usize = 64;

/// The callbacks of an engine whose marks are being numbered, or have their numbers.
pub(crate) struct CallbackQueue {
    announced: Stack<(Callback, Option<Arc<Mark>>)>,
    /// Whether a callback may be ready to run.
    is_due: AtomicBool,
    taken: CombiningLock<TakenCallbacks>,
}

/// The callbacks that were taken from the announced ones, and have not run.
struct TakenCallbacks {
    /// Their marks had no outcome at the last look.
    pending: Vec<(Callback, Arc<Mark>)>,
    ready: BinaryHeap<Ready>,
    /// How many have become ready.
    count: u64,
}

/// A callback whose mark has its outcome. Those without a number come last, in the order in which they were announced.
struct Ready {
    outcome: Result<Seq, WaitError>,
    nth: u64,
    callback: Callback,
}

impl Default for CallbackQueue {
    /// With memory for a few callbacks, so that the first need not allocate.
    fn default() -> Self {
        let (pending, ready) = (Vec::with_capacity(8), BinaryHeap::with_capacity(8));
        Self {
            announced: Stack::default(),
            is_due: AtomicBool::new(false),
            taken: CombiningLock::new(TakenCallbacks { pending, ready, count: 0 }),
        }
    }
}

impl CallbackQueue {
    /// Announces the callback of a mark, if it has one. The mark's outcome has to follow, and then
    /// [`set_due`](Self::set_due).
    pub(super) fn announce(&self, mark: &Arc<Mark>) {
        if let Some(mut announcement) = mark.take_callback() {
            announcement.value.1 = Some(mark.clone());
            self.announced.push(announcement);
        }
    }

    /// Notes that the mark of an announced callback has its outcome. The caller sees to it that [`run`](Self::run)
    /// follows.
    pub(super) fn set_due(&self) {
        // Release: pairs with `run`. By swap, so that it continues the release sequence of other threads' calls.
        self.is_due.swap(true, ord!("errands.due", Release));
    }

    /// Whether a callback may be ready to run.
    pub(crate) fn is_due(&self) -> bool {
        // Relaxed: a caller that relies on the answer has set the flag itself, or was asked for a pass after that.
        self.is_due.load(Relaxed)
    }

    /// Runs some callbacks. If another thread is running them, it finds the new ones, and this call runs none. True if
    /// more may be due. `report` gets what a callback panics with.
    pub(crate) fn run(&self, clock: &ClockCell, report: impl Fn(Box<dyn Any + Send>)) -> bool {
        let Some(mut taken) = self.taken.lock_or_request() else { return false };
        // Acquire: pairs with `set_due`. A pass that finds its flag cleared leaves its callback to this call.
        self.is_due.swap(false, ord!("errands.take", Acquire));

        let now = Seq::new(clock.now());
        let announced = self.announced.take();
        taken.pending.extend(announced.filter_map(|(callback, mark)| Some((callback, mark?))));
        taken.find_ready(clock);
        for _ in 0..CALLBACKS_MAX {
            let Some(Ready { outcome, callback, .. }) = taken.pop_up_to(now) else { break };
            if let Err(panic) = catch_unwind(AssertUnwindSafe(|| callback(outcome))) {
                report(panic);
            }
        }

        let has_more = !taken.ready.is_empty();
        let has_more = taken.release() | has_more;
        if has_more {
            self.set_due();
        }
        has_more
    }
}

impl TakenCallbacks {
    fn find_ready(&mut self, clock: &ClockCell) {
        let Self { pending, ready, count } = self;
        for (callback, mark) in pending.extract_if(.., |(_, mark)| mark.outcome(clock).is_some()) {
            let outcome = mark.outcome(clock).expect("an outcome is final");
            *count += 1;
            ready.push(Ready { outcome, nth: *count, callback });
        }
    }

    /// Takes the next callback, unless its number is above `now`: a lower one may not be known yet.
    fn pop_up_to(&mut self, now: Seq) -> Option<Ready> {
        let is_ahead = self.ready.peek()?.outcome.is_ok_and(|seq| seq > now);
        if is_ahead { None } else { self.ready.pop() }
    }
}

impl Ready {
    fn place(&self) -> (Seq, u64) {
        (self.outcome.unwrap_or(Seq::MAX), self.nth)
    }
}

impl Ord for Ready {
    /// The heap returns the greatest first.
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        other.place().cmp(&self.place())
    }
}

impl PartialOrd for Ready {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Ready {
    fn eq(&self, other: &Self) -> bool {
        self.place() == other.place()
    }
}

impl Eq for Ready {}
