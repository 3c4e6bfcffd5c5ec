//! The cooperative budget: a task that always finds something yields to its executor now and then.
//!
//! A future that is ready at once does not return to its executor. A task that awaits such futures in a loop would keep
//! its thread for itself: no timeout would fire beside it, no other task would run. So after a number of ready polls in
//! a row a future asks to be polled again, although there is something.
//!
//! **In a task of tokio**, and a build that has tokio, that number is tokio's budget. `tokio::select!` polls no branch
//! once the budget is spent, so it passes over no branch that has something. That takes two rules:
//!
//! - Only a ready poll uses up a unit. Otherwise a pending branch could take the last unit from the next branch.
//! - Our own count runs on, but its end stops no future while tokio's budget is in force.
//!
//! An executor that is nested in such a task never renews the budget, and never gets the wake-ups that tokio defers.
//! So a future that finds the budget spent wakes itself, and ignores that budget until it is ready.

use std::cell::Cell;
use std::future::poll_fn;
use std::task::{Context, Poll};

use super::tokio_budget;
use crate::sync::tuning::TASK_BUDGET;

/// The budget that is left to the task that uses an end.
#[derive(Debug)]
pub(crate) struct Budget {
    left: u32,
    /// tokio's budget has stopped a poll since the last ready one. A pending poll does not clear this: two waiting
    /// futures in a nested executor would then wake it in turn, for ever.
    was_stopped: bool,
}

impl Default for Budget {
    fn default() -> Self {
        Self { left: TASK_BUDGET, was_stopped: false }
    }
}

impl Budget {
    /// Checks the budget before a poll. Pending if the task has to yield.
    #[inline]
    pub(crate) fn poll_proceed(&mut self, cx: &Context<'_>) -> Poll<()> {
        if self.is_spent() { self.renew(cx) } else { Poll::Ready(()) }
    }

    /// Whether the task may have to yield before its next poll.
    #[inline]
    pub(crate) fn is_spent(&self) -> bool {
        self.left == 0 || tokio_budget::is_spent()
    }

    /// Calls `find` if there is a unit left, and uses that up if there is a result.
    #[inline(always)]
    pub(crate) fn spend_on<R>(&mut self, find: impl FnOnce() -> Option<R>) -> Option<R> {
        let left = self.left.checked_sub(1).filter(|_| !tokio_budget::is_spent())?;
        let found = find()?;
        self.spend_down_to(left);
        Some(found)
    }

    /// Uses up a unit, for a future that is ready.
    #[inline]
    pub(crate) fn spend(&mut self) {
        self.spend_down_to(self.left.saturating_sub(1));
    }

    /// Records the result of a poll. A ready one uses up a unit; a pending one restores our own count.
    #[inline]
    pub(crate) fn record<R>(&mut self, result: Poll<R>) -> Poll<R> {
        match result {
            Poll::Ready(_) => self.spend(),
            Poll::Pending => self.left = TASK_BUDGET,
        }
        result
    }

    #[inline]
    fn spend_down_to(&mut self, left: u32) {
        self.left = left;
        if tokio_budget::EXISTS {
            self.was_stopped = false;
            tokio_budget::spend();
        }
    }

    #[cold]
    #[inline]
    fn renew(&mut self, cx: &Context<'_>) -> Poll<()> {
        self.left = TASK_BUDGET;
        if tokio_budget::is_spent() && std::mem::replace(&mut self.was_stopped, true) {
            return Poll::Ready(());
        }
        yield_if_due(cx)
    }
}

/// One of the two budgets is spent. Has the task yield, unless tokio's is in force and has a unit left.
#[inline]
fn yield_if_due(cx: &Context<'_>) -> Poll<()> {
    if !tokio_budget::is_spent() && tokio_budget::is_in_force() {
        return Poll::Ready(());
    }
    cx.waker().wake_by_ref();
    Poll::Pending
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
    /// Checks the budget before a poll. Pending if the task has to yield. The future calls [`spend`](Self::spend) when
    /// it is ready.
    #[inline]
    pub(crate) fn poll_proceed(&mut self, cx: &Context<'_>) -> Poll<()> {
        if self.is_checked {
            return Poll::Ready(());
        }
        self.is_checked = true;
        let left = LEFT.get();
        if left > 0 && !tokio_budget::is_spent() {
            LEFT.set(left - 1);
            return Poll::Ready(());
        }
        LEFT.set(TASK_BUDGET - 1);
        yield_if_due(cx)
    }

    /// Uses up a unit of tokio's budget, for a future that is ready. That can be polled again, as a new one.
    #[inline]
    pub(crate) fn spend(&mut self) {
        self.is_checked = false;
        tokio_budget::spend();
    }

    /// Records the result of a poll. A ready one [uses up a unit](Self::spend).
    #[inline]
    pub(crate) fn record<R>(&mut self, result: Poll<R>) -> Poll<R> {
        if result.is_ready() {
            self.spend();
        }
        result
    }

    /// Checks the budget after a poll that finds the same result again. Pending if the task has to yield.
    #[inline]
    pub(crate) fn confirm<R>(&mut self, found: Poll<R>, cx: &Context<'_>) -> Poll<R> {
        let proceeds = found.is_pending() || self.poll_proceed(cx).is_ready();
        self.is_checked = true;
        if proceeds { self.record(found) } else { Poll::Pending }
    }
}

/// Gives a [`ThreadBudget`] to a future that has no budget.
pub(crate) async fn cooperative<F: Future>(future: F) -> F::Output {
    let mut budget = ThreadBudget::default();
    poll_fn(|cx| budget.poll_proceed(cx)).await;
    let output = future.await;
    budget.spend();
    output
}
