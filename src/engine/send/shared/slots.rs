//! Free slots of a shared lane that a call has reserved, or waits for.

use std::future::poll_fn;
use std::task::{Context, Poll, Waker};

use super::queue::{Locked, Place, SharedQueue};
use super::state::{Effects, Request};
use crate::engine::driver::{TaskWait, Unfinished};
use crate::engine::error::{Reason, SendError, TrySendError};
use crate::engine::lane::Producer;
use crate::sync::{Arc, Backoff, ThreadBudget};

/// Some slots. Dropping this gives them back, or ends the wait for them.
pub(super) struct Slots<'a, T: Send + 'static> {
    queue: &'a Arc<SharedQueue<T>>,
    count: u64,
    /// Set while the call may still be in the queue.
    place: Option<Place>,
}

impl<'a, T: Send + 'static> Slots<'a, T> {
    /// Takes over slots that were [kept](Self::keep).
    pub(super) fn kept(queue: &'a Arc<SharedQueue<T>>, count: u64) -> Self {
        Self { queue, count, place: None }
    }

    /// Leaves the slots reserved. The caller is responsible for them.
    pub(super) fn keep(mut self) {
        self.count = 0;
    }

    pub(super) fn reserve(
        queue: &'a Arc<SharedQueue<T>>,
        count: usize,
    ) -> Result<Self, SendError<()>> {
        let slots = Self::ask(queue, count)?;
        let Some(place) = &slots.place else { return Ok(slots) };
        let waited = queue.wait(place, None);
        slots.finish_wait(waited)
    }

    pub(super) async fn reserve_async(
        queue: &'a Arc<SharedQueue<T>>,
        count: usize,
    ) -> Result<Self, SendError<()>> {
        // The call takes its place before the task yields. Otherwise later calls would pass it.
        let (asked, mut budget) = (Self::ask(queue, count), ThreadBudget::default());
        poll_fn(|cx| budget.poll_proceed(cx)).await;
        let Ok(slots) = &asked else {
            budget.spend();
            return asked;
        };
        let mut task_wait = TaskWait::default();
        let waited = poll_fn(|cx| slots.poll(&mut task_wait, cx)).await;
        budget.spend();
        asked?.finish_wait(waited)
    }

    pub(super) fn try_reserve(
        queue: &'a Arc<SharedQueue<T>>,
        count: usize,
    ) -> Result<Self, TrySendError<()>> {
        let attempt = || Ok::<_, SendError<()>>(Self::take(queue, count)?.ok());
        if let Some(slots) = attempt()? {
            return Ok(slots);
        }
        queue.number_full_lane();
        attempt()?.ok_or(TrySendError::Full(()))
    }

    /// Reserves the slots, or has the call wait for them in the queue.
    fn ask(queue: &'a Arc<SharedQueue<T>>, count: usize) -> Result<Self, SendError<()>> {
        Ok(Self::take(queue, count)?
            .unwrap_or_else(|state| Self::enqueue(queue, state, count as u64, None)))
    }

    /// Has a call wait for slots in the queue, and releases the lock.
    pub(super) fn enqueue(
        queue: &'a Arc<SharedQueue<T>>,
        state: Locked<'_, T>,
        count: u64,
        waker: Option<Waker>,
    ) -> Self {
        let place = queue.enqueue(state, Request::Reserve(count), false, waker);
        Self { queue, count, place: Some(place) }
    }

    /// Whether the task can park without a [poll](Self::poll), since it has entered the queue with its waker.
    pub(super) fn is_left_to_queue(&self, task_wait: &mut TaskWait) -> bool {
        self.place.as_ref().is_some_and(|place| self.queue.is_left_to_queue(place, task_wait))
    }

    /// Is ready when the call has its slots. Fails if the engine is closed.
    pub(super) fn poll(
        &self,
        task_wait: &mut TaskWait,
        cx: &Context<'_>,
    ) -> Poll<Result<(), Unfinished>> {
        self.place
            .as_ref()
            .map_or(Poll::Ready(Ok(())), |place| self.queue.poll(place, task_wait, cx))
    }

    /// Reserves the slots if they are there now, and no other call waits. Otherwise returns the locked queue.
    fn take(
        queue: &'a Arc<SharedQueue<T>>,
        count: usize,
    ) -> Result<Result<Self, Locked<'a, T>>, SendError<()>> {
        let count = count as u64;
        if count > queue.capacity {
            return Err(SendError { value: (), reason: Reason::AboveCapacity });
        }
        let mut state = queue.look_for_slots(queue.lock(), count);
        if state.detect_close() {
            return Err(state.send_error(()));
        }
        if !state.admits(count) && count > 0 {
            return Ok(Err(state));
        }
        state.reserved += count;
        Ok(Ok(Self::kept(queue, count)))
    }

    fn finish_wait(mut self, waited: Result<(), Unfinished>) -> Result<Self, SendError<()>> {
        if self.place.is_none() {
            return Ok(self);
        }
        let mut state = self.queue.lock();
        if state.detect_close() || waited.is_err() {
            return Err(state.send_error(()));
        }
        self.place = None;
        Ok(self)
    }

    pub(super) fn len(&self) -> usize {
        self.count as usize
    }

    /// Takes one of the slots.
    pub(super) fn split_off(&mut self) -> Option<Self> {
        self.count = self.count.checked_sub(1)?;
        Some(Self::kept(self.queue, 1))
    }

    /// Sends a value into the only slot, ahead of the calls that wait for slots of their own.
    pub(super) fn send(mut self, key: Option<u64>, value: T) -> Result<(), SendError<T>> {
        let (mut state, mut backoff) = (self.queue.lock(), Backoff::default());
        while must_follow_seq(&mut state) {
            state = serve_awaited_seq(self.queue, state, || backoff.wait());
        }
        let is_waited_for = !state.is_idle();
        if let Some(writer) = state.writer().filter(|_| key.is_some()) {
            writer.producer.set_key(key);
        }
        self.send_locked(state, value, is_waited_for)
    }

    /// Sends a value into the only slot, if the call has that. Never waits for the holder of the shard.
    pub(super) fn try_send(&mut self, value: T) -> Result<Result<(), SendError<T>>, T> {
        let state = self.queue.lock();
        if self.place.as_ref().is_some_and(|it| it.number > state.served()) {
            return Err(value);
        }
        if state.awaits_any_seq() {
            return self.try_send_behind_seq(state, value);
        }

        // The receiver of a `Sender` goes on waking the queue, unless a look withdraws the announcement of its wait.
        // That happens at once before the first message.
        let keeps_announcement = |it: &Producer<T>| it.tail() > 0 && !it.is_look_due(1);
        let is_woken =
            self.queue.lane.has_bell() && state.producer().is_some_and(keeps_announcement);
        let needs_flush = !(is_woken || state.is_idle());
        Ok(self.send_locked(state, value, needs_flush))
    }

    /// Has the number assigned that a stamped call waits for, and then sends. If the task only waited for that number,
    /// the flush would move the next stamped value first, each time.
    #[cold]
    fn try_send_behind_seq(
        &mut self,
        mut state: Locked<'a, T>,
        value: T,
    ) -> Result<Result<(), SendError<T>>, T> {
        // The first round claims the number, and the second one finds it.
        for _ in 0..2 {
            state = serve_awaited_seq(self.queue, state, || ());
            if !must_follow_seq(&mut state) {
                return Ok(self.send_locked(state, value, true));
            }
        }
        Err(value)
    }

    fn send_locked(
        &mut self,
        mut state: Locked<'_, T>,
        value: T,
        needs_flush: bool,
    ) -> Result<(), SendError<T>> {
        let queue = self.queue;
        self.count = 0;
        state.reserved -= 1;

        let has_old = !state.old.is_empty();
        let sent = match state.push(value) {
            Ok(()) => queue.publish(state),
            // Only a closed lane has lost its free slots.
            Err(value) => Err({ state }.send_error(value)),
        };
        if needs_flush {
            queue.flush(None);
        }
        // Last, since a destructor may wait for a slot.
        if has_old {
            queue.unlock_and_drop_old(queue.lock());
        }
        sent
    }
}

/// Whether a value has to wait, since a call waits for the number of the lane's last one.
fn must_follow_seq<T: Send + 'static>(state: &mut Locked<'_, T>) -> bool {
    state.awaits_any_seq() && !state.detect_close()
}

/// Finishes the call that waits for its number. If it has none yet, this has the number assigned, and calls `pause`.
///
/// So the owner of a slot does not wait for the user's next pass, or for the thread that flushes. No call leaves the
/// queue meanwhile: the caller has to flush when it has sent.
fn serve_awaited_seq<'a, T: Send + 'static>(
    queue: &'a Arc<SharedQueue<T>>,
    mut state: Locked<'_, T>,
    pause: impl FnOnce(),
) -> Locked<'a, T> {
    state.waiting_permits += 1;
    let mut effects = Effects::new();
    let is_decided = state.finish_seq_wait(&mut effects);
    queue.run_effects(state, effects);
    if !is_decided {
        queue.shard().number_own(&queue.lane);
        pause();
    }

    let mut state = queue.lock();
    state.waiting_permits -= 1;
    state
}

impl<T: Send + 'static> Drop for Slots<'_, T> {
    fn drop(&mut self) {
        let Self { queue, count: count @ 1.., place } = self else { return };
        let mut state = queue.lock();
        let place = place.as_ref().map(|place| place.number);
        let waker = place.and_then(|place| state.waker_of(place)?.take());
        if place.and_then(|place| state.remove(place)).is_none() {
            state.reserved -= *count;
        }

        // The slots, or the place at the front, can be what other calls wait for.
        if state.is_idle() {
            drop(state);
        } else {
            queue.flush(Some(state));
        }
        drop(waker);
    }
}
