//! A receiver that several threads share, and the queue of their calls.
//!
//! ```text
//!   receiver ──serve──▶ returned: messages of calls that gave up ──▶ calls, in their order
//! ```
//!
//! **Serving.** One thread at a time *serves*: it takes the receiver out of the queue's state, and hands messages to
//! the calls that wait, the oldest first. A call that finds the receiver there serves itself. If a thread serves
//! already, a call or a wake-up only asks it to look again. A thread that has served for long lets the thread of a new
//! call take over: each message that it hands out may bring another call.
//!
//! **Waiting.** When the receiver has no message left for the calls, it parks with a waker that serves. So the thread
//! that wakes the receiver hands out the message at once. It does not matter which of the waiting threads runs first.
//!
//! **Outcomes.** A [`RecvCall`] gets what was received for it under the queue's lock. So a call that gives up is either
//! still in the queue, or has its outcome, and then returns the message to the queue.
//!
//! **User code** runs while no lock is held: passes, wakers, and the clones and destructors of messages. If a message's
//! `clone` panics, the call that the message was for panics, whichever thread serves.

use std::cell::Cell;
use std::collections::VecDeque;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::task::{Context, Poll, Wake, Waker};

use super::event::to_try_result;
use super::{Address, Receiver};
use crate::engine::clock::Seq;
use crate::engine::driver::Caller;
use crate::engine::error::TryRecvError;
use crate::engine::wait::QueuedCall;
use crate::sync::{self, Arc, Guard, Mutex, drop_catching};

/// What was received for a call.
pub(super) type Outcome<T> = Result<(Seq, T), TryRecvError>;

/// A call that waits for a message. An error is the panic of the message's `clone`.
pub(super) type RecvCall<T> = QueuedCall<std::thread::Result<Outcome<T>>>;

/// How many times a thread serves before another may take over.
const SERVINGS_MAX: u32 = 64;

/// How often a thread checks whether it can take over.
const TAKE_OVER_CHECKS: u32 = 8;

thread_local! {
    /// How many queues the thread serves. Several, if a waker that it runs calls another queue.
    static SERVED: Cell<usize> = const { Cell::new(0) };
}

/// See the module's documentation.
pub(super) struct WorkQueue<T: Send + 'static> {
    pub(super) address: Address<T>,
    state: Mutex<QueueState<T>>,
}

struct QueueState<T: Send + 'static> {
    /// None while a thread serves, and after the last handle was dropped.
    receiver: Option<Box<Receiver<T>>>,
    calls: VecDeque<WaitingCall<T>>,
    /// Messages of calls that have given up. They come before all others.
    returned: VecDeque<(Seq, T)>,
    /// The thread that serves has to look once more.
    serve_again: bool,
    /// The thread that serves has done so for long.
    may_take_over: bool,
    /// Another thread waits to serve.
    takes_over: bool,
    /// The last handle was dropped.
    is_abandoned: bool,
}

struct WaitingCall<T> {
    call: Arc<RecvCall<T>>,
    /// The call has to end as soon as it is certain that there is no message.
    is_try: bool,
}

/// The outcome of a call. Panics if the message's `clone` has panicked.
pub(super) fn to_outcome<T>(outcome: std::thread::Result<Outcome<T>>) -> Outcome<T> {
    outcome.unwrap_or_else(|panic| resume_unwind(panic))
}

impl<T: Send + 'static> QueueState<T> {
    /// Returns a message that no call has taken.
    fn give_back(&mut self, message: (Seq, T)) {
        let index = self.returned.partition_point(|(seq, _)| *seq < message.0);
        self.returned.insert(index, message);
    }
}

impl<T: Send + 'static> WorkQueue<T> {
    pub(super) fn new(receiver: Receiver<T>) -> Arc<Self> {
        let address = receiver.address();
        let state = QueueState {
            receiver: Some(Box::new(receiver)),
            calls: VecDeque::new(),
            returned: VecDeque::new(),
            serve_again: false,
            may_take_over: false,
            takes_over: false,
            is_abandoned: false,
        };
        Arc::new(Self { address, state: Mutex::new(state) })
    }

    /// Receives a message if one is there and no earlier call waits. Otherwise, the call waits in the queue.
    pub(super) fn receive(self: &Arc<Self>, is_try: bool) -> Result<Outcome<T>, Arc<RecvCall<T>>> {
        let mut state = self.state.lock();
        if state.calls.is_empty() {
            if let Some(message) = state.returned.pop_front() {
                return Ok(Ok(message));
            }
            if let Some(receiver) = state.receiver.take() {
                drop(state);
                let mut serving = Serving::new(self, receiver);
                let found = serving.look(is_try);
                drop(serving);
                if found.is_ok() {
                    return Ok(found);
                }
                state = self.state.lock();
                // A call may have given up meanwhile.
                if state.calls.is_empty()
                    && let Some(message) = state.returned.pop_front()
                {
                    return Ok(Ok(message));
                }
                if is_try || !matches!(found, Err(TryRecvError::Empty)) {
                    return Ok(found);
                }
            }
        }
        if is_try && state.receiver.is_none() && SERVED.get() > 0 {
            // A waker that this thread runs while it serves. It must not wait for its own thread, nor for another that
            // serves: that one may run such a waker, too, and wait for this thread.
            return Ok(Err(TryRecvError::Empty));
        }
        let call = RecvCall::new();
        state.calls.push_back(WaitingCall { call: call.clone(), is_try });
        drop(state);
        self.serve();
        Err(call)
    }

    /// Hands messages to the calls that wait, as long as there are both. Leaves that to another thread if it serves.
    fn serve(self: &Arc<Self>) {
        let mut state = self.state.lock();
        state.serve_again = true;
        // A waker that the serving thread runs cannot take over from it.
        if state.may_take_over && !state.takes_over && SERVED.get() == 0 {
            state.takes_over = true;
            for check in 0..TAKE_OVER_CHECKS {
                if state.receiver.is_some() {
                    break;
                }
                drop(state);
                sync::back_off(check);
                state = self.state.lock();
            }
            state.takes_over = false;
        }
        let Some(receiver) = state.receiver.take() else { return };
        drop(state);
        Serving::new(self, receiver).serve();
    }

    /// Ends a call that gives up. False if it has an outcome already.
    pub(super) fn cancel(&self, call: &Arc<RecvCall<T>>) -> bool {
        let mut state = self.state.lock();
        let index = state.calls.iter().position(|waiting| Arc::ptr_eq(&waiting.call, call));
        index.and_then(|index| state.calls.remove(index)).is_some()
    }

    /// Ends a call whose future was dropped. Another call gets the message that this one was given.
    pub(super) fn abandon(self: &Arc<Self>, call: &Arc<RecvCall<T>>) {
        if self.cancel(call) {
            return;
        }
        let message = match call.take_outcome() {
            Some(Ok(Ok(message))) => message,
            // Dropping a panic's payload may panic, too.
            other => return drop_catching(other, &mut None),
        };
        let mut state = self.state.lock();
        state.give_back(message);
        let is_waited_for = !state.calls.is_empty();
        drop(state);
        if is_waited_for {
            self.serve();
        }
    }

    /// How many messages of calls that gave up wait for other calls.
    pub(super) fn returned(&self) -> usize {
        self.state.lock().returned.len()
    }

    /// Drops the receiver, after the last handle was dropped.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_abandoned = true;
        let (receiver, returned) = (state.receiver.take(), mem::take(&mut state.returned));
        drop(state);
        drop((receiver, returned));
    }
}

impl<T: Send + 'static> Receiver<T> {
    /// Receives the next message if there is one, without waiting for the pass of another thread.
    fn try_recv_at_once(&mut self) -> Result<(Seq, T), TryRecvError> {
        loop {
            let Self { shard, events, .. } = self;
            to_try_result(events.try_message().or_else(|| {
                shard.pass_for(Caller::Task, || events.needs_pass());
                events.try_message()
            }))?;
            if let Some(message) = events.take_from_run() {
                return Ok(message);
            }
        }
    }
}

/// The thread that serves: it has the receiver. Dropping this puts the receiver back.
struct Serving<'a, T: Send + 'static> {
    queue: &'a Arc<WorkQueue<T>>,
    receiver: Option<Box<Receiver<T>>>,
}

impl<'a, T: Send + 'static> Serving<'a, T> {
    fn new(queue: &'a Arc<WorkQueue<T>>, receiver: Box<Receiver<T>>) -> Self {
        SERVED.set(SERVED.get() + 1);
        Self { queue, receiver: Some(receiver) }
    }

    fn receiver(&mut self) -> &mut Receiver<T> {
        self.receiver.as_mut().expect("the receiver is here until this is dropped or has parked")
    }

    /// Takes the next message, if there is one. Passes over notices. Only a `try_` call waits for another thread's
    /// pass.
    fn look(&mut self, is_try: bool) -> Outcome<T> {
        loop {
            let receiver = self.receiver();
            let found = if is_try { receiver.try_recv() } else { receiver.try_recv_at_once() };
            if !matches!(found, Err(TryRecvError::Notice)) {
                return found;
            }
            self.receiver().pass_notice();
        }
    }

    /// Takes the next message, or parks the receiver with a waker that serves.
    fn park(&mut self) -> Outcome<T> {
        let waker = Waker::from(self.queue.clone());
        match self.receiver().poll_past_notices(&Context::from_waker(&waker)) {
            Poll::Ready(found) => found.map_err(|_| TryRecvError::Closed),
            Poll::Pending => Err(TryRecvError::Empty),
        }
    }

    fn serve(mut self) {
        for servings in 0_u32.. {
            let mut state = self.queue.state.lock();
            state.serve_again = false;
            state.may_take_over = servings >= SERVINGS_MAX;
            if state.calls.is_empty() {
                return drop(state);
            }
            if state.may_take_over && state.takes_over && !state.is_abandoned {
                state.receiver = self.receiver.take();
                return;
            }
            if let Some(message) = state.returned.pop_front() {
                finish_first(state, Ok(Ok(message)));
                continue;
            }
            let tries = state.calls.iter().filter(|waiting| waiting.is_try);
            let tries: Vec<_> = tries.map(|waiting| waiting.call.clone()).collect();
            drop(state);
            let look = || if tries.is_empty() { self.park() } else { self.look(true) };
            match catch_unwind(AssertUnwindSafe(look)) {
                Ok(found) => {
                    if self.deliver(found, &tries) {
                        return;
                    }
                }
                // The panic of a message's `clone` goes to the call that the message was for.
                Err(panic) => finish_first(self.queue.state.lock(), Err(panic)),
            }
        }
    }

    /// Gives what was found to the calls that it concerns. True if the receiver has parked, and went back.
    fn deliver(&mut self, found: Outcome<T>, tries: &[Arc<RecvCall<T>>]) -> bool {
        let mut state = self.queue.state.lock();
        match found {
            // A call has given up meanwhile. Its message comes before the end.
            Err(_) if !state.calls.is_empty() && !state.returned.is_empty() => {}
            Ok(message) if state.calls.is_empty() => state.give_back(message),
            Ok(message) => finish_first(state, Ok(Ok(message))),
            Err(TryRecvError::Empty) if tries.is_empty() => {
                if state.serve_again {
                    return false;
                }
                if !state.is_abandoned {
                    state.receiver = self.receiver.take();
                }
                return true;
            }
            Err(error) => {
                let mut ended = Vec::new();
                state.calls.retain(|WaitingCall { call, .. }| {
                    let ends = !error.is_empty() || tries.iter().any(|it| Arc::ptr_eq(it, call));
                    if ends {
                        call.finish(Ok(Err(error)));
                        ended.push(call.clone());
                    }
                    !ends
                });
                drop(state);
                ended.iter().for_each(|call| call.wake());
            }
        }
        false
    }
}

/// Gives the first call its outcome. If none waits, nobody learns of a panic.
fn finish_first<T: Send + 'static>(
    mut state: Guard<'_, QueueState<T>>,
    outcome: std::thread::Result<Outcome<T>>,
) {
    let Some(WaitingCall { call, .. }) = state.calls.pop_front() else {
        drop(state);
        return drop_catching(outcome, &mut None);
    };
    call.finish(outcome);
    drop(state);
    call.wake();
}

impl<T: Send + 'static> Drop for Serving<'_, T> {
    fn drop(&mut self) {
        SERVED.set(SERVED.get() - 1);
        let Some(receiver) = self.receiver.take() else { return };
        let mut state = self.queue.state.lock();
        if state.is_abandoned {
            drop(state);
            return drop(receiver);
        }
        state.receiver = Some(receiver);
        let must_serve = mem::take(&mut state.serve_again) && !state.calls.is_empty();
        drop(state);
        if must_serve {
            self.queue.serve();
        }
    }
}

impl<T: Send + 'static> Wake for WorkQueue<T> {
    fn wake(self: Arc<Self>) {
        self.serve();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.serve();
    }
}
