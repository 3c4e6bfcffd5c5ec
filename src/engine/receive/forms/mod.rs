//! The forms of receiving, which `Receiver` and `Merge` share: blocking, with a time limit, `try_`, and in a task.
//!
//! ```text
//!   Receiver ──▶ EventReader ─┐                       ┌─ finds what comes next, waits for it
//!                             ├─ Reader ◀── Waiter ───┤
//!   Merge ─────▶ MergeReader ─┘                       └─ takes it
//! ```
//!
//! Each form first *finds* the kind of the next event, which moves no message, and then *takes* the event. A message
//! can be lost in between, if a group removes the receiver. Then the form looks again.
//!
//! In reading order:
//!
//! - [`event`]: what a receiver returns.
//! - [`Reader`] and [`Waiter`] here: what the forms need of a receiver or a merge, and what they keep between calls.
//! - [`thread`], [`task`]: the forms.

mod event;
mod task;
mod thread;

pub use event::Event;
pub(super) use event::Next;
pub(super) use task::{EventStream, Receiving, WaitGuard};

use super::progress::Dependencies;
use super::reader::Look;
use crate::engine::clock::Seq;
use crate::engine::driver::{Caller, Condition, OnClock, Pace, Policy, Shard, TaskWait};
use crate::engine::lane::Notice;
use crate::engine::wait::Parker;
use crate::sync::{Arc, Budget, SPIN_ROUNDS};

/// Finds and takes the events of a receiver, or of a merge.
pub(super) trait Reader {
    type Message;

    /// Finds whether a message may be taken. Has the new messages of one source numbered for that, without a pass.
    ///
    /// After another answer, a notice, the clock or the end may still come next.
    fn look(&mut self) -> Look;

    /// Whether a message was handed out, and may be returned.
    fn find_at_hand(&mut self) -> bool;

    /// Finds whether a message or a notice comes next, or the end. None if it is too early to say.
    fn find_message(&mut self) -> Option<Next>;

    /// Finds the next message or notice, else the clock if it has moved, else the end.
    fn find_event(&mut self) -> Option<Next>;

    /// Takes the next message if that needs no look. None also if the message that was found is lost.
    fn take_at_hand(&mut self) -> Option<(Seq, Self::Message)>;

    /// Takes the message that was found. None if it is lost.
    fn take_message(&mut self) -> Option<(Seq, Self::Message)>;

    /// Takes the notice that was found.
    fn take_notice(&mut self) -> Option<(Seq, Notice)>;

    /// Notes that the clock that was found is returned.
    fn take_clock(&mut self, clock: Seq);

    /// Whether a pass can find something.
    fn needs_pass(&self) -> bool;

    /// Whether the reader, or one of its inputs, is behind other receivers.
    fn is_behind(&self) -> bool;

    /// Whether the reader's messages come in bursts.
    fn is_in_stream(&self) -> bool {
        false
    }

    /// How the reader waits for a message that depends on nothing but its own lanes.
    fn plain_policy(&self) -> Policy {
        Policy::MESSAGE
    }

    /// Has the senders wake the reader, which is about to park. True if a heavy barrier has to follow.
    fn request_wakeups(&mut self) -> bool;

    /// Calls `each` for the dependencies of each receiver that may be behind others.
    fn for_dependencies(&mut self, each: impl FnMut(&mut Dependencies));

    /// Leaves the waiter lists of the receivers ahead.
    fn withdraw(&mut self) {
        self.for_dependencies(Dependencies::withdraw);
    }

    /// The [look](Self::look) of a call that may wait. It leaves new messages to a pass if more of them should gather.
    #[inline(always)]
    fn look_unless_gathering(&mut self) -> Look {
        if !self.is_gathering() {
            return self.look();
        }
        if self.find_at_hand() { Look::Found } else { Look::NeedsPass }
    }

    /// Whether that look finds a message.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn find_ready(&mut self) -> bool {
        self.look_unless_gathering() == Look::Found
    }

    // How a reader paces its calls.

    /// Whether messages come in bursts, and the next one has yet to gather.
    fn is_gathering(&self) -> bool {
        false
    }

    /// Lets messages gather before a blocking call for messages looks for them. Calls for events do not pause.
    fn pause_if_due(&mut self) {}

    /// Spins on the lanes for a moment. True if there may be something to find.
    fn spin(&mut self) -> bool {
        false
    }

    /// Notes what a call has done so far, by which a batch decides whether it looks for more.
    fn note(&mut self, _phase: CallPhase) {}

    /// Notes that a `try_` call has found nothing.
    fn note_empty_try(&self) {}

    /// Takes the event that was found; `Some(None)` at the end. None if it is lost.
    fn take_event(&mut self, next: Next) -> Option<Option<Event<Self::Message>>> {
        let event = match next {
            Next::Message => self.take_message().map(|(seq, it)| Event::Message(seq, it))?,
            Next::Notice => self.take_notice().map(|(seq, it)| Event::Notice(seq, it))?,
            Next::Clock(clock) => {
                self.take_clock(clock);
                Event::Clock(clock)
            }
            Next::Closed => return Some(None),
        };
        Some(Some(event))
    }
}

/// See [`Reader::note`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallPhase {
    BatchBegins,
    HasRunPass,
    Waits,
}

/// Where a receiver or a merge waits, and what its task has done.
#[derive(Default)]
#[repr(C)] // the short cut writes the last field
pub(super) struct Waiter {
    /// None for a merge of nothing, which is closed.
    pub(super) shard: Option<Arc<Shard>>,
    pub(super) parker: Arc<Parker>,
    pub(super) task_wait: TaskWait,
    pub(super) budget: Budget,
    /// As a `Stream` of messages, it has returned `None`.
    pub(super) has_ended: bool,
    /// As a `Stream` of messages, it has passed over so many notices.
    pub(super) passed_notices: u64,
    /// How many `try_` calls have needed no pass, since the last sweep or short cut.
    pub(super) empty_tries: u32,
}

impl Waiter {
    pub(super) fn new(shard: Arc<Shard>, parker: Arc<Parker>) -> Self {
        Self {
            shard: Some(shard),
            parker,
            task_wait: TaskWait::default(),
            budget: Budget::default(),
            has_ended: false,
            passed_notices: 0,
            empty_tries: 0,
        }
    }

    /// Has a parked task poll again, because it waits for something else from now on.
    pub(super) fn restart(&mut self) {
        self.parker.wake();
        self.task_wait.finish();
    }
}

/// How a reader has to wait for a message.
fn message_policy(reader: &impl Reader, shard: &Shard) -> Policy {
    // In a follower, any idle forwarder can hold back a message, even one with another receiver.
    if shard.is_follower() {
        event_policy(reader)
    } else if reader.is_behind() {
        Policy { on_clock: OnClock::End, is_behind: true, pace: at_once(reader), ..Policy::MESSAGE }
    } else {
        reader.plain_policy()
    }
}

/// How a reader has to wait for an event.
fn event_policy(reader: &impl Reader) -> Policy {
    Policy { is_behind: reader.is_behind(), pace: at_once(reader), ..Policy::EVENT }
}

/// The pace of a wait that lets no messages gather.
fn at_once(reader: &impl Reader) -> Pace {
    if reader.is_in_stream() { Pace::AtOnceInStream } else { Pace::AtOnce }
}

/// `find` has found what comes next for a reader.
///
/// A pass publishes runs, notices and the end, and wakes the reader's parker. The clock and the receivers ahead wake it
/// through their lists.
struct Found<'a, R> {
    reader: &'a mut R,
    find: &'a mut dyn FnMut(&mut R) -> Option<Next>,
    policy: Policy,
    caller: Caller,
    parker: &'a Arc<Parker>,
    /// What the last look has found. The end, if the engine has ended before that.
    next: Next,
    /// The answer of a look that the caller has just made.
    first_look: Option<Look>,
    /// Whether any move of the clock wakes the reader. None before it takes the parking steps.
    is_on_clock: Option<bool>,
}

impl<'a, R> Found<'a, R> {
    fn new(
        reader: &'a mut R,
        find: &'a mut dyn FnMut(&mut R) -> Option<Next>,
        policy: Policy,
        caller: Caller,
        parker: &'a Arc<Parker>,
    ) -> Self {
        Self {
            reader,
            find,
            policy,
            caller,
            parker,
            next: Next::Closed,
            first_look: None,
            is_on_clock: None,
        }
    }
}

impl<R: Reader> Condition for Found<'_, R> {
    fn policy(&self) -> Policy {
        self.policy
    }

    fn look(&mut self) -> bool {
        let Some(next) = (self.find)(self.reader) else {
            let Self { reader, parker, is_on_clock, .. } = self;
            if let Some(is_on_clock) = *is_on_clock {
                let mut may_sleep = true;
                reader.for_dependencies(|it| may_sleep &= it.may_sleep(is_on_clock));
                if !may_sleep {
                    parker.wake();
                }
            }
            return false;
        };
        self.next = next;
        true
    }

    fn look_while_spinning(&mut self, nth: u32) -> bool {
        // A message that comes during a yield waits for its end. The first yields come at once: the sender may need
        // this core.
        let may_spin = self.caller == Caller::Thread && self.policy.is_single;
        self.look() || may_spin && nth > SPIN_ROUNDS + 2 && self.reader.spin() && self.look()
    }

    fn needs_pass(&mut self) -> bool {
        self.first_look.take().unwrap_or_else(|| self.reader.look_unless_gathering())
            == Look::NeedsPass
    }

    fn needs_clock(&mut self) -> bool {
        let mut needs_clock = false;
        self.reader.for_dependencies(|it| needs_clock |= it.needs_clock());
        *self.is_on_clock.insert(needs_clock)
    }

    fn parker(&self) -> Option<&Arc<Parker>> {
        Some(self.parker)
    }

    fn announce(&mut self, parker: &Arc<Parker>) -> bool {
        let is_heavy = self.reader.request_wakeups();
        self.reader.for_dependencies(|it| it.announce(parker));
        // A wait for events does not ask whether it needs the clock.
        self.is_on_clock.get_or_insert(true);
        is_heavy
    }

    fn withdraw(&mut self) {
        self.reader.withdraw();
    }
}
