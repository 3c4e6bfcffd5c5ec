//! How a sweep has numbers claimed for a source of another shard. `board/reservations.rs` has the protocol.

use super::Shard;
use super::claims::Deferred;
use crate::engine::board::Reservation;
use crate::engine::clock::RangeCell;
use crate::engine::lane::LaneState;

/// What has become of an attempt to reserve numbers.
pub(super) enum Reserved {
    Claimed(Deferred),
    /// A thread that works with the shard sees to the messages.
    Left,
    /// The sweep runs a pass instead.
    NeedsPass,
}

impl Shard {
    /// Claims the numbers for the messages of a source of this shard, and never locks the shard. The caller holds the
    /// sweeper's list, and has found that a message has no number.
    pub(super) fn reserve(&self, source: &LaneState) -> Reserved {
        while let Some(shard) = self.open_reservations() {
            let reservations = &shard.board.reservations;
            if shard.board.description.needs_pass() {
                break;
            }

            let Some(reservation) = shard.plan_reservation(source) else { break };
            let entry = self.global.spare_reservations.fill(reservation);
            // The pass that has made the commit fail may have read an older tail.
            let Some(reservation) = reservations.commit(entry, self.clock().now()) else {
                continue;
            };
            let Some(last) = reservation.numbers.claim(self.clock()) else { break };
            source.set_reserved(reservation.end);
            return Reserved::Claimed(self.finish_claim(Some(last)));
        }
        Reserved::Left
    }

    /// Requests a pass if a sweep may have reserved numbers. True if it has requested one.
    pub(crate) fn request_pass_for_reserved(&self) -> bool {
        let is_open = self.live().board.reservations.is_open();
        if is_open {
            self.request_pass();
        }
        is_open
    }

    /// Reads the lane. None if each message has its number, or a pass is due for another reason.
    fn plan_reservation(&self, source: &LaneState) -> Option<Reservation> {
        let (start, (end, has_ended)) = (source.numbered(), source.published());
        // Marks and changes after the tail: those that came before a message take effect before it.
        let is_pass_due = self.board.marks.has_pending() || self.board.topology.is_pass_due();
        if end <= start || is_pass_due || has_ended || source.is_closed() {
            return None;
        }
        let (numbers, at) = (RangeCell::new(end - start), self.timestamp());
        Some(Reservation { source: source.id()?, end, at, numbers })
    }

    /// Announces a sweep to the shard or its successor. Returns that if it is free. Otherwise its holder runs a pass.
    fn open_reservations(&self) -> Option<&Self> {
        let mut shard = self.live();
        loop {
            shard.board.reservations.open();
            if shard.board.lock.is_free_or_request() {
                return Some(shard);
            }
            if !shard.board.lock.is_retired() {
                return None;
            }
            shard = shard.live();
        }
    }
}
