//! A lock without a queue of waiters: a thread that finds it held asks the holder to do the work once more.
//!
//! ```text
//!   FREE ──try_lock, lock_or_request──▶ HELD ──lock_or_request──▶ AGAIN
//!    ▲                                   │                          │
//!    └────────────── release ────────────┴───────── release ────────┘ returns true: the work has to be done again
//! ```
//!
//! [`try_lock`](CombiningLock::try_lock) locks the value if it is free.
//! [`lock_or_request`](CombiningLock::lock_or_request) makes sure that the work is done *after this moment*. It locks
//! the value, or leaves a request, which the holder finds when it releases the lock.
//!
//! **No request is lost.** A request always writes the word. So in the word's modification order, it is either before
//! or after the holder's release:
//!
//! - Before: the release reads AGAIN. The releaser calls `lock_or_request` in its turn, and so acquires what the
//!   requester had written.
//! - After: the requester finds the word FREE, and locks the value itself.
//!
//! A request must write AGAIN even if the word is AGAIN already: a mere read would not be ordered before the release
//! that clears the word. And the release has to be a swap: a plain store would not notice the request.
//!
//! **Ends.** A guard that is dropped by a panic *poisons* the lock. A holder that has moved the value's work elsewhere
//! *retires* the lock. After either, the word never becomes FREE again. The end has a word of its own, which is written
//! once: most calls of the engine read it.
//!
//! Source: flat combining (Hendler, Incze, Shavit, Tzafrir 2010), without the publication list.

use std::marker::PhantomData;
use std::ops::{Deref, DerefMut};

use crate::sync::atomic::AtomicU8;
use crate::sync::{Ordering::Relaxed, READS_BEFORE_LOCKING, UnsafeCell};

const FREE: u8 = 0;
const HELD: u8 = 1;
const AGAIN: u8 = 2;

/// In `end`.
const IN_USE: u8 = 0;
const POISONED: u8 = 1;
const RETIRED: u8 = 2;

/// A lock around a `C`, whose holder learns at the release whether another thread has asked for its work.
#[allow(missing_debug_implementations, reason = "for the engine and its models")]
#[derive(Default)]
#[repr(C)]
pub struct CombiningLock<C> {
    word: AtomicU8,
    end: AtomicU8,
    value: UnsafeCell<C>,
}

// SAFETY: the value is accessed only through `CombiningGuard`. There is one guard at a time, because the word leaves
// FREE by one CAS at a time. The value passes from holder to holder by Release and Acquire on the word. So `C: Send` is
// enough.
unsafe impl<C: Send> Sync for CombiningLock<C> {}

impl<C> CombiningLock<C> {
    /// An unlocked value.
    pub fn new(value: C) -> Self {
        Self {
            word: AtomicU8::new(FREE),
            end: AtomicU8::new(IN_USE),
            value: UnsafeCell::new(value),
        }
    }

    /// Locks the value if it is free.
    #[inline]
    pub fn try_lock(&self) -> Option<CombiningGuard<'_, C>> {
        // Read first: a failing CAS would take the cache line from the holder.
        if READS_BEFORE_LOCKING && self.seems_held() { None } else { self.try_lock_at_once() }
    }

    /// Locks the value if it is free, for a caller that expects so: the cache line comes in one step, not in two.
    #[inline]
    pub fn try_lock_at_once(&self) -> Option<CombiningGuard<'_, C>> {
        // Acquire: pairs with `release`. Relaxed on failure: the value is not accessed.
        self.word
            .compare_exchange(FREE, HELD, ord!("combine.try", Acquire), Relaxed)
            .is_ok()
            .then(|| CombiningGuard { lock: self, borrow: PhantomData })
    }

    /// Locks the value, or asks its holder to call this method after the release.
    pub fn lock_or_request(&self) -> Option<CombiningGuard<'_, C>> {
        self.replace_free_or_request(HELD)
            .then(|| CombiningGuard { lock: self, borrow: PhantomData })
    }

    /// Whether the value is free. If not, asks its holder to call [`lock_or_request`](Self::lock_or_request).
    ///
    /// After true, the caller sees what earlier holders have written. Later holders see what the caller wrote before.
    pub fn is_free_or_request(&self) -> bool {
        self.replace_free_or_request(FREE)
    }

    /// Whether another thread holds the value, as far as a load tells.
    #[inline]
    pub(crate) fn seems_held(&self) -> bool {
        // Relaxed: a hint.
        self.word.load(Relaxed) != FREE
    }

    /// Replaces FREE with `if_free`, and returns true. Or writes AGAIN.
    #[inline]
    fn replace_free_or_request(&self, if_free: u8) -> bool {
        let mut seen = FREE;
        loop {
            // AGAIN is written again, too: see the module's documentation.
            let next = if seen == FREE { if_free } else { AGAIN };
            // AcqRel: Acquire pairs with `release` if the value is free. Release publishes what the caller has written
            // to the next holder. Relaxed on failure: the loop tries again.
            match self.word.compare_exchange(seen, next, ord!("combine.kick", AcqRel), Relaxed) {
                Ok(_) => return seen == FREE,
                Err(now) => seen = now,
            }
        }
    }

    /// Whether the lock was neither retired nor poisoned.
    #[inline]
    pub(crate) fn is_in_use(&self) -> bool {
        self.end() == IN_USE
    }

    /// Whether the lock was retired. If so, the caller sees everything that its holders have written.
    #[inline]
    pub fn is_retired(&self) -> bool {
        self.end() == RETIRED
    }

    /// Whether the lock was poisoned. If so, the caller sees everything that its holders have written.
    pub fn is_poisoned(&self) -> bool {
        self.end() == POISONED
    }

    #[inline]
    fn end(&self) -> u8 {
        // Acquire: pairs with `set_end`. A message without a sequence number never gets one from a poisoned shard, and
        // its sender takes it back for that reason.
        self.end.load(ord!("combine.end.read", Acquire))
    }

    fn set_end(&self, end: u8) {
        // Release: pairs with `end`.
        self.end.store(end, ord!("combine.end.publish", Release));
        // AcqRel: pairs with the requests. The holder sees what an earlier one has published, and a later one sees
        // the end.
        self.word.swap(HELD, ord!("combine.end.swap", AcqRel));
    }
}

/// The locked value. Dropping the guard without [`release`](CombiningGuard::release), as a panic does, poisons the
/// lock.
#[allow(missing_debug_implementations, reason = "for the engine and its models")]
pub struct CombiningGuard<'a, C> {
    lock: &'a CombiningLock<C>,
    /// The guard is like a mutable reference: threads can share it only if they can share the value.
    borrow: PhantomData<&'a mut C>,
}

impl<C> CombiningGuard<'_, C> {
    /// Whether this is the guard of that lock.
    #[inline]
    pub(crate) fn is_of(&self, lock: &CombiningLock<C>) -> bool {
        std::ptr::eq(self.lock, lock)
    }

    /// Unlocks the value. True if another thread has left a request meanwhile. Then the caller has to call
    /// [`lock_or_request`](CombiningLock::lock_or_request).
    #[inline]
    #[must_use = "the requester relies on it"]
    pub fn release(self) -> bool {
        let word = &self.lock.word;
        std::mem::forget(self);
        // Release: passes the value to the next holder. Acquire is not needed: the caller acquires what the requesters
        // had written when it calls `lock_or_request`, since this swap continues the release sequence of their writes.
        word.swap(FREE, ord!("combine.release", Release)) == AGAIN
    }

    /// Retires the lock. The caller has to do the work of a request that was left.
    pub fn retire(self) {
        self.lock.set_end(RETIRED);
        std::mem::forget(self);
    }

    /// Makes this guard the last one. It stays valid until it is dropped.
    #[allow(clippy::needless_pass_by_ref_mut, reason = "only the holder may end the lock")]
    pub fn poison(&mut self) {
        if self.lock.is_in_use() {
            self.lock.set_end(POISONED);
        }
    }
}

impl<C> Deref for CombiningGuard<'_, C> {
    type Target = C;

    fn deref(&self) -> &C {
        // SAFETY: this is the only guard, and the reference lives no longer than the borrow of `self`.
        self.lock.value.with(|value| unsafe { &*value })
    }
}

impl<C> DerefMut for CombiningGuard<'_, C> {
    fn deref_mut(&mut self) -> &mut C {
        // SAFETY: this is the only guard, and it is borrowed mutably for as long as the reference lives.
        self.lock.value.with_mut(|value| unsafe { &mut *value })
    }
}

impl<C> Drop for CombiningGuard<'_, C> {
    fn drop(&mut self) {
        self.poison();
    }
}
