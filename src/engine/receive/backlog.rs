//! What a receiver has yet to read, as other threads see it.

use std::collections::HashMap;

use super::address::Address;
use super::endpoint::Endpoint;
use crate::engine::clock::Seq;
use crate::engine::lane::LaneView;
use crate::sync::Arc;

/// The messages that had been sent to a receiver at one moment, with or without sequence numbers.
pub(crate) struct Backlog {
    endpoint: Arc<Endpoint>,
    /// The lanes with such messages, by the addresses of their states.
    lanes: HashMap<usize, LaneView>,
}

fn address_of(lane: &LaneView) -> usize {
    Arc::as_ptr(&lane.source.state).addr()
}

impl Backlog {
    /// Whether the receiver has received all of them that it will ever get.
    pub(crate) fn is_received(&self) -> bool {
        self.endpoint.views().iter().all(|now| {
            let sent = self.lanes.get(&address_of(now)).map_or(0, |then| then.counts.sent);
            now.counts.received >= now.counts.sent.min(sent)
        })
    }
}

impl<T: Send + 'static> Address<T> {
    pub(crate) fn backlog(&self) -> Backlog {
        let unread = self.endpoint.views().into_iter().filter(|lane| lane.counts.depth() > 0);
        Backlog {
            endpoint: self.endpoint.clone(),
            lanes: unread.map(|lane| (address_of(&lane), lane)).collect(),
        }
    }

    /// How many messages were sent to the receiver, and not received.
    pub(crate) fn unread(&self) -> u64 {
        self.endpoint.depth()
    }

    /// How many broadcasts were sent to the receiver, and have no sequence numbers.
    pub(crate) fn unassigned_broadcasts(&self) -> u64 {
        let counts = self.endpoint.memberships().into_iter().map(|cursor| cursor.counts(&|| true));
        counts.map(|it| it.sent.saturating_sub(it.assigned)).sum()
    }

    /// Runs a pass. Returns the sequence number of the last event that the receiver was given.
    pub(crate) fn assign_sent(&self) -> Seq {
        self.shard.await_pass(|| true);
        // The inbox last: it has the number of a member that is attached again meanwhile.
        let of_groups =
            self.endpoint.memberships().iter().map(|it| it.last_seq_if_detached()).max();
        Seq::new(self.endpoint.inbox.last_known_seq().max(of_groups.unwrap_or(0)))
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
