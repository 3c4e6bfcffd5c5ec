//! How a skipping member passes over the messages that it has lost, and reports them as one gap.
//!
//! A run is lost as a whole if the inbox was full (`lane/inbox/skipping.rs`). Its beginning is lost if the lane was
//! full (`lane/subscriber.rs`). The reader checks both before it begins a run. If the sender takes a run away while the
//! reader is within it, the reader puts the rest back, and so checks it again.
//!
//! Adjacent losses add up. The gap is returned before the next message or notice, or when nothing follows. It has the
//! number of its first message, so no clock covers a lost message before the gap was returned.

use super::{NextNotice, RunReader};
use crate::engine::lane::{NO_LANE, Notice, Run, Skipped};
use crate::sync::Arc;

/// The messages that were passed over since the last event.
pub(super) struct Gap {
    count: u64,
    first_seq: u64,
    /// The number of the last of them. It can be too low if a run follows.
    pub(super) last_seq: u64,
    /// The memory of the last gap's notice.
    spare: Arc<Skipped>,
}

impl Gap {
    pub(super) fn new() -> Box<Self> {
        Box::new(Self {
            count: 0,
            first_seq: 0,
            last_seq: 0,
            spare: Arc::new(Skipped { count: 0 }),
        })
    }

    /// Adds the first `count` messages of a run.
    fn add(&mut self, run: &Run, count: u32) {
        if self.count == 0 {
            self.first_seq = run.first_seq;
        }
        self.count += u64::from(count);
        self.last_seq = run.first_seq + u64::from(count - 1);
    }
}

impl<T: Send + 'static> RunReader<T> {
    /// Makes the gap the next notice. False if no message was passed over.
    pub(super) fn end_gap(&mut self) -> bool {
        let Some(gap) = self.gap.as_mut().filter(|gap| gap.count > 0) else { return false };
        let notice = Notice::skipped(std::mem::take(&mut gap.count), &mut gap.spare);
        self.notice = Some((gap.first_seq, NextNotice::Gap(notice)));
        true
    }

    /// Begins a run of a skipping member, unless some of it is lost or a gap comes first. The rest is the next run
    /// then.
    #[cold]
    pub(super) fn begin_or_pass_over(&mut self, run: Run) {
        if let Some(gap) = self.gap.as_mut().filter(|_| run.key == NO_LANE) {
            return gap.add(&run, run.len);
        }

        // A run without messages makes its lane the current one.
        self.begin_run(Run { key: run.key, ..Run::default() });
        let (Some(current), Some(gap)) = (&mut self.current, &mut self.gap) else { return };
        let is_lost = current.lane.skips() && self.inbox.inbox().has_lost(&run);
        let ahead = current.lane.lost_ahead().unwrap_or(0);
        let lost = if is_lost { run.len } else { ahead.min(u64::from(run.len)) as u32 };
        if lost == 0 {
            if run.len == 0 {
                // The end of a lane must not move the progress past a gap that has yet to be returned.
                self.begin_run(Run { first_seq: 0, ..run });
            } else if self.end_gap() {
                self.overflow.push_front(run);
            } else {
                self.begin_run(run);
            }
            return;
        }

        current.lane.pass_over(u64::from(lost));
        gap.add(&run, lost);
        if lost < run.len {
            let (len, first_seq) = (run.len - lost, gap.last_seq + 1);
            self.overflow.push_front(Run { len, first_seq, ..run });
        } else if run.last {
            self.overflow.push_front(Run { len: 0, ..run });
        }
    }
}
