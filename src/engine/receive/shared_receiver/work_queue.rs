//! A receiver that several threads share, and the queue of their calls.
//!
//! ```text
//!   receiver ──serve──▶ returned: messages of calls that gave up ──▶ calls, in their order
//! ```
//!
//! A call takes a message of the current run under the queue's lock. For everything else a thread has to serve.
//!
//! **Serving.** One thread at a time *serves*: it takes the receiver out of the queue's state, and hands messages to
//! the calls that wait, the oldest first. A call that finds the receiver there serves itself. If a thread serves
//! already, a call or a wake-up only asks it to look again. A thread that has served for long lets the thread of a new
//! call take over: each message that it hands out may bring another call.
//!
//! **Waiting.** When the receiver has no message left for the calls, it parks with a waker that serves. So the thread
//! that wakes the receiver hands out the message at once. It does not matter which of the waiting threads runs first.
//!
//! **Outcomes.** A call gets what was received for it under the queue's lock. So a call that gives up is either still
//! in the queue, or has its outcome, and then returns the message to the queue.
//!
//! **User code** runs while no lock is held: passes, wakers, and the clones and destructors of messages. If a message's
//! `clone` panics, the call that the message was for panics, whichever thread serves.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Weak;
use std::task::{Context, Poll, Wake, Waker};

use futures_core::Stream;

use crate::engine::clock::Seq;
use crate::engine::driver::{Caller, Condition, Passes, Policy};
use crate::engine::error::TryRecvError;
use crate::engine::receive::forms::{Next, Reader};
use crate::engine::receive::reader::Look;
use crate::engine::receive::{Address, Endpoint, Receiver};
use crate::engine::wait::Parker;
use crate::sync::{self, Arc, Guard, Mutex, OFFER_TIME, drop_catching, unconstrained};

/// How many times a thread serves before another may take over.
const SERVINGS_MAX: u32 = 64;

/// How often a thread checks whether it can take over.
const TAKE_OVER_CHECKS: u32 = 8;

thread_local! {
    /// How many queues the thread serves. Several, if a waker that it runs calls another queue.
    static SERVED: Cell<usize> = const { Cell::new(0) };
}

/// What the clones of a `SharedReceiver` share.
pub(super) struct WorkQueue<T: Send + 'static> {
    pub(super) address: Address<T>,
    state: Mutex<QueueState<T>>,
}

/// The outcome of a call. Panics if the message's `clone` has panicked.
pub(super) fn to_recv_result<T>(
    outcome: Option<std::thread::Result<RecvResult<T>>>,
) -> RecvResult<T> {
    outcome
        .expect("a call that has left the queue has an outcome")
        .unwrap_or_else(|panic| resume_unwind(panic))
}

impl<T: Send + 'static> WorkQueue<T> {
    pub(super) fn new(mut receiver: Receiver<T>) -> Arc<Self> {
        receiver.waiter.restart();
        receiver.waiter.task_wait.is_owned_by_waker = true;
        receiver.events.runs.release_slots();
        let jobs = receiver.follow_jobs();
        receiver.endpoint.share(jobs);
        // For a close, only the jobs count from now on.
        receiver.shard.notify_drain();
        Arc::new(Self { address: receiver.address(), state: Mutex::new(QueueState::new(receiver)) })
    }

    /// Receives a message if one is there and no earlier call waits. Otherwise, the call waits in the queue.
    #[inline(always)]
    pub(super) fn receive(
        self: &Arc<Self>,
        kind: CallKind,
    ) -> Result<RecvResult<T>, Arc<RecvCall<T>>> {
        let is_try = kind == CallKind::Try;
        let state = match self.look(is_try) {
            Ok(outcome) => return Ok(outcome),
            Err(state) => state,
        };
        if is_try && state.receiver.is_none() && SERVED.get() > 0 {
            // A waker that this thread runs while it serves. It must not wait for its own thread, nor for another that
            // serves: that one may run such a waker, too, and wait for this thread.
            return Ok(Err(TryRecvError::Empty));
        }

        Err(self.push_call(state, kind))
    }

    /// Returns how many messages were sent, and have reached no caller. Runs no pass, and so no waker.
    pub(super) fn len(&self) -> usize {
        let Address { shard, endpoint, .. } = &self.address;
        if endpoint.has_many_lanes() {
            // The lanes first: a message that leaves one meanwhile is counted twice, and not overlooked.
            let in_lanes = endpoint.len_without_pass(shard, &|runs_max, each| {
                let state = self.state.lock();
                state
                    .receiver
                    .as_ref()
                    .is_some_and(|it| it.events.runs.peek_active_keys(runs_max, each))
            });
            if let Some((in_lanes, held)) = in_lanes.zip(self.state.lock().held()) {
                return in_lanes + held;
            }
        }
        endpoint.depth() as usize
    }

    /// Takes a message if that needs no wait, and no call waits for it.
    pub(super) fn take_at_once(self: &Arc<Self>) -> Option<(Seq, T)> {
        self.look(false).ok()?.ok()
    }

    /// Looks for the outcome of a new call. Returns the locked state if the call has to wait.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn look(self: &Arc<Self>, is_try: bool) -> Result<RecvResult<T>, Guard<'_, QueueState<T>>> {
        let (mut state, mut sender) = (self.state.lock(), None);
        // With `or_else`, this would be a call of about 30 instructions.
        let found = match state.take_returned() {
            None => state.take_at_hand(&mut sender),
            returned => returned,
        };
        if let Some(message) = found {
            drop(state);
            sender.inspect(|parker| parker.wake());
            return Ok(Ok(message));
        }
        if state.calls.is_empty()
            && let Some(receiver) = state.receiver.take()
        {
            drop(state);
            let error = match Serving::new(self, receiver).look_for_own_call(is_try) {
                Ok(message) => return Ok(Ok(message)),
                Err(error) => error,
            };
            state = self.state.lock();
            // A call may have given up meanwhile.
            if let Some(message) = state.take_returned() {
                return Ok(Ok(message));
            }
            let error = self.note_no_message(&mut state, error);
            if is_try || !error.is_empty() {
                return Ok(Err(error));
            }
        }
        Err(state)
    }

    /// Has a call wait in the queue, also if a message is there.
    #[cold]
    pub(super) fn enqueue(self: &Arc<Self>, kind: CallKind) -> Arc<RecvCall<T>> {
        self.push_call(self.state.lock(), kind)
    }

    /// Makes a call that comes before the call of its own handle's stream: it gets that call's offer, or waits in front
    /// of it. None if the stream's call neither waits nor has an offer.
    #[cold]
    pub(super) fn overtake(
        self: &Arc<Self>,
        stream: &Arc<RecvCall<T>>,
        kind: CallKind,
    ) -> Option<Arc<RecvCall<T>>> {
        let mut state = self.state.lock();
        let has_offer = state.take_back_offer(stream);
        // A waker must not wait for the thread that serves: see `receive`.
        let may_wait = kind != CallKind::Try || SERVED.get() == 0;
        if !(has_offer || may_wait && state.calls.contains_key(&stream.rank)) {
            return None;
        }
        let call = state.add_call(kind, Some(stream.rank));
        if has_offer && let Some(waiting) = state.calls.remove(&call.rank) {
            let oldest = state.returned.pop_first().expect("the offer was just returned");
            state.hand_out(&waiting, Ok(oldest));
        }
        drop(state);

        // Other calls may have waited to learn whether the offer comes back.
        self.serve();
        Some(call)
    }

    fn push_call(
        self: &Arc<Self>,
        mut state: Guard<'_, QueueState<T>>,
        kind: CallKind,
    ) -> Arc<RecvCall<T>> {
        let call = state.add_call(kind, None);
        drop(state);
        self.serve();
        call
    }

    /// The receiver has no message for a call. Returns what the call may be told: not `Closed`, if a message can still
    /// come back.
    fn note_no_message(
        self: &Arc<Self>,
        state: &mut QueueState<T>,
        error: TryRecvError,
    ) -> TryRecvError {
        state.has_ended |= !error.is_empty();
        self.set_timer(state);
        if state.has_offers() || !state.returned.is_empty() { TryRecvError::Empty } else { error }
    }

    /// Has the open offers taken back after their time.
    fn set_timer(self: &Arc<Self>, state: &mut QueueState<T>) {
        if let Some(time) = OFFER_TIME.filter(|_| state.has_offers() && !state.is_timer_set) {
            state.time_offers();
            let timer = Waker::from(Arc::new(OfferTimer(Arc::downgrade(self))));
            state.is_timer_set = sync::wake_after(time, timer);
        }
    }

    /// Gives the messages of stale offers to other calls.
    fn end_timer(self: &Arc<Self>) {
        let mut state = self.state.lock();
        state.is_timer_set = false;
        // The futures behind a stale one may be stale, too. Each of the others calls again.
        let has_stale = state.take_back_timed_offers();
        let tasks =
            state.calls.values().take_while(|_| has_stale).filter(|it| it.kind == CallKind::Task);
        let tasks: Vec<_> = tasks.map(|it| it.rank).collect();
        let ended = state.end_calls(TryRecvError::Empty, &tasks);
        drop(state);
        ended.iter().for_each(|call| call.wake());
        self.serve();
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
        self.state.lock().calls.remove(&call.rank).is_some()
    }

    /// Takes the outcome of a task's call.
    pub(super) fn accept(self: &Arc<Self>, call: &Arc<RecvCall<T>>) -> RecvResult<T> {
        let mut state = self.state.lock();
        if state.close_offer(call) {
            state.endpoint.pass_on();
        }
        let outcome = call.take_outcome();
        // The other calls have waited to learn whether this message comes back.
        let may_close = state.has_ended && !state.has_offers() && !state.calls.is_empty();
        drop(state);
        if may_close {
            self.serve();
        }
        to_recv_result(outcome)
    }

    /// Ends a call whose future was dropped. Another call gets the message that this one was offered.
    pub(super) fn abandon(self: &Arc<Self>, call: &Arc<RecvCall<T>>) {
        if self.cancel(call) {
            return;
        }
        let mut state = self.state.lock();
        state.close_offer(call);
        match call.take_outcome() {
            Some(Ok(Ok(message))) => state.give_back(message),
            other => {
                drop(state);
                // Dropping a panic's payload may panic, too.
                return drop_catching(other, &mut None);
            }
        }
        let is_waited_for = !state.calls.is_empty();
        drop(state);
        if is_waited_for {
            self.serve();
        }
    }

    /// Drops the receiver, after the last handle was dropped. Only forgotten futures still have offers.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_abandoned = true;
        state.time_offers();
        state.take_back_timed_offers();
        let (receiver, returned) = (state.receiver.take(), mem::take(&mut state.returned));
        drop(state);
        drop((receiver, returned));
    }
}

/// The waker of the timer for a queue's offers.
struct OfferTimer<T: Send + 'static>(Weak<WorkQueue<T>>);

impl<T: Send + 'static> Wake for OfferTimer<T> {
    fn wake(self: Arc<Self>) {
        self.0.upgrade().inspect(WorkQueue::end_timer);
    }
}

/// The thread that serves: it has the receiver. Dropping this puts the receiver back.
struct Serving<'a, T: Send + 'static> {
    queue: &'a Arc<WorkQueue<T>>,
    receiver: Option<Box<Receiver<T>>>,
    /// The thread has taken a message for its own call.
    has_taken: bool,
    /// It is looking for that message. If it drops this meanwhile, the message's `clone` is panicking.
    is_looking: bool,
}

impl<'a, T: Send + 'static> Serving<'a, T> {
    fn new(queue: &'a Arc<WorkQueue<T>>, receiver: Box<Receiver<T>>) -> Self {
        SERVED.set(SERVED.get() + 1);
        Self { queue, receiver: Some(receiver), has_taken: false, is_looking: false }
    }

    fn receiver(&mut self) -> &mut Receiver<T> {
        self.receiver.as_mut().expect("the receiver is here until this is dropped or has parked")
    }

    /// Takes the next message, if there is one. Passes over notices. Only a `try_` call waits for another thread's
    /// pass.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn look(&mut self, is_try: bool) -> RecvResult<T> {
        loop {
            let receiver = self.receiver();
            let found = if is_try { receiver.try_recv() } else { receiver.try_recv_at_once() };
            if !matches!(found, Err(TryRecvError::Notice)) {
                return found;
            }
            let Receiver { waiter, events, .. } = self.receiver();
            waiter.pass_notice(events);
        }
    }

    // Other workers wait while this runs.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn look_for_own_call(mut self, is_try: bool) -> RecvResult<T> {
        self.is_looking = true;
        let found = self.look(is_try);
        (self.is_looking, self.has_taken) = (false, found.is_ok());
        self.open_job(&found);
        found
    }

    /// Notes a message as unfinished, before the next look moves the progress past it.
    #[inline(always)]
    fn open_job(&mut self, found: &RecvResult<T>) {
        if let (Some(jobs), Ok((seq, _))) = (self.queue.address.endpoint.jobs.get(), found) {
            self.receiver().open_job(jobs, *seq);
        }
    }

    /// Takes the next message, or parks the receiver with a waker that serves.
    fn park(&mut self) -> RecvResult<T> {
        let waker = Waker::from(self.queue.clone());
        let mut next = unconstrained(poll_fn(|cx| Pin::new(self.receiver()).poll_next(cx)));
        match Pin::new(&mut next).poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(found) => found.ok_or(TryRecvError::Closed),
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
            if let Some(message) = state.returned.pop_first() {
                finish_first(state, Ok(message));
                continue;
            }
            let tries = if state.tries.is_empty() { Vec::new() } else { state.waiting_tries() };
            drop(state);
            let look = || if tries.is_empty() { self.park() } else { self.look(true) };
            match catch_unwind(AssertUnwindSafe(look)) {
                Ok(found) => {
                    self.open_job(&found);
                    if self.deliver(found, tries) {
                        return;
                    }
                }
                // The panic of a message's `clone` goes to the call that the message was for.
                Err(panic) => {
                    finish_first(self.queue.state.lock(), Err(panic));
                    self.queue.address.shard.notify_drain();
                }
            }
        }
    }

    /// Gives what was found to the calls that it concerns. True if the receiver has parked, and went back.
    fn deliver(&mut self, found: RecvResult<T>, tries: Vec<Rank>) -> bool {
        let mut state = self.queue.state.lock();
        let error = match found {
            Ok(message) if state.calls.is_empty() => {
                state.give_back(message);
                return false;
            }
            Ok(message) => {
                finish_first(state, Ok(message));
                return false;
            }
            // A call has given up meanwhile. Its message comes before the end.
            Err(_) if !state.calls.is_empty() && !state.returned.is_empty() => return false,
            Err(error) => self.queue.note_no_message(&mut state, error),
        };

        if error.is_empty() && tries.is_empty() {
            if !state.serve_again && !state.is_abandoned {
                state.receiver = self.receiver.take();
            }
            return !state.serve_again;
        }
        let ranks = if error.is_empty() { tries } else { state.calls.keys().copied().collect() };
        let ended = state.end_calls(error, &ranks);
        drop(state);
        ended.iter().for_each(|call| call.wake());
        false
    }
}

/// Gives the first call a message, or the panic of its `clone`. If no call waits, only the panic hook learns of that.
fn finish_first<T: Send + 'static>(
    mut state: Guard<'_, QueueState<T>>,
    message: std::thread::Result<(Seq, T)>,
) {
    let Some((_, first)) = state.calls.pop_first() else {
        state.endpoint.pass_on_panic();
        drop(state);
        return drop_catching(message, &mut None);
    };
    state.hand_out(&first, message);
    drop(state);
    first.wake();
}

impl<T: Send + 'static> Drop for Serving<'_, T> {
    fn drop(&mut self) {
        SERVED.set(SERVED.get() - 1);
        let Some(receiver) = self.receiver.take() else { return };
        let mut state = self.queue.state.lock();
        if self.has_taken {
            state.endpoint.pass_on();
        } else if self.is_looking {
            state.endpoint.pass_on_panic();
        }
        if state.is_abandoned {
            drop(state);
            return drop(receiver);
        }
        state.receiver = Some(receiver);
        let must_serve = mem::take(&mut state.serve_again) && !state.calls.is_empty();
        drop(state);
        if self.is_looking {
            self.queue.address.shard.notify_drain();
        }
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

// ---------------------------------------------------------------------------------------------------------------------
// The state of a work queue: the calls that wait, and the messages on their way to them.
//
// ```text
//   receiver ──▶ the oldest call ──┬─ a thread ──────────▶ the caller
//      returned ──┘                └─ a task: an offer ──┬─ polled ──▶ the caller
//         ▲                                              │
//         └─────── the future is dropped, or stale ──────┘
// ```
//
// A thread always takes the message that it is given. A future may never be polled again, so its message is only an
// *offer*. While there is an offer, no call is told that the receiver has closed.
//
// Nothing tells that a future was forgotten. So if another call wants a message meanwhile, a timer takes back each
// offer that has stayed open for `OFFER_TIME`. The future calls again when it is polled.

/// What was received for a call. A task that gets `Empty` has to call again.
pub(super) type RecvResult<T> = Result<(Seq, T), TryRecvError>;

/// A call that waits in the queue until another thread has found its outcome.
pub(super) struct RecvCall<T> {
    pub(super) kind: CallKind,
    rank: Rank,
    parker: Arc<Parker>,
    /// An error is the panic of the message's `clone`. Set under the lock of the queue.
    outcome: Mutex<Option<std::thread::Result<RecvResult<T>>>>,
}

/// Orders the calls of a queue, and finds one there without a search.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    place: u64,
    /// Orders the calls that have overtaken the one at this place. That call itself has the highest value.
    within_place: u64,
}

impl<T> RecvCall<T> {
    pub(super) fn has_outcome(&self) -> bool {
        self.outcome.lock().is_some()
    }

    pub(super) fn take_outcome(&self) -> Option<std::thread::Result<RecvResult<T>>> {
        self.outcome.lock().take()
    }

    /// Wakes a call that has its outcome. The caller has released the lock of the queue.
    fn wake(&self) {
        // No barrier: the waiter registers before it takes the lock of the outcome. So it sees the outcome, or this
        // thread, which has held that lock since, sees it registered.
        if self.parker.has_waiter() {
            self.parker.wake();
        }
    }
}

/// A call has its outcome. The thread that serves the queue publishes it under a lock, and wakes the call.
pub(super) struct HasResult<'a, T>(pub(super) &'a RecvCall<T>);

impl<T> Condition for HasResult<'_, T> {
    fn policy(&self) -> Policy {
        // The queue also tells the call of the engine's end.
        Policy {
            passes: Passes::UnlessSharded,
            is_locked: true,
            has_rivals: true,
            outlasts_engine: true,
            ..Policy::PLAIN
        }
    }

    fn look(&mut self) -> bool {
        self.0.has_outcome()
    }

    fn parker(&self) -> Option<&Arc<Parker>> {
        Some(&self.0.parker)
    }
}

/// The form of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallKind {
    /// It has to end as soon as it is certain that there is no message.
    Try,
    Thread,
    Task,
}

/// The call of a task whose outcome is a message.
struct Offer<T> {
    call: Arc<RecvCall<T>>,
    /// The offer was open when the timer was set.
    is_timed: bool,
}

/// What the lock of a work queue protects: its receiver, and the calls that wait.
pub(super) struct QueueState<T: Send + 'static> {
    /// None while a thread serves, and after the last handle was dropped.
    pub(super) receiver: Option<Box<Receiver<T>>>,
    /// Counts the messages that have reached a caller.
    pub(super) endpoint: Arc<Endpoint>,
    pub(super) calls: BTreeMap<Rank, Arc<RecvCall<T>>>,
    /// How many calls have had a rank.
    ranked: u64,
    /// The `try_` calls that may be among `calls`.
    tries: Vec<Rank>,
    offers: BTreeMap<Rank, Offer<T>>,
    /// Messages that no call has taken. They come before all others.
    pub(super) returned: BTreeMap<Seq, T>,
    is_timer_set: bool,
    /// The receiver has closed, and has no message left.
    has_ended: bool,
    /// The thread that serves has to look once more.
    serve_again: bool,
    /// The thread that serves has done so for long.
    may_take_over: bool,
    /// Another thread waits to serve.
    takes_over: bool,
    /// The last handle was dropped.
    is_abandoned: bool,
}

impl<T: Send + 'static> QueueState<T> {
    pub(super) fn new(receiver: Receiver<T>) -> Self {
        Self {
            endpoint: receiver.endpoint.clone(),
            receiver: Some(Box::new(receiver)),
            calls: BTreeMap::new(),
            ranked: 0,
            tries: Vec::new(),
            offers: BTreeMap::new(),
            returned: BTreeMap::new(),
            is_timer_set: false,
            has_ended: false,
            serve_again: false,
            may_take_over: false,
            takes_over: false,
            is_abandoned: false,
        }
    }

    /// Returns a message that no call has taken.
    fn give_back(&mut self, (seq, value): (Seq, T)) {
        self.returned.insert(seq, value);
    }

    /// Takes a returned message for a new call, unless an earlier call waits for it.
    fn take_returned(&mut self) -> Option<(Seq, T)> {
        // Most often there is none. `pop_first` would be a call, also then.
        let message = self.returned.first_entry().filter(|_| self.calls.is_empty())?.remove_entry();
        self.endpoint.pass_on();
        Some(message)
    }

    /// Takes a message of the receiver's current run for a new call, unless an earlier call waits. If there is a
    /// `parker` afterwards, the caller has to wake a sender that is parked there, when it has released the lock.
    #[inline(always)]
    fn take_at_hand(&mut self, parker: &mut Option<Arc<Parker>>) -> Option<(Seq, T)> {
        let events = &mut self.receiver.as_mut()?.events;
        if !self.calls.is_empty() || events.dependencies.is_some() {
            return None;
        }
        let message = events.runs.take_under_lock(parker)?;
        events.last_seq = message.0;
        self.endpoint.pass_on();
        Some(message)
    }

    /// Gives a call a message, or the panic of its `clone`.
    fn hand_out(&mut self, to: &Arc<RecvCall<T>>, message: std::thread::Result<(Seq, T)>) {
        if message.is_err() {
            self.endpoint.pass_on_panic();
        } else if to.kind == CallKind::Task {
            self.offers.insert(to.rank, Offer { call: to.clone(), is_timed: false });
        } else {
            self.endpoint.pass_on();
        }
        *to.outcome.lock() = Some(message.map(Ok));
    }

    /// Adds a call: in front of another one, or behind all.
    fn add_call(&mut self, kind: CallKind, before: Option<Rank>) -> Arc<RecvCall<T>> {
        self.ranked += 1;
        let rank = match before {
            Some(Rank { place, .. }) => Rank { place, within_place: self.ranked },
            None => Rank { place: self.ranked, within_place: u64::MAX },
        };
        let call =
            Arc::new(RecvCall { kind, rank, parker: Arc::default(), outcome: Mutex::new(None) });
        self.calls.insert(rank, call.clone());
        self.tries.extend((kind == CallKind::Try).then_some(rank));
        call
    }

    /// Returns the `try_` calls that wait.
    fn waiting_tries(&mut self) -> Vec<Rank> {
        self.tries.retain(|rank| self.calls.contains_key(rank));
        self.tries.clone()
    }

    /// Ends those of some calls that still wait, without a message. Returns them.
    fn end_calls(&mut self, error: TryRecvError, ranks: &[Rank]) -> Vec<Arc<RecvCall<T>>> {
        let ended = ranks.iter().filter_map(|rank| self.calls.remove(rank));
        ended.inspect(|call| *call.outcome.lock() = Some(Ok(Err(error)))).collect()
    }

    /// Returns how many messages have left their lanes, and have reached no caller. None while a thread serves, since
    /// that can have one more.
    pub(super) fn held(&self) -> Option<usize> {
        self.receiver.is_some().then(|| self.offers.len() + self.returned.len())
    }

    fn has_offers(&self) -> bool {
        !self.offers.is_empty()
    }

    /// Closes the offer to a call. False if it has none.
    fn close_offer(&mut self, call: &Arc<RecvCall<T>>) -> bool {
        self.offers.remove(&call.rank).is_some()
    }

    /// Notes that the timer runs for all offers that are open now.
    fn time_offers(&mut self) {
        self.offers.values_mut().for_each(|offer| offer.is_timed = true);
    }

    /// Takes back the offers for which the timer has run. True if there were any.
    fn take_back_timed_offers(&mut self) -> bool {
        let timed: Vec<_> = self.offers.extract_if(.., |_, offer| offer.is_timed).collect();
        timed.iter().for_each(|(_, offer)| self.take_back_message(&offer.call));
        !timed.is_empty()
    }

    /// Takes back the offer to a call. False if it has none.
    fn take_back_offer(&mut self, call: &Arc<RecvCall<T>>) -> bool {
        let has_offer = self.close_offer(call);
        if has_offer {
            self.take_back_message(call);
        }
        has_offer
    }

    fn take_back_message(&mut self, call: &RecvCall<T>) {
        // In one step: a future that found no outcome in between would park again, and never be woken.
        if let Some(Ok(Ok(message))) = call.outcome.lock().replace(Ok(Err(TryRecvError::Empty))) {
            self.give_back(message);
        }
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// How the thread that serves a work queue looks for a message: it never waits for a pass.

impl<T: Send + 'static> Receiver<T> {
    /// Receives the next message if there is one, without waiting for the pass of another thread.
    #[inline(always)]
    fn try_recv_at_once(&mut self) -> Result<(Seq, T), TryRecvError> {
        loop {
            let Self { shard, events, .. } = self;
            let look = events.look();
            let mut next = (look == Look::Found).then_some(Next::Message);
            next = next.or_else(|| events.find_message());
            if next.is_none() && look == Look::NeedsPass {
                shard.pass_for(Caller::Task, || events.needs_pass());
                next = events.find_message();
            }
            next.ok_or(TryRecvError::Empty)?.expect_message()?;
            if let Some(message) = events.take_from_run() {
                return Ok(message);
            }
        }
    }
}
