//! What becomes of versions that were removed from a slot's list: they are retired until no reader can reach them.
//!
//! Two counts tell which readers walk the list. [`versions`](super::versions) has the argument.

use std::any::Any;
use std::ptr::NonNull;

use super::version::{SeqOrMark, Version, release};
use crate::engine::clock::SeqCell;
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicU32;
use crate::sync::{drop_catching, resume_panic};

/// The readers that walk the list.
#[derive(Default)]
pub(super) struct Readers {
    /// The index of the count that new readers use. Written under the list's lock.
    active: AtomicU32,
    counts: [AtomicU32; 2],
}

/// A reader that walks the list. While it lives, no version that it can reach is freed.
pub(super) struct ReadGuard<'a> {
    count: &'a AtomicU32,
}

impl Readers {
    #[inline]
    pub(super) fn enter(&self) -> ReadGuard<'_> {
        // Relaxed: either count will do.
        let count = &self.counts[self.active.load(Relaxed) as usize];
        // Relaxed: the fence orders it.
        count.fetch_add(1, Relaxed);
        // Pairs with the fence in `are_zero`: the writer sees this reader counted, or the reader does not reach
        // what the writer has removed.
        fence!("latest.enter", SeqCst);
        ReadGuard { count }
    }

    /// Of each count, whether it is zero. The writer asks after it has removed versions.
    #[inline]
    pub(super) fn are_zero(&self) -> [bool; 2] {
        // Pairs with the fence in `enter`.
        fence!("latest.leave.fence", SeqCst);
        // Acquire: pairs with the end of a `ReadGuard`.
        self.counts.each_ref().map(|count| count.load(ord!("latest.inside.read", Acquire)) == 0)
    }
}

impl Drop for ReadGuard<'_> {
    #[inline]
    fn drop(&mut self) {
        // Release: pairs with the load of the count in `are_zero`. Every change of the count is a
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
    pub(super) fn reclaim(&mut self, readers: &Readers, garbage: &mut Garbage<T>) {
        if self.is_empty() {
            return;
        }
        let zero = readers.are_zero();
        self.seen_zero = [self.seen_zero[0] | zero[0], self.seen_zero[1] | zero[1]];
        while self.waiting.is_empty() || self.seen_zero == [true; 2] {
            for place in self.waiting.drain(..) {
                // SAFETY: this has the list's ownership, and no reader that could reach the version is left.
                garbage.extend(unsafe { release(place) });
            }
            if self.next.is_empty() {
                return;
            }
            self.waiting.append(&mut self.next);
            self.seen_zero = zero;
        }
        // New readers use a count that was zero, so that the other one falls to zero. Relaxed: either count will do.
        readers.active.store(u32::from(self.seen_zero[1]), Relaxed);
    }

    /// Takes all versions, with the list's ownership of them.
    pub(super) fn into_places(self) -> impl Iterator<Item = NonNull<Version<T>>> {
        self.waiting.into_iter().chain(self.next)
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
    /// What a recycled version contained. A mark runs user code, too: it can hold the waker of a publication.
    contents: Option<(SeqOrMark, Option<T>)>,
}

impl<T> Default for Garbage<T> {
    fn default() -> Self {
        Self { first: None, others: Vec::new(), contents: None }
    }
}

impl<T> Garbage<T> {
    pub(super) fn extend(&mut self, version: Option<Box<Version<T>>>) {
        match version {
            Some(version) if self.first.is_none() => self.first = Some(version),
            version => self.others.extend(version),
        }
    }

    /// Keeps the memory of one version as `spare`, unless there is some. Runs no user code.
    pub(super) fn recycle(&mut self, spare: &mut Option<Box<Version<T>>>) {
        if let Some(mut version) = self.first.take_if(|_| spare.is_none()) {
            let mark = version.replace_seq_or_mark(SeqOrMark::Seq(SeqCell::default()));
            self.contents = Some((mark, spare.insert(version).take_value()));
        }
    }
}

impl<T> Drop for Garbage<T> {
    fn drop(&mut self) {
        let mut panic = None;
        if let Some((mark, value)) = self.contents.take() {
            drop_catching(mark, &mut panic);
            drop_catching(value, &mut panic);
        }
        for version in self.first.take().into_iter().chain(self.others.drain(..)) {
            drop_catching(version, &mut panic);
        }
        resume_panic(panic);
    }
}
