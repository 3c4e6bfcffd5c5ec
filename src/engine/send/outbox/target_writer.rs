//! Writes messages to one target of an outbox: each into the target's lane, and the target's index into the log.
//!
//! Both are published together, the lane's tail first: a receiver that leaves drops its messages up to that tail, so it
//! must cover each message that is in the log. Then the writer reads the flags of the lane, since the receiver can be
//! parked or gone, and the flags of the log, since a caller can wait for the clock. It reads both flags after both
//! publications. Otherwise, a receiver that parks between the two publications would find nothing, and nothing would
//! wake it.

use super::target::TargetLane;
use crate::engine::driver::{Shard, WaitFor, WaitStep};
use crate::engine::error::{Reason, SendError};
use crate::engine::lane::{NEEDS_PASS, REVOKED, SUSPENDED, TargetLog};
use crate::engine::send::backpressure::{BackpressureTrace, receiver_with_full_inbox};
use crate::engine::send::batch::BatchTarget;
use crate::engine::send::lane_protocol::{closed_reason, finish_publish, wait_for_free_slots};

/// Borrows what an outbox needs to send to one target.
pub(super) struct TargetWriter<'a, T: Send + 'static> {
    shard: &'a Shard,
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
        let producer = &mut self.lane.producer;
        wait_for_log_entries(self.shard, self.log, *self.log_tail, self.log_limit)
            && (producer.has_free_slot() || wait_for_free_slots(self.shard, producer, None).is_ok())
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
        shard: &'a Shard,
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
        if flags & NEEDS_PASS != 0 {
            // For the log, since the dispatcher polls that, and not the lanes of an outbox.
            self.shard.notify_dispatcher(self.log.state());
        }
        if flags & (REVOKED | SUSPENDED) != 0 {
            self.log.state().wait_until_resumed();
            if let Some(end) = self.log.state().revoked_at()
                && let Some(returned) = self.take_back(end, count)
            {
                return returned;
            }
        }
        finish_publish(self.shard, &mut self.lane.producer, flags & !NEEDS_PASS, count)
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

/// Blocks the thread until the log has a free entry. Returns false if the outbox is closed.
fn wait_for_log_entries(shard: &Shard, log: &TargetLog, tail: u64, limit: &mut u64) -> bool {
    let mut check = || {
        if log.state().is_revoked() {
            return Some(false);
        }
        *limit = log.state().head() + log.capacity();
        // An engine that is closing refuses a sender that would have to wait.
        if tail < *limit { Some(true) } else { log.state().is_closed().then_some(false) }
    };
    if let Some(has_entry) = check() {
        return has_entry;
    }
    log.state().stalls.increment();
    let found = BackpressureTrace::run(
        None,
        |&has_entry| has_entry,
        |trace, deadline| {
            shard.wait(log.state().parker(), deadline, WaitFor::EAGER, |step| {
                trace.record(step, || receiver_with_full_inbox(shard, log.state()));
                match step {
                    WaitStep::Check => check(),
                    WaitStep::BeforePark => None,
                }
            })
        },
    );
    found.unwrap_or(false)
}
