//! The members of a group and the lanes to all of them, behind one lock.
//!
//! ```text
//!               lane A    lane B      lanes of broadcasters, forwarders, and outboxes that have sent to all
//!   member 1    cursor    cursor
//!   member 2    cursor    cursor      a `SubscriberCursor` is the position of one member in one lane
//! ```
//!
//! A receiver that joins gets a cursor in each lane. A new lane gets a cursor for each member. Both happen under the
//! group's lock, and the dispatcher learns of all these cursors by one change. The change also says how far each
//! lane had come, and the new member begins only after those messages (`dispatcher/joins.rs`). A leave says so, too. So
//! a broadcast reaches each receiver that was a member when it was sent, unless the group removes that receiver.
//!
//! The lock is released before a pass is requested or an outbox is woken, since both can run user code.
//!
//! [`lists`] has what the lock protects.

mod lists;

use std::sync::{OnceLock, Weak};

use smallvec::SmallVec;

use crate::engine::board::{Change, Join, Leave, Membership, NewWriter, Readers, Sent};
use crate::engine::driver::Shard;
use crate::engine::error::AddressError;
use crate::engine::lane::{AnyLane, LaneState, SubscriberCursor, Subscribers, Tally};
use crate::engine::receive::{AnyGroup, Endpoint, ReceiverSpec};
use crate::engine::trace::{self, Participant};
use crate::engine::wait::Parker;
use crate::sync::atomic::{AtomicBool, AtomicU64};
use crate::sync::{Arc, Guard, Mutex, Ordering::Relaxed, shrink_list};
use lists::{GroupLane, Member, MemberLists};

/// A group keeps the memory of so many members that were dropped, or of half of its members.
const DROPPED_MAX: usize = 16;

/// What the handles of a group share.
pub(crate) struct GroupState {
    pub(super) shard: Arc<Shard>,
    pub(super) name: Option<Box<str>>,
    /// For the lanes of broadcasters, and for the receivers that the group makes.
    pub(super) spec: ReceiverSpec,
    /// How often the members have changed. Written under the lock.
    generation: AtomicU64,
    lists: Mutex<MemberLists>,
    pub(super) owner: OnceLock<Owner>,
}

/// See `owned_group.rs`.
pub(super) struct Owner {
    pub(super) tally: Arc<Tally>,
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
        Self { tally: Arc::default(), end_member, is_closed: AtomicBool::new(false) }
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
        Self { shard, name, spec, generation, lists, owner: OnceLock::new() }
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

    pub(super) fn lanes(&self) -> Vec<Arc<dyn AnyLane>> {
        self.lists.lock().lanes.iter().map(|known| known.lane.clone()).collect()
    }

    /// Adds a new receiver as a member, and announces the receiver to the dispatcher.
    pub(super) fn add_receiver(
        self: &Arc<Self>,
        endpoint: Arc<Endpoint>,
        id: Option<u64>,
        options: MemberOptions,
    ) {
        let (inbox, label) = (endpoint.inbox.clone(), endpoint.label.clone());
        endpoint.add_group(Arc::<Self>::downgrade(self));
        self.add_member(self.lists.lock(), endpoint, id, options, |join| Change::AddReceiver {
            inbox,
            join,
        });
        trace::joined(Participant::Receiver(&label));
        trace::joined(Participant::Member(self.name.as_deref(), &label));
    }

    /// Makes a receiver a member, unless it is one already.
    pub(super) fn join(self: &Arc<Self>, endpoint: &Arc<Endpoint>) -> Result<(), AddressError> {
        let mut lists = self.lists.lock();
        lists.remove_closed();
        // The group first: a receiver that closes leaves it, or this call sees that it refuses sources.
        endpoint.add_group(Arc::<Self>::downgrade(self));
        let inbox = &endpoint.inbox;
        if endpoint.has_left() || inbox.takes_no_source() || inbox.is_refusing() {
            return Err(AddressError::Closed);
        }
        if lists.position(endpoint).is_none() {
            let (options, change) = (MemberOptions::default(), |join| Change::AddMembers { join });
            if !self.add_member(lists, endpoint.clone(), None, options, change) {
                // A broadcaster, or a close, may wait for the cursors that the receiver had for a moment.
                self.lanes().iter().for_each(|lane| lane.state().parker().wake());
                self.shard.notify_drain();
                return Err(AddressError::Closed);
            }
            endpoint.release_lost_lanes();
            trace::joined(Participant::Member(self.name.as_deref(), &endpoint.label));
        }
        Ok(())
    }

    /// Adds a member, and releases the lock. False if the receiver has closed or was dropped meanwhile.
    fn add_member(
        &self,
        mut lists: Guard<'_, MemberLists>,
        endpoint: Arc<Endpoint>,
        id: Option<u64>,
        options: MemberOptions,
        make_change: impl FnOnce(Join) -> Change,
    ) -> bool {
        let memberships = lists.add_member(endpoint, id, options, self.shard.clock().now());
        self.increment_generation();
        let gets_all = options.gets_unnumbered || self.shard.is_follower();
        let sent = if gets_all { Vec::new() } else { lists.unassigned() };
        let make_change = |memberships| make_change(Join { memberships, sent });
        let was_dropped = memberships.len() < lists.lanes.len();
        let members = lists.members.len();
        let listed = self.push_change(&mut lists, memberships, make_change);
        let has_joined = !was_dropped && lists.members.len() == members;
        unlock_and_wake_outboxes(lists);
        self.shard.request_pass_for_changes(listed);
        has_joined
    }

    /// Ends a membership. With `at_once`, the receiver also loses what it has not read yet, even if it left before.
    ///
    /// Returns whether there was anything to end.
    pub(super) fn end_membership(&self, endpoint: &Arc<Endpoint>, at_once: bool) -> bool {
        let mut lists = self.lists.lock();
        lists.remove_drained();
        let position = lists.position(endpoint);
        let (mut memberships, mut removals) = (Vec::new(), Vec::new());
        if at_once {
            let is_it = |member: &mut Member| Arc::ptr_eq(&member.endpoint, endpoint);
            for former in lists.former.extract_if(.., is_it) {
                removals.push(former.removal);
                memberships.extend(former.memberships);
            }
        }
        // Their leaves end these, and so have the broadcasts counted that were sent before.
        let former = memberships.len();
        if let Some(position) = position {
            let member = lists.members.swap_remove(position);
            for membership in &member.memberships {
                if let Some((explicit_seqs, _)) = &membership.explicit_seqs {
                    member.endpoint.forwarded.remove(explicit_seqs);
                }
            }
            memberships.extend_from_slice(&member.memberships);
            removals.push(member.removal.clone());
            if !at_once {
                lists.former.push(member);
            }
            self.increment_generation();
        }
        let is_removed = at_once && position.is_some();
        let ends_stage = is_removed && endpoint.stop_stage_at(self.shard.clock().now());
        if at_once {
            removals.iter().for_each(|removal| removal.remove());
            memberships.iter().for_each(|membership| membership.cursor.revoke());
        }
        if position.is_none() && memberships.is_empty() {
            return false;
        }
        // Under the lock, so that this change comes before that of the next receiver or lane that joins.
        let leave = Leave {
            inbox: endpoint.inbox.clone(),
            memberships: memberships[former..].to_vec(),
            sent: if at_once || self.shard.is_follower() { Vec::new() } else { lists.unassigned() },
            stop_stage: None,
        };
        let listed =
            self.shard.lock_topology().push(Change::RemoveMembers { leave: Box::new(leave) });
        unlock_and_wake_outboxes(lists);
        // A sender may wait for the slots that the member kept, or until it has no member.
        for membership in &memberships {
            membership.lane.parker().wake();
        }
        self.shard.request_pass_for_changes(listed);
        if ends_stage {
            // No pass tells a member of a group without lanes.
            endpoint.inbox.parker().wake();
        }
        if position.is_some() {
            trace::left(Participant::Member(self.name.as_deref(), &endpoint.label));
        }
        true
    }

    /// Adds a lane to all members, and announces it.
    pub(crate) fn add_lane(&self, lane: Arc<dyn AnyLane>, writer: NewWriter) {
        let explicit_seqs =
            if let NewWriter::Forwarder(seqs) = &writer { Some(seqs.clone()) } else { None };
        let mut lists = self.lists.lock();
        lists.remove_closed();
        if let Some(owner) = self.owner.get() {
            lane.state().tally.get_or_init(|| owner.tally.clone());
        }
        let lane = GroupLane { lane, explicit_seqs };
        let now = self.shard.clock().now();
        let members = lists.members.iter_mut();
        let memberships = members.filter_map(|member| member.join_lane(&lane, now)).collect();
        lists.lanes.push(lane);
        let make_change = |members| Change::AddWriter { writer, readers: Readers::Group(members) };
        let listed = self.push_change(&mut lists, memberships, make_change);
        drop(lists);
        self.shard.request_pass_for_changes(listed);
        self.release_lost_lanes();
    }

    /// Frees the lanes of which a skipping member has lost everything, so that they do not pile up while it rests.
    pub(super) fn release_lost_lanes(&self) {
        let lists = self.lists.lock();
        let endpoints = lists.members.iter().map(|member| &member.endpoint);
        let skipping: Vec<_> = endpoints.filter(|it| it.inbox.skips()).cloned().collect();
        drop(lists);
        skipping.iter().for_each(|endpoint| endpoint.release_lost_lanes());
    }

    /// Removes a lane that is about to end. No receiver joins it after this.
    ///
    /// Members keep their cursors until they have read everything. If nothing was sent (`has_sent`), no run tells them
    /// of the lane's end, so their cursors are removed here.
    pub(crate) fn remove_lane(&self, lane: &Arc<LaneState>, has_sent: bool) {
        let mut lists = self.lists.lock();
        let MemberLists { lanes, ended, .. } = &mut *lists;
        if ended.len() == ended.capacity() {
            ended.retain(|sent| !sent.is_assigned());
        }
        let removed = lanes.extract_if(.., |known| Arc::ptr_eq(known.lane.state(), lane));
        ended
            .extend(removed.map(|known| Sent::on(&*known.lane)).filter(|sent| !sent.is_assigned()));
        shrink_list(lanes, 0);
        // The dispatcher has released the lane of a fenced sender. It never tells the members that joined after that.
        let is_released = lane.is_released();
        if !has_sent || is_released {
            let is_over = |membership: &mut Membership| {
                Arc::ptr_eq(&membership.lane, lane) && (!has_sent || membership.cursor.is_joining())
            };
            for Member { endpoint, memberships, .. } in &mut lists.members {
                for membership in memberships.extract_if(.., is_over) {
                    membership.cursor.finish();
                    endpoint.remove_lane(membership.key);
                }
            }
        }
        lists.remove_drained();
    }

    /// Calls `publish` for a forwarder's message, unless a member was given its sequence number before. Then this
    /// returns `None`.
    ///
    /// The lock keeps receivers from joining meanwhile.
    pub(crate) fn publish_if_unused<R>(&self, seq: u64, publish: impl FnOnce() -> R) -> Option<R> {
        let lists = self.lists.lock();
        let _forwarding = self.shard.engine.forward_lock.lock();
        let is_unused = lists.members.iter().all(|member| !member.endpoint.forwarded.contains(seq));
        is_unused.then(publish)
    }

    /// A forwarder has ended: forgets the sequence numbers that no other forwarder can give again.
    pub(crate) fn prune_forwarded(&self) {
        let now = self.shard.clock().now();
        for member in &self.lists.lock().members {
            member.endpoint.forwarded.prune(now);
        }
    }

    /// Returns the members in the order in which they joined, each with its id and its options.
    pub(crate) fn members_in_order(&self) -> Vec<(u64, MemberOptions, Arc<Endpoint>)> {
        let mut lists = self.lists.lock();
        lists.remove_closed();
        // The lists have no other order to keep.
        lists.members.sort_unstable_by_key(|member| member.ordinal);
        let members = lists.members.iter().filter(|it| it.options.selectable != Selectable::Never);
        members.map(|member| (member.id, member.options, member.endpoint.clone())).collect()
    }

    pub(super) fn count(&self, counts: impl Fn(MemberOptions) -> bool) -> usize {
        let mut lists = self.lists.lock();
        lists.remove_closed();
        lists.members.iter().filter(|member| counts(member.options)).count()
    }

    /// Whether the group has no member that it counts.
    pub(super) fn is_empty(&self) -> bool {
        self.lists.lock().is_empty()
    }

    /// Whether the group [is empty](Self::is_empty), or its lock is held: perhaps by this thread, in a destructor.
    pub(super) fn may_be_empty(&self) -> bool {
        self.lists.try_lock().is_none_or(|lists| lists.is_empty())
    }

    pub(super) fn set_selectable(&self, endpoint: &Arc<Endpoint>, selectable: Selectable) {
        let mut lists = self.lists.lock();
        let Some(position) = lists.position(endpoint) else { return };
        lists.members[position].options.selectable = selectable;
        self.increment_generation();
        unlock_and_wake_outboxes(lists);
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
        let parkers = &mut self.lists.lock().outbox_parkers;
        if parkers.len() == parkers.capacity() {
            parkers.retain(|parker| parker.strong_count() > 0);
        }
        parkers.push(Arc::downgrade(parker));
    }

    /// Whether an outbox has opened this lane because its receiver was a member.
    pub(super) fn is_member_lane(&self, lane: &dyn AnyLane) -> bool {
        let parker = Arc::as_ptr(lane.state().parker());
        self.lists.lock().outbox_parkers.iter().any(|known| known.as_ptr() == parker)
    }

    /// Finds the receiver to which a cursor belongs.
    pub(super) fn member_of(&self, cursor: &Arc<SubscriberCursor>) -> Option<Arc<Endpoint>> {
        let lists = self.lists.lock();
        let has_cursor = |member: &&Member| {
            member.memberships.iter().any(|membership| Arc::ptr_eq(&membership.cursor, cursor))
        };
        let member = lists.members.iter().chain(&lists.former).find(has_cursor)?;
        Some(member.endpoint.clone())
    }

    /// Lists a change for the dispatcher. The caller requests the pass after it has released the lock.
    fn push_change(
        &self,
        lists: &mut MemberLists,
        memberships: Vec<Membership>,
        make_change: impl FnOnce(Vec<Membership>) -> Change,
    ) -> usize {
        let mut refused = Vec::new();
        let topology = self.shard.lock_topology();
        let listed = topology.join_members(memberships, &mut refused, make_change);
        lists.remove_refused(refused);
        listed
    }
}

impl AnyGroup for GroupState {
    fn leave(&self, member: &Arc<Endpoint>) -> bool {
        self.ask_owner_to_end(member, Ending::Leave) || self.end_membership(member, false)
    }

    fn has_member(&self, receiver: &Arc<Endpoint>) -> bool {
        self.lists.lock().position(receiver).is_some()
    }

    fn ask_owner_to_close(&self, receiver: &Endpoint) -> bool {
        self.ask_owner_to_end(receiver, Ending::Close)
    }

    fn note_dropped_member(&self) {
        // The holder of the lock may be this thread: a destructor can own a receiver.
        let Some(mut lists) = self.lists.try_lock() else { return };
        lists.dropped += 1;
        if lists.dropped > DROPPED_MAX.max(lists.members.len() / 2) {
            lists.dropped = 0;
            lists.remove_closed();
            lists.remove_drained();
            shrink_list(&mut lists.members, 0);
            lists
                .lanes
                .iter()
                .filter_map(|it| it.lane.subscribers())
                .for_each(Subscribers::remove_finished);
        }
    }
}

/// Releases the lock after the members have changed, and wakes the outboxes that wait for a free slot at any member.
fn unlock_and_wake_outboxes(lists: Guard<'_, MemberLists>) {
    let parkers: SmallVec<[_; 4]> = lists.outbox_parkers.iter().filter_map(Weak::upgrade).collect();
    drop(lists);
    // Pairs with the barrier of an outbox that waits: it sees the generation, or this sees it parked.
    fence!("group.tell.fence", SeqCst);
    parkers.iter().for_each(|parker| parker.wake());
}
