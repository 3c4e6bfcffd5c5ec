//! What a socket counts.

use std::collections::BTreeMap;

use super::error::Fault;
use super::message::PipeId;

/// The statistics of a socket since its creation.
///
/// ```
/// # use mainspring::sp::*;
/// # let mut session = Session::new()?;
/// let (mut push, mut pull) = (session.create_socket::<Push>()?, session.create_socket::<Pull>()?);
/// push.connect(pull.bind("inproc://counted")?.url())?;
/// push.send("job")?;
/// pull.recv()?;
/// assert_eq!(pull.stats().received, Traffic { messages: 1, bytes: 3 });
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// What was queued on pipes. A broadcast counts once for each pipe.
    pub sent: Traffic,
    /// What was read from pipes, before any filter.
    pub received: Traffic,
    /// Messages dropped because a pipe or queue was full or gone, an answer was late, or the hops were too many.
    pub dropped: u64,
    /// Bytes that had not reached the peer's system when their pipe ended.
    pub unsent_bytes: u64,
    /// Pipes that have completed their handshake and were admitted.
    pub opened: u64,
    /// Pipes that are in their handshake now.
    pub handshakes: usize,
    /// How often a pipe ended or could not be made, by cause.
    pub faults: BTreeMap<Fault, u64>,
    /// The pipes that are open now.
    pub pipes: Vec<PipeStats>,
}

impl Stats {
    pub(super) fn count(&mut self, fault: Fault) {
        *self.faults.entry(fault).or_default() += 1;
    }
}

/// The statistics of an open pipe.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PipeStats {
    /// The pipe, as received messages name it.
    pub id: PipeId,
    /// The URL of the pipe's endpoint.
    pub url: String,
    /// The peer's address, if the transport has one.
    pub peer: Option<String>,
    /// What was queued on the pipe.
    pub sent: Traffic,
    /// What was read from the pipe.
    pub received: Traffic,
    /// Messages dropped because the pipe was full.
    pub dropped: u64,
    /// Bytes that wait to be written now.
    pub queued_bytes: usize,
}

/// An amount of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Their number.
    pub messages: u64,
    /// Their size, with protocol headers and without framing.
    pub bytes: u64,
}

impl Traffic {
    pub(super) fn add(&mut self, bytes: usize) {
        self.messages += 1;
        self.bytes += bytes as u64;
    }
}
