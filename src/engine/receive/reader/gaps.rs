//! How a skipping member passes over the messages that it has lost, and reports them as one gap.
//!
//! The member's cursor says which messages of a lane are lost (`lane/inbox/skipping.rs`), and the reader checks that
//! before it begins a run. If the run is taken away while the reader is within it, the reader puts the rest back, and
//! so checks it again. Of lost runs in the overflow queue, the dispatcher may have left only the count.
//!
//! Adjacent losses add up. The gap is returned before the next message or notice, or when nothing follows. It has the
//! number of its first message, so no clock covers a lost message before the gap was returned.

use super::{NextNotice, RunReader};
use crate::engine::lane::{Lost, Notice, Queued, Run, Skipped};
use crate::sync::Arc;

/// The messages that were passed over since the last event.
pub(super) struct Gap {
    pub(super) lost: Lost,
    /// The memory of the last gap's notice.
    spare: Arc<Skipped>,
}

impl Gap {
    pub(super) fn new() -> Self {
        Self { lost: Lost::default(), spare: Arc::new(Skipped { count: 0 }) }
    }
}

impl<T: Send + 'static> RunReader<T> {
    /// Makes the gap the next notice. False if no message was passed over.
    pub(super) fn end_gap(&mut self) -> bool {
        let Some(gap) = self.gap.as_mut().filter(|gap| gap.lost.count > 0) else { return false };
        let notice = Notice::skipped(std::mem::take(&mut gap.lost.count), &mut gap.spare);
        self.notice = Some((gap.lost.first_seq, NextNotice::Gap(notice)));
        true
    }

    /// Whether a skipping member has not lost the next message of the current lane, and nothing before it.
    #[inline]
    pub(super) fn is_next_kept(&self) -> bool {
        let (Some(current), Some(gap)) = (&self.current, &self.gap) else { return false };
        gap.lost.count == 0 && current.lane.lost_ahead().unwrap_or(0) == 0
    }

    /// Begins a run of a skipping member, unless some of it is lost or a gap comes first. The rest is the next run
    /// then.
    #[cold]
    pub(super) fn begin_or_pass_over(&mut self, next: Queued) {
        let (run, position) = match next {
            Queued::Run(run) => (run, 0),
            Queued::Skippable(run) => (run.into(), run.position),
            Queued::Lost(lost) => return self.gap.iter_mut().for_each(|gap| gap.lost.add(lost)),
        };

        // A run without messages makes its lane the current one.
        self.begin_run(Run { key: run.key, ..Run::default() });
        let (Some(current), Some(gap)) = (&mut self.current, &mut self.gap) else { return };
        if position > current.lane.granted() {
            // An earlier entry has had their count.
            current.lane.pass_over(position - current.lane.granted());
        }
        let lost = current.lane.lost_ahead().unwrap_or(0).min(u64::from(run.len)) as u32;
        if lost == 0 {
            if run.len == 0 {
                // The end of a lane must not move the progress past a gap that has yet to be returned.
                self.begin_run(Run { first_seq: 0, ..run });
            } else if self.end_gap() {
                self.taken.put_back(Queued::Run(run));
            } else {
                self.begin_run(run);
            }
            return;
        }

        current.lane.pass_over(u64::from(lost));
        gap.lost.add(Lost::adjacent(run.first_seq, lost));
        if lost < run.len {
            let (len, first_seq) = (run.len - lost, gap.lost.last_seq + 1);
            self.taken.put_back(Queued::Run(Run { len, first_seq, ..run }));
        }
    }
}
