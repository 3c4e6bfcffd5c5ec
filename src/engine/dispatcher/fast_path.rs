//! The dispatcher's part of the fast path: a receiver assigns the sequence numbers of its own lane, without a pass.
//!
//! The receiver has read everything in its inbox, and holds the lock of its shard. The messages get the next sequence
//! numbers, as in a pass. The run goes to the receiver directly, without an entry in its inbox. So a round trip shares
//! little memory: the lane with the message, and the clock. All promises hold.
//!
//! The fast path does not touch the dispatcher's table of sources, which would cost two more cache lines. The next pass
//! reads from the lane how far the fast path has come. The only receiver of a shard needs neither the dispatcher nor
//! the entries of its inbox, until a pass has run (`driver/lock.rs`). With thousands of channels, each of these lines
//! is a cache miss.
//!
//! Everything else is left to a pass: other lanes, marks, reservations, changes of the topology, ends, and busy
//! lanes with the flag `NEEDS_PASS`. A receiver with lanes that do not ring runs a full pass now and then
//! (`receive/fast_path.rs`), so none of these waits for long.

use super::Dispatcher;
use crate::engine::board::Board;
use crate::engine::clock::ClockCell;
use crate::engine::lane::{Inbox, InboxReader, LaneState};

/// The numbers that a receiver has assigned to the new messages of one lane.
#[derive(Clone, Copy, Default)]
pub(crate) struct OwnRun {
    pub(crate) len: u64,
    pub(crate) first_seq: u64,
}

impl OwnRun {
    #[inline(always)]
    pub(crate) fn last_seq(self) -> u64 {
        self.first_seq + (self.len - 1)
    }
}

/// Assigns sequence numbers to the new messages of a lane. None if there are none, or they need a pass.
///
/// The caller holds the board's lock, and the inbox has no run. Everything up to the result of `floor` is handed out.
///
/// Nothing here may panic: a caller without the dispatcher could not end the engine, and would leave the shard locked.
#[inline(always)]
pub(crate) fn assign_own_run(
    lane: &LaneState,
    inbox: &Inbox,
    board: &Board,
    clock: &ClockCell,
    floor: impl FnOnce() -> u64,
) -> Option<OwnRun> {
    let ((tail, ended), assigned) = (lane.published(), lane.assigned_relaxed());
    // The marks after the tail: a mark that was submitted before one of these messages has a lower number.
    if ended
        || tail <= assigned
        || lane.refuses_fast_path(tail - assigned)
        || board.marks.has_pending()
        || board.reservations.is_open()
    {
        return None;
    }
    let len = tail - assigned;
    board.fast_path_runs.increment_alone();

    board.floor.begin_claims(floor());
    let run = OwnRun { len, first_seq: clock.claim_run(len) };
    lane.set_assigned(tail, run.last_seq());
    inbox.set_last_seq(run.last_seq());
    board.floor.end_claims();
    Some(run)
}

impl Dispatcher {
    /// Assigns sequence numbers to the messages of a lane, for its receiver. None if the receiver has to read its
    /// inbox, or needs a pass.
    #[inline]
    pub(crate) fn assign_own_lane(
        &mut self,
        lane: &LaneState,
        inbox: &InboxReader,
    ) -> Option<OwnRun> {
        if inbox.has_next() {
            return None;
        }
        let clock = &self.global.clock;
        // For the shard's only receiver, an old number does as the floor. That saves a read of the clock's cache line.
        let floor = || if self.is_receiver_alone() { self.sequencer.last() } else { clock.now() };
        let run = assign_own_run(lane, inbox.inbox(), &self.board, clock, floor)?;
        self.note_fast_path(run.last_seq());
        Some(run)
    }

    /// Whether the shard has only one receiver.
    #[inline]
    pub(crate) fn is_receiver_alone(&self) -> bool {
        self.destinations.len() == 1
    }

    /// Notes the last number that the fast path has assigned.
    #[inline]
    pub(crate) fn note_fast_path(&mut self, last: u64) {
        self.sequencer.set_last(last);
    }
}
