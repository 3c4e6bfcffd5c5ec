//! The threads and tasks that wait for a socket.

use std::collections::BTreeMap;
use std::mem;
use std::task::Waker;

use crate::sp::protocol::ContextId;
use crate::sync::WakeUps;

/// What a caller can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sp) enum Change {
    /// A pipe has become writable.
    Writable,
    /// The shared queue has a message.
    Delivered,
    /// The conversation of a context has moved on.
    Context(ContextId),
    /// The statistics may differ.
    Stats,
}

/// The wakers, by change and by the id of their context or probe. An abandoned wait stays until that owner is dropped
/// or waits again.
#[derive(Default)]
pub(in crate::sp) struct Waiters {
    waiting: BTreeMap<(Change, u64), Waker>,
    /// To be woken when the socket's lock is free.
    pub(super) due: WakeUps,
    /// To be dropped when the socket's lock is free.
    pub(super) replaced: Vec<Waker>,
}

impl Waiters {
    pub(in crate::sp) fn add(&mut self, owner: u64, changes: &[Change], waker: &Waker) {
        for &change in changes {
            self.replaced.extend(self.waiting.insert((change, owner), waker.clone()));
        }
    }

    pub(in crate::sp) fn remove(&mut self, owner: u64, context: ContextId) {
        let all = [Change::Writable, Change::Delivered, Change::Context(context), Change::Stats];
        // Dropping a waker can drop its task with a handle of this socket, so that must not happen under the lock.
        self.due.add(all.into_iter().filter_map(|change| self.waiting.remove(&(change, owner))));
    }

    #[inline]
    pub(super) fn wake(&mut self, change: Change) {
        if !self.waiting.is_empty() {
            let found = self.waiting.extract_if((change, 0)..=(change, u64::MAX), |_, _| true);
            self.due.add(found.map(|(_, waker)| waker));
        }
    }

    pub(super) fn wake_all(&mut self) {
        self.due.add(mem::take(&mut self.waiting).into_values());
    }
}
