//! The runs that a receiver makes for itself on the [fast path](crate::engine::receive::fast_path).

use super::{CurrentLane, RunReader};
use crate::engine::clock::Seq;
use crate::engine::driver::Deferred;
use crate::engine::lane::{Consumer, NO_POSITION, Run, SenderFences};

/// The numbers that the receiver has claimed, and what has to follow.
struct Claim {
    /// How many numbers, and the first. None if the messages need a pass.
    seqs: Option<(u64, u64)>,
    /// A notice may have got a lower number just now, so the run has to wait.
    has_notice: bool,
    has_seq_waiter: bool,
    deferred: Deferred,
}

impl<T: Send + 'static> RunReader<T> {
    /// Assigns the sequence numbers of the current lane, whose run is consumed. False if that needs a pass.
    #[inline(always)]
    pub(in crate::engine::receive) fn assign_own_lane(&mut self) -> bool {
        let Some(CurrentLane { lane, key, .. }) = &self.current else { return false };
        debug_assert!(!lane.has_more(), "what is at hand comes first");
        let (key, claim) = (*key, self.claim(lane, NO_POSITION));
        match (claim.seqs, &mut self.current) {
            (Some(seqs), _) if claim.has_notice => self.postpone_run(key, seqs),
            // Nothing but the run changes.
            (Some((1, seq)), Some(it)) if self.is_one_by_one => {
                it.lane.grant(1);
                (it.seqs.passed, self.fast_path_tail) = (seq - 1, self.fast_path_tail + 1);
            }
            (Some((len, first_seq)), _) => self.set_run(len, false, first_seq, 0),
            (None, _) => {}
        }
        self.finish_claim(key, &claim);
        claim.seqs.is_some()
    }

    /// Takes the only new message of another lane that has rung. The current lane stays: with many senders of single
    /// messages, to change it would take longer than all the rest. None if the next message needs more than this.
    #[inline(always)]
    pub(in crate::engine::receive) fn take_single(&mut self) -> Option<(Seq, T)> {
        // If all lanes ring, the doorbell gives each its turn.
        if !self.is_one_by_one || !self.are_all_flags_set() || self.has_more() {
            return None;
        }
        let key = self.next_rung()?;
        let lane = self.other_lanes.get(key as usize)?.as_ref()?;
        lane.prefetch();
        if !lane.has_single_message() {
            return None;
        }

        let claim = self.claim(lane, lane.granted() + 1);
        let mut message = None;
        if let Some(seqs @ (_, seq)) = claim.seqs {
            self.rung.remove_first();
            if claim.has_notice {
                self.postpone_run(key, seqs);
            } else if let Some(lane) = &mut self.other_lanes[key as usize] {
                if std::mem::take(&mut self.was_parked) {
                    lane.with_fences(SenderFences::renew);
                }
                lane.grant(1);
                self.consumed_up_to = seq;
                message = lane.pop_moved(|| Seq::new(seq));
            }
        }
        // A message that was lent and forgotten.
        self.release_slots();
        self.finish_claim(key, &claim);
        message
    }

    /// Locks the shard, and claims the numbers of a lane's messages before the position `end`.
    #[inline(always)]
    fn claim(&self, lane: &Consumer<T>, end: u64) -> Claim {
        // No load passes the locked instruction. So all that can be is looked up before it.
        let (state, inbox, has_next) = (lane.state(), &**self.inbox(), self.inbox.watch_next());
        let (seqs, deferred) = if self.overflow.is_empty() && self.notice.is_none() {
            lane.prefetch();
            self.inbox.prefetch();
            self.shard.assign_own_lane(state, inbox, end, has_next)
        } else {
            Default::default()
        };
        // After the fence of the claim.
        let (has_notice, has_seq_waiter) = (inbox.notices.has_any(), state.has_seq_waiter());
        Claim { seqs, has_notice, has_seq_waiter, deferred }
    }

    #[cold]
    fn postpone_run(&mut self, key: u32, (len, first_seq): (u64, u64)) {
        self.overflow.push_back(Run { key, len: len as u32, first_seq, mask: 0, last: false });
    }

    #[inline(always)]
    fn finish_claim(&self, key: u32, claim: &Claim) {
        if claim.has_seq_waiter {
            self.known_lane(key).inspect(|lane| lane.state().parker().wake_rarely());
        }
        self.shard.run_deferred(claim.deferred);
    }
}
