//! The lock of a shared lane's queue. A thread that is suspended while it holds the lock does not stop the receiver.
//!
//! ```text
//!   waker                                   holder
//!     finds the lock held                     releases the lock
//!     sets `is_flush_left`                    fence
//!     fence                                   is the flag set? → flushes
//!     tries the lock once more → flushes
//! ```
//!
//! Either the holder sees the flag, or the waker finds the lock free, or held by a later holder.
//!
//! A holder that leaves no call waiting skips its part, since a flush would find nothing to do. So a send to a lane
//! with free slots takes one locked instruction.

use std::ops::{Deref, DerefMut};

use super::SharedQueue;
use crate::engine::send::shared::state::QueueState;
use crate::sync::{Arc, Ordering::Relaxed, SpinGuard};

/// The locked state of a queue.
pub(in crate::engine::send::shared) struct Locked<'a, T: Send + 'static> {
    state: SpinGuard<'a, QueueState<T>>,
    /// Dropped after the lock is released.
    flush: FlushIfLeft<'a, T>,
}

/// None if no flush can be necessary.
struct FlushIfLeft<'a, T: Send + 'static>(Option<&'a Arc<SharedQueue<T>>>);

impl<T: Send + 'static> SharedQueue<T> {
    #[inline(always)]
    pub(in crate::engine::send::shared) fn lock(self: &Arc<Self>) -> Locked<'_, T> {
        Locked { state: self.state.lock(), flush: FlushIfLeft(Some(self)) }
    }

    /// Takes the lock for a flush. None if the holder of the lock flushes instead.
    pub(super) fn lock_or_leave_flush(self: &Arc<Self>) -> Option<Locked<'_, T>> {
        let leave = || {
            // Relaxed: the fence orders it. The flush passes through the flusher's lock, which the caller has held.
            self.is_flush_left.swap(true, Relaxed);
            // Pairs with the fence of the holder.
            fence_after_write!("queue.leave.fence");
            self.state.try_lock()
        };
        let state = self.state.try_lock().or_else(leave)?;
        Some(Locked { state, flush: FlushIfLeft(Some(self)) })
    }

    /// Flushes if a waker has left that to the caller, which has just released the lock.
    #[inline(never)]
    fn take_over_flush(self: &Arc<Self>) {
        // Pairs with the fence of the waker.
        fence!("queue.unlock.fence", SeqCst);
        // Relaxed, both: the fences order them.
        if self.is_flush_left.load(Relaxed) && self.is_flush_left.swap(false, Relaxed) {
            self.flush(None);
        }
    }
}

impl<T: Send + 'static> Drop for Locked<'_, T> {
    #[inline(always)]
    fn drop(&mut self) {
        self.flush.0.take_if(|_| !self.state.has_waiters());
    }
}

impl<T: Send + 'static> Drop for FlushIfLeft<'_, T> {
    #[inline(always)]
    fn drop(&mut self) {
        if let Some(queue) = self.0 {
            queue.take_over_flush();
        }
    }
}

impl<T: Send + 'static> Deref for Locked<'_, T> {
    type Target = QueueState<T>;

    #[inline(always)]
    fn deref(&self) -> &QueueState<T> {
        &self.state
    }
}

impl<T: Send + 'static> DerefMut for Locked<'_, T> {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut QueueState<T> {
        &mut self.state
    }
}
