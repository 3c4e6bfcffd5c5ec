//! The members of a group, behind one lock.
//!
//! A receiver joins and leaves under the group's lock, and the dispatcher learns of that by a change. The change says
//! how far the lanes had come whose messages have no numbers, and the membership begins or ends only after those
//! (`branches/members.rs`). So a broadcast reaches each receiver that was a member when it was sent, unless the group
//! removes that receiver. The lanes and their messages belong to the group's backlog (`lane/backlog/`).
//!
//! No user code runs under the lock: it is released before a pass is requested, a writer is woken, or a lane is
//! dropped. A receiver that is dropped takes itself off the lists, so these are never its last owner.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{OnceLock, Weak};

use smallvec::SmallVec;

use crate::engine::board::Sent;
use crate::engine::branches::members;
use crate::engine::dispatcher::Change;
use crate::engine::driver::Shard;
use crate::engine::error::AddressError;
use crate::engine::lane::{
    AnyLane, Cursor, ExplicitSeqs, GroupBacklog, GroupLane, Inbox, Lane, Producer,
};
use crate::engine::receive::{AnyGroup, Endpoint, ReceiverSpec};
use crate::engine::trace::{self, Participant};
use crate::engine::wait::Parker;
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::{AtomicBool, AtomicU64};
use crate::sync::{Arc, Cleanup, Guard, Mutex, shrink_list};

/// What the handles of a group share.
pub(crate) struct GroupState {
    pub(super) shard: Arc<Shard>,
    pub(super) name: Option<Box<str>>,
    /// For the lanes of broadcasters, and for the receivers that the group makes.
    pub(super) spec: ReceiverSpec,
    /// How often the members have changed. Written under the lock.
    generation: AtomicU64,
    lists: Mutex<MemberLists>,
    pub(crate) backlog: Arc<GroupBacklog>,
    pub(super) owner: OnceLock<Owner>,
}

/// See `group.rs`.
pub(super) struct Owner {
    end_member: Box<dyn Fn(u64, Ending) -> bool + Send + Sync>,
    is_closed: AtomicBool,
}

/// The call by which the program ends a membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Leave,
    Remove,
    /// The receiver closes itself.
    Close,
}

impl Owner {
    pub(super) fn new(end_member: Box<dyn Fn(u64, Ending) -> bool + Send + Sync>) -> Self {
        Self { end_member, is_closed: AtomicBool::new(false) }
    }

    pub(super) fn close(&self) {
        // Relaxed: the caller takes the group's lock next, which orders it with a lane that is added.
        self.is_closed.store(true, Relaxed);
    }
}

/// How a group treats a member. Only the owner of a group chooses other options than the default.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MemberOptions {
    /// The member also gets the broadcasts that were sent before it joined, and have no sequence numbers yet.
    pub(crate) gets_unnumbered: bool,
    /// An outbox passes the key of each message on.
    pub(crate) gets_keys: bool,
    pub(crate) selectable: Selectable,
}

/// Whether an outbox selects a member by key or by turn. Each member gets the broadcasts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Selectable {
    #[default]
    Always,
    /// Only while no member is always selectable.
    AsFallback,
    /// The group does not list or count the member either.
    Never,
}

impl GroupState {
    pub(super) fn new(shard: Arc<Shard>, name: Option<Box<str>>, spec: ReceiverSpec) -> Self {
        let (generation, lists) = (AtomicU64::new(0), Mutex::new(MemberLists::default()));
        let backlog = GroupBacklog::new(spec.capacity, spec.inbox, shard.is_follower());
        if spec.prefaults {
            backlog.preallocate();
        }
        Self { shard, name, spec, generation, lists, backlog, owner: OnceLock::new() }
    }

    /// Whether the owner refuses further messages.
    pub(super) fn is_closed(&self) -> bool {
        // Relaxed: the group's lock orders it for a lane that was just added, and for a member that has left.
        self.owner.get().is_some_and(|owner| owner.is_closed.load(Relaxed))
    }

    /// Lets the owner end a membership. False if there is none, or it leaves that to the caller.
    pub(super) fn ask_owner_to_end(&self, member: &Endpoint, ending: Ending) -> bool {
        self.owner.get().is_some_and(|owner| (owner.end_member)(member.id, ending))
    }

    /// Locks the lists, which have no member that has closed.
    fn lock_without_closed(&self) -> Guard<'_, MemberLists> {
        let (mut lists, closes) = (self.lists.lock(), self.shard.global.closed_members.get());
        if lists.known_closes != closes
            && (!self.backlog.has_live_lane() || self.shard.is_poisoned())
        {
            lists.known_closes = closes;
            lists.remove_closed();
        }
        lists
    }

    /// Adds a new receiver as a member, and announces the receiver to the dispatcher.
    pub(super) fn add_receiver(
        self: &Arc<Self>,
        endpoint: Arc<Endpoint>,
        id: Option<u64>,
        options: MemberOptions,
    ) {
        let label = endpoint.label.clone();
        endpoint.add_group(Arc::<Self>::downgrade(self));
        endpoint.inbox.report_close_to(&self.shard.global.closed_members);
        self.add_member(self.lists.lock(), &endpoint, id, options, Some(endpoint.inbox.clone()));
        trace::joined(Participant::Receiver(&label));
        trace::joined(Participant::Member(self.name.as_deref(), &label));
    }

    /// Makes a receiver a member, unless it is one already.
    pub(super) fn join(self: &Arc<Self>, endpoint: &Arc<Endpoint>) -> Result<(), AddressError> {
        let lists = self.lock_without_closed();
        // The group first: a receiver that closes leaves it, or this call sees that it refuses sources.
        endpoint.add_group(Arc::<Self>::downgrade(self));
        endpoint.inbox.report_close_to(&self.shard.global.closed_members);
        let inbox = &endpoint.inbox;
        if endpoint.has_left() || inbox.takes_no_source() || inbox.is_refusing() {
            return Err(AddressError::Closed);
        }
        if lists.get(endpoint.id).is_none() {
            if !self.add_member(lists, endpoint, None, MemberOptions::default(), None) {
                return Err(AddressError::Closed);
            }
            endpoint.release_lost_memberships();
            trace::joined(Participant::Member(self.name.as_deref(), &endpoint.label));
        }
        Ok(())
    }

    /// Adds a member, and releases the lock. False if the receiver has closed or was dropped meanwhile.
    fn add_member(
        &self,
        mut lists: Guard<'_, MemberLists>,
        endpoint: &Arc<Endpoint>,
        id: Option<u64>,
        options: MemberOptions,
        new_inbox: Option<Arc<Inbox>>,
    ) -> bool {
        let Endpoint { inbox, label, .. } = &**endpoint;
        let cursor = Cursor::new(self.backlog.clone(), inbox.skips(), endpoint.id, label.clone());
        let Ok(key) = endpoint.add_membership(cursor.clone()) else { return false };
        let Some(earlier) =
            cursor.join(inbox, key, options.gets_unnumbered, &|| self.shard.is_pass_due())
        else {
            drop(lists);
            drop(endpoint.remove_membership(key));
            return false;
        };
        if endpoint.prefaults {
            self.backlog.preallocate();
        }
        // The group's lock also covers each publication, so the member gets exactly what is forwarded after this.
        for seqs in &lists.forwarders {
            endpoint.forwarded.add(seqs, seqs.state().published().0, self.shard.clock().now());
        }
        lists.add(endpoint.clone(), cursor.clone(), id, options);
        self.increment_generation();

        let sent =
            earlier.into_iter().filter(|_| !self.shard.is_follower()).map(Sent::on).collect();
        let join = members::join(cursor.clone(), sent, new_inbox);
        let listed = self.shard.lock_topology().push(join);
        self.unlock_and_wake_writers(lists);
        // A merge that is made at this moment finds the member, or has set the receiver's flag by now.
        if endpoint.is_ordered() && cursor.set_ordered() {
            self.shard.begin_order(|| {
                Vec::from_iter(self.backlog.unassigned(&|| true).into_iter().map(Sent::on))
            });
        }
        self.shard.request_pass_for_changes(listed);
        true
    }

    /// Ends a membership. With `at_once`, the receiver also loses what it has not read yet, even if it left before.
    /// Returns whether there was anything to end.
    pub(super) fn end_membership(&self, endpoint: &Arc<Endpoint>, at_once: bool) -> bool {
        let mut lists = self.lists.lock();
        let member = lists.remove(endpoint.id);
        let cursor = member.as_ref().map(|member| member.cursor.clone());
        let was_member = member.is_some();
        if let Some(member) = member {
            lists.forwarders.iter().for_each(|seqs| endpoint.forwarded.remove(seqs));
            member.cursor.leave();
            lists.add_former(member);
            self.increment_generation();
        }

        let front = (at_once && was_member).then(|| endpoint.front()).flatten();
        front.as_ref().inspect(|front| front.stop_at(self.shard.clock().now()));
        let revoked = at_once.then(|| lists.former.remove(&endpoint.id)).flatten();
        let unfinished =
            revoked.iter().flat_map(|former| &former.cursors).filter(|it| it.is_unfinished());
        let released: Vec<_> = unfinished.map(|cursor| cursor.revoke()).collect();
        if !was_member && released.is_empty() {
            return false;
        }

        // Under the lock, so that this change comes before that of the next receiver or lane that joins.
        let gets_sent = !at_once && !self.shard.is_follower();
        let earlier = gets_sent.then(|| self.backlog.unassigned(&|| self.shard.is_pass_due()));
        let sent = earlier.into_iter().flatten().map(Sent::on).collect();
        let removed = front.clone();
        let leave = members::leave(cursor, sent, move |clock| {
            removed.inspect(|front| front.note_removal(clock));
        });
        let listed = self.shard.lock_topology().push(leave);
        self.unlock_and_wake_writers(lists);
        self.shard.request_pass_for_changes(listed);
        if let Some(front) = front {
            // The receivers behind it end also if no pass runs.
            endpoint.inbox.parker().wake();
            front.announce_end(&self.shard);
        }
        drop(released);
        endpoint.release_lost_memberships();
        if was_member {
            trace::left(Participant::Member(self.name.as_deref(), &endpoint.label));
        }
        true
    }

    /// Adds a lane to all members, and announces it. Returns its write end.
    pub(crate) fn add_lane<T: Send + 'static>(
        &self,
        lane: Arc<Lane<T>>,
        joining: impl FnOnce(GroupLane) -> Change,
    ) -> Producer<T> {
        let mut lists = self.lists.lock();
        let (place, has_closed_members) = self.backlog.add_lane(&lane, self.spec.prefaults);
        if has_closed_members {
            lists.remove_closed();
        }
        let change = joining(place.clone());
        if let Change::AddExplicit { seqs, .. } = &change {
            lists
                .members()
                .for_each(|it| it.endpoint.forwarded.add(seqs, 0, self.shard.clock().now()));
            lists.forwarders.push(seqs.clone());
        }
        let listed = self.shard.lock_topology().push(change);
        drop(lists);
        self.shard.request_pass_for_changes(listed);

        let producer = Producer::new(lane, self.shard.global.closing.clone()).in_group(place);
        let mut producer = producer.prefaulted_if(self.spec.prefaults);
        if self.shard.is_closing() || self.is_closed() {
            // The closing engine, or the group's owner, may have missed the lane.
            producer.close();
        }
        producer
    }

    /// Ends a lane of the group. The caller announces that to the dispatcher.
    pub(crate) fn end_lane<T>(&self, producer: &mut Producer<T>) {
        if self.shard.is_follower() {
            self.lists
                .lock()
                .forwarders
                .retain(|seqs| !Arc::ptr_eq(seqs.state(), producer.lane().state()));
        }
        producer.group_lane().inspect(|lane| lane.drop_writer(self.shard.is_poisoned()));
        producer.end();
        drop(self.backlog.take_garbage());
    }

    /// Calls `publish` for a forwarder's message, unless a member was given its sequence number before. Then this
    /// returns `None`.
    ///
    /// The lock keeps receivers from joining meanwhile.
    pub(crate) fn publish_if_unused<R>(&self, seq: u64, publish: impl FnOnce() -> R) -> Option<R> {
        let lists = self.lists.lock();
        let _forwarding = self.shard.engine.forward_lock.lock();
        let is_unused = lists.members().all(|member| !member.endpoint.forwarded.contains(seq));
        is_unused.then(publish)
    }

    /// A forwarder has ended: forgets the sequence numbers that no other forwarder can give again.
    pub(crate) fn prune_forwarded(&self) {
        let now = self.shard.clock().now();
        for member in self.lists.lock().members() {
            member.endpoint.forwarded.prune(now);
        }
    }

    /// Returns the members in the order in which they joined.
    pub(super) fn members_in_order(&self) -> Vec<Member> {
        self.lock_without_closed().all().joined
    }

    /// Returns how the members differ from those after the `known` number of changes, or else all members.
    pub(super) fn member_update(&self, known: Option<u64>) -> MemberUpdate {
        // With an owner, a change of one member can decide whether the others are selected.
        let known = known.filter(|_| self.owner.get().is_none());
        let changes = known.and_then(|known| self.lists.lock().changes_after(known));
        changes.unwrap_or_else(|| self.lock_without_closed().all())
    }

    pub(super) fn count(&self, counts: impl Fn(MemberOptions) -> bool) -> usize {
        self.lock_without_closed().members().filter(|member| counts(member.options)).count()
    }

    /// Returns how many members the group counts.
    pub(super) fn len(&self) -> usize {
        self.lock_without_closed().len()
    }

    /// Whether the group has no member that it counts. From now on, it wakes its writers when that becomes true.
    pub(super) fn is_empty(&self) -> bool {
        let mut lists = self.lock_without_closed();
        lists.has_close_waiter = true;
        lists.len() == 0
    }

    /// Whether the group [is empty](Self::is_empty), or its lock is held.
    pub(super) fn may_be_empty(&self) -> bool {
        self.lists.try_lock().is_none_or(|lists| lists.len() == 0)
    }

    pub(super) fn set_selectable(&self, endpoint: &Arc<Endpoint>, selectable: Selectable) {
        let mut lists = self.lists.lock();
        if !lists.set_selectable(endpoint.id, selectable) {
            return;
        }
        self.increment_generation();
        self.unlock_and_wake_writers(lists);
    }

    /// How often the members have changed.
    #[inline]
    pub(crate) fn generation(&self) -> u64 {
        // Relaxed: a sender that sees a change takes the lock next. One that does not sends to the previous members.
        self.generation.load(Relaxed)
    }

    /// The caller holds the lock.
    fn increment_generation(&self) {
        // Relaxed: see `generation`.
        self.generation.fetch_add(1, Relaxed);
    }

    /// From now on, a change of the members wakes the outbox that parks here.
    pub(crate) fn wake_on_change(&self, parker: &Arc<Parker>) {
        let mut lists = self.lists.lock();
        if lists.outbox_parkers.len() == lists.outbox_parkers.capacity() {
            lists.forget_dropped_outboxes();
        }
        lists.outbox_parkers.push(Arc::downgrade(parker));
    }

    /// Whether an outbox has opened this lane because its receiver was a member.
    pub(super) fn is_member_lane(&self, lane: &dyn AnyLane) -> bool {
        let parker = Arc::as_ptr(lane.state().parker());
        self.lists.lock().outbox_parkers.iter().any(|known| known.as_ptr() == parker)
    }

    /// Finds the receiver to which a cursor belongs.
    pub(super) fn member_of(&self, cursor: &Cursor) -> Option<Arc<Endpoint>> {
        let (lists, id) = (self.lists.lock(), cursor.receiver_id);
        let former = lists.former.get(&id).map(|former| &former.endpoint);
        lists.get(id).map(|member| &member.endpoint).or(former).cloned()
    }

    /// Releases the lock after the members have changed. Wakes the outboxes that wait for a free slot at any member,
    /// and the writers that wait until there is none.
    fn unlock_and_wake_writers(&self, mut lists: Guard<'_, MemberLists>) {
        lists.forget_dropped_outboxes();
        let mut parkers: SmallVec<[_; 4]> =
            lists.outbox_parkers.iter().filter_map(Weak::upgrade).collect();
        if lists.has_close_waiter && lists.len() == 0 {
            parkers.extend(self.backlog.parkers());
        }
        drop(lists);
        // Pairs with the barrier of an outbox that waits: it sees the generation, or this sees it parked.
        fence!("group.tell.fence", SeqCst);
        parkers.iter().for_each(|parker| parker.wake());
    }
}

impl Drop for GroupState {
    fn drop(&mut self) {
        if self.lists.lock().members().any(|member| !member.endpoint.inbox.takes_no_source()) {
            self.shard.submit_change(members::abandon(self.backlog.clone()));
        }
    }
}

impl AnyGroup for GroupState {
    fn leave(&self, member: &Arc<Endpoint>) -> bool {
        self.ask_owner_to_end(member, Ending::Leave) || self.end_membership(member, false)
    }

    fn remove(&self, member: &Arc<Endpoint>) {
        if !self.ask_owner_to_end(member, Ending::Remove) {
            self.end_membership(member, true);
        }
    }

    fn has_member(&self, receiver: &Arc<Endpoint>) -> bool {
        self.lists.lock().get(receiver.id).is_some()
    }

    fn ask_owner_to_close(&self, receiver: &Endpoint) -> bool {
        self.ask_owner_to_end(receiver, Ending::Close)
    }

    fn note_dropped_member(&self, receiver: &Endpoint) {
        let mut lists = self.lists.lock();
        lists.former.remove(&receiver.id);
        if lists.remove(receiver.id).is_none() {
            return;
        }
        // Outboxes free their lanes to it.
        self.increment_generation();
        if lists.len() == 0 {
            self.unlock_and_wake_writers(lists);
        }
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// The lists of a group: which receivers are its members, and which have been.

/// A group remembers one change for so many members. After more changes, an outbox can afford to read all members.
const MEMBERS_PER_CHANGE: usize = 8;

#[derive(Default)]
struct MemberLists {
    /// By the ids of their receivers.
    members: BTreeMap<u64, Member>,
    /// How many of them the group neither lists nor counts.
    unlisted: usize,
    /// Receivers that have left the group, and may still have messages of it to read.
    former: BTreeMap<u64, Former>,
    /// When to forget those that have none.
    cleanup: Cleanup,
    /// The last members that have joined or left, for outboxes. The oldest change first.
    changes: VecDeque<Changed>,
    /// How many changes there have been.
    change_count: u64,
    /// How many receivers have ever joined.
    joined: u64,
    /// The engine's count of closed members, when the group last looked for its own.
    known_closes: u64,
    /// The sequence numbers of each forwarder's messages.
    forwarders: Vec<Arc<ExplicitSeqs>>,
    /// Where outboxes park that wait for a free slot at any member.
    outbox_parkers: Vec<Weak<Parker>>,
    /// A writer has waited until the group has no member.
    has_close_waiter: bool,
}

#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) endpoint: Arc<Endpoint>,
    cursor: Arc<Cursor>,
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

struct Former {
    endpoint: Arc<Endpoint>,
    /// One for each time that the receiver has left.
    cursors: Vec<Arc<Cursor>>,
}

impl Member {
    fn is_listed(&self) -> bool {
        self.options.selectable != Selectable::Never
    }
}

impl MemberLists {
    /// Returns how many members the group counts.
    fn len(&self) -> usize {
        self.members.len() - self.unlisted
    }

    fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    fn get(&self, receiver_id: u64) -> Option<&Member> {
        self.members.get(&receiver_id)
    }

    /// Adds a receiver that has just joined.
    fn add(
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
    fn set_selectable(&mut self, receiver_id: u64, selectable: Selectable) -> bool {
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

    fn remove(&mut self, receiver_id: u64) -> Option<Member> {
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
    fn all(&self) -> MemberUpdate {
        let mut joined: Vec<_> =
            self.members().filter(|member| member.is_listed()).cloned().collect();
        joined.sort_unstable_by_key(|member| member.ordinal);
        MemberUpdate { left: None, joined, change_count: self.change_count }
    }

    /// Returns what has changed after so many changes. None if nothing has, or more than the group remembers.
    fn changes_after(&self, known: u64) -> Option<MemberUpdate> {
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
    fn remove_closed(&mut self) {
        let closed = self.members().filter(|member| member.endpoint.inbox.takes_no_source());
        for receiver_id in Vec::from_iter(closed.map(|member| member.endpoint.id)) {
            self.remove(receiver_id);
        }
    }

    /// Removes the parkers of outboxes that no longer send to the group, so that no later call reads them.
    fn forget_dropped_outboxes(&mut self) {
        self.outbox_parkers.retain(|parker| parker.strong_count() > 0);
        shrink_list(&mut self.outbox_parkers, 0);
    }

    /// Notes a member that has left.
    fn add_former(&mut self, Member { endpoint, cursor, .. }: Member) {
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
