//! PUSH and PULL: each message goes to one peer.

use super::machine::{Command, ContextId, Event, Kind, Protocol, Step};
use crate::sp::error::Error;

const PUSH: Kind = Kind::new((0x50, "push"), (0x51, "pull"));

/// Sends each message to one peer, by priority and then round-robin. Blocks while no peer can take it.
///
/// ```
/// # use {mainspring::sp::*, std::time::Duration};
/// # let mut session = Session::new()?;
/// let mut jobs = session.create_socket::<Push>()?;
/// let (mut one, mut other) = (session.create_socket::<Pull>()?, session.create_socket::<Pull>()?);
/// jobs.connect(one.bind("inproc://one")?.url())?;
/// jobs.connect(other.bind("inproc://other")?.url())?;
/// jobs.wait_until(Duration::from_secs(60), |stats| stats.pipes.len() == 2)?;
///
/// jobs.send("wash")?;
/// jobs.send("dry")?;
/// assert_ne!(one.recv()?.body, other.recv()?.body); // one job each
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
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

    fn is_lossless(&self) -> bool {
        true
    }
}

/// Receives from all pushing peers, by priority and then round-robin.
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
