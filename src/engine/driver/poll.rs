//! How a task waits.
//!
//! A task takes the same steps as a thread (see `block.rs`), spread over several polls. A [`TaskWait`] keeps how far
//! the task has come. Instead of yielding its thread, the task asks its executor to be polled again, a few times,
//! behind the executor's other tasks. After that it registers its waker.
//!
//! **Fences.** If a task can rely on the fences of its publishers (see `wait/parker.rs`), it passes a fence in place of
//! the heavy barrier, and asks only once to be polled again.
//!
//! **Without a pass.** A receiver that waits for one lane only can poll that lane itself. It parks by
//! [`park_without_pass`](Shard::park_without_pass), and its sender wakes it without a pass. If all tasks run on one
//! thread, the receiver first asks to be polled again: the next task may send the message.
//!
//! **Dropped or forgotten waits.** Dropping a `TaskWait` takes the task off every list, and drops its waker. A
//! forgotten one leaves a waker behind, which is woken once for nothing.

use std::task::{Context, Poll};

use super::Shard;
use super::block::{Unfinished, WaitFor, WaitStep};
use super::mode::Drive;
use crate::engine::wait::{Parker, WaiterId};
use crate::sync::{self, Arc, Ordering::Relaxed, TASK_YIELDS};

/// In `EngineState::polling_thread`: tasks of several threads wait.
const MANY_THREADS: usize = usize::MAX;

/// A task's wait, from one poll to the next.
#[derive(Default)]
pub(crate) struct TaskWait {
    /// How often the task has asked to be polled again, or [`PARKED`].
    stage: u32,
    /// Where the task has parked, if it has.
    registration: Option<Registration>,
}

/// The last stage.
const PARKED: u32 = u32::MAX;

struct Registration {
    shard: Arc<Shard>,
    parker: Arc<Parker>,
    /// Set while the task is registered with the clock.
    clock_id: Option<WaiterId>,
}

impl Shard {
    /// Polls the wait of a task that has checked for its result and found nothing. The result is ready, or the task's
    /// waker is registered.
    ///
    /// # Errors
    ///
    /// If the shard's lock is poisoned.
    #[inline]
    pub(crate) fn poll<R>(
        self: &Arc<Self>,
        task_wait: &mut TaskWait,
        parker: &Arc<Parker>,
        cx: &Context<'_>,
        what: WaitFor,
        waiter: impl FnMut(WaitStep) -> Option<R>,
    ) -> Poll<Result<R, Unfinished>> {
        if task_wait.is_still_parked(cx) {
            return Poll::Pending;
        }
        self.poll_with_pass(task_wait, parker, cx, what, waiter)
    }

    /// Parks a task that polls its only lane itself. No pass is needed. False if the task cannot rely on the fences of
    /// its publishers yet.
    ///
    /// After true, the caller checks once more, and [finishes](TaskWait::finish) the wait if it finds something.
    #[must_use]
    #[inline(always)]
    pub(crate) fn park_without_pass(
        self: &Arc<Self>,
        task_wait: &mut TaskWait,
        parker: &Arc<Parker>,
        cx: &Context<'_>,
    ) -> bool {
        if !parker.has_fences() {
            return false;
        }
        task_wait.park_at(self, parker);
        parker.register_waker(cx.waker());
        self.notify_drain();
        // Pairs with the fences of all publishers: the task sees what they have published, or they see the waker. (A
        // publisher that finds the parker's word no longer EMPTY passes a barrier, too, as it takes a
        // read-modify-write.)
        fence_after_write!("wait.nap.fence");
        true
    }

    /// Asks the executor to poll the task once more, before the task tries anything else. True if it has asked.
    ///
    /// What the task waits for is likely to be done by the next task. This does not ask twice. It does not ask if the
    /// executor has several threads: an idle one could take the task over, which costs both more than a short park.
    #[inline]
    pub(crate) fn yield_task_once(
        &self,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
        has_news: impl FnOnce() -> bool,
    ) -> bool {
        let yields =
            !self.has_many_threads() && task_wait.stage < TASK_YIELDS.min(1) && !has_news();
        if yields {
            task_wait.ask_again(cx);
        }
        yields
    }

    /// Whether a task that has not yielded yet should do so before it parks: see [`Self::yield_task_once`].
    #[inline]
    pub(crate) fn is_yield_worthwhile(&self) -> bool {
        TASK_YIELDS > 0 && !self.has_many_threads() && self.may_poll_again()
    }

    /// Whether tasks of several threads wait in this engine. Most likely, these threads belong to one executor.
    #[inline]
    fn has_many_threads(&self) -> bool {
        // Relaxed: a hint.
        self.engine.polling_thread.load(Relaxed) == MANY_THREADS || self.is_polled_elsewhere()
    }

    fn is_polled_elsewhere(&self) -> bool {
        let current = sync::thread_id();
        // Relaxed, both: as above.
        let previous = self.engine.polling_thread.load(Relaxed);
        if previous != current {
            self.engine
                .polling_thread
                .store(if previous == 0 { current } else { MANY_THREADS }, Relaxed);
        }
        previous != 0 && previous != current
    }

    #[cold]
    fn poll_with_pass<R>(
        self: &Arc<Self>,
        task_wait: &mut TaskWait,
        parker: &Arc<Parker>,
        cx: &Context<'_>,
        what: WaitFor,
        mut waiter: impl FnMut(WaitStep) -> Option<R>,
    ) -> Poll<Result<R, Unfinished>> {
        self.try_pass_for(what);
        let sweeps = task_wait.stage == 0 && what != WaitFor::DependentEvent;
        let found = waiter(WaitStep::Check)
            .or_else(|| (sweeps && self.sweep_for(what)).then(|| waiter(WaitStep::Check))?);
        if let Some(found) = found {
            task_wait.finish();
            return Poll::Ready(Ok(found));
        }
        // If parking is cheap, it is better than keeping an executor busy.
        let yields = match what {
            WaitFor::Message { one_lane: true, .. } if self.has_many_threads() => 0,
            // The task has yielded before, by `yield_task_once`.
            what if what.is_locked() => 0,
            what if what.is_fenced() && parker.has_fences() => 1,
            _ => TASK_YIELDS,
        };
        if task_wait.stage < yields.min(TASK_YIELDS) && self.may_poll_again() {
            task_wait.ask_again(cx);
            return Poll::Pending;
        }
        let registration = task_wait.park_at(self, parker);
        parker.register_waker(cx.waker());
        self.register_for_clock(&mut registration.clock_id, parker, what);
        waiter(WaitStep::BeforePark);
        // Asked only now: `BeforePark` may have found new publishers, which have yet to learn of the fences.
        if what.is_fenced() && parker.has_fences() {
            // Pairs with the fences of all publishers. An earlier heavy barrier has made sure that they pass them.
            fence!("wait.task.fence", SeqCst);
        } else if !what.is_locked() {
            // Pairs with the light barriers of all publishers, as in `wait`.
            heavy!("wait.task.heavy");
            parker.confirm_fences();
        }
        if !what.is_locked() {
            self.request_pass();
            self.sweep_for(what);
        }
        match self.check_before_park(what, &mut waiter) {
            Some(found) => {
                task_wait.finish();
                Poll::Ready(found)
            }
            None => Poll::Pending,
        }
    }

    /// Whether another poll can find something without a wake-up. Not with manual passes, or if no pass can run.
    pub(super) fn may_poll_again(&self) -> bool {
        !matches!(self.engine.drive, Drive::Manual(_)) && !self.is_poisoned()
    }
}

impl TaskWait {
    /// Whether the task was not woken since it parked. Then there is nothing to find.
    #[inline]
    pub(crate) fn is_still_parked(&self, cx: &Context<'_>) -> bool {
        let registration = self.registration.as_ref().filter(|_| self.stage == PARKED);
        registration.is_some_and(|it| it.parker.is_registered_for(cx.waker()))
    }

    /// Has the executor poll the task again, behind its other tasks.
    fn ask_again(&mut self, cx: &Context<'_>) {
        self.stage += 1;
        cx.waker().wake_by_ref();
    }

    #[inline]
    fn park_at(&mut self, shard: &Arc<Shard>, parker: &Arc<Parker>) -> &mut Registration {
        let is_there = self.registration.as_ref().is_some_and(|it| Arc::ptr_eq(&it.parker, parker));
        if !is_there {
            self.move_to(shard.clone(), parker.clone());
        }
        self.stage = PARKED;
        self.registration.as_mut().expect("the registration was there, or was just made")
    }

    #[cold]
    fn move_to(&mut self, shard: Arc<Shard>, parker: Arc<Parker>) {
        self.finish();
        self.registration = Some(Registration { shard, parker, clock_id: None });
    }

    /// Ends the wait. The registration is kept for the next wait at the same parker.
    #[inline]
    pub(crate) fn finish(&mut self) {
        if self.stage != 0 {
            self.finish_begun();
        }
    }

    #[inline(never)]
    fn finish_begun(&mut self) {
        let previous = std::mem::take(&mut self.stage);
        let registration = self.registration.as_mut().filter(|_| previous == PARKED);
        let Some(Registration { shard, parker, clock_id }) = registration else { return };
        if clock_id.is_some() {
            shard.unregister_from_clock(clock_id);
        }
        // A thread that has woken the task has taken the waker, too.
        if parker.has_waiter_unfenced() {
            parker.unregister();
        }
    }
}

impl Drop for TaskWait {
    fn drop(&mut self) {
        self.finish();
    }
}
