//! `Reply` and `Answer`: the two ends of a question. The `Reply` travels in the request, the `Answer` waits.
//!
//! ```text
//!   Reply ──value──▶ OneShot ◀──takes it── Answer      OPEN ──send──▶ ANSWERED ──value taken──▶ FINISHED
//!     │                 │                    ▲           │                                        ▲
//!     └──its mark──▶ gets a number ──────────┘           ├──reply dropped──▶ UNANSWERED           │
//!                                                        └──answer dropped────────────────────────┘
//! ```
//!
//! **With a number.** `Reply::send` stores the value. Then it submits the mark, which nearly always gets its number at
//! once. So the number is higher than that of all events that the replying thread knew of, and lower than that of
//! everything that it sends afterwards. A thread that reads this number from the clock finds the answer in place. The
//! `Answer` checks the mark alone, and the value once the mark is resolved.
//!
//! **Without a number.** A mark never gets a number if the reply was dropped, or if the engine was closed before. A
//! dropped reply resolves its mark itself, which was never submitted. [`OneShotState`] tells the two cases apart.
//!
//! **Waiting.** The `Answer` registers at the mark ([`mark`](crate::engine::shared) has the argument) and for the end
//! of the engine. It needs the second, since nothing resolves a mark that was not submitted when the engine ends.
//!
//! **The lock** is held for a few instructions, at most two threads contend for it, and no user code runs under it. The
//! dispatcher knows the mark, never the value: the two ends drop the value.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::{fmt, mem};

use super::ticket::Ticket;
use crate::engine::clock::{Seq, Withdrawal};
use crate::engine::driver::{MarkWait, Shared, TaskWait, WaitFor, WaitStep};
use crate::engine::error::{AnswerError, AnswerTimeoutError, SendError, TryAnswerError, WaitError};
use crate::engine::shared::{Mark, MarkKind};
use crate::engine::wait::{Deadline, Parker, ThreadBudget};
use crate::sync::{Arc, Mutex};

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
#[must_use = "dropping a reply tells the `Answer` that there is none"]
pub struct Reply<R> {
    oneshot: Arc<OneShot<R>>,
    /// Whether `send` or `submit` was called.
    sent: bool,
    /// The wait of [`closed`](Self::closed).
    task_wait: TaskWait,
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
/// use mainspring::AnswerError;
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
/// [`Progress`](crate::Receiver::progress) of the replying receiver, it waits until the requests are handled.
///
/// # Cancel safety
///
/// A wait on `&mut answer` can be cancelled and begun again, and loses nothing. A cancelled wait on `answer` itself
/// drops the `Answer`.
#[must_use = "dropping an answer tells the `Reply` that nothing waits for it"]
pub struct Answer<R> {
    oneshot: Arc<OneShot<R>>,
    mark_wait: Option<MarkWait>,
    budget: ThreadBudget,
    /// Whether the value was taken.
    taken: bool,
}

/// What both ends share.
struct OneShot<R> {
    shared: Arc<Shared>,
    mark: Arc<Mark>,
    state: Mutex<OneShotState<R>>,
    /// Where a task waits for the end of the answer. Made when a task does.
    end_parker: OnceLock<Arc<Parker>>,
}

enum OneShotState<R> {
    /// Both ends live, and there is no value yet.
    Open,
    /// The value is in place. Its mark is about to be submitted, or was.
    Answered(R),
    /// The reply was dropped.
    Unanswered,
    /// The value was taken or went back to the sender, or the answer was dropped.
    Finished,
}

impl<R> Reply<R> {
    pub(crate) fn pair(shared: &Arc<Shared>) -> (Self, Answer<R>) {
        let mark = Mark::new(None, MarkKind::Plain);
        let state = Mutex::new(OneShotState::Open);
        let (shared, end_parker) = (shared.clone(), OnceLock::new());
        let oneshot = Arc::new(OneShot { shared, mark, state, end_parker });
        (
            Self { oneshot: oneshot.clone(), sent: false, task_wait: TaskWait::default() },
            Answer { oneshot, mark_wait: None, budget: ThreadBudget::default(), taken: false },
        )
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
    /// If the [`Answer`] was dropped, or the engine is closed. The error returns the value.
    ///
    /// The engine can also be closed after this call, before the answer has its number. Then the [`Answer`] returns an
    /// error, and the value is dropped with it.
    pub fn send(mut self, value: R) -> Result<(), SendError<R>> {
        self.answer(value)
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
    /// If the [`Answer`] was dropped, or the engine is closed. The error returns the value.
    ///
    /// The engine can also be closed after this call, before the answer has its number. Then the ticket and the
    /// [`Answer`] return an error, and the value is dropped with the `Answer`.
    pub fn submit(mut self, value: R) -> Result<Ticket, SendError<R>> {
        self.answer(value)?;
        Ok(Ticket::new(self.oneshot.shared.clone(), self.oneshot.mark.clone()))
    }

    /// Returns whether `send` would fail: the [`Answer`] was dropped, or the engine is closed. True is final.
    pub fn is_closed(&self) -> bool {
        self.oneshot.shared.is_poisoned() || self.oneshot.has_no_answer()
    }

    /// Waits as a task until nothing waits for the answer any more: the [`Answer`] was dropped, or the engine is
    /// closed.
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
        poll_fn(move |cx| {
            if self.is_closed() {
                return Poll::Ready(());
            }
            let Self { oneshot, task_wait, .. } = self;
            let parker = oneshot.end_parker.get_or_init(Arc::default);
            let check = |step| (step == WaitStep::Check && oneshot.has_no_answer()).then_some(());
            // Fails if the engine is closed.
            oneshot.shared.poll(task_wait, parker, cx, WaitFor::Answer, check).map(drop)
        })
    }

    fn answer(&mut self, value: R) -> Result<(), SendError<R>> {
        self.sent = true;
        let OneShot { shared, mark, .. } = &*self.oneshot;
        if shared.is_poisoned() {
            // The end of the engine wakes the `Answer`.
            return Err(SendError::closed(value));
        }
        self.oneshot.put(value).map_err(SendError::closed)?;
        shared.submit_mark(mark);
        // If the `Answer` was dropped meanwhile, the value is gone: it was sent, and not read.
        match self.oneshot.has_no_seq().then(|| self.oneshot.take_value()).flatten() {
            Some(value) => Err(SendError::closed(value)),
            None => Ok(()),
        }
    }
}

impl<R> Drop for Reply<R> {
    fn drop(&mut self) {
        if !self.sent && self.oneshot.set_unanswered() {
            self.oneshot.mark.withdraw(Withdrawal::Refused);
            self.oneshot.mark.wake();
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
        let outcome = self.wait_until(None).unwrap_or(Err(WaitError));
        self.take(outcome)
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
            Some(outcome) => Ok(self.take(outcome)?),
            None => Err(AnswerTimeoutError::Timeout),
        }
    }

    /// Takes the answer if it is there. Runs no pass.
    ///
    /// # Errors
    ///
    /// If there is no answer yet, the [`Reply`] was dropped, the engine is closed, or the answer was taken before.
    pub fn try_take(&mut self) -> Result<(Seq, R), TryAnswerError> {
        let oneshot = &*self.oneshot;
        // The end of the engine is read before the last look at the mark, so that no number is missed.
        let ended =
            || oneshot.shared.is_poisoned().then(|| oneshot.outcome().unwrap_or(Err(WaitError)));
        match oneshot.outcome().or_else(ended) {
            Some(outcome) => Ok(self.take(outcome)?),
            None => Err(TryAnswerError::Empty),
        }
    }

    /// Turns the outcome of the mark, or the end of the engine, into the answer.
    fn take(&mut self, outcome: Result<Seq, WaitError>) -> Result<(Seq, R), AnswerError> {
        if self.taken {
            return Err(AnswerError::Taken);
        }
        let taken = self.oneshot.take(outcome);
        self.taken = taken.is_ok();
        taken
    }

    fn wait_until(&self, deadline: Option<Deadline>) -> Option<Result<Seq, WaitError>> {
        let OneShot { shared, mark, .. } = &*self.oneshot;
        shared.wait_for_mark(mark, WaitFor::Answer, deadline)
    }
}

impl<R> Future for Answer<R> {
    type Output = Result<(Seq, R), AnswerError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let answer = self.get_mut();
        let OneShot { shared, mark, .. } = &*answer.oneshot;
        let outcome = shared.poll_for_mark(mark, WaitFor::Answer, &mut answer.mark_wait, cx);
        let outcome = ready!(answer.budget.confirm(outcome, cx));
        Poll::Ready(answer.take(outcome))
    }
}

impl<R> Drop for Answer<R> {
    fn drop(&mut self) {
        if self.taken {
            return;
        }
        let state = mem::replace(&mut *self.oneshot.state.lock(), OneShotState::Finished);
        // No barrier: the waiter registers before it takes the lock. So it sees the new state, or is seen here.
        if let Some(parker) = self.oneshot.end_parker.get()
            && parker.has_waiter()
        {
            parker.wake();
        }
        // The value, if any, is dropped after the lock is released.
        drop(state);
    }
}

impl<R> OneShot<R> {
    fn outcome(&self) -> Option<Result<Seq, WaitError>> {
        self.mark.outcome(self.shared.clock())
    }

    /// Stores the value, or returns it if the answer was dropped.
    fn put(&self, value: R) -> Result<(), R> {
        let mut state = self.state.lock();
        if let OneShotState::Finished = *state {
            return Err(value);
        }
        *state = OneShotState::Answered(value);
        Ok(())
    }

    /// Whether the [`Answer`] was dropped, before a value was sent.
    fn has_no_answer(&self) -> bool {
        matches!(*self.state.lock(), OneShotState::Finished)
    }

    /// Whether the engine ended before the mark had its number.
    fn has_no_seq(&self) -> bool {
        match self.outcome() {
            Some(outcome) => outcome.is_err(),
            // Once more: the mark may have got its number just before the end.
            None => self.shared.is_poisoned() && !matches!(self.outcome(), Some(Ok(_))),
        }
    }

    /// Takes the value, if there is one.
    fn take_value(&self) -> Option<R> {
        match mem::replace(&mut *self.state.lock(), OneShotState::Finished) {
            OneShotState::Answered(value) => Some(value),
            _ => None,
        }
    }

    /// Notes that the reply was dropped. True if that ends the question.
    fn set_unanswered(&self) -> bool {
        let mut state = self.state.lock();
        let is_open = matches!(*state, OneShotState::Open);
        if is_open {
            *state = OneShotState::Unanswered;
        }
        is_open
    }

    /// Takes the value of a mark that has its number; otherwise tells why there is none.
    fn take(&self, outcome: Result<Seq, WaitError>) -> Result<(Seq, R), AnswerError> {
        match outcome {
            Ok(seq) => self.take_value().map(|value| (seq, value)).ok_or(AnswerError::Taken),
            // A value stays in place: the `Reply` that is sending it takes it back.
            Err(WaitError) => match *self.state.lock() {
                OneShotState::Unanswered => Err(AnswerError::Dropped),
                _ => Err(AnswerError::Closed),
            },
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
        f.debug_struct("Answer").field("outcome", &self.oneshot.outcome()).finish_non_exhaustive()
    }
}
