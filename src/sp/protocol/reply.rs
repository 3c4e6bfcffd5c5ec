//! REP and RESPONDENT: an answer goes back the way that its question came.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};

use super::machine::{Command, ContextId, Event, Kind, Protocol, Step};
use super::request::REQ;
use super::survey::SURVEYOR;
use super::tags;
use crate::sp::error::Error;
use crate::sp::message::{Message, PipeId};

/// Receives requests, and replies to the last one that the context has received.
pub type Rep = Replier<false>;

/// Receives surveys, and may answer the last one that the context has received.
pub type Respondent = Replier<true>;

/// The machine of [`Rep`] and [`Respondent`], which differ only in their handshake.
///
/// A send never blocks. While a pipe is full, the socket takes no questions from it. An answer whose pipe is gone is
/// dropped.
///
/// # Raw sockets
///
/// A raw REP or RESPONDENT, as in a device, has many unanswered requests. So each pipe has a *window*:
///
/// - The requests of a pipe wait while the expected replies amount to half of the memory limit below. The socket
///   expects the size of the pipe's largest recent reply. Before the first reply, the window is 64 requests.
/// - After 250 ms without a reply, a closed window forgets its requests and doubles. So a worker may lose requests, and
///   a program may take any number before it answers one.
/// - Memory has a limit: the socket drops replies when 64 MiB wait behind a pipe's `SendBuffer`. A client that reads
///   slowly reaches it only if the replies are far larger than expected, or if they come after such a pause.
#[derive(Debug, Default)]
pub struct Replier<const SURVEYS: bool> {
    /// The tags of each context's unanswered question, with its pipe on top.
    backtraces: BTreeMap<ContextId, Bytes>,
}

impl<const SURVEYS: bool> Protocol for Replier<SURVEYS> {
    fn kind(&self) -> Kind {
        if SURVEYS { SURVEYOR.peer() } else { REQ.peer() }
    }

    fn handle(&mut self, event: Event, step: &mut Step) {
        match event {
            Event::Received(pipe, message) => {
                let Some(question) = tags::split(pipe, message, step) else { return };
                if tags::is_too_deep(&question, step) {
                    return step.push(Command::Dropped);
                }
                let backtrace = [&pipe.0.to_be_bytes()[..], &question.header].concat();
                step.push(Command::Deliver(question.with_header(backtrace)));
            }
            Event::Send(context, mut answer) => {
                if !step.is_raw {
                    answer.header = self.backtraces.remove(&context).unwrap_or_default();
                }
                let Some(pipe) = tags::top(&answer) else { return step.push(Command::Dropped) };
                answer.header.advance(tags::SIZE);
                step.push(Command::Offer(PipeId(pipe), answer));
            }
            Event::Left(context) => _ = self.backtraces.remove(&context),
            _ => {}
        }
    }

    fn check_send(&self, context: ContextId, step: &Step) -> Result<(), Error> {
        let knows_the_way = step.is_raw || self.backtraces.contains_key(&context);
        if knows_the_way { Ok(()) } else { Err(Error::NothingToAnswer) }
    }

    fn take(&mut self, context: ContextId, question: &mut Message, step: &Step) -> bool {
        if !step.is_raw {
            self.backtraces.insert(context, question.header.clone());
        }
        true
    }

    fn is_replier(&self) -> bool {
        true
    }
}
