//! A link: the messages of one publisher's node for one subscription, exactly once and in order, over any number of
//! connections.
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
//! # Records, from the publisher to the subscriber
//!
//! Numbers are *varints*: seven bits a byte, the lowest first, and the highest bit set in all bytes but the last.
//!
//! | bytes | content |
//! |---|---|
//! | 1 to 10 | how much the message's sequence number is above that of the message before; 0 in any other record |
//! | 1 to 10 | the length of the message |
//! | – | the message |
//!
//! The first message counts from the number at which the link has joined. The bytes 0, 1 and a varint are the clock:
//! every message for the link up to this number came before. The publisher ends the link by a reset of the stream, with
//! the reason as its code.
//!
//! # Requests, from the subscriber to the publisher
//!
//! | bytes | content |
//! |---|---|
//! | 1, varint | the subscriber has handled so many messages of the link |
//! | 2, varint | it waits for the clock to reach this number |
//! | 3 | it wants no more messages than those that were sent to it by now |
//! | 4 | it cannot decode a message, and ends the link |
//!
//! When the subscriber ends its half of the stream, the link is over.

mod incoming;
mod outgoing;

pub use incoming::{Incoming, Record, Unreadable};
pub use outgoing::{Outgoing, Request};

/// What has arrived is not of this format, or contradicts what came before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// The kind of record that is no message.
const CLOCK: u8 = 1;

/// The kinds of requests.
const ACKNOWLEDGED: u8 = 1;
const WANTED: u8 = 2;
const STOP: u8 = 3;
const UNDECODABLE: u8 = 4;

fn put_varint(out: &mut impl Extend<u8>, mut value: u64) {
    while value >= 0x80 {
        out.extend([value as u8 | 0x80]);
        value >>= 7;
    }
    out.extend([value as u8]);
}

/// Takes a number from the beginning of `bytes`. None if it is not there as a whole.
#[inline]
fn take_varint(bytes: &mut &[u8]) -> Result<Option<u64>, Malformed> {
    if let [byte @ ..0x80, rest @ ..] = *bytes {
        *bytes = rest;
        return Ok(Some(u64::from(*byte)));
    }
    let mut value = 0;
    for (index, &byte) in bytes.iter().enumerate().take(10) {
        let bits = u64::from(byte & 0x7f);
        if index == 9 && bits > 1 {
            return Err(Malformed);
        }
        value |= bits << (7 * index);
        if byte < 0x80 {
            *bytes = &bytes[index + 1..];
            return Ok(Some(value));
        }
    }
    if bytes.len() >= 10 { Err(Malformed) } else { Ok(None) }
}
