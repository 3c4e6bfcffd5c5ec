//! A shard's dispatcher, behind the lock that is on the shard's board.
//!
//! The lock shares its cache line with the floor, and with all else that a step needs of the shard. So a
//! receiver that has a shard to itself touches no memory of the dispatcher. It leaves its last number in the lock. Each
//! other holder [opens](DispatcherCell::open) the dispatcher, which takes that number over.

use std::num::NonZeroU64;
use std::ops::{Deref, DerefMut};

use crate::engine::board::{Board, BoardGuard};
use crate::engine::dispatcher::Dispatcher;
use crate::sync::{Arc, UnsafeCell};

/// A dispatcher that only the holder of its board's lock can reach.
pub(super) struct DispatcherCell {
    board: Arc<Board<Dispatcher>>,
    dispatcher: UnsafeCell<Dispatcher>,
}

// SAFETY: only a `DispatcherGuard` reaches the dispatcher, and it owns the only guard of the board's lock. That lock
// passes the dispatcher from holder to holder.
unsafe impl Sync for DispatcherCell where Dispatcher: Send {}

impl DispatcherCell {
    pub(super) fn new(board: Arc<Board<Dispatcher>>, dispatcher: Dispatcher) -> Self {
        Self { board, dispatcher: UnsafeCell::new(dispatcher) }
    }

    /// Lends the dispatcher to the holder of the lock. A step looks into its inbox again afterwards.
    ///
    /// # Panics
    ///
    /// If the lock is that of another board.
    #[inline]
    pub(super) fn open<'a>(&'a self, held: BoardGuard<'a>) -> DispatcherGuard<'a> {
        assert!(held.is_of(&self.board.lock), "the lock of another shard");
        let mut guard = DispatcherGuard { held, dispatcher: &self.dispatcher };
        if let Some(last) = guard.held.take() {
            guard.note_step(last.get());
        }
        guard
    }
}

/// The locked dispatcher. Dropping the guard without a release poisons the lock.
pub(super) struct DispatcherGuard<'a> {
    held: BoardGuard<'a>,
    dispatcher: &'a UnsafeCell<Dispatcher>,
}

impl DispatcherGuard<'_> {
    /// Unlocks the shard. True if another thread has requested a pass meanwhile.
    #[inline]
    #[must_use = "the requester relies on it"]
    pub(super) fn release(self) -> bool {
        self.held.release()
    }

    /// Lets the shard's only receiver, whose inbox is empty, go on from the number `last` without the dispatcher.
    #[inline]
    pub(super) fn leave_to_receiver(&mut self, last: u64) {
        *self.held = NonZeroU64::new(last);
    }

    /// Retires the lock. The caller has to run a pass that was requested.
    pub(super) fn retire(self) {
        self.held.retire();
    }

    /// Makes this guard the last one.
    pub(super) fn poison(&mut self) {
        self.held.poison();
    }
}

impl Deref for DispatcherGuard<'_> {
    type Target = Dispatcher;

    #[inline]
    fn deref(&self) -> &Dispatcher {
        // SAFETY: `open` has checked that `held` is the guard of this dispatcher's lock, which has one at a time. The
        // reference lives no longer than the borrow of `self`.
        self.dispatcher.with(|dispatcher| unsafe { &*dispatcher })
    }
}

impl DerefMut for DispatcherGuard<'_> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Dispatcher {
        // SAFETY: as in `deref`, and the guard is borrowed mutably for as long as the reference lives.
        self.dispatcher.with_mut(|dispatcher| unsafe { &mut *dispatcher })
    }
}
