//! `Receipts`: which messages of a link the subscriber has handled, and what the publisher has yet to be told.
//!
//! The subscriber speaks of sequence numbers, and the link of indices. A link sends its messages to the subscriber in
//! runs with adjacent numbers, one run at a time. So each number has exactly one index, whatever else the engine
//! carries.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use tokio::sync::Notify;

use super::{Outcomes, Subscription};
use crate::engine::Outcome;
use crate::node::link::record::Incoming;
use crate::node::loss::recall_cause;
use crate::node::{Ended, Undeliverable};
use crate::sync::Mutex;
use crate::{Progress, Seq};

/// The receipts of a link, to which the subscriber's threads add.
pub(crate) struct SharedReceipts {
    pub(super) receipts: Mutex<Receipts>,
    pub(super) changed: Arc<Notify>,
}

impl SharedReceipts {
    pub(super) fn new(window: Option<usize>) -> Self {
        Self {
            receipts: Mutex::new(Receipts { window, ..Receipts::default() }),
            changed: Arc::default(),
        }
    }
}

impl Outcomes for Arc<SharedReceipts> {
    fn begin_run(&self) {
        self.receipts.lock().early = Some(Vec::new());
    }

    fn end_run(&self, len: u64, last: Seq) {
        self.receipts.lock().end_run(len, last);
    }

    fn add_gap(&mut self, subscription: &Subscription, rejection: Option<&Undeliverable>) {
        if rejection.is_some() {
            subscription.note_loss();
        }
        let receipts = &mut *self.receipts.lock();
        if let Some(reason) = rejection {
            receipts.tell(receipts.placed, Some(reason.to_wire()));
        }
        receipts.placed += 1;
    }

    fn add_recalled(&mut self, index: u64) {
        self.receipts.lock().tell(index, Some(recall_cause()));
    }

    /// The publisher has all rejections below this index.
    fn confirm(&mut self, messages: u64) {
        let rejected = &mut self.receipts.lock().rejected;
        *rejected = rejected.split_off(&messages);
    }

    fn shrink(&self) {
        let mut receipts = self.receipts.lock();
        receipts.runs.shrink_to_fit();
        receipts.untold.shrink_to_fit();
    }

    fn resume(&mut self) {
        self.receipts.lock().resume();
    }

    fn is_open(&self) -> bool {
        let receipts = self.receipts.lock();
        receipts.acknowledged < receipts.placed
    }

    fn take_news(&mut self, progress: &Progress) -> Vec<u8> {
        let progress = progress.handled();
        self.receipts.lock().take_news(progress)
    }

    fn next_news(&self, count: u64) -> (Option<Seq>, Arc<Notify>) {
        let first = self.receipts.lock().last_of_unhandled(count).unwrap_or_default();
        (Some(first), self.changed.clone())
    }
}

/// What a subscriber says of a single message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// One of the threads that share a worker has begun the job. This verdict is not the last.
    Running,
    Finished,
    /// The thread that had the message has ended.
    Abandoned,
    SetAside,
    /// Its receiver has dropped the recalled message.
    PassedOver,
    /// The publisher is to repeat the job.
    GivenBack,
}

impl From<Outcome> for Verdict {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Running => Self::Running,
            Outcome::Handled => Self::Finished,
            Outcome::GivenUp | Outcome::Refused => Self::SetAside,
            Outcome::Abandoned => Self::Abandoned,
            Outcome::Recalled => Self::PassedOver,
        }
    }
}

/// A refused message of unknown origin. Unless a link finds it among its own, it was sent on this node.
pub(super) struct Unclaimed {
    pub(super) seq: Seq,
    /// Tells the publishers of this node. The link that has the message takes it away.
    pub(super) report: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

impl Drop for Unclaimed {
    fn drop(&mut self) {
        if let Some(report) = self.report.get_mut().take() {
            report();
        }
    }
}

#[derive(Default)]
pub(super) struct Receipts {
    /// The messages that the subscriber's progress has not passed. With a window, only those without a verdict.
    runs: VecDeque<Run>,
    /// How many messages have their numbers, or are gaps.
    placed: u64,
    /// While a run waits for its numbers: the outcomes that may be of this run.
    early: Option<Vec<(Seq, Verdict)>>,
    /// The refused messages among them.
    unclaimed: Vec<Arc<Unclaimed>>,
    /// The numbers of that run are above this one.
    run_above: Seq,
    /// Messages that are handled ahead of the progress, until it passes them.
    finished: BTreeSet<u64>,
    /// Messages that will not be handled, until the publisher confirms that. Otherwise a broken stream could lose a
    /// rejection, and the next acknowledgement would cover the message.
    rejected: BTreeMap<u64, Vec<u8>>,
    /// Those of both kinds that the present stream has not carried.
    untold: Vec<u64>,
    /// The last acknowledgement of the present stream.
    acknowledged: u64,
    /// How many unfinished messages the publisher may have, if that is limited, and the last indices of both kinds.
    /// It has heard of the earlier ones, or it would not have sent more. So nothing piles up behind one that hangs.
    window: Option<usize>,
    recent: VecDeque<u64>,
    /// The jobs that run on the threads of a shared worker, the most that there have been, and how many the present
    /// stream has told.
    running: BTreeSet<Seq>,
    running_max: usize,
    told_running: Option<usize>,
}

/// Messages with adjacent indices and adjacent numbers.
#[derive(Clone, Copy, Debug)]
struct Run {
    index: u64,
    seq: u64,
    len: u64,
}

impl Run {
    /// Returns what is left without the first messages.
    fn skip(self, count: u64) -> Self {
        Self { index: self.index + count, seq: self.seq + count, len: self.len - count }
    }
}

impl Receipts {
    /// The run has so many messages, and ends with this number.
    fn end_run(&mut self, len: u64, last: Seq) {
        if len > 0 {
            let seq = last.get() + 1 - len;
            self.runs.push_back(Run { index: self.placed, seq, len });
            self.placed += len;
            self.run_above = last;
        }
        for (seq, outcome) in self.early.take().into_iter().flatten() {
            self.add_outcome(seq, outcome);
        }
        for message in std::mem::take(&mut self.unclaimed) {
            self.claim(&message);
        }
    }

    /// Claims a message if it is of this link. If it may be of the run that waits for its numbers, decides then.
    pub(super) fn claim(&mut self, message: &Arc<Unclaimed>) {
        if self.find_run(message.seq).is_some() {
            *message.report.lock() = None;
        } else if self.early.is_some() {
            self.unclaimed.push(message.clone());
        }
    }

    /// A worker is through with a message, which may be of another link. Returns whether it is of this one.
    pub(super) fn add_outcome(&mut self, seq: Seq, outcome: Verdict) -> bool {
        let Some(at) = self.find_run(seq) else {
            match &mut self.early {
                Some(early) => early.push((seq, outcome)),
                None => self.run_above = self.run_above.max(seq),
            }
            return false;
        };
        if outcome == Verdict::Running {
            self.running.insert(seq);
            self.running_max = self.running_max.max(self.running.len());
            return true;
        }

        self.running.remove(&seq);
        let offset = seq.get() - self.runs[at].seq;
        let index = self.runs[at].index + offset;
        if self.window.is_some() {
            self.cut_out(at, offset);
        }
        match outcome {
            Verdict::Finished => self.tell(index, None),
            Verdict::SetAside => self.tell(index, Some(Undeliverable::SetAside.to_wire())),
            Verdict::GivenBack => self.tell(index, Some(Undeliverable::GivenBack.to_wire())),
            Verdict::Abandoned => {
                self.tell(index, Some(Undeliverable::Ended(Ended::Dropped).to_wire()));
            }
            Verdict::Running | Verdict::PassedOver => {}
        }
        true
    }

    /// Whether a worker's job has no verdict yet, and is of this link or may be of the run that waits for its numbers.
    pub(super) fn awaits_verdict(&self, seq: Seq) -> bool {
        let is_new = |early: &Vec<(Seq, Verdict)>| {
            early.iter().all(|&(other, verdict)| other != seq || verdict == Verdict::Running)
        };
        self.find_run(seq).is_some()
            || seq > self.run_above && self.early.as_ref().is_some_and(is_new)
    }

    fn find_run(&self, seq: Seq) -> Option<usize> {
        let at = self.runs.partition_point(|run| run.seq + run.len <= seq.get());
        (self.runs.get(at)?.seq <= seq.get()).then_some(at)
    }

    /// Removes one job from a run. So only its first verdict counts.
    fn cut_out(&mut self, at: usize, offset: u64) {
        let run = self.runs.remove(at).expect("the caller has found it");
        for part in [run.skip(offset + 1), Run { len: offset, ..run }] {
            if part.len > 0 {
                self.runs.insert(at, part);
            }
        }
    }

    /// Notes that a message is finished, or is rejected for a `cause`.
    fn tell(&mut self, index: u64, cause: Option<Vec<u8>>) {
        if self.rejected.contains_key(&index) || self.finished.contains(&index) {
            return;
        }
        match cause {
            Some(cause) => _ = self.rejected.insert(index, cause),
            None => _ = self.finished.insert(index),
        }
        self.untold.push(index);

        let Some(window) = self.window else { return };
        self.recent.push_back(index);
        // The publisher sends no more ahead than these two allow. The rest is a margin.
        if self.recent.len() > 2 * (window + self.running_max)
            && let Some(heard) = self.recent.pop_front()
        {
            self.rejected.remove(&heard);
            self.finished.remove(&heard);
        }
    }

    /// Returns the requests that tell the publisher what is new. The subscriber's `progress` was read before this
    /// value was locked, so the outcomes up to there are known.
    fn take_news(&mut self, progress: Seq) -> Vec<u8> {
        while let Some(run) = self.runs.front_mut()
            && run.seq <= progress.get()
        {
            *run = run.skip(run.len.min(progress.get() - run.seq + 1));
            if run.len == 0 {
                self.runs.pop_front();
            }
        }
        let passed = self.runs.front().map_or(self.placed, |run| run.index);
        self.finished = self.finished.split_off(&passed);

        while self.running.first().is_some_and(|&seq| seq <= progress) {
            self.running.pop_first();
        }

        // This count comes first. If it falls, the end of a job must not give the worker credit twice.
        let mut news = Vec::new();
        let running = self.running.len();
        if self.running_max > 0 && self.told_running.replace(running) != Some(running) {
            news.extend(Incoming::running(running as u64));
        }
        // A rejection comes before the acknowledgement that covers it.
        for index in self.untold.drain(..) {
            if let Some(cause) = self.rejected.get(&index) {
                news.extend(Incoming::rejected(index, cause));
            } else if index >= passed {
                news.extend(Incoming::finished(index));
            }
        }
        if passed > std::mem::replace(&mut self.acknowledged, passed) {
            news.extend(Incoming::acknowledge(passed));
        }
        news
    }

    /// Another stream takes over. What the last one has carried may be lost.
    fn resume(&mut self) {
        self.untold = match self.window {
            Some(_) => self.recent.iter().copied().collect(),
            None => self.rejected.keys().chain(&self.finished).copied().collect(),
        };
        self.acknowledged = 0;
        self.told_running = None;
    }

    /// Of the messages that the progress had not passed at the last look: the number of the last of the first `count`.
    fn last_of_unhandled(&self, mut count: u64) -> Option<Seq> {
        let mut last = None;
        for run in &self.runs {
            let len = run.len.min(count);
            last = Some(Seq::new(run.seq + len - 1));
            count -= len;
            if count == 0 {
                break;
            }
        }
        last
    }
}
