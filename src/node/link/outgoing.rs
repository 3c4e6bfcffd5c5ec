//! The publisher's half of a link.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use super::{ACKNOWLEDGED, CLOCK, Malformed, STOP, UNDECODABLE, WANTED, put_varint, take_varint};
use crate::Seq;

/// How much of the buffer is allocated at once.
const BUFFER: usize = 64 << 10;

/// Turns messages into a stream, and keeps them until the subscriber has handled them.
#[derive(Debug)]
pub struct Outgoing {
    /// The messages that were pushed since the last flush, and how many they are.
    buffer: BytesMut,
    buffered: u64,
    /// What was flushed and is not acknowledged. The streams share these bytes.
    kept: VecDeque<Chunk>,
    kept_bytes: usize,
    /// How many messages there were before those in `kept`.
    released: u64,
    /// How many messages were flushed.
    sent: u64,
    /// What the stream has yet to take.
    to_write: VecDeque<Bytes>,
    acknowledged: u64,
    last_seq: u64,
    /// The beginning of a request whose end has yet to arrive.
    partial: Vec<u8>,
}

#[derive(Debug)]
struct Chunk {
    messages: u64,
    bytes: Bytes,
}

/// What the subscriber has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// It has handled so many messages.
    Acknowledged(u64),
    /// It waits for the clock to reach this number.
    Wanted(Seq),
    /// It wants no more messages than those that were sent to it by now.
    Stop,
    /// It cannot decode a message.
    Undecodable,
}

impl Outgoing {
    /// Begins a link that has every message for it above this number.
    pub fn new(joined_at: Seq) -> Self {
        Self {
            buffer: BytesMut::new(),
            buffered: 0,
            kept: VecDeque::new(),
            kept_bytes: 0,
            released: 0,
            sent: 0,
            to_write: VecDeque::new(),
            acknowledged: 0,
            last_seq: joined_at.get(),
            partial: Vec::new(),
        }
    }

    /// Adds a message, which `encode` appends to the buffer. If that fails, there was no such message.
    #[inline]
    pub fn push<E>(
        &mut self,
        seq: Seq,
        encode: impl FnOnce(&mut BytesMut) -> Result<(), E>,
    ) -> Result<(), E> {
        let start = self.buffer.len();
        if self.buffer.capacity() - start < 256 {
            self.buffer.reserve(BUFFER);
        }
        // Most numbers and lengths are small, so that a byte each is enough.
        match seq.get() - self.last_seq {
            step @ ..0x80 => self.buffer.extend_from_slice(&[step as u8, 0]),
            step => {
                put_varint(&mut self.buffer, step);
                self.buffer.extend_from_slice(&[0]);
            }
        }
        let body = self.buffer.len();
        if let Err(error) = encode(&mut self.buffer) {
            self.buffer.truncate(start);
            return Err(error);
        }
        match self.buffer.len() - body {
            len @ ..0x80 => self.buffer[body - 1] = len as u8,
            len => self.insert_len(body, len),
        }
        (self.last_seq, self.buffered) = (seq.get(), self.buffered + 1);
        Ok(())
    }

    /// Moves a message to make room for its length.
    #[cold]
    fn insert_len(&mut self, body: usize, len: usize) {
        let mut digits = Vec::with_capacity(10);
        put_varint(&mut digits, len as u64);
        let moved_to = body - 1 + digits.len();
        self.buffer.resize(moved_to + len, 0);
        self.buffer.copy_within(body..body + len, moved_to);
        self.buffer[body - 1..moved_to].copy_from_slice(&digits);
    }

    /// Hands the messages that were pushed to the stream.
    pub fn flush(&mut self) {
        if self.buffered > 0 {
            let bytes = self.buffer.split().freeze();
            self.sent += self.buffered;
            self.kept_bytes += bytes.len();
            self.to_write.push_back(bytes.clone());
            self.kept.push_back(Chunk { messages: std::mem::take(&mut self.buffered), bytes });
        }
    }

    /// Tells the subscriber that every message for it up to this number was pushed.
    pub fn push_clock(&mut self, seq: Seq) {
        self.flush();
        let mut record = vec![0, CLOCK];
        put_varint(&mut record, seq.get());
        self.to_write.push_back(record.into());
    }

    /// Returns what the stream has to take next, in whole records.
    pub fn next_write(&mut self) -> Option<Bytes> {
        self.to_write.pop_front()
    }

    /// Whether the stream has yet to take something.
    pub fn has_unwritten(&self) -> bool {
        !self.to_write.is_empty()
    }

    /// How many bytes were pushed since the last flush.
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// How many bytes are kept, because the subscriber has not handled them.
    pub fn kept_bytes(&self) -> usize {
        self.kept_bytes
    }

    /// How many messages were flushed.
    pub fn sent(&self) -> u64 {
        self.sent
    }

    /// How many messages the subscriber has handled.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// Whether the subscriber has handled everything that was pushed.
    pub fn is_settled(&self) -> bool {
        self.kept.is_empty() && self.buffered == 0
    }

    /// Goes on with another stream, for a subscriber that has received so many messages.
    pub fn resume(&mut self, received: u64) -> Result<(), Malformed> {
        self.flush();
        if !(self.acknowledged..=self.sent()).contains(&received) {
            return Err(Malformed);
        }
        self.partial.clear();
        self.to_write.clear();
        let mut to_skip = received - self.released;
        for Chunk { messages, bytes } in &self.kept {
            let skipped = to_skip.min(*messages);
            to_skip -= skipped;
            if skipped < *messages {
                let mut rest = &bytes[..];
                for _ in 0..skipped {
                    take_message(&mut rest);
                }
                self.to_write.push_back(bytes.slice_ref(rest));
            }
        }
        Ok(())
    }

    /// Handles bytes from the subscriber. Returns what they ask for.
    pub fn handle_data(&mut self, data: &[u8]) -> Result<Vec<Request>, Malformed> {
        self.partial.extend_from_slice(data);
        let received = std::mem::take(&mut self.partial);
        let (mut rest, mut requests) = (&received[..], Vec::new());
        while let Some(request) = take_request(&mut rest)? {
            if let Request::Acknowledged(messages) = request {
                self.acknowledge(messages)?;
            }
            requests.push(request);
        }
        self.partial = rest.to_vec();
        Ok(requests)
    }

    fn acknowledge(&mut self, messages: u64) -> Result<(), Malformed> {
        if !(self.acknowledged..=self.sent()).contains(&messages) {
            return Err(Malformed);
        }
        self.acknowledged = messages;
        while let Some(chunk) = self.kept.front()
            && self.released + chunk.messages <= messages
        {
            self.released += chunk.messages;
            self.kept_bytes -= chunk.bytes.len();
            self.kept.pop_front();
        }
        Ok(())
    }

    /// Ends the link. Passes the messages that the subscriber has not handled to `f`.
    pub fn end(mut self, mut f: impl FnMut(&[u8])) {
        self.flush();
        let mut handled = self.acknowledged - self.released;
        for Chunk { messages, bytes } in self.kept {
            let mut rest = &bytes[..];
            for _ in 0..messages {
                let message = take_message(&mut rest);
                if handled > 0 {
                    handled -= 1;
                } else {
                    f(message);
                }
            }
        }
    }
}

/// Takes a message from the beginning of a chunk, which has only whole ones.
fn take_message<'a>(chunk: &mut &'a [u8]) -> &'a [u8] {
    let mut number = || take_varint(chunk).ok().flatten().unwrap_or_default();
    let (_, len) = (number(), number());
    chunk.split_off(..len as usize).unwrap_or_default()
}

fn take_request(bytes: &mut &[u8]) -> Result<Option<Request>, Malformed> {
    let mut rest = *bytes;
    let Some(&kind) = rest.split_off_first() else { return Ok(None) };
    let request = match kind {
        ACKNOWLEDGED => take_varint(&mut rest)?.map(Request::Acknowledged),
        WANTED => take_varint(&mut rest)?.map(|seq| Request::Wanted(Seq::new(seq))),
        STOP => Some(Request::Stop),
        UNDECODABLE => Some(Request::Undecodable),
        _ => return Err(Malformed),
    };
    if request.is_some() {
        *bytes = rest;
    }
    Ok(request)
}
