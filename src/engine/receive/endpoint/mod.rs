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
//! [`table`] has the table, [`incoming`] an entry, [`joins`] how lanes come and go, and [`close`] when the receiver
//! closes. [`report`] has what the endpoint says about the receiver, and [`jobs`] what the workers of a shared one are
//! doing. [`remainder`] has what a close waits for. [`watch`] is its list of the lanes without a bell.
//! [`depth`] counts its unread messages.

mod close;
mod depth;
mod incoming;
mod jobs;
mod joins;
mod remainder;
mod report;
mod table;
mod watch;

pub(crate) use incoming::Incoming;
pub(crate) use jobs::Jobs;
pub(crate) use joins::OutgoingLane;
pub(crate) use remainder::Remainder;
pub(super) use watch::Watch;

use std::collections::BTreeSet;
use std::sync::{OnceLock, Weak};

use slab::Slab;

use super::progress::ProgressCell;
use crate::engine::board::Sent;
use crate::engine::driver::Shard;
use crate::engine::error::{AddressError, NotifyError};
use crate::engine::lane::{
    AnyLane, Consumer, Cursor, ForwardedSeqs, Inbox, LANES_MAX, Lane, LaneSource, Notice,
    NoticeKeys, PendingNotice,
};
use crate::engine::trace::Label;
use crate::engine::wait::Parker;
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicU64;
use crate::sync::{Arc, Count, DenseSlab, ENTRIES_KEPT, Mutex, shrink_table, unique_id};
use table::{Table, TableState, Update};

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
