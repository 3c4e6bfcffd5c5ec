//! `Copies`: a clone of each message that is not acknowledged, for its report. The bytes do not always decode.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};

pub(super) struct Copies<T> {
    /// `None` stands for a message without a copy.
    queue: VecDeque<Option<T>>,
    /// So many at the front are acknowledged. Each new copy drops one of them, and the allocator reuses its memory at
    /// once. Thousands of drops in a row would overflow the allocator's cache.
    spent: usize,
}

impl<T: Clone> Copies<T> {
    pub(super) fn new() -> Self {
        Self { queue: VecDeque::new(), spent: 0 }
    }

    /// Returns how many are not acknowledged.
    pub(super) fn len(&self) -> usize {
        self.queue.len() - self.spent
    }

    /// Adds a copy. A message whose `clone` panics has none.
    #[inline]
    pub(super) fn push(&mut self, message: &T) {
        self.drop_one_spent();
        let keep = AssertUnwindSafe(|| self.queue.push_back(Some(message.clone())));
        if catch_unwind(keep).is_err() {
            self.queue.push_back(None);
        }
    }

    pub(super) fn push_none(&mut self) {
        self.drop_one_spent();
        self.queue.push_back(None);
    }

    #[inline]
    fn drop_one_spent(&mut self) {
        if self.spent > 0 {
            self.spent -= 1;
            self.queue.pop_front();
        }
    }

    /// So many more messages are acknowledged.
    pub(super) fn acknowledge(&mut self, messages: usize) {
        self.spent += messages.min(self.len());
        // An idle link keeps nothing.
        if self.len() == 0 {
            self.queue.clear();
            self.spent = 0;
        }
    }

    /// Takes a copy. The index 0 is that of the first message that is not acknowledged.
    pub(super) fn take(&mut self, index: usize) -> Option<T> {
        self.queue.get_mut(self.spent + index)?.take()
    }
}

#[cfg(test)]
mod tests {
    use super::Copies;

    #[test]
    fn skipped_messages_do_not_grow_the_queue_of_a_busy_link() {
        let mut copies = Copies::new();
        copies.push(&0);
        for number in 1..100 {
            copies.push_none();
            copies.push(&number);
            copies.acknowledge(2);
            assert!(copies.queue.len() <= 3, "{} entries", copies.queue.len());
            assert_eq!(copies.take(0), Some(number));
        }
    }
}
