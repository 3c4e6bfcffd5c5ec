//! What a receiver shares with its senders.
//!
//! An [`Endpoint`] holds the receiver's inbox and a table of its lanes. A new sender puts its lane into the table. The
//! dispatcher names the lane in the inbox by its *key*, the index in the table. The receiver fetches the lane when it
//! reads the first run with this key.
//!
//! The table knows no message type. The handles do, and give a receiver only lanes of its own type.
//!
//! A key is free again when the receiver has consumed the lane's last run, or when the lane ends without a message. So
//! no inbox entry can mean a later lane.
//!
//! This file goes on with how lanes come and go, when the receiver closes, what a close of the engine waits for, the
//! count of unread messages, and reports. [`table`] has the table of lanes, [`tails`] the list of those without a bell,
//! and [`jobs`] what the workers of a shared receiver are doing.

mod jobs;
mod table;
mod tails;

use std::any::Any;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::{OnceLock, Weak};
use std::time::Duration;

use slab::Slab;

use super::progress::ProgressCell;
use crate::engine::board::{Mark, MarkKind, Sent};
use crate::engine::branches::{members, outbox};
use crate::engine::clock::Seq;
use crate::engine::dispatcher::Change;
use crate::engine::driver::{
    AnyReceiver, Condition, LaneReport, OnClock, Policy, ReceiverStats, Shard,
};
use crate::engine::error::{AddressError, NotifyError};
use crate::engine::lane::{
    AnyLane, ClosingFlag, Consumer, Cursor, ForwardedSeqs, Inbox, IsPassDue, LANES_MAX, Lane,
    LaneSource, LaneState, LaneView, Notice, NoticeKeys, PendingNotice, Producer, Recipient,
    Released, TargetLog,
};
use crate::engine::trace::Label;
use crate::engine::wait::{Parker, WaiterId};
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicU64;
use crate::sync::{
    Arc, Count, DenseSlab, ENTRIES_KEPT, Mutex, back_off_while, shrink_table, unique_id,
};
use table::{Order, Table, TableState, Update};
use tails::TAILS_MAX;

pub(crate) use jobs::Jobs;
pub(crate) use table::Incoming;
pub(super) use tails::Tails;

/// What a receiver is made with. A group keeps that for its subscribers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceiverSpec {
    /// The capacity of each lane to the receiver, and that of its inbox.
    pub(crate) capacity: usize,
    pub(crate) inbox: usize,
    /// Each end gets its memory when it is made.
    pub(crate) prefaults: bool,
    /// The receiver loses broadcasts instead of applying backpressure.
    pub(crate) skips: bool,
}

impl ReceiverSpec {
    /// Returns the sizes of the engine, without any option.
    pub(crate) fn of_engine(shard: &Shard) -> Self {
        let (capacity, inbox) = (shard.engine.lane_capacity, shard.engine.inbox_capacity);
        Self { capacity, inbox, prefaults: false, skips: false }
    }
}

/// What a receiver shares with its senders.
pub(crate) struct Endpoint {
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) name: Option<Box<str>>,
    /// For logs and statistics: unique in the process.
    pub(crate) id: u64,
    /// For traces.
    pub(crate) label: Label,
    /// The capacity of each lane to the receiver.
    pub(crate) capacity: usize,
    /// Each lane to the receiver gets its memory when it is opened.
    pub(crate) prefaults: bool,
    /// In a follower: which sequence numbers the receiver is to get.
    pub(crate) forwarded: ForwardedSeqs,
    /// For reports. The receiver owns it.
    shard: Weak<Shard>,
    table: Table,
    /// A thread that also needs the table locks that first.
    notices: Mutex<Slab<Arc<PendingNotice>>>,
    /// The groups that the receiver has joined. The list can have one several times.
    groups: Mutex<Vec<Weak<dyn AnyGroup>>>,
    /// How often a lane or a notice has come or gone.
    generation: AtomicU64,
    /// How many lanes without a bell the receiver has ever had.
    had_without_bell: Count,
    /// Messages that the receiver lost by skipping, in gaps, or because it was removed from a group.
    missed: AtomicU64,
    /// For a shared receiver: how many of the received messages have reached a caller. [`NOT_SHARED`] otherwise.
    passed_on: AtomicU64,
    /// For a shared receiver: how many of the received messages it has dropped itself. Only the receiver writes it.
    passed_over: Count,
    /// Not 0 if a worker may have a message although the receiver waits for the next one.
    is_lent: Count,
    /// For a shared receiver whose jobs are followed.
    pub(super) jobs: OnceLock<Arc<Jobs>>,
}

/// A group, as its members know it.
pub(crate) trait AnyGroup: Send + Sync {
    /// Ends a membership. False if the receiver is no member.
    fn leave(&self, member: &Arc<Endpoint>) -> bool;

    /// Ends a membership at once, with the unread broadcasts.
    fn remove(&self, member: &Arc<Endpoint>);

    fn has_member(&self, receiver: &Arc<Endpoint>) -> bool;

    /// The receiver closes itself. True if the group has an owner that takes this over.
    fn ask_owner_to_close(&self, receiver: &Endpoint) -> bool;

    /// The receiver of a member was dropped.
    fn note_dropped_member(&self, receiver: &Endpoint);
}

/// In `passed_on`: each message reaches its caller when it is received.
const NOT_SHARED: u64 = u64::MAX;

impl Endpoint {
    pub(crate) fn new(
        shard: &Arc<Shard>,
        name: Option<Box<str>>,
        ReceiverSpec { capacity, inbox, prefaults, skips }: ReceiverSpec,
    ) -> Arc<Self> {
        let inbox = shard.engine.place_inbox(Inbox::new(inbox, skips));
        if prefaults {
            inbox.preallocate();
        }
        let (shard, forwarded) = (Arc::downgrade(shard), ForwardedSeqs::default());
        let (id, missed) = (unique_id(), AtomicU64::new(0));
        let label = Label::new(name.as_deref(), id);
        let passed_on = AtomicU64::new(NOT_SHARED);
        Arc::new(Self {
            inbox,
            name,
            id,
            label,
            capacity,
            prefaults,
            forwarded,
            shard,
            table: Table::default(),
            notices: Mutex::default(),
            groups: Mutex::default(),
            generation: AtomicU64::new(0),
            had_without_bell: Count::default(),
            missed,
            passed_on,
            passed_over: Count::default(),
            is_lent: Count::default(),
            jobs: OnceLock::new(),
        })
    }

    /// From now on, the receiver publishes its progress, which begins at `handled`.
    pub(super) fn begin_progress(&self, handled: u64) -> Arc<ProgressCell> {
        let cell = ProgressCell::new(self.inbox.clone(), self.name.clone(), handled);
        self.table.lock().progress.insert(cell).clone()
    }

    /// From now on, a close reports it if the receiver has not handled all that it has received.
    pub(super) fn set_progress_public(&self) {
        self.table.lock().is_progress_public = true;
    }

    /// The receiver joins a group, which it has to tell of its close and of its drop.
    pub(crate) fn add_group(&self, group: Weak<dyn AnyGroup>) {
        let mut groups = self.groups.lock();
        if groups.len() == groups.capacity() {
            prune(&mut groups);
            let more = groups.len().max(1);
            groups.reserve_exact(more);
        }
        groups.push(group);
    }

    /// Tells the groups that the receiver was dropped.
    pub(super) fn leave_groups(&self) {
        let groups = std::mem::take(&mut *self.groups.lock());
        groups.iter().filter_map(Weak::upgrade).for_each(|group| group.note_dropped_member(self));
    }

    /// From now on, the receiver is a stage.
    pub(super) fn set_stage(&self) {
        self.table.lock().progress.as_ref().inspect(|cell| cell.set_stage());
    }

    /// Returns the receiver's progress, if other receivers can be behind it and rely on each of its messages.
    pub(crate) fn front(&self) -> Option<Arc<ProgressCell>> {
        let state = self.table.lock();
        state.progress.clone().filter(|_| state.is_progress_public && !self.inbox.skips())
    }

    #[cfg(feature = "net")]
    pub(crate) fn is_stage(&self) -> bool {
        self.front().is_some_and(|cell| cell.is_stage())
    }

    /// Makes the read end of a lane, at its first run.
    pub(super) fn lane<T: Send + 'static>(&self, key: u32) -> Consumer<T> {
        if let Some(lane) = self.inbox.take_new_lane(key) {
            return Consumer::new(Lane::of(lane), None);
        }
        let incoming = self.table.lock().lanes[key as usize].clone();
        match incoming {
            Incoming::Lane(lane) => Consumer::new(Lane::of(lane), None),
            Incoming::Membership(cursor) => {
                let blank = cursor.backlog.blank_lane().expect("the group has had a lane").clone();
                Consumer::new(Lane::of(blank), Some(cursor))
            }
        }
    }

    /// Returns a number above the key of each lane. None if another thread holds the table.
    pub(super) fn key_limit(&self) -> Option<usize> {
        self.table.try_lock().map(|table| table.lanes.key_limit())
    }

    /// Returns the lanes to this receiver alone.
    pub(crate) fn lanes(&self) -> Vec<Arc<dyn AnyLane>> {
        self.table.lock().lanes.values().filter_map(|it| it.lane().cloned()).collect()
    }

    pub(super) fn memberships(&self) -> Vec<Arc<Cursor>> {
        self.table.lock().lanes.values().filter_map(|it| it.cursor().cloned()).collect()
    }

    /// Returns what was sent to the receiver, and may have no sequence numbers yet.
    pub(super) fn sent(&self) -> Vec<Sent> {
        let of_groups =
            self.memberships().into_iter().flat_map(|it| it.backlog.unassigned(&|| true));
        self.lanes()
            .iter()
            .map(|lane| LaneSource::of(&**lane))
            .chain(of_groups)
            .map(Sent::on)
            .collect()
    }

    /// Whether the receiver has ever had a group, or a lane without a bell.
    #[inline]
    pub(super) fn has_had_without_bell(&self) -> bool {
        self.had_without_bell.get() > 0
    }

    /// Adds a notice. It stays in the table until the receiver takes it, or it is withdrawn.
    pub(crate) fn add_notice(
        self: &Arc<Self>,
        notice: Notice,
    ) -> Result<Arc<PendingNotice>, NotifyError> {
        let (table, mut notices) = (self.table.lock(), self.notices.lock());
        let reason = if table.has_left || self.inbox.takes_no_source() {
            AddressError::Closed
        } else if notices.len() >= LANES_MAX {
            AddressError::TooMany
        } else {
            let entry = notices.vacant_entry();
            let key = u32::try_from(entry.key()).expect("fewer keys than LANES_MAX");
            let pending_notice =
                Arc::new(PendingNotice::new(self.inbox.clone(), key, notice, self.clone()));
            entry.insert(pending_notice.clone());
            self.increment_generation();
            self.inbox.notices.set_capacity(notices.len(), ENTRIES_KEPT);
            return Ok(pending_notice);
        };
        Err(NotifyError { notice, reason })
    }

    /// The notice that an inbox entry names.
    pub(super) fn pending_notice(&self, key: u32) -> Arc<PendingNotice> {
        self.notices.lock()[key as usize].clone()
    }

    /// The notices that the dropped receiver has not taken. The caller drops them where it holds no lock.
    pub(super) fn take_notices(&self) -> Slab<Arc<PendingNotice>> {
        std::mem::take(&mut *self.notices.lock())
    }

    /// The receiver is dropped: takes all its lanes, and refuses any further lane. Also returns how many messages a
    /// shared receiver has taken out of them, and has not passed on.
    ///
    /// A receiver that has closed and [is finished](Self::is_plain) has nothing to take, and waits for no other thread.
    pub(crate) fn leave(&self, is_finished: bool) -> (DenseSlab<Incoming>, u64) {
        let table = if is_finished { self.table.try_lock() } else { Some(self.table.lock()) };
        let Some(mut state) = table else { return (DenseSlab::default(), 0) };
        state.has_left = true;
        let held = self.held(&state);
        state.without_bell.clear();
        state.active = None;
        let lanes = std::mem::take(&mut state.lanes);
        drop(state);
        self.forwarded.clear();
        (lanes, held)
    }

    /// The receiver is shared from now on. A message counts as unread until it is [passed on](Self::pass_on).
    pub(super) fn share(&self, jobs: Option<Arc<Jobs>>) {
        let state = self.table.lock();
        // Relaxed: a count.
        self.passed_on.store(state.received(), Relaxed);
        self.is_lent.set(1);
        if let Some(jobs) = jobs {
            self.jobs.get_or_init(|| jobs);
        }
    }

    /// A message of a shared receiver has reached a caller. Calls of this do not overlap.
    #[inline]
    pub(super) fn pass_on(&self) {
        // Relaxed, both: a count, which the lock of the work queue orders.
        self.passed_on.store(self.passed_on.load(Relaxed) + 1, Relaxed);
    }

    /// A message of a shared receiver is lost, because its `clone` has panicked.
    pub(super) fn pass_on_panic(&self) {
        self.pass_on();
        self.jobs.get().inspect(|jobs| jobs.list().count_lost());
    }

    /// The receiver has taken a message out of its lane that no caller gets.
    pub(super) fn pass_over(&self) {
        // Relaxed: the receiver has written whether it is shared.
        if self.passed_on.load(Relaxed) != NOT_SHARED {
            self.passed_over.increment_alone();
            self.shard.upgrade().inspect(|shard| shard.notify_drain());
        }
    }

    /// How many of the received messages a shared receiver has passed on or dropped. [`NOT_SHARED`] for any other.
    fn released(&self) -> u64 {
        // Relaxed: a count. An old value is too low, so no message is overlooked.
        self.passed_on.load(Relaxed) + self.passed_over.get()
    }

    /// How many messages a shared receiver has taken out of its lanes, and still has.
    fn held(&self, state: &TableState) -> u64 {
        match self.released() {
            NOT_SHARED => 0,
            released => state.received().saturating_sub(released),
        }
    }

    /// The messages that the dropped receiver left unread are counted.
    pub(super) fn set_discards_counted(&self) {
        self.table.update(Update::Left);
    }

    pub(crate) fn missed(&self) -> u64 {
        // Relaxed: a count.
        self.missed.load(Relaxed)
    }

    /// The receiver loses `count` messages.
    pub(super) fn add_missed(&self, count: u64) {
        // Relaxed: a count.
        self.missed.fetch_add(count, Relaxed);
    }

    /// Whether the table is empty once the receiver has finished its lanes: each had a bell, and no work queue holds
    /// their messages.
    pub(super) fn is_plain(&self) -> bool {
        // Relaxed: the receiver has written it.
        !self.has_had_without_bell() && self.passed_on.load(Relaxed) == NOT_SHARED
    }

    /// Whether the receiver was dropped.
    pub(crate) fn has_left(&self) -> bool {
        self.table.lock().has_left
    }

    /// Whether a pass may find something for the receiver: a message, a notice, or the end of a source.
    pub(super) fn needs_pass(&self, shard: &Shard) -> bool {
        self.inbox.sources.have_ended()
            || self.table.try_lock().is_none_or(|table| {
                self.has_other_news(&table)
                    || table.lanes.values().any(|lane| lane.has_news(&|| shard.is_pass_due()))
            })
    }

    /// Whether a lane may have a message that no pass has handed out. Never waits.
    #[cold]
    pub(super) fn may_have_unassigned(&self) -> bool {
        self.table.try_lock().is_none_or(|table| table.has_unassigned())
    }

    /// Whether there may be a lane with this key, which has ended or has an unread message.
    #[cold]
    pub(super) fn has_news(&self, key: u32) -> bool {
        let Some(table) = self.table.try_lock() else { return true };
        table
            .lanes
            .get(key as usize)
            .and_then(Incoming::lane)
            .is_some_and(|lane| lane.state().has_news())
    }

    /// Whether a pass can find something that no lane shows.
    fn has_other_news(&self, state: &TableState) -> bool {
        // The lane of a sender that has left without a message is not in the table any more.
        let may_close = state.lanes.is_empty() && self.generation() > 0;
        may_close || !self.notices.lock().is_empty()
    }

    /// How often a lane or a notice has come or gone.
    #[inline]
    fn generation(&self) -> u64 {
        // Relaxed: a sender joins before it sends, so a caller that knows of its message reads the new value. The
        // table itself has a lock.
        self.generation.load(Relaxed)
    }

    /// The caller holds the lock of the lanes or of the notices, or has just freed the key of a lane with a bell.
    fn increment_generation(&self) {
        // Relaxed: see `generation`.
        self.generation.fetch_add(1, Relaxed);
        self.inbox.parker().ring_relay();
    }

    /// Has the receiver wake a merge from now on; with a key, it also rings the doorbell of the merge.
    pub(super) fn relay_to(&self, merge: &Arc<Parker>, key: Option<u32>) {
        // A change of the table comes before this, or finds the relay.
        self.inbox.parker().relay_to(merge, key, self.table.lock());
    }
}

/// Leaves each group that still exists in a list once.
fn prune(groups: &mut Vec<Weak<dyn AnyGroup>>) {
    let mut known = BTreeSet::new();
    groups.retain(|group| group.strong_count() > 0 && known.insert(group.as_ptr().addr()));
}

impl NoticeKeys for Endpoint {
    fn release_notice_key(&self, key: u32) {
        let mut notices = self.notices.lock();
        let pending_notice = notices.try_remove(key as usize);
        shrink_table(&mut notices);
        self.increment_generation();
        if notices.is_empty() {
            self.inbox.notices.set_capacity(0, ENTRIES_KEPT);
        }
        drop(notices);
        // Outside the lock: this may be the last owner, and drop the notice.
        drop(pending_notice);
    }

    fn has_left(&self) -> bool {
        self.table.lock().has_left
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// How lanes join a receiver's table, and leave it.

impl Endpoint {
    /// Adds a lane to this receiver. Unless it gets a bell, this submits the change that announces it.
    pub(crate) fn open_lane<T: Send + 'static>(
        &self,
        shard: &Shard,
        lane: Arc<Lane<T>>,
        joining: impl FnOnce(Arc<LaneState>, Recipient) -> Change,
    ) -> Result<OutgoingLane<T>, AddressError> {
        let (state, is_first) = (lane.state(), self.generation() == 0);
        state.receiver_label.set(&self.label);
        let bell_in = (shard.is_sharded() && lane.is_plain()).then_some(shard);
        let key = self.insert_lane(Incoming::Lane(lane.clone()), bell_in)?;
        let recipient = || Recipient { inbox: self.inbox.clone(), key };
        if state.has_bell() {
            self.prepare_lane(shard, &lane, is_first);
        } else if !shard.submit_join(joining(state.clone(), recipient()), &self.inbox) {
            self.remove_lane(key);
            return Err(AddressError::Closed);
        }
        let producer = Producer::new(lane, shard.global.closing.clone());
        Ok(OutgoingLane { producer: producer.prefaulted_if(self.prefaults), key })
    }

    /// Does now what the first message of a lane with a bell should not have to do.
    fn prepare_lane<T: Send + 'static>(&self, shard: &Shard, lane: &Arc<Lane<T>>, is_first: bool) {
        if self.prefaults {
            lane.state().prepare_all_allotments(lane.capacity());
            lane.state().expect_stamps();
            shard.list_lane(lane.state());
        }
        // The first lane has no other sender to stop. And a receiver that must not allocate cannot add a lane itself.
        if is_first || self.prefaults || self.inbox.serves_spinning() {
            shard.post_join(lane.clone());
            shard.request_pass();
        }
    }

    /// Has the lanes join that have had no message, since the receiver must not allocate from now on.
    pub(super) fn join_all(&self, shard: &Shard) {
        self.lanes().into_iter().for_each(|lane| shard.post_join_for_receiver(lane));
        shard.request_pass();
    }

    /// Has the receiver's lanes stay lazy, also in a merge.
    pub(super) fn decline_order(&self) {
        self.table.lock().order = Order::Never;
    }

    /// Whether the receiver is an input of a merge, whose sends keep their order.
    pub(crate) fn is_ordered(&self) -> bool {
        self.table.lock().order == Order::Kept
    }

    /// Sets `ORDERED` on the lanes to the receiver, and on later ones. True if [`Shard::begin_order`] has to follow.
    pub(super) fn set_ordered(&self) -> bool {
        let mut table = self.table.lock();
        if table.order != Order::NotYet {
            return false;
        }
        table.order = Order::Kept;
        table.lanes.values().for_each(Incoming::set_lane_ordered);
        drop(table);

        self.memberships().iter().for_each(|cursor| _ = cursor.set_ordered());
        true
    }

    /// Returns what was [sent](Self::sent) to the receiver. Has each lane with a message join, so that a pass finds it.
    pub(super) fn join_sent(&self, shard: &Shard) -> Vec<Sent> {
        let sent = self.sent();
        let used = self.lanes().into_iter().filter(|lane| lane.state().tail_word() > 0);
        used.for_each(|lane| shard.post_join(lane));
        sent
    }

    /// Gives a membership its key.
    pub(crate) fn add_membership(&self, cursor: Arc<Cursor>) -> Result<u32, AddressError> {
        self.insert_lane(Incoming::Membership(cursor), None)
    }

    /// Frees the key of a membership of which the receiver reads nothing more. Dropping the result runs user code.
    pub(crate) fn remove_membership(&self, key: u32) -> Option<Released> {
        let cursor = self.table.lock().lanes.get(key as usize)?.cursor()?.clone();
        // First the backlog, which uses the key for as long as it has the member.
        let released = cursor.finish();
        self.remove_lane(key);
        Some(released)
    }

    /// Adds a lane to the table. With `bell_in`, the lane gets a bell if one is left, and then counts as a source.
    fn insert_lane(
        &self,
        incoming: Incoming,
        bell_in: Option<&Shard>,
    ) -> Result<u32, AddressError> {
        let mut state = self.table.lock();
        if state.has_left {
            return Err(AddressError::Closed);
        }
        if state.lanes.len() >= LANES_MAX {
            return Err(AddressError::TooMany);
        }
        self.increment_generation();
        let key = u32::try_from(state.lanes.vacant_key()).expect("fewer keys than LANES_MAX");
        if state.lanes.len() == 1 {
            self.inbox.note_second_lane();
        }
        if let Some(shard) = bell_in
            && incoming.state().connect_bell(self.inbox.parker(), key)
        {
            if !shard.admit_sender(&self.inbox) {
                return Err(AddressError::Closed);
            }
            incoming.state().start_counting();
        }
        // The dispatcher tells the inbox of a lane with a bell.
        if !incoming.has_bell() {
            match incoming.cursor() {
                Some(cursor) => state.follows_group |= cursor.backlog.is_of_follower,
                None => _ = state.without_bell.insert(key),
            }
            self.had_without_bell.add(1);
            self.inbox.add_lane(incoming.runs_max());
        }
        if state.order == Order::Kept {
            incoming.set_lane_ordered();
        }
        state.lanes.insert(incoming);
        state.fit_active_keys();
        Ok(key)
    }

    /// Frees the key of a lane. No run of the lane is in the inbox, or ever will be.
    pub(crate) fn remove_lane(&self, key: u32) {
        let mut table = self.table.lock();
        if let Some(incoming) = table.remove(key).filter(|incoming| !incoming.has_bell()) {
            self.inbox.remove_lane(Some(key), incoming.runs_max());
        }
        self.increment_generation();
    }

    /// Frees the key of a lane with a bell, whose last run the receiver has consumed. Never waits for the table.
    pub(super) fn finish_lane(&self, key: u32, capacity: usize) {
        self.inbox.remove_lane(None, capacity);
        self.table.update(Update::Free(key));
    }

    /// Frees the ended memberships that have left the receiver nothing to read. That can drop messages.
    pub(crate) fn release_lost_memberships(&self) {
        self.inbox.take_lost_keys().into_iter().for_each(|key| drop(self.remove_membership(key)));
    }

    /// Ends a lane; the caller announces it. The receiver does not know a lane without messages, so its key is freed
    /// here.
    pub(crate) fn end_lane<T>(&self, producer: &mut Producer<T>, key: u32) {
        producer.end();
        if producer.tail() > 0 {
            return;
        }
        if producer.state().has_bell() {
            // The drop of a sender does not wait for the table.
            self.table.update(Update::Free(key));
            self.increment_generation();
        } else {
            self.remove_lane(key);
        }
    }
}

/// The write end of a lane, and the lane's key at its receiver.
pub(crate) struct OutgoingLane<T> {
    pub(crate) producer: Producer<T>,
    pub(crate) key: u32,
}

impl<T: Send + 'static> OutgoingLane<T> {
    /// A lane without a receiver, closed from the beginning.
    pub(crate) fn closed(capacity: usize) -> Self {
        let lane = Lane::new(capacity, Arc::default(), None);
        let mut producer = Producer::new(lane, ClosingFlag::default());
        producer.close();
        Self { producer, key: u32::MAX }
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// When a receiver closes: with its last source, unless it is kept open, or when it closes itself.
//
// A receiver that is kept open counts as a source of itself. One that closes itself refuses further sources, and ends
// those that it has, each in the way that its kind has already:
//
// | source | how it ends |
// |---|---|
// | a group | the receiver leaves it |
// | a sender | a fence |
// | an outbox | its lane to this receiver is retired |
// | a forwarder | its lane ends after what it has forwarded |
//
// The owner of a group, such as a node's topic, can have messages on their way that are in no lane yet. It may take
// the close over, and finishes it when it has handed these over.

impl Endpoint {
    /// Has the inbox closed, if the last sender has left that pass to the receiver.
    pub(super) fn close_if_due(&self, shard: &Shard) {
        if self.inbox.sources.have_ended() && !self.inbox.is_closed() {
            shard.await_pass(|| true);
        }
    }

    /// Keeps the receiver open until it [closes](Self::close) itself.
    pub(super) fn keep_open(&self) -> Result<(), AddressError> {
        let mut table = self.table.lock();
        table.is_kept_open = table.is_kept_open || self.inbox.add_own_source();
        if table.is_kept_open && !self.inbox.is_closed() {
            Ok(())
        } else {
            Err(AddressError::Closed)
        }
    }

    /// Refuses all further messages, or leaves that to the owner of a group.
    pub(super) fn close(self: &Arc<Self>, shard: &Arc<Shard>) {
        if !self.live_groups().iter().any(|group| group.ask_owner_to_close(self)) {
            self.finish_close(shard);
        }
    }

    /// Refuses all further messages, and runs the passes that end the sources.
    pub(crate) fn finish_close(self: &Arc<Self>, shard: &Arc<Shard>) {
        self.inbox.refuse_sources();
        // A source without a bell that has not found the flag is listed after this.
        drop(shard.lock_topology());
        self.end_own_lanes(shard);
        self.leave_each_group(shard);

        // A receiver that has never had a source needs one whose end closes it.
        let was_kept_open = std::mem::take(&mut self.table.lock().is_kept_open);
        if (was_kept_open || self.inbox.add_source()) && self.inbox.end_source() {
            shard.post_close(&self.inbox);
        }
        shard.pass_until(|| self.inbox.is_closed());
    }

    /// A receiver in front has ended early, so this one returns nothing above `last`. No sender has to wait for it.
    pub(super) fn shut_out(self: &Arc<Self>, shard: &Arc<Shard>, last: u64) {
        if let Some(front) = self.front() {
            front.stop_at(last);
            front.announce_end(shard);
        }
        self.live_groups().iter().for_each(|group| group.remove(self));
        self.finish_close(shard);
    }

    fn end_own_lanes(&self, shard: &Shard) {
        let open: Vec<_> = self.lanes().into_iter().filter(|it| !it.state().is_revoked()).collect();
        // A forwarder publishes under this lock, unless it finds the flag.
        let forwarding = shard.is_follower().then(|| shard.engine.forward_lock.lock());
        open.iter().for_each(|lane| lane.state().refuse());
        drop(forwarding);

        let mut senders = Vec::new();
        for lane in &open {
            let state = lane.state().clone();
            if let Some(log) = lane.target_log() {
                shard.submit_change(outbox::retire_target(log, state));
            } else if shard.is_follower() {
                state.end(state.published().0);
                shard.submit_change(Change::EndSource { source: state });
            } else {
                shard.post_join_for_receiver(lane.clone());
                senders.push(state);
            }
        }
        if !senders.is_empty() {
            shard.submit_mark(&Mark::new(None, MarkKind::Revoke(senders)));
        }
        open.iter().for_each(|lane| lane.state().parker().wake());
    }

    fn leave_each_group(self: &Arc<Self>, shard: &Shard) {
        let mut groups = self.live_groups();
        groups.retain(|group| group.has_member(self));
        if groups.is_empty() {
            return;
        }

        if shard.is_follower() {
            // The member gets what can be committed now.
            shard.await_pass(|| true);
        }
        self.stop_stage_after_sent(shard);
        groups.iter().for_each(|group| _ = group.leave(self));
    }

    /// Stops the receivers behind this one after all that was sent to it. They must not get the broadcasts that it
    /// misses.
    fn stop_stage_after_sent(&self, shard: &Shard) {
        let Some(front) = self.front() else { return };
        let sent = if shard.is_follower() { Vec::new() } else { self.sent() };
        // A receiver behind that misses the stop finds it with its next message.
        front.announce_end(shard);
        let stop = move |clock| {
            front.stop_at(clock);
            front.note_removal(clock);
        };
        shard.submit_change(members::stop_stage(self.inbox.clone(), sent, stop));
    }

    /// Whether the receiver has, or has had, a group that still exists.
    #[cfg(all(feature = "journal", unix))]
    pub(super) fn has_groups(&self) -> bool {
        !self.live_groups().is_empty()
    }

    fn live_groups(&self) -> Vec<Arc<dyn AnyGroup>> {
        let mut groups = self.groups.lock();
        prune(&mut groups);
        groups.iter().filter_map(Weak::upgrade).collect()
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// What a close of the engine waits for at one receiver, and what wakes it.
//
// A close waits for one thing at a time, so the other lanes and receivers pay nothing for it.
//
// | the close waits until | it is woken by |
// |---|---|
// | a lane is read | the receiver, where that would wake a blocked sender (`lane/state/mod.rs`) |
// | | a pass that applies a change or a fence: a lane can lose messages by these |
// | | for a skipping member, the clock: later broadcasts can overwrite all that it has left |
// | a shared receiver has passed its messages on | the call that gets one |
// | the messages are handled | the progress, the end of a job, `into_shared`, or the drop of a `Progress` |
// | any of these | the drop of the receiver; the end of the engine; a request for a manual pass |

impl Endpoint {
    /// Returns the receivers of an engine. Some may have been dropped.
    pub(crate) fn all(shard: &Shard) -> Vec<Arc<Self>> {
        let downcast = |it| {
            Arc::<dyn Any + Send + Sync>::downcast(it as _).expect("each receiver has an endpoint")
        };
        shard.engine.receivers.all().into_iter().map(downcast).collect()
    }

    /// Whether the receiver has gone, or has received everything that was sent to it. With a `Progress`, it also has to
    /// have handled everything.
    pub(crate) fn is_drained(&self) -> bool {
        let state = self.table.lock();
        state.unread_lane().is_none() && self.is_done_with_received(&state)
    }

    /// Returns something that a close has to wait for. None if the receiver [is drained](Self::is_drained).
    pub(crate) fn remainder(self: &Arc<Self>) -> Option<Remainder> {
        let state = self.table.lock();
        let lane = state.unread_lane().cloned();
        if lane.is_none() && self.is_done_with_received(&state) {
            return None;
        }
        Some(Remainder {
            shard: self.shard.upgrade()?,
            endpoint: self.clone(),
            lane,
            id: None,
            at_progress: None,
        })
    }

    /// Returns how many messages a close leaves unread, and how many of them have sequence numbers.
    pub(crate) fn left_unread(&self) -> (u64, u64) {
        let state = self.table.lock();
        if state.has_left || state.is_internal {
            return (0, 0);
        }
        let (mut unread, mut numbered) = (0, 0);
        for lane in state.lanes.values() {
            let counts = lane.counts(&|| true);
            unread += counts.depth();
            numbered += counts.assigned.saturating_sub(counts.received).min(counts.depth());
        }
        let held = self.held(&state);
        (unread + held, numbered + held)
    }

    /// Whether nothing is left to do about the messages that are out of the lanes.
    fn is_done_with_received(&self, state: &TableState) -> bool {
        if state.has_left {
            return state.discards_counted;
        }
        let is_done =
            |cell: &Arc<ProgressCell>| !self.has_open_job().unwrap_or_else(|| !cell.is_caught_up());
        state.is_internal || self.held(state) == 0 && state.awaited_progress().is_none_or(is_done)
    }

    /// Returns the receiver's last message, if the receiver may still work on it: no `Progress` says otherwise, and the
    /// receiver does not wait for the next one.
    pub(crate) fn message_in_work(&self) -> Option<MessageInWork> {
        let state = self.table.lock();
        let is_unawaited =
            !state.has_left && !state.is_internal && state.awaited_progress().is_none();
        let is_idle = self.is_lent.get() == 0 && self.inbox.parker().has_waiter();
        if !is_unawaited || is_idle {
            return None;
        }

        let received = state.received();
        (received > 0).then_some(MessageInWork { receiver: self.id, received })
    }

    /// Whether the program holds a `Progress` of the receiver, and that has not handled all its messages.
    pub(crate) fn is_unfinished(&self) -> bool {
        let state = self.table.lock();
        let cell = state.awaited_progress().filter(|_| state.is_progress_public && !state.has_left);
        cell.is_some_and(|cell| self.has_open_job().unwrap_or_else(|| cell.has_unhandled_message()))
    }

    /// Whether a worker of a shared receiver has not finished its job. None if the receiver counts no jobs: then its
    /// progress decides.
    fn has_open_job(&self) -> Option<bool> {
        // Relaxed: the caller has found that the receiver holds no message, so this count has them all.
        self.jobs.get().map(|jobs| jobs.ended() < self.passed_on.load(Relaxed))
    }

    /// If the receiver is being dropped, waits until it has counted its unread messages. It needs no shard for that.
    pub(crate) fn wait_until_discards_counted(&self) {
        back_off_while(|| self.table.lock().is_counting_discards());
    }
}

impl TableState {
    /// Returns a lane with a message for which a close waits. The newest one, which tends to be read last.
    fn unread_lane(&self) -> Option<&Incoming> {
        self.lanes.values().rev().find(|lane| self.has_unread(lane))
    }

    fn has_unread(&self, lane: &Incoming) -> bool {
        !self.has_left && !self.is_internal && lane.counts(&|| true).depth() > 0
    }

    fn is_counting_discards(&self) -> bool {
        self.has_left && !self.discards_counted
    }

    /// Returns the receiver's progress if there is a `Progress` of it. Then a message counts only when it is handled.
    fn awaited_progress(&self) -> Option<&Arc<ProgressCell>> {
        self.progress.as_ref().filter(|cell| cell.handles.get() > 0)
    }
}

/// Identifies the message that a receiver may still work on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MessageInWork {
    /// The id of the receiver.
    receiver: u64,
    /// How many messages the receiver has had, with this one.
    received: u64,
}

/// A part of a receiver's work is done, or the engine has ended. The module's documentation lists the wake-ups.
pub(crate) struct Remainder {
    shard: Arc<Shard>,
    endpoint: Arc<Endpoint>,
    /// The lane to be read. Without one, the close waits for the messages that are out of the lanes.
    lane: Option<Incoming>,
    /// The place among the closes of the engine. Dropping the condition frees it.
    id: Option<WaiterId>,
    /// The place among the waiters for the receiver's progress.
    at_progress: Option<(Arc<ProgressCell>, WaiterId)>,
}

impl Condition for Remainder {
    fn policy(&self) -> Policy {
        // The look runs the passes.
        Policy { on_clock: OnClock::End, outlasts_engine: true, ..Policy::PLAIN }
    }

    fn look(&mut self) -> bool {
        self.shard.run_until_idle();
        let state = self.endpoint.table.lock();
        let is_done = match &self.lane {
            Some(lane) => !state.has_unread(lane),
            None => self.endpoint.is_done_with_received(&state),
        };
        is_done || self.shard.is_poisoned()
    }

    fn needs_clock(&mut self) -> bool {
        self.lane.is_some() && self.endpoint.inbox.skips()
    }

    fn announce(&mut self, parker: &Arc<Parker>) -> bool {
        self.withdraw();
        let closes = &self.shard.engine.drain_waiters;
        self.id = Some(closes.add(parker, 0));

        if let Some(lane) = &self.lane {
            lane.state().announce_close(closes, lane.cursor().is_some());
        } else {
            let progress = self.endpoint.table.lock().progress.clone();
            self.at_progress = progress.map(|cell| {
                let id = cell.add_waiter(parker, self.endpoint.inbox.last_known_seq());
                (cell, id)
            });
        }
        // Receivers pass only a light barrier.
        true
    }

    fn withdraw(&mut self) {
        let Some(id) = self.id.take() else { return };
        self.shard.engine.drain_waiters.remove(id);
        if let Some(incoming) = &self.lane {
            incoming.state().withdraw_close();
        }
        if let Some((cell, id)) = self.at_progress.take() {
            cell.waiters.remove(id);
        }
    }
}

impl Drop for Remainder {
    fn drop(&mut self) {
        self.withdraw();
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// How many messages a receiver has yet to read.
//
// With few lanes, the count reads each. With many, it reads only the *active* ones: those that a look would read, and
// those that the inbox names. So a silent sender or a quiet group costs it nothing.

/// With up to so many lanes, the count reads each.
const COUNTED_LANES_MAX: usize = 4;

/// Calls a function with the key of each active lane that the receiver knows of; some keys can come twice, or be
/// vacant. It gives up, and returns false, if the receiver has more runs than the first argument.
type ActiveKeys<'a> = &'a dyn Fn(usize, &mut dyn FnMut(u32)) -> bool;

impl Endpoint {
    /// Returns how many messages were published for the receiver and not received. Reads each lane.
    pub(crate) fn depth(&self) -> u64 {
        let table = self.table.lock();
        // The lanes first: a message that leaves one meanwhile is counted twice, and not overlooked.
        let in_lanes = table.depth_of_all(&|| true);
        in_lanes + if table.has_left { 0 } else { self.held(&table) }
    }

    /// Whether a lane has an unread message. Reads the lanes outside the table's lock, so that no report waits for it.
    pub(super) fn has_unread(&self) -> bool {
        let lanes: Vec<_> = self.table.lock().lanes.values().cloned().collect();
        lanes.iter().any(|lane| lane.counts(&|| true).depth() > 0)
    }

    /// Whether it pays to count only the active lanes.
    pub(super) fn has_many_lanes(&self) -> bool {
        self.table.lock().has_many_lanes()
    }

    /// Returns how many messages the lanes have for the receiver. A poll that follows finds them.
    pub(super) fn len(&self, shard: &Shard, active: ActiveKeys<'_>) -> usize {
        self.len_without_pass(shard, active).unwrap_or_else(|| {
            shard.pass_until(|| !shard.is_pass_due());
            self.table.lock().depth(shard, active, &|| false) as usize
        })
    }

    /// Returns the [number of messages](Self::len), unless a pass has to run first.
    pub(super) fn len_without_pass(&self, shard: &Shard, active: ActiveKeys<'_>) -> Option<usize> {
        if shard.is_manual() {
            return Some(self.table.lock().depth_of_all(&|| true) as usize);
        }

        // No poll would find a broadcast whose writer is about to number it. So only the lanes that stream count.
        let needs_pass = Cell::new(false);
        let note_due_pass = || {
            needs_pass.set(needs_pass.get() || shard.is_pass_due());
            false
        };
        let mut table = self.table.lock();
        if table.has_many_lanes()
            && self.has_had_without_bell()
            && (shard.is_pass_due() || table.leaves_lanes_to_passes(shard))
        {
            // A pass has to put into the inbox what only an inactive lane shows.
            return None;
        }
        let depth = table.depth(shard, active, &note_due_pass);
        (!needs_pass.get()).then_some(depth as usize)
    }
}

impl TableState {
    fn has_many_lanes(&self) -> bool {
        self.lanes.len() > COUNTED_LANES_MAX
    }

    /// Has the set of active keys follow the table, so that no count allocates.
    fn fit_active_keys(&mut self) {
        if self.has_many_lanes() {
            let highest_key = self.lanes.key_limit() as u32 - 1;
            self.active.get_or_insert_default().reserve(highest_key);
        }
    }

    fn leaves_lanes_to_passes(&self, shard: &Shard) -> bool {
        self.without_bell.len() > TAILS_MAX && shard.hands_out_all_in_a_pass()
    }

    fn depth(&mut self, shard: &Shard, active: ActiveKeys<'_>, is_pass_due: IsPassDue<'_>) -> u64 {
        let has_polled_lanes = !self.leaves_lanes_to_passes(shard);
        let has_many_lanes = self.has_many_lanes();
        let (true, Self { lanes, without_bell, active: Some(keys), .. }) =
            (has_many_lanes, &mut *self)
        else {
            return self.depth_of_all(is_pass_due);
        };
        let mut add = |key: u32| {
            if lanes.contains(key as usize) {
                keys.insert(key);
            }
        };
        if has_polled_lanes {
            without_bell.iter().copied().for_each(&mut add);
        }
        if !(shard.hands_out_all_in_a_pass() && active(lanes.len(), &mut add)) {
            while keys.pop().is_some() {}
            return self.depth_of_all(is_pass_due);
        }
        std::iter::from_fn(|| keys.pop()).map(|key| lanes[key as usize].depth(is_pass_due)).sum()
    }

    fn depth_of_all(&self, is_pass_due: IsPassDue<'_>) -> u64 {
        self.lanes.values().map(|incoming| incoming.depth(is_pass_due)).sum()
    }
}

impl Incoming {
    fn depth(&self, is_pass_due: IsPassDue<'_>) -> u64 {
        // The first message of a lane counts when the lane has joined.
        if self.state().is_unjoined() {
            return 0;
        }
        let depth = self.counts(is_pass_due).depth();
        if depth > 0 {
            // Its sender may be about to ring.
            self.state().ring();
        }
        depth
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// What a receiver says about itself: for statistics, and for readers of its progress.

impl Endpoint {
    /// From now on, the unread messages count neither in the statistics nor for a close.
    pub(crate) fn set_internal(&self) {
        self.table.lock().is_internal = true;
    }

    /// Returns each lane of which the receiver can still read a message.
    pub(super) fn views(&self) -> Vec<LaneView> {
        self.table.lock().lanes.values().flat_map(Incoming::views).collect()
    }

    pub(crate) fn is_internal(&self) -> bool {
        self.table.lock().is_internal
    }

    /// Adds a lane to a report.
    fn report_lane(
        &self,
        lane: &LaneView,
        outbox_index: &dyn Fn(&TargetLog) -> Option<usize>,
        stats: &mut ReceiverStats,
    ) {
        let state = &lane.source.state;
        stats.add_lane(LaneReport {
            counts: lane.counts,
            id: Arc::as_ptr(state).addr(),
            kept_slots: lane.kept_slots,
            stalls: state.stalls.get(),
            capacity: lane.capacity,
            outbox: lane.source.target_log.as_deref().and_then(outbox_index),
            passed: self.forwarded.passed_by(state).map(Seq::new),
        });
    }
}

impl AnyReceiver for Endpoint {
    #[cold]
    fn has_unassigned(&self) -> bool {
        self.table.lock().has_unassigned()
    }

    fn for_lanes_with_bell(&self, each: &dyn Fn(&LaneState)) {
        self.lanes().iter().filter(|it| it.state().has_bell()).for_each(|it| each(it.state()));
    }

    fn report(&self, outbox_index: &dyn Fn(&TargetLog) -> Option<usize>) -> Option<ReceiverStats> {
        let shard = self.shard.upgrade()?;
        if shard.time_origin().is_some() && !shard.has_only_senders() {
            // A broadcast, or a message of an outbox, has an age only when it is handed out.
            shard.request_pass_for_allotted();
        }
        // Read before the receiver reports. If it has handled everything that it was given, it has reached this clock.
        let clock = shard.handed_out_to(|| self.has_unassigned());
        let state = self.table.lock();
        if state.has_left {
            return None;
        }
        let cell = state.progress.as_ref();
        let handled = cell.map(|cell| cell.before_jobs(cell.current(clock, self.inbox.last_seq())));
        // The drop of a closed receiver does not wait for the table, so its progress can have become infinite just now.
        let handled = handled.map(|seq| if seq == u64::MAX { clock } else { seq });
        let oldest = cell.and_then(|cell| cell.oldest_unhandled(&self.inbox));
        let mut stats = ReceiverStats {
            name: self.name.clone(),
            id: self.id,
            closed: self.inbox.takes_no_source(),
            received: state.past_received,
            missed: self.missed(),
            stalls: state.past_stalls,
            handled: handled.map(Seq::new),
            ..ReceiverStats::default()
        };
        for incoming in state.lanes.sorted_values() {
            stats.received += incoming.received();
            stats.stalls += incoming.stalls();
            incoming.views().for_each(|lane| self.report_lane(&lane, outbox_index, &mut stats));
        }
        let is_internal = state.is_internal;
        let with_bell = state.lanes.values().filter(|it| it.has_bell() && !is_internal);
        let allotted_at = with_bell.filter_map(|it| it.state().allotted_at()).min();
        drop(state);
        stats.hold_back_above(self.released());

        // The lanes stay as they are: they show the cause if such a receiver blocks a sender.
        if is_internal {
            (stats.depth, stats.lag) = (0, 0);
        }

        let age = |seq| shard.elapsed_since(shard.assigned_at(seq)?);
        stats.lag_time = shard.time_origin().and_then(|_| match oldest.filter(|_| !is_internal) {
            Some(seq) => age(seq),
            None => allotted_at.map_or(Some(Duration::ZERO), |at| shard.elapsed_since(at)),
        });
        Some(stats)
    }
}
