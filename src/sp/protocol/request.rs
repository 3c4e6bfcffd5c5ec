//! REQ: a request goes to one peer, and again to any peer until a reply comes.

use std::time::Instant;

use super::machine::{Command, ContextId, Event, Kind, Protocol, Step};
use super::questions::Questions;
use super::tags;
use crate::sp::error::Error;
use crate::sp::message::{Message, PipeId};

pub(super) const REQ: Kind = Kind::new((0x30, "req"), (0x31, "rep"));

/// Sends a request to one peer, and receives its reply. A new request cancels the old one of its context.
///
/// The socket resends a request when its pipe ends, and when the resend interval has passed. A receive that times out
/// does not cancel the request.
///
/// ```
/// # use mainspring::sp::*;
/// # let mut session = Session::new()?;
/// let (mut server, mut client) = (session.create_socket::<Rep>()?, session.create_socket::<Req>()?);
/// client.connect(server.bind("inproc://calls")?.url())?;
/// assert!(matches!(client.recv(), Err(Error::NothingAsked)));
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
}

#[derive(Clone, Copy, Debug)]
enum State {
    /// The request waits for a writable pipe.
    Due,
    Sent {
        pipe: PipeId,
        resend_at: Option<Instant>,
    },
    /// The pipe has ended, and resending is switched off.
    Lost,
}

fn transmit(message: &Message, step: &mut Step) -> State {
    let Some(pipe) = step.balance(message.clone()) else { return State::Due };
    let resend_at = step.options.req_resend_ivl.and_then(|wait| step.now.checked_add(wait));
    step.commands.extend(resend_at.map(Command::Alarm));
    State::Sent { pipe, resend_at }
}

impl Req {
    /// Sends the requests that are due, or that went to the pipe that has closed.
    fn resend(&mut self, closed: Option<PipeId>, step: &mut Step) {
        for (context, Pending { message, state }) in self.requests.iter_mut() {
            *state = match *state {
                State::Sent { pipe, .. } if Some(pipe) == closed => {
                    if step.options.req_resend_ivl.is_some() {
                        transmit(message, step)
                    } else {
                        step.push(Command::Wake(*context));
                        State::Lost
                    }
                }
                State::Sent { resend_at: Some(at), .. } if at > step.now => {
                    step.push(Command::Alarm(at));
                    continue;
                }
                State::Sent { resend_at: Some(_), .. } | State::Due => transmit(message, step),
                State::Sent { resend_at: None, .. } | State::Lost => continue,
            };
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
                Pending { state: transmit(&message, step), message }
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
            Event::Closed(pipe) => self.resend(Some(pipe), step),
            Event::Opened(_) | Event::Writable(_) | Event::Alarm => self.resend(None, step),
        }
    }

    fn check_send(&self, _: ContextId, step: &Step) -> Result<(), Error> {
        step.check_writable()
    }

    fn has_ended(&self, context: ContextId, _: &Step) -> bool {
        self.requests.of(context).is_some_and(|request| matches!(request.state, State::Lost))
    }

    fn check_recv(&mut self, context: ContextId, step: &Step) -> Result<(), Error> {
        match self.requests.of(context).map(|request| request.state) {
            Some(State::Lost) => {
                self.requests.remove(context);
                Err(Error::RequestLost)
            }
            None if !step.is_raw => Err(Error::NothingAsked),
            _ => Ok(()),
        }
    }
}
