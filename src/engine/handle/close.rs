//! `Engine::close`: refuses new messages, waits until the sent ones are received, then closes everything.
//!
//! ```text
//!   join refused   no sender or receiver joins any more
//!   CLOSING        flag of each lane: what the sender has published counts as sent, and it sends nothing more
//!   drain          runs passes until every lane is read to its end, or the time is up
//!   SUSPENDED      flag of each lane: the sender waits. Is everything received? If not, back to the drain
//!   CLOSED         flag of each lane: no pass runs any more, and messages without a number return to their sender
//! ```
//!
//! **A message that is published meanwhile.** A sender loads its lane's flags after each publication.
//!
//! - It finds CLOSING: the message counts as sent. It is received like the others, or reported as left.
//! - It finds CLOSED: the message never gets a number, so the sender takes it back.
//! - It finds SUSPENDED: the sender waits until that is decided. So no message that counts as sent can come between the
//!   check that finds everything received, and the end.
//!
//! Each sender publishes at most once after CLOSING was set, so the drain is repeated a limited number of times.
//!
//! **When all is quiet.** [`Engine::close_when_quiet`](crate::Engine::close_when_quiet) leaves out the first two steps
//! until its time is up. So senders go on, and the drain is repeated until one check finds everything received.
//!
//! **The report** is made when every sender has the flag CLOSED, and before any receiver learns of the end. A receiver
//! that learned of it could leave, and drop what was published after the last pass. So no message is lost without being
//! reported. Marks that were submitted until then get their numbers before that: an answer to a message that was
//! received counts as sent, too.
//!
//! **What wakes the drain.** A receiver wakes it when it parks or is dropped. A receiver that stops after the last
//! message does neither, so the drain also checks every few milliseconds. A wake-up for each message would cost every
//! message.

use std::collections::HashSet;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use crate::engine::board::ReceiverStats;
use crate::engine::clock::Seq;
use crate::engine::driver::{CloseAttempt, Condition, Shard, TaskWait, WaitFor};
use crate::engine::lane::LaneState;
use crate::engine::stats::Stats;
use crate::engine::trace;
use crate::engine::wait::{Deadline, Parker, WaiterId};
use crate::sync::{Arc, CLOSE_POLL_INTERVAL, Sleep, back_off};

/// A report on a closed engine: what was not received, and why. Returned by [`Engine::close`](crate::Engine::close).
///
/// It prints as text, with a line for each receiver that left something. [Embedding](crate::embedding#closing) says how
/// a program ends.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
#[must_use = "it tells whether anything was left"]
pub struct Closing {
    /// The last sequence number that was assigned.
    pub clock: Seq,
    /// The receivers that did not receive everything that was sent to them, or did not [finish](Left::unfinished) it.
    pub left: Vec<Left>,
    /// How many messages were dropped with their receivers during the close.
    ///
    /// If a receiver is being dropped at this moment, this can include one message that returns to its sender.
    pub discarded: u64,
    /// How many messages were dropped with their receivers before the close began.
    ///
    /// A receiver that was dropped while it had unread messages is the cause, also if its thread has panicked. What a
    /// removed member of a group has missed is not counted: see
    /// [`ReceiverStats::missed`](crate::ReceiverStats::missed).
    #[cfg_attr(feature = "serde", serde(default))]
    pub discarded_before: u64,
}

/// The messages that were sent to a receiver, and that it has not received or not finished.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Left {
    /// The receiver.
    pub receiver: Holder,
    /// How many messages have a number and were not received. The receiver can still read those that were handed out.
    pub unread: u64,
    /// How many messages have no number, and never get one.
    ///
    /// This can include a message that returns to its sender at this moment.
    pub unnumbered: u64,
    /// The receiver has received everything, but has not handled all of it.
    ///
    /// That is known only if the program holds a [`Progress`](crate::Progress) of the receiver.
    #[cfg_attr(feature = "serde", serde(default))]
    pub unfinished: bool,
    /// The receivers that blocked these messages: the receiver itself, since no receiver keeps a message from another.
    pub held_by: Vec<Holder>,
}

/// Names a receiver in a report.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Holder {
    /// The receiver's id: [`Address::id`](crate::Address::id).
    pub id: u64,
    /// The receiver's name, if it was given one.
    pub name: Option<Box<str>>,
}

impl Closing {
    /// Returns whether everything that was sent was received, since the engine was made.
    ///
    /// A member of a group that was dropped with unread broadcasts makes this false. The broadcasts that a member has
    /// skipped do not. To judge only the close itself, read [`left`](Self::left) and [`discarded`](Self::discarded).
    pub fn is_clean(&self) -> bool {
        self.left.is_empty() && self.discarded == 0 && self.discarded_before == 0
    }
}

impl fmt::Display for Closing {
    /// Writes a line for each receiver that left something, and one for each count of dropped messages.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { clock, left, discarded, discarded_before } = self;
        if self.is_clean() {
            return write!(f, "all received up to {clock}");
        }
        let mut line = "";
        for Left { receiver, unread, unnumbered, unfinished, held_by } in left {
            write!(f, "{line}{receiver}: {unread} not received, {unnumbered} without a number")?;
            if *unfinished {
                f.write_str(", not all handled")?;
            }
            for (nth, holder) in held_by.iter().enumerate() {
                write!(f, "{} {holder}", if nth == 0 { "; held by" } else { "," })?;
            }
            line = "\n";
        }
        if *discarded > 0 {
            write!(f, "{line}{discarded} not received by receivers that have gone")?;
            line = "\n";
        }
        if *discarded_before > 0 {
            write!(f, "{line}{discarded_before} not received by receivers that had gone before")?;
        }
        Ok(())
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => f.write_str(name),
            None => write!(f, "receiver {}", self.id),
        }
    }
}

/// Until when senders may go on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StopSenders {
    /// The close has begun.
    AtOnce,
    /// Everything is received, or the time is up.
    WhenQuiet,
}

/// A close that has begun: see [`Engine::close`](crate::Engine::close).
pub(super) struct Close<'a> {
    shard: &'a Arc<Shard>,
    deadline: Option<Deadline>,
    /// How many messages were discarded before.
    before: u64,
}

impl<'a> Close<'a> {
    pub(super) fn begin(shard: &'a Arc<Shard>, within: Duration, stop: StopSenders) -> Self {
        let close = Self { shard, deadline: Deadline::after(within), before: shard.discarding() };
        if stop == StopSenders::AtOnce {
            stop_senders(shard);
        }
        close
    }

    pub(super) fn wait(self) -> Closing {
        let mut drained = self.drained();
        loop {
            if self.shard.park_once(&mut drained, self.deadline)
                && let Some(closing) = self.try_finish()
            {
                return closing;
            }
        }
    }

    pub(super) async fn wait_async(self) -> Closing {
        loop {
            let (mut drained, mut task_wait) = (self.drained(), TaskWait::default());
            let mut interval = Sleep::after(CLOSE_POLL_INTERVAL.unwrap_or(Duration::MAX));
            let is_drained =
                poll_fn(|cx| match self.shard.poll(&mut drained, &mut task_wait, cx) {
                    Poll::Ready(_) => Poll::Ready(true),
                    Poll::Pending => Pin::new(&mut interval).poll(cx).map(|()| false),
                });
            if is_drained.await
                && let Some(closing) = self.try_finish()
            {
                return closing;
            }
        }
    }

    fn drained(&self) -> Drained<'a> {
        Drained { shard: self.shard, deadline: self.deadline, id: None }
    }

    /// Closes everything after a drain. None if another message has come meanwhile.
    fn try_finish(&self) -> Option<Closing> {
        let Self { shard, deadline, .. } = *self;
        if deadline.is_some_and(Deadline::has_passed) {
            stop_senders(shard);
        }
        let report_on = |stats: &Stats| self.report(stats.clock, left_in(shard, stats));
        let closed = shard.try_close(
            || drain_end(shard, deadline),
            |end| match end {
                // No statistics: they would include messages that are returning to their senders.
                DrainEnd::AllReceived => self.report(Seq::new(shard.clock().now()), Vec::new()),
                DrainEnd::Timeout => report_on(&Stats::without_dispatcher(shard)),
            },
        );
        let closing = match closed {
            CloseAttempt::Closed(closing) => closing,
            CloseAttempt::NotDrained => return None,
            CloseAttempt::AlreadyClosed => report_on(&Stats::of(shard)),
        };
        trace::closed(
            closing.clock,
            closing.left.len(),
            closing.discarded,
            closing.discarded_before,
        );
        Some(closing)
    }

    fn report(&self, clock: Seq, left: Vec<Left>) -> Closing {
        let total = self.shard.discarding();
        // The total can be lower than before, when a receiver has finished leaving: see `Closing::discarded`.
        let discarded_before = total.min(self.before);
        Closing { clock, left, discarded: total - discarded_before, discarded_before }
    }
}

/// Why the drain has ended.
enum DrainEnd {
    AllReceived,
    Timeout,
}

/// Returns why the drain has ended, or none if it has not.
fn drain_end(shard: &Shard, deadline: Option<Deadline>) -> Option<DrainEnd> {
    if shard.engine.receivers.all().iter().all(|receiver| receiver.is_drained()) {
        return Some(DrainEnd::AllReceived);
    }
    deadline.is_some_and(Deadline::has_passed).then_some(DrainEnd::Timeout)
}

/// Sets the flag CLOSING on every lane, so that nothing more is sent.
fn stop_senders(shard: &Shard) {
    shard.global.start_closing();
    for receiver in shard.engine.receivers.all() {
        // The shards know only the lanes that have joined. The sender of another one can wait until it is closed.
        receiver.for_lanes_with_bell(&|lane| {
            lane.begin_closing();
            if lane.is_unjoined() {
                lane.parker().wake();
            }
        });
    }
    // A shard that is added after this finds the flag, through the lock of the list.
    shard.shards().iter().for_each(|shard| stop_senders_of(shard));
}

fn stop_senders_of(shard: &Shard) {
    // A source that has not found the flag is in the list after this.
    drop(shard.lock_topology());
    let mut attempt = 0_u32;
    let parkers = loop {
        attempt = attempt.saturating_add(1);
        shard.pass_or_request();
        let stopped = shard.try_query(|dispatcher| {
            // Only a shard that has applied all joins knows every lane.
            let lanes = dispatcher.is_current().then(|| dispatcher.lanes())?;
            Some(lanes.inspect(|lane| lane.begin_closing()).map(parker_of).collect::<Vec<_>>())
        });
        match stopped.flatten() {
            Some(parkers) => break parkers,
            None if shard.is_poisoned() => return,
            None => back_off(attempt),
        }
    };
    // `wake` is a read-modify-write. A sender that waits for a free slot has registered before it, and is woken. Or it
    // registers later, and its barrier, which follows, acquires CLOSING. Senders that publish meanwhile find SUSPENDED
    // or CLOSING: see the module's documentation.
    for parker in parkers {
        parker.wake();
    }
}

fn parker_of(lane: &LaneState) -> Arc<Parker> {
    lane.parker().clone()
}

/// The drain has ended. Receivers publish their heads, and wake the waiters of the drain when they park or leave.
struct Drained<'a> {
    shard: &'a Shard,
    deadline: Option<Deadline>,
    /// The place among the waiters of the drain.
    id: Option<WaiterId>,
}

impl Condition for Drained<'_> {
    fn kind(&self) -> WaitFor {
        WaitFor::Drain
    }

    fn look(&mut self) -> bool {
        self.shard.shards().iter().for_each(|shard| shard.run_until_idle());
        self.shard.is_poisoned() || drain_end(self.shard, self.deadline).is_some()
    }

    fn announce(&mut self, parker: &Arc<Parker>) -> bool {
        self.withdraw();
        self.id = Some(self.shard.engine.drain_waiters.add(parker, 0));
        // Receivers pass only a light barrier.
        true
    }

    fn withdraw(&mut self) {
        self.id.take().into_iter().for_each(|id| self.shard.engine.drain_waiters.remove(id));
    }
}

impl Drop for Drained<'_> {
    fn drop(&mut self) {
        self.withdraw();
    }
}

/// The receivers that have not received everything, or have not handled it.
fn left_in(shard: &Shard, stats: &Stats) -> Vec<Left> {
    let receivers = shard.engine.receivers.all();
    let unfinished: HashSet<u64> = receivers.iter().filter_map(|it| it.unfinished_id()).collect();
    let is_left = |it: &&ReceiverStats| it.depth > 0 || unfinished.contains(&it.id);
    stats.receivers.iter().filter(is_left).map(Left::of).collect()
}

impl Holder {
    fn of(ReceiverStats { id, name, .. }: &ReceiverStats) -> Self {
        Self { id: *id, name: name.clone() }
    }
}

impl Left {
    fn of(stats @ &ReceiverStats { depth, lag, .. }: &ReceiverStats) -> Self {
        let (receiver, held_by) = (Holder::of(stats), vec![Holder::of(stats)]);
        Self { receiver, unread: lag, unnumbered: depth - lag, unfinished: depth == 0, held_by }
    }
}
