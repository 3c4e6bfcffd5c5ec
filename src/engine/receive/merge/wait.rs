//! How a merge finds its next event, and waits for it.

use super::Merge;
use super::input_set::{NextEvent, Selection};
use crate::engine::clock::Seq;
use crate::engine::driver::{Caller, Shard, Unfinished, WaitFor, WaitStep};
use crate::engine::error::{RecvTimeoutError, TryRecvError};
use crate::engine::receive::Event;
use crate::engine::wait::Deadline;

impl<M: 'static> Merge<M> {
    /// Finds whether a message or a notice comes next, or the end. None if it is too early to say.
    pub(super) fn try_message(&mut self) -> Option<NextEvent> {
        let Some(shard) = &self.shard else { return Some(NextEvent::Closed) };
        match self.inputs.select_past_gaps(shard) {
            Selection::Ready => Some(NextEvent::Message),
            Selection::Notice => Some(NextEvent::Notice),
            Selection::Empty | Selection::Blocked => None,
            Selection::Closed => Some(NextEvent::Closed),
        }
    }

    /// Finds whether a message or a notice comes next, or the clock has moved, or the end.
    pub(super) fn try_event(&mut self) -> Option<NextEvent> {
        let Some(shard) = &self.shard else { return Some(NextEvent::Closed) };
        let selection = self.inputs.select(shard);
        match selection {
            Selection::Ready => return Some(NextEvent::Message),
            Selection::Notice => return Some(NextEvent::Notice),
            _ => {}
        }
        let clock = self.inputs.capped_clock();
        if !self.last_clock_returned
            && clock > self.last_seq
            && self.inputs.has_joined_before(clock)
        {
            return Some(NextEvent::Clock(clock));
        }
        (selection == Selection::Closed).then_some(NextEvent::Closed)
    }

    /// Succeeds if there is a message, at the latest after a pass.
    pub(super) fn try_ensure_message(&mut self) -> Result<(), TryRecvError> {
        match self.try_with_pass(Self::try_message)? {
            NextEvent::Closed => Err(TryRecvError::Closed),
            NextEvent::Notice => Err(TryRecvError::Notice),
            _ => Ok(()),
        }
    }

    /// Finds the next event, at the latest after a pass and a sweep.
    pub(super) fn try_next_event(&mut self) -> Result<NextEvent, TryRecvError> {
        self.try_with_pass(Self::try_event).or_else(|empty| {
            self.shard.as_ref().ok_or(empty)?.sweep_for_waiter();
            self.try_event().ok_or(empty)
        })
    }

    /// Tries `find`, and once more after a pass.
    fn try_with_pass(
        &mut self,
        find: fn(&mut Self) -> Option<NextEvent>,
    ) -> Result<NextEvent, TryRecvError> {
        let found = find(self).or_else(|| {
            self.shard.as_ref()?.pass_for_try(|| self.inputs.need_pass());
            find(self)
        });
        found.ok_or(TryRecvError::Empty)
    }

    /// Waits until there is a message.
    pub(super) fn ensure_message(
        &mut self,
        deadline: Option<Deadline>,
    ) -> Result<(), RecvTimeoutError> {
        let next = match self.try_message() {
            Some(next) => next,
            None => self.wait(self.kind_of_wait(), deadline, Self::try_message)?,
        };
        match next {
            NextEvent::Closed => Err(RecvTimeoutError::Closed),
            NextEvent::Notice => Err(RecvTimeoutError::Notice),
            _ => Ok(()),
        }
    }

    pub(super) fn wait_for_event(
        &mut self,
        deadline: Option<Deadline>,
    ) -> Result<Event<M>, RecvTimeoutError> {
        loop {
            let next = match self.try_event() {
                Some(next) => next,
                None => self.wait(self.inputs.kind_of_event_wait(), deadline, Self::try_event)?,
            };
            if let Some(event) = self.take_event(next) {
                return event.ok_or(RecvTimeoutError::Closed);
            }
        }
    }

    #[cold]
    pub(super) fn wait(
        &mut self,
        what: WaitFor,
        deadline: Option<Deadline>,
        find: fn(&mut Self) -> Option<NextEvent>,
    ) -> Result<NextEvent, RecvTimeoutError> {
        let Some(shard) = self.shard.clone() else { return Ok(NextEvent::Closed) };
        let parker = self.parker.clone();
        let found =
            shard.wait(&parker, deadline, what, |step| self.handle_step(step, &shard, find));
        self.end_wait(found, &shard)
    }

    /// How the merge has to wait for the next message.
    pub(super) fn kind_of_wait(&self) -> WaitFor {
        if self.inputs.is_behind() {
            return WaitFor::DependentEvent;
        }
        // In a follower, any idle forwarder can hold back a message.
        let follows = self.shard.as_ref().is_some_and(|shard| shard.is_follower());
        if follows { WaitFor::Event } else { WaitFor::EAGER }
    }

    /// Does one step of a wait.
    pub(super) fn handle_step(
        &mut self,
        step: WaitStep,
        shard: &Shard,
        find: fn(&mut Self) -> Option<NextEvent>,
    ) -> Option<NextEvent> {
        let found = match step {
            WaitStep::Check => find(self),
            WaitStep::BeforePark => {
                self.inputs.request_wakeups(shard, &self.parker);
                None
            }
        };
        self.inputs.handle_step(step, found.is_some(), shard, &self.parker);
        found
    }

    pub(super) fn end_wait(
        &mut self,
        found: Result<NextEvent, Unfinished>,
        shard: &Shard,
    ) -> Result<NextEvent, RecvTimeoutError> {
        if found.is_err() {
            // Removes the receivers from the waiter lists of others.
            self.inputs.handle_step(WaitStep::Check, true, shard, &self.parker);
        }
        found.map_err(|unfinished| match unfinished {
            Unfinished::Timeout => RecvTimeoutError::Timeout,
            Unfinished::Poisoned => RecvTimeoutError::Closed,
        })
    }

    /// Takes the event that was found; `Some(None)` at the end. None if the event is lost, since a group has removed
    /// the receiver: then the caller looks again.
    pub(super) fn take_event(&mut self, next: NextEvent) -> Option<Option<Event<M>>> {
        match next {
            NextEvent::Message => {
                let (seq, message) = self.take()?;
                Some(Some(Event::Message(seq, message)))
            }
            NextEvent::Notice => {
                let (seq, notice) = self.inputs.take_notice()?;
                self.last_seq = self.last_seq.max(seq);
                Some(Some(Event::Notice(seq, notice)))
            }
            NextEvent::Clock(clock) => {
                self.last_seq = clock;
                // If all receivers are closed, this clock is the last one: nothing else will come.
                self.last_clock_returned = self.inputs.is_exhausted();
                Some(Some(Event::Clock(clock)))
            }
            NextEvent::Closed => {
                self.last_clock_returned = true;
                Some(None)
            }
        }
    }

    /// Takes the next message if it is at hand, without a look at the other inputs.
    #[inline]
    pub(super) fn take_ready(&mut self) -> Option<(Seq, M)> {
        let message = self.inputs.take_ready()?;
        self.last_seq = self.last_seq.max(message.0);
        Some(message)
    }

    pub(super) fn take(&mut self) -> Option<(Seq, M)> {
        let message = self.inputs.take()?;
        self.last_seq = self.last_seq.max(message.0);
        Some(message)
    }

    /// Takes up to `max` messages: those at hand, and those that were sent before.
    pub(super) fn take_batch(
        &mut self,
        max: usize,
        caller: Caller,
        mut f: impl FnMut(Seq, M),
    ) -> usize {
        let taken = self.take_at_hand(max, &mut f);
        match &self.shard {
            Some(shard) if taken < max && !shard.is_manual() && self.inputs.need_pass() => {
                shard.pass_for(caller, || true);
                taken + self.take_at_hand(max - taken, f)
            }
            _ => taken,
        }
    }

    fn take_at_hand(&mut self, max: usize, mut f: impl FnMut(Seq, M)) -> usize {
        let Self { shard, inputs, last_seq, .. } = self;
        let Some(shard) = shard else { return 0 };
        let mut taken = 0;
        while taken < max && inputs.select(shard) == Selection::Ready {
            let more = inputs.take_batch(max - taken, &mut |seq, value| {
                *last_seq = seq.max(*last_seq);
                f(seq, value);
            });
            if more == 0 {
                break;
            }
            taken += more;
        }
        taken
    }
}
