//! The threads and tasks that wait for a socket.

use std::collections::BTreeMap;
use std::mem;
use std::task::Waker;

use smallvec::SmallVec;

use crate::sp::protocol::ContextId;
use crate::sync::WakeUps;

/// What a caller can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sp) enum Change {
    /// A pipe has become writable.
    Writable,
    /// The shared queue has a message. All probes are woken.
    Delivered,
    /// The shared queue has a message. One receiver is woken, and the next one when that receiver's wait ends.
    Takeable,
    /// The conversation of a context has moved on.
    Context(ContextId),
    /// The statistics may differ.
    Stats,
}

/// The wakers, by change and by the id of their context or probe. A receive withdraws its wakers when it ends. Any
/// other abandoned wait stays until its owner is dropped or waits again.
#[derive(Default)]
pub(in crate::sp) struct Waiters {
    waiting: BTreeMap<(Change, u64), Waker>,
    /// To be woken when the socket's lock is free.
    pub(super) due: WakeUps,
    /// To be dropped when the socket's lock is free.
    pub(super) replaced: SmallVec<[Waker; 2]>,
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

    /// Removes the wakers of a context's receive.
    pub(super) fn withdraw(&mut self, context: ContextId) {
        for change in [Change::Takeable, Change::Context(context)] {
            self.replaced.extend(self.waiting.remove(&(change, context.0)));
        }
    }

    /// Wakes all probes and one receiver, for a message in the shared queue.
    #[inline]
    pub(super) fn announce(&mut self) {
        if self.waiting.is_empty() {
            return;
        }
        let both = (Change::Delivered, 0)..=(Change::Takeable, u64::MAX);
        for ((change, _), waker) in self.waiting.extract_if(both, |_, _| true) {
            self.due.add([waker]);
            if change == Change::Takeable {
                break;
            }
        }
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
