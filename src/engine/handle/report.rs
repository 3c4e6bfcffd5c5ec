//! `Closing`: the report on a closed engine.

use std::fmt;

use crate::engine::clock::Seq;
use crate::engine::receive::Endpoint;

/// A report on a closed engine: what was not received, and why. Returned by [`Engine::close`](crate::Engine::close).
///
/// It prints as text, with a line for each receiver that left something. [Embedding](crate::manual::embedding#closing)
/// says how a program ends.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
#[must_use = "it tells whether anything was left"]
pub struct Closing {
    /// The last sequence number that was assigned.
    pub clock: Seq,
    /// The receivers that did not receive everything that was sent to them, or did not [finish](Left::unfinished) it.
    pub left: Vec<Left>,
    /// How many messages were dropped with their receivers during the close.
    pub discarded: u64,
    /// How many messages were dropped with their receivers before the close began.
    ///
    /// A receiver that was dropped while it had unread messages is the cause, also if its thread has panicked. So is a
    /// journal that has failed before it had stored them, and a worker with a `Progress` that has panicked at a
    /// message. What a removed member of a group has missed is not counted: see
    /// [`ReceiverStats::missed`](crate::ReceiverStats::missed).
    pub discarded_before: u64,
}

/// The messages that were sent to a receiver, and that it has not received or not finished.
///
/// A receiver that was dropped has nothing unfinished, also if its thread has panicked.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Left {
    /// The receiver.
    pub receiver: Holder,
    /// How many messages have a number and were not received. The receiver can still read those that were handed out.
    pub unread: u64,
    /// How many messages have no number, and never get one.
    ///
    /// This can include a message that returns to its sender at this moment.
    pub unnumbered: u64,
    /// The receiver has received everything, but has not handled all of it.
    ///
    /// That is known only if the program holds a [`Progress`](crate::Progress) of the receiver.
    pub unfinished: bool,
    /// The receivers that blocked these messages: the receiver itself, since no receiver keeps a message from another.
    pub held_by: Vec<Holder>,
}

/// Names a receiver in a report.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Holder {
    /// The receiver's id: [`Address::id`](crate::Address::id).
    pub id: u64,
    /// The receiver's name, if it was given one.
    pub name: Option<Box<str>>,
}

impl Closing {
    /// Returns whether everything that was sent was received, since the engine was made.
    ///
    /// A member of a group that was dropped with unread broadcasts makes this false. The broadcasts that a member has
    /// skipped do not. To judge only the close itself, read [`left`](Self::left) and [`discarded`](Self::discarded).
    pub fn is_clean(&self) -> bool {
        self.left.is_empty() && self.discarded == 0 && self.discarded_before == 0
    }
}

impl fmt::Display for Closing {
    /// Writes a line for each receiver that left something, and one for each count of dropped messages.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { clock, left, discarded, discarded_before } = self;
        if self.is_clean() {
            return write!(f, "all received up to {clock}");
        }
        let mut line = "";
        for Left { receiver, unread, unnumbered, unfinished, held_by } in left {
            write!(f, "{line}{receiver}: {unread} not received, {unnumbered} without a number")?;
            if *unfinished {
                f.write_str(", not all handled")?;
            }
            for (nth, holder) in held_by.iter().enumerate() {
                write!(f, "{} {holder}", if nth == 0 { "; held by" } else { "," })?;
            }
            line = "\n";
        }
        if *discarded > 0 {
            write!(f, "{line}{discarded} not received by receivers that have gone")?;
            line = "\n";
        }
        if *discarded_before > 0 {
            write!(f, "{line}{discarded_before} not received by receivers that had gone before")?;
        }
        Ok(())
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => f.write_str(name),
            None => write!(f, "receiver {}", self.id),
        }
    }
}

impl Left {
    /// Returns what a receiver has left, if anything.
    pub(super) fn at(endpoint: &Endpoint) -> Option<Self> {
        let (all, numbered) = endpoint.left_unread();
        let holder = || Holder { id: endpoint.id, name: endpoint.name.clone() };
        (all > 0 || endpoint.is_unfinished()).then(|| Self {
            receiver: holder(),
            unread: numbered,
            unnumbered: all - numbered,
            unfinished: all == 0,
            held_by: vec![holder()],
        })
    }
}
