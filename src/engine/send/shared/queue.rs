//! The queue in front of a shared lane: how a call enters it, how it is flushed, and how a call learns its outcome.
//!
//! A waker that finds the queue locked leaves the flush to the holder: see [`Locked`].

use std::mem;
use std::ops::{Deref, DerefMut};
use std::task::{Context, Poll, Wake, Waker};

use super::state::{Effects, LaneOwner, QueueState, Request, SendResult};
use crate::engine::clock::Seq;
use crate::engine::driver::{
    Backpressure, Condition, Numbering, Policy, Shard, TaskWait, Unfinished,
};
use crate::engine::error::SendError;
use crate::engine::event::Source;
use crate::engine::lane::{LaneState, ORDERED, WAKE_FLAGS};
use crate::engine::send::lane_protocol::LOOKS_FOR_HALF;
use crate::engine::send::no_receiver::QueueOfLane;
use crate::engine::send::sender::source_of;
use crate::engine::send::writer::{Stamped, TriedStamp, Writer};
use crate::engine::wait::{CombiningLock, Deadline, Parker};
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::{AtomicBool, AtomicU64};
use crate::sync::{
    Arc, CROWDED_LOCK_PAUSES, Count, LineAligned, SpinGuard, SpinLock, drop_catching, resume_panic,
    wake_task,
};

/// The demand for a lane whose calls have wanted more slots than it has. Its queue then seldom empties.
const CROWDED: u64 = 2;

/// A shared lane and its queue. See the [folder's documentation](super).
///
/// At a full lane, the receiver and a sender take turns here for each message. So each part has cache lines of its
/// own: what is seldom written, what a flush writes, and what the lock protects.
#[repr(C, align(64))]
pub(super) struct SharedQueue<T: Send + 'static> {
    shard: Arc<Shard>,
    pub(super) lane: Arc<LaneState>,
    pub(super) capacity: u64,
    /// A thread has found `state` locked, and has left its flush to the holder.
    is_flush_left: AtomicBool,
    /// 1 or [`CROWDED`] from the first call that is queued, until a flush has emptied the queue. A hint.
    demand: Count,
    flushes: Flushes,
    state: LineAligned<SpinLock<QueueState<T>>>,
}

/// What a flush writes.
#[repr(align(64))]
struct Flushes {
    /// A copy of [`QueueState::served`] as of the last flush, so that a call need not lock to look.
    served: AtomicU64,
    /// Held by the thread that flushes the queue, also while it has released the queue's state.
    flusher: CombiningLock<()>,
}

/// What [`SharedQueue::submit`] did with a value.
pub(super) enum Submitted<T> {
    /// With the number, if the call has asked for it.
    Sent(Option<Seq>),
    Refused(SendError<T>),
    Queued(Place),
}

/// What [`SharedQueue::try_send`] did with a value.
pub(super) enum TriedSend<'a, T: Send + 'static> {
    Done(Result<(), SendError<T>>),
    Full(T, Locked<'a, T>),
}

/// The place of a call in the queue.
pub(super) struct Place {
    pub(super) number: u64,
    pub(super) needs_seq: bool,
    /// The lane had no free slot for the value.
    pub(super) is_lane_full: bool,
}

impl<T: Send + 'static> SharedQueue<T> {
    pub(super) fn new(owner: LaneOwner<T>) -> Arc<Self> {
        let Writer { shard, producer, .. } = owner.writer();
        let (shard, lane, capacity) =
            (shard.clone(), producer.lane().state().clone(), producer.capacity());
        // A forgotten future can have left its waker, which is dropped here, where no lock is held.
        Shard::remove_waker(lane.parker());
        lane.waits().announce_lock();
        let state = LineAligned(SpinLock::new(QueueState::new(owner)));
        let flushes = Flushes { served: AtomicU64::new(0), flusher: CombiningLock::new(()) };
        let (is_flush_left, demand) = (AtomicBool::new(false), Count::default());
        Arc::new(Self { shard, lane, capacity, state, flushes, is_flush_left, demand })
    }

    #[inline]
    pub(super) fn shard(&self) -> &Arc<Shard> {
        &self.shard
    }

    /// Has the messages numbered for a `try_` method that has found no place: the receiver may be waiting for them.
    pub(super) fn number_full_lane(self: &Arc<Self>) {
        if self.lane.has_bell() {
            self.shard().try_allot_own(&self.lane);
        } else {
            self.shard().await_pass(|| self.lock().needs_pass());
        }
    }

    /// Returns a handle that names the lane.
    pub(super) fn source(self: &Arc<Self>) -> Source {
        // Not under the lock: a join runs a pass.
        let lane = self.with_writer(|writer| writer.producer.lane().clone());
        source_of(self.shard(), lane)
    }

    /// Calls `read` with the write end of the lane.
    pub(super) fn with_writer<R>(self: &Arc<Self>, read: impl FnOnce(&Writer<T>) -> R) -> R {
        read(self.lock().owner.as_ref().expect("a handle keeps the lane open").writer())
    }

    /// Sends a value, or puts it into the queue.
    #[inline(always)]
    pub(super) fn submit(self: &Arc<Self>, value: T) -> Submitted<T> {
        let mut state = self.lock();
        match state.push_if_idle(value) {
            Ok(()) => self.publish(state).into(),
            Err(value) => self.look_and_submit(state, value, false),
        }
    }

    /// Sends a value, and claims its number. If either needs a wait, the call is queued.
    #[inline(always)]
    pub(super) fn stamp(self: &Arc<Self>, value: T) -> Submitted<T> {
        let mut state = self.lock();
        match state.try_stamp(value) {
            TriedStamp::Done(seq) => Submitted::Sent(Some(seq)),
            TriedStamp::Published(stamped) => self.finish_stamp(state, stamped),
            TriedStamp::Refused(value) => self.look_and_stamp(state, value),
        }
    }

    #[inline(never)]
    fn look_and_stamp(self: &Arc<Self>, state: Locked<'_, T>, value: T) -> Submitted<T> {
        let mut state = self.look_for_slots(state, 1);
        match state.stamp_if_admitted(value) {
            Ok(stamped) => self.finish_stamp(state, stamped),
            Err(value) => self.look_and_submit(state, value, true),
        }
    }

    /// Releases the lock after the publication of a value whose call needs the number, and wakes the receiver.
    #[inline(never)]
    fn finish_stamp(self: &Arc<Self>, state: Locked<'_, T>, stamped: Stamped) -> Submitted<T> {
        let Some(seq) = stamped.seq else { return self.wait_for_seq(state, &stamped) };
        drop(state);
        stamped.notify(&self.shard, &self.lane);
        Submitted::Sent(Some(seq))
    }

    /// Has the call whose value was published last wait for its number.
    #[cold]
    fn wait_for_seq(self: &Arc<Self>, mut state: Locked<'_, T>, stamped: &Stamped) -> Submitted<T> {
        state.await_seq();
        let place = Place { number: state.served(), needs_seq: true, is_lane_full: false };
        let Stamped { flags: wake_flags, deferred, .. } = *stamped;
        self.run_effects(state, Effects { wake_flags, run_pass: true, deferred, ..Effects::new() });
        self.flush(None);
        Submitted::Queued(place)
    }

    #[inline(never)]
    fn look_and_submit(
        self: &Arc<Self>,
        state: Locked<'_, T>,
        value: T,
        needs_seq: bool,
    ) -> Submitted<T> {
        let mut state = self.look_for_slots(state, 1);
        match if !needs_seq && state.admits(1) { state.push(value) } else { Err(value) } {
            Ok(()) => self.publish(state).into(),
            // At once, and not by a flush: the caller may be a destructor, run by the leaving receiver or by the thread
            // that flushes. It must not wait for either.
            Err(value) if state.detect_close() => Submitted::Refused(state.send_error(value)),
            Err(value) => {
                Submitted::Queued(self.enqueue(state, Request::Send(value), needs_seq, None))
            }
        }
    }

    /// Reads how far the receivers have come, unless the lane is known to have so many slots for a new call.
    ///
    /// The lock is released while the old messages of a broadcaster are dropped.
    #[inline]
    pub(super) fn look_for_slots<'a>(
        self: &'a Arc<Self>,
        mut state: Locked<'a, T>,
        slots: u64,
    ) -> Locked<'a, T> {
        loop {
            state.look_for_slots(slots);
            if state.old.is_empty() {
                return state;
            }
            state = self.drop_old(state);
        }
    }

    /// Drops the old messages of a broadcaster while the lock is released. Their list keeps its memory.
    #[cold]
    fn drop_old<'a>(self: &'a Arc<Self>, mut state: Locked<'a, T>) -> Locked<'a, T> {
        let mut old = mem::take(&mut state.old);
        drop(state);
        old.drain(..).for_each(|value| drop_catching(value, &mut None));
        state = self.lock();
        if state.old.is_empty() {
            state.old = old;
        }
        state
    }

    #[inline]
    pub(super) fn unlock_and_drop_old(self: &Arc<Self>, state: Locked<'_, T>) {
        if !state.old.is_empty() {
            self.drop_old(state);
        }
    }

    /// Drops the broadcasts that all members have read.
    pub(super) fn reclaim(self: &Arc<Self>) {
        let mut state = self.lock();
        if let QueueState { owner: Some(owner), old, .. } = &mut *state {
            owner.writer_mut().producer.reclaim(Some(old));
        }
        self.unlock_and_drop_old(state);
    }

    /// Adds a call to the queue, and releases the lock.
    #[inline]
    pub(super) fn enqueue(
        self: &Arc<Self>,
        mut state: Locked<'_, T>,
        request: Request<T>,
        needs_seq: bool,
        waker: Option<Waker>,
    ) -> Place {
        let (is_first, is_lane_full) = (state.is_idle(), state.is_lane_full(request.slots()));
        let number = state.enqueue(request, needs_seq, waker);
        let demand = if state.reserved + state.waiting() > self.capacity { CROWDED } else { 1 };
        if demand > self.demand.get() {
            self.demand.set(demand);
        }
        // The flush for an earlier call goes on with this one.
        if is_first {
            self.flush(Some(state));
        }
        Place { number, needs_seq, is_lane_full }
    }

    /// Sends a value if the lane has a free slot and no other call waits. Otherwise returns it, with the locked queue.
    #[inline(always)]
    pub(super) fn try_send(self: &Arc<Self>, value: T) -> TriedSend<'_, T> {
        let mut state = self.lock();
        match state.push_if_idle(value) {
            Ok(()) => TriedSend::Done(self.publish(state)),
            Err(value) => self.look_and_try_send(state, value),
        }
    }

    #[inline(never)]
    pub(super) fn look_and_try_send<'a>(
        self: &'a Arc<Self>,
        state: Locked<'a, T>,
        value: T,
    ) -> TriedSend<'a, T> {
        let mut state = self.look_for_slots(state, 1);
        match if state.admits(1) { state.push(value) } else { Err(value) } {
            Ok(()) => TriedSend::Done(self.publish(state)),
            Err(value) if state.detect_close() => TriedSend::Done(Err(state.send_error(value))),
            Err(value) => TriedSend::Full(value, state),
        }
    }

    /// Publishes the one value that was pushed, and releases the lock.
    #[inline(always)]
    pub(super) fn publish(&self, mut state: Locked<'_, T>) -> Result<(), SendError<T>> {
        let writer = state.writer().expect("it has taken the value");
        if writer.stamps_each {
            return self.publish_as_stamp(state);
        }
        let flags = writer.producer.publish();
        self.finish_send(state, flags)
    }

    /// Publishes the value with its sequence number. It is not inlined, so that a plain send has no deferred work.
    #[inline(never)]
    fn publish_as_stamp(&self, mut state: Locked<'_, T>) -> Result<(), SendError<T>> {
        let (flags, deferred) = state.writer().expect("it has taken the value").publish_in_order(1);
        let sent = self.finish_send(state, flags);
        self.shard.run_deferred(deferred);
        sent
    }

    /// Releases the lock after the publication of one value, and acts on its flags.
    #[inline(always)]
    fn finish_send(&self, state: Locked<'_, T>, flags: u32) -> Result<(), SendError<T>> {
        if flags & !WAKE_FLAGS != 0 {
            return self.finish_publish(state, flags, 1).pop().map_or(Ok(()), Err);
        }
        drop(state);
        if flags != 0 {
            self.shard().notify_published(&self.lane, flags);
        }
        Ok(())
    }

    /// Releases the lock after a publication of `count` values. Returns those that the lane has refused, in order.
    #[inline(never)]
    pub(super) fn finish_publish(
        &self,
        mut state: Locked<'_, T>,
        flags: u32,
        count: usize,
    ) -> Vec<SendError<T>> {
        let mut unread = Vec::new();
        let refused = state.take_back(flags, count, &mut unread);
        drop(state);
        self.shard().notify_published(&self.lane, flags);
        if flags & ORDERED != 0 {
            self.shard().keep_order(&self.lane);
        }
        drop_all_catching(unread);
        refused
    }

    /// Moves queued values into the lane until it is full. Then the lane's parker wakes the queue for the next flush.
    /// Never waits for the lock, which the caller may hold.
    pub(super) fn flush<'a>(self: &'a Arc<Self>, mut state: Option<Locked<'a, T>>) {
        let mut has_requested_pass = false;
        while let Some(flusher) = self.flushes.flusher.lock_or_request() {
            let state = state.take().or_else(|| self.lock_or_leave_flush());
            let goes_on =
                state.is_some_and(|state| self.flush_once(state, &mut has_requested_pass));
            if !(flusher.release() | goes_on) {
                return;
            }
        }
    }

    /// True if another flush has to follow.
    fn flush_once(
        self: &Arc<Self>,
        mut state: Locked<'_, T>,
        has_requested_pass: &mut bool,
    ) -> bool {
        let mut effects = Effects::new();
        let (has_moved, parked_for) = self.move_and_park(&mut state, &mut effects);
        // The last pass may have missed what was published since then.
        *has_requested_pass &= !has_moved;
        let requests_pass = !*has_requested_pass
            && parked_for.is_some_and(|policy| {
                policy != Policy::PLAIN && !self.shard().task_skips_passes(policy)
            });
        if !has_moved && !requests_pass {
            return false;
        }

        // A sweep that has claimed the number meanwhile wakes no queue, so another look follows the request. A
        // queue that has not parked goes on for its calls, and for its close waiters.
        let goes_on = requests_pass || parked_for.is_none() && state.waits_for().is_some();
        self.run_effects(state, effects);
        if requests_pass {
            *has_requested_pass = true;
            match Numbering::of_writer(&self.lane) {
                Numbering::OwnLane(lane) => self.shard().allot_own(lane),
                _ => self.shard().request_pass(),
            }
        }
        goes_on
    }

    /// Moves values into the lane, and parks the queue if calls still wait. Returns whether anything has changed, and
    /// what the queue is parked for. It does not park for a number before the caller has tried a pass.
    fn move_and_park(
        self: &Arc<Self>,
        state: &mut QueueState<T>,
        effects: &mut Effects<T>,
    ) -> (bool, Option<Policy>) {
        let parker = self.lane.parker();
        let mut has_moved = state.move_to_lane(effects);
        while let Some(policy) = state.waits_for().filter(|_| !effects.run_pass) {
            let is_heavy = match policy {
                Policy::PLAIN => false,
                Policy::OWN_SEQ => {
                    self.lane.announce_seq_wait();
                    false
                }
                _ => self.lane.announce_slot_wait(self.lane.published().0, || {
                    self.shard.has_handed_out_all()
                }),
            };
            // The threads that free slots or assign numbers see the waker, or the next look finds what they have done.
            Shard::park_waker(parker, Waker::from(self.clone()), is_heavy);
            if !state.move_to_lane(effects) {
                return (has_moved, Some(policy));
            }
            has_moved = true;
        }
        if state.is_idle() && self.seems_waited_for() {
            self.demand.set(0);
        }
        // The waker would keep the queue alive.
        Shard::remove_waker(parker);
        (has_moved, None)
    }

    /// Lets the calls see their outcomes, releases the lock, and runs the effects of a flush.
    #[inline(always)]
    pub(super) fn run_effects(&self, state: Locked<'_, T>, effects: Effects<T>) {
        let Effects { finished, unread, wake_flags, run_pass, deferred } = effects;
        if wake_flags != 0 {
            // Before a call can return: the receiver has to find its message from then on.
            self.shard().set_bits(&self.lane, wake_flags);
        }
        // Relaxed: see `has_outcome`.
        self.flushes.served.store(state.served(), Relaxed);
        drop(state);

        finished.into_iter().for_each(wake_task);
        if wake_flags != 0 {
            self.shard().wake_after_bits(&self.lane, wake_flags);
        }
        if run_pass && self.lane.has_bell() {
            self.shard().try_allot_own(&self.lane);
        } else if run_pass {
            self.shard().try_pass();
        }
        self.shard().run_deferred(deferred);
        if !unread.is_empty() {
            drop_all_catching(unread);
        }
    }

    /// Has the outcome of a call wake this waker. False if the call has its outcome already.
    fn register(self: &Arc<Self>, place: &Place, waker: Waker) -> bool {
        let mut other = Some(waker);
        let mut state = self.lock();
        let waits = state.waker_of(place.number).map(|own| mem::swap(own, &mut other)).is_some();
        drop(state);
        drop(other);
        waits
    }

    /// Calls `end` under the lock, for a call that needs its waker no more.
    fn end_call<R>(
        self: &Arc<Self>,
        place: &Place,
        end: impl FnOnce(&mut QueueState<T>, u64) -> R,
    ) -> R {
        let mut state = self.lock();
        let waker = state.waker_of(place.number).and_then(Option::take);
        let result = end(&mut state, place.number);
        self.unlock_and_drop_old(state);
        drop(waker);
        result
    }

    /// Whether a new call is likely to wait behind another one.
    #[inline]
    pub(super) fn seems_waited_for(&self) -> bool {
        self.demand.get() > 0
    }

    /// Whether a call has its outcome.
    #[inline]
    fn has_outcome(self: &Arc<Self>, place: &Place) -> bool {
        // Relaxed: the outcome itself is taken under the lock. A call that was woken, or has registered too late, has
        // synchronised with the flush.
        let is_served = self.flushes.served.load(Relaxed) >= place.number;
        is_served && !(place.needs_seq && self.lock().awaits_seq(place.number))
    }

    /// Cancels a call. Returns its value if that was not sent.
    pub(super) fn cancel(self: &Arc<Self>, place: &Place) -> Option<T> {
        self.end_call(place, QueueState::cancel)
    }

    /// Takes the value of a call out of the queue, if it is there.
    pub(super) fn dequeue(self: &Arc<Self>, place: &Place) -> Option<T> {
        self.end_call(place, QueueState::dequeue)
    }

    /// Returns the outcome of a call whose wait has ended, and whose value has left the queue unless the engine is
    /// closed.
    pub(super) fn final_outcome(self: &Arc<Self>, place: &Place) -> SendResult<T> {
        if !self.has_outcome(place)
            && let Some(value) = self.dequeue(place)
        {
            return Err(self.lock().send_error(value));
        }
        let mut state = self.lock();
        if !state.awaits_seq(place.number) {
            let (outcome, is_ordered) = (state.take_outcome(place.number), state.is_ordered);
            self.unlock_and_drop_old(state);
            if is_ordered && matches!(outcome, Ok(None)) {
                self.shard().keep_order(&self.lane);
            }
            return outcome;
        }
        // In a closed engine, it is decided at once.
        let mut effects = Effects::new();
        state.move_to_lane(&mut effects);
        let outcome = state.take_outcome(place.number);
        self.run_effects(state, effects);
        outcome
    }

    /// Ends the lane, after the last handle was dropped. Only forgotten calls have left values in the queue.
    pub(super) fn close(self: &Arc<Self>) {
        let mut state = self.lock();
        let (owner, (values, outcomes, calls)) = (state.owner.take(), state.forget_calls());
        drop(state);
        Shard::remove_waker(self.lane.parker());
        drop((owner, calls));
        drop_all_catching(outcomes);
        let mut panic = None;
        values.into_iter().for_each(|value| drop_catching(value, &mut panic));
        resume_panic(panic);
    }
}

impl<T> From<Result<(), SendError<T>>> for Submitted<T> {
    #[inline]
    fn from(result: Result<(), SendError<T>>) -> Self {
        result.map_or_else(Self::Refused, |()| Self::Sent(None))
    }
}

/// Drops values of other calls. Only the panic hook hears of a destructor that panics.
fn drop_all_catching<V>(values: Vec<V>) {
    values.into_iter().for_each(|value| drop_catching(value, &mut None));
}

impl<T: Send + 'static> Wake for SharedQueue<T> {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.flush(None);
    }
}

impl<T: Send + 'static> QueueOfLane for Arc<SharedQueue<T>> {
    fn add_close_waiter(&self, waker: Waker) -> u64 {
        let mut state = self.lock();
        let id = state.add_close_waiter(waker);
        // The queue parks, if it has not.
        self.flush(Some(state));
        id
    }

    fn remove_close_waiter(&self, id: u64) {
        let waker = self.lock().remove_close_waiter(id);
        drop(waker);
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// The lock of a shared lane's queue. A thread that is suspended while it holds the lock does not stop the receiver.
//
// ```text
//   waker                                   holder
//     finds the lock held                     releases the lock
//     sets `is_flush_left`                    fence
//     fence                                   is the flag set? → flushes
//     tries the lock once more → flushes
// ```
//
// Either the holder sees the flag, or the waker finds the lock free, or held by a later holder.
//
// A holder that leaves no call waiting skips its part, since a flush would find nothing to do. So a send to a lane
// with free slots takes one locked instruction.

/// The locked state of a queue.
pub(super) struct Locked<'a, T: Send + 'static> {
    state: SpinGuard<'a, QueueState<T>>,
    /// Dropped after the lock is released.
    flush: FlushIfLeft<'a, T>,
}

/// None if no flush can be necessary.
struct FlushIfLeft<'a, T: Send + 'static>(Option<&'a Arc<SharedQueue<T>>>);

impl<T: Send + 'static> SharedQueue<T> {
    #[inline]
    pub(super) fn lock(self: &Arc<Self>) -> Locked<'_, T> {
        Locked { state: self.state.lock(), flush: FlushIfLeft(Some(self)) }
    }

    /// Takes the lock for a task that is likely to wait. At a crowded lane, it leaves a held lock to its holder for
    /// several messages. Otherwise two threads would pass the cache lines of the queue back and forth for each.
    #[inline]
    pub(super) fn lock_to_wait(self: &Arc<Self>) -> Locked<'_, T> {
        if self.demand.get() == CROWDED {
            self.state.pause_if_held(CROWDED_LOCK_PAUSES);
        }
        self.lock()
    }

    /// Takes the lock for a flush. None if the holder of the lock flushes instead.
    fn lock_or_leave_flush(self: &Arc<Self>) -> Option<Locked<'_, T>> {
        let leave = || {
            // Relaxed: the fence orders it. The flush passes through the flusher's lock, which the caller has held.
            self.is_flush_left.swap(true, Relaxed);
            // Pairs with the fence of the holder.
            fence_after_write!("queue.leave.fence");
            self.state.try_lock()
        };
        let state = self.state.try_lock().or_else(leave)?;
        Some(Locked { state, flush: FlushIfLeft(Some(self)) })
    }

    /// Flushes if a waker has left that to the caller, which has just released the lock.
    #[inline(never)]
    fn take_over_flush(self: &Arc<Self>) {
        // Pairs with the fence of the waker.
        fence!("queue.unlock.fence", SeqCst);
        // Relaxed, both: the fences order them.
        if self.is_flush_left.load(Relaxed) && self.is_flush_left.swap(false, Relaxed) {
            self.flush(None);
        }
    }
}

impl<T: Send + 'static> Drop for Locked<'_, T> {
    #[inline]
    fn drop(&mut self) {
        self.flush.0.take_if(|_| !self.state.has_waiters());
    }
}

impl<T: Send + 'static> Drop for FlushIfLeft<'_, T> {
    #[inline]
    fn drop(&mut self) {
        if let Some(queue) = self.0 {
            queue.take_over_flush();
        }
    }
}

impl<T: Send + 'static> Deref for Locked<'_, T> {
    type Target = QueueState<T>;

    #[inline]
    fn deref(&self) -> &QueueState<T> {
        &self.state
    }
}

impl<T: Send + 'static> DerefMut for Locked<'_, T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut QueueState<T> {
        &mut self.state
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// The wait of a call that is in the queue.

/// A queued call has its outcome. The thread that flushes the queue publishes it, and wakes the call.
struct QueuedSend<'a, T: Send + 'static> {
    queue: &'a Arc<SharedQueue<T>>,
    place: &'a Place,
}

impl<T: Send + 'static> SharedQueue<T> {
    /// Blocks the thread until a call has its outcome. Fails if the time is up, or the engine is closed.
    #[inline]
    pub(super) fn wait(
        self: &Arc<Self>,
        place: &Place,
        deadline: Option<Deadline>,
    ) -> Result<(), Unfinished> {
        self.shard().wait(&mut QueuedSend { queue: self, place }, deadline)
    }

    /// Whether a task that has left its waker in the queue needs no other step of a wait.
    pub(super) fn is_left_to_queue(
        self: &Arc<Self>,
        place: &Place,
        task_wait: &mut TaskWait,
    ) -> bool {
        self.shard().leaves_task_to_queue(&QueuedSend { queue: self, place }, task_wait)
    }

    /// Is ready when a call has its outcome. Fails if the engine is closed.
    #[inline(always)]
    pub(super) fn poll(
        self: &Arc<Self>,
        place: &Place,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
    ) -> Poll<Result<(), Unfinished>> {
        let mut queued = QueuedSend { queue: self, place };
        if !self.shard().leaves_task_to_queue(&queued, task_wait) {
            self.shard().poll(&mut queued, task_wait, cx)
        } else if !queued.look() && self.register(place, cx.waker().clone()) {
            Poll::Pending
        } else {
            Poll::Ready(Ok(()))
        }
    }
}

impl<T: Send + 'static> Condition for QueuedSend<'_, T> {
    fn policy(&self) -> Policy {
        // The queue waits for the free slots, and the call for its turn.
        let turn = Policy { is_locked: true, ..Policy::free_slots(true) };
        if self.place.needs_seq { Policy::OWN_SEQ } else { turn }
    }

    fn look(&mut self) -> bool {
        self.queue.has_outcome(self.place)
    }

    /// At first, half of the lane must be free, too. Otherwise the caller's next value would be queued again.
    fn look_while_spinning(&mut self, nth: u32) -> bool {
        let SharedQueue { lane, capacity, .. } = &**self.queue;
        let lingers = nth <= LOOKS_FOR_HALF && self.place.is_lane_full;
        self.look() && !(lingers && lane.depth() > capacity.div_ceil(2))
    }

    fn numbering(&self) -> Numbering<'_> {
        Numbering::of_writer(&self.queue.lane)
    }

    fn announce(&mut self, parker: &Arc<Parker>) -> bool {
        self.queue.register(self.place, parker.waker());
        false
    }

    fn backpressure(&self) -> Option<&dyn Backpressure> {
        self.place.is_lane_full.then_some(self)
    }
}

impl<T: Send + 'static> Backpressure for QueuedSend<'_, T> {
    fn for_each_full(&self, visit: &mut dyn FnMut(&LaneState)) {
        visit(&self.queue.lane);
    }
}
