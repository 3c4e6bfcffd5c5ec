//! What a call asks of the queue of a shared lane, and what is left to do when the queue has served calls.

use std::task::Waker;

use smallvec::SmallVec;

use crate::engine::driver::Deferred;

/// What a call in the queue asks for.
pub(super) enum Request<T> {
    Send(T),
    /// So many slots. A closed lane grants them, too: the call then finds the lane closed.
    Reserve(u64),
    /// Nothing any more. To close the gap at once would move the other calls.
    Withdrawn,
}

impl<T> Request<T> {
    #[inline]
    pub(super) fn slots(&self) -> u64 {
        match self {
            Self::Send(_) => 1,
            Self::Reserve(slots) => *slots,
            Self::Withdrawn => 0,
        }
    }

    pub(super) fn into_value(self) -> Option<T> {
        match self {
            Self::Send(value) => Some(value),
            Self::Reserve(_) | Self::Withdrawn => None,
        }
    }
}

/// What remains to be done after the lock was released.
pub(super) struct Effects<T> {
    /// The wakers of the calls that have an outcome now.
    pub(super) finished: SmallVec<[Waker; 4]>,
    /// Values to drop: messages that were never read, and refused values of calls that have given up.
    pub(super) unread: Vec<T>,
    /// The wake-up flags that the publications have found.
    pub(super) wake_flags: u32,
    /// A call waits for a sequence number, which a pass assigns.
    pub(super) run_pass: bool,
    /// What the claims of calls have left to do.
    pub(super) deferred: Deferred,
}

impl<T> Effects<T> {
    pub(super) fn new() -> Self {
        Self {
            finished: SmallVec::new(),
            unread: Vec::new(),
            wake_flags: 0,
            run_pass: false,
            deferred: Deferred::default(),
        }
    }
}
