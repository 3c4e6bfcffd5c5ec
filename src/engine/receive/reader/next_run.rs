//! Which run or notice comes next: the receiver merges the inbox's ring, its overflow queue and its notices.

use std::collections::VecDeque;

use super::{NextNotice, RunReader};
use crate::engine::board::AnyReceiver;
use crate::engine::clock::Seq;
use crate::engine::lane::{Notice, NoticeKeys, Run};

impl<T: Send + 'static> RunReader<T> {
    /// Begins the next run, or finds the notice that comes before it. False if there is neither.
    pub(super) fn next_run(&mut self) -> bool {
        if self.notice.is_some() {
            return false;
        }
        let mut needs_pass = false;
        let mut run = self.take_run(&mut needs_pass);
        if self.inbox().notices.has_any() {
            run = self.find_notice_before(run, &mut needs_pass);
        }
        match run {
            Some(run) if self.gap.is_none() => self.begin_run(run),
            Some(run) => self.begin_or_pass_over(run),
            None => _ = self.end_gap(),
        }
        // Last, because it can call a hook, which can panic.
        if needs_pass {
            self.has_unblocked_lane = true;
            self.shard.request_pass();
        }
        run.is_some()
    }

    /// Takes the next run: of those that were taken before, else of the inbox, else of the inbox's overflow queue. The
    /// dispatcher writes no entry to the inbox while its overflow queue has a run.
    #[inline(always)]
    fn take_run(&mut self, needs_pass: &mut bool) -> Option<Run> {
        if self.overflow.is_empty() {
            let mut entry = self.inbox.next();
            if entry.is_none() && self.inbox.has_overflow() {
                // An entry in the inbox is older than the overflow queue.
                entry = self.inbox.next();
                if entry.is_none() {
                    self.may_hold_back = true;
                    *needs_pass |= self.inbox.take_overflow(&mut self.overflow);
                }
            }
            if let Some((run, waited)) = entry {
                *needs_pass |= waited;
                return Some(run);
            }
        }
        let run = self.overflow.pop_front()?;
        if self.overflow.is_empty() && self.gap.is_none() {
            // Frees the memory, which can be large. A skipping member needs it again.
            self.overflow = VecDeque::new();
        }
        Some(run)
    }

    /// Finds the notice that comes before a run, or before all runs that can follow. Returns the run if it is first.
    #[cold]
    fn find_notice_before(&mut self, run: Option<Run>, needs_pass: &mut bool) -> Option<Run> {
        self.may_hold_back = true;
        // First how far runs are handed out, then the look that finds none.
        let is_closed = self.inbox().is_closed() || self.shard.is_poisoned();
        let handed_out = if is_closed { u64::MAX } else { self.handed_out() };
        let run = run.or_else(|| self.take_run(needs_pass));

        // The end of a lane has no number of its own.
        let limit = run.map_or(handed_out, |run| if run.len == 0 { 0 } else { run.first_seq });
        let is_gap_first = self.gap.is_some()
            && self.inbox().notices.has_between(0, limit.saturating_add(1))
            && self.end_gap();
        if !is_gap_first {
            let Some((seq, key)) = self.inbox().notices.pop_up_to(limit) else { return run };
            self.notice = Some((seq, NextNotice::Sent(self.endpoint.pending_notice(key))));
        }
        run.into_iter().for_each(|run| self.overflow.push_front(run));
        None
    }

    /// Whether the reader has taken a run or a notice from the inbox, and has not begun or returned it.
    #[inline(always)]
    pub(super) fn holds_back(&self) -> bool {
        let has_any = || !self.overflow.is_empty() || self.notice.is_some();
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
    pub(in crate::engine::receive) fn has_gap(&self) -> bool {
        self.notice.as_ref().is_some_and(|(_, notice)| notice.missed().is_some())
    }

    /// Takes the notice that comes next.
    pub(in crate::engine::receive) fn take_notice(&mut self) -> Option<(Seq, Notice)> {
        let (seq, notice) = self.notice.take()?;
        let last_lost = self.gap.as_ref().map_or(0, |gap| gap.last_seq);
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
        self.note_handed_out(self.shard.handed_out_to(|| self.endpoint.has_unassigned()));
        self.handed_out
    }

    /// Notes that the caller has read this number as handed out.
    pub(in crate::engine::receive) fn note_handed_out(&mut self, seq: u64) {
        self.handed_out = self.handed_out.max(seq);
    }
}

impl NextNotice {
    /// For how many missing messages the notice stands, if it is a gap.
    fn missed(&self) -> Option<u64> {
        match self {
            Self::Sent(pending) => pending.missed,
            Self::Gap(notice) => notice.missed,
        }
    }
}
