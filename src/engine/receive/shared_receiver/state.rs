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

use std::collections::VecDeque;

use crate::engine::clock::Seq;
use crate::engine::driver::{Condition, WaitFor};
use crate::engine::error::TryRecvError;
use crate::engine::receive::{Endpoint, Receiver};
use crate::engine::wait::{Parker, QueuedCall};
use crate::sync::Arc;

/// What was received for a call. A task that gets `Empty` has to call again.
pub(super) type Outcome<T> = Result<(Seq, T), TryRecvError>;

/// A call that waits for a message. An error is the panic of the message's `clone`.
pub(super) type RecvCall<T> = QueuedCall<std::thread::Result<Outcome<T>>>;

/// A call has its outcome. The thread that serves the queue publishes it under a lock, and wakes the call.
pub(super) struct HasOutcome<'a, T>(pub(super) &'a RecvCall<T>);

impl<T> Condition for HasOutcome<'_, T> {
    fn kind(&self) -> WaitFor {
        WaitFor::Outcome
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

pub(super) struct WaitingCall<T> {
    pub(super) call: Arc<RecvCall<T>>,
    pub(super) kind: CallKind,
}

/// The call of a task whose outcome is a message.
struct Offer<T> {
    call: Arc<RecvCall<T>>,
    /// The offer was open when the timer was set.
    is_timed: bool,
}

/// See the module's documentation.
pub(super) struct QueueState<T: Send + 'static> {
    /// None while a thread serves, and after the last handle was dropped.
    pub(super) receiver: Option<Box<Receiver<T>>>,
    /// Counts the messages that have reached a caller.
    pub(super) endpoint: Arc<Endpoint>,
    pub(super) calls: VecDeque<WaitingCall<T>>,
    offers: VecDeque<Offer<T>>,
    /// Messages that no call has taken. They come before all others.
    pub(super) returned: VecDeque<(Seq, T)>,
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
            calls: VecDeque::new(),
            offers: VecDeque::new(),
            returned: VecDeque::new(),
            is_timer_set: false,
            has_ended: false,
            serve_again: false,
            may_take_over: false,
            takes_over: false,
            is_abandoned: false,
        }
    }

    /// Returns a message that no call has taken.
    pub(super) fn give_back(&mut self, message: (Seq, T)) {
        let index = self.returned.partition_point(|(seq, _)| *seq < message.0);
        self.returned.insert(index, message);
    }

    /// Takes a returned message for a new call, unless an earlier call waits for it.
    pub(super) fn take_returned(&mut self) -> Option<(Seq, T)> {
        let message = if self.calls.is_empty() { self.returned.pop_front()? } else { return None };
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
    pub(super) fn hand_out(&mut self, to: &WaitingCall<T>, message: std::thread::Result<(Seq, T)>) {
        if message.is_err() {
            self.endpoint.pass_on_panic();
        } else if to.kind == CallKind::Task {
            self.offers.push_back(Offer { call: to.call.clone(), is_timed: false });
        } else {
            self.endpoint.pass_on();
        }
        to.call.finish(message.map(Ok));
    }

    /// Ends the calls for which `ends` is true, without a message. Returns them.
    pub(super) fn end_calls(
        &mut self,
        error: TryRecvError,
        ends: impl Fn(&WaitingCall<T>) -> bool,
    ) -> Vec<Arc<RecvCall<T>>> {
        let mut ended = Vec::new();
        self.calls.retain(|waiting| {
            let ends = ends(waiting);
            if ends {
                waiting.call.finish(Ok(Err(error)));
                ended.push(waiting.call.clone());
            }
            !ends
        });
        ended
    }

    /// Returns where a call waits among the calls.
    pub(super) fn index_of(&self, call: &Arc<RecvCall<T>>) -> Option<usize> {
        self.calls.iter().position(|waiting| Arc::ptr_eq(&waiting.call, call))
    }

    pub(super) fn has_offers(&self) -> bool {
        !self.offers.is_empty()
    }

    /// Closes the offer to a call. False if it has none.
    pub(super) fn close_offer(&mut self, call: &Arc<RecvCall<T>>) -> bool {
        let index = self.offers.iter().position(|offer| Arc::ptr_eq(&offer.call, call));
        index.and_then(|index| self.offers.remove(index)).is_some()
    }

    /// Notes that the timer runs for all offers that are open now.
    pub(super) fn time_offers(&mut self) {
        self.offers.iter_mut().for_each(|offer| offer.is_timed = true);
    }

    /// Takes back the offers for which the timer has run. True if there were any.
    pub(super) fn take_back_timed_offers(&mut self) -> bool {
        let open = self.offers.len();
        while let Some(Offer { call, .. }) = self.offers.pop_front_if(|offer| offer.is_timed) {
            self.take_back_message(&call);
        }
        self.offers.len() < open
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
        if let Some(Ok(Ok(message))) = call.replace_outcome(Ok(Err(TryRecvError::Empty))) {
            self.give_back(message);
        }
    }
}
