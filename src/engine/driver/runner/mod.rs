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
//! This file has, in this order: a [`Condition`], the parking steps, how a thread waits, how it spins, how a task
//! waits, the watcher that sweeps for all others, and the two waits for a sequence number. [`policy`] has what follows
//! from a condition, and [`backpressure`] the count and the trace of a sender's wait.

mod backpressure;
mod policy;

use std::sync::Weak;
use std::task::{Context, Poll, Wake, Waker, ready};

use super::Shard;
use crate::engine::board::Global;
use crate::engine::clock::Seq;
use crate::engine::error::{StampedError, WaitTimeoutError};
use crate::engine::lane::LaneState;
use crate::engine::trace;
use crate::engine::wait::{Deadline, Parker, WaiterId};
use crate::sync::Ordering::Relaxed;
use crate::sync::{
    self, Arc, CAPACITY_POLLS, HAS_TIMER, Mutex, Polling, QUIET_INTERVALS, SLOT_PAUSES,
    SPIN_ROUNDS, TASK_YIELDS, TRAFFIC_PER_INTERVAL, WATCH_INTERVAL, pause, wake_after,
};
use backpressure::BackpressureTrace;

pub(crate) use backpressure::Backpressure;
pub(crate) use policy::{OnClock, Pace, Passes, Policy};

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
    /// The runner asks each thread that only spins, and each receiver that waits for its messages.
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
    /// The writer of a lane with a bell allots the numbers of that lane.
    OwnLane(&'a Arc<LaneState>),
    /// A waiter for the clock, or for a progress, allots numbers by its sweeps.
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

// ---------------------------------------------------------------------------------------------------------------------
// The parking steps, which threads and tasks share, and the passes that a waiter runs while it spins.
//
// Before its last look, a waiter passes a fence. That is enough if the thread that ends the wait passes one, too.
// Passes and claims always do. A thread that publishes something for each message does so only on request, since a
// fence would slow its stream. The request takes one heavy barrier, and so does each park without a request.
//
// | a wait for | needs a fence of | which is requested |
// |---|---|---|
// | a message | each sender; ringing counts as one | by a park soon after the last one |
// | a free slot, in one lane or at any member | the receivers | by a park soon after the last one |
// | a receiver's progress | that receiver | by each park |
// | the clock | each sender whose lane the sweeper lists | by each park without a watcher, through the wake-up flag |
// | a message's own number, an entry in an outbox's log, a state | passes and claims | never: they always pass one |
//
// A request ends after a number of messages without a park. So a waiter that parks often keeps its request alive, and
// needs no heavy barrier. A wait for an event needs the fences for a message and those for the clock. Only
// `Engine::close` passes a heavy barrier at each park.
//
// Four waits bypass these steps: a task that receives single messages, the queue of a `SharedSender`, a task whose
// value is in that queue, and a task that waits for a `Slot`.

/// In the list of the clock's waiters: any claim wakes the waiter; only the end of the engine or of a stage does.
const ANY_MOVE: u64 = 0;
const THE_END: u64 = u64::MAX;

impl Shard {
    /// Takes the parking steps for a waiter that has just registered at `parker`. Returns none if the waiter has to
    /// sleep now. `clock_id` is the waiter's place among the waiters of the clock.
    fn take_parking_steps(
        &self,
        condition: &mut dyn Condition,
        caller: Caller,
        policy: Policy,
        parker: &Arc<Parker>,
        clock_id: &mut Option<WaiterId>,
    ) -> Option<Result<(), Unfinished>> {
        let is_on_clock = policy.on_clock != OnClock::Nothing
            && self.register_for_clock(clock_id, parker, condition, policy);
        pass_barrier(policy, condition.announce(parker));

        // The statistics count each park as a request, also if the waiter has needed no pass.
        match condition.numbering() {
            _ if policy.passes == Passes::Never => {}
            _ if caller == Caller::Task && self.task_skips_passes(policy) => {}
            Numbering::OwnLane(lane) => {
                self.board.requests.add(1);
                self.allot_own(lane);
            }
            _ if policy.is_locked => {}
            _ => {
                if self.is_pass_worthwhile(condition, policy) {
                    self.request_pass();
                } else {
                    self.board.requests.add(1);
                }
                // The timer of a watch may have woken this waiter for a sweep.
                if !self.sweep_for(policy) && is_on_clock && !self.global.watch.is_off() {
                    self.sweep_for_waiter();
                }
            }
        }
        self.look_for_the_last_time(condition, policy)
    }

    /// Parks a waker that does the waiter's work itself, on the thread that wakes it. The caller then requests a pass,
    /// if it needs one, and looks once more. `is_heavy` is the result of its [announcement](Condition::announce).
    pub(crate) fn park_waker(parker: &Parker, waker: Waker, is_heavy: bool) {
        parker.register_waker(waker);
        if is_heavy {
            reach_publishers();
        } else {
            // Pairs with the fences of all publishers.
            fence_after_write!("wait.queue.fence");
        }
    }

    /// Drops the waker that [`park_waker`](Self::park_waker) or a forgotten future has left at a parker.
    pub(crate) fn remove_waker(parker: &Parker) {
        parker.unregister_waker();
    }

    /// The last look before the waiter sleeps. Fails if the shard's lock is poisoned, because then nothing would wake
    /// the waiter.
    fn look_for_the_last_time(
        &self,
        condition: &mut dyn Condition,
        policy: Policy,
    ) -> Option<Result<(), Unfinished>> {
        if condition.look() {
            return Some(Ok(()));
        }
        if policy.outlasts_engine || !self.is_poisoned() {
            return None;
        }
        // Once more, for what was published between the first look and the end of the engine.
        if condition.look() {
            return Some(Ok(()));
        }
        let waits_on = policy.is_behind && self.global.is_closing();
        (!waits_on).then_some(Err(Unfinished::Poisoned))
    }

    /// Registers the waiter with the clock. False if only the end of the engine or of a stage wakes it there.
    #[inline]
    fn register_for_clock(
        &self,
        id: &mut Option<WaiterId>,
        parker: &Arc<Parker>,
        condition: &mut dyn Condition,
        policy: Policy,
    ) -> bool {
        // A waiter that was woken by something else is still registered.
        self.unregister_from_clock(id);
        let may_need_clock = policy.is_behind || policy.on_clock == OnClock::End;
        let seq = match policy.on_clock {
            OnClock::AnyMove => ANY_MOVE,
            _ if may_need_clock && condition.needs_clock() => ANY_MOVE,
            OnClock::Seq(_) if condition.is_held_by_receiver(parker) => THE_END,
            OnClock::Seq(seq) if seq > self.keep_handed_out() => seq,
            _ => THE_END,
        };

        if seq != THE_END {
            self.global.note_clock_waiter(seq);
        }
        let waiters = &self.global.clock_waiters;
        let is_receiver = policy.on_clock == OnClock::AnyMove || policy.is_behind;
        *id = Some(if is_receiver {
            waiters.add_receiver(parker, seq)
        } else {
            waiters.add(parker, seq)
        });
        seq != THE_END
    }

    /// Removes a waiter from the waiters of the clock.
    #[inline]
    fn unregister_from_clock(&self, id: &mut Option<WaiterId>) {
        if let Some(id) = id.take() {
            self.global.clock_waiters.remove(id);
        }
    }

    /// Whether a task or a waker runs no passes in its wait. The receiver that ends the wait numbers the messages of
    /// all its senders at once.
    pub(crate) fn task_skips_passes(&self, policy: Policy) -> bool {
        policy.passes == Passes::ForThreads && self.is_sharded()
    }

    /// Whether a waiter has a pass run before it looks. A receiver has its own messages numbered without one.
    #[inline]
    fn is_pass_worthwhile(&self, condition: &mut dyn Condition, policy: Policy) -> bool {
        match policy.passes {
            Passes::Never => false,
            Passes::UnlessSharded => !self.is_sharded(),
            Passes::IfNeeded if self.is_sharded() => condition.needs_pass(),
            _ => matches!(condition.numbering(), Numbering::Passes),
        }
    }

    /// Has messages numbered for a waiter that will look again before it parks. Leaves a held shard alone. Returns
    /// whether a pass was worthwhile.
    #[inline]
    fn try_numbering(&self, condition: &mut dyn Condition, policy: Policy) -> bool {
        let is_worthwhile = self.is_pass_worthwhile(condition, policy);
        if is_worthwhile {
            self.try_pass();
        } else if policy.passes == Passes::ForNumber
            && let Numbering::OwnLane(lane) = condition.numbering()
        {
            self.try_allot_own(lane);
        }
        is_worthwhile
    }

    /// Has the messages of other shards numbered, for a waiter that needs the clock to move. True if it is one.
    fn sweep_for(&self, policy: Policy) -> bool {
        let needs_clock = policy.on_clock == OnClock::AnyMove || self.is_beyond_clock(policy);
        if needs_clock {
            self.sweep_for_waiter();
        }
        needs_clock
    }

    /// Whether the waiter needs a number that the clock has not reached.
    fn is_beyond_clock(&self, policy: Policy) -> bool {
        matches!(policy.on_clock, OnClock::Seq(seq) if seq > self.clock().now())
    }
}

/// Passes the barrier between the announcement of a waiter and its last look.
#[inline]
pub(crate) fn pass_barrier(policy: Policy, is_heavy: bool) {
    if is_heavy {
        reach_publishers();
    } else if !policy.is_locked {
        // Pairs with the fences of all publishers.
        fence!("wait.fence", SeqCst);
    }
}

/// Passes the heavy barrier after an announcement.
pub(crate) fn reach_publishers() {
    // Pairs with the light barriers of all publishers: they see the announcement, or the next look finds what they have
    // published.
    heavy!("wait.heavy");
}

// ---------------------------------------------------------------------------------------------------------------------
// How a thread waits.
//
// The thread first looks a few times, each after a pass if that can help, and pauses or yields in between.
// `sync/patience/mod.rs` decides for how long. Then the thread parks, until a look succeeds or the time is up.

impl Shard {
    /// Blocks the thread of an end until a condition holds.
    ///
    /// # Errors
    ///
    /// If the deadline has passed, or the shard's lock is poisoned.
    pub(crate) fn wait(
        &self,
        condition: &mut dyn Condition,
        deadline: Option<Deadline>,
    ) -> Result<(), Unfinished> {
        // A wait for the clock has to sweep.
        let sweeps = |it: Policy| matches!(it.on_clock, OnClock::Seq(_)) && !it.is_behind;
        if self.spins() && !sweeps(condition.policy()) {
            return self.spin_until_done(condition, deadline);
        }
        self.wait_parking(condition, deadline)
    }

    /// Blocks the thread until a condition holds, and parks it even if the ends of this shard spin.
    ///
    /// # Errors
    ///
    /// If the deadline has passed, or the shard's lock is poisoned.
    pub(crate) fn wait_parking(
        &self,
        condition: &mut dyn Condition,
        deadline: Option<Deadline>,
    ) -> Result<(), Unfinished> {
        let policy = condition.policy();
        condition.backpressure().inspect(|full| full.count_stall());
        // With manual passes, polling cannot help.
        let is_found = match self.is_manual() {
            true => condition.look_while_spinning(1),
            false => Polling::EXISTS && self.poll_on_thread(condition, policy, deadline),
        };
        let result = if is_found { Ok(()) } else { self.park_until(condition, policy, deadline) };
        condition.withdraw();
        result
    }

    /// The part of a wait before the thread parks. True if the condition holds.
    fn poll_on_thread(
        &self,
        condition: &mut dyn Condition,
        policy: Policy,
        deadline: Option<Deadline>,
    ) -> bool {
        let mut polling = Polling::new(policy.pace != Pace::AtOnce);
        if polling.skip() {
            self.try_numbering(condition, policy);
            return condition.look();
        }
        // A receiver that is behind others reads their progress, which they write for each message.
        let only_yields = policy.is_behind || policy.pace == Pace::AfterYield;
        if only_yields {
            polling.begin_with_yields();
        }
        let traffic = || if policy.has_rivals { self.live().board.burst_messages.get() } else { 0 };
        let early_looks = match policy.pace {
            Pace::AtOnce | Pace::AtOnceInStream => 0,
            Pace::AfterPause | Pace::AfterYield => 1,
            Pace::AfterPauses => CAPACITY_POLLS,
        };
        // The clock often moves by other receivers' passes. A waiter for any event gives them a moment.
        let sweeps_after = match policy.on_clock {
            OnClock::Seq(_) => Some(1),
            OnClock::AnyMove if !policy.is_behind => Some(SPIN_ROUNDS + 1),
            _ => None,
        };

        for nth in 1.. {
            if nth > early_looks {
                self.try_numbering(condition, policy);
            } else if only_yields {
                polling.pause(traffic);
            } else {
                (0..3).for_each(|_| pause());
            }
            if condition.look_while_spinning(nth)
                || sweeps_after == Some(nth) && self.sweep_for(policy) && condition.look()
            {
                break;
            }
            if nth <= early_looks {
                continue;
            }
            if deadline.is_some_and(Deadline::has_passed) {
                polling.time_out();
                return false;
            }
            if !polling.pause(traffic) {
                return false;
            }
        }
        polling.succeed();
        true
    }

    /// Parks the thread again and again, until the condition holds after a wake-up.
    fn park_until(
        &self,
        condition: &mut dyn Condition,
        policy: Policy,
        deadline: Option<Deadline>,
    ) -> Result<(), Unfinished> {
        let parker = condition.parker().cloned().unwrap_or_default();
        let mut trace = BackpressureTrace::begin(condition);
        let mut watcher: Option<Watcher<'_>> = None;
        let result = loop {
            let next_report = trace.as_mut().and_then(BackpressureTrace::report_if_slow);
            let interval_end = watcher.as_ref().and_then(|watcher| watcher.interval_end);
            let wake_at = Deadline::earlier(Deadline::earlier(deadline, next_report), interval_end);
            if let Some(result) = self.park_at(&parker, condition, policy, wake_at) {
                break result;
            }
            // A sender that rings leaves the numbers to its receiver.
            if policy.passes == Passes::IfNeeded && self.is_sharded() {
                self.try_numbering(condition, policy);
            }
            if condition.look() {
                break Ok(());
            }
            if deadline.is_some_and(Deadline::has_passed) {
                break Err(Unfinished::Timeout);
            }
            watcher = Watcher::update(watcher, self, policy);
        };
        if let Some(trace) = trace {
            trace.finish(result.is_ok() && BackpressureTrace::is_open(condition));
        }
        result
    }

    /// Parks the thread once, without spinning before, and without a look after the wake-up. Returns true, and does not
    /// park, if the condition holds.
    pub(crate) fn park_once(
        &self,
        condition: &mut dyn Condition,
        deadline: Option<Deadline>,
    ) -> bool {
        let parker = condition.parker().cloned().unwrap_or_default();
        let policy = condition.policy();
        let result = self.park_at(&parker, condition, policy, deadline);
        condition.withdraw();
        result.is_some()
    }

    /// Takes the parking steps, and sleeps unless they have a result.
    fn park_at(
        &self,
        parker: &Arc<Parker>,
        condition: &mut dyn Condition,
        policy: Policy,
        deadline: Option<Deadline>,
    ) -> Option<Result<(), Unfinished>> {
        let mut clock_id = None;
        let park = parker.register_thread();
        let result =
            self.take_parking_steps(condition, Caller::Thread, policy, parker, &mut clock_id);

        if result.is_none() {
            parker.park(park, deadline);
        }
        parker.unregister_thread(park);
        self.unregister_from_clock(&mut clock_id);
        result
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// How a thread waits at an end that spins: it looks again and again, and runs a pass when that can help.
//
// It announces nothing, so no publisher has to wake it, and no barrier is needed. It neither yields nor sweeps.

/// Spins for as long as `is_empty`, which has to be as cheap as a few loads, and false once the engine is closed.
#[inline]
pub(crate) fn spin_while(is_empty: impl Fn() -> bool) {
    while is_empty() {
        pause();
    }
}

impl Shard {
    /// Spins until a condition holds.
    ///
    /// # Errors
    ///
    /// If the deadline has passed, or the shard's lock is poisoned.
    fn spin_until_done(
        &self,
        condition: &mut dyn Condition,
        deadline: Option<Deadline>,
    ) -> Result<(), Unfinished> {
        let policy = condition.policy();
        condition.backpressure().inspect(|full| full.count_stall());
        // Each look of a sender takes a cache line that its receiver writes for each message.
        let waits_for_slots = condition.backpressure().is_some() && policy.pace != Pace::AtOnce;
        let pauses = if waits_for_slots { SLOT_PAUSES } else { 1 };
        let mut looks = 0_u32;
        loop {
            let is_asked_anyway = policy.passes == Passes::IfNeeded;
            if is_asked_anyway || condition.needs_pass() || policy == Policy::OWN_SEQ {
                self.try_numbering(condition, policy);
            }
            looks = looks.saturating_add(1);
            if condition.look_while_spinning(looks) {
                return Ok(());
            }
            let is_late = deadline.is_some_and(Deadline::has_passed);
            if (is_late || self.is_poisoned())
                && let Some(result) = self.look_for_the_last_time(condition, policy)
            {
                return result;
            }
            if is_late {
                return Err(Unfinished::Timeout);
            }
            (0..pauses).for_each(|_| pause());
        }
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// How a task waits.
//
// A task takes the same steps as a thread, spread over several polls. A `TaskWait` keeps how far
// the task has come. Instead of yielding its thread, the task asks its executor once to be polled again,
// behind the executor's other tasks. After that it registers its waker. A receiver whose yield was in vain leaves out
// the next few.
//
// **A short cut.** A receiver that waits for single messages parks by
// `park_without_pass`, since each of its senders rings already. If all tasks run on one
// thread, the receiver first asks to be polled again: the next task may send the message.
//
// **Dropped or forgotten waits.** Dropping a `TaskWait` takes the task off every list, and drops its waker. A
// forgotten one leaves a waker behind, which is woken once for nothing. On the short cut, the parker keeps the waker
// of a task of tokio from one wait to the next.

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
    #[inline]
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
    pub(super) fn may_poll_again(&self) -> bool {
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

// ---------------------------------------------------------------------------------------------------------------------
// The watcher: beside traffic, one waiter for the clock sweeps at short *intervals*, and no sender runs a pass for it.
//
// `board/mod.rs` says when a watch begins, and how the wake-up flags take over when it ends.
//
// - A **thread** parks for one interval at a time, and takes the parking steps again after each. These sweep.
// - A **task** has no time limit, and may never be polled again. So it leaves the watch to the timer thread, which
//   wakes one waiter after each interval. A waiter that has not parked again is not in the list, so the timer wakes
//   another one next. While none of them sweeps, it wakes more and more at once. The timer thread never sweeps.
//
// So a thousand tasks whose executor is busy can delay the other waiters by 20 ms. Without threads, as in WebAssembly,
// the flags stay set. An engine with one shard has no watcher.

/// Tells from the clock whether a watch is still worthwhile.
struct Intervals {
    /// The clock after the last interval.
    clock: u64,
    /// How many intervals in a row have had no traffic.
    quiet: u32,
}

impl Intervals {
    fn new(global: &Global) -> Self {
        Self { clock: global.clock.now(), quiet: 0 }
    }

    /// Counts an interval. False if the watch has to end.
    fn count(&mut self, global: &Global) -> bool {
        let now = global.clock.now();
        if now - std::mem::replace(&mut self.clock, now) >= TRAFFIC_PER_INTERVAL {
            global.watch.note_traffic();
            self.quiet = 0;
        } else {
            self.quiet += 1;
        }
        self.quiet < QUIET_INTERVALS
    }
}

/// The watch of a thread. Dropping this ends it.
struct Watcher<'a> {
    shard: &'a Shard,
    intervals: Intervals,
    interval_end: Option<Deadline>,
}

impl<'a> Watcher<'a> {
    /// Begins, continues or ends the watch of a thread that was woken, and has to park again.
    fn update(watcher: Option<Self>, shard: &'a Shard, policy: Policy) -> Option<Self> {
        let global = &shard.global;
        if !shard.is_beyond_clock(policy) {
            return None;
        }
        let Some(mut watcher) = watcher else {
            let begin = || Self {
                shard,
                intervals: Intervals::new(global),
                interval_end: Deadline::after(WATCH_INTERVAL),
            };
            return (global.watch.take_request() && global.watch.begin()).then(begin);
        };
        if watcher.interval_end.is_some_and(Deadline::has_passed) {
            watcher.interval_end = Deadline::after(WATCH_INTERVAL);
            return watcher.intervals.count(global).then_some(watcher);
        }
        Some(watcher)
    }
}

impl Drop for Watcher<'_> {
    fn drop(&mut self) {
        self.shard.end_watch();
    }
}

impl Shard {
    /// Whether a task that was woken was asked to watch.
    fn is_task_asked(&self, policy: Policy) -> bool {
        HAS_TIMER && self.is_beyond_clock(policy) && self.global.watch.take_request()
    }

    /// Has the timer thread watch for a task that was asked to, and has parked again.
    fn watch_for_task(&self) {
        let global = &self.global;
        if global.watch.begin() {
            let intervals = Mutex::new(Some(Intervals::new(global)));
            let timer = Arc::new(WatchTimer { global: Arc::downgrade(global), intervals });
            if !wake_after(WATCH_INTERVAL, timer.into()) {
                self.end_watch();
            }
        }
    }

    /// Ends the caller's watch. The waiters that remain get the flags.
    pub(crate) fn end_watch(&self) {
        self.global.watch.end(self.clock().now());
        if self.global.needs_flags() {
            self.sweep_for_waiter();
        }
    }
}

/// The waker of the timer that watches for tasks.
struct WatchTimer {
    global: Weak<Global>,
    /// None when the watch has ended.
    intervals: Mutex<Option<Intervals>>,
}

impl WatchTimer {
    /// Counts an interval. False if no waiter has to sweep any more.
    fn count_interval(&self, global: &Global) -> bool {
        let mut intervals = self.intervals.lock();
        if intervals
            .as_mut()
            .is_some_and(|it| it.count(global) && global.clock_waiters.has_waiters())
        {
            return true;
        }
        if intervals.take().is_some() {
            global.watch.end_without_sweep(global.clock.now());
        }
        if !global.clock_waiters.has_waiters() {
            global.watch.finish_ending();
        }
        global.watch.is_ending()
    }
}

impl Wake for WatchTimer {
    fn wake(self: Arc<Self>) {
        if let Some(global) = self.global.upgrade().filter(|global| self.count_interval(global)) {
            // First the timer: the waker may panic. The call cannot fail, since it runs on the timer's thread.
            wake_after(WATCH_INTERVAL, self.into());
            global.clock_waiters.wake_first(global.watch.count_wake_up());
        }
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// Two waits for a sequence number: until the clock has reached a number, and until a sender's last message has one.

/// The clock has reached a number. The thread that claims the number publishes it, and wakes the waiters of the clock.
struct ClockReached<'a> {
    shard: &'a Shard,
    seq: Seq,
    /// The clock at the last look.
    now: Seq,
}

impl Condition for ClockReached<'_> {
    fn policy(&self) -> Policy {
        Policy::seq(self.seq.get())
    }

    fn look(&mut self) -> bool {
        self.now = Seq::new(self.shard.now());
        self.now >= self.seq
    }

    fn numbering(&self) -> Numbering<'_> {
        self.shard.numbering_of_reader()
    }
}

impl Shard {
    /// Whether a writer may be told the number of its message. Without a bell, the run has to be handed out first.
    pub(crate) fn may_tell_writer(&self, lane: &LaneState, seq: u64) -> bool {
        lane.has_bell() || self.handed_out() >= seq
    }

    /// Returns how a thread that waits for the clock, or for the progress of a receiver, has messages numbered.
    pub(crate) fn numbering_of_reader(&self) -> Numbering<'static> {
        if self.has_only_senders() { Numbering::Sweeps } else { Numbering::Passes }
    }

    /// Blocks the thread until the clock has reached `seq`. Returns the clock.
    pub(crate) fn wait_for_clock(
        &self,
        seq: Seq,
        deadline: Option<Deadline>,
    ) -> Result<Seq, Unfinished> {
        let mut reached = ClockReached { shard: self, seq, now: Seq::ZERO };
        if !reached.look() {
            self.wait(&mut reached, deadline)?;
        }
        Ok(reached.now)
    }

    /// Polls a task's wait until the clock has reached `seq`. Returns the clock.
    pub(crate) fn poll_for_clock(
        self: &Arc<Self>,
        seq: Seq,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
    ) -> Poll<Result<Seq, Unfinished>> {
        let mut reached = ClockReached { shard: self, seq, now: Seq::ZERO };
        if reached.look() {
            return Poll::Ready(Ok(reached.now));
        }
        self.poll(&mut reached, task_wait, cx).map_ok(|()| reached.now)
    }
}

/// The last message of a lane, or of an outbox, has its sequence number, or never gets one.
///
/// The thread that claims the number publishes it, and wakes the lane's parker. So do a receiver that leaves, and the
/// end of the engine.
pub(crate) struct LastSeq<'a> {
    shard: &'a Arc<Shard>,
    lane: &'a LaneState,
    numbering: Numbering<'a>,
    /// The position after the last message that was published.
    published: u64,
    /// The position after the last message that has not come back to the sender.
    tail: u64,
    found: Result<Seq, StampedError>,
}

impl<'a> LastSeq<'a> {
    pub(crate) fn new(shard: &'a Arc<Shard>, lane: &'a LaneState, tail: u64) -> Self {
        let (numbering, found) = (Numbering::Passes, Err(StampedError::Closed));
        Self { shard, lane, numbering, published: tail, tail, found }
    }

    /// Makes the wait of a lane's writer. The last `returned` messages have come back, because the receiver had left.
    pub(crate) fn of_writer(
        shard: &'a Arc<Shard>,
        lane: &'a Arc<LaneState>,
        tail: u64,
        returned: u64,
    ) -> Self {
        let numbering = Numbering::of_writer(lane);
        Self { numbering, tail: tail - returned, ..Self::new(shard, lane, tail) }
    }

    /// Blocks the thread until the result is known.
    pub(crate) fn wait(mut self) -> Result<Seq, StampedError> {
        if self.published == 0 {
            return Err(StampedError::NothingSent);
        }
        self.shard.wait(&mut self, None).map_err(|_| StampedError::Closed)?;
        self.found
    }

    /// Has the task wait until the result is known.
    pub(crate) async fn wait_async(mut self) -> Result<Seq, StampedError> {
        if self.published == 0 {
            return Err(StampedError::NothingSent);
        }
        let (shard, mut task_wait) = (self.shard, TaskWait::default());
        let waited = std::future::poll_fn(|cx| shard.poll(&mut self, &mut task_wait, cx)).await;
        waited.map_err(|_| StampedError::Closed)?;
        self.found
    }
}

impl Condition for LastSeq<'_> {
    fn policy(&self) -> Policy {
        Policy::OWN_SEQ
    }

    fn look(&mut self) -> bool {
        // First the end, then the number, which is final then.
        let has_ended = self.lane.is_disconnected();
        // A later message can have got a number just before it returned to the sender. Then the lane has only that.
        let is_last = || self.tail > 0 && self.lane.numbered() == self.tail;
        let seq = self.lane.seq_for_writer(self.tail).filter(|_| is_last());
        self.found = seq.map(Seq::new).ok_or(StampedError::Closed);
        has_ended || seq.is_some_and(|seq| self.shard.may_tell_writer(self.lane, seq))
    }

    fn numbering(&self) -> Numbering<'_> {
        self.numbering
    }

    fn parker(&self) -> Option<&Arc<Parker>> {
        Some(self.lane.parker())
    }

    fn announce(&mut self, _: &Arc<Parker>) -> bool {
        self.lane.announce_seq_wait();
        false
    }
}
