//! Submitting marks, waiting for their sequence numbers, and running their callbacks.
//!
//! If the dispatcher is free, the calling thread assigns the number of a plain mark at once. That takes no pass, since
//! no promise requires one. Otherwise it submits the mark, and requests a pass.
//!
//! **Callbacks** are user code that runs when a mark has its number. The thread that has run the pass runs them, after
//! it has done everything else that other threads wait for. So a callback that blocks delays no pass. Callbacks run one
//! at a time, in the order of the numbers. A thread that finds another thread running callbacks leaves its own to that.

use std::task::{Context, Poll, ready};

use super::Shared;
use super::block::{Unfinished, WaitFor, WaitStep};
use super::mode::Drive;
use super::poll::TaskWait;
use crate::engine::clock::{ClockCell, Seq};
use crate::engine::dispatcher::Dispatcher;
use crate::engine::error::WaitError;
use crate::engine::shared::{ANSWER_WAITER, Chain, DONE_LINK, Mark, TICKET_WAITER};
use crate::engine::trace;
use crate::engine::wait::{Deadline, Parker};
use crate::sync::{Arc, drop_catching};

/// What a thread has to do after it has assigned a number to a mark, once it has released all its locks.
#[derive(Default)]
#[must_use = "other threads rely on it"]
pub(crate) struct Deferred {
    /// Another thread has requested a pass meanwhile.
    needs_pass: bool,
    /// Threads or tasks wait for the clock.
    wakes_clock_waiters: bool,
}

/// A task's wait for a mark.
#[derive(Default)]
pub(crate) struct MarkWait {
    task_wait: TaskWait,
    /// Made when the task has to park.
    parker: Option<Arc<Parker>>,
}

impl Shared {
    /// Submits a mark to the next pass, and requests that pass. Never waits.
    pub(crate) fn submit_mark(&self, mark: &Arc<Mark>) {
        if self.enqueue_mark(mark) {
            return self.request_pass();
        }
        mark.wake();
        mark.cancel_notice();
        if mark.has_callback() {
            self.board.callbacks.push(mark.clone());
            self.run_all_callbacks();
        }
    }

    /// Submits a mark. The caller requests a pass after it has released all its locks. False if the engine is closed:
    /// then the mark never gets a number.
    pub(crate) fn enqueue_mark(&self, mark: &Arc<Mark>) -> bool {
        self.board.once_flags.note_mark();
        let is_in_time = self.board.marks.push(mark);
        if !is_in_time {
            mark.resolve(None);
        }
        is_in_time
    }

    /// Returns when all marks that were submitted before have their numbers. With manual passes, it does nothing.
    #[cold]
    pub(crate) fn settle_marks(&self) {
        if !self.is_manual() && self.board.marks.has_unresolved() {
            self.pass_for_try(|| true);
        }
    }

    /// Assigns the number of a plain mark at once if the dispatcher is free, and submits the mark otherwise. Never
    /// waits.
    pub(crate) fn assign_or_submit_mark(&self, mark: &Arc<Mark>) {
        let (seq, deferred) = self.try_assign_mark_with(|seq| mark.resolve(Some(seq.get())));
        self.run_deferred(deferred);
        match seq {
            Some(_) => mark.wake(),
            None => self.submit_mark(mark),
        }
    }

    /// Takes the next sequence number for a mark at once. None if the mark has to be submitted.
    #[inline]
    pub(crate) fn try_assign_mark(&self) -> Option<Seq> {
        let (seq, deferred) = self.try_assign_mark_with(|_| true);
        self.run_deferred(deferred);
        seq
    }

    /// Takes the next sequence number for a mark at once, and calls `publish` with it before the clock reaches it. None
    /// if the mark has to be submitted, or if `publish` returns false, which uses no number up.
    ///
    /// `publish` is short, and runs no user code. The caller passes the second result to
    /// [`run_deferred`](Self::run_deferred) after it has released all its locks. If there is a number, a light barrier
    /// was passed after `publish`.
    #[inline(always)]
    pub(crate) fn try_assign_mark_with(
        &self,
        publish: impl FnOnce(Seq) -> bool,
    ) -> (Option<Seq>, Deferred) {
        if let Drive::Manual(_) = self.drive {
            return (None, Deferred::default());
        }
        self.with_dispatcher(
            #[inline(always)]
            |dispatcher, clock| {
                let publish = |seq| publish(Seq::new(seq));
                dispatcher.try_assign_mark(clock, self.timestamp(), publish).map(Seq::new)
            },
        )
    }

    /// Calls `assign` if the dispatcher is free. `assign` returns something if it has moved the clock.
    #[inline(always)]
    pub(crate) fn with_dispatcher<R>(
        &self,
        assign: impl FnOnce(&mut Dispatcher, &ClockCell) -> Option<R>,
    ) -> (Option<R>, Deferred) {
        let Some(mut held) = self.dispatcher.try_lock_at_once() else { return Default::default() };
        let assigned = self.poison_on_panic(
            &mut held,
            #[inline(always)]
            |held| assign(held, &self.clock),
        );
        let wakes_clock_waiters = assigned.is_some() && {
            // Pairs with the heavy barrier before a thread parks: it sees the clock, or this sees that it waits.
            light!("short.light");
            self.board.clock_waiters.has_waiters()
        };
        (assigned, Deferred { needs_pass: held.release(), wakes_clock_waiters })
    }

    /// Does what was left to do after [`with_dispatcher`](Self::with_dispatcher).
    #[inline]
    pub(crate) fn run_deferred(&self, deferred: Deferred) {
        if deferred.needs_pass {
            self.request_pass();
        }
        if deferred.wakes_clock_waiters {
            self.wake_clock_waiters();
        }
    }

    /// Blocks the thread until a mark has an outcome that the clock covers. None if the time is up.
    pub(crate) fn wait_for_mark(
        &self,
        mark: &Mark,
        what: WaitFor,
        deadline: Option<Deadline>,
    ) -> Option<Result<Seq, WaitError>> {
        if let Some(outcome) = self.mark_outcome(mark) {
            return Some(outcome);
        }
        let parker = Arc::new(Parker::default());
        let waiter = |step| self.handle_mark_step(mark, what, &parker, step);
        match self.wait(&parker, deadline, what, waiter) {
            Ok(outcome) => Some(outcome),
            Err(Unfinished::Poisoned) => Some(Err(WaitError)),
            Err(Unfinished::Timeout) => None,
        }
    }

    /// Polls a task's wait until a mark has an outcome that the clock covers.
    pub(crate) fn poll_for_mark(
        self: &Arc<Self>,
        mark: &Mark,
        what: WaitFor,
        mark_wait: &mut Option<MarkWait>,
        cx: &Context<'_>,
    ) -> Poll<Result<Seq, WaitError>> {
        if let Some(outcome) = self.mark_outcome(mark) {
            *mark_wait = None;
            return Poll::Ready(outcome);
        }
        let MarkWait { task_wait, parker } = mark_wait.get_or_insert_default();
        if parker.is_none()
            && self.may_poll_again()
            && self.yield_task_once(task_wait, cx, || false)
        {
            return Poll::Pending;
        }
        let parker = &*parker.get_or_insert_default();
        let waiter = |step| self.handle_mark_step(mark, what, parker, step);
        let found = ready!(self.poll(task_wait, parker, cx, what, waiter));
        Poll::Ready(found.unwrap_or(Err(WaitError)))
    }

    /// The outcome of a mark. None before the clock has reached the mark's number.
    #[inline]
    pub(crate) fn mark_outcome(&self, mark: &Mark) -> Option<Result<Seq, WaitError>> {
        let outcome = mark.outcome()?;
        let is_ahead = outcome.is_ok_and(|seq| seq.get() > self.clock().now());
        (!is_ahead).then_some(outcome)
    }

    /// A step of a wait for a mark. The thread that assigns the number wakes the waiter after the clock has reached it.
    fn handle_mark_step(
        &self,
        mark: &Mark,
        what: WaitFor,
        parker: &Arc<Parker>,
        step: WaitStep,
    ) -> Option<Result<Seq, WaitError>> {
        match step {
            WaitStep::Check => self.mark_outcome(mark),
            WaitStep::BeforePark => {
                let index = if what == WaitFor::Answer { ANSWER_WAITER } else { TICKET_WAITER };
                mark.register_waiter(index, parker);
                None
            }
        }
    }

    /// Wakes the waiters of marks that have an outcome.
    pub(super) fn wake_mark_waiters(&self, mut done: Chain<DONE_LINK>) {
        while let Some(mark) = done.pop() {
            mark.wake();
            if mark.outcome() == Some(Err(WaitError)) {
                mark.cancel_notice();
            }
        }
    }

    /// Runs some of the callbacks. True if more may be pending.
    pub(super) fn run_callbacks(&self) -> bool {
        self.board.callbacks.run(|panic| {
            trace::callback_panicked();
            // Dropping the panic's payload may panic, too.
            drop_catching(panic, &mut None);
        })
    }

    /// Runs all callbacks, when no pass will follow.
    pub(super) fn run_all_callbacks(&self) {
        while self.run_callbacks() {}
    }
}
