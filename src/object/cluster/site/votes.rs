//! How a node gets its [permit](crate::object::permit) in a cluster with a quorum, and how it votes.
//!
//! The choice of the home is the same with and without a quorum. A voter votes for the home that it follows. A home
//! without a majority elects no exposer.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{Peer, Seat, Site};
use crate::object::link::wire::Frame;
use crate::object::permit::{Quorum, end_of};
use crate::object::shared::Shared;
use crate::object::table::Table;

/// A node asks so often in the time of a lease.
const ROUNDS: u32 = 6;

/// All durations here are times since boot.
pub(super) struct Votes {
    quorum: Quorum,
    /// The name of this node, if it is a voter.
    voter: Option<String>,
    /// The home that has this node's vote. None at the start: the node may have voted in its life before.
    promised_to: Option<u64>,
    promised_until: Duration,
    /// At the home: the ends of the votes, by voter.
    received: BTreeMap<String, Duration>,
    /// The end of a permit that this node has given up. Its members may have permits until then.
    given_up_until: Duration,
    /// Whether the permit held when the site looked last.
    was_permitted: bool,
    next_round: Instant,
}

impl Votes {
    pub(super) fn new(shared: &Shared, name: &str) -> Option<Self> {
        let quorum = shared.permit.as_ref()?.quorum.clone();
        Some(Self {
            voter: quorum.voters.get(name).cloned(),
            promised_to: None,
            promised_until: shared.since_boot() + quorum.lease,
            received: BTreeMap::new(),
            given_up_until: Duration::ZERO,
            was_permitted: false,
            next_round: shared.now(),
            quorum,
        })
    }

    pub(super) fn next_round(&self) -> Instant {
        self.next_round
    }

    /// Returns whether this node votes for a home.
    fn promise(&mut self, home: u64, now: Duration) -> bool {
        let is_free = self.promised_to == Some(home) || self.promised_until <= now;
        if is_free {
            (self.promised_to, self.promised_until) = (Some(home), now + self.quorum.lease);
        }
        is_free && self.voter.is_some()
    }

    /// Counts a vote. Returns until when the home has a majority.
    fn count(&mut self, voter: &str, asked: Duration, now: Duration) -> Option<Duration> {
        let voter = self.quorum.voters.get(voter)?.clone();
        self.received.insert(voter, end_of(asked.min(now), self.quorum.lease));

        let mut ends: Vec<_> = self.received.values().copied().collect();
        ends.sort_unstable_by(|one, other| other.cmp(one));
        ends.get(self.quorum.voters.len() / 2).copied().filter(|_| self.given_up_until <= now)
    }
}

impl Site {
    /// Ends a permit that has run out, and asks for the next one when that is due.
    pub(super) fn keep_permit(&mut self, now: Instant) {
        self.check_permit();
        let Some(votes) = self.votes.as_mut().filter(|it| it.next_round <= now) else { return };
        let since_boot = self.shared.since_boot();
        let is_home = matches!(self.seat, Seat::Here);
        let own = votes.voter.clone().filter(|_| is_home && votes.promise(self.id, since_boot));
        if let Some(until) = own.and_then(|own| votes.count(&own, since_boot, since_boot)) {
            self.extend_permit(until);
        }
        self.peers
            .keys()
            .copied()
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|key| self.ask_peer(key));
        self.shared.with(Table::expire_permits);

        // A round comes at the end of the permit, too, so that the sinks end in time.
        let Some(votes) = &mut self.votes else { return };
        let left = self.shared.permit_left().filter(|left| !left.is_zero());
        let pause = left.unwrap_or(Duration::MAX).min(votes.quorum.lease / ROUNDS);
        votes.next_round = self.shared.now() + pause;
    }

    /// Asks a peer for its vote, or the home for a permit.
    pub(super) fn ask_peer(&mut self, key: u64) {
        let Some(votes) = &self.votes else { return };
        let Some(Peer { name, link: Some(link), waker, session, .. }) = self.peers.get_mut(&key)
        else {
            return;
        };
        let now = self.shared.since_boot();
        match self.seat {
            Seat::Here if session.is_some() && votes.quorum.voters.contains(name) => {
                Frame::AskVote(now).write(&mut link.out);
            }
            Seat::At(home, Some(_)) if home == key => Frame::AskPermit(now).write(&mut link.out),
            _ => return,
        }
        waker.wake_by_ref();
    }

    /// Handles `AskVote`, `Vote` and `Permit`.
    pub(super) fn handle_permit(&mut self, key: u64, frame: &Frame) {
        let Some(votes) = &mut self.votes else { return };
        let Some(Peer { id, name, link: Some(link), .. }) = self.peers.get_mut(&key) else {
            return;
        };
        let now = self.shared.since_boot();
        let until = match (frame, &self.seat) {
            (Frame::AskVote(asked), Seat::At(home, _)) if *home == key => {
                if votes.promise(*id, now) {
                    Frame::Vote(*asked).write(&mut link.out);
                }
                None
            }
            (Frame::Vote(asked), Seat::Here) => votes.count(name, *asked, now),
            (Frame::Permit { asked, time }, Seat::At(home, Some(uplink)))
                if *home == key && uplink.is_ready =>
            {
                Some(end_of(now.min(*asked), votes.quorum.lease.min(*time)))
            }
            _ => None,
        };
        until.into_iter().for_each(|until| self.extend_permit(until));
    }

    fn extend_permit(&mut self, until: Duration) {
        let Some(votes) = &mut self.votes else { return };
        // A permit that has run out is not extended before `check_permit` has seen that.
        let has_lapsed = |before| votes.was_permitted && before <= self.shared.since_boot();
        let extended = |before| if has_lapsed(before) { before } else { until.max(before) };
        let holds = self.shared.set_permit(extended);
        votes.was_permitted |= holds;
        if let Some(left) = self.shared.permit_left().filter(|left| !left.is_zero()) {
            votes.next_round = votes.next_round.min(self.shared.now() + left);
        }
        self.wake_links();
    }

    /// The end of a permit has made all states stale. A member attaches again, to hear which ones are live.
    fn check_permit(&mut self) {
        let Some(votes) = &mut self.votes else { return };
        let is_permitted = self.shared.check_permit();
        let has_lapsed = std::mem::replace(&mut votes.was_permitted, is_permitted) && !is_permitted;
        if has_lapsed
            && !self.is_leaving
            && let Seat::At(home, Some(_)) = self.seat
        {
            self.follow(home, self.office);
        }
    }

    /// A permit rests on one home, and ends with it.
    pub(super) fn end_permit(&mut self) {
        let Some(votes) = &mut self.votes else { return };
        votes.received.clear();
        votes.was_permitted = self.shared.set_permit(|until| {
            votes.given_up_until = votes.given_up_until.max(until);
            Duration::ZERO
        });
    }
}
