//! The state of a work queue: the calls that wait, and the messages on their way to them.
//!
//! ```text
//!   receiver ──▶ the oldest call ──┬─ a thread ──────────▶ the caller
//!      returned ──┘                └─ a task: an offer ──┬─ polled ──▶ the caller
//!         ▲                                              │
//!         └─────── the future is dropped, or stale ──────┘
//! ```
//!
//! A thread always takes the message that it is given. A future may never be polled again, so its message is only an
//! *offer*. While there is an offer, no call is told that the receiver has closed.
//!
//! Nothing tells that a future was forgotten. So if another call wants a message meanwhile, a timer takes back each
//! offer that has stayed open for [`OFFER_TIME`](crate::sync::OFFER_TIME). The future calls again when it is polled.

use std::collections::BTreeMap;

use crate::engine::clock::Seq;
use crate::engine::driver::{Condition, Passes, Policy};
use crate::engine::error::TryRecvError;
use crate::engine::receive::{Endpoint, Receiver};
use crate::engine::wait::Parker;
use crate::sync::{Arc, Mutex};

/// What was received for a call. A task that gets `Empty` has to call again.
pub(super) type Outcome<T> = Result<(Seq, T), TryRecvError>;

/// A call that waits in the queue until another thread has found its outcome.
pub(super) struct RecvCall<T> {
    pub(super) kind: CallKind,
    pub(super) rank: Rank,
    parker: Arc<Parker>,
    /// An error is the panic of the message's `clone`. Set under the lock of the queue.
    outcome: Mutex<Option<std::thread::Result<Outcome<T>>>>,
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

    pub(super) fn take_outcome(&self) -> Option<std::thread::Result<Outcome<T>>> {
        self.outcome.lock().take()
    }

    /// Wakes a call that has its outcome. The caller has released the lock of the queue.
    pub(super) fn wake(&self) {
        // No barrier: the waiter registers before it takes the lock of the outcome. So it sees the outcome, or this
        // thread, which has held that lock since, sees it registered.
        if self.parker.has_waiter() {
            self.parker.wake();
        }
    }
}

/// A call has its outcome. The thread that serves the queue publishes it under a lock, and wakes the call.
pub(super) struct HasOutcome<'a, T>(pub(super) &'a RecvCall<T>);

impl<T> Condition for HasOutcome<'_, T> {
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
    pub(super) tries: Vec<Rank>,
    offers: BTreeMap<Rank, Offer<T>>,
    /// Messages that no call has taken. They come before all others.
    pub(super) returned: BTreeMap<Seq, T>,
    pub(super) is_timer_set: bool,
    /// The receiver has closed, and has no message left.
    pub(super) has_ended: bool,
    /// The thread that serves has to look once more.
    pub(super) serve_again: bool,
    /// The thread that serves has done so for long.
    pub(super) may_take_over: bool,
    /// Another thread waits to serve.
    pub(super) takes_over: bool,
    /// The last handle was dropped.
    pub(super) is_abandoned: bool,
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
    pub(super) fn give_back(&mut self, (seq, value): (Seq, T)) {
        self.returned.insert(seq, value);
    }

    /// Takes a returned message for a new call, unless an earlier call waits for it.
    pub(super) fn take_returned(&mut self) -> Option<(Seq, T)> {
        let message = if self.calls.is_empty() { self.returned.pop_first()? } else { return None };
        self.endpoint.pass_on();
        Some(message)
    }

    /// Takes a message of the receiver's current run for a new call, unless an earlier call waits. If there is a
    /// `parker` afterwards, the caller has to wake a sender that is parked there, when it has released the lock.
    #[inline]
    pub(super) fn take_at_hand(&mut self, parker: &mut Option<Arc<Parker>>) -> Option<(Seq, T)> {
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
    pub(super) fn hand_out(
        &mut self,
        to: &Arc<RecvCall<T>>,
        message: std::thread::Result<(Seq, T)>,
    ) {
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
    pub(super) fn add_call(&mut self, kind: CallKind, before: Option<Rank>) -> Arc<RecvCall<T>> {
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
    pub(super) fn waiting_tries(&mut self) -> Vec<Rank> {
        self.tries.retain(|rank| self.calls.contains_key(rank));
        self.tries.clone()
    }

    /// Ends those of some calls that still wait, without a message. Returns them.
    pub(super) fn end_calls(
        &mut self,
        error: TryRecvError,
        ranks: &[Rank],
    ) -> Vec<Arc<RecvCall<T>>> {
        let ended = ranks.iter().filter_map(|rank| self.calls.remove(rank));
        ended.inspect(|call| *call.outcome.lock() = Some(Ok(Err(error)))).collect()
    }

    /// Returns how many messages have left their lanes, and have reached no caller. None while a thread serves, since
    /// that can have one more.
    pub(super) fn held(&self) -> Option<usize> {
        self.receiver.is_some().then(|| self.offers.len() + self.returned.len())
    }

    pub(super) fn has_offers(&self) -> bool {
        !self.offers.is_empty()
    }

    /// Closes the offer to a call. False if it has none.
    pub(super) fn close_offer(&mut self, call: &Arc<RecvCall<T>>) -> bool {
        self.offers.remove(&call.rank).is_some()
    }

    /// Notes that the timer runs for all offers that are open now.
    pub(super) fn time_offers(&mut self) {
        self.offers.values_mut().for_each(|offer| offer.is_timed = true);
    }

    /// Takes back the offers for which the timer has run. True if there were any.
    pub(super) fn take_back_timed_offers(&mut self) -> bool {
        let timed: Vec<_> = self.offers.extract_if(.., |_, offer| offer.is_timed).collect();
        timed.iter().for_each(|(_, offer)| self.take_back_message(&offer.call));
        !timed.is_empty()
    }

    /// Takes back the offer to a call. False if it has none.
    pub(super) fn take_back_offer(&mut self, call: &Arc<RecvCall<T>>) -> bool {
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
