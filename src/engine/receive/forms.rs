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
//! [`Reader`] and [`Waiter`] are what the forms need of a receiver or a merge, and what they keep between calls. The
//! forms for threads and for tasks follow them.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use futures_core::stream::FusedStream;

use super::progress::Dependencies;
use super::reader::Look;
use crate::engine::clock::Seq;
use crate::engine::driver::{
    Caller, Condition, OnClock, Pace, Policy, Shard, TaskWait, Unfinished,
};
use crate::engine::error::{RecvError, RecvTimeoutError, TryRecvError};
use crate::engine::lane::Notice;
use crate::engine::wait::{Deadline, Parker};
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

// ---------------------------------------------------------------------------------------------------------------------
// What a receiver returns.

/// What a receiver returns: a message, a notice, or how far the clock has come.
///
/// Each event says that the receiver has received everything with a lower sequence number that was meant for it. So a
/// time window that ends at t is complete after any event above t, or after `Clock(t)`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum Event<T> {
    /// A message and its sequence number.
    Message(Seq, T),
    /// The receiver has received everything up to this sequence number that was meant for it.
    ///
    /// The number is higher than that of any earlier event. Between two calls, only the last move of the clock is
    /// reported.
    Clock(Seq),
    /// A notice and its sequence number. It cannot be serialized, because its value can be of any type.
    #[cfg_attr(feature = "serde", serde(skip))]
    Notice(Seq, Notice),
}

/// The kind of event that comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Message,
    Notice,
    Clock(Seq),
    Closed,
}

impl Next {
    /// Succeeds if a message comes next.
    #[inline]
    pub(super) fn expect_message(self) -> Result<(), RecvError> {
        match self {
            Self::Message => Ok(()),
            Self::Notice => Err(RecvError::Notice),
            Self::Clock(_) | Self::Closed => Err(RecvError::Closed),
        }
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// The forms of receiving for threads: blocking, with a time limit, and `try_`.

/// A loop that finds nothing sweeps after so many tries. So the clock moves in a program that only polls.
const EMPTY_TRIES_PER_SWEEP: u32 = 256;

impl Waiter {
    /// Receives the next message; waits for it until the deadline.
    #[inline(always)]
    pub(super) fn recv<R: Reader>(
        &self,
        reader: &mut R,
        deadline: Option<Deadline>,
    ) -> Result<(Seq, R::Message), RecvTimeoutError> {
        loop {
            self.ensure_message(reader, deadline)?;
            if let Some(message) = reader.take_message() {
                return Ok(message);
            }
        }
    }

    /// Receives the next message, if there is one now.
    #[inline(always)]
    pub(super) fn try_recv<R: Reader>(
        &mut self,
        reader: &mut R,
    ) -> Result<(Seq, R::Message), TryRecvError> {
        loop {
            self.try_ensure_message(reader)?;
            if let Some(message) = reader.take_message() {
                return Ok(message);
            }
        }
    }

    /// Waits for a message, and lets `take` have up to `max`. It returns how many it has taken.
    #[inline]
    pub(super) fn recv_batch<R: Reader>(
        &self,
        reader: &mut R,
        max: usize,
        take: impl FnMut(&mut R) -> usize,
    ) -> Result<usize, RecvError> {
        self.recv_batch_until(reader, max, None, take).map_err(RecvTimeoutError::without_limit)
    }

    /// Waits for a message until the deadline, and lets `take` have up to `max`. It returns how many it has taken.
    #[inline(always)]
    pub(super) fn recv_batch_until<R: Reader>(
        &self,
        reader: &mut R,
        max: usize,
        deadline: Option<Deadline>,
        take: impl FnMut(&mut R) -> usize,
    ) -> Result<usize, RecvTimeoutError> {
        batch(reader, max, |reader| self.ensure_message(reader, deadline), take)
    }

    /// Lets `take` have up to `max` messages, if there is one now. It returns how many it has taken.
    #[inline]
    pub(super) fn try_recv_batch<R: Reader>(
        &mut self,
        reader: &mut R,
        max: usize,
        take: impl FnMut(&mut R) -> usize,
    ) -> Result<usize, TryRecvError> {
        batch(reader, max, |reader| self.try_ensure_message(reader), take)
    }

    /// Receives the next event; waits for it until the deadline.
    pub(super) fn recv_event<R: Reader>(
        &self,
        reader: &mut R,
        deadline: Option<Deadline>,
    ) -> Result<Event<R::Message>, RecvTimeoutError> {
        loop {
            let found = reader.find_ready().then_some(Next::Message).or_else(|| {
                reader.find_event().or_else(|| reader.spin().then(|| reader.find_event())?)
            });
            let next = match found {
                Some(next) => next,
                None => self.wait(reader, event_policy(reader), deadline, &mut R::find_event)?,
            };
            if let Some(event) = reader.take_event(next) {
                return event.ok_or(RecvTimeoutError::Closed);
            }
        }
    }

    /// Receives the next event, if there is one now.
    pub(super) fn try_recv_event<R: Reader>(
        &self,
        reader: &mut R,
    ) -> Result<Event<R::Message>, TryRecvError> {
        loop {
            let found = (reader.look() == Look::Found).then_some(Next::Message).or_else(|| {
                reader.find_event().or_else(|| self.find_after_pass(reader, R::find_event))
            });
            let next = found.or_else(|| {
                // The messages of other shards move the clock, too.
                self.shard.as_ref().filter(|it| it.is_sharded() && !it.spins())?.sweep_for_waiter();
                reader.find_event()
            });
            if let Some(event) = reader.take_event(next.ok_or_else(|| empty(reader))?) {
                return event.ok_or(TryRecvError::Closed);
            }
        }
    }

    /// Succeeds if there is a message, at the latest after a pass.
    #[inline(always)]
    pub(super) fn try_ensure_message<R: Reader>(
        &mut self,
        reader: &mut R,
    ) -> Result<(), TryRecvError> {
        match reader.look() {
            Look::Found => Ok(()),
            look => self.try_find_message(reader, look),
        }
    }

    #[inline(never)]
    fn try_find_message<R: Reader>(
        &mut self,
        reader: &mut R,
        look: Look,
    ) -> Result<(), TryRecvError> {
        let mut found = reader.find_message();
        if found.is_none() && look == Look::NeedsPass {
            found = self.find_after_pass(reader, R::find_message);
        } else if found.is_none() && !self.count_empty_try() {
            self.empty_tries = 0;
            self.shard.as_ref().inspect(|shard| shard.sweep_while_busy());
        }
        Ok(found.ok_or_else(|| empty(reader))?.expect_message()?)
    }

    /// Counts a `try_` call that has found nothing without a pass. False if the call has to sweep.
    #[inline]
    pub(super) fn count_empty_try(&mut self) -> bool {
        self.empty_tries += 1;
        self.empty_tries < EMPTY_TRIES_PER_SWEEP
    }

    /// Has a pass run, and then tries `find`.
    fn find_after_pass<R: Reader>(
        &self,
        reader: &mut R,
        find: impl Fn(&mut R) -> Option<Next>,
    ) -> Option<Next> {
        let shard = self.shard.as_ref()?;
        shard.await_pass(|| reader.needs_pass());
        reader.note(CallPhase::HasRunPass);

        // A pass that meets a new change of the topology leaves its broadcasts to the next one.
        let may_be_left = shard.is_pass_due() && !shard.has_only_senders() && !shard.is_manual();
        let found = find(reader);
        if found.is_some() || !may_be_left {
            return found;
        }
        if reader.needs_pass() {
            shard.pass_until(|| !(shard.is_pass_due() && reader.needs_pass()));
        }
        find(reader)
    }

    /// Waits until there is a message.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn ensure_message<R: Reader>(
        &self,
        reader: &mut R,
        deadline: Option<Deadline>,
    ) -> Result<(), RecvTimeoutError> {
        reader.pause_if_due();
        match reader.look_unless_gathering() {
            Look::Found => Ok(()),
            look => self.wait_for_message(reader, look, deadline),
        }
    }

    #[inline(never)]
    fn wait_for_message<R: Reader>(
        &self,
        reader: &mut R,
        look: Look,
        deadline: Option<Deadline>,
    ) -> Result<(), RecvTimeoutError> {
        // After another answer, the wait can end with the run of a pass that has missed the last messages (W2).
        if look == Look::Nothing {
            reader.note(CallPhase::Waits);
        }
        if reader.spin()
            && let Some(next) = reader.find_message()
        {
            return Ok(next.expect_message()?);
        }
        let Some(shard) = &self.shard else { return Err(RecvTimeoutError::Closed) };
        let policy = message_policy(reader, shard);
        Ok(self.wait(reader, policy, deadline, &mut R::find_message)?.expect_message()?)
    }

    /// Blocks the thread until `find` finds what comes next.
    pub(super) fn wait<R: Reader>(
        &self,
        reader: &mut R,
        policy: Policy,
        deadline: Option<Deadline>,
        find: &mut dyn FnMut(&mut R) -> Option<Next>,
    ) -> Result<Next, RecvTimeoutError> {
        let Self { shard: Some(shard), parker, .. } = self else { return Ok(Next::Closed) };
        let mut found = Found::new(reader, find, policy, Caller::Thread, parker);
        match shard.wait(&mut found, deadline) {
            Ok(()) | Err(Unfinished::Poisoned) => Ok(found.next),
            Err(Unfinished::Timeout) => Err(RecvTimeoutError::Timeout),
        }
    }
}

/// Ends a `try_` call that has found nothing.
#[inline]
fn empty(reader: &impl Reader) -> TryRecvError {
    reader.note_empty_try();
    TryRecvError::Empty
}

/// Lets `take` have messages after `ensure` has found one, until it has got any.
#[inline]
fn batch<R: Reader, E>(
    reader: &mut R,
    max: usize,
    mut ensure: impl FnMut(&mut R) -> Result<(), E>,
    mut take: impl FnMut(&mut R) -> usize,
) -> Result<usize, E> {
    let mut taken = 0;
    reader.note(CallPhase::BatchBegins);
    while max > 0 && taken == 0 {
        ensure(reader)?;
        taken = take(reader);
    }
    Ok(taken)
}

// ---------------------------------------------------------------------------------------------------------------------
// The forms of receiving for tasks: futures and streams.

/// A receiver or a merge, as a future borrows it.
pub(super) trait Receiving {
    type Reader: Reader;

    fn parts(&mut self) -> (&mut Waiter, &mut Self::Reader);
}

/// Ends the wait of a task when its future is dropped.
pub(super) struct WaitGuard<'a, S: Receiving>(pub(super) &'a mut S);

impl<'a, S: Receiving> WaitGuard<'a, S> {
    #[inline]
    pub(super) fn new(receiving: &'a mut S) -> Self {
        // A task that parked here before may have waited for something else, and would be woken only for that.
        receiving.parts().0.task_wait.finish();
        Self(receiving)
    }

    /// Polls for the next event.
    pub(super) fn poll_event(
        &mut self,
        cx: &Context<'_>,
    ) -> Poll<Result<Event<<S::Reader as Reader>::Message>, RecvError>> {
        let (waiter, reader) = self.0.parts();
        loop {
            ready!(waiter.budget.poll_proceed(cx));
            let ready = reader.find_ready().then_some(Next::Message);
            let found = match ready.or_else(|| reader.find_event()) {
                Some(next) => Poll::Ready(next),
                None => {
                    waiter.poll(reader, event_policy(reader), None, cx, &mut Reader::find_event)
                }
            };
            let next = ready!(waiter.budget.record(found));
            waiter.task_wait.finish();
            if let Some(event) = reader.take_event(next) {
                return Poll::Ready(event.ok_or(RecvError::Closed));
            }
        }
    }

    /// Waits for a message, and lets `take` have up to `max`. It returns how many it has taken.
    pub(super) fn batch<F>(
        self,
        max: usize,
        mut take: F,
    ) -> impl Future<Output = Result<usize, RecvError>> + Unpin + use<'a, S, F>
    where
        F: FnMut(&mut S::Reader) -> usize + Unpin,
    {
        let mut phase = CallPhase::BatchBegins;
        poll_fn(move |cx| {
            let (waiter, reader) = self.0.parts();
            ready!(waiter.budget.poll_proceed(cx));
            if max == 0 {
                return waiter.budget.record(Poll::Ready(Ok(0)));
            }
            reader.note(std::mem::replace(&mut phase, CallPhase::Waits));
            let mut taken = 0;
            while taken == 0 {
                let found = waiter.poll_ensure_message(reader, cx);
                ready!(waiter.budget.record(found))?;
                taken = take(reader);
            }
            Poll::Ready(Ok(taken))
        })
    }
}

impl<S: Receiving> Drop for WaitGuard<'_, S> {
    #[inline]
    fn drop(&mut self) {
        self.0.parts().0.task_wait.finish();
    }
}

impl Waiter {
    /// Polls for the next message.
    #[inline]
    pub(super) fn poll_message<R: Reader>(
        &mut self,
        reader: &mut R,
        cx: &Context<'_>,
    ) -> Poll<Result<(Seq, R::Message), RecvError>> {
        ready!(self.budget.poll_proceed(cx));
        let found = self.poll_next_message(reader, cx);
        self.budget.record(found)
    }

    #[inline]
    fn poll_next_message<R: Reader>(
        &mut self,
        reader: &mut R,
        cx: &Context<'_>,
    ) -> Poll<Result<(Seq, R::Message), RecvError>> {
        if let Some(message) = reader.take_at_hand() {
            return Poll::Ready(Ok(message));
        }
        ready!(self.poll_ensure_message(reader, cx))?;
        let Some(message) = reader.take_message() else {
            // The message is lost, since a group has removed the receiver.
            std::hint::cold_path();
            cx.waker().wake_by_ref();
            return Poll::Pending;
        };
        Poll::Ready(Ok(message))
    }

    /// Ends a poll that has found a message by itself.
    #[inline]
    pub(super) fn finish_poll<M>(&mut self, message: M) -> Poll<Result<M, RecvError>> {
        self.task_wait.finish();
        self.budget.record(Poll::Ready(Ok(message)))
    }

    /// Polls a `Stream` of messages by `poll_message`. Passes over notices, and counts them.
    #[inline]
    pub(super) fn poll_stream<S: Receiving, M>(
        receiving: &mut S,
        poll_message: impl Fn(&mut S) -> Poll<Result<M, RecvError>>,
    ) -> Poll<Option<M>> {
        loop {
            let found = ready!(poll_message(receiving));
            let (waiter, reader) = receiving.parts();
            if !matches!(found, Err(RecvError::Notice)) {
                waiter.has_ended = found.is_err();
                return Poll::Ready(found.ok());
            }
            waiter.pass_notice(reader);
        }
    }

    /// Passes over the notice that comes next.
    pub(super) fn pass_notice(&mut self, reader: &mut impl Reader) {
        self.passed_notices += u64::from(reader.take_notice().is_some());
    }

    /// Is ready when there is a message.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn poll_ensure_message<R: Reader>(
        &mut self,
        reader: &mut R,
        cx: &Context<'_>,
    ) -> Poll<Result<(), RecvError>> {
        let look = reader.look_unless_gathering();
        if look == Look::Found {
            self.task_wait.finish();
            return Poll::Ready(Ok(()));
        }
        self.poll_in_runner(reader, look, cx)
    }

    #[inline(never)]
    fn poll_in_runner<R: Reader>(
        &mut self,
        reader: &mut R,
        look: Look,
        cx: &Context<'_>,
    ) -> Poll<Result<(), RecvError>> {
        let Some(shard) = &self.shard else { return Poll::Ready(Err(RecvError::Closed)) };
        let policy = message_policy(reader, shard);
        self.poll(reader, policy, Some(look), cx, &mut R::find_message).map(Next::expect_message)
    }

    /// Is ready when `find` finds what comes next.
    fn poll<R: Reader>(
        &mut self,
        reader: &mut R,
        policy: Policy,
        first_look: Option<Look>,
        cx: &Context<'_>,
        find: &mut dyn FnMut(&mut R) -> Option<Next>,
    ) -> Poll<Next> {
        let Self { shard: Some(shard), parker, task_wait, .. } = self else {
            return Poll::Ready(Next::Closed);
        };
        let mut found = Found::new(reader, find, policy, Caller::Task, parker);
        found.first_look = first_look;
        shard.poll(&mut found, task_wait, cx).map(|_| found.next)
    }
}

/// A stream of events, by a function that polls for the next.
pub(super) struct EventStream<F> {
    poll: F,
    has_ended: bool,
}

impl<F> EventStream<F> {
    pub(super) fn new(poll: F) -> Self {
        Self { poll, has_ended: false }
    }
}

impl<T, F> Stream for EventStream<F>
where
    F: FnMut(&Context<'_>) -> Poll<Result<Event<T>, RecvError>> + Unpin,
{
    type Item = Event<T>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Event<T>>> {
        let Self { poll, has_ended } = self.get_mut();
        let event = ready!(poll(cx));
        *has_ended = event.is_err();
        Poll::Ready(event.ok())
    }
}

impl<T, F> FusedStream for EventStream<F>
where
    F: FnMut(&Context<'_>) -> Poll<Result<Event<T>, RecvError>> + Unpin,
{
    fn is_terminated(&self) -> bool {
        self.has_ended
    }
}
