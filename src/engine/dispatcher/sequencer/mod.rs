//! The sequencer: claims a shard's sequence numbers from the clock, and tells when their runs are handed out.
//!
//! With timestamps, [`seq_times`] keeps when they were claimed.

mod seq_times;

use crate::engine::board::{Board, Global, Mark, Reservation};
use crate::sync::Arc;
use seq_times::SeqTimes;

/// See the module's documentation.
pub(super) struct Sequencer {
    /// The last number that the shard has claimed. Everything up to it is handed out between two passes.
    last: u64,
    board: Arc<Board>,
    global: Arc<Global>,
    /// The first number that was claimed and is not [published](Self::publish), or a lower one. None if there is none.
    unpublished: Option<u64>,
    /// The numbers after `last` are those of a reservation, and need no claim.
    is_reserved: bool,
    /// When sequence numbers were assigned, if the engine keeps timestamps.
    times: Option<Box<SeqTimes>>,
}

impl Sequencer {
    pub(super) fn new(board: Arc<Board>, global: Arc<Global>, timestamps: bool) -> Self {
        let (last, times) = (global.clock.now(), timestamps.then(|| Box::new(SeqTimes::new())));
        Self { last, unpublished: None, is_reserved: false, board, global, times }
    }

    /// The last number that the shard has claimed, or a later one of the clock.
    #[inline]
    pub(super) fn last(&self) -> u64 {
        self.last
    }

    /// A number above the shard's earlier ones, and not above its next one. For a run without messages.
    #[inline]
    pub(super) fn next(&self) -> u64 {
        self.last + 1
    }

    /// The last number that any thread has claimed.
    pub(super) fn now(&self) -> u64 {
        self.global.clock.now()
    }

    /// Claims `len` sequence numbers. Returns the first.
    #[inline(always)]
    pub(super) fn assign(&mut self, len: u64) -> u64 {
        if len == 0 || self.is_reserved {
            self.last += len;
            return self.next() - len;
        }
        self.begin_claims();
        let first = self.global.clock.claim_run(len);
        self.last = first + (len - 1);
        first
    }

    /// Claims a sequence number for a mark, unless the mark was withdrawn or the engine is closed.
    pub(super) fn assign_mark(&mut self, mark: &Arc<Mark>) -> Option<u64> {
        assert!(!self.is_reserved, "a sweep reserves nothing while a mark waits");
        if mark.withdrawal().is_some() {
            return None;
        }
        self.begin_claims();
        self.last = self.global.assign(mark)?.get();
        Some(self.last)
    }

    /// Puts the floor at the clock, before the first claim of a pass. A lower floor would keep earlier numbers from a
    /// receiver that the claim does not concern, and that is not woken after it.
    #[inline]
    fn begin_claims(&mut self) {
        if self.unpublished.is_none() {
            self.last = self.now();
            self.unpublished = Some(self.next());
            self.board.floor.begin_claims(self.last);
        }
    }

    /// Notes that the shard has claimed and handed out the numbers up to `last` without a pass.
    #[inline]
    pub(super) fn set_last(&mut self, last: u64) {
        self.last = last;
    }

    /// Calls `hand_out` for each reservation that has its numbers. Meanwhile [`assign`](Self::assign) returns these.
    pub(super) fn use_reservations(&mut self, mut hand_out: impl FnMut(&mut Self, &Reservation)) {
        let (board, global) = (self.board.clone(), self.global.clone());
        // The clock first: a claim that it covers was committed before.
        board.floor.begin_claims(board.reservations.cap(self.now()));
        self.is_reserved = true;
        board.reservations.take(&global.spare_reservations, |reservation| {
            let Some(first) = reservation.numbers.settle(&global.clock) else { return };
            self.last = first - 1;
            hand_out(self, reservation);
            self.publish_time(first, reservation.at);
        });
        self.is_reserved = false;
        board.floor.end_claims();
    }

    /// In a follower: moves the clock, since everything up to `seq` was handed out.
    pub(super) fn advance_to(&mut self, seq: u64) {
        if seq > self.last {
            self.unpublished = Some(self.next());
            self.last = seq;
            self.global.clock.advance_to(seq);
        }
    }

    /// Tells the shard's receivers that all claimed numbers are handed out. False if there are none.
    ///
    /// `now` is the time of the pass, or 0 without timestamps.
    #[inline]
    pub(super) fn publish(&mut self, now: u64) -> bool {
        let Some(first) = self.unpublished.take() else { return false };
        self.board.floor.end_claims();
        self.publish_time(first, now);
        true
    }

    /// Notes when the numbers from `first` to the last were claimed.
    #[inline]
    fn publish_time(&mut self, first: u64, now: u64) {
        if now > 0
            && let Some(times) = &mut self.times
        {
            times.add(first, now);
            self.global.record.publish(self.last, now);
        }
    }

    /// Takes over the numbers of another shard, between two passes of both.
    pub(super) fn absorb(&mut self, other: &Self) {
        self.last = self.last.max(other.last);
        if let (Some(times), Some(other)) = (&mut self.times, &other.times) {
            times.absorb(other);
        }
    }

    /// When the shard claimed a number, or somewhat earlier. None if that is not known.
    pub(super) fn assigned_at(&self, seq: u64) -> Option<u64> {
        self.times.as_ref()?.assigned_at(seq)
    }
}
