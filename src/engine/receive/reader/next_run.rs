//! How a receiver goes on from one run to the next: it merges the inbox's ring, its overflow queue and its notices.

use super::pacing::Pacer;
use super::{CurrentLane, NextNotice, RunReader, RunSeqs};
use crate::engine::clock::Seq;
use crate::engine::driver::Pace;
use crate::engine::lane::{
    Losses, Notice, NoticeKeys, Peeked, Queued, Released, Run, SenderFences,
};
use crate::engine::receive::endpoint::Endpoint;

impl<T: Send + 'static> RunReader<T> {
    /// Goes on to the next run if the current one is consumed. False if there is no message.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(in crate::engine::receive) fn find_run(&mut self) -> bool {
        self.has_more() || self.find_next_run()
    }

    /// Whether there is a message or a notice.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(in crate::engine::receive) fn find_next(&mut self) -> bool {
        self.find_run() || self.has_notice()
    }

    #[inline(always)]
    pub(super) fn has_notice(&self) -> bool {
        self.may_hold_back && self.notice.is_some()
    }

    /// The current run is consumed.
    #[inline(always)]
    pub(super) fn find_next_run(&mut self) -> bool {
        // The entry first: a notice before its run is there then.
        let next = self.inbox.peek();
        if self.holds_back() || self.is_run_unfinished() || self.inbox.has_more_than_ring() {
            return self.begin_any_run();
        }
        match next {
            Peeked::Nothing => false,
            Peeked::Single { key, seq } => self.begin_single_run(key, seq),
            Peeked::Broadcast { key, seq, address } => {
                self.begin_single_broadcast(key, seq, address)
            }
            Peeked::Other => self.begin_any_run(),
        }
    }

    #[inline(never)]
    fn begin_any_run(&mut self) -> bool {
        loop {
            if self.is_run_unfinished() {
                self.finish_run();
            }
            if !self.next_run() {
                return false;
            }
            if self.has_more() {
                return true;
            }
        }
    }

    /// Whether the consumed run leaves something to do for [`finish_run`](Self::finish_run).
    #[inline(always)]
    pub(super) fn is_run_unfinished(&self) -> bool {
        self.current.as_ref().is_some_and(|current| current.last | current.lane.is_unsettled())
    }

    #[cold]
    fn finish_run(&mut self) {
        let Some(current) = &mut self.current else { return };
        if let Some(rest) = current.settle(&self.endpoint, &mut self.losses) {
            self.taken.put_back(Queued::Run(rest));
        }
        let freed = current.lane.take_freed_lanes();
        if current.last {
            self.finish_lane();
        }
        freed.into_iter().for_each(Released::drop_or_panic);
    }

    /// Begins a run, which may be its lane's first.
    pub(super) fn begin_run(&mut self, run: Run) {
        // A run without messages has no number of its own. It must not move the progress past a notice or a gap.
        let run = if run.len == 0 { Run { first_seq: 0, ..run } } else { run };
        self.consumed_up_to = self.consumed_up_to();
        self.select_lane(run.key);
        match self.current.as_ref().and_then(|current| current.lane.cursor()) {
            Some(_) => self.set_broadcasts(run),
            None => self.set_run(run),
        }
    }

    /// Begins a run of the current membership.
    #[inline(always)]
    fn set_broadcasts(&mut self, run: Run) {
        let Some(CurrentLane { key, last, lane, seqs }) = &mut self.current else { return };
        lane.grant_broadcasts(run);
        (*last, *seqs) = (run.last, RunSeqs::new(run.first_seq, 0));
        self.pacer = Pacer::after(run, None, false);
        if let Some(cursor) =
            lane.cursor().filter(|it| it.backlog.has_stream_after(lane.known_streams))
        {
            lane.known_streams = self.watch.add_streams(*key, cursor, lane.known_streams);
        }
    }

    /// Begins a run of the current lane.
    #[inline(always)]
    pub(super) fn set_run(&mut self, run: Run) {
        let Some(CurrentLane { key, last, lane, seqs }) = &mut self.current else { return };
        lane.grant(run.len.into());
        (*last, *seqs) = (run.last, RunSeqs::new(run.first_seq, run.mask()));
        if run.mask() != 0 && lane.fences.has_bell {
            lane.prefetch_assigned();
        }

        // A task that is still parked relies on the rings: a `try_` call can come between two polls of a `Stream`.
        if lane.fences.are_unused(lane.granted()) && !self.parker.has_waiter() {
            lane.with_fences(SenderFences::end);
        }
        if lane.fences.is_polled() {
            self.polled.insert(*key);
        }

        let end = (lane.fences.has_bell && !run.last).then(|| lane.granted());
        self.pacer = Pacer::after(run, end, self.has_one_lane());
        if self.pace() == Pace::AfterPause {
            self.plan_pause(run.len.into());
        }
    }

    /// Begins the next run of the ring, which has one message. That takes half the instructions of any other run.
    #[inline(never)]
    fn begin_single_run(&mut self, key: u32, seq: u64) -> bool {
        self.select_lane(key);
        if self.has_open_gap() {
            return self.begin_any_run();
        }
        self.inbox.advance();
        self.count_runs(1);
        self.set_run(Run { key, len: 1, first_seq: seq, ..Run::default() });
        true
    }

    /// Begins the next run of the ring, which has one broadcast.
    #[inline(never)]
    fn begin_single_broadcast(&mut self, key: u32, seq: u64, address: u64) -> bool {
        self.select_lane(key);
        if self.gap.is_some() && !self.is_next_kept() {
            return self.begin_any_run();
        }
        self.inbox.advance();
        self.count_runs(1);
        self.set_broadcasts(Run { key, ..Run::of_broadcasts(1, seq, address) });
        true
    }

    /// Whether the last run was one of a group.
    #[inline(always)]
    pub(in crate::engine::receive) fn is_in_group(&self) -> bool {
        self.current.as_ref().is_some_and(|current| current.lane.cursor().is_some())
    }

    /// Begins the next run if it is one broadcast of the current membership, and nothing else has to be done first.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(in crate::engine::receive) fn begin_next_broadcast(&mut self) -> bool {
        let Some(current) =
            self.current.as_ref().filter(|it| it.lane.cursor().is_some() && !it.lane.has_more())
        else {
            return false;
        };
        // The entry first: a notice before its run is there then.
        let Some(run) = self.inbox.peek_broadcast(current.key) else { return false };
        if self.is_run_unfinished() | self.inbox.has_more_than_ring()
            || self.may_hold_back && (self.holds_back() || !self.is_next_kept())
        {
            return false;
        }
        self.inbox.advance();
        self.count_runs(1);
        self.set_broadcasts(run);
        true
    }

    /// Begins the next run, or finds the notice that comes before it. False if there is neither.
    fn next_run(&mut self) -> bool {
        if self.notice.is_some() {
            return false;
        }
        let mut next = self.take_run();
        if self.inbox().notices.has_any() {
            next = self.find_notice_before(next);
        }
        match next {
            Some(Queued::Run(run)) if self.gap.is_none() => self.begin_run(run),
            Some(next) => self.begin_or_pass_over(next),
            None => _ = self.end_gap(),
        }
        next.is_some()
    }

    /// Takes the entry with the lowest number, which is no bookmark.
    #[inline(always)]
    fn take_run(&mut self) -> Option<Queued> {
        match self.take_from_inbox() {
            next @ (None | Some(Queued::Run(_))) if self.late.is_empty() => next,
            next => self.merge_late(next),
        }
    }

    /// Takes the next run: of those that were taken before, else of the inbox, else of the inbox's overflow queue. The
    /// dispatcher writes no entry to the inbox while its overflow queue has a run.
    #[inline(always)]
    pub(super) fn take_from_inbox(&mut self) -> Option<Queued> {
        if !self.taken.is_empty() {
            return self.taken.pop();
        }
        if let Some(run) = self.inbox.next() {
            self.count_runs(1);
            return Some(Queued::Run(run));
        }
        self.inbox.has_overflow().then(|| self.take_from_overflow())?
    }

    #[inline(never)]
    fn take_from_overflow(&mut self) -> Option<Queued> {
        // An entry in the inbox is older than the overflow queue.
        if let Some(run) = self.inbox.next() {
            return Some(Queued::Run(run));
        }
        self.may_hold_back = true;
        if self.taken.take_from(self.inbox.inbox()) {
            self.endpoint.release_lost_memberships();
        }
        self.taken.pop()
    }

    /// Notes that so many runs have not needed the overflow queue.
    #[inline(always)]
    pub(super) fn count_runs(&mut self, runs: usize) {
        self.taken.count_other_runs(runs, self.inbox.inbox());
    }

    /// Finds the notice that comes before a run, or before all runs that can follow. Returns the run if it is first.
    #[cold]
    fn find_notice_before(&mut self, next: Option<Queued>) -> Option<Queued> {
        self.may_hold_back = true;
        // First how far runs are handed out, then the look that finds none.
        let is_closed = self.inbox().is_closed() || self.shard.is_poisoned();
        let handed_out = if is_closed { u64::MAX } else { self.handed_out() };
        let next = next.or_else(|| self.take_run());

        let limit = next.map_or(handed_out, |next| next.first_seq().unwrap_or(0));
        let is_gap_first = self.gap.is_some()
            && self.inbox().notices.first_after(0).is_some_and(|seq| seq <= limit)
            && self.end_gap();
        if !is_gap_first {
            let Some((seq, key)) = self.inbox().notices.pop_up_to(limit) else { return next };
            self.notice = Some((seq, NextNotice::Sent(self.endpoint.pending_notice(key))));
        }
        next.into_iter().for_each(|next| self.taken.put_back(next));
        None
    }

    /// Whether the reader has taken a run or a notice from the inbox, and has not begun or returned it.
    #[inline(always)]
    pub(super) fn holds_back(&self) -> bool {
        let has_any = || !self.taken.is_empty() || !self.late.is_empty() || self.notice.is_some();
        debug_assert!(self.may_hold_back || !has_any(), "the flag is set before each use");
        self.may_hold_back && {
            // Otherwise the compiler reads both fields in any case.
            std::hint::cold_path();
            has_any()
        }
    }

    /// The sequence number of the notice that comes next, as of the last look.
    pub(in crate::engine::receive) fn notice_seq(&self) -> Option<u64> {
        self.notice.as_ref().map(|(seq, _)| *seq)
    }

    /// Whether the notice that comes next is a gap.
    #[inline]
    pub(in crate::engine::receive) fn has_gap(&self) -> bool {
        self.has_notice()
            && self.notice.as_ref().is_some_and(|(_, notice)| notice.missed().is_some())
    }

    /// Takes the notice that comes next.
    pub(in crate::engine::receive) fn take_notice(&mut self) -> Option<(Seq, Notice)> {
        let (seq, notice) = self.notice.take()?;
        let last_lost = self.gap.as_ref().map_or(0, |gap| gap.lost.last_seq);
        self.consumed_up_to = self.consumed_up_to.max(seq).max(last_lost);
        if let Some(missed) = notice.missed() {
            self.endpoint.add_missed(missed);
        }
        let notice = match notice {
            NextNotice::Gap(notice) => notice,
            NextNotice::Sent(pending) => {
                self.endpoint.release_notice_key(pending.key);
                pending.take_notice()?
            }
        };
        Some((Seq::new(seq), notice))
    }

    /// Returns the number up to which everything for the receiver is handed out, and no less than before. The
    /// look that follows finds each run and each notice up to there.
    pub(in crate::engine::receive) fn handed_out(&mut self) -> u64 {
        self.note_handed_out(self.shard.handed_out_to(|| self.endpoint.may_have_unassigned()));
        self.handed_out
    }

    /// Notes that the caller has read this number as handed out.
    pub(in crate::engine::receive) fn note_handed_out(&mut self, seq: u64) {
        self.handed_out = self.handed_out.max(seq);
    }
}

impl<T: Send + 'static> CurrentLane<T> {
    /// Frees the slot of a message that was lent and forgotten, and counts the messages that a removal has taken away.
    /// Returns the rest of the run if a skipping member has lost its next message.
    fn settle(&mut self, endpoint: &Endpoint, losses: &mut Losses) -> Option<Run> {
        self.lane.release_slots();
        let missed = Some(self.lane.take_missed()).filter(|&missed| missed > 0)?;
        let first_seq = self.seqs.peek();
        if self.lane.skipping_cursor().is_some() {
            let rest = Run::of_broadcasts(missed as u32, first_seq, self.lane.next_address());
            return Some(Run { key: self.key, ..rest });
        }
        // The run of a broadcast has adjacent numbers.
        self.seqs.passed += missed;
        losses.add(first_seq..=self.seqs.passed);
        endpoint.add_missed(missed);
        None
    }
}

impl NextNotice {
    /// For how many missing messages the notice stands, if it is a gap.
    fn missed(&self) -> Option<u64> {
        match self {
            Self::Sent(pending) => pending.missed,
            Self::Gap(notice) => notice.missed(),
        }
    }
}
