//! Waiters for a sequence number that the clock, or a receiver's progress, has yet to reach.
//!
//! ```text
//!   least     the lowest number that a waiter needs         written under the lock, read by a thread that advances
//!   waiters   by key
//!   order     (seq, ticket, key), lowest first; some of these waiters have left; none at NEVER
//! ```
//!
//! A thread that advances to a number wakes only the waiters that it reaches: ten thousand tasks that each wait for a
//! number of their own are woken once each. Waiters for number 0 are woken by any advance. Waiters at [`NEVER`] wait
//! for something else: the end of the engine, or of a receiver. No thread has to advance for them. Waking removes a
//! waiter from the list. It checks, and adds itself again if it has found nothing.
//!
//! **No thread waits for the lock**, since the list of the clock concerns all channels. A thread that finds it held:
//!
//! | wants to | does |
//! |---|---|
//! | wake waiters | leaves its number in `reached`, and a request with the holder |
//! | remove a waiter | leaves the id in `left_first` or `left`, and a request with the holder |
//! | add a waiter | wakes that waiter, which looks again and does not park |
//!
//! Waiters are woken after the lock is released, for a task's waker runs foreign code, which may come back here.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::task::Waker;

use slab::Slab;
use smallvec::SmallVec;

use super::combining_lock::{CombiningGuard, CombiningLock};
use super::parker::{Alarm, Parker};
use super::stack::{Node, Stack};
use crate::sync::atomic::AtomicU64;
use crate::sync::{self, Arc, FIRST_WAITERS, LIST_POLLS, Ordering::Relaxed};

/// In `least`: there is no waiter.
const NONE: u64 = u64::MAX;

/// A number that is never reached.
const NEVER: u64 = NONE - 1;

/// Above each number that is reached, and below [`NEVER`].
pub(crate) const ALL_REACHED: u64 = NEVER - 1;

/// `order` keeps up to this many places of waiters that have left, and one for each waiter that is there.
const STALE_PLACES: usize = 16;

/// The threads and tasks that wait for one counter, each until it has reached a number.
pub(crate) struct SeqWaiters {
    least: AtomicU64,
    /// One more than the highest number for which the holder of the lock has to wake waiters; 0 if there is none.
    reached: AtomicU64,
    /// For each of the first keys: one more than the ticket of a waiter that the holder of the lock has to remove; 0 if
    /// there is none. Of two waiters with one key, the older one is no longer in the list.
    left_first: [AtomicU64; FIRST_WAITERS],
    /// The waiters with other keys that the holder of the lock has to remove.
    left: Stack<WaiterId>,
    list: CombiningLock<List>,
}

struct List {
    waiters: Slab<Waiter>,
    order: BinaryHeap<Reverse<(u64, u64, usize)>>,
    /// The next ticket: tells a waiter from a later one with the same key.
    next_ticket: u64,
}

type Alarms = SmallVec<[Alarm; FIRST_WAITERS]>;

struct Waiter {
    ticket: u64,
    alarm: Alarm,
}

/// A waiter's place in the list.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WaiterId {
    key: usize,
    ticket: u64,
}

impl WaiterId {
    /// Of a waiter that was woken in place of being added.
    const ABSENT: Self = Self { key: usize::MAX, ticket: 0 };
}

impl Default for SeqWaiters {
    /// With memory for a few waiters, so that the first need not allocate.
    fn default() -> Self {
        let list = List {
            waiters: Slab::with_capacity(FIRST_WAITERS),
            order: BinaryHeap::with_capacity(2 * FIRST_WAITERS + STALE_PLACES + 1),
            next_ticket: 0,
        };
        Self {
            least: AtomicU64::new(NONE),
            reached: AtomicU64::new(0),
            left_first: std::array::from_fn(|_| AtomicU64::new(0)),
            left: Stack::default(),
            list: CombiningLock::new(list),
        }
    }
}

impl SeqWaiters {
    /// Adds a waiter for `seq`; 0 stands for any advance, and the highest number for the end. To be followed by a
    /// barrier and a last check.
    pub(crate) fn add(&self, parker: &Arc<Parker>, seq: u64) -> WaiterId {
        self.insert(Alarm::plain(parker), place_of(seq))
    }

    /// [Adds](Self::add) a receiver that also waits for its messages. A thread that is suspended while it wakes the
    /// receiver does not keep the senders from waking it.
    pub(crate) fn add_receiver(&self, parker: &Arc<Parker>, seq: u64) -> WaiterId {
        self.insert(Alarm::with_copy(parker), place_of(seq))
    }

    /// Adds a waker without a parker, which is woken when the engine is closed.
    #[inline]
    pub(crate) fn add_waker_for_close(&self, waker: Waker) -> WaiterId {
        self.insert(Alarm::for_waker(waker), NEVER)
    }

    fn insert(&self, alarm: Alarm, seq: u64) -> WaiterId {
        let try_lock = |attempt| {
            self.list.try_lock().or_else(|| {
                sync::back_off(attempt);
                None
            })
        };
        let Some(mut list) = (0..LIST_POLLS).find_map(try_lock) else {
            alarm.ring();
            return WaiterId::ABSENT;
        };
        let ticket = list.next_ticket;
        list.next_ticket += 1;
        let key = list.waiters.insert(Waiter { ticket, alarm });
        if seq == NEVER {
            self.release_unchanged(list);
        } else {
            list.order.push(Reverse((seq, ticket, key)));
            self.serve_and_release(list, None);
        }
        WaiterId { key, ticket }
    }

    /// Removes a waiter, if it is still there. It may be woken once more.
    pub(crate) fn remove(&self, id: WaiterId) {
        if id.key == WaiterId::ABSENT.key {
            return;
        }
        let Some(mut list) = self.list.try_lock() else {
            match self.left_first.get(id.key) {
                // Relaxed: the request publishes it. A holder that sees it earlier learns nothing but the ticket.
                Some(ticket) => _ = ticket.fetch_max(id.ticket + 1, Relaxed),
                None => self.left.push(Node::new(id)),
            }
            self.serve_or_request();
            return;
        };
        let gone = list.remove(id.key, id.ticket);
        if list.order.is_empty() {
            self.release_unchanged(list);
        } else {
            self.serve_and_release(list, None);
        }
        // Only now, outside the lock: it may be the last owner of a waker.
        drop(gone);
    }

    /// Whether there is a waiter for a number that will be reached. Meaningful after a fence.
    #[inline]
    pub(crate) fn has_waiters(&self) -> bool {
        self.least().is_some()
    }

    /// Returns the lowest number that a waiter needs, and that will be reached. Meaningful after a fence.
    #[inline]
    pub(crate) fn least(&self) -> Option<u64> {
        // Relaxed: the barriers of both sides order it.
        Some(self.least.load(Relaxed)).filter(|&least| least < NEVER)
    }

    /// Wakes so many of the waiters for the lowest numbers, unless another thread holds the list.
    pub(crate) fn wake_first(&self, count: usize) {
        let Some(mut list) = self.list.try_lock() else { return };
        let mut first = Alarms::new();
        while first.len() < count
            && let Some(Reverse((_, ticket, key))) = list.order.pop()
        {
            first.extend(list.remove(key, ticket));
        }
        self.serve_and_release(list, None);
        first.into_iter().for_each(Alarm::ring);
    }

    /// Wakes the waiters for numbers up to `now`.
    pub(crate) fn wake(&self, now: u64) {
        if let Some(list) = self.list.try_lock() {
            return self.serve_and_release(list, Some(now));
        }
        // Release: pairs with `take_reached`. A holder can take the number before the request is there.
        self.reached.fetch_max(now.saturating_add(1), ord!("waiters.reached.publish", Release));
        self.serve_or_request();
    }

    /// Releases a list whose order has not changed.
    #[inline]
    fn release_unchanged(&self, list: CombiningGuard<'_, List>) {
        if list.release() {
            self.serve_or_request();
        }
    }

    fn serve_or_request(&self) {
        if let Some(list) = self.list.lock_or_request() {
            self.serve_and_release(list, None);
        }
    }

    /// Does what other threads have left to the holder, and wakes the waiters up to `now`.
    fn serve_and_release<'a>(&'a self, mut list: CombiningGuard<'a, List>, mut now: Option<u64>) {
        loop {
            let gone = self.remove_those_that_left(&mut list);
            let woken = list.take_up_to(now.take().max(self.take_reached()));
            self.update_least(&mut list);
            let is_requested = list.release();

            drop(gone);
            woken.into_iter().for_each(Alarm::ring);
            match is_requested.then(|| self.list.lock_or_request()).flatten() {
                Some(again) => list = again,
                None => return,
            }
        }
    }

    fn remove_those_that_left(&self, list: &mut List) -> Alarms {
        let mut gone = Alarms::new();
        for (key, ticket) in self.left_first.iter().enumerate() {
            // Relaxed: the lock orders it after the requests.
            if ticket.load(Relaxed) != 0 {
                gone.extend(list.remove(key, ticket.swap(0, Relaxed) - 1));
            }
        }
        for id in self.left.take() {
            gone.extend(list.remove(id.key, id.ticket));
        }
        gone
    }

    fn take_reached(&self) -> Option<u64> {
        // Relaxed: the lock orders it after the requests. Acquire: pairs with `wake`, for the waiters that are woken.
        let take = || self.reached.swap(0, ord!("waiters.reached.take", Acquire)) - 1;
        (self.reached.load(Relaxed) != 0).then(take)
    }

    /// Publishes the lowest number. Under the lock.
    fn update_least(&self, list: &mut List) {
        list.prune();
        let least = list.order.peek().map_or(NONE, |Reverse((seq, ..))| *seq);
        // Relaxed: the barrier of a new waiter orders it before its last check.
        self.least.store(least, Relaxed);
    }
}

/// Returns the number under which a waiter for `seq` is listed.
fn place_of(seq: u64) -> u64 {
    if seq == u64::MAX { NEVER } else { seq.min(ALL_REACHED) }
}

impl List {
    fn remove(&mut self, key: usize, ticket: u64) -> Option<Alarm> {
        let is_there = self.waiters.get(key).is_some_and(|waiter| waiter.ticket == ticket);
        is_there.then(|| self.waiters.remove(key).alarm)
    }

    /// Takes the waiters for numbers up to `now`.
    fn take_up_to(&mut self, now: Option<u64>) -> Alarms {
        let mut taken = Alarms::new();
        while let Some(&Reverse((seq, ticket, key))) = self.order.peek()
            && Some(seq) <= now
        {
            self.order.pop();
            taken.extend(self.remove(key, ticket));
        }
        if now >= Some(NEVER) {
            taken.extend(self.waiters.drain().map(|waiter| waiter.alarm));
        }
        taken
    }

    /// Drops the places of waiters that have left: those in front, and all when there are many.
    fn prune(&mut self) {
        let Self { waiters, order, .. } = self;
        let is_there = |&Reverse((_, ticket, key)): &Reverse<(u64, u64, usize)>| {
            waiters.get(key).is_some_and(|waiter| waiter.ticket == ticket)
        };
        if order.len() > 2 * waiters.len() + STALE_PLACES {
            order.retain(is_there);
        }
        while order.peek().is_some_and(|place| !is_there(place)) {
            order.pop();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::{FIRST_WAITERS, SeqWaiters};

    /// Removes the waiter with this key while the lock is held. Returns how many nodes that took.
    fn nodes_for_leaving(key: usize) -> usize {
        let waiters = SeqWaiters::default();
        let add = |_| waiters.add_waker_for_close(Waker::noop().clone());
        let ids: Vec<_> = (0..=FIRST_WAITERS).map(add).collect();

        let list = waiters.list.try_lock().unwrap();
        waiters.remove(ids[key]);
        let nodes: Vec<_> = waiters.left.take().collect();
        nodes.iter().for_each(|&id| waiters.remove(id));
        waiters.release_unchanged(list);

        let list = waiters.list.try_lock().unwrap();
        assert_eq!(list.waiters.len(), FIRST_WAITERS);
        assert!(!list.waiters.contains(key));
        assert!(!list.release());
        nodes.len()
    }

    #[test]
    fn the_first_waiters_leave_a_locked_list_without_a_node() {
        assert_eq!(nodes_for_leaving(0), 0);
        assert_eq!(nodes_for_leaving(FIRST_WAITERS - 1), 0);
        assert_eq!(nodes_for_leaving(FIRST_WAITERS), 1);
    }

    #[test]
    fn a_waiter_that_leaves_twice_does_not_remove_the_next_one_with_its_key() {
        let waiters = SeqWaiters::default();
        let old = waiters.add_waker_for_close(Waker::noop().clone());
        waiters.remove(old);
        let new = waiters.add_waker_for_close(Waker::noop().clone());
        assert_eq!(old.key, new.key);

        let list = waiters.list.try_lock().unwrap();
        waiters.remove(old);
        waiters.release_unchanged(list);

        let list = waiters.list.try_lock().unwrap();
        assert!(list.waiters.contains(new.key));
        assert!(!list.release());
    }
}
