//! `Responder`: the requests of one node that a server holds, and their responses.
//!
//! ```text
//!   reply ──▶ open ──the Reply is sent or dropped──▶ responded ──the asker's node confirms──▶ forgotten
//! ```
//!
//! The responder keeps the `Answer` of each request, and drops it to close the reply of an abandoned one. Such a
//! request stays open until the server has let go of that reply. So requests that time out cannot pile up at a stuck
//! server.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use tokio::sync::Notify;

use super::job::Response;
use crate::node::codec::Agreed;
use crate::node::link::record::{Incoming, Label};
use crate::node::link::{Outcomes, Subscription, Wrap};
use crate::node::{Message, NodeId, Undeliverable};
use crate::sync::Mutex;
use crate::{Answer, Engine, Progress, Reply, Seq, TryAnswerError};

pub(super) struct Responder {
    engine: Engine,
    /// None for the requests of this node.
    encoder: Option<Agreed>,
    /// How many requests have come.
    requests: u64,
    open: BTreeMap<u64, Open>,
    /// The abandoned requests that still have their replies.
    abandoned: BTreeSet<u64>,
    responses: Vec<(u64, Response)>,
    /// The responses that were written to a stream, and are not confirmed.
    written: VecDeque<(u64, Vec<u8>)>,
    /// The present stream has yet to carry those.
    is_resumed: bool,
    signal: Arc<Signal>,
}

struct Open {
    answer: Box<dyn AnyAnswer>,
    waker: Waker,
}

/// Tells the task of the link which answers to look at.
#[derive(Default)]
struct Signal {
    woken: Mutex<Vec<u64>>,
    /// The abandoned requests whose replies have gone.
    released: Mutex<Vec<u64>>,
    changed: Arc<Notify>,
}

struct AnswerWaker {
    signal: Arc<Signal>,
    index: u64,
}

impl Wake for AnswerWaker {
    fn wake(self: Arc<Self>) {
        self.signal.woken.lock().push(self.index);
        self.signal.changed.notify_one();
    }
}

/// Is dropped with the reply of an abandoned request.
struct Witness(AnswerWaker);

impl Wake for Witness {
    fn wake(self: Arc<Self>) {
        drop(self);
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        let AnswerWaker { signal, index } = &self.0;
        signal.released.lock().push(*index);
        signal.changed.notify_one();
    }
}

trait AnyAnswer: Send + Sync {
    fn abandon(self: Box<Self>, witness: Waker);

    /// Returns the response if there is one. If not, it wakes the waker.
    fn respond(&mut self, waker: &Waker, encoder: Option<&Agreed>) -> Option<Response>;
}

impl<A: Message> AnyAnswer for Answer<A> {
    fn abandon(self: Box<Self>, witness: Waker) {
        Self::abandon(*self, witness);
    }

    fn respond(&mut self, waker: &Waker, encoder: Option<&Agreed>) -> Option<Response> {
        // A poll alone may yield although the answer is there. The last look of a link must find it.
        let answer = match self.try_take() {
            Err(TryAnswerError::Empty) => {
                match Pin::new(self).poll(&mut Context::from_waker(waker)) {
                    Poll::Ready(answer) => answer.ok(),
                    Poll::Pending => return None,
                }
            }
            answer => answer.ok(),
        };
        let Some((_, answer)) = answer else { return Some(Response::Unanswered) };
        let Some(agreed) = encoder else { return Some(Response::Value(Box::new(answer))) };

        let mut bytes = Vec::new();
        Some(match agreed.format().encode(&answer, agreed.message_max, &mut bytes) {
            Ok(()) => Response::Encoded(bytes, agreed.format.clone()),
            Err(error) => Response::BadAnswer(Undeliverable::not_encoded(*error)),
        })
    }
}

impl Responder {
    /// Returns the responder of a server's link. None for a worker's.
    pub(super) fn of(outcomes: &mut dyn Outcomes) -> Option<&mut Self> {
        (outcomes as &mut dyn Any).downcast_mut()
    }

    pub(super) fn new(engine: Engine, encoder: Option<Agreed>) -> Self {
        Self {
            engine,
            encoder,
            requests: 0,
            open: BTreeMap::new(),
            abandoned: BTreeSet::new(),
            responses: Vec::new(),
            written: VecDeque::new(),
            is_resumed: false,
            signal: Arc::default(),
        }
    }

    /// Returns the reply for the next request.
    fn reply<A: Message>(&mut self) -> Reply<A> {
        let (reply, answer) = self.engine.reply();
        let index = self.next_index();
        let waker = Arc::new(AnswerWaker { signal: self.signal.clone(), index }).into();
        self.open.insert(index, Open { answer: Box::new(answer), waker });
        self.look_at(index);
        reply
    }

    fn next_index(&mut self) -> u64 {
        self.requests += 1;
        self.requests - 1
    }

    /// Closes the reply of a request.
    pub(super) fn abandon(&mut self, index: u64) {
        if let Some(Open { answer, .. }) = self.open.remove(&index) {
            self.abandoned.insert(index);
            answer.abandon(
                Arc::new(Witness(AnswerWaker { signal: self.signal.clone(), index })).into(),
            );
        }
    }

    fn look_at(&mut self, index: u64) {
        if let Some(Open { answer, waker }) = self.open.get_mut(&index)
            && let Some(response) = answer.respond(waker, self.encoder.as_ref())
        {
            self.open.remove(&index);
            self.responses.push((index, response));
        }
    }

    /// Takes the new responses.
    pub(super) fn take_responses(&mut self) -> Vec<(u64, Response)> {
        let woken = std::mem::take(&mut *self.signal.woken.lock());
        woken.into_iter().for_each(|index| self.look_at(index));
        for index in std::mem::take(&mut *self.signal.released.lock()) {
            if self.abandoned.remove(&index) {
                self.responses.push((index, Response::Unanswered));
            }
        }
        std::mem::take(&mut self.responses)
    }

    /// Whether there is something to tell without a further wait.
    fn has_news(&self) -> bool {
        self.is_resumed || !self.responses.is_empty()
    }
}

impl Outcomes for Responder {
    /// A failed request is the asker's to deal with, and no loss of the server.
    fn add_gap(&mut self, _: &Subscription, rejection: Option<&Undeliverable>) {
        let reason = rejection.cloned().unwrap_or(Undeliverable::Skipped);
        let index = self.next_index();
        self.responses.push((index, Response::BadRequest(reason)));
    }

    /// The server will not begin a request. The drop of its reply still wakes the link: the server is ready then.
    fn add_recalled(&mut self, index: u64) {
        self.abandon(index);
        if self.abandoned.remove(&index) {
            self.responses.push((index, Response::Recalled));
        }
    }

    /// Returns the bytes of the responses that the present stream has not carried.
    fn take_news(&mut self, _: &Progress) -> Vec<u8> {
        let first = if std::mem::take(&mut self.is_resumed) { 0 } else { self.written.len() };
        let responses = self.take_responses().into_iter();
        self.written.extend(responses.map(|(index, response)| (index, response.into_wire())));

        let mut news = Vec::new();
        for (index, response) in self.written.range(first..) {
            Incoming::put_response(*index, response, &mut news);
        }
        news
    }

    /// The asker's node has this response, and those that were written before it.
    fn confirm(&mut self, index: u64) {
        if let Some(position) = self.written.iter().position(|(known, _)| *known == index) {
            self.written.drain(..=position);
        }
    }

    fn resume(&mut self) {
        self.is_resumed = true;
    }

    /// Whether the present stream has yet to carry a response.
    fn is_open(&self) -> bool {
        self.has_news() || !self.open.is_empty() || !self.abandoned.is_empty()
    }

    fn next_news(&self, _: u64) -> (Option<Seq>, Arc<Notify>) {
        (self.has_news().then_some(Seq::ZERO), self.signal.changed.clone())
    }
}

impl<T: Send + 'static, A: Message> Wrap<T> for (T, Reply<A>) {
    #[inline]
    fn wrap(_: &NodeId, _: Label, outcomes: Option<&mut dyn Outcomes>, request: T) -> Self {
        (request, outcomes.and_then(Responder::of).expect("a server has a responder").reply())
    }
}
