//! What the two ends of a question share: one allocation, with the value, its number and the wakers.
//!
//! ```text
//!            ┌─ send ──▶ NUMBERED ─┐
//!   OPEN ────┼─ send ──▶ MARKED ───┴─ value taken ──▶ FINISHED
//!            ├─ reply dropped ──▶ UNANSWERED             ▲
//!            └─ answer dropped or closed ────────────────┘
//! ```
//!
//! **Numbered.** The replying thread claims the number and stores the value under one lock. So the number is higher
//! than that of all events that the thread knew of, and lower than that of everything that it sends afterwards. A
//! thread that reads this number from the clock finds the answer in place.
//!
//! **Marked.** If a pass has to assign the number, or the caller wants a ticket, the value waits beside a
//! [mark](Mark). The `Answer` takes it when the mark has its number.
//!
//! **The lock** is held for a few instructions, and no user code runs under it. It takes one locked instruction, in
//! which an end both looks and leaves its waker, or both changes the state and takes the other end's waker. Besides the
//! two ends, only the end of the engine takes it. The dispatcher never knows the value: the two ends drop it.

use std::mem;
use std::task::Waker;

use crate::engine::board::{ANSWER_WAITER, Mark, MarkKind};
use crate::engine::clock::Seq;
use crate::engine::driver::{Condition, Policy, Shard};
use crate::engine::error::{AnswerError, WaitError};
use crate::engine::wait::{AnswerWaiters, Parker, Question};
use crate::sync::{Arc, SpinGuard, SpinLock, wake_task};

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
    pub(super) fn put_numbered(&self, value: R) -> Result<(), R> {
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
    pub(super) fn put_marked(&self, value: R) -> Result<Arc<Mark>, R> {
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
    pub(super) fn put_nothing(&self) {
        let mut inner = self.inner.lock();
        let State::Open = inner.state else { return };
        inner.state = State::Unanswered;
        unlock_and_wake_asker(inner);
    }

    /// Whether the answer was dropped, before a value was sent.
    pub(super) fn has_no_answer(&self) -> bool {
        matches!(self.inner.lock().state, State::Finished)
    }

    /// Has the end of the answer wake this waker. A last check has to follow.
    fn register_replier(&self, waker: Waker) {
        let previous = self.inner.lock().replier.replace(waker);
        drop(previous);
    }

    // ── the answer's side ──────────────────────────────────────────────────────────────────────────────────

    /// Has the reply wake this waker. A last look has to follow.
    pub(super) fn register_asker(&self, waker: Waker) {
        let previous = self.inner.lock().asker.replace(waker);
        drop(previous);
    }

    /// [Looks](Self::look), and has the reply wake this waker if the question is open.
    #[inline]
    pub(super) fn look_or_register(&self, waker: Waker) -> Option<Found<R>> {
        let mut inner = self.inner.lock();
        let found = inner.state.look();
        let _unused = if found.is_none() { inner.asker.replace(waker) } else { Some(waker) };
        drop(inner);
        found
    }

    /// Looks for the reply, and takes a value that has its number. None if the question is open.
    #[inline]
    pub(super) fn look(&self) -> Option<Found<R>> {
        self.inner.lock().state.look()
    }

    /// The last look, if the engine has ended: no number is claimed after that.
    #[inline]
    pub(super) fn look_if_ended(&self) -> Option<Found<R>> {
        let closed = || Found::Outcome(Err(AnswerError::Closed));
        self.shard.is_poisoned().then(|| {
            drop(self.take_asker());
            self.look().unwrap_or_else(closed)
        })
    }

    /// The outcome of the mark, or an error if the engine has ended without one.
    pub(super) fn final_outcome(&self, mark: &Mark) -> Option<Result<Seq, WaitError>> {
        let outcome = || mark.outcome(self.shard.clock());
        // Once more: the mark may have got its number just before the end.
        outcome().or_else(|| self.shard.is_poisoned().then(|| outcome().unwrap_or(Err(WaitError))))
    }

    /// Takes the value of a mark that has its number. Without a number, the value stays for the `Reply` to take back.
    pub(super) fn take_after(&self, mark: Result<Seq, WaitError>) -> Result<(Seq, R), AnswerError> {
        mark.ok().and_then(|seq| Some((seq, self.take_marked()?))).ok_or(AnswerError::Closed)
    }

    fn take_marked(&self) -> Option<R> {
        match mem::replace(&mut self.inner.lock().state, State::Finished) {
            State::Marked(_, value) => Some(value),
            _ => None,
        }
    }

    /// Refuses a value that was not sent yet. A task that has polled the answer polls again.
    pub(super) fn close(&self) {
        let mut inner = self.inner.lock();
        let State::Open = inner.state else { return };
        inner.state = State::Finished;
        let replier = inner.replier.take();
        unlock_and_wake_asker(inner);
        replier.into_iter().for_each(wake_task);
    }

    /// Notes that the answer was dropped, and drops a value that was not taken.
    pub(super) fn abandon(&self) {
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
    pub(super) oneshot: &'a OneShot<R>,
    pub(super) found: Option<Found<R>>,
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
