//! PUB and SUB: each message goes to all peers, which filter it by its first bytes.

use std::collections::BTreeSet;
use std::ops::Bound::{Included, Unbounded};

use super::machine::{Command, ContextId, Event, Kind, Protocol, Step};
use crate::sp::error::Error;
use crate::sp::message::Message;

const PUB: Kind = Kind::new((0x20, "pub"), (0x21, "sub"));

/// Sends each message to all subscribers. Never blocks: a full pipe misses the message.
#[derive(Debug, Default)]
pub struct Pub;

impl Protocol for Pub {
    fn kind(&self) -> Kind {
        PUB
    }

    fn handle(&mut self, event: Event, step: &mut Step) {
        if let Event::Send(_, message) = event {
            step.push(Command::Broadcast(message));
        }
    }

    fn check_recv(&mut self, _: ContextId, _: &Step) -> Result<(), Error> {
        Err(Error::Unsupported("receive"))
    }

    fn check_send(&self, _: ContextId, _: &Step) -> Result<(), Error> {
        Ok(())
    }
}

/// Receives the published messages that begin with a subscribed prefix. A raw socket receives all.
///
/// ```
/// # use {mainspring::sp::*, std::time::Duration};
/// # let mut session = Session::new()?;
/// let (mut news, mut reader) = (session.create_socket::<Pub>()?, session.create_socket::<Sub>()?);
/// reader.subscribe("sport/")?;
/// reader.connect(news.bind("inproc://news")?.url())?;
/// news.wait_until(Duration::from_secs(60), |stats| stats.pipes.len() == 1)?;
///
/// news.send("weather/rain")?;
/// news.send("sport/goal")?;
/// assert_eq!(reader.recv()?.body, "sport/goal");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Default)]
pub struct Sub {
    /// The subscribed prefixes.
    pub prefixes: BTreeSet<Vec<u8>>,
}

impl Sub {
    fn matches(&self, mut body: &[u8]) -> bool {
        // A prefix of the body is also a prefix of everything that sorts between the two. So if the nearest entry does
        // not match, only the part that it shares with the body still can.
        let before = |body| self.prefixes.range::<[u8], _>((Unbounded, Included(body)));
        while let Some(nearest) = before(body).next_back() {
            let shared = nearest.iter().zip(body).take_while(|(a, b)| a == b).count();
            if shared == nearest.len() {
                return true;
            }
            body = &body[..shared];
        }
        false
    }
}

impl Protocol for Sub {
    fn kind(&self) -> Kind {
        PUB.peer()
    }

    fn handle(&mut self, event: Event, step: &mut Step) {
        if let Event::Received(_, message) = event
            && (step.is_raw || self.matches(&message))
        {
            step.push(Command::Deliver(message));
        }
    }

    /// Filters again: the subscription may have ended while the message was queued.
    fn take(&mut self, _: ContextId, message: &mut Message, step: &Step) -> bool {
        step.is_raw || self.matches(message)
    }
}
