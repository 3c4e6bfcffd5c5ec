//! `Engine::close`: refuses new messages, waits until the sent ones are received, then closes everything.
//!
//! ```text
//!   refused        no sender joins any more, and no send begins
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
//! Only a send that had begun before the close can publish, so the drain is repeated a limited number of times.
//!
//! **When all is quiet.** [`Engine::close_when_quiet`](crate::Engine::close_when_quiet) leaves out the first two steps
//! until its time is up. So senders go on, and the drain is repeated until one check finds everything received. A
//! receiver without a `Progress` publishes nothing when it asks again. So the close looks now and then whether it has
//! parked, for a limited time.
//!
//! **The report** is made when every sender has the flag CLOSED, and before any receiver learns of the end. A receiver
//! that learned of it could leave, and drop what was published after the last pass. So no message is lost without being
//! reported. Marks that were submitted until then get their numbers before that: an answer to a message that was
//! received counts as sent, too.
//!
//! **The drain** goes through the receivers, and waits for one after the other. `receive/endpoint/mod.rs` says
//! what wakes it. Threads and tasks take the same [steps](Step); a task yields between them.

use std::collections::BTreeMap;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use crate::engine::clock::Seq;
use crate::engine::driver::{Alive, CloseAttempt, Shard, TaskWait};
use crate::engine::lane::LaneState;
use crate::engine::receive::{Endpoint, MessageInWork, Remainder};
use crate::engine::trace;
use crate::engine::wait::{Deadline, Parker};
use crate::sync::{Arc, QUIET_PATIENCE, Sleep, back_off, block_on, cooperative};

/// A task yields when it has looked at so many shards and receivers.
const LOOKS_PER_STEP: usize = 256;

/// The time between two looks at a receiver that may be at work.
const LOOK_AGAIN: Duration = Duration::from_millis(1);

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
    has_stopped_senders: bool,
    /// What this round of the drain has yet to look at: first the shards, then the receivers.
    shards: Alive<Shard>,
    receivers: Vec<Arc<Endpoint>>,
    /// This round has waited, so the receivers that it has passed can have new messages.
    has_waited: bool,
    /// Until when the close waits for each message in work. A further message of a receiver gets a new deadline.
    patience: BTreeMap<MessageInWork, Option<Deadline>>,
}

/// What the thread or task of a close does next.
enum Step {
    Yield,
    Pause,
    Wait(Remainder),
    Return(Closing),
}

impl<'a> Close<'a> {
    pub(super) fn begin(shard: &'a Arc<Shard>, within: Duration, stop: StopSenders) -> Self {
        let mut close = Self {
            shard,
            deadline: Deadline::after(within),
            before: shard.discarded(),
            has_stopped_senders: false,
            shards: Alive::new(),
            receivers: Vec::new(),
            has_waited: false,
            patience: BTreeMap::new(),
        };
        if stop == StopSenders::AtOnce {
            close.stop_senders();
        }
        close.begin_round();
        close
    }

    pub(super) fn wait(mut self) -> Closing {
        loop {
            match self.step() {
                Step::Yield => {}
                Step::Pause => block_on(Sleep::after(LOOK_AGAIN)),
                Step::Wait(mut remainder) => {
                    while !self.shard.park_once(&mut remainder, self.deadline) && !self.is_late() {}
                }
                Step::Return(closing) => return closing,
            }
        }
    }

    pub(super) async fn wait_async(mut self) -> Closing {
        let mut limit = Sleep::after(self.deadline.map_or(Duration::MAX, Deadline::time_left));
        loop {
            match self.step() {
                Step::Yield => yield_task().await,
                Step::Pause => Sleep::after(LOOK_AGAIN).await,
                Step::Wait(mut remainder) => {
                    let mut task_wait = TaskWait::default();
                    let done_or_late =
                        poll_fn(|cx| match self.shard.poll(&mut remainder, &mut task_wait, cx) {
                            Poll::Ready(_) => Poll::Ready(()),
                            Poll::Pending => Pin::new(&mut limit).poll(cx),
                        });
                    cooperative(done_or_late).await;
                }
                Step::Return(closing) => return closing,
            }
        }
    }

    fn step(&mut self) -> Step {
        // The last round waits for no receiver. It gives the remaining messages their numbers.
        let is_last = self.is_late() || self.shard.is_poisoned();
        if is_last && !self.has_stopped_senders {
            self.stop_senders();
            self.begin_round();
        }

        for _ in 0..LOOKS_PER_STEP {
            if let Some(shard) = self.shards.pop() {
                shard.run_until_idle();
            } else if let Some(receiver) = self.receivers.last().filter(|_| !is_last) {
                if let Some(remainder) = receiver.remainder() {
                    self.has_waited = true;
                    return Step::Wait(remainder);
                }
                self.receivers.pop();
            } else if self.has_waited {
                self.begin_round();
            } else if !self.is_quiet() {
                self.begin_round();
                return Step::Pause;
            } else if let Some(closing) = self.try_finish(is_last) {
                return Step::Return(closing);
            } else {
                self.begin_round();
                break;
            }
        }
        Step::Yield
    }

    fn begin_round(&mut self) {
        self.shards = self.shard.shards();
        // The oldest shard gets its numbers first.
        self.shards.reverse();
        self.receivers = Endpoint::all(self.shard);
        self.has_waited = false;
    }

    fn is_late(&self) -> bool {
        self.deadline.is_some_and(Deadline::has_passed)
    }

    fn stop_senders(&mut self) {
        stop_senders(self.shard);
        self.has_stopped_senders = true;
    }

    /// Whether no receiver is left to wait for that may still send because of its last message.
    fn is_quiet(&mut self) -> bool {
        let Some(patience) = QUIET_PATIENCE.filter(|_| !self.has_stopped_senders) else {
            return true;
        };

        let earlier = std::mem::take(&mut self.patience);
        for receiver in Endpoint::all(self.shard) {
            if let Some(message) = receiver.message_in_work() {
                let until = earlier.get(&message).copied();
                self.patience.insert(message, until.unwrap_or_else(|| Deadline::after(patience)));
            }
        }
        self.patience.keys().all(|&message| !self.has_patience_for(message))
    }

    /// Whether the close still waits for this message before it stops the senders.
    fn has_patience_for(&self, message: MessageInWork) -> bool {
        let until = self.patience.get(&message).copied().flatten();
        let is_over = until.is_some_and(Deadline::has_passed);
        QUIET_PATIENCE.is_some() && !self.has_stopped_senders && !is_over
    }

    /// Closes everything after a drain. None if another message has come meanwhile, and there is time for it.
    fn try_finish(&self, is_last: bool) -> Option<Closing> {
        let shard = self.shard;
        let is_done = |receiver: &Arc<Endpoint>| {
            receiver.is_drained()
                && !receiver.message_in_work().is_some_and(|message| self.has_patience_for(message))
        };
        let find_left = || {
            if Endpoint::all(shard).iter().all(is_done) {
                return Some(Vec::new());
            }
            is_last.then(|| left_in(shard))
        };
        let closing =
            match shard.try_close(self.has_stopped_senders, find_left, |left| self.report(left)) {
                CloseAttempt::Closed(closing) => closing,
                CloseAttempt::NotDrained => return None,
                CloseAttempt::AlreadyClosed => self.report(left_in(shard)),
            };
        trace::closed(
            closing.clock,
            closing.left.len(),
            closing.discarded,
            closing.discarded_before,
        );
        Some(closing)
    }

    fn report(&self, left: Vec<Left>) -> Closing {
        // A receiver that has left during the decision can have taken the message of a suspended sender.
        Endpoint::all(self.shard)
            .iter()
            .for_each(|receiver| receiver.wait_until_discards_counted());
        Closing {
            clock: Seq::new(self.shard.clock().now()),
            left,
            discarded: self.shard.discarded() - self.before,
            discarded_before: self.before,
        }
    }
}

/// Has the executor poll the task again, behind its other tasks.
async fn yield_task() {
    let mut has_yielded = false;
    let once = poll_fn(|cx| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    });
    once.await;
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
    // A publisher can wait until it is closed. One that registers later finds the flag, through the lock of the list.
    shard.global.clock_waiters.wake(u64::MAX);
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

/// The receivers that have not received everything, or have not handled it.
fn left_in(shard: &Shard) -> Vec<Left> {
    let receivers = Endpoint::all(shard);
    // The report lacks a receiver that is leaving. It has to count its messages before their lanes are closed.
    receivers.iter().for_each(|receiver| receiver.wait_until_discards_counted());
    receivers.iter().filter_map(|receiver| Left::at(receiver)).collect()
}

// ---------------------------------------------------------------------------------------------------------------------
// `Closing`: the report on a closed engine.

/// A report on a closed engine: what was not received, and why. Returned by [`Engine::close`](crate::Engine::close).
///
/// It prints as text, with a line for each receiver that left something. [Embedding](crate::manual::embedding#closing)
/// says how a program ends.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
#[must_use = "it says whether anything was left"]
pub struct Closing {
    /// The last sequence number that was assigned.
    pub clock: Seq,
    /// The receivers that did not receive everything that was sent to them, or did not [finish](Left::unfinished) it.
    pub left: Vec<Left>,
    /// How many messages were dropped with their receivers during the close.
    pub discarded: u64,
    /// How many messages were dropped with their receivers before the close began.
    ///
    /// A receiver that was dropped while it had unread messages is the cause, also if its thread has panicked. So is a
    /// journal that has failed before it had stored them, and a worker with a `Progress` that has panicked at a
    /// message. What a removed member of a group has missed is not counted: see
    /// [`ReceiverStats::missed`](crate::ReceiverStats::missed).
    pub discarded_before: u64,
}

/// The messages that were sent to a receiver, and that it has not received or not finished.
///
/// A receiver that was dropped has nothing unfinished, also if its thread has panicked.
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

impl Left {
    /// Returns what a receiver has left, if anything.
    pub(super) fn at(endpoint: &Endpoint) -> Option<Self> {
        let (all, numbered) = endpoint.left_unread();
        let holder = || Holder { id: endpoint.id, name: endpoint.name.clone() };
        (all > 0 || endpoint.is_unfinished()).then(|| Self {
            receiver: holder(),
            unread: numbered,
            unnumbered: all - numbered,
            unfinished: all == 0,
            held_by: vec![holder()],
        })
    }
}
