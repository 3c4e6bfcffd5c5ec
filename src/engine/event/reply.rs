//! `Reply` and `Answer`: the two ends of a question. The `Reply` travels in the request, the `Answer` waits.
//!
//! [`OneShot`] has what the two share, and tells how an answer gets its number. An `Answer` that waits leaves its waker
//! there. It also registers for the end of the engine, since nothing else ends a question that stays open.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use super::oneshot::{Abandoned, Found, OneShot, Replied};
use super::ticket::Ticket;
use crate::engine::clock::Seq;
use crate::engine::driver::{Policy, Shard, TaskWait, Unfinished};
use crate::engine::error::{AnswerError, AnswerTimeoutError, SendError, TryAnswerError};
use crate::engine::wait::{Asker, Deadline};
use crate::sync::{Arc, ThreadBudget};

/// Answers a question, once. It travels in the request.
///
/// [`Engine::reply`](crate::Engine::reply) creates it, together with the [`Answer`] that waits.
///
/// An answer has a sequence number. It is higher than that of the request, and lower than that of everything that the
/// replying thread sends afterwards.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use mainspring::{Engine, Reply};
/// let engine = Engine::new();
/// let (mut ask, mut asked) = engine.channel::<(u64, Reply<u64>)>();
/// let service = std::thread::spawn(move || {
///     for (_, (number, reply)) in asked.messages() {
///         reply.send(number * number).ok(); // fails if the `Answer` was dropped
///     }
/// });
/// let (reply, mut answer) = engine.reply();
/// ask.send((12, reply))?;
/// let (seq, square) = answer.wait()?;
/// assert_eq!((seq.get(), square), (2, 144)); // the request was the first
/// # drop(ask);
/// # service.join().unwrap();
/// # Ok(()) }
/// ```
///
/// If the reply is dropped without an answer, the `Answer` returns [`Dropped`](AnswerError::Dropped). That covers each
/// way to lose a request: a receiver that is dropped, a service that panics.
///
/// # Closing
///
/// For [`Engine::close`](crate::Engine::close) to wait for an answer, hold the progress of the worker's receiver, and
/// answer before the worker asks for its next message. The close does not wait for a reply that was passed on to
/// another thread. A late reply returns its value, and the report can be clean all the same.
#[must_use = "dropping a reply tells the `Answer` that there is none"]
pub struct Reply<R> {
    oneshot: Arc<OneShot<R>>,
    /// Whether `send` or `submit` was called.
    sent: bool,
    /// The wait of [`closed`](Self::closed). Made when a task waits there.
    end_wait: Option<Box<TaskWait>>,
}

/// Waits for the answer to a question, as a thread or as a task.
///
/// [`Engine::reply`](crate::Engine::reply) creates it, together with the [`Reply`] that answers.
///
/// The answer comes with its sequence number, and is not there before. So what is sent after it was taken has a higher
/// number, and a thread that reads t from the clock finds every answer up to t.
///
/// Waiting runs no pass. The threads that send, receive and answer the request run or request the passes that are
/// needed. With [`Drive::Manual`](crate::Drive::Manual), you have to run them.
///
/// If the `Answer` is dropped, [`Reply::is_closed`] returns true, and [`Reply::send`] returns its value. A value that
/// was not taken is dropped with the `Answer`.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # smol::block_on(async {
/// use mainspring::error::AnswerError;
/// let engine = mainspring::Engine::new();
/// let (reply, answer) = engine.reply();
/// reply.send("yes").unwrap();
/// assert_eq!(answer.await?.1, "yes");
///
/// let (reply, answer) = engine.reply::<&str>();
/// drop(reply);
/// assert_eq!(answer.await, Err(AnswerError::Dropped));
///
/// let (reply, answer) = engine.reply();
/// drop(answer);
/// assert_eq!(reply.send("too late").unwrap_err().into_inner(), "too late");
/// # Ok(()) })}
/// ```
///
/// # Closing
///
/// [`Engine::close`](crate::Engine::close) waits until requests are received, and not for their answers. If there is a
/// [`Progress`](crate::Receiver::progress) of the replying receiver, it waits until the requests are handled. That
/// includes the workers of a [`SharedReceiver`](crate::SharedReceiver).
///
/// # Cancel safety
///
/// A wait on `&mut answer` can be cancelled and begun again, and loses nothing. A cancelled wait on `answer` itself
/// drops the `Answer`.
#[must_use = "dropping an answer tells the `Reply` that nothing waits for it"]
pub struct Answer<R> {
    oneshot: Asker<OneShot<R>>,
    /// Whether a task has polled the answer.
    is_polled: bool,
    /// Made when a task waits for a mark.
    mark_wait: Option<Box<TaskWait>>,
    budget: ThreadBudget,
    /// The number of the value, if that was taken.
    taken: Option<Seq>,
}

impl<R> Reply<R> {
    #[inline]
    pub(crate) fn pair(shard: &Arc<Shard>) -> (Self, Answer<R>)
    where
        R: Send + 'static,
    {
        let oneshot = OneShot::new(shard.clone());
        let reply = Self { oneshot: oneshot.clone(), sent: false, end_wait: None };
        let answer = Answer {
            oneshot: Asker::new(oneshot),
            is_polled: false,
            mark_wait: None,
            budget: ThreadBudget::default(),
            taken: None,
        };
        (reply, answer)
    }

    /// Sends the answer.
    ///
    /// Messages that are sent afterwards, by any thread that knows of this call, have higher numbers than the answer.
    ///
    /// # Blocking
    ///
    /// Waits at most for a short lock.
    ///
    /// # Errors
    ///
    /// If the [`Answer`] was dropped or closed, or the engine is closed. The error returns the value.
    ///
    /// The engine can also be closed after this call, before the answer has its number. Then the [`Answer`] returns an
    /// error, and the value is dropped with it.
    #[inline]
    pub fn send(mut self, value: R) -> Result<(), SendError<R>> {
        self.sent = true;
        let Err(value) = self.oneshot.put_numbered(value) else { return Ok(()) };
        self.oneshot.put_marked(value).map(drop).map_err(SendError::closed)
    }

    /// Sends the answer, and returns a ticket for its sequence number.
    ///
    /// Messages that are sent afterwards, by any thread that knows of this call, have higher numbers than the answer.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let engine = mainspring::Engine::new();
    /// let (reply, mut answer) = engine.reply();
    /// let mut ticket = reply.submit("yes").unwrap();
    /// assert_eq!(answer.wait()?, (ticket.wait()?, "yes"));
    /// # Ok(()) }
    /// ```
    ///
    /// # Blocking
    ///
    /// Waits at most for a short lock.
    ///
    /// # Errors
    ///
    /// If the [`Answer`] was dropped or closed, or the engine is closed. The error returns the value.
    ///
    /// The engine can also be closed after this call, before the answer has its number. Then the ticket and the
    /// [`Answer`] return an error, and the value is dropped with the `Answer`.
    pub fn submit(mut self, value: R) -> Result<Ticket, SendError<R>> {
        self.sent = true;
        let mark = self.oneshot.put_marked(value).map_err(SendError::closed)?;
        Ok(Ticket::new(self.oneshot.shard.clone(), mark))
    }

    /// Returns whether `send` would fail: the [`Answer`] was dropped or closed, or the engine is closed. True is final.
    pub fn is_closed(&self) -> bool {
        self.oneshot.shard.is_poisoned() || self.oneshot.has_no_answer()
    }

    /// Waits as a task until nothing waits for the answer any more: the [`Answer`] was dropped or closed, or the
    /// engine is closed.
    ///
    /// So a service can stop work that has become useless:
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # smol::block_on(async {
    /// let engine = mainspring::Engine::new();
    /// let (mut reply, answer) = engine.reply::<u32>();
    /// drop(answer); // the client has gone
    /// let work = std::future::pending::<u32>(); // would take for ever
    /// let result = smol::future::or(async { Some(work.await) }, async {
    ///     reply.closed().await;
    ///     None
    /// });
    /// assert_eq!(result.await, None);
    /// # reply.send(0).unwrap_err();
    /// # Ok(()) })}
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future ends the wait.
    pub fn closed(&mut self) -> impl Future<Output = ()> + Send + Unpin + '_
    where
        R: Send,
    {
        let mut budget = ThreadBudget::default();
        poll_fn(move |cx| {
            if self.is_closed() {
                return budget.confirm(Poll::Ready(()), cx);
            }
            let Self { oneshot, end_wait, .. } = self;
            // Fails if the engine is closed.
            let waited =
                oneshot.shard.poll(&mut Abandoned(oneshot), end_wait.get_or_insert_default(), cx);
            budget.confirm(waited.map(drop), cx)
        })
    }
}

impl<R> Drop for Reply<R> {
    #[inline]
    fn drop(&mut self) {
        if !self.sent {
            self.oneshot.put_nothing();
        }
    }
}

impl<R> Answer<R> {
    /// Waits for the answer, and takes it.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the answer has its number, or it is certain that there is none. Runs no pass.
    ///
    /// # Errors
    ///
    /// If the [`Reply`] was dropped, the engine is closed, or the answer was taken before.
    pub fn wait(&mut self) -> Result<(Seq, R), AnswerError> {
        self.wait_until(None).unwrap_or(Err(AnswerError::Closed))
    }

    /// Waits for the answer, for `timeout` at most, and takes it.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the answer has its number, it is certain that there is none, or the time is up. Runs no
    /// pass.
    ///
    /// # Errors
    ///
    /// If the time is up: then the answer can be waited for again. Or if the [`Reply`] was dropped, the engine is
    /// closed, or the answer was taken before.
    pub fn wait_timeout(&mut self, timeout: Duration) -> Result<(Seq, R), AnswerTimeoutError> {
        match self.wait_until(Deadline::after(timeout)) {
            Some(outcome) => Ok(outcome?),
            None => Err(AnswerTimeoutError::Timeout),
        }
    }

    /// Takes the answer if it is there. Runs no pass.
    ///
    /// Takes a short lock, which only the [`Reply`] shares.
    ///
    /// # Errors
    ///
    /// If there is no answer yet, the [`Reply`] was dropped, the engine is closed, or the answer was taken before.
    pub fn try_take(&mut self) -> Result<(Seq, R), TryAnswerError> {
        let found = self.oneshot.look().or_else(|| self.oneshot.look_if_ended());
        let outcome = match found.ok_or(TryAnswerError::Empty)? {
            Found::Outcome(outcome) => outcome,
            Found::Mark(mark) => {
                let outcome = self.oneshot.final_outcome(&mark).ok_or(TryAnswerError::Empty)?;
                self.oneshot.take_after(outcome)
            }
        };
        Ok(self.finish(outcome)?)
    }

    /// Refuses a reply that was not sent yet. One that was sent can still be taken.
    ///
    /// So a caller that gives up loses no value: the [`Reply`] keeps it, or this `Answer` has it. Without a value, each
    /// later wait returns [`Closed`](AnswerError::Closed) at once.
    ///
    /// ```
    /// let (reply, mut answer) = mainspring::Engine::new().reply();
    /// answer.close();
    /// assert_eq!(reply.send("too late").unwrap_err().value, "too late");
    /// assert!(answer.try_take().is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn close(&self) {
        self.oneshot.close();
    }

    /// Drops the answer. `witness` is dropped, or woken, when the [`Reply`] has been sent or dropped, too.
    pub(crate) fn abandon(self, witness: Waker) {
        let oneshot = Arc::clone(&self.oneshot);
        drop(self);
        oneshot.register_asker(witness);
    }

    /// None if the time is up.
    fn wait_until(&mut self, deadline: Option<Deadline>) -> Option<Result<(Seq, R), AnswerError>> {
        // The thread replaces the registration of a task.
        self.mark_wait = None;
        self.oneshot.leave();
        let oneshot = &*self.oneshot;
        let outcome = match oneshot.look().or_else(|| self.wait_for_reply(deadline))? {
            Found::Outcome(outcome) => outcome,
            Found::Mark(mark) => {
                oneshot.take_after(oneshot.shard.wait_for_mark(&mark, Policy::ANSWER, deadline)?)
            }
        };
        Some(self.finish(outcome))
    }

    /// None if the time is up.
    fn wait_for_reply(&self, deadline: Option<Deadline>) -> Option<Found<R>> {
        let mut replied = Replied { oneshot: &self.oneshot, found: None };
        match self.oneshot.shard.wait(&mut replied, deadline) {
            Ok(()) => replied.found,
            Err(Unfinished::Poisoned) => Some(Found::Outcome(Err(AnswerError::Closed))),
            Err(Unfinished::Timeout) => None,
        }
    }

    /// A task needs no parker: the question has its waker, and stands in the list of waiters for the engine's end.
    #[inline]
    fn poll_reply(&mut self, cx: &Context<'_>) -> Poll<Found<R>> {
        let oneshot = &self.oneshot;
        let is_first = !std::mem::replace(&mut self.is_polled, true);
        let yields = is_first && oneshot.shard.is_yield_worthwhile();
        // The first poll seldom finds the reply. If it parks, it looks only once.
        if (yields || !is_first)
            && let Some(found) = oneshot.look()
        {
            return Poll::Ready(found);
        }
        if yields {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let found = oneshot.look_or_register(cx.waker().clone()).or_else(|| {
            self.oneshot.sit();
            self.oneshot.look_if_ended()
        });
        found.map_or(Poll::Pending, Poll::Ready)
    }

    /// Ends a wait with its outcome.
    #[inline]
    fn finish(&mut self, outcome: Result<(Seq, R), AnswerError>) -> Result<(Seq, R), AnswerError> {
        self.oneshot.leave();
        if self.taken.is_some() {
            return Err(AnswerError::Taken);
        }
        self.taken = outcome.as_ref().ok().map(|(seq, _)| *seq);
        outcome
    }
}

impl<R> Future for Answer<R> {
    type Output = Result<(Seq, R), AnswerError>;

    #[inline]
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let answer = self.get_mut();
        ready!(answer.budget.poll_proceed(cx));
        let outcome = match ready!(answer.poll_reply(cx)) {
            Found::Outcome(outcome) => outcome,
            Found::Mark(mark) => {
                let Self { oneshot, mark_wait, .. } = answer;
                let mark_wait = mark_wait.get_or_insert_default();
                let outcome = oneshot.shard.poll_for_mark(&mark, Policy::ANSWER, mark_wait, cx);
                oneshot.take_after(ready!(outcome))
            }
        };
        answer.budget.spend();
        Poll::Ready(answer.finish(outcome))
    }
}

impl<R> Drop for Answer<R> {
    #[inline]
    fn drop(&mut self) {
        if self.taken.is_none() {
            self.oneshot.abandon();
        }
    }
}

impl<R> fmt::Debug for Reply<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reply").field("is_closed", &self.is_closed()).finish_non_exhaustive()
    }
}

impl<R> fmt::Debug for Answer<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcome = self.taken.map(Ok).or_else(|| self.oneshot.outcome());
        f.debug_struct("Answer").field("outcome", &outcome).finish_non_exhaustive()
    }
}
