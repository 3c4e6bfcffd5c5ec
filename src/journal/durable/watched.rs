//! A value under a lock, for whose changes tasks and threads can wait.

use std::future::poll_fn;
use std::task::{Poll, Waker};

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use slab::Slab;

use crate::journal::shared::wake_all;

pub(super) struct Watched<T>(Mutex<Inner<T>>);

struct Inner<T> {
    value: T,
    wakers: Slab<Waker>,
    /// How often all wakers were taken. A key of an earlier round is void.
    round: u64,
}

impl<T> Watched<T> {
    pub(super) fn new(value: T) -> Self {
        Self(Mutex::new(Inner { value, wakers: Slab::new(), round: 0 }))
    }

    /// Returns the value, for a look or for a change that no waiter needs.
    pub(super) fn lock(&self) -> MappedMutexGuard<'_, T> {
        MutexGuard::map(self.0.lock(), |inner| &mut inner.value)
    }

    /// Changes the value, and wakes all waiters.
    pub(super) fn change<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let mut inner = self.0.lock();
        let result = change(&mut inner.value);
        inner.round += 1;
        let wakers = std::mem::take(&mut inner.wakers);
        drop(inner);
        wake_all(wakers.into_iter().map(|(_, waker)| waker));
        result
    }

    /// Waits until `find` returns something.
    pub(super) async fn until<R>(&self, mut find: impl FnMut(&mut T) -> Option<R>) -> R {
        let mut waiter = Waiter { watched: self, place: None };
        poll_fn(|cx| {
            // Wakers are cloned and dropped outside of the lock, since that runs the executor's code.
            waiter.leave();
            let waker = cx.waker().clone();
            let mut inner = self.0.lock();
            if let Some(found) = find(&mut inner.value) {
                return Poll::Ready(found);
            }
            waiter.place = Some((inner.round, inner.wakers.insert(waker)));
            Poll::Pending
        })
        .await
    }
}

struct Waiter<'a, T> {
    watched: &'a Watched<T>,
    /// The round and the key of its waker.
    place: Option<(u64, usize)>,
}

impl<T> Waiter<'_, T> {
    fn leave(&mut self) {
        let Some((round, key)) = self.place.take() else { return };
        let mut inner = self.watched.0.lock();
        let waker = (inner.round == round).then(|| inner.wakers.remove(key));
        drop(inner);
        drop(waker);
    }
}

impl<T> Drop for Waiter<'_, T> {
    fn drop(&mut self) {
        self.leave();
    }
}
