//! Whether a topic has a subscriber, in a form that a sender can rely on for the time of one send, and how many.

use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, Ordering::Relaxed};

use tokio::sync::watch;

use crate::Group;

/// Counts the subscribers that have joined the topic's group, and have not begun to leave it.
#[derive(Debug, Default)]
pub(super) struct Audience(watch::Sender<usize>);

/// Counts one subscriber. Its drop waits for the sends that rely on it.
#[derive(Debug)]
pub(super) struct Listener(watch::Sender<usize>);

impl Audience {
    pub(super) fn add(&self) -> Listener {
        self.0.send_modify(|count| *count += 1);
        Listener(self.0.clone())
    }

    /// The group refuses all sends. From now on a sender waits for no subscriber, so that it meets the refusal.
    pub(super) fn close(&self) {
        self.0.send_modify(|count| *count += 1);
    }

    /// Returns a guard if there is a subscriber. No subscriber begins to leave while the guard lives.
    pub(super) fn hold(&self) -> Option<impl Sized + '_> {
        Some(self.0.borrow()).filter(|count| **count > 0)
    }

    /// Waits until there is a subscriber.
    pub(super) async fn arrival(&self) {
        drop(self.0.subscribe().wait_for(|count| *count > 0).await);
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

/// Counts the subscribers that take new messages: the members of the group, and the active workers of its pools.
#[derive(Clone, Debug, Default)]
pub(super) struct Census {
    count: watch::Sender<usize>,
    workers: Arc<AtomicIsize>,
}

impl Census {
    /// [`recount`](Self::recount) has to follow.
    pub(super) fn add_workers(&self, workers: isize) {
        // Relaxed, here and below: the lock of the count orders them.
        self.workers.fetch_add(workers, Relaxed);
    }

    pub(super) fn recount<T: Send + 'static>(&self, group: &Group<T>) {
        // Counted under the lock, so that the last change wins.
        self.count.send_modify(|count| {
            *count = group.count_subscribers().saturating_add_signed(self.workers.load(Relaxed));
        });
    }

    /// Waits until there are so many subscribers.
    pub(super) async fn reached(&self, count: usize) {
        drop(self.count.subscribe().wait_for(|&now| now >= count).await);
    }
}
