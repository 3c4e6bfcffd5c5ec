//! The names of `with_tokio.rs`, for a build in which no task has tokio's budget.

pub(super) const EXISTS: bool = false;

#[inline]
pub(super) fn is_spent() -> bool {
    false
}

#[inline]
pub(super) fn spend() {}

#[inline]
pub(super) fn is_in_force() -> bool {
    false
}

pub(crate) fn is_tokio_task() -> bool {
    false
}

pub(crate) fn unconstrained<F: Future>(future: F) -> F {
    future
}
