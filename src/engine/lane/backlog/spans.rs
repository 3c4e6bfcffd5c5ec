//! Which index each message of one lane has, as far as the lane keeps the message for the members.

use std::collections::VecDeque;
use std::ops::Range;

use super::NO_INDEX;

/// The first of some messages with adjacent indexes. They end where the next span begins in the lane.
#[derive(Clone, Copy, Default)]
struct Span {
    index: u64,
    position: u64,
}

/// Maps the positions of one lane's messages to their indexes in the group.
#[derive(Default)]
pub(super) struct Spans {
    queue: VecDeque<Span>,
    /// The messages before this position have their sequence numbers.
    pub(super) assigned: u64,
    /// The index behind the last message that is kept, or 0 if none is.
    end_index: u64,
}

impl Spans {
    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Allocates the memory for so many spans, and touches it.
    pub(super) fn reserve(&mut self, spans: usize) {
        let len = self.queue.len();
        self.queue.resize(spans.max(len), Span::default());
        self.queue.truncate(len);
    }

    pub(super) fn shrink_to(&mut self, spans: usize) {
        self.queue.shrink_to(spans);
    }

    #[inline]
    pub(super) fn is_full(&self) -> bool {
        self.queue.len() == self.queue.capacity()
    }

    /// Grows a queue that is nearly full, unless it has a span for each of the lane's `slots`.
    pub(super) fn leave_room(&mut self, slots: usize) {
        if 4 * self.queue.len() > 3 * self.queue.capacity() && self.queue.capacity() < slots {
            self.queue.reserve(self.queue.len());
        }
    }

    /// Adds the lane's next messages. True if they follow a message of this lane that is kept.
    #[inline]
    pub(super) fn push(&mut self, index: u64, len: u64) -> bool {
        let follows = self.end_index == index && !self.queue.is_empty();
        if !follows {
            self.queue.push_back(Span { index, position: self.assigned });
        }
        (self.assigned, self.end_index) = (self.assigned + len, index + len);
        follows
    }

    /// Returns the index of the oldest message, or one beyond all.
    pub(super) fn first_index(&self) -> u64 {
        self.queue.front().map_or(NO_INDEX, |span| span.index)
    }

    /// Returns the position below which the slots are free.
    pub(super) fn first_position(&self) -> u64 {
        self.queue.front().map_or(self.assigned, |span| span.position)
    }

    fn indexes(&self, place: usize) -> Range<u64> {
        let Span { index, position } = self.queue[place];
        index
            ..index
                + (self.queue.get(place + 1).map_or(self.assigned, |next| next.position) - position)
    }

    /// Returns the indexes of all messages.
    pub(super) fn iter(&self) -> impl Iterator<Item = Range<u64>> {
        (0..self.queue.len()).map(|place| self.indexes(place))
    }

    /// Finds the first message from an index on, and the place of its span.
    #[inline]
    fn find(&self, index: u64) -> Option<(usize, Span)> {
        let first = *self.queue.front().filter(|_| index < self.end_index)?;
        if index <= first.index {
            return Some((0, first));
        }
        let place = self.queue.partition_point(|span| span.index <= index) - 1;
        let span = self.queue[place];
        Some(match self.indexes(place).contains(&index) {
            true => (place, Span { index, position: span.position + (index - span.index) }),
            false => (place + 1, self.queue[place + 1]),
        })
    }

    /// Returns the index of the first message from an index on.
    #[inline]
    pub(super) fn next_index(&self, index: u64) -> Option<u64> {
        self.find(index).map(|(_, message)| message.index)
    }

    /// Returns the position of the first message from an index on, or the position behind all.
    pub(super) fn position_at(&self, index: u64) -> u64 {
        self.find(index).map_or(self.assigned, |(_, message)| message.position)
    }

    /// Returns the index of the first message from a position on, or one beyond all.
    pub(super) fn index_at(&self, position: u64) -> u64 {
        let place = self.queue.partition_point(|span| span.position <= position).saturating_sub(1);
        let span = self.queue.get(place).filter(|_| position < self.assigned);
        span.map_or(NO_INDEX, |span| span.index + position.saturating_sub(span.position))
    }

    /// Frees the messages before an index.
    pub(super) fn free_below(&mut self, index: u64) {
        if let Some((place, first)) = self.find(index) {
            self.queue.drain(..place);
            self.queue[0] = first;
        } else {
            self.queue.clear();
            self.end_index = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indexes_and_positions_agree_with_a_list_of_all_messages() {
        let all = [3, 4, 5, 9, 11, 12];
        for freed in 0..14 {
            let mut spans = Spans::default();
            let follows =
                [(3, 2), (5, 1), (9, 1), (11, 2)].map(|(index, len)| spans.push(index, len));
            assert_eq!(follows, [false, true, false, false]);
            spans.free_below(freed);

            assert!(spans.iter().flatten().eq(all.into_iter().filter(|&index| index >= freed)));
            for index in 0..14 {
                let position = all.partition_point(|&it| it < index.max(freed));
                assert_eq!(spans.position_at(index), position as u64);
                assert_eq!(spans.next_index(index), all.get(position).copied());
                assert_eq!(
                    spans.index_at(position as u64),
                    spans.next_index(index).unwrap_or(NO_INDEX)
                );
            }
        }
    }
}
