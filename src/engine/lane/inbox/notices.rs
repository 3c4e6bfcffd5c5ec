//! The notices of an inbox that have their sequence numbers, and that the receiver has not read.
//!
//! A notice gets its number when it is submitted, so that it comes before all that its author does next. A pass may be
//! writing runs with higher numbers meanwhile. So notices have a queue of their own, and the receiver merges both.
//!
//! ```text
//!   thread that notifies, under the lock       receiver
//!     has_any = true                             takes the next run, or reads how far runs are handed out
//!     claims the number                          has_any? → under the lock: is the first notice below that?
//!     appends the notice
//! ```
//!
//! The flag is set before the claim. So a receiver that has a higher number, from a run or from the clock, finds the
//! flag, and then the notice.

use std::collections::VecDeque;

use crate::sync::atomic::{AtomicBool, AtomicU64};
use crate::sync::{Mutex, Ordering::Relaxed};

/// The notices that wait for one receiver, in the order of their numbers.
#[derive(Default)]
#[repr(C)]
pub(crate) struct NoticeQueue {
    /// Whether there is a notice, or one is about to get its number. Written under the lock.
    has_any: AtomicBool,
    /// The number of the last notice; the highest number during a claim. Written under the lock.
    last_seq: AtomicU64,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    /// The number and the key of each notice, the lowest number first.
    notices: VecDeque<(u64, u32)>,
    is_closed: bool,
}

impl NoticeQueue {
    /// Makes room for so many notices in all, so that [`push`](Self::push) allocates nothing. If they are none, frees
    /// the memory, unless that is for at most `kept`.
    pub(crate) fn set_capacity(&self, notices: usize, kept: usize) {
        let queue = &mut self.queue.lock().notices;
        queue.reserve(notices.saturating_sub(queue.len()));
        if notices == 0 && queue.capacity() > kept {
            queue.shrink_to_fit();
        }
    }

    /// Appends a notice with the number that `claim` returns. False if the queue is closed: then `claim` is not called.
    pub(crate) fn push(&self, key: u32, claim: impl FnOnce() -> Option<u64>) -> bool {
        let mut queue = self.queue.lock();
        if queue.is_closed {
            return false;
        }
        // Relaxed, all: the claim releases what is written before it. A reader that misses the last store takes the
        // notice for later than it is.
        self.has_any.store(true, Relaxed);
        let before = self.last_seq.swap(u64::MAX, Relaxed);
        let seq = claim();
        queue.notices.extend(seq.map(|seq| (seq, key)));
        self.last_seq.store(seq.unwrap_or(before), Relaxed);
        self.has_any.store(!queue.notices.is_empty(), Relaxed);
        true
    }

    /// Refuses notices from now on.
    pub(super) fn close(&self) {
        self.queue.lock().is_closed = true;
    }

    /// Whether there may be a notice below a number that the caller has seen.
    #[inline]
    pub(crate) fn has_any(&self) -> bool {
        // Relaxed: acquired with that number.
        self.has_any.load(Relaxed)
    }

    /// No notice up to a clock that the caller has read has a higher number than this.
    pub(super) fn last_seq(&self) -> u64 {
        // Relaxed: acquired with that clock.
        self.last_seq.load(Relaxed)
    }

    /// Returns the number of the first notice after `seq`. It finds each one below a number that the caller has seen.
    pub(crate) fn first_after(&self, seq: u64) -> Option<u64> {
        let queue = self.has_any().then(|| self.queue.lock())?;
        queue
            .notices
            .get(queue.notices.partition_point(|notice| notice.0 <= seq))
            .map(|notice| notice.0)
    }

    /// Takes the first notice, if its number is at most `seq`. Returns its number and its key.
    pub(crate) fn pop_up_to(&self, seq: u64) -> Option<(u64, u32)> {
        let notices = &mut self.queue.lock().notices;
        notices.front().filter(|(first, _)| *first <= seq)?;
        // Relaxed: only the receiver relies on false.
        self.has_any.store(notices.len() > 1, Relaxed);
        notices.pop_front()
    }
}
