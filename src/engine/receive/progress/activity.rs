//! `Activity`: what a receiver that allows recalls does, for other threads to read.

use crate::engine::clock::Seq;
use crate::sync::Count;

/// Only the receiver writes it. A reader takes it as advice, since a value may be outdated.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    last_begun: Count,
    begun: Count,
    /// 1 if the receiver has found nothing since it last began a message.
    is_idle: Count,
}

impl Activity {
    #[inline]
    pub(crate) fn note_begun(&self, seq: u64) {
        self.last_begun.set(seq);
        self.begun.increment_alone();
        self.is_idle.set(0);
    }

    pub(crate) fn note_idle(&self) {
        self.is_idle.set(1);
    }

    /// Returns the sequence number of the last message that the receiver has begun.
    pub(crate) fn last_begun(&self) -> Seq {
        Seq::new(self.last_begun.get())
    }

    /// Returns how many messages the receiver has begun.
    pub(crate) fn begun(&self) -> u64 {
        self.begun.get()
    }

    /// Whether the receiver has asked for a message since it last began one, and has found none.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_idle.get() != 0
    }
}
