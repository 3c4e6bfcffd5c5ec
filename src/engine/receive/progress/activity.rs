//! `Activity`: what a receiver does, for other threads to read.

use crate::engine::clock::Seq;
use crate::sync::Count;

/// The receiver has not run out of messages since it last began one.
const BUSY: u64 = 0;
/// Its last look has found nothing. That may have been a look of a merge, or of a future that was dropped.
const HAS_LOOKED: u64 = 1;
/// A `try_` call of the receiver itself has found nothing.
const HAS_POLLED: u64 = 2;

/// Only the receiver writes it. A reader takes it as advice, since a value may be outdated.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    last_begun: Count,
    begun: Count,
    empty_looks: Count,
    /// [`BUSY`], [`HAS_LOOKED`] or [`HAS_POLLED`].
    state: Count,
}

impl Activity {
    #[inline]
    pub(crate) fn note_begun(&self, seq: u64) {
        self.last_begun.set(seq);
        self.begun.increment_alone();
        self.state.set(BUSY);
    }

    pub(crate) fn note_empty_look(&self) {
        self.empty_looks.increment_alone();
        self.state.set(HAS_LOOKED);
    }

    /// A `try_` call has returned no message.
    pub(crate) fn note_empty_try(&self) {
        if self.has_run_out() {
            self.state.set(HAS_POLLED);
        }
    }

    /// Returns the sequence number of the last message that the receiver has begun.
    pub(crate) fn last_begun(&self) -> Seq {
        Seq::new(self.last_begun.get())
    }

    /// Returns how many messages the receiver has begun.
    pub(crate) fn begun(&self) -> u64 {
        self.begun.get()
    }

    /// Returns how many looks have found nothing.
    pub(crate) fn empty_looks(&self) -> u64 {
        self.empty_looks.get()
    }

    /// Whether the receiver has looked for a message since it last began one, and has found none.
    pub(crate) fn has_run_out(&self) -> bool {
        self.state.get() != BUSY
    }

    /// Whether the receiver's last call was a `try_` call that has found nothing.
    pub(crate) fn is_polling(&self) -> bool {
        self.state.get() == HAS_POLLED
    }
}
