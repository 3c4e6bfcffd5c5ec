//! PUSH and PULL: each message goes to one peer.

use super::machine::{Command, ContextId, Event, Kind, Protocol, Step};
use crate::sp::error::Error;

const PUSH: Kind = Kind::new((0x50, "push"), (0x51, "pull"));

/// Sends each message to one peer, by priority and then in turn. Blocks while no peer can take it.
#[derive(Debug, Default)]
pub struct Push;

impl Protocol for Push {
    fn kind(&self) -> Kind {
        PUSH
    }

    fn handle(&mut self, event: Event, step: &mut Step) {
        if let Event::Send(_, message) = event {
            step.balance(message);
        }
    }

    fn check_send(&self, _: ContextId, step: &Step) -> Result<(), Error> {
        step.check_writable()
    }

    fn check_recv(&mut self, _: ContextId, _: &Step) -> Result<(), Error> {
        Err(Error::Unsupported("receive"))
    }
}

/// Receives from all pushing peers, by priority and then in turn.
#[derive(Debug, Default)]
pub struct Pull;

impl Protocol for Pull {
    fn kind(&self) -> Kind {
        PUSH.peer()
    }

    fn handle(&mut self, event: Event, step: &mut Step) {
        if let Event::Received(_, message) = event {
            step.push(Command::Deliver(message));
        }
    }
}
