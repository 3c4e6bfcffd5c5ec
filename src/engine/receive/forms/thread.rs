//! The forms of receiving for threads: blocking, with a time limit, and `try_`.

use super::{CallPhase, Event, Found, Next, Reader, Waiter, event_policy, message_policy};
use crate::engine::clock::Seq;
use crate::engine::driver::{Caller, Policy, Unfinished};
use crate::engine::error::{RecvError, RecvTimeoutError, TryRecvError};
use crate::engine::receive::reader::Look;
use crate::engine::wait::Deadline;

/// A loop that finds nothing sweeps after so many tries. So the clock moves in a program that only polls.
const EMPTY_TRIES_PER_SWEEP: u32 = 256;

impl Waiter {
    /// Receives the next message; waits for it until the deadline.
    #[inline(always)]
    pub(in crate::engine::receive) fn recv<R: Reader>(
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
    pub(in crate::engine::receive) fn try_recv<R: Reader>(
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
    pub(in crate::engine::receive) fn recv_batch<R: Reader>(
        &self,
        reader: &mut R,
        max: usize,
        take: impl FnMut(&mut R) -> usize,
    ) -> Result<usize, RecvError> {
        self.recv_batch_until(reader, max, None, take).map_err(RecvTimeoutError::without_limit)
    }

    /// Waits for a message until the deadline, and lets `take` have up to `max`. It returns how many it has taken.
    #[inline(always)]
    pub(in crate::engine::receive) fn recv_batch_until<R: Reader>(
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
    pub(in crate::engine::receive) fn try_recv_batch<R: Reader>(
        &mut self,
        reader: &mut R,
        max: usize,
        take: impl FnMut(&mut R) -> usize,
    ) -> Result<usize, TryRecvError> {
        batch(reader, max, |reader| self.try_ensure_message(reader), take)
    }

    /// Receives the next event; waits for it until the deadline.
    pub(in crate::engine::receive) fn recv_event<R: Reader>(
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
    pub(in crate::engine::receive) fn try_recv_event<R: Reader>(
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
    pub(in crate::engine::receive) fn try_ensure_message<R: Reader>(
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
    #[inline(always)]
    pub(in crate::engine::receive) fn count_empty_try(&mut self) -> bool {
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
    pub(in crate::engine::receive) fn ensure_message<R: Reader>(
        &self,
        reader: &mut R,
        deadline: Option<Deadline>,
    ) -> Result<(), RecvTimeoutError> {
        reader.pause_if_due();
        if reader.find_ready() { Ok(()) } else { self.wait_for_message(reader, deadline) }
    }

    #[inline(never)]
    fn wait_for_message<R: Reader>(
        &self,
        reader: &mut R,
        deadline: Option<Deadline>,
    ) -> Result<(), RecvTimeoutError> {
        reader.note(CallPhase::Waits);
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
    pub(in crate::engine::receive) fn wait<R: Reader>(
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
