//! The write side of a slot's list: inserts versions, and removes those that no reader needs any more.

use std::ptr::{self, NonNull};

use super::retired::Garbage;
use super::version::{SeqOrMark, Snapshot, Version};
use super::versions::{Term, VersionList, WriteSide};
use crate::engine::clock::Seq;
use crate::engine::shared::Mark;
use crate::sync::{Arc, Guard, Ordering::Relaxed};

/// The lock of a list. The holder keeps it for a short time, and runs no user code meanwhile.
pub(super) struct VersionListGuard<'a, T> {
    list: &'a VersionList<T>,
    write_side: Guard<'a, WriteSide<T>>,
}

impl<T> VersionList<T> {
    pub(super) fn lock(&self) -> VersionListGuard<'_, T> {
        VersionListGuard { list: self, write_side: self.write_side.lock() }
    }

    /// How many versions the list contains.
    pub(super) fn len(&self) -> usize {
        let _lock = self.lock();
        // Relaxed, twice: links are written under the lock.
        let mut place = self.head.load(Relaxed);
        let mut len = 0;
        // SAFETY: versions are removed and freed only under the lock.
        while let Some(version) = unsafe { place.as_ref() } {
            len += 1;
            place = version.older.load(Relaxed);
        }
        len
    }
}

impl<T> VersionListGuard<'_, T> {
    pub(super) fn term(&mut self) -> &mut Term {
        &mut self.write_side.term
    }

    /// Whether the slot is registered as one that keeps versions for cuts.
    pub(super) fn is_registered(&mut self) -> &mut bool {
        &mut self.write_side.is_registered
    }

    /// Makes the next call of [`prune`](Self::prune) look at all versions. For a caller that has released a read point,
    /// or withdrawn a version that may not be the newest.
    pub(super) fn prune_all_next(&mut self) {
        self.write_side.pruned_at = None;
    }

    /// Inserts a version. If its number comes from a mark, the caller submits the mark after this.
    #[expect(clippy::needless_pass_by_ref_mut, reason = "there is one writer")]
    pub(super) fn insert(
        &mut self,
        mut version: Box<Version<T>>,
        seq_or_mark: SeqOrMark,
    ) -> NonNull<Version<T>> {
        // No mark is dropped here, under the lock: memory that is used again has lost its mark before.
        version.replace_seq_or_mark(seq_or_mark);
        // Relaxed, three times: only the writer writes the head, and no reader can reach the version yet.
        version.owners.store(1, Relaxed);
        version.older.store(self.list.head.load(Relaxed), Relaxed);
        let place = NonNull::from(Box::leak(version));
        // Release: a reader that loads the head sees the version.
        self.list.head.store(place.as_ptr(), ord!("latest.head.publish", Release));
        place
    }

    /// Inserts a version whose mark can be withdrawn. Then [`Withdrawable::take_back`] returns its state.
    pub(super) fn insert_withdrawable(
        &mut self,
        version: Box<Version<T>>,
        mark: Arc<Mark>,
    ) -> Withdrawable<T> {
        let place = self.insert(version, SeqOrMark::Mark(mark));
        // SAFETY: the list owns the version. To remove it takes the lock, which is held here.
        Withdrawable { snapshot: unsafe { Snapshot::new(place) } }
    }

    /// The mark of the newest version, if that waits for its number.
    pub(super) fn pending_mark(&self) -> Option<&Arc<Mark>> {
        // Relaxed: only the writer writes the head.
        let place = self.list.head.load(Relaxed);
        // SAFETY: versions are removed and freed only under the lock.
        unsafe { place.as_ref() }?.pending_mark()
    }

    /// Removes the versions that no reader needs: those that never get a number, and those with a successor whose
    /// number is up to `now`, a time of the clock. `is_kept` tells whether a cut needs a version: whether a read point
    /// lies from the version's number on and below that of its successor.
    ///
    /// While the clock stands still, no version gets a successor that readers see. So of the versions that were there
    /// at the last call, only the newest can have become superfluous, since it was withdrawn. The call then stops at
    /// the first version that stays, however many wait for their numbers.
    ///
    /// Returns the versions that have no owner any more. The caller drops them when it has released the lock.
    #[inline(always)]
    pub(super) fn prune(
        &mut self,
        now: Seq,
        mut is_kept: impl FnMut(Seq, Seq) -> bool,
    ) -> Garbage<T> {
        let has_clock_moved = self.write_side.pruned_at.replace(now) != Some(now);
        let mut successor = None;
        let mut link = &self.list.head;
        // Relaxed: only the writer writes links.
        while let Some(place) = NonNull::new(link.load(Relaxed)) {
            // SAFETY: versions are removed and freed only under the lock.
            let version = unsafe { place.as_ref() };
            let stays = match (version.seq_or_mark().seq(), successor) {
                (Some(seq), Some(next)) => {
                    successor = Some(seq);
                    is_kept(seq, next)
                }
                (Some(seq), None) => {
                    // While the clock may be below this number, readers need the version before.
                    successor = (seq <= now).then_some(seq);
                    true
                }
                (None, _) => !version.is_without_number(),
            };
            if stays {
                // The newest version was inserted after the last call.
                if !has_clock_moved && !ptr::eq(link, &self.list.head) {
                    break;
                }
                link = &version.older;
                continue;
            }
            // Relaxed: as above.
            let older = version.older.load(Relaxed);
            // Release: a reader that loads this link sees the number of the version that has it, and the version that
            // it leads to.
            link.store(older, ord!("latest.cut", Release));
            // SAFETY: the list owned the version, and does not contain it any more. The pointer is the list's own.
            unsafe { self.write_side.retired.push(place) };
        }
        let retired = &mut self.write_side.retired;
        if retired.is_empty() { Garbage::default() } else { retired.reclaim(&self.list.readers) }
    }
}

/// An owner of a version whose mark can be withdrawn. It keeps the memory, and no reader accesses the state meanwhile.
pub(super) struct Withdrawable<T> {
    snapshot: Snapshot<T>,
}

impl<T> Withdrawable<T> {
    /// Returns the state, if the mark was withdrawn.
    pub(super) fn take_back(self) -> Option<T> {
        let version = self.snapshot.version();
        let SeqOrMark::Mark(mark) = version.seq_or_mark() else { return None };
        mark.withdrawal()?;
        version.value.with_mut(|value| {
            // SAFETY: no reader accesses the state of a version that never gets a number. It is not freed while this is
            // an owner, and no other `Withdrawable` of it exists.
            unsafe { &mut *value }.take()
        })
    }
}
