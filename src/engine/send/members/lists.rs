//! The lists of a group: which receivers are its members, and which have been.

use std::collections::BTreeMap;
use std::sync::Weak;

use super::{MemberOptions, Selectable};
use crate::engine::lane::{Cursor, ExplicitSeqs};
use crate::engine::receive::Endpoint;
use crate::engine::wait::Parker;
use crate::sync::{Arc, Cleanup};

#[derive(Default)]
pub(super) struct MemberLists {
    /// By the ids of their receivers.
    members: BTreeMap<u64, Member>,
    /// How many of them the group neither lists nor counts.
    unlisted: usize,
    /// Receivers that have left the group, and may still have messages of it to read.
    pub(super) former: BTreeMap<u64, Former>,
    /// When to forget those that have none.
    cleanup: Cleanup,
    /// How many receivers have ever joined.
    joined: u64,
    /// The engine's count of closed members, when the group last looked for its own.
    pub(super) known_closes: u64,
    /// The sequence numbers of each forwarder's messages.
    pub(super) forwarders: Vec<Arc<ExplicitSeqs>>,
    /// Where outboxes park that wait for a free slot at any member.
    pub(super) outbox_parkers: Vec<Weak<Parker>>,
    /// A writer has waited until the group has no member.
    pub(super) is_watched: bool,
}

pub(super) struct Member {
    pub(super) endpoint: Arc<Endpoint>,
    pub(super) cursor: Arc<Cursor>,
    /// How many receivers had joined before this one.
    pub(super) ordinal: u64,
    /// Names the member when a key selects one.
    pub(super) id: u64,
    pub(super) options: MemberOptions,
}

pub(super) struct Former {
    pub(super) endpoint: Arc<Endpoint>,
    /// One for each time that the receiver has left.
    pub(super) cursors: Vec<Arc<Cursor>>,
}

impl Member {
    pub(super) fn is_listed(&self) -> bool {
        self.options.selectable != Selectable::Never
    }
}

impl MemberLists {
    /// Returns how many members the group counts.
    pub(super) fn len(&self) -> usize {
        self.members.len() - self.unlisted
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    pub(super) fn get(&self, receiver_id: u64) -> Option<&Member> {
        self.members.get(&receiver_id)
    }

    /// Adds a receiver that has just joined.
    pub(super) fn add(
        &mut self,
        endpoint: Arc<Endpoint>,
        cursor: Arc<Cursor>,
        id: Option<u64>,
        options: MemberOptions,
    ) {
        self.insert(Member {
            endpoint,
            cursor,
            ordinal: self.joined,
            id: id.unwrap_or(self.joined + 1),
            options,
        });
        self.joined += 1;
    }

    pub(super) fn insert(&mut self, member: Member) {
        self.unlisted += usize::from(!member.is_listed());
        self.members.insert(member.endpoint.id, member);
    }

    pub(super) fn remove(&mut self, receiver_id: u64) -> Option<Member> {
        self.members
            .remove(&receiver_id)
            .inspect(|member| self.unlisted -= usize::from(!member.is_listed()))
    }

    /// Removes the members whose receivers have closed. A closed receiver stays closed.
    pub(super) fn remove_closed(&mut self) {
        let closed =
            self.members.extract_if(.., |_, member| member.endpoint.inbox.takes_no_source());
        self.unlisted -= closed.filter(|(_, member)| !member.is_listed()).count();
    }

    /// Notes a member that has left.
    pub(super) fn add_former(&mut self, Member { endpoint, cursor, .. }: Member) {
        if self.cleanup.is_due() {
            self.former.retain(|_, former| {
                former.cursors.retain(|cursor| !cursor.is_finished());
                !former.cursors.is_empty()
            });
            self.cleanup.restart(self.former.values().map(|former| former.cursors.len()).sum());
        }
        self.former
            .entry(endpoint.id)
            .or_insert_with(|| Former { endpoint, cursors: Vec::new() })
            .cursors
            .push(cursor);
    }
}
