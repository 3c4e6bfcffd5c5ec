//! REQ: a request goes to one peer, and again to any peer until a reply comes.

use std::time::Instant;

use super::machine::{Command, ContextId, Event, Kind, Protocol, Step};
use super::questions::Questions;
use super::tags;
use crate::sp::error::{Error, Fault};
use crate::sp::message::{Message, PipeId};

pub(super) const REQ: Kind = Kind::new((0x30, "req"), (0x31, "rep"));

/// From this many pipes that have ended under one request, the request is the probable cause.
const LOSSES_REPORTED: u32 = 3;

/// Sends a request to one peer, and receives its reply. A new request cancels the old one of its context.
///
/// The socket resends a request when its pipe ends, and when the resend interval has passed. A receive that times out
/// does not cancel the request.
///
/// If further pipes end under a request, its resends pause: first for `RetryIvl`, then twice as long each time, up to
/// the resend interval. From the third pipe, the socket counts [`Fault::RequestRepeats`].
///
/// The receive fails with `RequestLost` if the pipe ends with `ReqResendIvl(None)`, or when `ReqLossesMax` pipes have
/// ended. It fails with `ReplyTooLarge` if the reply is above `RecvMaxSize`. That ends the pipe, whose other requests
/// are resent.
///
/// ```
/// # use mainspring::sp::*;
/// # let mut session = Session::new()?;
/// let (mut server, mut client) = (session.create_socket::<Rep>()?, session.create_socket::<Req>()?);
/// client.connect(server.bind("inproc://calls")?.url())?;
/// std::assert_matches!(client.recv(), Err(Error::NothingAsked));
///
/// client.send("ping")?;
/// assert_eq!(server.recv()?.body, "ping");
/// server.send("pong")?;
/// assert_eq!(client.recv()?.body, "pong");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Default)]
pub struct Req {
    requests: Questions<Pending>,
}

#[derive(Debug)]
struct Pending {
    message: Message,
    state: State,
    /// How many pipes have ended under the request.
    losses: u32,
}

#[derive(Clone, Copy, Debug)]
enum State {
    /// The request waits for a writable pipe.
    Due,
    /// The request is resent at a time. It has no pipe while it pauses after a loss.
    Waiting {
        pipe: Option<PipeId>,
        resend_at: Option<Instant>,
    },
    /// The pipe has ended, and the options allow no resend.
    Lost,
    ReplyTooLarge,
}

fn transmit(message: &Message, step: &mut Step) -> State {
    let Some(pipe) = step.balance(message.clone()) else { return State::Due };
    let resend_at = step.options.req_resend_ivl.and_then(|wait| step.now.checked_add(wait));
    step.commands.extend(resend_at.map(Command::Alarm));
    State::Waiting { pipe: Some(pipe), resend_at }
}

impl Pending {
    fn is_on(&self, pipe: PipeId) -> bool {
        matches!(self.state, State::Waiting { pipe: own, .. } if own == Some(pipe))
    }

    /// Returns the state after the end of the request's pipe.
    fn lose(&mut self, context: ContextId, step: &mut Step) -> State {
        self.losses = self.losses.saturating_add(1);
        if self.losses >= LOSSES_REPORTED {
            step.push(Command::Report(Fault::RequestRepeats));
        }

        let may_resend = step.options.req_losses_max.is_none_or(|max| self.losses < max);
        let Some(interval) = step.options.req_resend_ivl.filter(|_| may_resend) else {
            step.push(Command::Wake(context));
            return State::Lost;
        };
        if self.losses == 1 {
            return State::Due;
        }

        let factor = 2_u32.saturating_pow(self.losses - 2);
        let pause = step.options.retry_ivl.saturating_mul(factor).min(interval);
        // The jitter parts the other requests of the pipe from the one that ends it.
        let pause = pause - (pause / 4).mul_f32(fastrand::f32());
        State::Waiting { pipe: None, resend_at: step.now.checked_add(pause) }
    }
}

impl Req {
    /// Sends the requests that are due, or that went to the pipe that has closed.
    fn resend(&mut self, closed: Option<PipeId>, step: &mut Step) {
        for (context, request) in self.requests.iter_mut() {
            if closed.is_some_and(|pipe| request.is_on(pipe)) {
                request.state = request.lose(*context, step);
            }
            match request.state {
                State::Waiting { resend_at: Some(at), .. } if at > step.now => {
                    step.push(Command::Alarm(at));
                }
                State::Waiting { resend_at: Some(_), .. } | State::Due => {
                    request.state = transmit(&request.message, step);
                }
                State::Waiting { resend_at: None, .. } | State::Lost | State::ReplyTooLarge => {}
            }
        }
    }

    /// Fails the request whose reply is too large: a resend would get the same reply.
    fn refuse_reply(&mut self, pipe: PipeId, head: &[u8], step: &mut Step) {
        let asked = if let Some(&id) = head.first_chunk() {
            self.requests.with_id(u32::from_be_bytes(id))
        } else {
            // The id has not arrived. Only a request that is alone on the pipe can be blamed.
            let mut on_pipe = self.requests.iter_mut().filter(|(_, request)| request.is_on(pipe));
            on_pipe.next().filter(|_| on_pipe.next().is_none())
        };
        if let Some((context, request)) = asked {
            request.state = State::ReplyTooLarge;
            step.push(Command::Wake(*context));
        }
    }
}

impl Protocol for Req {
    fn kind(&self) -> Kind {
        REQ
    }

    fn handle(&mut self, event: Event, step: &mut Step) {
        match event {
            Event::Send(_, message) if tags::is_too_deep(&message, step) => {
                step.push(Command::Dropped);
            }
            Event::Send(_, message) if step.is_raw => _ = step.balance(message),
            Event::Send(context, message) => self.requests.ask(context, message, |message| {
                Pending { state: transmit(&message, step), message, losses: 0 }
            }),
            Event::Received(pipe, message) if step.is_raw => tags::deliver_raw(pipe, message, step),
            Event::Received(pipe, message) => {
                let Some(reply) = tags::split(pipe, message, step) else { return };
                let Some(&(context, _)) = self.requests.answered_by(&reply) else {
                    return step.push(Command::Dropped);
                };
                self.requests.remove(context);
                step.push(Command::Answer(context, reply));
            }
            Event::Left(context) => self.requests.remove(context),
            Event::TooLarge(pipe, head) => self.refuse_reply(pipe, &head, step),
            Event::Closed(pipe) => self.resend(Some(pipe), step),
            Event::Opened(_) | Event::Writable(_) | Event::Alarm => self.resend(None, step),
        }
    }

    fn check_send(&self, _: ContextId, step: &Step) -> Result<(), Error> {
        step.check_writable()
    }

    fn has_ended(&self, context: ContextId, _: &Step) -> bool {
        let state = self.requests.of(context).map(|request| request.state);
        matches!(state, Some(State::Lost | State::ReplyTooLarge))
    }

    fn check_recv(&mut self, context: ContextId, step: &Step) -> Result<(), Error> {
        match self.requests.of(context).map(|request| request.state) {
            Some(State::Lost) => {
                self.requests.remove(context);
                Err(Error::RequestLost)
            }
            Some(State::ReplyTooLarge) => {
                self.requests.remove(context);
                Err(Error::ReplyTooLarge)
            }
            None if !step.is_raw => Err(Error::NothingAsked),
            _ => Ok(()),
        }
    }
}
