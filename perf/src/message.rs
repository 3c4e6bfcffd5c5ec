//! The messages: 8, 64 or 1,024 bytes. The sender writes every byte, and the receiver reads it.
//!
//! A receiver adds up the checksums of its messages. Neither end does any other work. The final sum
//! shows whether a message was lost, duplicated or altered.

use std::array;
use std::ops::Range;

use crate::failure::{Failure, Result, check};

/// The size of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Payload {
    #[value(name = "8")]
    Word,
    #[value(name = "64")]
    Line,
    #[value(name = "1024")]
    Page,
}

impl Payload {
    pub(crate) const ALL: [Self; 3] = [Self::Word, Self::Line, Self::Page];

    pub(crate) fn bytes(self) -> usize {
        match self {
            Self::Word => size_of::<u64>(),
            Self::Line => size_of::<[u64; 8]>(),
            Self::Page => size_of::<[u64; 128]>(),
        }
    }

    /// Divides the number of messages of a run, because large messages take longer.
    pub(crate) fn divisor(self) -> u64 {
        match self {
            Self::Word | Self::Line => 1,
            Self::Page => 8,
        }
    }
}

/// A message made from a number. It is `Copy` because some contenders hand out only references to
/// their slots.
pub(crate) trait Message: Copy + Send + Sync + Unpin + 'static {
    fn of(value: u64) -> Self;
    /// A number that depends on every byte. A receiver adds up these numbers.
    fn checksum(&self) -> u64;
    /// The number from which the message was made. A hash of it can choose a receiver.
    fn key(&self) -> u64;
}

impl Message for u64 {
    #[inline]
    fn of(value: u64) -> Self {
        value
    }

    #[inline]
    fn checksum(&self) -> u64 {
        *self
    }

    #[inline]
    fn key(&self) -> u64 {
        *self
    }
}

impl<const WORDS: usize> Message for [u64; WORDS] {
    #[inline]
    fn of(value: u64) -> Self {
        array::from_fn(|word| value + word as u64)
    }

    #[inline]
    fn checksum(&self) -> u64 {
        self.iter().fold(0, |sum, word| sum.wrapping_add(*word))
    }

    #[inline]
    fn key(&self) -> u64 {
        self[0]
    }
}

/// A message of a second type, for scenarios with senders of two types.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Other<T>(pub(crate) T);

impl<T: Message> Message for Other<T> {
    #[inline]
    fn of(value: u64) -> Self {
        Self(T::of(value))
    }

    #[inline]
    fn checksum(&self) -> u64 {
        self.0.checksum()
    }

    #[inline]
    fn key(&self) -> u64 {
        self.0.key()
    }
}

/// A message with its sequence number.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sequenced<T> {
    pub(crate) seq: u64,
    pub(crate) value: T,
}

impl<T: Message> Message for Sequenced<T> {
    #[inline]
    fn of(value: u64) -> Self {
        Self { seq: 0, value: T::of(value) }
    }

    #[inline]
    fn checksum(&self) -> u64 {
        self.value.checksum()
    }

    #[inline]
    fn key(&self) -> u64 {
        self.value.key()
    }
}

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

/// The messages that a receiver still expects, and their checksum.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Expected {
    pub(crate) count: u64,
    pub(crate) sum: u64,
}

impl Expected {
    /// All messages of these senders.
    pub(crate) fn of<T: Message>(senders: impl IntoIterator<Item = Range<u64>>) -> Self {
        let mut expected = Self::default();
        senders.into_iter().flatten().for_each(|value| expected.add::<T>(value));
        expected
    }

    #[inline]
    pub(crate) fn add<T: Message>(&mut self, value: u64) {
        self.count += 1;
        self.sum = self.sum.wrapping_add(T::of(value).checksum());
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
    fn the_checksum_depends_on_every_word() {
        let whole = <[u64; 128]>::of(100);
        for word in 0..128 {
            let mut altered = whole;
            altered[word] ^= 1;
            assert_ne!(whole.checksum(), altered.checksum());
        }
    }

    #[test]
    fn a_value_tells_its_sender() {
        for sent in 0..3 {
            assert!(values(sent, 10).all(|value| sender_of(value) == sent));
        }
    }

    #[test]
    fn expected_messages_are_counted_and_added_up() {
        let expected = Expected::of::<u64>([1..4, 10..12]);
        assert_eq!((expected.count, expected.sum), (5, 27));
        assert!(expected.check(27).is_ok());
        assert!(expected.check(28).is_err());
    }

    #[test]
    fn several_receivers_are_checked_together() {
        let expected = Expected::of::<u64>([1..4, 10..12]);
        let [one, other] = [1..4, 10..12].map(|part| Expected::of::<u64>(std::iter::once(part)));
        assert!(expected.check_all(&[one, Expected::default(), other]).is_ok());
        assert!(expected.check_all(&[one]).is_err());
        assert!(expected.check_all(&[one, Expected { count: 2, sum: 0 }]).is_err());
    }

    #[test]
    fn one_message_too_many_is_an_error() {
        let mut expected = Expected::of::<u64>(std::iter::once(0..3));
        assert!(expected.subtract(2).is_ok());
        assert!(expected.subtract(2).is_err());
    }
}
