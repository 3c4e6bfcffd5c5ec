//! The cooperative budget that tokio keeps for the current task.

use std::task::{Context, Poll, Waker};

use tokio::task::coop::{self, RestoreOnPending};

pub(super) const EXISTS: bool = true;

/// Whether the caller is a task of tokio that has to yield.
#[inline]
pub(super) fn is_spent() -> bool {
    !coop::has_budget_remaining()
}

/// Uses up a unit, if there is one.
#[inline]
pub(super) fn spend() {
    if let Some(unit) = borrow_unit() {
        keep(unit);
    }
}

/// Whether the caller is a task of tokio. Its runtime owns it, so no waker keeps its future alive.
pub(crate) fn is_tokio_task() -> bool {
    tokio::task::try_id().is_some()
}

/// Whether tokio decides when the caller yields: in each of its tasks, also one without a limit, and in its `block_on`.
///
/// tokio has no call that tells the latter. So this tries to use the budget up, which tokio counts in a byte, and
/// restores it.
#[cold]
pub(super) fn is_in_force() -> bool {
    if is_tokio_task() {
        return true;
    }
    let _restore = borrow_unit();
    (0..u8::MAX).any(|_| borrow_unit().map(keep).is_none())
}

/// Takes a unit. Dropping the result restores the budget to what it was before.
#[inline]
fn borrow_unit() -> Option<RestoreOnPending> {
    // Without a unit, tokio would put the waker on a list.
    if is_spent() {
        return None;
    }
    match coop::poll_proceed(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(unit) => Some(unit),
        Poll::Pending => None,
    }
}

#[inline]
fn keep(unit: RestoreOnPending) {
    unit.made_progress();
    // Its destructor has nothing left to do, and is not inlined.
    std::mem::forget(unit);
}

/// Has a future ignore tokio's budget. For polls that are not the task's own: those of a blocking call or a waker.
pub(crate) fn unconstrained<F: Future>(future: F) -> coop::Unconstrained<F> {
    coop::unconstrained(future)
}
