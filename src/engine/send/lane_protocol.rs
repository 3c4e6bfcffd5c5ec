//! What every writer of a lane does, besides writing: senders, broadcasters, shared senders, outboxes and forwarders.
//!
//! ```text
//!   push ──▶ publish ──▶ flags set? ── no, nearly always ──▶ sent
//!    │                       └── yes ──▶ finish_publish: wakes the receiver, returns what was not sent
//!    └── the lane is full ──▶ wait_for_free_slots, or CapacityWait in a task ──▶ push again
//! ```
//!
//! A receiver that leaves, a fence and the end of the engine close a lane from outside. Its writer notices that in the
//! flags after a publication, or by [`detect_close`] before the next one.

use std::task::{Context, Poll, ready};

use super::backpressure::{BackpressureTrace, blocking_receiver};
use crate::engine::driver::{Shard, TaskWait, Unfinished, WaitFor, WaitStep};
use crate::engine::error::Reason;
use crate::engine::lane::{CLOSED, CLOSING, POISONED, Producer, RECEIVER_GONE, REVOKED, SUSPENDED};
use crate::engine::trace;
use crate::engine::wait::Deadline;
use crate::sync::{Arc, CAPACITY_POLLS};

/// Returns whether nothing more can be sent on the lane, and closes the producer in that case.
///
/// Everything that was pushed must have been published, and the flags of that publication handled.
pub(crate) fn detect_close<T>(producer: &mut Producer<T>) -> bool {
    if !producer.is_closed() && producer.state().is_closed() {
        producer.close();
    }
    producer.is_closed()
}

/// Why a closed lane accepts no value.
pub(super) fn closed_reason<T>(producer: &Producer<T>) -> Reason {
    if producer.is_revoked() { Reason::Fenced } else { Reason::Closed }
}

/// Acts on the flags that the publication of `count` values has found. Returns the values that were not sent, in order.
#[cold]
pub(crate) fn finish_publish<T>(
    shard: &Shard,
    producer: &mut Producer<T>,
    flags: u32,
    count: usize,
) -> Vec<T> {
    finish_publish_locked(shard, producer, flags, count, &mut Vec::new())
}

/// Acts on the flags of a publication while the caller holds a lock. Returns the values that were not sent, in order.
///
/// Values that were sent earlier and never read go to `unread`. The caller drops them after it has released the lock,
/// since that runs user code.
#[cold]
pub(crate) fn finish_publish_locked<T>(
    shard: &Shard,
    producer: &mut Producer<T>,
    flags: u32,
    count: usize,
    unread: &mut Vec<T>,
) -> Vec<T> {
    shard.notify_published(producer.state(), flags);
    if flags & (RECEIVER_GONE | POISONED | CLOSING | REVOKED | SUSPENDED) == 0 {
        return Vec::new();
    }
    let flags = producer.state().wait_until_resumed();
    let returned = if flags & (CLOSED | RECEIVER_GONE) == CLOSED {
        // The engine was closed. A value without a sequence number will never have one.
        producer.take_back_unassigned(count)
    } else {
        let end = producer.state().revoked_at();
        let beyond = end.and_then(|end| producer.take_back_revoked(end, count, unread));
        match beyond {
            // The sender was fenced before these values.
            Some(returned) => returned,
            None if producer.state().has_receiver_left() => producer.take_back(count, unread),
            // The lane is closed for later values only.
            None => Vec::new(),
        }
    };
    producer.close();
    returned
}

/// Why a wait for free slots found none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CapacityError {
    Timeout,
    /// The lane is closed, and there will be no free slot.
    Closed,
}

/// How a sender waits for free slots.
const FOR_CAPACITY: WaitFor =
    WaitFor::Message { polls: CAPACITY_POLLS, one_lane: false, fenced: false };

/// Blocks the thread until the lane has free slots. Everything that was pushed must have been published.
#[cold]
pub(crate) fn wait_for_free_slots<T>(
    shard: &Shard,
    producer: &mut Producer<T>,
    deadline: Option<Deadline>,
) -> Result<(), CapacityError> {
    let parker = producer.lane().state().parker().clone();
    producer.state().stalls.increment();
    let mut goal = CapacityGoal::new(producer.lane().capacity());
    let found = BackpressureTrace::run(deadline, Result::is_ok, |trace, deadline| {
        shard.wait(&parker, deadline, FOR_CAPACITY, |step| {
            trace.record(step, || blocking_receiver(shard, producer));
            goal.check(producer, step)
        })
    });
    found.unwrap_or_else(|unfinished| {
        Err(match unfinished {
            Unfinished::Timeout => CapacityError::Timeout,
            Unfinished::Poisoned => CapacityError::Closed,
        })
    })
}

/// A task's wait for free slots, from one poll to the next.
#[derive(Default)]
pub(crate) struct CapacityWait {
    /// Where the task parks. A future that has sent its value also waits here for the sequence number.
    pub(super) task_wait: TaskWait,
    goal: Option<CapacityGoal>,
    trace: BackpressureTrace,
}

impl CapacityWait {
    /// Is ready when the lane has free slots, or is closed. Everything that was pushed must have been published.
    pub(crate) fn poll<T>(
        &mut self,
        shard: &Arc<Shard>,
        producer: &mut Producer<T>,
        cx: &Context<'_>,
    ) -> Poll<Result<(), CapacityError>> {
        let parker = producer.lane().state().parker().clone();
        let goal = self.goal.get_or_insert_with(|| {
            producer.state().stalls.increment();
            CapacityGoal::new(producer.lane().capacity())
        });
        let trace = &mut self.trace;
        let found = ready!(shard.poll(&mut self.task_wait, &parker, cx, FOR_CAPACITY, |step| {
            trace.record(step, || blocking_receiver(shard, producer));
            goal.check(producer, step)
        }));
        self.goal = None;
        let found = found.unwrap_or(Err(CapacityError::Closed));
        std::mem::take(&mut self.trace).finish(found.is_ok());
        Poll::Ready(found)
    }
}

impl Drop for CapacityWait {
    fn drop(&mut self) {
        if trace::ENABLED {
            std::mem::take(&mut self.trace).finish(false);
        }
    }
}

/// How many checks of a wait require that half of the lane is free.
const CHECKS_FOR_HALF: u32 = 10;

/// How many free slots end a wait.
///
/// At first, half of the lane must be free. With fewer slots the sender would soon find the lane full again, and each
/// check takes the cache line of the lane's head from the receiver. Before the sender parks, one free slot is enough.
struct CapacityGoal {
    checks: u32,
    free_min: u64,
}

impl CapacityGoal {
    fn new(capacity: usize) -> Self {
        Self { checks: 0, free_min: capacity as u64 / 2 }
    }

    /// Takes one step of the wait. Returns `None` if the wait goes on.
    fn check<T>(
        &mut self,
        producer: &mut Producer<T>,
        step: WaitStep,
    ) -> Option<Result<(), CapacityError>> {
        self.checks += 1;
        if step == WaitStep::BeforePark || self.checks > CHECKS_FOR_HALF {
            self.free_min = 1;
        }
        match step {
            WaitStep::Check if detect_close(producer) => Some(Err(CapacityError::Closed)),
            WaitStep::Check => (producer.find_free_slot()
                && producer.free_slots() >= self.free_min)
                .then_some(Ok(())),
            WaitStep::BeforePark => None,
        }
    }
}
