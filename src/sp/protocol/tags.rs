//! The header of requests, surveys and their answers: a stack of 32-bit tags.
//!
//! ```text
//!   0 pipe id │ 0 pipe id │ 1 request id │ body
//!   the last    the first   the asker
//!   device      device
//! ```
//!
//! Each device pushes the pipe of the question, and pops it from the answer. Only the bottom tag has its top bit set.

use super::machine::{Command, Step};
use crate::sp::error::Fault;
use crate::sp::message::{Message, PipeId};

pub(super) const SIZE: usize = 4;
pub(super) const BOTTOM: u32 = 1 << 31;

/// Moves the tags from the body to the header. Closes the pipe if the bottom tag is missing.
pub(super) fn split(pipe: PipeId, mut message: Message, step: &mut Step) -> Option<Message> {
    let (tags, _) = message.body.as_chunks::<SIZE>();
    let Some(bottom) = tags.iter().position(|tag| u32::from_be_bytes(*tag) & BOTTOM != 0) else {
        step.push(Command::Close(pipe, Fault::Malformed));
        return None;
    };
    message.header = message.body.split_to((bottom + 1) * SIZE);
    Some(message)
}

/// Returns the top tag.
pub(super) fn top(message: &Message) -> Option<u32> {
    message.header.first_chunk().copied().map(u32::from_be_bytes)
}

/// Returns whether the message has made more hops than the socket allows.
pub(super) fn is_too_deep(message: &Message, step: &Step) -> bool {
    message.header.len() > usize::from(step.options.max_ttl) * SIZE
}

/// Delivers an answer to a raw socket, whatever its id is.
pub(super) fn deliver_raw(pipe: PipeId, message: Message, step: &mut Step) {
    if let Some(answer) = split(pipe, message, step) {
        step.push(Command::Deliver(answer));
    }
}
