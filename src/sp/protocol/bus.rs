//! BUS: each message goes to all direct peers.

use super::machine::{Command, ContextId, Event, Kind, Protocol, Step};
use crate::sp::error::Error;

/// Sends to and receives from all direct peers. Never blocks a sender: a full pipe misses the message.
///
/// A received message that is sent again does not go back to its origin.
///
/// ```
/// # use {mainspring::sp::*, std::time::Duration};
/// # let mut session = Session::new()?;
/// let mut hub = session.create_socket::<Bus>()?;
/// let (mut left, mut right) = (session.create_socket::<Bus>()?, session.create_socket::<Bus>()?);
/// hub.connect(left.bind("inproc://left")?.url())?;
/// hub.connect(right.bind("inproc://right")?.url())?;
/// hub.wait_until(Duration::from_secs(60), |stats| stats.pipes.len() == 2)?;
///
/// hub.send("hello")?;
/// assert_eq!(left.recv()?.body, "hello");
/// assert_eq!(right.recv()?.body, "hello");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Default)]
pub struct Bus;

impl Protocol for Bus {
    fn kind(&self) -> Kind {
        Kind::new((0x70, "bus"), (0x70, "bus"))
    }

    fn handle(&mut self, event: Event, step: &mut Step) {
        match event {
            Event::Send(_, message) => step.push(Command::Broadcast(message)),
            Event::Received(_, message) => step.push(Command::Deliver(message)),
            _ => {}
        }
    }

    fn check_send(&self, _: ContextId, _: &Step) -> Result<(), Error> {
        Ok(())
    }
}
