//! The messages: numbers of 8 bytes.
//!
//! A receiver adds up its messages, and neither end does any other work. The final sum shows whether a message was
//! lost, duplicated or altered.

use std::ops::Range;

use crate::failure::{Failure, Result, check};

/// What a channel of each contender can carry: a number, perhaps with its sequence number or with a way to answer.
pub(crate) trait Message: Send + Unpin + 'static {}
impl<T: Send + Unpin + 'static> Message for T {}

/// A sequence number and its message.
pub(crate) type Sequenced = (u64, u64);

/// The index of the sender of this value.
#[inline]
pub(crate) fn sender_of(value: u64) -> usize {
    (value >> 40) as usize - 1
}

/// The values that a sender sends. No two senders share a value.
pub(crate) fn values(sender: usize, count: u64) -> Range<u64> {
    let first = (sender as u64 + 1) << 40;
    first..first + count
}

/// The messages that a receiver still expects, and their sum.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Expected {
    pub(crate) count: u64,
    pub(crate) sum: u64,
}

impl Expected {
    /// All messages of these senders.
    pub(crate) fn of(senders: impl IntoIterator<Item = Range<u64>>) -> Self {
        let mut expected = Self::default();
        senders.into_iter().flatten().for_each(|value| expected.add(value));
        expected
    }

    #[inline]
    pub(crate) fn add(&mut self, value: u64) {
        self.count += 1;
        self.sum = self.sum.wrapping_add(value);
    }

    /// Checks the messages of all receivers together.
    pub(crate) fn check_all(&self, received: &[Self]) -> Result<()> {
        let count = received.iter().map(|expected| expected.count).sum();
        check("number of messages", self.count, count)?;
        self.check(received.iter().fold(0, |sum, expected| sum.wrapping_add(expected.sum)))
    }

    /// Subtracts received messages. Fails if there were more than expected.
    #[inline]
    pub(crate) fn subtract(&mut self, count: usize) -> Result<()> {
        let wrong =
            Failure::Wrong { what: "number of messages", sent: self.count, received: count as u64 };
        self.count = self.count.checked_sub(count as u64).ok_or(wrong)?;
        Ok(())
    }

    pub(crate) fn check(&self, sum: u64) -> Result<()> {
        check("sum", self.sum, sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_tells_its_sender() {
        for sent in 0..3 {
            assert!(values(sent, 10).all(|value| sender_of(value) == sent));
        }
    }

    #[test]
    fn several_receivers_are_checked_together() {
        let expected = Expected::of([1..4, 10..12]);
        assert_eq!((expected.count, expected.sum), (5, 27));
        let [one, other] = [1..4, 10..12].map(|part| Expected::of(std::iter::once(part)));
        assert!(expected.check_all(&[one, Expected::default(), other]).is_ok());
        assert!(expected.check_all(&[one]).is_err());
        assert!(expected.check_all(&[one, Expected { count: 2, sum: 0 }]).is_err());
    }

    #[test]
    fn one_message_too_many_is_an_error() {
        let mut expected = Expected::of(std::iter::once(0..3));
        assert!(expected.subtract(2).is_ok());
        assert!(expected.subtract(2).is_err());
    }
}
