//! How a skipping member passes over the messages that it has lost, and reports them as one gap.
//!
//! The group's backlog says which messages are lost (`lane/backlog/cursor.rs`), and the reader checks that before it
//! begins a run. If the run is taken away while the reader is within it, the reader puts the rest back, and so checks
//! it again. Of the losses behind a bookmark, the reader gets only the count.
//!
//! Adjacent losses add up. The gap is returned before the next message or notice, or when nothing follows. It has the
//! number of its first message, so no clock covers a lost message before the gap was returned.

use super::{NextNotice, RunReader};
use crate::engine::lane::{Consumer, Lost, Notice, Queued, Run, Skipped};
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

    /// Whether messages were passed over since the last event.
    #[inline]
    pub(super) fn has_open_gap(&self) -> bool {
        self.gap.as_ref().is_some_and(|gap| gap.lost.count > 0)
    }

    /// Whether a skipping member has not lost the next message of the current lane, and nothing before it.
    #[inline]
    pub(super) fn is_next_kept(&self) -> bool {
        !self.has_open_gap()
            && self.current.as_ref().is_some_and(|current| current.lane.lost_ahead(1) == 0)
    }

    /// Makes a lane the current one, without a run.
    fn select_without_run(&mut self, key: u32) -> &mut Consumer<T> {
        self.begin_run(Run { key, ..Run::default() });
        &mut self.current.as_mut().expect("it was just selected").lane
    }

    /// Adds the losses behind a bookmark to the gap.
    ///
    /// Another group can have messages between their first and their last number. So the progress passes the last one
    /// only with a further entry, which has no messages.
    fn add_lost(&mut self, lost: Lost) {
        if lost.last_seq > lost.first_seq {
            self.late.push(Queued::Lost(Lost { count: 0, first_seq: lost.last_seq, ..lost }));
        }
        match self.gap.as_mut().filter(|gap| gap.lost.count + lost.count > 0) {
            Some(gap) => gap.lost.add(Lost { last_seq: lost.first_seq, ..lost }),
            None => self.consumed_up_to = self.consumed_up_to.max(lost.first_seq),
        }
    }

    /// Begins a run of a skipping member, unless some of it is lost or a gap comes first. The rest is the next run
    /// then.
    #[cold]
    pub(super) fn begin_or_pass_over(&mut self, next: Queued) {
        let run = match next {
            Queued::Run(run) => run,
            Queued::Lost(lost) => return self.add_lost(lost),
            Queued::Passed { key, count, .. } => {
                return self.select_without_run(key).pass_over(count);
            }
            Queued::Bookmark { .. } => unreachable!("the reader has replaced it"),
        };
        let lost = self.select_without_run(run.key).lost_ahead(run.len);
        if lost == 0 {
            if run.len > 0 && self.end_gap() {
                self.taken.put_back(Queued::Run(run));
            } else {
                self.begin_run(run);
            }
            return;
        }

        self.select_without_run(run.key).pass_over(u64::from(lost));
        self.gap.iter_mut().for_each(|gap| gap.lost.add(Lost::adjacent(run.first_seq, lost)));
        if lost < run.len {
            self.taken.put_back(Queued::Run(run.without_first(lost, Consumer::<T>::SLOT_LEN)));
        }
    }
}
