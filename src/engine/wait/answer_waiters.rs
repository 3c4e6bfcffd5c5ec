//! The tasks that wait for an answer. Only the end of the engine wakes them here.
//!
//! Each request enters a list and leaves it. In the list of the clock's waiters, that would take a cache line which
//! each claim reads. So answers have several lists of their own, and a thread always uses the same one.
//!
//! The first answer that waits allocates the lists. If the engine ends first, it leaves none, and answers use the
//! clock's list. So do those of a model, since loom does not see the allocation.

use std::task::Waker;

use crossbeam_utils::CachePadded;
use once_cell::race::OnceBox;

use super::seq_waiters::{SeqWaiters, WaiterId};
use crate::sync::{ANSWER_LISTS, thread_number};

/// The waiting answers of an engine.
#[derive(Default)]
pub(crate) struct AnswerWaiters(OnceBox<Vec<CachePadded<SeqWaiters>>>);

/// An answer's place in the lists.
#[derive(Clone, Copy)]
pub(crate) struct AnswerPlace {
    list: u8,
    id: WaiterId,
}

impl AnswerWaiters {
    /// Adds a waker. The caller checks next whether the engine has ended.
    #[inline]
    pub(crate) fn add(&self, waker: Waker, of_clock: &SeqWaiters) -> AnswerPlace {
        let list = thread_number().checked_rem(ANSWER_LISTS).unwrap_or(0) as u8;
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
    fn list(&self, index: u8) -> Option<&SeqWaiters> {
        let new =
            || Box::new(std::iter::repeat_with(Default::default).take(ANSWER_LISTS).collect());
        self.0.get_or_init(new).get(usize::from(index)).map(|list| &**list)
    }
}
