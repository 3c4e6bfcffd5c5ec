//! How a task waits.
//!
//! A task takes the same steps as a thread, spread over several polls. A [`TaskWait`] keeps how far
//! the task has come. Instead of yielding its thread, the task asks its executor once to be polled again,
//! behind the executor's other tasks. After that it registers its waker. A receiver whose yield was in vain leaves out
//! the next few.
//!
//! **A short cut.** A receiver that waits for single messages parks by
//! [`park_without_pass`](Shard::park_without_pass), since each of its senders rings already. If all tasks run on one
//! thread, the receiver first asks to be polled again: the next task may send the message.
//!
//! **Dropped or forgotten waits.** Dropping a `TaskWait` takes the task off every list, and drops its waker. A
//! forgotten one leaves a waker behind, which is woken once for nothing. On the short cut, the parker keeps the waker
//! of a task of tokio from one wait to the next.

use std::task::{Context, Poll, ready};

use super::backpressure::BackpressureTrace;
use super::{Caller, Condition, OnClock, Policy, Unfinished};
use crate::engine::driver::Shard;
use crate::engine::trace;
use crate::engine::wait::{Parker, WaiterId};
use crate::sync::{self, Arc, Ordering::Relaxed, TASK_YIELDS};

/// In `EngineState::polling_thread`: tasks of several threads wait.
const MANY_THREADS: usize = usize::MAX;

/// A task's wait, from one poll to the next.
#[derive(Default)]
pub(crate) struct TaskWait {
    /// How often the task has asked to be polled again, or [`PARKED`].
    stage: u32,
    /// So many further waits park without a yield, since the last one was in vain.
    yields_to_skip: u8,
    /// The waker owns the end that waits, so that end must not keep it.
    pub(crate) is_owned_by_waker: bool,
    /// Where the task has parked, if it has.
    registration: Option<Registration>,
}

/// After a yield that has brought no message, a task leaves out so many.
const YIELDS_SKIPPED: u8 = 15;

/// The last stage.
const PARKED: u32 = u32::MAX;

struct Registration {
    shard: Arc<Shard>,
    parker: Arc<Parker>,
    /// Set while the task is registered with the clock.
    clock_id: Option<WaiterId>,
    /// Set while a sender is parked, if backpressure is traced.
    trace: Option<Box<BackpressureTrace>>,
}

impl Shard {
    /// Polls a task's wait for a condition. The condition holds, or the task will be polled again.
    ///
    /// # Errors
    ///
    /// If the shard's lock is poisoned.
    #[inline]
    pub(crate) fn poll(
        self: &Arc<Self>,
        condition: &mut dyn Condition,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
    ) -> Poll<Result<(), Unfinished>> {
        if task_wait.is_still_parked(cx) {
            return Poll::Pending;
        }
        self.poll_woken(condition, task_wait, cx)
    }

    /// Parks a task that polls its lanes itself. Each of their senders rings, or requests a pass.
    ///
    /// The caller then looks once more, and [unparks](TaskWait::unpark) the task if it finds something.
    #[inline(always)]
    pub(crate) fn park_without_pass(
        self: &Arc<Self>,
        task_wait: &mut TaskWait,
        parker: &Arc<Parker>,
        cx: &Context<'_>,
    ) {
        task_wait.park_at(self, Some(parker));
        parker.lend_waker(cx.waker(), || !task_wait.is_owned_by_waker && sync::may_keep_waker());
        // Pairs with the fences of all publishers: the task sees what they have published, or they see the waker. (A
        // publisher that finds the parker's word no longer EMPTY passes a barrier, too, as it takes a
        // read-modify-write.)
        fence_after_write!("wait.nap.fence");
    }

    /// Whether a task may leave its waker in a queue, under that queue's lock, and do without the runner's steps: it
    /// needs no pass, no barrier and no trace. If so, this counts its stall.
    #[inline]
    pub(crate) fn leaves_task_to_queue(
        &self,
        condition: &impl Condition,
        task_wait: &mut TaskWait,
    ) -> bool {
        let policy = condition.policy();
        let is_plain = policy.is_locked && self.task_skips_passes(policy) && !trace::traces_waits();
        if is_plain && task_wait.stage == 0 {
            task_wait.stage = 1;
            condition.backpressure().inspect(|full| full.count_stall());
        }
        is_plain && task_wait.stage != PARKED
    }

    /// Asks the executor to poll the task once more, before the task tries anything else. True if it has asked.
    ///
    /// What the task waits for is likely to be done by the next task. This does not ask twice. It does not ask if the
    /// executor has several threads: an idle one could take the task over, which costs both more than a short park.
    #[inline(always)]
    pub(crate) fn yield_task_once(
        &self,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
        has_news: impl FnOnce() -> bool,
    ) -> bool {
        let yields = !self.has_many_threads() && task_wait.stage < TASK_YIELDS && !has_news();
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
    #[inline(always)]
    pub(crate) fn has_many_threads(&self) -> bool {
        // Relaxed: a hint.
        self.engine.polling_thread.load(Relaxed) == MANY_THREADS || self.is_polled_elsewhere()
    }

    #[inline(never)]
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
    fn poll_woken(
        self: &Arc<Self>,
        condition: &mut dyn Condition,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
    ) -> Poll<Result<(), Unfinished>> {
        let result = ready!(self.poll_with_pass(condition, task_wait, cx));
        condition.withdraw();
        task_wait.end(|| result.is_ok() && BackpressureTrace::is_open(condition));
        Poll::Ready(result)
    }

    fn poll_with_pass(
        self: &Arc<Self>,
        condition: &mut dyn Condition,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
    ) -> Poll<Result<(), Unfinished>> {
        let (policy, stage) = (condition.policy(), task_wait.stage);
        if stage == 0 {
            condition.backpressure().inspect(|full| full.count_stall());
        }

        // A receiver that has just looked, and parks at once, looks only after it has registered.
        let has_tried = !self.task_skips_passes(policy) && self.try_numbering(condition, policy);
        let looks = has_tried || stage > 0 || task_wait.yields_to_skip == 0;
        let mut look = || match stage {
            PARKED => condition.look(),
            yields => condition.look_while_spinning(yields + 1),
        };
        let sweeps = stage == 0 && !(policy.is_behind && policy.on_clock == OnClock::AnyMove);
        if looks && look() || sweeps && self.sweep_for(policy) && look() {
            return Poll::Ready(Ok(()));
        }
        if stage < TASK_YIELDS && task_wait.yields_to_skip == 0 && self.may_yield(policy) {
            task_wait.ask_again(cx);
            return Poll::Pending;
        }
        if stage != PARKED {
            // With several threads, one yield says little about the next.
            let was_vain = stage > 0 && policy == Policy::MESSAGE && !self.has_many_threads();
            task_wait.yields_to_skip =
                if was_vain { YIELDS_SKIPPED } else { task_wait.yields_to_skip.saturating_sub(1) };
        }

        let Registration { parker, clock_id, trace, .. } =
            task_wait.park_at(self, condition.parker());
        if trace.is_none() {
            *trace = BackpressureTrace::begin(condition).map(Box::new);
        }
        parker.register_waker(cx.waker().clone());
        let is_asked = stage == PARKED && self.is_task_asked(policy);
        let result = self.take_parking_steps(condition, Caller::Task, policy, parker, clock_id);
        if result.is_none() && is_asked {
            self.watch_for_task();
        }
        result.map_or(Poll::Pending, Poll::Ready)
    }

    /// Whether a task with this policy asks to be polled again before it parks.
    fn may_yield(&self, policy: Policy) -> bool {
        !(policy.is_locked || policy.has_short_cut && self.has_many_threads())
            && self.may_poll_again()
    }

    /// Whether another poll can find something without a wake-up. Not with manual passes, or if no pass can run.
    pub(in crate::engine::driver) fn may_poll_again(&self) -> bool {
        !self.is_manual() && !self.is_poisoned()
    }
}

impl TaskWait {
    /// Whether the task was not woken since it parked. Then there is nothing to find.
    #[inline(always)]
    pub(crate) fn is_still_parked(&self, cx: &Context<'_>) -> bool {
        let registration = self.registration.as_ref().filter(|_| self.stage == PARKED);
        registration.is_some_and(|it| it.parker.is_registered_for(cx.waker()))
    }

    /// Has the executor poll the task again, behind its other tasks.
    fn ask_again(&mut self, cx: &Context<'_>) {
        self.stage += 1;
        cx.waker().wake_by_ref();
    }

    /// Notes that the task parks at `parker`, or at a parker of this wait's own.
    #[inline(always)]
    fn park_at(&mut self, shard: &Arc<Shard>, parker: Option<&Arc<Parker>>) -> &mut Registration {
        let is_same = |it: &Registration| parker.is_none_or(|to| Arc::ptr_eq(&it.parker, to));
        if !self.registration.as_ref().is_some_and(is_same) {
            self.move_to(shard, parker);
        }
        self.stage = PARKED;
        self.registration.as_mut().expect("the registration was there, or was just made")
    }

    #[cold]
    fn move_to(&mut self, shard: &Arc<Shard>, parker: Option<&Arc<Parker>>) {
        self.finish();
        let (shard, parker) = (shard.clone(), parker.cloned().unwrap_or_default());
        self.registration = Some(Registration { shard, parker, clock_id: None, trace: None });
    }

    /// Takes the task's waker back. The wait goes on, and does not yield again: a task that keeps finding something
    /// that it cannot take would otherwise never park.
    #[inline]
    pub(crate) fn unpark(&mut self) {
        self.finish();
        self.stage = TASK_YIELDS;
    }

    /// Ends the wait. The registration is kept for the next wait at the same parker.
    #[inline]
    pub(crate) fn finish(&mut self) {
        if self.stage != 0 {
            self.finish_begun();
        }
    }

    /// Ends the wait, and tells its trace whether the sender has found a free slot.
    #[inline]
    pub(crate) fn end(&mut self, has_free_slot: impl FnOnce() -> bool) {
        if trace::ENABLED
            && let Some(trace) = self.registration.as_mut().and_then(|it| it.trace.take())
        {
            trace.finish(has_free_slot());
        }
        self.finish();
    }

    #[inline(never)]
    fn finish_begun(&mut self) {
        let previous = std::mem::take(&mut self.stage);
        let registration = self.registration.as_mut().filter(|_| previous == PARKED);
        let Some(Registration { shard, parker, clock_id, trace }) = registration else { return };
        if clock_id.is_some() {
            shard.unregister_from_clock(clock_id);
        }
        parker.unregister_waker();
        if trace::ENABLED
            && let Some(trace) = trace.take()
        {
            trace.finish(false);
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.parker.forget_waker();
    }
}

impl Drop for TaskWait {
    fn drop(&mut self) {
        self.finish();
    }
}
