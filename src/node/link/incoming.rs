//! The subscriber's half of a link.

use super::{ACKNOWLEDGED, CLOCK, Malformed, STOP, UNDECODABLE, WANTED, put_varint, take_varint};
use crate::Seq;

/// The buffer is at least so large, and grows to the second size while the streams fill it.
const BUFFER_MIN: usize = 4 << 10;
const BUFFER_MAX: usize = 256 << 10;

/// Turns a stream back into messages.
#[derive(Debug)]
pub struct Incoming {
    /// What has arrived. The bytes from `start` to `end` are unread.
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    message_max: usize,
    received: u64,
    last_seq: u64,
    clock: u64,
}

/// What the publisher says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Record<'a> {
    /// A message, and its number at the publisher's node.
    Message(Seq, &'a [u8]),
    /// Every message for this link up to this number came before.
    Clock(Seq),
}

/// Why a stream cannot be read any further.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unreadable {
    /// A message is longer than this side allows. The publisher may have another limit.
    TooLong,
    /// The stream is not of this format.
    Malformed,
}

impl From<Malformed> for Unreadable {
    fn from(_: Malformed) -> Self {
        Self::Malformed
    }
}

impl Incoming {
    /// Begins a link that has every message for it above this number. None is longer than `message_max`.
    pub fn new(joined_at: Seq, message_max: usize) -> Self {
        let joined_at = joined_at.get();
        Self {
            buffer: Vec::new(),
            start: 0,
            end: 0,
            message_max,
            received: 0,
            last_seq: joined_at,
            clock: joined_at,
        }
    }

    /// Returns where the next bytes of the stream go. It is never empty.
    pub fn free_space(&mut self) -> &mut [u8] {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
        }
        if self.end == self.buffer.len() {
            let len = (2 * self.buffer.len()).max(BUFFER_MIN);
            self.buffer.resize(len, 0);
        }
        &mut self.buffer[self.end..]
    }

    /// So many bytes have arrived in the [free space](Self::free_space).
    pub fn add_received(&mut self, len: usize) {
        self.end += len;
        assert!(self.end <= self.buffer.len(), "more bytes than there was space");
        if self.end == self.buffer.len() && self.end < BUFFER_MAX {
            self.buffer.resize(2 * self.end, 0);
        }
    }

    /// Returns the next record that has arrived as a whole.
    #[inline]
    pub fn next_record(&mut self) -> Result<Option<Record<'_>>, Unreadable> {
        if self.buffer[self.start..self.end].first() == Some(&0) {
            return self.next_clock();
        }
        let mut rest = &self.buffer[self.start..self.end];
        let Some(step) = take_varint(&mut rest)? else { return Ok(None) };
        let Some(len) = take_varint(&mut rest)? else { return Ok(None) };
        if len > self.message_max as u64 {
            let is_possible = u32::try_from(len).is_ok();
            return Err(if is_possible { Unreadable::TooLong } else { Unreadable::Malformed });
        }
        let Some(message) = rest.split_off(..len as usize) else { return Ok(None) };
        self.last_seq = self.last_seq.checked_add(step).ok_or(Malformed)?;
        self.clock = self.clock.max(self.last_seq);
        self.received += 1;
        self.start = self.end - rest.len();
        Ok(Some(Record::Message(Seq::new(self.last_seq), message)))
    }

    #[cold]
    fn next_clock(&mut self) -> Result<Option<Record<'_>>, Unreadable> {
        let mut rest = &self.buffer[self.start + 1..self.end];
        let Some(&kind) = rest.split_off_first() else { return Ok(None) };
        if kind != CLOCK {
            return Err(Unreadable::Malformed);
        }
        let Some(seq) = take_varint(&mut rest)? else { return Ok(None) };
        if seq < self.clock {
            return Err(Unreadable::Malformed);
        }
        (self.clock, self.start) = (seq, self.end - rest.len());
        Ok(Some(Record::Clock(Seq::new(seq))))
    }

    /// How many messages have arrived.
    pub fn received(&self) -> u64 {
        self.received
    }

    /// Every message for this link up to this number has arrived.
    pub fn clock(&self) -> Seq {
        Seq::new(self.clock)
    }

    /// Goes on with another stream, which begins with the first message that has not arrived.
    pub fn resume(&mut self) {
        (self.start, self.end) = (0, 0);
    }

    /// The bytes that tell the publisher how many messages were handled.
    pub fn acknowledge(messages: u64) -> Vec<u8> {
        request(ACKNOWLEDGED, messages)
    }

    /// The bytes that ask for a [`Record::Clock`] at this number or above.
    pub fn want(seq: Seq) -> Vec<u8> {
        request(WANTED, seq.get())
    }

    /// The bytes that ask the publisher to end the link after what it has for it.
    pub fn stop() -> Vec<u8> {
        vec![STOP]
    }

    /// The bytes that end the link because of a message that cannot be decoded.
    pub fn undecodable() -> Vec<u8> {
        vec![UNDECODABLE]
    }
}

fn request(kind: u8, number: u64) -> Vec<u8> {
    let mut bytes = vec![kind];
    put_varint(&mut bytes, number);
    bytes
}
