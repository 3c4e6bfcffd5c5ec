//! Waiters for a sequence number that the clock, or a receiver's progress, has yet to reach.
//!
//! ```text
//!   least     the lowest number that a waiter needs         written under the lock, read by a thread that advances
//!   waiters   by key
//!   order     (seq, ticket, key), lowest first; some of these waiters have left
//! ```
//!
//! A thread that advances to a number wakes only the waiters that it reaches: ten thousand tasks that each wait for a
//! number of their own are woken once each. Waiters for number 0 are woken by any advance. Waiters at [`NEVER`] wait
//! for something else: the end of the engine, or of a receiver. No thread has to advance for them. Waking removes a
//! waiter from the list. It checks, and adds itself again if it has found nothing.
//!
//! Waiters are woken after the lock is released, for a task's waker runs foreign code, which may come back here.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use slab::Slab;

use super::parker::Parker;
use crate::sync::atomic::AtomicU64;
use crate::sync::{Arc, Mutex, Ordering::Relaxed};

/// In `least`: there is no waiter.
const NONE: u64 = u64::MAX;

/// A number that is never reached.
const NEVER: u64 = NONE - 1;

/// Above each number that is reached, and below [`NEVER`].
pub(crate) const ALL_REACHED: u64 = NEVER - 1;

/// See the module's documentation.
pub(crate) struct SeqWaiters {
    least: AtomicU64,
    list: Mutex<List>,
}

struct List {
    waiters: Slab<Waiter>,
    order: BinaryHeap<Reverse<(u64, u64, usize)>>,
    /// The next ticket: tells a waiter from a later one with the same key.
    next_ticket: u64,
    /// Memory for the waiters that are being woken.
    woken: Vec<Arc<Parker>>,
}

struct Waiter {
    ticket: u64,
    parker: Arc<Parker>,
}

/// A waiter's place in the list.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WaiterId {
    key: usize,
    ticket: u64,
}

impl Default for SeqWaiters {
    /// With memory for a few waiters, so that the first need not allocate.
    fn default() -> Self {
        let list = List {
            waiters: Slab::with_capacity(8),
            order: BinaryHeap::with_capacity(16),
            next_ticket: 0,
            woken: Vec::with_capacity(8),
        };
        Self { least: AtomicU64::new(NONE), list: Mutex::new(list) }
    }
}

impl SeqWaiters {
    /// Adds a waiter for `seq`; 0 stands for any advance, and the highest number for the end. To be followed by a heavy
    /// barrier and a last check.
    pub(crate) fn add(&self, parker: &Arc<Parker>, seq: u64) -> WaiterId {
        self.insert(parker, if seq == u64::MAX { NEVER } else { seq.min(ALL_REACHED) })
    }

    /// Adds a waiter for something else, which is woken when the engine is closed.
    pub(crate) fn add_for_close(&self, parker: &Arc<Parker>) -> WaiterId {
        self.insert(parker, NEVER)
    }

    fn insert(&self, parker: &Arc<Parker>, seq: u64) -> WaiterId {
        let mut list = self.list.lock();
        let ticket = list.next_ticket;
        list.next_ticket += 1;
        let key = list.waiters.insert(Waiter { ticket, parker: parker.clone() });
        list.order.push(Reverse((seq, ticket, key)));
        self.update_least(&mut list);
        WaiterId { key, ticket }
    }

    /// Removes a waiter, if it is still there.
    pub(crate) fn remove(&self, id: WaiterId) {
        let mut list = self.list.lock();
        let gone = list.remove(id.key, id.ticket);
        self.update_least(&mut list);
        drop(list);
        // Only now, outside the lock: it may be the last owner of a waker.
        drop(gone);
    }

    /// Whether there is a waiter for a number that will be reached. Meaningful after a light barrier.
    #[inline]
    pub(crate) fn has_waiters(&self) -> bool {
        // Relaxed: the barriers of both sides order it.
        self.least.load(Relaxed) < NEVER
    }

    /// Wakes the waiters for numbers up to `now`. True if others are left, for higher numbers that will be reached.
    pub(crate) fn wake(&self, now: u64) -> bool {
        let mut list = self.list.lock();
        let mut woken = std::mem::take(&mut list.woken);
        while let Some(&Reverse((seq, ticket, key))) = list.order.peek() {
            if seq > now {
                break;
            }
            list.order.pop();
            woken.extend(list.remove(key, ticket));
        }
        let has_more = self.update_least(&mut list) < NEVER;
        drop(list);
        woken.drain(..).for_each(|parker| parker.wake());
        self.list.lock().woken = woken;
        has_more
    }

    /// Publishes the lowest number. Under the lock.
    fn update_least(&self, list: &mut List) -> u64 {
        list.prune();
        let least = list.order.peek().map_or(NONE, |Reverse((seq, ..))| *seq);
        // Relaxed: the heavy barrier of a new waiter orders it before its last check.
        self.least.store(least, Relaxed);
        least
    }
}

impl List {
    fn remove(&mut self, key: usize, ticket: u64) -> Option<Arc<Parker>> {
        let is_there = self.waiters.get(key).is_some_and(|waiter| waiter.ticket == ticket);
        is_there.then(|| self.waiters.remove(key).parker)
    }

    /// Drops the places of waiters that have left: those in front, and all when there are many.
    fn prune(&mut self) {
        let Self { waiters, order, .. } = self;
        let is_there = |&Reverse((_, ticket, key)): &Reverse<(u64, u64, usize)>| {
            waiters.get(key).is_some_and(|waiter| waiter.ticket == ticket)
        };
        if order.len() > 2 * waiters.len() + 16 {
            order.retain(is_there);
        }
        while order.peek().is_some_and(|place| !is_there(place)) {
            order.pop();
        }
    }
}
