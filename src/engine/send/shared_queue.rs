//! The queue in front of a lane that several threads share.
//!
//! ```text
//!   calls ──▶ queue: values in the order of the calls ──flush──▶ lane
//! ```
//!
//! A call writes its value into the lane if no other value waits and the lane has a free slot. Otherwise the value goes
//! into the queue, and the call waits for the outcome.
//!
//! **Flushing.** While values are queued, the lane's parker has a waker that flushes the queue. So the thread that
//! frees a slot, or that assigns the awaited sequence number, flushes at once. It does not matter when the thread of
//! the call runs again, or whether its future is ever polled again.
//!
//! **Outcomes.** A [`SendCall`] receives what has become of a value, and is written under the queue's lock. So at any
//! moment a value is in the queue, or in the lane, or its call has the outcome.
//!
//! **User code** runs after the lock was released: wakers, destructors, and passes, which wake others. It can call the
//! queue again. Then the flush that is running repeats, so flushes never nest. A destructor's panic ends there: the
//! value belongs to another call, and this one still has to learn what has become of its own.
//!
//! **Sequence numbers.** A lane tells the sequence number of its last message only. So if a call waits for the number
//! of its value, the values behind it stay in the queue until the number is assigned.

use std::collections::VecDeque;
use std::task::{Wake, Waker};

use super::lane_protocol::{detect_close, finish_publish_locked};
use super::queued_send::{Outcome, QueuedSend, SendCall};
use super::sender::Sender;
use super::writer::{SeqDecided, Writer};
use crate::engine::driver::{Condition, Shard, WaitFor};
use crate::engine::error::{SendError, TrySendError};
use crate::engine::lane::{LaneState, NEEDS_PASS, WAKE_RECEIVER};
use crate::engine::receive::Address;
use crate::sync::{Arc, Guard, Mutex, drop_catching, resume_panic};

/// The lane of a shared sender and its queue. See the module's documentation.
pub(super) struct SharedQueue<T: Send + 'static> {
    address: Address<T>,
    lane: Arc<LaneState>,
    state: Mutex<QueueState<T>>,
}

struct QueueState<T: Send + 'static> {
    /// `None` after the last handle was dropped.
    sender: Option<Sender<T>>,
    queued: VecDeque<QueuedValue<T>>,
    /// The call whose value is the last in the lane, and has no sequence number yet.
    awaits_seq: Option<Arc<SendCall<T>>>,
    /// A thread is flushing the queue.
    is_flushing: bool,
    /// That thread must flush once more.
    flush_again: bool,
}

struct QueuedValue<T> {
    value: T,
    needs_seq: bool,
    call: Arc<SendCall<T>>,
}

/// What [`SharedQueue::submit`] did with a value.
pub(super) enum Submitted<T> {
    Sent,
    Refused(SendError<T>),
    Queued(QueuedSend<T>),
}

/// What remains to be done after the lock was released.
struct Effects<T> {
    /// The calls whose values have an outcome now.
    finished: Vec<Arc<SendCall<T>>>,
    /// Messages that were sent and never read.
    unread: Vec<T>,
    /// A publication has found a flag that asks for a pass.
    request_pass: bool,
    /// A call waits for a sequence number, which a pass assigns.
    run_pass: bool,
}

impl<T> Effects<T> {
    fn new() -> Self {
        Self { finished: Vec::new(), unread: Vec::new(), request_pass: false, run_pass: false }
    }

    /// Gives a call its outcome. The caller holds the queue's lock.
    fn finish(&mut self, call: Arc<SendCall<T>>, outcome: Outcome<T>) {
        call.finish(outcome);
        self.finished.push(call);
    }
}

impl<T: Send + 'static> SharedQueue<T> {
    pub(super) fn new(sender: Sender<T>) -> Arc<Self> {
        let (address, lane) = (sender.address(), sender.writer.producer.lane().state().clone());
        // A forgotten future can have left its waker, which is dropped here, where no lock is held.
        Shard::remove_waker(lane.parker());
        let state = QueueState {
            sender: Some(sender),
            queued: VecDeque::new(),
            awaits_seq: None,
            is_flushing: false,
            flush_again: false,
        };
        Arc::new(Self { address, lane, state: Mutex::new(state) })
    }

    pub(super) fn shard(&self) -> &Arc<Shard> {
        &self.address.shard
    }

    pub(super) fn address(&self) -> &Address<T> {
        &self.address
    }

    /// Whether a call waits for a sequence number, and all others wait for that call.
    pub(super) fn awaits_seq(&self) -> bool {
        self.state.lock().awaits_seq.is_some()
    }

    /// Calls `read` with the sender of the lane.
    pub(super) fn with_sender<R>(&self, read: impl FnOnce(&Sender<T>) -> R) -> R {
        let state = self.state.lock();
        read(state.sender.as_ref().expect("a handle keeps the lane open"))
    }

    /// Sends a value, or puts it into the queue.
    pub(super) fn submit(self: &Arc<Self>, mut value: T, needs_seq: bool) -> Submitted<T> {
        let mut state = self.state.lock();
        if !needs_seq && state.is_idle() {
            match state.send(value) {
                Ok(published) => return self.finish_send(state, published),
                Err(refused) => value = refused,
            }
        }
        if state.detect_close() {
            // At once, and not by a flush: the caller may be a destructor, run by the leaving receiver or by the thread
            // that flushes. It must not wait for either.
            return Submitted::Refused(state.send_error(value));
        }
        let full_lane = state.is_lane_full().then(|| self.lane.clone());
        let call = SendCall::new();
        state.queued.push_back(QueuedValue { value, needs_seq, call: call.clone() });
        drop(state);
        self.flush();
        Submitted::Queued(QueuedSend { call, needs_seq, full_lane })
    }

    /// Sends a value if the lane has a free slot and no other value waits.
    pub(super) fn try_send(&self, value: T) -> Result<(), TrySendError<T>> {
        let mut state = self.state.lock();
        let sent = if state.is_idle() { state.send(value) } else { Err(value) };
        match sent {
            Ok(published) => match self.finish_send(state, published) {
                Submitted::Refused(error) => Err(error.into()),
                _ => Ok(()),
            },
            Err(value) if state.detect_close() => Err(state.send_error(value).into()),
            Err(value) => Err(TrySendError::Full(value)),
        }
    }

    /// Releases the lock after a publication, and then acts on its flags.
    fn finish_send(
        &self,
        state: Guard<'_, QueueState<T>>,
        Published { wake_flags, returned, unread }: Published<T>,
    ) -> Submitted<T> {
        drop(state);
        self.shard().notify_published(&self.lane, wake_flags);
        drop_all_catching(unread);
        returned.map_or(Submitted::Sent, Submitted::Refused)
    }

    /// Moves queued values into the lane until it is full. Then the lane's parker wakes the queue for the next flush.
    fn flush(self: &Arc<Self>) {
        let mut state = self.state.lock();
        if state.is_flushing {
            state.flush_again = true;
            return;
        }
        state.is_flushing = true;
        drop(state);
        let (mut is_registered, mut has_requested_pass) = (false, false);
        loop {
            let mut state = self.state.lock();
            let mut effects = Effects::new();
            let has_moved = state.move_to_lane(self.shard(), &mut effects);
            if has_moved || std::mem::take(&mut state.flush_again) {
                is_registered = false;
                // The last pass may have missed what was published since then.
                has_requested_pass &= !has_moved;
            } else if is_registered || state.is_idle() || state.sender.is_none() {
                state.is_flushing = false;
                if state.is_idle() {
                    // Otherwise the waker would keep the queue alive.
                    Shard::remove_waker(self.lane.parker());
                }
                return;
            } else {
                is_registered = true;
            }
            let kind = if state.awaits_seq.is_some() { WaitFor::OwnSeq } else { WaitFor::EAGER };
            drop(state);
            self.run_effects(effects);
            if is_registered {
                // The threads that free slots or assign numbers see the waker, or the next round finds what they have
                // done.
                self.shard().park_waker(self.lane.parker(), &Waker::from(self.clone()), kind);
                if !std::mem::replace(&mut has_requested_pass, true) {
                    self.shard().request_pass();
                }
            }
        }
    }

    /// Runs the effects of a flush.
    fn run_effects(&self, effects: Effects<T>) {
        effects.finished.iter().for_each(|call| call.wake());
        if effects.request_pass {
            self.shard().notify_dispatcher(&self.lane);
        }
        if effects.run_pass {
            self.shard().try_pass_for(WaitFor::OwnSeq);
        }
        // This may be the last owner of a call, whose outcome can contain the value.
        drop_all_catching(effects.finished);
        drop_all_catching(effects.unread);
    }

    /// Cancels a call. Returns its value if that was not sent.
    pub(super) fn cancel(&self, call: &Arc<SendCall<T>>) -> Option<T> {
        let refused = || call.take_outcome()?.err().map(SendError::into_inner);
        self.dequeue(call).or_else(refused)
    }

    /// Takes the value of a call out of the queue, if it is there.
    pub(super) fn dequeue(&self, call: &Arc<SendCall<T>>) -> Option<T> {
        let mut state = self.state.lock();
        let index = state.queued.iter().position(|queued| Arc::ptr_eq(&queued.call, call))?;
        state.queued.remove(index).map(|queued| queued.value)
    }

    /// Returns the outcome of a call whose wait has ended, and whose value has left the queue unless the engine is
    /// closed.
    pub(super) fn final_outcome(&self, call: &Arc<SendCall<T>>) -> Outcome<T> {
        if let Some(outcome) = call.take_outcome() {
            return outcome;
        }
        if let Some(value) = self.dequeue(call) {
            return Err(self.state.lock().send_error(value));
        }
        let mut effects = Effects::new();
        self.state.lock().move_to_lane(self.shard(), &mut effects);
        self.run_effects(effects);
        call.take_outcome().expect(
            "a value outside of the queue has an outcome, in a closed engine also its number",
        )
    }

    /// Ends the lane, after the last handle was dropped. Only forgotten calls have left values in the queue.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        let (sender, queued) = (state.sender.take(), std::mem::take(&mut state.queued));
        state.awaits_seq = None;
        drop(state);
        Shard::remove_waker(self.lane.parker());
        drop(sender);
        let mut panic = None;
        for QueuedValue { value, .. } in queued {
            drop_catching(value, &mut panic);
        }
        resume_panic(panic);
    }
}

/// The result of a publication. The caller acts on it after it has released the lock.
struct Published<T> {
    /// The flags that ask for a pass, or for the receiver to be woken.
    wake_flags: u32,
    /// The value, if the lane is closed.
    returned: Option<SendError<T>>,
    /// Messages that were sent earlier and never read.
    unread: Vec<T>,
}

impl<T: Send + 'static> QueueState<T> {
    /// Whether no call waits, neither in the queue nor for a sequence number.
    fn is_idle(&self) -> bool {
        self.queued.is_empty() && self.awaits_seq.is_none()
    }

    /// Whether the lane has no free slot for another value, after those in the queue.
    fn is_lane_full(&mut self) -> bool {
        let Some(Sender { writer: Writer { producer, .. }, .. }) = &mut self.sender else {
            return false;
        };
        producer.find_free_slot();
        producer.free_slots() <= self.queued.len() as u64
    }

    /// Whether nothing more can be sent. The caller has found no free slot.
    fn detect_close(&mut self) -> bool {
        self.sender.as_mut().is_none_or(|sender| detect_close(&mut sender.writer.producer))
    }

    /// The error for a value that cannot be sent.
    fn send_error(&self, value: T) -> SendError<T> {
        match &self.sender {
            Some(sender) => sender.writer.send_error(value),
            None => SendError::closed(value),
        }
    }

    /// Writes a value into the lane and publishes it. Returns the value if the lane is full.
    fn send(&mut self, value: T) -> Result<Published<T>, T> {
        let Some(sender) = &mut self.sender else { return Err(value) };
        let writer = &mut sender.writer;
        writer.producer.push(value)?;
        let flags = writer.producer.publish();
        // Waking others runs user code, so the caller does that after it has released the lock.
        let wake_flags = flags & (NEEDS_PASS | WAKE_RECEIVER);
        let Writer { shard, producer, .. } = writer;
        let mut unread = Vec::new();
        let returned =
            finish_publish_locked(shard, producer, flags & !wake_flags, 1, &mut unread).pop();
        let returned = returned.map(|value| writer.send_error(value));
        Ok(Published { wake_flags, returned, unread })
    }

    /// Moves queued values into the lane while it has free slots. Returns whether there are effects to run.
    fn move_to_lane(&mut self, shard: &Shard, effects: &mut Effects<T>) -> bool {
        let mut has_moved = false;
        loop {
            let Some(sender) = &mut self.sender else { return has_moved };
            let writer = &mut sender.writer;
            if detect_close(&mut writer.producer) {
                // Also the values behind one that waits for its number: that can take until the receiver has left.
                has_moved |= !self.queued.is_empty();
                for QueuedValue { value, call, .. } in self.queued.drain(..) {
                    effects.finish(call, Err(writer.send_error(value)));
                }
            }
            if let Some(call) = self.awaits_seq.take() {
                let mut decided = SeqDecided::new(shard, &writer.producer);
                if !decided.look() && !shard.is_poisoned() {
                    self.awaits_seq = Some(call);
                    return has_moved;
                }
                let (result, unread) = writer.finish_seq_wait(decided.outcome);
                effects.unread.extend(unread);
                effects.finish(call, result.map(Some));
                has_moved = true;
                continue;
            }
            let Some(QueuedValue { value, needs_seq, call }) = self.queued.pop_front() else {
                return has_moved;
            };
            if needs_seq {
                if let Err(value) = writer.producer.push(value) {
                    self.queued.push_front(QueuedValue { value, needs_seq, call });
                    return has_moved;
                }
                effects.request_pass |= writer.publish_for_seq();
                effects.run_pass = true;
                self.awaits_seq = Some(call);
                return true;
            }
            match self.send(value) {
                Ok(Published { wake_flags, returned, unread }) => {
                    effects.request_pass |= wake_flags != 0;
                    effects.unread.extend(unread);
                    effects.finish(call, returned.map_or(Ok(None), Err));
                }
                Err(value) => {
                    self.queued.push_front(QueuedValue { value, needs_seq, call });
                    return has_moved;
                }
            }
            has_moved = true;
        }
    }
}

/// Drops values of other calls. Only the panic hook hears of a destructor that panics.
fn drop_all_catching<V>(values: Vec<V>) {
    values.into_iter().for_each(|value| drop_catching(value, &mut None));
}

impl<T: Send + 'static> Wake for SharedQueue<T> {
    fn wake(self: Arc<Self>) {
        self.flush();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.flush();
    }
}
