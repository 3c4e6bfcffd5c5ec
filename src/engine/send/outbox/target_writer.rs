//! Writes messages to one target of an outbox: each into the target's lane, and the target's index into the log.
//!
//! Both are published together, the lane's tail first: a receiver that leaves drops its messages up to that tail, so it
//! must cover each message that is in the log. Then the writer reads the flags of the lane, since the receiver can be
//! parked or gone, and the flags of the log, since a caller can wait for the clock. It reads both flags after both
//! publications. Otherwise, a receiver that parks between the two publications would find nothing, and nothing would
//! wake it.

use std::task::{Poll, ready};

use super::target::TargetLane;
use crate::engine::driver::{Backpressure, Condition, Form, Policy, Shard, TaskWait, Unfinished};
use crate::engine::error::{Reason, SendError};
use crate::engine::lane::{LaneState, NEEDS_PASS, REVOKED, SUSPENDED, TargetLog};
use crate::engine::send::batch::BatchTarget;
use crate::engine::send::lane_protocol::{FreeSlots, closed_reason, detect_close, finish_publish};
use crate::engine::wait::Parker;
use crate::sync::Arc;

/// Why a value was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    /// There was no free slot in the time that the call had.
    Full,
    Failed(Reason),
}

impl From<Reason> for Refusal {
    fn from(reason: Reason) -> Self {
        Self::Failed(reason)
    }
}

impl Refusal {
    /// The error of a call that has no time limit.
    pub(super) fn into_error<T>(self, value: T) -> SendError<T> {
        let Self::Failed(reason) = self else { unreachable!("the call has no time limit") };
        SendError { value, reason }
    }
}

/// The waits of a task that sends from an outbox, from one poll to the next.
#[derive(Default)]
pub(super) struct SendWaits {
    /// For a free entry in the log.
    pub(super) log: TaskWait,
    /// For a free slot in a lane.
    pub(super) lane: TaskWait,
}

/// Borrows what an outbox needs to send to one target.
pub(super) struct TargetWriter<'a, T: Send + 'static> {
    shard: &'a Arc<Shard>,
    log: &'a TargetLog,
    /// The outbox's [`log_tail`](super::Outbox::log_tail).
    log_tail: &'a mut u64,
    /// The outbox's [`log_limit`](super::Outbox::log_limit).
    log_limit: &'a mut u64,
    lane: &'a mut TargetLane<T>,
    /// The target's index, as the log has it.
    index: u16,
    /// Values in the lane before this position are published.
    published: u64,
}

impl<T: Send + 'static> BatchTarget<T> for TargetWriter<'_, T> {
    fn tail(&self) -> u64 {
        self.lane.producer.tail()
    }

    #[inline]
    fn push(&mut self, value: T) -> Result<(), T> {
        if self.free_log_entries() == 0 { Err(value) } else { self.lane.producer.push(value) }
    }

    /// Writes into the lane only. [`publish_last`](TargetWriter::publish_last) writes the log, when it knows how many.
    #[inline]
    fn fill(&mut self, values: &mut impl Iterator<Item = T>) -> bool {
        let max = self.free_log_entries();
        self.lane.producer.fill(values, max)
    }

    fn publish(&mut self, count: usize) -> Vec<T> {
        match self.publish_last(self.pending()) {
            0 => Vec::new(),
            flags => self.finish_publish(flags, count),
        }
    }

    fn wait_for_free_slots(&mut self) -> bool {
        let waited = self.wait_until_free(Form::Thread(None), &mut SendWaits::default());
        waited == Poll::Ready(Ok(()))
    }

    fn reason(&self) -> Reason {
        if self.log.state().is_revoked() {
            Reason::Fenced
        } else {
            closed_reason(&self.lane.producer)
        }
    }
}

impl<'a, T: Send + 'static> TargetWriter<'a, T> {
    pub(super) fn new(
        shard: &'a Arc<Shard>,
        log: &'a TargetLog,
        log_tail: &'a mut u64,
        log_limit: &'a mut u64,
        lane: &'a mut TargetLane<T>,
        index: u16,
    ) -> Self {
        let published = lane.producer.tail();
        Self { shard, log, log_tail, log_limit, lane, index, published }
    }

    /// How many values were written and not published.
    #[inline]
    fn pending(&self) -> u64 {
        // Saturating: the tail falls when the lane returns values.
        self.lane.producer.tail().saturating_sub(self.published)
    }

    /// How many more values the log has entries for.
    #[inline]
    fn free_log_entries(&self) -> u64 {
        *self.log_limit - (*self.log_tail + self.pending())
    }

    /// Whether a send is known not to wait.
    #[inline]
    pub(super) fn is_known_free(&self) -> bool {
        *self.log_tail < *self.log_limit && self.lane.producer.free_slots() > 0
    }

    /// Sends one value. The rare cases get a copy of the writer, so that it stays in registers here.
    #[inline(always)]
    pub(super) fn send(mut self, value: T) -> Result<(), SendError<T>> {
        if self.log_tail == self.log_limit {
            return Self { ..self }.wait_and_send(value);
        }
        if let Err(value) = self.lane.producer.push_if_known_free(value) {
            return Self { ..self }.wait_and_send(value);
        }
        match self.publish_last(1) {
            0 => Ok(()),
            flags => Self { ..self }.finish_send(flags),
        }
    }

    #[cold]
    #[inline(never)]
    fn wait_and_send(mut self, value: T) -> Result<(), SendError<T>> {
        if self.wait_for_free_slots() { self.send(value) } else { Err(self.send_error(value)) }
    }

    /// Waits until the log has a free entry, and the lane a free slot. Everything that was written is published.
    #[inline]
    pub(super) fn wait_until_free(
        &mut self,
        form: Form<'_, '_>,
        waits: &mut SendWaits,
    ) -> Poll<Result<(), Refusal>> {
        let producer = &mut self.lane.producer;
        let mut entry = FreeEntry { log: self.log, tail: *self.log_tail, limit: self.log_limit };
        // A sender whose receiver has gone does not wait for the log.
        ready!(entry.wait(self.shard, form, &mut waits.log, &mut || detect_close(producer)))?;

        if producer.has_free_slot() {
            waits.lane.end(|| true);
            return Poll::Ready(Ok(()));
        }
        if !producer.is_closed() {
            match ready!(self.shard.wait_as(
                form,
                &mut FreeSlots(producer, self.shard),
                &mut waits.lane
            )) {
                Ok(()) if !producer.is_closed() => return Poll::Ready(Ok(())),
                Err(Unfinished::Timeout) => return Poll::Ready(Err(Refusal::Full)),
                Ok(()) | Err(Unfinished::Poisoned) => {}
            }
        }
        Poll::Ready(Err(self.reason().into()))
    }

    /// Publishes the `count` values that were written. Returns the first flags of the lane, with those that only the
    /// log can have.
    #[inline(always)]
    fn publish_last(&mut self, count: u64) -> u32 {
        let (lane, log, position) = (self.lane.producer.state(), self.log, *self.log_tail);
        log.write(position, count, self.index);
        *self.log_tail = position + count;
        self.published += count;
        lane.publish(self.lane.producer.tail());
        log.state().publish(position + count);
        log.state().first_flags() & (NEEDS_PASS | REVOKED | SUSPENDED) | lane.first_flags()
    }

    /// Acts on the flags of a publication of `count` values. Returns the values that were not sent, in order.
    #[cold]
    fn finish_publish(&mut self, flags: u32, count: usize) -> Vec<T> {
        let flags = flags | self.lane.producer.state().complete_flags(flags);
        if flags & NEEDS_PASS != 0 && !self.step() {
            // For the log, since the dispatcher polls that, and not the lanes of an outbox.
            self.shard.notify_dispatcher(self.log.state(), self.lane.producer.state());
        }
        if flags & (REVOKED | SUSPENDED) != 0 {
            self.log.state().wait_until_resumed();
            if let Some(end) = self.log.state().revoked_at()
                && let Some(returned) = self.take_back(end, count)
            {
                return returned;
            }
        }
        let returned =
            finish_publish(self.shard, &mut self.lane.producer, flags & !NEEDS_PASS, count);
        if !returned.is_empty() && self.shard.is_sharded() {
            // The log keeps the entries of these values. A pass skips them, but a sweep would allot numbers for them.
            self.shard.notify_dispatcher(self.log.state(), self.lane.producer.state());
        }
        returned
    }

    /// Runs a step in place of the pass that a flag asks for, if that is enough. The lane keeps its flag.
    fn step(&self) -> bool {
        let (log, lane) = (self.log.state(), self.lane.producer.state());
        // Only a pass clears the flag of the log, and serves the waiters for the clock that have set it.
        !log.needs_pass()
            && (lane.is_of_group() || self.lane.is_receiver_parked())
            && self.shard.step_as_writer(log, lane)
    }

    /// The outbox was fenced at the position `end` of its log: takes back the values after that.
    ///
    /// All of them belong to the last publication, because the outbox reads the flags after each. So all are in this
    /// lane. Returns `None` if there are none, or if the receiver had left before: then `finish_publish` decides.
    fn take_back(&mut self, end: u64, count: usize) -> Option<Vec<T>> {
        let beyond = self.log_tail.saturating_sub(end);
        *self.log_tail -= beyond;
        // From now on, the log has no free entry.
        *self.log_limit = *self.log_tail;
        self.log.state().publish(*self.log_tail);
        let producer = &mut self.lane.producer;
        let from = producer.tail() - beyond;
        let returned = producer.take_back_revoked(from, count, &mut Vec::new())?;
        producer.close();
        Some(returned)
    }

    /// Acts on the flags of a publication of one value.
    #[cold]
    #[inline(never)]
    fn finish_send(mut self, flags: u32) -> Result<(), SendError<T>> {
        match self.finish_publish(flags, 1).pop() {
            None => Ok(()),
            Some(value) => Err(self.send_error(value)),
        }
    }

    /// The error for a value that cannot be sent.
    #[cold]
    fn send_error(&self, value: T) -> SendError<T> {
        SendError { value, reason: self.reason() }
    }
}

/// The log of an outbox has a free entry, or the outbox is closed.
///
/// The pass that assigns numbers to the oldest messages publishes the log's head, and wakes its parker. So does a pass
/// that revokes the outbox, and a thread that closes the engine.
pub(super) struct FreeEntry<'a> {
    pub(super) log: &'a TargetLog,
    /// The outbox's [`log_tail`](super::Outbox::log_tail).
    pub(super) tail: u64,
    /// The outbox's [`log_limit`](super::Outbox::log_limit).
    pub(super) limit: &'a mut u64,
}

impl FreeEntry<'_> {
    /// Waits until there is a free entry, unless `gives_up`. Fails if the outbox is closed before that.
    #[inline]
    pub(super) fn wait(
        &mut self,
        shard: &Arc<Shard>,
        form: Form<'_, '_>,
        task_wait: &mut TaskWait,
        gives_up: &mut dyn FnMut() -> bool,
    ) -> Poll<Result<(), Refusal>> {
        if self.tail < *self.limit {
            return Poll::Ready(Ok(()));
        }
        self.wait_for_pass(shard, form, task_wait, gives_up)
    }

    #[cold]
    fn wait_for_pass(
        &mut self,
        shard: &Arc<Shard>,
        form: Form<'_, '_>,
        task_wait: &mut TaskWait,
        gives_up: &mut dyn FnMut() -> bool,
    ) -> Poll<Result<(), Refusal>> {
        if self.look() {
            task_wait.end(|| self.tail < *self.limit);
        } else if gives_up() {
            return Poll::Ready(Ok(()));
        } else if ready!(shard.wait_as(form, self, task_wait)) == Err(Unfinished::Timeout) {
            return Poll::Ready(Err(Refusal::Full));
        }
        let reason = if self.log.state().is_revoked() { Reason::Fenced } else { Reason::Closed };
        Poll::Ready(if self.tail < *self.limit { Ok(()) } else { Err(reason.into()) })
    }
}

impl Condition for FreeEntry<'_> {
    fn policy(&self) -> Policy {
        Policy::MESSAGE
    }

    fn look(&mut self) -> bool {
        let log = self.log.state();
        if log.is_revoked() {
            return true;
        }
        *self.limit = log.head() + self.log.capacity();
        // An engine that is closing refuses a sender that would have to wait.
        self.tail < *self.limit || log.is_closed()
    }

    fn parker(&self) -> Option<&Arc<Parker>> {
        Some(self.log.state().parker())
    }

    fn backpressure(&self) -> Option<&dyn Backpressure> {
        Some(self)
    }
}

impl Backpressure for FreeEntry<'_> {
    fn for_each_full(&self, visit: &mut dyn FnMut(&LaneState)) {
        visit(self.log.state());
    }

    fn needs_pass(&self) -> bool {
        true
    }
}
