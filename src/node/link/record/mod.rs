//! The bytes of a link: records from the publisher, and requests from the subscriber.
//!
//! Both halves, `outgoing` and `incoming`, are state machines without I/O. They turn messages into bytes of a stream
//! and back, and know what to send again when another stream takes over.
//!
//! ```text
//!   Outgoing: messages ──▶ chunks, kept until acknowledged ══ stream ═▶ Incoming: messages, clock
//!                                 ▲                                        │
//!                                 └──────── acknowledged, wanted clock ◀───┘
//! ```
//!
//! `packer` has the memory of short chunks and messages. `docs/internals/wire.md` has the bytes.

mod incoming;
mod outgoing;
mod packer;

pub use incoming::{Incoming, Note, Record, Unreadable};
pub use outgoing::{Entry, Outgoing, Request};
pub(crate) use packer::Packer;

use crate::Seq;
use crate::base::varint;

/// What has arrived is not of this format, or contradicts what came before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// The kinds of records that are no messages.
const CLOCK: u8 = 1;
const SKIPPED: u8 = 16;
const CONFIRMED: u8 = 17;
const NOT_UNDERSTOOD: u8 = 18;
const ABANDONED: u8 = 19;
const FULL: u8 = 20;
const RECALL: u8 = 21;
const LIMIT: u8 = 22;
const QUERY: u8 = 23;
const COMPLETE: u8 = 24;

/// The kinds of requests.
const ACKNOWLEDGED: u8 = 1;
const WANTED: u8 = 2;
const STOP: u8 = 3;
const FINISHED: u8 = 16;
const REJECTED: u8 = 17;
const DRAIN: u8 = 18;
const PART: u8 = 19;
const RESPONSE: u8 = 20;
const READY: u8 = 21;
const STATUS: u8 = 22;
const CLOSE: u8 = 23;
const RUNNING: u8 = 24;

/// From this kind on, a record or a request states its length. So a node can pass over one that it does not know.
const SIZED: u8 = 16;
/// The most that it may state.
const SIZED_MAX: u64 = 4096;
/// How many bytes of a response one request carries.
const PART_MAX: usize = 4000;

/// What precedes each message on the link of a worker. The numbers of such a link only count its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Label {
    /// The message's number at the publisher's node.
    pub seq: Seq,
    /// How many workers have had the message before.
    pub repeats: u32,
}

impl Label {
    /// The most bytes of a label.
    pub const BYTES_MAX: usize = 15;

    /// Appends the label.
    #[inline]
    pub fn put(self, out: &mut Vec<u8>) {
        varint::put(out, self.seq.get());
        varint::put(out, self.repeats.into());
    }

    /// Takes the label from the beginning of a message.
    #[inline]
    pub fn take(message: &mut &[u8]) -> Result<Self, Malformed> {
        let seq = Seq::new(take_number(message)?);
        let repeats = take_number(message)?.try_into().map_err(|_| Malformed)?;
        Ok(Self { seq, repeats })
    }
}

/// What a worker's node answers to a [query](Note::Query).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// The count of the query.
    pub query: u64,
    /// The jobs of the link below this index have begun, or were rejected.
    pub begun_below: u64,
    /// How many jobs of all publishers the worker has begun.
    pub begun_total: u64,
    /// How many jobs of other publishers wait at the worker.
    pub others_waiting: u64,
    /// The worker waits or polls for a job, and has none to begin.
    pub is_idle: bool,
}

impl Status {
    /// Returns the bytes of the request that carries the status.
    pub fn to_request(self) -> Vec<u8> {
        let mut rest = Vec::new();
        for number in [self.begun_below, self.begun_total, self.others_waiting, self.is_idle.into()]
        {
            varint::put(&mut rest, number);
        }
        let mut request = Vec::new();
        put_sized(&mut request, STATUS, self.query, &rest);
        request
    }

    fn take(body: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(Self {
            query: take_number(body)?,
            begun_below: take_number(body)?,
            begun_total: take_number(body)?,
            others_waiting: take_number(body)?,
            is_idle: take_number(body)? != 0,
        })
    }
}

/// Appends a kind, a length, and a body that consists of a number and further bytes.
fn put_sized(out: &mut Vec<u8>, kind: u8, number: u64, rest: &[u8]) {
    let digits = (number | 1).ilog2() as usize / 7 + 1;
    out.push(kind);
    varint::put(out, (digits + rest.len()) as u64);
    varint::put(out, number);
    out.extend_from_slice(rest);
}

/// Takes a length and so many bytes. None if they are not there as a whole.
fn take_sized<'a>(bytes: &mut &'a [u8]) -> Result<Option<&'a [u8]>, Malformed> {
    match take_varint(bytes)? {
        Some(len @ ..=SIZED_MAX) => Ok(bytes.split_off(..len as usize)),
        Some(_) => Err(Malformed),
        None => Ok(None),
    }
}

/// Takes the number with which a body begins.
#[inline]
fn take_number(body: &mut &[u8]) -> Result<u64, Malformed> {
    take_varint(body)?.ok_or(Malformed)
}

/// Takes a number from the beginning of `bytes`. None if it is not there as a whole.
#[inline]
fn take_varint(bytes: &mut &[u8]) -> Result<Option<u64>, Malformed> {
    varint::take(bytes).map_err(|varint::Overflow| Malformed)
}
