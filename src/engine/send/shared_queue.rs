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
use super::sender::Sender;
use super::writer::Writer;
use crate::engine::clock::Seq;
use crate::engine::driver::{Shard, WaitFor};
use crate::engine::error::{SendError, TrySendError};
use crate::engine::lane::{Lane, NEEDS_PASS, WAKE_RECEIVER};
use crate::engine::receive::Address;
use crate::engine::wait::QueuedCall;
use crate::sync::{Arc, Guard, Mutex, drop_catching, resume_panic};

/// What has become of a value. A value that was sent has its sequence number here if the call asked for it.
pub(super) type Outcome<T> = Result<Option<Seq>, SendError<T>>;

/// The lane of a shared sender and its queue. See the module's documentation.
pub(super) struct SharedQueue<T: Send + 'static> {
    address: Address<T>,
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

/// A call that waits to learn what has become of its value.
pub(super) type SendCall<T> = QueuedCall<Outcome<T>>;

/// What [`SharedQueue::submit`] did with a value.
pub(super) enum Submitted<T> {
    Sent,
    Refused(SendError<T>),
    Queued(Arc<SendCall<T>>),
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
        let state = QueueState {
            sender: None,
            queued: VecDeque::new(),
            awaits_seq: None,
            is_flushing: false,
            flush_again: false,
        };
        // A forgotten future can have left its waker, which is dropped here, where no lock is held.
        lane_of(&sender).state().parker().unregister();
        let address = sender.address();
        let queue = Self { address, state: Mutex::new(state) };
        queue.state.lock().sender = Some(sender);
        Arc::new(queue)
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
        let call = SendCall::new();
        state.queued.push_back(QueuedValue { value, needs_seq, call: call.clone() });
        drop(state);
        self.flush();
        Submitted::Queued(call)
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
        let sender = state.sender.as_ref().filter(|_| wake_flags != 0);
        let lane = sender.map(|sender| lane_of(sender).clone());
        drop(state);
        if let Some(lane) = lane {
            self.shard().notify_published(lane.state(), wake_flags);
        }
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
                    state.unregister_waker();
                }
                return;
            } else {
                is_registered = true;
                state.register_waker(self);
            }
            drop(state);
            self.run_effects(effects);
            if is_registered {
                // Pairs with the light barriers of the threads that free slots or assign numbers: they see the waker,
                // or the next round finds what they have done.
                heavy!("shared.heavy");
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
            let lane = self.state.lock().sender.as_ref().map(|sender| lane_of(sender).clone());
            if let Some(lane) = lane {
                self.shard().notify_dispatcher(lane.state());
            }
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

    /// Returns the final outcome of a call. The engine is closed, or the value has left the queue and the call does not
    /// need its sequence number.
    pub(super) fn final_outcome(&self, call: &Arc<SendCall<T>>) -> Outcome<T> {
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
        if let Some(sender) = &sender {
            lane_of(sender).state().parker().unregister();
        }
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
                let outcome = writer.seq_outcome();
                if outcome.is_none() && !shard.is_poisoned() {
                    self.awaits_seq = Some(call);
                    return has_moved;
                }
                let (result, unread) = writer.finish_seq_wait(outcome);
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

    /// Lets the lane's parker flush the queue: when a slot is free, or, if a number is awaited, when that is assigned.
    fn register_waker(&self, queue: &Arc<SharedQueue<T>>) {
        let Some(sender) = &self.sender else { return };
        let parker = lane_of(sender).state().parker();
        parker.register_waker(&Waker::from(queue.clone()));
        if self.awaits_seq.is_some() {
            parker.await_seqs();
        }
    }

    /// The queue is idle. Without this, the waker would keep the queue alive.
    fn unregister_waker(&self) {
        if let Some(sender) = &self.sender {
            lane_of(sender).state().parker().unregister();
        }
    }
}

/// Drops values of other calls. Only the panic hook hears of a destructor that panics.
fn drop_all_catching<V>(values: Vec<V>) {
    values.into_iter().for_each(|value| drop_catching(value, &mut None));
}

fn lane_of<T: Send + 'static>(sender: &Sender<T>) -> &Arc<Lane<T>> {
    sender.writer.producer.lane()
}

impl<T: Send + 'static> Wake for SharedQueue<T> {
    fn wake(self: Arc<Self>) {
        self.flush();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.flush();
    }
}
