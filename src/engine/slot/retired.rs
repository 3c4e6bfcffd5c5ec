//! What becomes of versions that were removed from a slot's list: they are retired until no reader can reach them.
//!
//! Two counts tell which readers walk the list. [`versions`](super::versions) has the argument.

use std::any::Any;
use std::ptr::NonNull;

use super::version::{SeqOrMark, Version, release};
use crate::engine::clock::Seq;
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicUsize;
use crate::sync::{drop_catching, resume_panic};

/// The readers that walk the list.
#[derive(Default)]
pub(super) struct Readers {
    /// The index of the count that new readers use. Written under the list's lock.
    active: AtomicUsize,
    counts: [AtomicUsize; 2],
}

/// A reader that walks the list. While it lives, no version that it can reach is freed.
pub(super) struct ReadGuard<'a> {
    count: &'a AtomicUsize,
}

impl Readers {
    #[inline]
    pub(super) fn enter(&self) -> ReadGuard<'_> {
        // Relaxed: either count will do.
        let count = &self.counts[self.active.load(Relaxed)];
        // Relaxed: the fence orders it.
        count.fetch_add(1, Relaxed);
        // Pairs with the fence in `Retired::reclaim`: the writer sees this reader counted, or the reader does not reach
        // what the writer has removed.
        fence!("latest.enter", SeqCst);
        ReadGuard { count }
    }
}

impl Drop for ReadGuard<'_> {
    #[inline]
    fn drop(&mut self) {
        // Release: pairs with the load of the count in `Retired::reclaim`. Every change of the count is a
        // read-modify-write, so a zero there comes after the accesses of all readers that have left.
        self.count.fetch_sub(1, ord!("latest.leave", Release));
    }
}

/// Versions that were removed from the list, which still owns them.
pub(super) struct Retired<T> {
    /// These wait until each count was zero once.
    waiting: Vec<NonNull<Version<T>>>,
    /// Of each count, whether it was zero after the last of `waiting` was removed.
    seen_zero: [bool; 2],
    /// Removed later. These wait for their turn.
    next: Vec<NonNull<Version<T>>>,
}

impl<T> Default for Retired<T> {
    fn default() -> Self {
        Self { waiting: Vec::new(), seen_zero: [false; 2], next: Vec::new() }
    }
}

// SAFETY: it owns versions, which may be dropped here.
unsafe impl<T: Send + Sync> Send for Retired<T> {}

impl<T> Retired<T> {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.next.is_empty()
    }

    /// Adds a version that was just removed from the list.
    ///
    /// # Safety
    ///
    /// The caller gives the list's ownership of the version to this, with a pointer that [`release`] accepts.
    pub(super) unsafe fn push(&mut self, place: NonNull<Version<T>>) {
        self.next.push(place);
    }

    /// Releases the versions that no reader can reach any more. Called under the list's lock.
    #[inline(always)]
    pub(super) fn reclaim(&mut self, readers: &Readers) -> Garbage<T> {
        // Pairs with the fence in `Readers::enter`.
        fence!("latest.leave.fence", SeqCst);
        // Acquire: pairs with the end of a `ReadGuard`.
        let is_zero = |count: &AtomicUsize| count.load(ord!("latest.inside.read", Acquire)) == 0;
        let zero = [is_zero(&readers.counts[0]), is_zero(&readers.counts[1])];
        // The usual case: one state has replaced another, and no reader walks the list.
        if zero == [true; 2]
            && self.waiting.is_empty()
            && let [place] = self.next[..]
        {
            self.next.clear();
            // SAFETY: this has the list's ownership, and no reader that could reach the version is left.
            return Garbage { first: unsafe { release(place) }, others: Vec::new() };
        }
        self.reclaim_in_turns(readers, zero)
    }

    /// `zero` says which counts were zero after the fence.
    #[cold]
    fn reclaim_in_turns(&mut self, readers: &Readers, zero: [bool; 2]) -> Garbage<T> {
        let mut garbage = Garbage::default();
        if !self.waiting.is_empty() {
            self.seen_zero = [self.seen_zero[0] | zero[0], self.seen_zero[1] | zero[1]];
            if self.seen_zero == [true; 2] {
                for place in self.waiting.drain(..) {
                    // SAFETY: this has the list's ownership, and no reader that could reach the version is left.
                    garbage.extend(unsafe { release(place) });
                }
            }
        }
        if self.waiting.is_empty() {
            if zero == [true; 2] {
                while let Some(place) = self.next.pop() {
                    // SAFETY: as above.
                    garbage.extend(unsafe { release(place) });
                }
                return garbage;
            }
            std::mem::swap(&mut self.waiting, &mut self.next);
            self.seen_zero = zero;
        }
        if !self.waiting.is_empty() {
            // New readers use a count that was zero, so that the other one falls to zero.
            let active = usize::from(!self.seen_zero[0] && self.seen_zero[1]);
            // Relaxed: either count will do for a reader.
            readers.active.store(active, Relaxed);
        }
        garbage
    }

    /// Releases all versions, at the end of the list.
    ///
    /// # Safety
    ///
    /// No reader is left.
    pub(super) unsafe fn release_all(&mut self) -> Garbage<T> {
        let mut garbage = Garbage::default();
        for place in self.waiting.drain(..).chain(self.next.drain(..)) {
            // SAFETY: this has the list's ownership, and no reader is left.
            garbage.extend(unsafe { release(place) });
        }
        garbage
    }
}

/// The payload of the first panic of user code that was caught.
pub(super) type PanicPayload = Option<Box<dyn Any + Send>>;

/// Versions without an owner, to be dropped while no lock is held.
///
/// Each of them is dropped, also if a destructor panics. The panic resumes after the last.
pub(super) struct Garbage<T> {
    /// The first version needs no memory of the vector.
    first: Option<Box<Version<T>>>,
    others: Vec<Box<Version<T>>>,
}

impl<T> Default for Garbage<T> {
    fn default() -> Self {
        Self { first: None, others: Vec::new() }
    }
}

impl<T> Garbage<T> {
    pub(super) fn extend(&mut self, version: Option<Box<Version<T>>>) {
        match version {
            Some(version) if self.first.is_none() => self.first = Some(version),
            version => self.others.extend(version),
        }
    }

    pub(super) fn append(&mut self, mut other: Self) {
        for version in other.first.take().into_iter().chain(other.others.drain(..)) {
            self.extend(Some(version));
        }
    }

    /// Drops all states, and keeps the memory of one version as `spare`, unless there is some.
    #[inline(always)]
    pub(super) fn recycle(mut self, spare: &mut Option<Box<Version<T>>>, panic: &mut PanicPayload) {
        if spare.is_none()
            && let Some(mut version) = self.first.take()
        {
            let value = version.take_value();
            // The mark runs user code, too: it can hold the waker of a publication that was forgotten.
            if let SeqOrMark::Mark(mark) = version.replace_seq_or_mark(SeqOrMark::Seq(Seq::ZERO)) {
                drop_catching(mark, panic);
            }
            *spare = Some(version);
            if let Some(value) = value {
                drop_catching(value, panic);
            }
        }
        if self.first.is_some() || !self.others.is_empty() {
            drop_catching(self, panic);
        }
    }

    #[cold]
    fn drop_all(&mut self) {
        let mut panic = None;
        for version in self.first.take().into_iter().chain(self.others.drain(..)) {
            drop_catching(version, &mut panic);
        }
        resume_panic(panic);
    }
}

impl<T> Drop for Garbage<T> {
    #[inline(always)]
    fn drop(&mut self) {
        if self.first.is_some() || !self.others.is_empty() {
            self.drop_all();
        }
    }
}
