//! The lists of a group: which receivers are its members, and which have been.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Weak;

use super::{MemberOptions, Selectable};
use crate::engine::lane::{Cursor, ExplicitSeqs};
use crate::engine::receive::Endpoint;
use crate::engine::wait::Parker;
use crate::sync::{Arc, Cleanup, shrink_list};

/// A group remembers one change for so many members. After more changes, an outbox can afford to read all members.
const MEMBERS_PER_CHANGE: usize = 8;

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
    /// The last members that have joined or left, for outboxes. The oldest change first.
    changes: VecDeque<Changed>,
    /// How many changes there have been.
    change_count: u64,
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

#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) endpoint: Arc<Endpoint>,
    pub(super) cursor: Arc<Cursor>,
    /// How many receivers had joined before this one.
    pub(crate) ordinal: u64,
    /// Names the member when a key selects one.
    pub(crate) id: u64,
    pub(crate) options: MemberOptions,
}

/// Names a membership that has begun or ended.
struct Changed {
    receiver_id: u64,
    ordinal: u64,
}

/// How the members differ from those that the caller knows.
pub(crate) struct MemberUpdate {
    /// The ordinals of the members that have left. None if `joined` replaces all members.
    pub(crate) left: Option<Vec<u64>>,
    /// In the order of their ordinals.
    pub(crate) joined: Vec<Member>,
    /// How many changes the caller knows with this update.
    pub(crate) change_count: u64,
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

    /// Changes a member in place, so that the group hears of a close meanwhile. False if there is no such member.
    pub(super) fn set_selectable(&mut self, receiver_id: u64, selectable: Selectable) -> bool {
        let Some(member) = self.members.get_mut(&receiver_id) else { return false };
        self.unlisted -= usize::from(!member.is_listed());
        member.options.selectable = selectable;
        self.unlisted += usize::from(!member.is_listed());
        true
    }

    fn insert(&mut self, member: Member) {
        self.unlisted += usize::from(!member.is_listed());
        member.endpoint.inbox.memberships.add(1);
        self.note_change(&member);
        self.members.insert(member.endpoint.id, member);
    }

    pub(super) fn remove(&mut self, receiver_id: u64) -> Option<Member> {
        let member = self.members.remove(&receiver_id)?;
        self.unlisted -= usize::from(!member.is_listed());
        member.endpoint.inbox.memberships.decrement();
        self.note_change(&member);
        Some(member)
    }

    fn note_change(&mut self, member: &Member) {
        self.change_count += 1;
        let kept = if self.outbox_parkers.is_empty() {
            0
        } else {
            self.members.len() / MEMBERS_PER_CHANGE
        };
        if kept == 0 {
            self.changes = VecDeque::new();
            return;
        }
        self.changes
            .push_back(Changed { receiver_id: member.endpoint.id, ordinal: member.ordinal });
        self.changes.drain(..self.changes.len().saturating_sub(kept));
    }

    /// Returns all members that the group lists.
    pub(super) fn all(&self) -> MemberUpdate {
        let mut joined: Vec<_> =
            self.members().filter(|member| member.is_listed()).cloned().collect();
        joined.sort_unstable_by_key(|member| member.ordinal);
        MemberUpdate { left: None, joined, change_count: self.change_count }
    }

    /// Returns what has changed after so many changes. None if nothing has, or more than the group remembers.
    pub(super) fn changes_after(&self, known: u64) -> Option<MemberUpdate> {
        let count = usize::try_from(self.change_count - known).ok().filter(|&count| count > 0)?;
        let mut left = Vec::new();
        let mut joined = Vec::new();
        for changed in self.changes.range(self.changes.len().checked_sub(count)?..) {
            match self.get(changed.receiver_id).filter(|it| it.ordinal == changed.ordinal) {
                Some(member) => joined.push(member.clone()),
                None => left.push(changed.ordinal),
            }
        }
        Some(MemberUpdate { left: Some(left), joined, change_count: self.change_count })
    }

    /// Removes the members whose receivers have closed. A closed receiver stays closed.
    pub(super) fn remove_closed(&mut self) {
        let closed = self.members().filter(|member| member.endpoint.inbox.takes_no_source());
        for receiver_id in Vec::from_iter(closed.map(|member| member.endpoint.id)) {
            self.remove(receiver_id);
        }
    }

    /// Removes the parkers of outboxes that no longer send to the group, so that no later call reads them.
    pub(super) fn forget_dropped_outboxes(&mut self) {
        self.outbox_parkers.retain(|parker| parker.strong_count() > 0);
        shrink_list(&mut self.outbox_parkers, 0);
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
