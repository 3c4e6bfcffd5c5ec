//! `Handover`: gives the messages of one link to a subscriber, and recalls those that a worker has not begun.
//!
//! One run at a time waits for its sequence numbers. That tells the [`Outcomes`] the number of each message.
//!
//! The lane counts the messages that it has carried: their *positions*. The link also counts those that could not be
//! decoded: its *indices*. All waits are cancel safe, and None says that the receiver has gone.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::outcomes::Outcomes;
use super::sink::{Sink, Supply};
use crate::Seq;
use crate::engine::Activity;
use crate::node::identity::NodeId;
use crate::node::link::record::{Label, Status};
use crate::node::loss::Undeliverable;
use crate::node::pool::AnyMessage;
use crate::node::time::now;

/// A look of a worker shows that it is idle only if it has come between two queries that are at most so far apart.
/// The queries of one wait are a round trip apart, which can be long on a crowded line.
const RECENT: Duration = Duration::from_secs(5);

pub(crate) struct Handover {
    pub(crate) sink: Box<dyn Sink>,
    pub(crate) outcomes: Outcomes,
    /// How many messages the run has that waits for its numbers.
    run: Option<u64>,
    /// How many messages have their numbers, and the number of the last.
    placed: u64,
    pub(crate) last: Seq,
    /// Only the jobs of a worker can be recalled.
    is_worker: bool,
    /// For the gaps that matter to unread messages: the position after one, and how many there have been by then.
    gaps: VecDeque<(u64, u64)>,
    /// The position after the last message that was recalled.
    recalled_below: u64,
    /// The number of the recall after which the publisher waits to hear that the worker is ready.
    open_recall: Option<u64>,
    /// What the subscriber had done at the last check, if it had run out of messages.
    last_check: Option<Check>,
    /// How many messages had their numbers at the last call of [`renew_lane`](Self::renew_lane).
    placed_before: u64,
}

struct Check {
    at: Instant,
    /// How many messages the subscriber had taken.
    taken: u64,
    empty_looks: u64,
    /// How many checks have found new looks since it took the last one.
    rises: u32,
}

impl Handover {
    pub(crate) fn new(sink: Box<dyn Sink>, outcomes: Outcomes, is_worker: bool) -> Self {
        Self {
            sink,
            outcomes,
            run: None,
            placed: 0,
            last: Seq::ZERO,
            is_worker,
            gaps: VecDeque::new(),
            recalled_below: 0,
            open_recall: None,
            last_check: None,
            placed_before: 0,
        }
    }

    /// Whether a run has yet to be [placed](Self::place).
    pub(crate) fn has_run(&self) -> bool {
        self.run.is_some()
    }

    /// Waits for a free slot, and sends one run. Returns how many messages it has.
    pub(crate) async fn send_run(&mut self, node: &NodeId, supply: Supply<'_, '_>) -> Option<u64> {
        self.sink.wait_for_slot().await?;
        self.outcomes.begin_run();
        self.run = self.sink.send_run(node, self.outcomes.responder(), supply);
        self.run
    }

    /// Waits until the last run has its numbers.
    pub(crate) async fn place(&mut self) -> Option<()> {
        if let Some(len) = self.run {
            if len > 0 {
                self.last = self.sink.stamped().await?;
            }
            self.outcomes.end_run(len, self.last);
            self.placed += len;
            self.run = None;
        }
        Some(())
    }

    /// Exchanges an empty lane for a new one, which allocates its slots only for its first message. Returns false, and
    /// keeps the lane, if that has carried a message since the last call.
    ///
    /// Not for a worker, whose recalls name positions in the lane.
    pub(crate) fn renew_lane(&mut self) -> bool {
        if std::mem::replace(&mut self.placed_before, self.placed) != self.placed {
            return false;
        }
        let is_empty = !self.has_run() && self.sink.unread() == 0;
        // The receiver frees the old lane, and one that spins must not call the allocator.
        if is_empty && !self.sink.is_closed() && !self.sink.serves_spinning() {
            self.sink = self.sink.new_lane();
        }
        true
    }

    /// Sends one run of jobs of this node, and places it.
    pub(crate) async fn place_copies(
        &mut self,
        node: &NodeId,
        copies: &mut VecDeque<(Label, AnyMessage)>,
    ) -> Option<()> {
        if !self.has_run() {
            self.send_run(node, Supply::Copies(copies)).await?;
        }
        self.place().await
    }

    /// The next message does not reach the subscriber. The publisher is told the `rejection`, if there is one.
    pub(crate) fn add_gap(&mut self, rejection: Option<&Undeliverable>) {
        self.outcomes.add_gap(rejection);
        let count = self.gaps_before(self.placed) + 1;
        self.gaps.pop_back_if(|(position, _)| *position == self.placed);
        self.gaps.push_back((self.placed, count));
        // A receiver that is dropped empties its lane, and its messages can still be recalled.
        let read = self.read();
        while !self.sink.is_closed() && self.gaps.get(1).is_some_and(|(next, _)| *next <= read) {
            self.gaps.pop_front();
        }
    }

    fn gaps_before(&self, position: u64) -> u64 {
        let before = self.gaps.partition_point(|(after, _)| *after <= position);
        before.checked_sub(1).map_or(0, |last| self.gaps[last].1)
    }

    /// Returns a position up to which the subscriber has emptied the lane.
    fn read(&self) -> u64 {
        self.placed.saturating_sub(self.sink.unread())
    }

    /// Withdraws the jobs that the worker has not begun. The publisher is told which, of those that were placed.
    pub(crate) fn recall(&mut self) {
        if !self.is_worker {
            return;
        }
        for position in self.sink.recall().take_while(|position| *position < self.placed) {
            self.outcomes.add_recalled(position + self.gaps_before(position));
            self.recalled_below = position + 1;
        }
    }

    /// A receiver that is dropped drops the replies of its unread requests. That must not count as a response.
    pub(crate) fn recall_if_dropped(&mut self) {
        if self.is_worker && self.sink.has_lost_receiver() {
            self.recall();
        }
    }

    /// Follows the publisher's recall with this number.
    pub(crate) fn answer_recall(&mut self, number: u64) {
        self.recall();
        self.open_recall = Some(number);
    }

    /// Returns the number of the last recall, once, when the worker has passed the jobs that were withdrawn.
    pub(crate) fn take_ready(&mut self) -> Option<u64> {
        self.open_recall?;
        let has_passed = self.read() >= self.recalled_below;
        let is_closed = self.sink.is_closed();
        self.open_recall.take_if(|_| has_passed || is_closed).filter(|_| !is_closed)
    }

    /// Returns the answer to a query. The publisher must get it behind the rejections of the jobs that were recalled.
    pub(crate) fn status(&mut self, query: u64, activity: &Activity) -> Status {
        let decided = self.sink.decided().min(self.placed);
        let unread = self.sink.unread_in_all_lanes();
        Status {
            query,
            begun_below: decided + self.gaps_before(decided),
            begun_total: activity.begun(),
            others_waiting: unread.saturating_sub(self.sink.unread()),
            is_idle: self.is_idle(activity) && unread == 0,
        }
    }

    /// Whether the worker would begin a job now.
    ///
    /// One empty look does not show that: the worker may write its batch, or have gone on with another input.
    /// A stream or a pinned future even leaves its waker behind then. The prompt takes that waker, and only a worker
    /// that really waits has registered again by the next query.
    fn is_idle(&mut self, activity: &Activity) -> bool {
        if !activity.has_run_out() {
            return false;
        }
        let is_recent = self.last_check.as_ref().is_some_and(|it| now() - it.at <= RECENT);
        let has_looked = self.check(activity.begun(), activity) > 0 && is_recent;
        self.sink.prompt() || has_looked || activity.is_polling()
    }

    /// Whether a plain subscriber has read all messages of the lane, and has asked for another one since.
    ///
    /// A batch ends with empty looks of its own, which can come long after it has emptied the lane. So the first rise
    /// of their count shows nothing.
    pub(crate) fn has_asked_again(&mut self, activity: &Activity) -> bool {
        self.sink.unread() == 0 && (self.check(self.placed, activity) > 1 || self.sink.prompt())
    }

    /// Checks a subscriber that has run out of messages after it has `taken` so many. Returns 0 if it has not looked
    /// since the last such check, and else how many checks have found new looks.
    fn check(&mut self, taken: u64, activity: &Activity) -> u32 {
        let empty_looks = activity.empty_looks();
        let before = self.last_check.take().filter(|it| it.taken == taken);
        let has_looked = before.as_ref().is_some_and(|it| empty_looks > it.empty_looks);
        let rises = before.map_or(0, |it| it.rises.saturating_add(has_looked.into()));
        self.last_check = Some(Check { at: now(), taken, empty_looks, rises });
        if has_looked { rises } else { 0 }
    }

    /// Whether the publisher has yet to be told something.
    pub(crate) fn is_open(&self) -> bool {
        self.outcomes.is_open() || self.open_recall.is_some()
    }
}
