//! The subscriber's half of a link.

use super::{
    ABANDONED, ACKNOWLEDGED, CLOCK, CLOSE, COMPLETE, CONFIRMED, DRAIN, FINISHED, FULL, LIMIT,
    Malformed, PART, PART_MAX, QUERY, READY, RECALL, REJECTED, RESPONSE, RUNNING, SIZED, SKIPPED,
    STOP, WANTED, put_sized, take_number, take_sized, take_varint,
};
use crate::Seq;
use crate::base::varint;

/// The buffer is at least so large, and grows to the second size while the streams fill it.
const BUFFER_MIN: usize = 256;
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

/// What the publisher says between its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Note<'a> {
    /// The message with this number could not be sent, for this cause. It counts as a message of the link.
    Skipped(Seq, &'a [u8]),
    /// The publisher has the acknowledgement of so many messages, and all rejections among them. For a server: the
    /// publisher has the response with this index, and those that were written before it.
    Confirmed(u64),
    /// Nothing waits for the answer to the message with this index any more.
    Abandoned(u64),
    /// The publisher keeps as many messages as it may, and waits only a short time for their acknowledgement.
    Full,
    /// A kind that asks nothing of this version.
    Other,
    /// The publisher wants the jobs back that the worker has not begun. It has sent so many in all.
    Recall(u64),
    /// The publisher sends up to so many bytes before it waits for an acknowledgement.
    Limit(u64),
    /// The publisher asks for the worker's [`Status`](super::Status). It has sent so many jobs in all.
    Query(u64),
    /// No further message comes. The link goes on until the subscriber has handled the rest.
    Complete,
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

    /// Frees a buffer that has grown, unless it has unread bytes.
    pub fn shrink(&mut self) {
        if self.unread_bytes() == 0 && self.buffer.len() > BUFFER_MIN {
            self.buffer = Vec::new();
            (self.start, self.end) = (0, 0);
        }
    }

    /// Returns the next record that has arrived as a whole. None also if a [note](Self::next_note) comes next.
    #[inline(always)]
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
        let (end, len) = (self.end - rest.len(), message.len());
        let seq = self.count_message(step)?;
        self.start = end;
        Ok(Some(Record::Message(seq, &self.buffer[end - len..end])))
    }

    #[inline]
    fn count_message(&mut self, step: u64) -> Result<Seq, Malformed> {
        self.last_seq = self.last_seq.checked_add(step).ok_or(Malformed)?;
        self.clock = self.clock.max(self.last_seq);
        self.received += 1;
        Ok(Seq::new(self.last_seq))
    }

    /// Whether a message comes next, or the beginning of one.
    pub fn has_message(&self) -> bool {
        self.buffer[self.start..self.end].first().is_some_and(|&step| step != 0)
    }

    /// How many bytes have arrived that belong to no record or note that was returned.
    pub fn unread_bytes(&self) -> usize {
        self.end - self.start
    }

    /// Returns the note that comes next, if it has arrived as a whole.
    pub fn next_note(&mut self) -> Result<Option<Note<'_>>, Malformed> {
        let [0, kind @ SIZED..=u8::MAX, ref rest @ ..] = self.buffer[self.start..self.end] else {
            return Ok(None);
        };
        let mut rest = rest;
        let Some(mut body) = take_sized(&mut rest)? else { return Ok(None) };
        self.start = self.end - rest.len();
        Ok(Some(match kind {
            SKIPPED => {
                let step = take_number(&mut body)?;
                let cause = self.start - body.len()..self.start;
                Note::Skipped(self.count_message(step)?, &self.buffer[cause])
            }
            CONFIRMED => Note::Confirmed(take_number(&mut body)?),
            ABANDONED => Note::Abandoned(take_number(&mut body)?),
            FULL => Note::Full,
            COMPLETE => Note::Complete,
            RECALL => Note::Recall(take_number(&mut body)?),
            LIMIT => Note::Limit(take_number(&mut body)?),
            QUERY => Note::Query(take_number(&mut body)?),
            _ => Note::Other,
        }))
    }

    #[cold]
    fn next_clock(&mut self) -> Result<Option<Record<'_>>, Unreadable> {
        let mut rest = &self.buffer[self.start + 1..self.end];
        let Some(&kind) = rest.split_off_first() else { return Ok(None) };
        if kind >= SIZED {
            return Ok(None);
        }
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

    /// The bytes that say that the message with this index is handled, ahead of earlier ones.
    pub fn finished(index: u64) -> Vec<u8> {
        sized_request(FINISHED, index, &[])
    }

    /// The bytes that say how many unfinished jobs do not count against the worker's prefetch.
    pub fn running(jobs: u64) -> Vec<u8> {
        sized_request(RUNNING, jobs, &[])
    }

    /// The bytes that say that the message with this index will not be handled.
    pub fn rejected(index: u64, cause: &[u8]) -> Vec<u8> {
        sized_request(REJECTED, index, cause)
    }

    /// The bytes that say that a worker takes jobs again, after this [recall](Note::Recall).
    pub fn ready(recall: u64) -> Vec<u8> {
        sized_request(READY, recall, &[])
    }

    /// Appends the bytes that carry the response to the message with this index.
    pub fn put_response(index: u64, mut response: &[u8], out: &mut Vec<u8>) {
        while response.len() > PART_MAX {
            let (part, rest) = response.split_at(PART_MAX);
            put_sized(out, PART, index, part);
            response = rest;
        }
        put_sized(out, RESPONSE, index, response);
    }

    /// The bytes that [stop](Self::stop) the link of a subscriber whose node stays.
    pub fn drain() -> Vec<u8> {
        vec![DRAIN, 0]
    }

    /// The bytes that ask for [`Note::Complete`], after a stop or a drain. The subscriber has `read` so many messages.
    pub fn close(read: u64) -> Vec<u8> {
        sized_request(CLOSE, read, &[])
    }
}

fn sized_request(kind: u8, number: u64, rest: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_sized(&mut bytes, kind, number, rest);
    bytes
}

fn request(kind: u8, number: u64) -> Vec<u8> {
    let mut bytes = vec![kind];
    varint::put(&mut bytes, number);
    bytes
}
