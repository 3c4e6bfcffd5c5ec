//! A sender *recalls* the messages that its receiver has not begun, if the receiver allows that.
//!
//! One word of the lane says up to which position the messages are decided. The receiver raises it by one before it
//! begins a message, and the sender raises it to its tail. Each message belongs to the side that has raised the word
//! past it. A recalled message stays in its slot until the receiver comes to it, and drops it.

use std::ops::Range;

use super::Consumer;
use crate::engine::lane::state::LaneState;
use crate::sync::Ordering::Relaxed;

impl LaneState {
    /// Decides all messages below `end`. Returns the positions that the other side had not decided before.
    pub(crate) fn decide_below(&self, end: u64) -> Range<u64> {
        // Relaxed: the order of the writes to this word decides, and no other data depends on it.
        self.decided.fetch_max(end, Relaxed).min(end)..end
    }

    /// Returns the position below which all messages were begun or recalled.
    pub(crate) fn decided(&self) -> u64 {
        // Relaxed: an old value is too low, and only makes a message count as waiting for longer.
        self.decided.load(Relaxed)
    }
}

impl<T> Consumer<T> {
    /// Begins the next granted message. False if it was recalled, which a broadcast never is.
    pub(crate) fn begin_unless_recalled(&self) -> bool {
        self.is_member() || !self.state().decide_below(self.head + 1).is_empty()
    }
}
