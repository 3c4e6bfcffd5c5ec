//! The word on which a thread sleeps. A thread that is suspended while it wakes the sleeper stops no other waker.
//!
//! ```text
//!   word   [ number of the park | state ]
//!
//!   AWAKE ──announce──▶ ANNOUNCED ──sleep──▶ ASLEEP ──a waker──▶ WAKING ──a waker, after the system call──▶ AWAKE
//!                           └──a waker──▶ AWAKE
//! ```
//!
//! **Wake first, mark afterwards.** The word says AWAKE only when the thread cannot sleep any more. Each waker that
//! finds WAKING makes the system call, too, since the first one may never get there. The number of the park keeps a
//! late waker from marking a later park.
//!
//! *Orderings.* All are relaxed, because a wake-up carries nothing. A thread whose next look misses the publication
//! takes the parking steps again, and these find it: see [`parker`](super::parker).

use super::deadline::Deadline;
use crate::sync::atomic::AtomicU32;
use crate::sync::{Futex, Ordering::Relaxed};

const AWAKE: u32 = 0;
/// The thread takes its last look, and needs no system call yet.
const ANNOUNCED: u32 = 1;
const ASLEEP: u32 = 2;
const WAKING: u32 = 3;
/// The bits of the state. The others count the parks, and wrap.
const STATE: u32 = 3;

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Sleeper {
    word: AtomicU32,
    futex: Futex,
}

impl Sleeper {
    #[inline]
    fn load(&self) -> u32 {
        // Relaxed, here and below: see the module's documentation.
        self.word.load(Relaxed)
    }

    /// Changes the state within one park. Returns the word if it was not `from`.
    fn change(&self, from: u32, state: u32) -> Result<u32, u32> {
        // Relaxed, both: see `load`.
        self.word.compare_exchange(from, from & !STATE | state, Relaxed, Relaxed)
    }

    /// Whether a thread sleeps, or is about to.
    #[inline]
    pub(super) fn has_thread(&self) -> bool {
        self.load() & STATE != AWAKE
    }

    /// The calling thread is about to sleep. [`withdraw`](Self::withdraw) has to follow in any case.
    pub(super) fn announce(&self) {
        // Relaxed: see `load`.
        self.word.swap((self.load() | STATE).wrapping_add(1) | ANNOUNCED, Relaxed);
    }

    /// Sleeps until a wake-up since the announcement, or until the deadline.
    pub(super) fn sleep(&self, deadline: Option<Deadline>) {
        let park = self.load() & !STATE;
        if self.change(park | ANNOUNCED, ASLEEP).is_err() {
            return;
        }
        while self.load() == park | ASLEEP && !deadline.is_some_and(Deadline::has_passed) {
            self.futex.wait(&self.word, park | ASLEEP, deadline.map(Deadline::time_left));
        }
    }

    /// The calling thread does not sleep any more.
    pub(super) fn withdraw(&self) {
        if self.has_thread() {
            // Relaxed: see `load`.
            self.word.fetch_and(!STATE, Relaxed);
        }
    }

    /// Wakes the thread. The caller has seen its announcement, if there is one.
    pub(super) fn wake(&self) {
        let mut word = self.load();
        let park = word & !STATE;
        // A later park begins with a look that finds what the caller has published.
        while word & !STATE == park {
            let changed = match word & STATE {
                AWAKE => return,
                ANNOUNCED => self.change(word, AWAKE).map(|_| park | AWAKE),
                ASLEEP => self.change(word, WAKING).map(|_| park | WAKING),
                _ => {
                    self.futex.wake(&self.word);
                    self.change(word, AWAKE).ok();
                    return;
                }
            };
            word = changed.unwrap_or_else(|now| now);
        }
    }
}
