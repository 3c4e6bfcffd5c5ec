//! PAIR: two sockets, both directions. Version 1 counts hops, so that a loop of devices ends.

use super::machine::{Command, ContextId, Event, Kind, Protocol, Step};
use crate::sp::error::{Error, Fault};

/// PAIR version 0, which nanomsg has: one peer, both directions. Blocks a sender while the peer is absent or full.
///
/// PAIR of either version refuses a second peer after the handshake. What that peer sends meanwhile is lost.
///
/// ```
/// # use mainspring::sp::*;
/// # let mut session = Session::new()?;
/// let (mut left, mut right) = (session.create_socket::<Pair>()?, session.create_socket::<Pair>()?);
/// left.connect(right.bind("inproc://pair")?.url())?;
/// left.send("from the left")?;
/// right.send("from the right")?;
/// assert_eq!(left.recv()?.body, "from the right");
/// assert_eq!(right.recv()?.body, "from the left");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Default)]
pub struct Pair;

impl Protocol for Pair {
    fn kind(&self) -> Kind {
        Kind::new((0x10, "pair"), (0x10, "pair"))
    }

    fn handle(&mut self, event: Event, step: &mut Step) {
        match event {
            Event::Send(_, message) => _ = step.balance(message),
            Event::Received(_, message) => step.push(Command::Deliver(message)),
            _ => {}
        }
    }

    fn check_send(&self, _: ContextId, step: &Step) -> Result<(), Error> {
        step.check_writable()
    }

    fn peers_max(&self) -> usize {
        1
    }

    fn is_lossless(&self) -> bool {
        true
    }
}

/// PAIR version 1, which is nng's default: one peer, both directions, and a hop count in each message.
#[derive(Debug, Default)]
pub struct Pair1;

impl Protocol for Pair1 {
    fn kind(&self) -> Kind {
        Kind::new((0x11, "pair1"), (0x11, "pair1"))
    }

    fn handle(&mut self, event: Event, step: &mut Step) {
        match event {
            Event::Send(_, message) => match message.header.last().unwrap_or(&0).checked_add(1) {
                Some(hops) => _ = step.balance(message.with_header(vec![0, 0, 0, hops])),
                None => step.push(Command::Dropped),
            },
            Event::Received(pipe, mut message) => step.push(match *message.body {
                [0, 0, 0, hops, ..] if hops > step.options.max_ttl => Command::Dropped,
                [0, 0, 0, _, ..] => {
                    message.header = message.body.split_to(4);
                    Command::Deliver(message)
                }
                _ => Command::Close(pipe, Fault::Malformed),
            }),
            _ => {}
        }
    }

    fn check_send(&self, _: ContextId, step: &Step) -> Result<(), Error> {
        step.check_writable()
    }

    fn peers_max(&self) -> usize {
        1
    }

    fn is_lossless(&self) -> bool {
        true
    }
}
