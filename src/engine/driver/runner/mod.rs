//! The runner: how each thread and each task waits.
//!
//! A wait is a [`Condition`] with two steps: *look*, and *announce* the waiter to the side that can end the wait. The
//! runner does everything else:
//!
//! ```text
//!   pass, look, pause … ─▶ register ─▶ announce ─▶ barrier ─▶ request a pass ─▶ look ─▶ park ─▶ look …
//!   └──── spinning ────┘   └───────────────── the parking steps ──────────────────┘
//! ```
//!
//! A receiver that waits for its messages has a pass run only if its look needs one. A sender, and a waiter for the
//! clock, have their messages [numbered](Numbering) without one.
//!
//! Only the runner spins for a condition, parks, passes the waiter's barrier, counts stalls and traces backpressure.
//! (A short lock has a back-off of its own.) The runner knows no message type, so it is compiled once. A call that
//! finds what it wants at once never reaches it. `wait/parker.rs` explains why a waiter cannot sleep through a
//! publication.
//!
//! In reading order:
//!
//! - [`Condition`] here, and [`policy`]: what a waiter waits for, and what follows from that.
//! - [`parking`]: the parking steps, which threads and tasks share.
//! - [`backpressure`]: the count and the trace of a sender's wait.
//! - [`thread`], [`task`]: how a thread waits, and how a task does.
//! - [`watcher`]: the waiter that sweeps for all others beside traffic.
//! - [`spinning`]: how a thread waits at an end that spins.

mod backpressure;
mod parking;
mod policy;
mod spinning;
mod task;
mod thread;
mod watcher;

pub(crate) use backpressure::Backpressure;
pub(crate) use parking::{pass_barrier, reach_publishers};
pub(crate) use policy::{OnClock, Pace, Passes, Policy};
pub(crate) use spinning::spin_while;
pub(crate) use task::TaskWait;

use std::task::{Context, Poll};

use super::Shard;
use crate::engine::error::WaitTimeoutError;
use crate::engine::lane::LaneState;
use crate::engine::wait::{Deadline, Parker};
use crate::sync::Arc;

/// What a thread or task waits for.
///
/// The comment of each condition names the component that publishes it, and the component that wakes the waiter. A
/// condition whose look has a result keeps that for its caller.
pub(crate) trait Condition {
    /// What the runner has to do for this wait. It stays the same during one call of the runner.
    fn policy(&self) -> Policy;

    /// Whether the wait is over. The runner does not look again after true.
    fn look(&mut self) -> bool;

    /// Replaces [`look`](Self::look) while the waiter spins. It may ask for more, since the waiter will look again.
    fn look_while_spinning(&mut self, _nth: u32) -> bool {
        self.look()
    }

    /// Whether a pass can help. A receiver finds that out by its look, which can have its messages numbered.
    ///
    /// The runner asks each thread that [only spins](spinning), and each receiver that waits for its messages.
    fn needs_pass(&mut self) -> bool {
        self.backpressure().is_none_or(Backpressure::needs_pass)
    }

    /// How the waiter has messages numbered.
    fn numbering(&self) -> Numbering<'_> {
        Numbering::Passes
    }

    /// Whether the clock has reached the awaited number, and only a receiver's next call can end the wait. If that has
    /// changed by the last look, the look wakes `parker`.
    fn is_held_by_receiver(&mut self, _parker: &Arc<Parker>) -> bool {
        false
    }

    /// Whether a close, or a receiver that is behind others, has to be woken by any claim, and by the end of any pass.
    /// Called before each park.
    fn needs_clock(&mut self) -> bool {
        false
    }

    /// The parker that the publishers know. Without one, the runner makes a parker when it needs one.
    fn parker(&self) -> Option<&Arc<Parker>> {
        None
    }

    /// Tells the publishers that the waiter is about to park at `parker`. Called before each park.
    ///
    /// True if a heavy barrier has to follow, because a publisher may pass only a light one.
    fn announce(&mut self, _parker: &Arc<Parker>) -> bool {
        false
    }

    /// Undoes [`announce`](Self::announce), when the wait has ended with or without a result.
    fn withdraw(&mut self) {}

    /// What is full, if this is the wait of a sender for free slots.
    fn backpressure(&self) -> Option<&dyn Backpressure> {
        None
    }
}

/// How a waiter has messages numbered. Only passes hold the shard, and so can stop its receivers.
#[derive(Clone, Copy)]
pub(crate) enum Numbering<'a> {
    Passes,
    /// The writer of a lane with a bell reserves the numbers of that lane.
    OwnLane(&'a Arc<LaneState>),
    /// A waiter for the clock, or for a progress, reserves numbers by its sweeps.
    Sweeps,
}

impl<'a> Numbering<'a> {
    /// Returns how the writer of this lane has its messages numbered.
    pub(crate) fn of_writer(lane: &'a Arc<LaneState>) -> Self {
        if lane.has_bell() { Self::OwnLane(lane) } else { Self::Passes }
    }
}

/// Why a wait ended without a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unfinished {
    Timeout,
    Poisoned,
}

impl From<Unfinished> for WaitTimeoutError {
    fn from(unfinished: Unfinished) -> Self {
        match unfinished {
            Unfinished::Timeout => Self::Timeout,
            Unfinished::Poisoned => Self::Closed,
        }
    }
}

/// Whether a call that looks for messages may wait for the pass of another thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    Thread,
    /// A poll never waits. Nor does a call that can park next, and may have a time limit.
    Task,
}

/// The form of a call that is written once for all its forms.
#[derive(Clone, Copy)]
pub(crate) enum Form<'a, 'cx> {
    /// A `try_` method. It has a pass run, and looks once.
    Try,
    /// A thread, which blocks until the deadline.
    Thread(Option<Deadline>),
    /// A poll of a task.
    Task(&'a Context<'cx>),
}

impl Shard {
    /// Waits for a condition that the caller has not found true. Only a task uses `task_wait`, and can be pending.
    ///
    /// # Errors
    ///
    /// If the time is up, which it is at once for [`Form::Try`], or the shard's lock is poisoned.
    pub(crate) fn wait_as(
        self: &Arc<Self>,
        form: Form<'_, '_>,
        condition: &mut dyn Condition,
        task_wait: &mut TaskWait,
    ) -> Poll<Result<(), Unfinished>> {
        match form {
            Form::Try => {
                self.await_pass(|| condition.backpressure().is_none_or(|it| it.needs_pass()));
                Poll::Ready(if condition.look() { Ok(()) } else { Err(Unfinished::Timeout) })
            }
            Form::Thread(deadline) => Poll::Ready(self.wait(condition, deadline)),
            Form::Task(cx) => self.poll(condition, task_wait, cx),
        }
    }
}
