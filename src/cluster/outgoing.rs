//! Writes the messages of this member, and hands them to the runtime.

use super::config::Config;
use super::identity::Identity;
use super::news::News;
use super::runtime::Runtime;
use super::table::{ME, Metadata, Table};
use super::wire::{Claim, Header, Item, Kind};

/// A datagram that is to be sent.
#[derive(Clone, Copy)]
pub(super) struct Datagram {
    pub(super) kind: Kind,
    /// The place of the receiver.
    pub(super) to: u32,
    /// See [`Header::number`].
    pub(super) number: u32,
}

impl Datagram {
    /// A datagram that only carries news.
    pub(super) fn gossip(to: u32) -> Self {
        Self { kind: Kind::Gossip, to, number: 0 }
    }
}

/// Borrows the parts that a message is made of. Sending changes nothing but the counts of the news.
pub(super) struct Outgoing<'a, T: Identity> {
    pub(super) config: &'a Config,
    pub(super) cluster: u32,
    pub(super) members: &'a mut Table<T>,
    pub(super) news: &'a mut News,
    pub(super) runtime: &'a mut dyn Runtime<T>,
}

impl<T: Identity> Outgoing<'_, T> {
    fn begin_message(&self, kind: Kind, number: u32, target: Option<T>) -> Vec<u8> {
        let header = Header { kind, from: self.members.claim(ME), number, target };
        let mut message = Vec::with_capacity(64);
        header.encode(self.cluster, &mut message);
        message
    }

    // ── datagrams ──────────────────────────────────────────────────────────────────────────────────────────

    /// Sends a datagram, with as much news as fits.
    pub(super) fn send(self, datagram: Datagram) {
        let message = self.begin_message(datagram.kind, datagram.number, None);
        self.send_with_news(datagram.to, message);
    }

    /// Asks a member to ping the target of a probe.
    pub(super) fn request_ping(self, to: u32, target: T, number: u32) {
        let message = self.begin_message(Kind::PingRequest, number, Some(target));
        self.send_with_news(to, message);
    }

    /// Begins an exchange.
    pub(super) fn send_digest(self, to: u32) {
        let number = self.news.digest(self.members);
        self.send(Datagram { kind: Kind::Digest, to, number });
    }

    fn send_with_news(self, to: u32, mut message: Vec<u8>) {
        if self.members[to].life > 0 && !self.members[to].is_well() {
            // So the receiver can answer at once, and the suspicion ends.
            Item::Claim(self.members.claim(to)).encode(&mut message);
        }
        self.news.fill(&mut message, self.members, self.config);
        self.runtime.send_to(self.members[to].id.clone(), &message);
    }

    // ── messages over a connection ─────────────────────────────────────────────────────────────────────────

    /// Sends a short message, with what there is to say of this member.
    pub(super) fn stream(self, kind: Kind, to: T, number: u32) {
        let mut message = self.begin_message(kind, number, None);
        Item::Claim(self.members.claim(ME)).encode(&mut message);
        self.runtime.send_stream(to, &message);
    }

    /// Sends all that this member knows.
    pub(super) fn send_state(self, kind: Kind, to: T) {
        let mut message = self.begin_message(kind, 0, None);
        for claim in self.members.claims(|entry| entry.life > 0) {
            Item::Claim(claim).encode(&mut message);
        }
        self.news.append_broadcasts(&mut message);
        self.runtime.send_stream(to, &message);
    }

    /// Asks for the metadata of the members at these places.
    pub(super) fn request_metadata(self, to: T, places: impl Iterator<Item = u32>) {
        let mut message = self.begin_message(Kind::MetadataRequest, 0, None);
        for place in places {
            Item::Claim(self.members.claim(place)).encode(&mut message);
        }
        self.runtime.send_stream(to, &message);
    }

    /// Sends the metadata of members of which the receiver knows an earlier version.
    pub(super) fn send_metadata(self, to: T, known: impl Iterator<Item = Claim<T>>) {
        let mut message = self.begin_message(Kind::Gossip, 0, None);
        let header_len = message.len();
        for claim in known {
            if let Some(place) = self.members.find(&claim.id)
                && let Some(Metadata { version, data }) = self.members.metadata(place)
                && *version > claim.metadata
            {
                let life = self.members[place].life;
                let item = Item::Metadata { id: claim.id, life, version: *version, data };
                item.encode(&mut message);
            }
        }

        if message.len() > header_len {
            self.runtime.send_stream(to, &message);
        }
    }
}
