//! How a skipping member passes over the messages that it has lost, and reports them as one gap.
//!
//! A run is lost as a whole if the inbox was full (`lane/inbox/skipping.rs`). Its beginning is lost if the lane was
//! full (`lane/subscriber.rs`). The reader checks both before it begins a run. If the sender takes a run away while the
//! reader is within it, the reader puts the rest back, and so checks it again.
//!
//! Adjacent losses add up. The gap is returned before the next message or notice, or when nothing follows.

use super::{NextNotice, RunReader};
use crate::engine::lane::{Notice, Run, Skipped};
use crate::sync::Arc;

/// The messages that were passed over since the last event.
pub(super) struct Gap {
    count: u64,
    /// The sequence number of one of them, in the last run.
    last_seq: u64,
    /// The memory of the last gap's notice.
    spare: Arc<Skipped>,
}

impl Gap {
    pub(super) fn new() -> Box<Self> {
        Box::new(Self { count: 0, last_seq: 0, spare: Arc::new(Skipped { count: 0 }) })
    }
}

impl<T: Send + 'static> RunReader<T> {
    /// Makes the gap the next notice. False if no message was passed over.
    pub(super) fn end_gap(&mut self) -> bool {
        let Some(gap) = self.gap.as_mut().filter(|gap| gap.count > 0) else { return false };
        let notice = Notice::skipped(std::mem::take(&mut gap.count), &mut gap.spare);
        self.notice = Some((gap.last_seq, NextNotice::Gap(notice)));
        true
    }

    /// Begins a run of a skipping member, unless some of it is lost or a gap comes first. The rest is the next run
    /// then.
    #[cold]
    pub(super) fn begin_or_pass_over(&mut self, run: Run) {
        // A run without messages makes its lane the current one.
        self.begin_run(Run { key: run.key, ..Run::default() });
        let (Some(current), Some(gap)) = (&mut self.current, &mut self.gap) else { return };
        let is_lost = current.lane.skips() && self.inbox.inbox().has_lost(&run);
        let ahead = current.lane.lost_ahead().unwrap_or(0);
        let lost = if is_lost { run.len } else { ahead.min(u64::from(run.len)) as u32 };
        if lost == 0 {
            if run.len > 0 && self.end_gap() {
                self.overflow.push_front(run);
            } else {
                self.begin_run(run);
            }
            return;
        }

        current.lane.pass_over(u64::from(lost));
        gap.count += u64::from(lost);
        // A lost run of the overflow queue may stand for several, so only its `first_seq` is certain to be its own.
        gap.last_seq =
            run.first_seq + if is_lost && run.is_skippable { 0 } else { u64::from(lost - 1) };
        if lost < run.len {
            let (len, first_seq) = (run.len - lost, gap.last_seq + 1);
            self.overflow.push_front(Run { len, first_seq, ..run });
        } else if run.last {
            self.overflow.push_front(Run { len: 0, first_seq: gap.last_seq, ..run });
        }
    }
}
