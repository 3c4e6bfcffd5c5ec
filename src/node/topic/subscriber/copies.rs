//! `Copies`: a clone of each message that is not acknowledged, for its report. The bytes do not always decode.
//!
//! The clones lie in blocks. An acknowledged block is filled again with its old clones still in it: each new clone
//! drops one of them, and the allocator reuses that memory at once. Thousands of drops in a row would overflow the
//! allocator's cache.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The size of a block, unless one message is larger.
const BLOCK_BYTES: usize = 16 << 10;

/// `None` stands for a message without a copy.
type Block<T> = Vec<Option<T>>;

pub(super) struct Copies<T> {
    /// The blocks before `last`, the oldest first.
    full: VecDeque<Block<T>>,
    /// The block that is being filled. It is empty on an idle link, and then grows to the size of the others.
    last: Block<T>,
    filled: usize,
    /// So many places of the oldest block are acknowledged.
    spent: usize,
    /// The acknowledged blocks. The newest is used first: it may still be in the processor's cache.
    spare: Vec<Block<T>>,
}

impl<T: Clone> Copies<T> {
    const BLOCK_LEN: usize = BLOCK_BYTES.div_ceil(size_of::<Option<T>>() + 1);

    pub(super) fn new() -> Self {
        Self {
            full: VecDeque::new(),
            last: Block::default(),
            filled: 0,
            spent: 0,
            spare: Vec::new(),
        }
    }

    /// Returns how many are not acknowledged.
    pub(super) fn len(&self) -> usize {
        self.full.len() * Self::BLOCK_LEN + self.filled - self.spent
    }

    /// Adds a copy. A message whose `clone` panics has none.
    #[inline]
    pub(super) fn push(&mut self, message: &T) {
        let place = self.push_none();
        catch_unwind(AssertUnwindSafe(|| *place = Some(message.clone()))).ok();
    }

    /// Adds a message without a copy. Returns its place.
    #[inline]
    pub(super) fn push_none(&mut self) -> &mut Option<T> {
        if self.filled == self.last.len() {
            self.grow();
        }
        let place = &mut self.last[self.filled];
        self.filled += 1;
        *place = None;
        place
    }

    #[cold]
    fn grow(&mut self) {
        let len = (8 * self.filled).clamp(1, Self::BLOCK_LEN);
        if self.filled == Self::BLOCK_LEN {
            let next = self.spare.pop().unwrap_or_default();
            self.full.push_back(std::mem::replace(&mut self.last, next));
            self.filled = 0;
        }
        self.last.reserve_exact(len - self.last.len());
        self.last.resize_with(len, || None);
    }

    /// So many more messages are acknowledged.
    pub(super) fn acknowledge(&mut self, messages: usize) {
        if messages >= self.len() {
            // An idle link keeps nothing.
            *self = Self::new();
            return;
        }
        self.spent += messages;
        self.spare.extend(self.full.drain(..self.spent / Self::BLOCK_LEN));
        self.spent %= Self::BLOCK_LEN;
    }

    /// Takes a copy. The index 0 is that of the first message that is not acknowledged.
    pub(super) fn take(&mut self, index: usize) -> Option<T> {
        if index >= self.len() {
            return None;
        }
        let place = self.spent + index;
        let block = self.full.get_mut(place / Self::BLOCK_LEN).unwrap_or(&mut self.last);
        block[place % Self::BLOCK_LEN].take()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::Copies;

    #[test]
    fn each_open_message_has_its_own_copy_in_blocks_that_are_reused() {
        const OPEN_MAX: usize = 100;
        let (mut copies, mut open) = (Copies::<[u64; 100]>::new(), VecDeque::new());
        let mut rng = fastrand::Rng::with_seed(1);
        for number in 0..20_000 {
            let copy = rng.bool().then_some([number; 100]);
            match &copy {
                Some(message) => copies.push(message),
                None => _ = copies.push_none(),
            }
            open.push_back(copy);
            if open.len() == OPEN_MAX || rng.u8(..50) == 0 {
                let messages = rng.usize(1..=open.len());
                copies.acknowledge(messages);
                open.drain(..messages);
            }

            let index = rng.usize(..OPEN_MAX);
            assert_eq!(copies.take(index), open.get_mut(index).and_then(Option::take));
            assert_eq!(copies.len(), open.len());
            let places = (copies.full.len() + copies.spare.len()) * copies.last.len();
            assert!(places < OPEN_MAX + copies.last.len(), "{places} places");
        }
    }
}
