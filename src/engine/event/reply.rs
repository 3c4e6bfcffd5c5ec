//! `Reply` and `Answer`: the two ends of a question. The `Reply` travels in the request, the `Answer` waits.
//!
//! [`OneShot`] has what the two share, and tells how an answer gets its number. An `Answer` that waits leaves its waker
//! there. It also registers for the end of the engine, since nothing else ends a question that stays open.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;
use std::{fmt, mem};

use super::marker::Ticket;
use crate::engine::board::{ANSWER_WAITER, Mark, MarkKind};
use crate::engine::clock::Seq;
use crate::engine::driver::{Condition, Policy, Shard, TaskWait, Unfinished};
use crate::engine::error::{AnswerError, AnswerTimeoutError, SendError, TryAnswerError, WaitError};
use crate::engine::wait::{AnswerWaiters, Asker, Deadline, Parker, Question};
use crate::sync::{Arc, SpinGuard, SpinLock, ThreadBudget, wake_task};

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
#[must_use = "dropping a reply notifies the `Answer` that there is none"]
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
/// A wait on `&mut answer` can be cancelled and started again, and loses nothing. A cancelled wait on `answer` itself
/// drops the `Answer`.
#[must_use = "dropping an answer notifies the `Reply` that nothing waits for it"]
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
        let is_first = !mem::replace(&mut self.is_polled, true);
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

// ---------------------------------------------------------------------------------------------------------------------
// What the two ends of a question share: one allocation, with the value, its number and the wakers.
//
// ```text
//            ┌─ send ──▶ NUMBERED ─┐
//   OPEN ────┼─ send ──▶ MARKED ───┴─ value taken ──▶ FINISHED
//            ├─ reply dropped ──▶ UNANSWERED             ▲
//            └─ answer dropped or closed ────────────────┘
// ```
//
// **Numbered.** The replying thread claims the number and stores the value under one lock. So the number is higher
// than that of all events that the thread knew of, and lower than that of everything that it sends afterwards. A
// thread that reads this number from the clock finds the answer in place.
//
// **Marked.** If a pass has to assign the number, or the caller wants a ticket, the value waits beside a
// mark. The `Answer` takes it when the mark has its number.
//
// **The lock** is held for a few instructions, and no user code runs under it. It takes one locked instruction, in
// which an end both looks and leaves its waker, or both changes the state and takes the other end's waker. Besides the
// two ends, only the end of the engine takes it. The dispatcher never knows the value: the two ends drop it.

/// The cell through which a `Reply` passes one value to its `Answer`.
pub(super) struct OneShot<R> {
    pub(super) shard: Arc<Shard>,
    inner: SpinLock<Inner<R>>,
}

struct Inner<R> {
    state: State<R>,
    /// The waker of the `Answer`, which waits for the reply.
    asker: Option<Waker>,
    /// The waker of the `Reply`, which waits for the end of the `Answer`.
    replier: Option<Waker>,
}

enum State<R> {
    /// Both ends live, and there is no value yet.
    Open,
    Numbered(Seq, R),
    /// The mark is about to be submitted, or was.
    Marked(Arc<Mark>, R),
    /// The reply was dropped.
    Unanswered,
    /// The value was taken or went back to the sender, or the answer was dropped or closed.
    Finished,
}

/// What has become of the reply.
pub(super) enum Found<R> {
    Outcome(Result<(Seq, R), AnswerError>),
    /// The value waits for the number of this mark.
    Mark(Arc<Mark>),
}

impl<R> OneShot<R> {
    #[inline]
    pub(super) fn new(shard: Arc<Shard>) -> Arc<Self> {
        let inner = SpinLock::new(Inner { state: State::Open, asker: None, replier: None });
        Arc::new(Self { shard, inner })
    }

    // ── the reply's side ───────────────────────────────────────────────────────────────────────────────────

    /// Stores the value with the next number. Returns it if the answer was dropped, or the number needs a mark.
    #[inline]
    fn put_numbered(&self, value: R) -> Result<(), R> {
        let mut inner = self.inner.lock();
        let State::Open = inner.state else { return Err(value) };
        let (Some(seq), deferred) = self.shard.try_claim_one() else { return Err(value) };
        inner.state = State::Numbered(seq, value);
        unlock_and_wake_asker(inner);
        self.shard.run_deferred(deferred);
        Ok(())
    }

    /// Stores the value, and submits a mark for it. Returns the value if the answer was dropped, or the engine is
    /// closed.
    #[cold]
    fn put_marked(&self, value: R) -> Result<Arc<Mark>, R> {
        if self.shard.is_poisoned() {
            // The end of the engine wakes the `Answer`.
            return Err(value);
        }
        let mark = Mark::new(None, MarkKind::Plain);
        let mut inner = self.inner.lock();
        let State::Open = inner.state else { return Err(value) };
        inner.state = State::Marked(mark.clone(), value);
        // Under the lock: an `Answer` that finds the mark registers there itself.
        if let Some(asker) = inner.asker.take() {
            mark.register_waiter(ANSWER_WAITER, &Parker::holding(asker));
        }
        drop(inner);
        self.shard.submit_mark(&mark);
        // If the `Answer` was dropped meanwhile, the value is gone: it was sent, and not read.
        let is_refused = matches!(self.final_outcome(&mark), Some(Err(WaitError)));
        is_refused.then(|| self.take_marked()).flatten().map_or(Ok(mark), Err)
    }

    /// Notes that the reply was dropped without an answer.
    fn put_nothing(&self) {
        let mut inner = self.inner.lock();
        let State::Open = inner.state else { return };
        inner.state = State::Unanswered;
        unlock_and_wake_asker(inner);
    }

    /// Whether the answer was dropped, before a value was sent.
    fn has_no_answer(&self) -> bool {
        matches!(self.inner.lock().state, State::Finished)
    }

    /// Has the end of the answer wake this waker. A last check has to follow.
    fn register_replier(&self, waker: Waker) {
        let previous = self.inner.lock().replier.replace(waker);
        drop(previous);
    }

    // ── the answer's side ──────────────────────────────────────────────────────────────────────────────────

    /// Has the reply wake this waker. A last look has to follow.
    fn register_asker(&self, waker: Waker) {
        let previous = self.inner.lock().asker.replace(waker);
        drop(previous);
    }

    /// [Looks](Self::look), and has the reply wake this waker if the question is open.
    #[inline]
    fn look_or_register(&self, waker: Waker) -> Option<Found<R>> {
        let mut inner = self.inner.lock();
        let found = inner.state.look();
        let _unused = if found.is_none() { inner.asker.replace(waker) } else { Some(waker) };
        drop(inner);
        found
    }

    /// Looks for the reply, and takes a value that has its number. None if the question is open.
    #[inline]
    fn look(&self) -> Option<Found<R>> {
        self.inner.lock().state.look()
    }

    /// The last look, if the engine has ended: no number is claimed after that.
    #[inline]
    fn look_if_ended(&self) -> Option<Found<R>> {
        let closed = || Found::Outcome(Err(AnswerError::Closed));
        self.shard.is_poisoned().then(|| {
            drop(self.take_asker());
            self.look().unwrap_or_else(closed)
        })
    }

    /// The outcome of the mark, or an error if the engine has ended without one.
    fn final_outcome(&self, mark: &Mark) -> Option<Result<Seq, WaitError>> {
        let outcome = || mark.outcome(self.shard.clock());
        // Once more: the mark may have got its number just before the end.
        outcome().or_else(|| self.shard.is_poisoned().then(|| outcome().unwrap_or(Err(WaitError))))
    }

    /// Takes the value of a mark that has its number. Without a number, the value stays for the `Reply` to take back.
    fn take_after(&self, mark: Result<Seq, WaitError>) -> Result<(Seq, R), AnswerError> {
        mark.ok().and_then(|seq| Some((seq, self.take_marked()?))).ok_or(AnswerError::Closed)
    }

    fn take_marked(&self) -> Option<R> {
        match mem::replace(&mut self.inner.lock().state, State::Finished) {
            State::Marked(_, value) => Some(value),
            _ => None,
        }
    }

    /// Refuses a value that was not sent yet. A task that has polled the answer polls again.
    fn close(&self) {
        let mut inner = self.inner.lock();
        let State::Open = inner.state else { return };
        inner.state = State::Finished;
        let replier = inner.replier.take();
        unlock_and_wake_asker(inner);
        replier.into_iter().for_each(wake_task);
    }

    /// Notes that the answer was dropped, and drops a value that was not taken.
    fn abandon(&self) {
        let finished = Inner { state: State::Finished, asker: None, replier: None };
        let Inner { state, asker, replier } = mem::replace(&mut *self.inner.lock(), finished);
        replier.into_iter().for_each(wake_task);
        if let State::Marked(mark, _) = &state {
            mark.unregister_waiter(ANSWER_WAITER);
        }
        // Their destructors are user code, so they run after the lock is released.
        drop((asker, state));
    }

    /// The number of a value that was not taken, or an error if there will be none. For `Debug`.
    pub(super) fn outcome(&self) -> Option<Result<Seq, WaitError>> {
        match &self.inner.lock().state {
            State::Open => None,
            State::Numbered(seq, _) => Some(Ok(*seq)),
            State::Marked(mark, _) => mark.outcome(self.shard.clock()),
            State::Unanswered | State::Finished => Some(Err(WaitError)),
        }
    }
}

impl<R> State<R> {
    #[inline]
    fn look(&mut self) -> Option<Found<R>> {
        Some(match self {
            Self::Open => return None,
            Self::Marked(mark, _) => Found::Mark(mark.clone()),
            Self::Unanswered => Found::Outcome(Err(AnswerError::Dropped)),
            _ => match mem::replace(self, Self::Finished) {
                Self::Numbered(seq, value) => Found::Outcome(Ok((seq, value))),
                _ => Found::Outcome(Err(AnswerError::Closed)),
            },
        })
    }
}

#[inline]
fn unlock_and_wake_asker<R>(mut inner: SpinGuard<'_, Inner<R>>) {
    let asker = inner.asker.take();
    drop(inner);
    asker.into_iter().for_each(wake_task);
}

/// The `Reply` was sent or dropped. It publishes that under the lock, and wakes the asker.
pub(super) struct Replied<'a, R> {
    oneshot: &'a OneShot<R>,
    found: Option<Found<R>>,
}

impl<R> Condition for Replied<'_, R> {
    fn policy(&self) -> Policy {
        Policy::ANSWER
    }

    fn look(&mut self) -> bool {
        self.found = self.oneshot.look();
        self.found.is_some()
    }

    fn announce(&mut self, parker: &Arc<Parker>) -> bool {
        self.oneshot.register_asker(parker.waker());
        false
    }
}

/// The `Answer` was dropped. It publishes that under the lock, and wakes the replier.
pub(super) struct Abandoned<'a, R>(pub(super) &'a OneShot<R>);

impl<R> Condition for Abandoned<'_, R> {
    fn policy(&self) -> Policy {
        Policy::ANSWER
    }

    fn look(&mut self) -> bool {
        self.0.has_no_answer()
    }

    fn announce(&mut self, parker: &Arc<Parker>) -> bool {
        self.0.register_replier(parker.waker());
        false
    }
}

impl<R> Question for OneShot<R> {
    #[inline]
    fn waiters(&self) -> &AnswerWaiters {
        &self.shard.global.answer_waiters
    }

    fn take_asker(&self) -> Option<Waker> {
        self.inner.lock().asker.take()
    }
}
