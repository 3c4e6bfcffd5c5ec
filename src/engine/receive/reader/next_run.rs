//! Which run or notice comes next: the receiver merges the inbox's ring, its overflow queue and its notices.

use std::collections::VecDeque;

use super::RunReader;
use crate::engine::board::AnyReceiver;
use crate::engine::lane::Run;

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
        if let Some(run) = run {
            self.begin_run(run);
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
                    let (overflow, waited) = self.inbox.take_overflow();
                    self.overflow = overflow;
                    *needs_pass |= waited;
                }
            }
            if let Some((run, waited)) = entry {
                *needs_pass |= waited;
                return Some(run);
            }
        }
        let run = self.overflow.pop_front()?;
        if self.overflow.is_empty() {
            // Frees the memory, which can be large.
            self.overflow = VecDeque::new();
        }
        Some(run)
    }

    /// Finds the notice that comes before a run, or before all runs that can follow. Returns the run if it is first.
    #[cold]
    fn find_notice_before(&mut self, run: Option<Run>, needs_pass: &mut bool) -> Option<Run> {
        // First how far runs are handed out, then the look that finds none.
        let is_closed = self.inbox().is_closed() || self.shard.is_poisoned();
        let handed_out = if is_closed { u64::MAX } else { self.handed_out() };
        let run = run.or_else(|| self.take_run(needs_pass));

        // The end of a lane has no number of its own.
        let limit = run.map_or(handed_out, |run| if run.len == 0 { 0 } else { run.first_seq });
        let Some((seq, key)) = self.inbox().notices.pop_up_to(limit) else { return run };
        self.notice = Some((seq, self.endpoint.pending_notice(key)));
        run.into_iter().for_each(|run| self.overflow.push_front(run));
        None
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
