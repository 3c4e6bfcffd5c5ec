//! `Recalls`: a worker's end of a link. It withdraws the jobs that the worker has not begun, and answers queries.
//!
//! The lane counts the jobs that it has carried: their *positions*. The link also counts those that could not be
//! decoded: its *indices*. Recalls name positions, so a worker keeps its lane.

use std::collections::VecDeque;
use std::time::Duration;

use super::responder::Responder;
use crate::Engine;
use crate::node::Ended;
use crate::node::codec::Agreed;
use crate::node::link::record::{Incoming, Note, Status};
use crate::node::link::{Closing, Handover, Outcomes, Reception, Recipient, Subscription};
use crate::node::time::now;
use crate::node::wire::LinkEnd;

/// A look of a worker shows that it is idle only if it has come between two queries that are at most so far apart.
/// The queries of one wait are a round trip apart, which can be long on a crowded line.
const RECENT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Recalls {
    prefetch: usize,
    /// For the gaps that matter to unread jobs: the position after one, and how many there have been by then.
    gaps: VecDeque<(u64, u64)>,
    /// The position after the last job that was recalled.
    recalled_below: u64,
    /// The number of the recall after which the publisher waits to hear that the worker is ready.
    open_recall: Option<u64>,
    /// The publisher waits to hear which jobs were withdrawn.
    is_recalled: bool,
    /// The publisher waits for the answer to this query.
    query: Option<u64>,
}

impl Recalls {
    fn gaps_before(&self, position: u64) -> u64 {
        let before = self.gaps.partition_point(|(after, _)| *after <= position);
        before.checked_sub(1).map_or(0, |last| self.gaps[last].1)
    }

    /// A receiver that is dropped drops the replies of its unread requests. That must not count as a response.
    pub(super) fn recall_if_dropped(&mut self, lane: &mut Handover) {
        if lane.sink.is_closed() && lane.sink.address().has_left() {
            self.recall(lane);
        }
    }

    /// Returns the number of the last recall, once, when the worker has passed the jobs that were withdrawn.
    pub(super) fn take_ready(&mut self, lane: &Handover) -> Option<u64> {
        self.open_recall?;
        let has_passed = read_up_to(lane) >= self.recalled_below;
        let is_closed = lane.sink.is_closed();
        self.open_recall.take_if(|_| has_passed || is_closed).filter(|_| !is_closed)
    }

    /// Returns the answer to a query. The publisher must get it behind the rejections of the jobs that were recalled.
    pub(super) fn status(&self, lane: &mut Handover, query: u64) -> Status {
        let decided = lane.sink.decided().min(lane.placed());
        let unread = lane.sink.address().unread();
        Status {
            query,
            begun_below: decided + self.gaps_before(decided),
            begun_total: lane.subscription.activity.begun(),
            others_waiting: unread.saturating_sub(lane.sink.unread()),
            is_idle: is_idle(lane) && unread == 0,
        }
    }
}

/// Returns a position up to which the worker has emptied the lane.
fn read_up_to(lane: &Handover) -> u64 {
    lane.placed().saturating_sub(lane.sink.unread())
}

/// Whether the worker would begin a job now.
///
/// One empty look does not show that: the worker may write its batch, or have gone on with another input.
/// A stream or a pinned future even leaves its waker behind then. The prompt takes that waker, and only a worker
/// that really waits has registered again by the next query.
fn is_idle(lane: &mut Handover) -> bool {
    if !lane.subscription.activity.has_run_out() {
        return false;
    }
    let is_recent = lane.checked_at().is_some_and(|at| now() - at <= RECENT);
    let has_looked = lane.check(lane.subscription.activity.begun()) > 0 && is_recent;
    lane.sink.prompt() || has_looked || lane.subscription.activity.is_polling()
}

impl Reception for Recalls {
    fn has_labels(&self) -> bool {
        true
    }

    fn backlog_max(&self) -> Option<usize> {
        None
    }

    fn handle_note(&mut self, lane: &mut Handover, note: Note<'_>) {
        match note {
            Note::Abandoned(index) => {
                Responder::of(&mut *lane.outcomes).into_iter().for_each(|it| it.abandon(index));
            }
            Note::Recall(number) => {
                self.recall(lane);
                self.open_recall = Some(number);
                self.is_recalled = true;
            }
            Note::Query(number) => self.query = Some(number),
            _ => {}
        }
    }

    fn add_gap(&mut self, lane: &Handover) {
        let placed = lane.placed();
        let count = self.gaps_before(placed) + 1;
        self.gaps.pop_back_if(|(position, _)| *position == placed);
        self.gaps.push_back((placed, count));
        // A receiver that is dropped empties its lane, and its jobs can still be recalled.
        let read = read_up_to(lane);
        while !lane.sink.is_closed() && self.gaps.get(1).is_some_and(|(next, _)| *next <= read) {
            self.gaps.pop_front();
        }
    }

    /// The publisher is told which jobs were withdrawn, of those that were placed.
    fn recall(&mut self, lane: &mut Handover) {
        let placed = lane.placed();
        for position in lane.sink.recall().take_while(|position| *position < placed) {
            lane.outcomes.add_recalled(position + self.gaps_before(position));
            self.recalled_below = position + 1;
        }
    }

    fn ask_to_complete(&mut self, _: &mut Handover, _: u64) -> Option<Closing> {
        Some(Closing::Asked)
    }

    fn take_news(&mut self, lane: &mut Handover) -> Vec<u8> {
        self.is_recalled = false;
        self.recall_if_dropped(lane);

        // A status can lead to `Closed`. So it is decided first, and follows all that was handled by then.
        let status = self.query.take().map(|query| self.status(lane, query));
        let mut news = lane.take_news();
        news.extend(self.take_ready(lane).into_iter().flat_map(Incoming::ready));
        news.extend(status.into_iter().flat_map(Status::to_request));
        news
    }

    /// Otherwise the worker would run out of jobs.
    fn urgent_count(&self) -> Option<u64> {
        Some(self.prefetch.div_ceil(2) as u64)
    }

    fn is_news_due(&self) -> bool {
        self.is_recalled || self.query.is_some()
    }

    fn is_open(&self, lane: &Handover) -> bool {
        lane.outcomes.is_open() || self.open_recall.is_some()
    }

    /// The link ends as soon as its jobs are finished.
    fn is_settled_by(&self, end: LinkEnd) -> bool {
        end.messages == Some(0)
    }
}

/// A worker or a server of this node, as its links see it.
pub(super) struct WorkerRecipient {
    pub(super) prefetch: usize,
    /// Creates the replies of a server.
    pub(super) replies: Option<Engine>,
}

impl Recipient for WorkerRecipient {
    fn new_outcomes(&self, of: &Subscription, answers: Option<Agreed>) -> Box<dyn Outcomes> {
        match &self.replies {
            Some(engine) => Box::new(Responder::new(engine.clone(), answers)),
            None => of.new_receipts(Some(self.prefetch)),
        }
    }

    fn new_reception(&self) -> Box<dyn Reception> {
        Box::new(Recalls { prefetch: self.prefetch, ..Recalls::default() })
    }

    /// The count is that of the unfinished jobs. Other workers get those, unless the publisher has left.
    fn count_lacking(&self, reason: Ended, unfinished: u64, _: u64) -> Option<u64> {
        (reason != Ended::Left || unfinished == 0).then_some(0)
    }

    /// A server is told nothing: the asker is.
    fn takes_gaps(&self) -> bool {
        self.replies.is_none()
    }
}
