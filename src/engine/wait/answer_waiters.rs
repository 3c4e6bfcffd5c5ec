//! The tasks that wait for an answer. Only the end of the engine wakes them here.
//!
//! Each request enters a list and leaves it. While all tasks share a thread, that is the list of the clock's waiters.
//! With several threads, it would take a cache line from them that each claim reads. So answers then have several lists
//! of their own, and a thread always uses the same one.
//!
//! The first such answer allocates the lists. If the engine ends first, it leaves none, and the clock's list serves.

use std::task::Waker;

use crossbeam_utils::CachePadded;
use once_cell::race::OnceBox;

use super::seq_waiters::{SeqWaiters, WaiterId};
use crate::sync::thread_number;

/// Further threads share the lists.
const LISTS: usize = 8;

/// The waiting answers of an engine.
#[derive(Default)]
pub(crate) struct AnswerWaiters(OnceBox<Vec<CachePadded<SeqWaiters>>>);

/// An answer's place in the lists.
#[derive(Clone, Copy)]
pub(crate) struct AnswerPlace {
    /// None for the list of the clock.
    list: Option<u8>,
    id: WaiterId,
}

impl AnswerWaiters {
    /// Adds a waker. The caller checks next whether the engine has ended.
    #[inline]
    pub(crate) fn add(
        &self,
        waker: Waker,
        has_many_threads: bool,
        of_clock: &SeqWaiters,
    ) -> AnswerPlace {
        let list = has_many_threads.then(|| (thread_number() % LISTS) as u8);
        AnswerPlace { list, id: self.list(list).unwrap_or(of_clock).add_waker_for_close(waker) }
    }

    /// Removes a waker, if it is still there.
    #[inline]
    pub(crate) fn remove(&self, AnswerPlace { list, id }: AnswerPlace, of_clock: &SeqWaiters) {
        self.list(list).unwrap_or(of_clock).remove(id);
    }

    /// Wakes all answers, since the engine has ended. The caller also wakes the clock's waiters.
    pub(crate) fn wake_all(&self) {
        self.0.get_or_init(Box::default).iter().for_each(|list| list.wake(u64::MAX));
    }

    #[inline]
    fn list(&self, index: Option<u8>) -> Option<&SeqWaiters> {
        let index = usize::from(index?);
        let new = || Box::new(std::iter::repeat_with(Default::default).take(LISTS).collect());
        self.0.get_or_init(new).get(index).map(|list| &**list)
    }
}
