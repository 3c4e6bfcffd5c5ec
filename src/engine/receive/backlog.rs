//! What a receiver has yet to read, as other threads see it.

use super::address::Address;
use super::endpoint::IncomingLane;
use crate::engine::clock::Seq;

/// The messages that had been sent to a receiver at one moment, with or without sequence numbers.
pub(crate) struct Backlog(Vec<(IncomingLane, u64)>);

impl Backlog {
    /// Whether the receiver has received all of them that it will ever get.
    pub(crate) fn is_received(&self) -> bool {
        self.0.iter().all(|(lane, sent)| {
            let counts = lane.counts();
            counts.received >= counts.sent.min(*sent)
        })
    }
}

impl<T: Send + 'static> Address<T> {
    pub(crate) fn backlog(&self) -> Backlog {
        let with_count = |lane: IncomingLane| {
            let sent = lane.counts().sent;
            (lane, sent)
        };
        Backlog(self.endpoint.lanes().into_iter().map(with_count).collect())
    }

    /// How many messages were sent to the receiver, and not received.
    pub(crate) fn unread(&self) -> u64 {
        self.endpoint.depth()
    }

    /// How many broadcasts were sent to the receiver, and have no sequence numbers.
    pub(crate) fn unassigned_broadcasts(&self) -> u64 {
        let of_groups = self.endpoint.lanes().into_iter().filter(|lane| lane.cursor.is_some());
        of_groups.map(|lane| lane.counts()).map(|it| it.sent.saturating_sub(it.assigned)).sum()
    }

    /// Runs a pass. Returns the sequence number of the last event that the receiver was given.
    pub(crate) fn assign_sent(&self) -> Seq {
        self.shard.await_pass(|| true);
        Seq::new(self.endpoint.inbox.last_seq())
    }

    /// Whether the receiver was dropped.
    pub(crate) fn has_left(&self) -> bool {
        self.endpoint.has_left()
    }

    /// Raises what [`Receiver::missed`](crate::Receiver::missed) returns.
    pub(crate) fn add_missed(&self, count: u64) {
        self.endpoint.add_missed(count);
    }
}
