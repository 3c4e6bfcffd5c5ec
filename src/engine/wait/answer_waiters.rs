//! The tasks that wait for an answer. Only the end of the engine wakes them here.
//!
//! A waiting answer has a *seat* in a list, with the address of its question. The seat counts no reference, so to take
//! it is one locked instruction, and so is leaving it. A thread always takes seats in the same list, which keeps that
//! list in its cache.

use std::ops::Deref;
use std::ptr;
use std::task::Waker;

use slab::Slab;

use crate::sync::{
    ANSWER_LISTS, Arc, LineAligned, SpinLock, shrink_table, thread_number, wake_task,
};

/// The waiting answers of an engine.
pub(crate) struct AnswerWaiters([LineAligned<SpinLock<Slab<Seat>>>; ANSWER_LISTS]);

/// What the two ends of a question share.
pub(crate) trait Question {
    /// Returns the waiters of its engine: always the same.
    fn waiters(&self) -> &AnswerWaiters;

    /// Takes the waker of the task that waits. Any thread may call this. Runs no user code.
    fn take_asker(&self) -> Option<Waker>;
}

struct Seat {
    question: *const (),
    /// [`take_asker`] for the type of the question.
    ///
    /// # Safety
    ///
    /// It takes only `question`, while that lives.
    take_asker: unsafe fn(*const ()) -> Option<Waker>,
}

// SAFETY: a seat only serves to call `Question::take_asker`, which any thread may do.
unsafe impl Send for Seat {}

/// The asking end of a question. It keeps the question alive for as long as that has a seat.
pub(crate) struct Asker<Q: Question> {
    question: Arc<Q>,
    /// The list, and the key in it.
    seat: Option<(usize, usize)>,
}

impl Default for AnswerWaiters {
    fn default() -> Self {
        Self(std::array::from_fn(|_| LineAligned(SpinLock::new(Slab::new()))))
    }
}

impl AnswerWaiters {
    /// Wakes all answers, since the engine has ended. An answer that takes its seat later sees the end, by the lock.
    pub(crate) fn wake_all(&self) {
        for list in &self.0 {
            // SAFETY: an asker leaves its seat before it drops its question, and needs the list's lock for that.
            let take = |(_, seat): (_, &Seat)| unsafe { (seat.take_asker)(seat.question) };
            let wakers: Vec<_> = list.lock().iter().filter_map(take).collect();
            wakers.into_iter().for_each(wake_task);
        }
    }
}

/// # Safety
///
/// `question` is the address of a `Q` that lives.
unsafe fn take_asker<Q: Question>(question: *const ()) -> Option<Waker> {
    // SAFETY: the caller says so.
    unsafe { &*question.cast::<Q>() }.take_asker()
}

impl<Q: Question> Asker<Q> {
    #[inline]
    pub(crate) fn new(question: Arc<Q>) -> Self {
        Self { question, seat: None }
    }

    /// Takes a seat, unless it has one. The caller checks next whether the engine has ended.
    #[inline]
    pub(crate) fn sit(&mut self) {
        if self.seat.is_none() {
            let question = ptr::from_ref::<Q>(&self.question).cast();
            let list = thread_number() % ANSWER_LISTS;
            let seat = Seat { question, take_asker: take_asker::<Q> };
            let key = self.question.waiters().0[list].lock().insert(seat);
            self.seat = Some((list, key));
        }
    }

    /// Leaves its seat, if it has one.
    #[inline]
    pub(crate) fn leave(&mut self) {
        if let Some((list, key)) = self.seat.take() {
            let mut seats = self.question.waiters().0[list].lock();
            seats.remove(key);
            shrink_table(&mut seats);
        }
    }
}

impl<Q: Question> Deref for Asker<Q> {
    type Target = Arc<Q>;

    #[inline]
    fn deref(&self) -> &Arc<Q> {
        &self.question
    }
}

impl<Q: Question> Drop for Asker<Q> {
    #[inline]
    fn drop(&mut self) {
        self.leave();
    }
}
