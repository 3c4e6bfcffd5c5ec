//! The cooperative budget: a task that always finds something yields to its executor now and then.
//!
//! A future that is ready at once does not return to its executor. A task that awaits such futures in a loop would keep
//! its thread for itself: no timeout would fire beside it, no other task would run. So after a number of ready polls in
//! a row a future asks to be polled again, although there is something.

use std::cell::Cell;
use std::task::{Context, Poll};

use crate::sync::tuning::TASK_BUDGET;

/// The budget that is left to the task that uses an end.
#[derive(Debug)]
pub(crate) struct Budget(u32);

impl Default for Budget {
    fn default() -> Self {
        Self(TASK_BUDGET)
    }
}

impl Budget {
    /// Checks the budget before a poll. Pending if the task has to yield.
    #[inline]
    pub(crate) fn poll_proceed(&mut self, cx: &Context<'_>) -> Poll<()> {
        if self.0 > 0 { Poll::Ready(()) } else { self.yield_now(cx) }
    }

    /// Whether the task has to yield before its next poll.
    #[inline]
    pub(crate) fn is_spent(&self) -> bool {
        self.0 == 0
    }

    /// Calls `find` if there is a unit left, and uses that up if there is a result.
    #[inline(always)]
    pub(crate) fn spend_on<R>(&mut self, find: impl FnOnce() -> Option<R>) -> Option<R> {
        let left = self.0.checked_sub(1)?;
        let found = find()?;
        self.0 = left;
        Some(found)
    }

    #[cold]
    fn yield_now(&mut self, cx: &Context<'_>) -> Poll<()> {
        *self = Self::default();
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Records the result of a poll. A ready one uses up a unit; a pending one restores the budget.
    #[inline]
    pub(crate) fn record<R>(&mut self, result: Poll<R>) -> Poll<R> {
        match result {
            Poll::Ready(_) => self.0 = self.0.saturating_sub(1),
            Poll::Pending => *self = Self::default(),
        }
        result
    }
}

/// The budget of a future that belongs to no end with a [`Budget`]. All such futures of a thread share one count.
///
/// A future checks the count once, and not if it has parked. So it is ready when it is polled for its wake-up, and a
/// task gets on even if its turn always comes at the end of the count.
#[derive(Debug, Default)]
pub(crate) struct ThreadBudget {
    is_checked: bool,
}

thread_local!(static LEFT: Cell<u32> = const { Cell::new(TASK_BUDGET) });

impl ThreadBudget {
    /// Checks the budget before a poll, and uses up a unit. Pending if the task has to yield.
    #[inline]
    pub(crate) fn poll_proceed(&mut self, cx: &Context<'_>) -> Poll<()> {
        if self.is_checked {
            return Poll::Ready(());
        }
        self.is_checked = true;
        let left = LEFT.get();
        if left > 0 {
            LEFT.set(left - 1);
            return Poll::Ready(());
        }
        LEFT.set(TASK_BUDGET - 1);
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Checks the budget after a poll that finds the same result again. Pending if the task has to yield.
    #[inline]
    pub(crate) fn confirm<R>(&mut self, found: Poll<R>, cx: &Context<'_>) -> Poll<R> {
        let proceeds = found.is_pending() || self.poll_proceed(cx).is_ready();
        // A future that is ready now can be polled again, as a new one.
        self.is_checked = found.is_pending() || !proceeds;
        if proceeds { found } else { Poll::Pending }
    }
}
