//! Whether a topic has a subscriber, in a form that a sender can rely on for the time of one send, and how many.

use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, Ordering::Relaxed};

use tokio::sync::watch;

use crate::Group;
use crate::engine::{MemberOptions, Selectable};

/// Whether a member of the topic's group stands for one subscriber: it is no pool, and records no retained messages.
pub(crate) fn is_subscriber(member: MemberOptions) -> bool {
    !member.gets_keys && member.selectable == Selectable::Always
}

/// Counts the subscribers that have joined the topic's group, and have not begun to leave it.
#[derive(Debug, Default)]
pub(crate) struct Presence(watch::Sender<Listeners>);

#[derive(Debug, Default)]
struct Listeners {
    all: usize,
    remote: usize,
}

/// Counts one subscriber. Its drop waits for the sends that rely on it.
#[derive(Debug)]
pub(crate) struct Listener {
    listeners: watch::Sender<Listeners>,
    is_remote: bool,
}

impl Presence {
    /// Counts a subscriber, which may be on another node.
    pub(crate) fn add(&self, is_remote: bool) -> Listener {
        self.0.send_modify(|count| {
            count.all += 1;
            count.remote += usize::from(is_remote);
        });
        Listener { listeners: self.0.clone(), is_remote }
    }

    /// The group refuses all sends. From now on a sender waits for no subscriber, so that it meets the refusal.
    pub(crate) fn close(&self) {
        self.0.send_modify(|count| count.all += 1);
    }

    /// Returns a guard if there is a subscriber. No subscriber begins to leave while the guard lives.
    #[inline]
    pub(crate) fn hold<'a>(&'a self, group: &Group<()>) -> Option<impl Sized + use<'a>> {
        let has_member = || group.count_members(|it| it.selectable == Selectable::Always) > 0;
        // The count learns a moment later that a receiver of this node was dropped.
        Some(self.0.borrow()).filter(|count| count.remote > 0 || (count.all > 0 && has_member()))
    }

    /// Waits until there is a subscriber.
    pub(crate) async fn arrival(&self) {
        drop(self.0.subscribe().wait_for(|count| count.all > 0).await);
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.listeners.send_modify(|count| {
            count.all -= 1;
            count.remote -= usize::from(self.is_remote);
        });
    }
}

/// Counts the subscribers that take new messages: the members of the group, and the active workers of its pools.
#[derive(Clone, Debug, Default)]
pub(crate) struct SubscriberCount {
    count: watch::Sender<usize>,
    workers: Arc<AtomicIsize>,
}

impl SubscriberCount {
    /// [`recount`](Self::recount) has to follow.
    pub(crate) fn add_workers(&self, workers: isize) {
        // Relaxed, here and below: the lock of the count orders them.
        self.workers.fetch_add(workers, Relaxed);
    }

    pub(crate) fn recount(&self, group: &Group<()>) {
        // Counted under the lock, so that the last change wins.
        self.count.send_modify(|count| {
            *count = group
                .count_members(is_subscriber)
                .saturating_add_signed(self.workers.load(Relaxed));
        });
    }

    /// Waits until there are so many subscribers.
    pub(crate) async fn reached(&self, count: usize) {
        drop(self.count.subscribe().wait_for(|&now| now >= count).await);
    }
}
