//! The publisher's half of a link.

use std::collections::VecDeque;

use bytes::Bytes;

use super::{
    ABANDONED, ACKNOWLEDGED, CLOCK, CLOSE, COMPLETE, CONFIRMED, DRAIN, FINISHED, FULL, LIMIT,
    Malformed, NOT_UNDERSTOOD, PART, Packer, QUERY, READY, RECALL, REJECTED, RESPONSE, RUNNING,
    SIZED, SKIPPED, STATUS, STOP, Status, WANTED, put_sized, take_number, take_sized, take_varint,
};
use crate::Seq;
use crate::base::varint;

/// How much of the buffer is kept for the next messages.
const BUFFER: usize = 128 << 10;
/// An idle link keeps a buffer of up to this size, and the space for so many chunks.
const IDLE_BUFFER: usize = 256;
const IDLE_CHUNKS: usize = 4;
/// Short chunks share blocks only while the link keeps less than this. So the unused ends of blocks do not add up.
const PACKED_BYTES_MAX: usize = 16 << 10;

/// Turns messages into a stream, and keeps them until the subscriber has handled them.
#[derive(Debug)]
pub struct Outgoing {
    /// The messages that were pushed since the last flush, and how many they are.
    buffer: Vec<u8>,
    buffered: u64,
    packer: Packer,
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
    /// The number of the last message that was flushed.
    flushed_seq: u64,
    /// The subscriber keeps its rejections until it is told that so many messages are acknowledged.
    to_confirm: u64,
    confirmed: u64,
    /// The last kind of request that was unknown, until the subscriber is told.
    not_understood: Option<u8>,
    /// The beginning of a request whose end has yet to arrive.
    partial: Vec<u8>,
}

#[derive(Debug)]
struct Chunk {
    /// The index of the first message in the link.
    first: u64,
    /// The number of the message before it.
    after_seq: u64,
    messages: u64,
    bytes: Bytes,
}

impl Chunk {
    fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        let (mut rest, mut seq) = (&self.bytes[..], self.after_seq);
        (self.first..self.first + self.messages).map(move |index| {
            let (step, bytes) = take_message(&mut rest);
            seq += step;
            Entry { index, seq: Seq::new(seq), bytes }
        })
    }
}

/// A message that is kept.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// How many messages of the link came before it.
    pub index: u64,
    /// Its number.
    pub seq: Seq,
    /// Its bytes; none of them if it was skipped.
    pub bytes: &'a [u8],
}

/// What the subscriber has asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// It has handled so many messages.
    Acknowledged(u64),
    /// It waits for the clock to reach this number.
    Wanted(Seq),
    /// It wants no more messages than those that were sent to it by now.
    Stop,
    /// It has handled the message with this index, ahead of earlier ones.
    Finished(u64),
    /// It will not handle the message with this index, for this cause.
    Rejected(u64, Vec<u8>),
    /// It wants no more messages than those that were sent to it by now, and its node stays.
    Drain,
    /// These bytes begin or continue the next response.
    Part(Vec<u8>),
    /// These bytes end the response to the message with this index.
    Response(u64, Vec<u8>),
    /// A request of a later version, of this kind. The link refuses it.
    Unknown(u8),
    /// The worker takes jobs again, after this recall.
    Ready(u64),
    /// The answer to a query.
    Status(Status),
    /// It drains, and wants to be told when no further message comes. It has read at least so many.
    Close(u64),
    /// So many unfinished jobs run on the threads that share the worker. They do not count against its prefetch.
    Running(u64),
}

impl Request {
    /// Takes the requests that are there as a whole from the beginning of `bytes`.
    pub fn take_all(bytes: &mut &[u8]) -> Result<Vec<Self>, Malformed> {
        std::iter::from_fn(|| take_request(bytes).transpose()).collect()
    }
}

impl Outgoing {
    /// Begins a link that has every message for it above this number.
    pub fn new(joined_at: Seq) -> Self {
        Self {
            buffer: Vec::new(),
            buffered: 0,
            packer: Packer::default(),
            kept: VecDeque::new(),
            kept_bytes: 0,
            released: 0,
            sent: 0,
            to_write: VecDeque::new(),
            acknowledged: 0,
            last_seq: joined_at.get(),
            flushed_seq: joined_at.get(),
            to_confirm: 0,
            confirmed: 0,
            not_understood: None,
            partial: Vec::new(),
        }
    }

    /// Adds a message, which `encode` appends to the buffer. If that fails, there was no such message.
    #[inline]
    pub fn push<E>(
        &mut self,
        seq: Seq,
        encode: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<(), E> {
        let start = self.buffer.len();
        // Most numbers and lengths are small, so that a byte each is enough.
        match seq.get() - self.last_seq {
            step @ ..0x80 => self.buffer.extend_from_slice(&[step as u8, 0]),
            step => {
                varint::put(&mut self.buffer, step);
                self.buffer.push(0);
            }
        }
        let body = self.buffer.len();
        if let Err(error) = encode(&mut self.buffer) {
            self.buffer.truncate(start);
            self.buffer.shrink_to(BUFFER);
            return Err(error);
        }
        match self.buffer.len() - body {
            len @ ..0x80 => self.buffer[body - 1] = len as u8,
            len => self.insert_len(body, len),
        }
        (self.last_seq, self.buffered) = (seq.get(), self.buffered + 1);
        Ok(())
    }

    /// Adds a note in the place of a message that cannot be sent. Returns its index.
    pub fn push_skipped(&mut self, seq: Seq, cause: &[u8]) -> u64 {
        self.buffer.push(0);
        put_sized(&mut self.buffer, SKIPPED, seq.get() - self.last_seq, cause);
        (self.last_seq, self.buffered) = (seq.get(), self.buffered + 1);
        self.sent + self.buffered - 1
    }

    /// Moves a message to make room for its length.
    #[cold]
    fn insert_len(&mut self, body: usize, len: usize) {
        // The digits are written behind the message first.
        varint::put(&mut self.buffer, len as u64);
        let mut digits = [0; 10];
        let digits = &mut digits[..self.buffer.len() - body - len];
        digits.copy_from_slice(&self.buffer[body + len..]);

        let moved_to = body - 1 + digits.len();
        self.buffer.copy_within(body..body + len, moved_to);
        self.buffer[body - 1..moved_to].copy_from_slice(digits);
        self.buffer.truncate(moved_to + len);
    }

    /// Hands the messages that were pushed to the stream.
    pub fn flush(&mut self) {
        if self.buffered > 0 {
            let bytes = self.take_buffer();
            self.kept_bytes += bytes.len();
            self.to_write.push_back(bytes.clone());
            let messages = std::mem::take(&mut self.buffered);
            let after_seq = std::mem::replace(&mut self.flushed_seq, self.last_seq);
            self.kept.push_back(Chunk { first: self.sent, after_seq, messages, bytes });
            self.sent += messages;
        }
    }

    /// Returns the buffer's bytes in memory of about their size, so that `kept_bytes` is what the chunks take.
    fn take_buffer(&mut self) -> Bytes {
        if self.buffer.capacity() > BUFFER {
            return std::mem::take(&mut self.buffer).into_boxed_slice().into();
        }
        let bytes = match self.kept_bytes < PACKED_BYTES_MAX {
            true => self.packer.copy(&self.buffer),
            false => Bytes::copy_from_slice(&self.buffer),
        };
        self.buffer.clear();
        bytes
    }

    /// Tells the subscriber that every message for it up to this number was pushed.
    pub fn push_clock(&mut self, seq: Seq) {
        self.flush();
        let mut record = vec![0, CLOCK];
        varint::put(&mut record, seq.get());
        self.to_write.push_back(record.into());
    }

    /// Tells a server that nothing waits for an answer any more. Another stream does not repeat that.
    pub fn push_abandoned(&mut self, index: u64) {
        self.to_write.push_back(note(ABANDONED, index));
    }

    /// Tells a subscriber that a late acknowledgement would make it count as slow.
    pub fn push_full(&mut self) {
        self.to_write.push_back(note(FULL, self.sent));
    }

    /// Asks a worker for the jobs that it has not begun, of so many. Another stream does not repeat that.
    pub fn push_recall(&mut self, jobs: u64) {
        self.to_write.push_back(note(RECALL, jobs));
    }

    /// Asks for the status of a worker that was sent so many jobs. Another stream does not repeat that.
    pub fn push_query(&mut self, jobs: u64) {
        self.to_write.push_back(note(QUERY, jobs));
    }

    /// Tells a subscriber that no further message comes. Another stream does not repeat that.
    pub fn push_complete(&mut self) {
        self.to_write.push_back(note(COMPLETE, self.sent));
    }

    /// The bytes that tell a subscriber how many bytes the publisher sends before it waits for an acknowledgement.
    pub fn limit(bytes: u64) -> Bytes {
        note(LIMIT, bytes)
    }

    /// Tells a server that it can forget its responses up to the one with this index.
    pub fn push_confirmed(&mut self, index: u64) {
        self.to_write.push_back(note(CONFIRMED, index));
    }

    /// Returns what the stream has to take next, in whole records.
    pub fn next_write(&mut self) -> Option<Bytes> {
        // Answers are made when the stream takes them, so a subscriber that does not read piles none up.
        let (kind, number) = if self.confirmed < self.to_confirm.min(self.acknowledged) {
            self.confirmed = self.acknowledged;
            (CONFIRMED, self.confirmed)
        } else if let Some(kind) = self.not_understood.take() {
            (NOT_UNDERSTOOD, kind.into())
        } else {
            return self.to_write.pop_front();
        };
        Some(note(kind, number))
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
        self.acknowledged == self.sent && self.buffered == 0
    }

    /// Goes on with another stream, for a subscriber that has received so many messages.
    pub fn resume(&mut self, received: u64) -> Result<(), Malformed> {
        self.flush();
        if !(self.acknowledged.max(self.released)..=self.sent()).contains(&received) {
            return Err(Malformed);
        }
        self.confirmed = 0;
        self.partial.clear();
        self.to_write.clear();
        let mut to_skip = received - self.released;
        for Chunk { messages, bytes, .. } in &self.kept {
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

    /// Returns the requests that these bytes complete. Each has yet to be [handled](Self::handle_request).
    pub fn read_requests(&mut self, data: &[u8]) -> Result<Vec<Request>, Malformed> {
        self.partial.extend_from_slice(data);
        let received = std::mem::take(&mut self.partial);
        let mut rest = &received[..];
        let requests = Request::take_all(&mut rest)?;
        self.partial = rest.to_vec();
        Ok(requests)
    }

    /// Checks a request, and does the link's part of it.
    pub fn handle_request(&mut self, request: &Request) -> Result<(), Malformed> {
        match *request {
            Request::Acknowledged(messages) => self.acknowledge(messages)?,
            Request::Finished(index)
            | Request::Rejected(index, _)
            | Request::Response(index, _)
                if index >= self.sent =>
            {
                return Err(Malformed);
            }
            Request::Status(status) if status.begun_below > self.sent => return Err(Malformed),
            Request::Rejected(index, _) => self.to_confirm = self.to_confirm.max(index + 1),
            Request::Unknown(kind) => self.not_understood = Some(kind),
            _ => {}
        }
        Ok(())
    }

    fn acknowledge(&mut self, messages: u64) -> Result<(), Malformed> {
        if !(self.acknowledged..=self.sent()).contains(&messages) {
            return Err(Malformed);
        }
        self.acknowledged = messages;
        self.release(messages);
        Ok(())
    }

    /// Frees the memory that only a busy link needs. The link has no message.
    ///
    /// An allocation that shrinks stays in its place, and leaves a hole that is too small for the next burst.
    fn shrink(&mut self) {
        if self.buffer.capacity() > IDLE_BUFFER {
            self.buffer = Vec::new();
        }
        self.packer = Packer::default();
        if self.kept.capacity() > IDLE_CHUNKS {
            self.kept = VecDeque::new();
            self.to_write.shrink_to_fit();
        }
    }

    /// Frees the bytes of so many messages, which the subscriber has received.
    pub fn release(&mut self, messages: u64) {
        while let Some(chunk) = self.kept.front()
            && self.released + chunk.messages <= messages
        {
            self.released += chunk.messages;
            self.kept_bytes -= chunk.bytes.len();
            self.kept.pop_front();
        }
        if self.kept.is_empty() && self.buffered == 0 {
            self.shrink();
        }
    }

    /// Returns the messages that were flushed and are still kept, from an index on.
    pub fn kept_from(&self, index: u64) -> impl Iterator<Item = Entry<'_>> {
        let before = self.kept.partition_point(|chunk| chunk.first + chunk.messages <= index);
        let entries = self.kept.range(before..).flat_map(Chunk::entries);
        entries.skip_while(move |entry| entry.index < index)
    }
}

fn note(kind: u8, number: u64) -> Bytes {
    let mut note = vec![0];
    put_sized(&mut note, kind, number, &[]);
    note.into()
}

/// Takes a message from the beginning of a chunk, which has only whole ones. Returns the step of its number, too.
fn take_message<'a>(chunk: &mut &'a [u8]) -> (u64, &'a [u8]) {
    if let [0, SKIPPED, rest @ ..] = *chunk {
        *chunk = rest;
        let mut body = take_sized(chunk).ok().flatten().unwrap_or_default();
        return (take_number(&mut body).unwrap_or_default(), &[]);
    }
    let step = take_number(chunk).unwrap_or_default();
    let len = take_number(chunk).unwrap_or_default();
    (step, chunk.split_off(..len as usize).unwrap_or_default())
}

fn sized_request(kind: u8, mut body: &[u8]) -> Result<Request, Malformed> {
    Ok(match kind {
        FINISHED => Request::Finished(take_number(&mut body)?),
        REJECTED => Request::Rejected(take_number(&mut body)?, body.to_vec()),
        DRAIN => Request::Drain,
        CLOSE => Request::Close(take_number(&mut body)?),
        RUNNING => Request::Running(take_number(&mut body)?),
        READY => Request::Ready(take_number(&mut body)?),
        STATUS => Request::Status(Status::take(&mut body)?),
        PART => take_number(&mut body).map(|_| Request::Part(body.to_vec()))?,
        RESPONSE => Request::Response(take_number(&mut body)?, body.to_vec()),
        _ => Request::Unknown(kind),
    })
}

fn take_request(bytes: &mut &[u8]) -> Result<Option<Request>, Malformed> {
    let mut rest = *bytes;
    let Some(&kind) = rest.split_off_first() else { return Ok(None) };
    let request = match kind {
        ACKNOWLEDGED => take_varint(&mut rest)?.map(Request::Acknowledged),
        WANTED => take_varint(&mut rest)?.map(|seq| Request::Wanted(Seq::new(seq))),
        STOP => Some(Request::Stop),
        SIZED.. => take_sized(&mut rest)?.map(|body| sized_request(kind, body)).transpose()?,
        _ => return Err(Malformed),
    };
    if request.is_some() {
        *bytes = rest;
    }
    Ok(request)
}
