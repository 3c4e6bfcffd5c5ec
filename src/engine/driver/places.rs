//! Places: how a send keeps its order with later sends, if it cannot claim its number at once.
//!
//! The lanes into a merge have the flag `ORDERED`. A send on such a lane claims its number before it returns: by a
//! stamp, a reservation or a step. Only a stamp succeeds while another thread holds the shard, and no plain send waits
//! for that thread. So the send leaves its *place* with the shard: its lane, and the tail behind its message.
//!
//! ```text
//!   send                          each later claim in the shard        the next pass
//!     publishes its message         reads the tail, or writes it         reads the tails
//!     adds its place to the list    is the flag set? → claims nothing    takes the places, and numbers them in order
//!     sets the shard's flag                                              clears the flag, unless it was set again
//!     returns                                                            numbers the other messages
//! ```
//!
//! **A later send gets a higher number.** It begins after the flag was set. So each thread that could claim its number
//! finds the flag, or finds that a pass has numbered the place. The flag shares a word with that of the marks
//! (`board/mark_queue.rs`), which keep their order in the same way.
//!
//! **A sender runs no pass for a place** (S6). It has woken the receiver, whose look finds that it needs one. Only a
//! thread that needs the numbers runs that pass in its stead: see `Reserved::BehindPlaces`.

use super::Shard;
use crate::engine::board::Sent;
use crate::engine::lane::LaneState;
use crate::engine::wait::Node;
use crate::sync::{Arc, PLACE_POLLS, pause};

impl Shard {
    /// Orders what was sent before some lanes of this shard got the flag `ORDERED`. `sent` reads their tails. The
    /// caller has a pass run next.
    pub(crate) fn begin_order(&self, sent: impl FnOnce() -> Vec<Sent>) {
        // Pairs with the light barrier of each writer: this finds its message, or the writer finds the flag.
        heavy!("order.begin.heavy");
        let unnumbered = sent().into_iter().filter(|it| it.source.numbered() < it.tail);
        unnumbered.for_each(|sent| self.leave_place(&sent));
    }

    /// Has all that a lane has published come before each message that is sent in this shard from now on. The caller
    /// has woken the receiver. Can run wakers.
    ///
    /// Most holders release the shard within a microsecond, so this tries for a moment. Otherwise a stream would go on
    /// by places for ever: each one makes the next send leave another.
    #[inline(never)]
    pub(crate) fn keep_order(&self, lane: &Arc<LaneState>) {
        let tail = lane.published().0;
        // If the receiver does not come, the attempts become ever rarer.
        let is_worthwhile = tail.saturating_sub(lane.numbered()).is_power_of_two();
        let mut polls = if is_worthwhile { PLACE_POLLS } else { 0 };
        while !self.try_to_number(lane, tail) {
            // A handle that spins must not allocate, so it waits for the holder.
            if polls == 0 && !self.spins() {
                return self.leave_place(&Sent { source: lane.clone(), tail });
            }
            polls = polls.saturating_sub(1);
            pause();
        }
    }

    /// Has all that a lane has published come before the messages of a lane that joins next. Never waits.
    pub(crate) fn order_before_later(&self, lane: &Arc<LaneState>) {
        let tail = lane.published().0;
        if !self.try_to_number(lane, tail) {
            self.leave_place(&Sent { source: lane.clone(), tail });
        }
    }

    /// True if the messages before `tail` have their numbers, or never get any. Leaves a held shard alone.
    fn try_to_number(&self, lane: &Arc<LaneState>, tail: u64) -> bool {
        let is_done = || lane.numbered() >= tail || lane.is_disconnected() || lane.is_released();
        if is_done() {
            return true;
        }

        if lane.has_bell() {
            self.try_reserve_own(lane);
        } else if self.is_sharded()
            && (!self.allows_fast_path() || self.try_step(lane) == Some(false))
        {
            self.try_pass();
        }
        is_done()
    }

    /// Leaves a place for the next pass. Lock-free.
    #[cold]
    fn leave_place(&self, sent: &Sent) {
        let mut shard = self.live();
        loop {
            let board = &shard.board;
            board.topology.places.push(Node::new(sent.clone()));
            board.marks.note_place();
            // A thread that absorbs the shard later takes the place along.
            if board.lock.is_free_or_request() || !board.lock.is_retired() {
                return;
            }
            shard = shard.live();
        }
    }
}
