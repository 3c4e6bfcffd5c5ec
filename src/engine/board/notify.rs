//! Waiters for the next state of one slot. To add or remove one takes the same time, however many others wait.
//!
//! A publisher finds them in one of two ways:
//! - *By a barrier*, if the state has its sequence number when it is put in. The publisher passes a fence and reads
//!   `any`; the waiter sets `any` and passes a fence before its last check.
//! - *By the lock*, if the number is assigned later. The dispatcher takes the lock to wake the waiters; the waiter
//!   takes it to add itself before its last check. One of them comes second, and sees what the other has done.
//!
//! A *round* lasts from the first waiter until all are woken, or have left. It has one entry among the waiters of the
//! clock, by which all of them hear of the engine's end.

use std::task::{Wake, Waker};

use slab::Slab;

use super::Global;
use crate::engine::wait::WaiterId;
use crate::sync::atomic::AtomicBool;
use crate::sync::{Arc, Count, Guard, Mutex, Ordering::Relaxed, wake_task};

/// The list of a slot's waiters.
#[derive(Default)]
pub(crate) struct Notify {
    /// Whether there are any waiters. Written under the lock.
    any: AtomicBool,
    /// How many rounds have ended. Written under the lock.
    ended: Count,
    round: Mutex<Option<Box<Round>>>,
}

#[derive(Default)]
struct Round {
    wakers: Slab<Waker>,
    at_clock: Option<(Arc<Global>, WaiterId)>,
}

/// A waiter's place in the list. Dropping it removes the waiter.
pub(crate) struct Listening<'a> {
    list: &'a Notify,
    round: u64,
    key: usize,
}

impl Notify {
    /// Adds a waiter that is about to park. To be followed by a fence and a last check, also for the engine's end.
    pub(crate) fn add(self: &Arc<Self>, waker: Waker, global: &Arc<Global>) -> Listening<'_> {
        let mut locked = self.round.lock();
        let round = locked.get_or_insert_with(|| {
            // Relaxed: the fence of the waiter orders it before the last check. A later waiter has it from the lock.
            self.any.store(true, Relaxed);
            Box::default()
        });
        let place =
            Listening { list: self, round: self.ended.get(), key: round.wakers.insert(waker) };
        let hears_of_end = round.at_clock.is_some();
        drop(locked);

        // Outside the lock, since the list of the clock can run wakers. So several waiters can add an entry at once.
        if !hears_of_end {
            let id = global.clock_waiters.add_waker_for_close(Waker::from(self.clone()));
            let mut locked = self.round.lock();
            if let Some(round) =
                locked.as_mut().filter(|it| place.is_listed() && it.at_clock.is_none())
            {
                round.at_clock = Some((global.clone(), id));
            } else {
                drop(locked);
                global.clock_waiters.remove(id);
            }
        }
        place
    }

    /// Whether there are any waiters. Meaningful after a fence.
    #[inline]
    pub(crate) fn has_waiters(&self) -> bool {
        // Relaxed: the barriers of both sides order it.
        self.any.load(Relaxed)
    }

    /// Wakes all waiters.
    pub(crate) fn wake_all(&self) {
        self.end_round(self.round.lock());
    }

    fn end_round(&self, mut locked: Guard<'_, Option<Box<Round>>>) {
        let Some(mut round) = locked.take() else { return };
        // Relaxed: a publisher that misses it takes the lock for nothing.
        self.any.store(false, Relaxed);
        self.ended.increment_alone();
        drop(locked);

        if let Some((global, id)) = &round.at_clock {
            global.clock_waiters.remove(*id);
        }
        round.wakers.drain().for_each(wake_task);
    }
}

impl Wake for Notify {
    fn wake(self: Arc<Self>) {
        self.wake_all();
    }
}

impl Listening<'_> {
    /// False is final. True is certain only under the lock.
    #[inline]
    fn is_listed(&self) -> bool {
        self.list.ended.get() == self.round
    }

    /// Whether the list still has this waiter, with a waker of the same task.
    #[inline]
    pub(crate) fn will_wake(&self, waker: &Waker) -> bool {
        let has_it = |round: &Round| self.is_listed() && round.wakers[self.key].will_wake(waker);
        self.list.round.lock().as_deref().is_some_and(has_it)
    }

    /// Returns the waker, which the caller drops outside the lock.
    fn remove(&self) -> Option<Waker> {
        let mut locked = self.list.round.lock();
        let round = locked.as_mut().filter(|_| self.is_listed())?;
        let waker = round.wakers.remove(self.key);
        if round.wakers.is_empty() {
            self.list.end_round(locked);
        }
        Some(waker)
    }
}

impl Drop for Listening<'_> {
    #[inline]
    fn drop(&mut self) {
        if self.is_listed() {
            drop(self.remove());
        }
    }
}
