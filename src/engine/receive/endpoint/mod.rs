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
//! [`incoming`] is an entry of the table. [`report`] has what the endpoint says about the receiver, and [`jobs`] what
//! the workers of a shared one are doing. [`watch`] is its list of the lanes without a bell.

mod incoming;
mod jobs;
mod report;
mod watch;

pub(crate) use incoming::IncomingLane;
pub(super) use jobs::{Jobs, Worker};
pub(super) use watch::Watch;

use std::sync::{OnceLock, Weak};

use slab::Slab;

use super::progress::ProgressCell;
use crate::engine::board::Change;
use crate::engine::driver::Shard;
use crate::engine::error::{AddressError, NotifyError};
use crate::engine::lane::{
    ForwardedSeqs, Inbox, LANES_MAX, Lane, LaneState, Notice, NoticeKeys, PendingNotice, Producer,
};
use crate::engine::trace::Label;
use crate::engine::wait::Parker;
use crate::sync::atomic::AtomicU64;
use crate::sync::{Arc, ENTRIES_KEPT, Mutex, Ordering::Relaxed, shrink_table, unique_id};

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

/// What a receiver shares with its senders. See the module's documentation.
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
    state: Mutex<EndpointState>,
    /// How often a lane or a notice has come or gone. Written under the lock.
    generation: AtomicU64,
    /// Messages that the receiver lost by skipping, in gaps, or because it was removed from a group.
    missed: AtomicU64,
    /// For a shared receiver: how many of the received messages have reached a caller. [`NOT_SHARED`] otherwise.
    passed_on: AtomicU64,
    /// For a shared receiver whose progress the program has asked for.
    pub(super) jobs: OnceLock<Box<Jobs>>,
}

/// A group, as its members know it.
pub(crate) trait AnyGroup: Send + Sync {
    /// The receiver of a member was dropped.
    fn note_dropped_member(&self);
}

/// In `passed_on`: each message reaches its caller when it is received.
const NOT_SHARED: u64 = u64::MAX;

struct EndpointState {
    /// The receiver was dropped and has taken the lanes.
    has_left: bool,
    /// The messages that the dropped receiver left unread are counted.
    discards_counted: bool,
    lanes: Slab<IncomingLane>,
    /// How many of the lanes have no bit in the doorbell.
    lanes_without_bell: usize,
    notices: Slab<Arc<PendingNotice>>,
    /// Messages received through lanes that were removed.
    past_received: u64,
    /// How often the senders of removed lanes had to wait.
    past_stalls: u64,
    /// Where the receiver publishes its progress, if it does.
    progress: Option<Arc<ProgressCell>>,
    /// The program has asked for that progress, and not only the engine or a node.
    is_progress_public: bool,
    /// The groups that the receiver has joined.
    groups: Vec<Weak<dyn AnyGroup>>,
    /// The receiver is a stage, which ends early if a group removes it.
    is_stage: bool,
    /// The receiver belongs to a node, and its unread messages are no backlog of the program.
    is_internal: bool,
}

impl EndpointState {
    /// How many messages the receiver has taken out of its lanes.
    fn received(&self) -> u64 {
        self.past_received + self.lanes.iter().map(|(_, it)| it.counts().received).sum::<u64>()
    }
}

impl Endpoint {
    pub(crate) fn new(
        shard: &Arc<Shard>,
        name: Option<Box<str>>,
        ReceiverSpec { capacity, inbox, prefaults, skips }: ReceiverSpec,
    ) -> Arc<Self> {
        let state = Mutex::new(EndpointState {
            has_left: false,
            discards_counted: false,
            lanes: Slab::new(),
            lanes_without_bell: 0,
            notices: Slab::new(),
            past_received: 0,
            past_stalls: 0,
            progress: None,
            is_progress_public: false,
            groups: Vec::new(),
            is_stage: false,
            is_internal: false,
        });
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
            state,
            generation: AtomicU64::new(0),
            missed,
            passed_on,
            jobs: OnceLock::new(),
        })
    }

    /// From now on, the receiver publishes its progress in `cell`.
    pub(super) fn set_progress(&self, cell: &Arc<ProgressCell>) {
        self.state.lock().progress = Some(cell.clone());
    }

    /// From now on, a close reports it if the receiver has not handled all that it has received.
    pub(super) fn set_progress_public(&self) {
        self.state.lock().is_progress_public = true;
    }

    /// The receiver joins a group, which it has to tell of its drop.
    pub(crate) fn add_group(&self, group: Weak<dyn AnyGroup>) {
        let groups = &mut self.state.lock().groups;
        groups.retain(|known| known.strong_count() > 0 && !known.ptr_eq(&group));
        groups.reserve_exact(1);
        groups.push(group);
    }

    /// Tells the groups that the receiver was dropped.
    pub(super) fn leave_groups(&self) {
        let groups = std::mem::take(&mut self.state.lock().groups);
        groups.iter().filter_map(Weak::upgrade).for_each(|group| group.note_dropped_member());
    }

    /// From now on, the receiver is a stage.
    pub(super) fn set_stage(&self) {
        self.state.lock().is_stage = true;
    }

    /// A group is about to remove the receiver. If that is a stage, its progress stays at `clock`, and the caller has
    /// to wake it afterwards. Returns whether it is one.
    pub(crate) fn stop_stage_at(&self, clock: u64) -> bool {
        let state = self.state.lock();
        let stage = state.progress.as_ref().filter(|_| state.is_stage);
        stage.inspect(|cell| cell.set_removed_at(clock)).is_some()
    }

    /// Adds a lane to this receiver, and announces it by the change that `joining` makes of its key.
    pub(crate) fn open_lane<T: Send + 'static>(
        &self,
        shard: &Shard,
        lane: Arc<Lane<T>>,
        joining: impl FnOnce(Arc<LaneState>, u32) -> Change,
    ) -> Result<OutgoingLane<T>, AddressError> {
        lane.state().receiver_label.set(&self.label);
        let wants_bell = shard.is_sharded() && lane.is_plain();
        let key =
            self.insert_lane(IncomingLane { lane: lane.clone(), cursor: None }, wants_bell)?;
        if !shard.submit_join(joining(lane.state().clone(), key), &self.inbox) {
            self.remove_lane(key);
            return Err(AddressError::Closed);
        }
        Ok(OutgoingLane { producer: Producer::new(lane).prefaulted_if(self.prefaults), key })
    }

    pub(crate) fn add_lane(&self, incoming: IncomingLane) -> Result<u32, AddressError> {
        self.insert_lane(incoming, false)
    }

    fn insert_lane(&self, incoming: IncomingLane, wants_bell: bool) -> Result<u32, AddressError> {
        let mut state = self.state.lock();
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
        if wants_bell {
            incoming.lane.state().connect_bell(self.inbox.parker(), key);
        }
        // The sweeper's note of a first message is an allocation.
        if incoming.has_bell() && !self.prefaults {
            incoming.lane.state().set_new();
        }
        state.lanes_without_bell += usize::from(!incoming.has_bell());
        self.inbox.add_lane(key, incoming.lane.capacity(), incoming.cursor.as_ref());
        state.lanes.insert(incoming);
        Ok(key)
    }

    /// Frees the key of a lane. No run of the lane is in the inbox, or ever will be.
    pub(crate) fn remove_lane(&self, key: u32) {
        let mut state = self.state.lock();
        let lane = state.lanes.try_remove(key as usize);
        if let Some(incoming) = &lane {
            state.past_received += incoming.counts().received;
            state.past_stalls += incoming.lane.state().stalls.get();
            state.lanes_without_bell -= usize::from(!incoming.has_bell());
            self.inbox.remove_lane(key, incoming.lane.capacity());
        }
        shrink_table(&mut state.lanes);
        self.increment_generation();
        drop(state);
        // Outside the lock: this may be the last owner, and drop messages.
        drop(lane);
    }

    /// Frees the ended lanes of which a skipping member has lost each message. That can drop messages.
    pub(crate) fn release_lost_lanes(&self) {
        for key in self.inbox.take_lost_lanes() {
            // The caller has not asked for these messages, so a panic of their destructors is not its own.
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| self.remove_lane(key))).ok();
        }
    }

    /// Ends a lane; the caller announces it. The receiver does not know a lane without messages, so its key is freed
    /// here.
    pub(crate) fn end_lane<T>(&self, producer: &mut Producer<T>, key: u32) {
        producer.end();
        if producer.tail() == 0 {
            self.remove_lane(key);
        } else {
            producer.state().ring();
        }
    }

    /// The lane of a run.
    pub(crate) fn lane(&self, key: u32) -> IncomingLane {
        self.state.lock().lanes[key as usize].clone()
    }

    pub(crate) fn lanes(&self) -> Vec<IncomingLane> {
        self.state.lock().lanes.iter().map(|(_, incoming)| incoming.clone()).collect()
    }

    /// Adds a notice. It stays in the table until the receiver takes it, or it is withdrawn.
    pub(crate) fn add_notice(
        self: &Arc<Self>,
        notice: Notice,
    ) -> Result<Arc<PendingNotice>, NotifyError> {
        let mut state = self.state.lock();
        let reason = if state.has_left || self.inbox.is_closed() {
            AddressError::Closed
        } else if state.notices.len() >= LANES_MAX {
            AddressError::TooMany
        } else {
            let entry = state.notices.vacant_entry();
            let key = u32::try_from(entry.key()).expect("fewer keys than LANES_MAX");
            let pending_notice =
                Arc::new(PendingNotice::new(self.inbox.clone(), key, notice, self.clone()));
            entry.insert(pending_notice.clone());
            self.increment_generation();
            self.inbox.notices.set_capacity(state.notices.len(), ENTRIES_KEPT);
            return Ok(pending_notice);
        };
        Err(NotifyError { notice, reason })
    }

    /// The notice that an inbox entry names.
    pub(super) fn pending_notice(&self, key: u32) -> Arc<PendingNotice> {
        self.state.lock().notices[key as usize].clone()
    }

    /// The notices that the dropped receiver has not taken. The caller drops them where it holds no lock.
    pub(super) fn take_notices(&self) -> Vec<Arc<PendingNotice>> {
        self.state.lock().notices.drain().collect()
    }

    /// The receiver is dropped: takes all its lanes, and refuses any further lane. Also returns how many messages a
    /// shared receiver has taken out of them, and has not passed on.
    pub(crate) fn leave(&self) -> (Vec<IncomingLane>, u64) {
        let mut state = self.state.lock();
        state.has_left = true;
        let held = self.held(&state);
        let lanes = std::mem::take(&mut state.lanes).into_iter().map(|(_, lane)| lane).collect();
        drop(state);
        self.forwarded.clear();
        (lanes, held)
    }

    /// The receiver is shared from now on. A message counts as unread until it is [passed on](Self::pass_on).
    pub(super) fn share(&self) {
        let state = self.state.lock();
        let received = state.received();
        // Relaxed: a count.
        self.passed_on.store(received, Relaxed);
        if state.is_progress_public {
            self.jobs.get_or_init(|| Box::new(Jobs::new(received)));
        }
    }

    /// A message of a shared receiver has reached a caller. Calls of this do not overlap.
    pub(super) fn pass_on(&self) {
        // Relaxed, both: a count, which the lock of the work queue orders.
        self.passed_on.store(self.passed_on.load(Relaxed) + 1, Relaxed);
    }

    /// A message of a shared receiver is lost, because its `clone` has panicked.
    pub(super) fn pass_on_panic(&self) {
        self.pass_on();
        self.jobs.get().inspect(|jobs| jobs.finish_lost());
    }

    /// How many messages a shared receiver has taken out of its lanes, and has not passed on.
    fn held(&self, state: &EndpointState) -> u64 {
        // Relaxed: a count. An old value is too low, so no message is overlooked.
        match self.passed_on.load(Relaxed) {
            NOT_SHARED => 0,
            passed_on => state.received().saturating_sub(passed_on),
        }
    }

    /// The messages that the dropped receiver left unread are counted.
    pub(super) fn set_discards_counted(&self) {
        self.state.lock().discards_counted = true;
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

    /// Whether the receiver was dropped.
    pub(crate) fn has_left(&self) -> bool {
        self.state.lock().has_left
    }

    /// Whether a pass can find something for the receiver: a message, a notice, or the end of a source.
    pub(super) fn needs_pass(&self) -> bool {
        let state = self.state.lock();
        self.has_other_news(&state) || state.lanes.iter().any(|(_, incoming)| incoming.has_news())
    }

    /// Whether there is a lane with this key, which has ended or has an unread message.
    #[cold]
    pub(super) fn has_news(&self, key: u32) -> bool {
        self.state.lock().lanes.get(key as usize).is_some_and(IncomingLane::has_news)
    }

    /// Whether a pass can find something that no lane shows.
    fn has_other_news(&self, state: &EndpointState) -> bool {
        // The lane of a sender that has left without a message is not in the table any more.
        let may_close = state.lanes.is_empty() && self.generation() > 0;
        may_close || !state.notices.is_empty()
    }

    /// How often a lane or a notice has come or gone.
    #[inline]
    fn generation(&self) -> u64 {
        // Relaxed: a sender joins before it sends, so a caller that knows of its message reads the new value. The
        // table itself has a lock.
        self.generation.load(Relaxed)
    }

    /// The caller holds the lock.
    fn increment_generation(&self) {
        // Relaxed: see `generation`.
        self.generation.store(self.generation() + 1, Relaxed);
        self.inbox.parker().doorbell.ring_relay();
    }

    /// Has the receiver's doorbell ring that of a merge from now on, with this key.
    pub(super) fn relay_to(&self, merge: &Arc<Parker>, key: u32) {
        // A change of the table comes before this, or finds the relay.
        let _table = self.state.lock();
        self.inbox.parker().doorbell.relay_to(merge.clone(), key);
    }

    /// Whether a pass has to find out which messages of a group are for the receiver.
    pub(super) fn is_joining(&self) -> bool {
        self.state.lock().lanes.iter().any(|(_, incoming)| incoming.is_joining())
    }

    /// How many messages were published for the receiver and not received. A poll that follows finds them.
    pub(crate) fn depth(&self) -> u64 {
        let state = self.state.lock();
        // The lanes first: a message that leaves one meanwhile is counted twice, and not overlooked.
        let mut in_lanes = 0;
        for (_, incoming) in &state.lanes {
            let depth = incoming.counts().depth();
            if depth > 0 {
                // Its sender may be about to ring.
                incoming.lane.state().ring();
            }
            in_lanes += depth;
        }
        in_lanes + if state.has_left { 0 } else { self.held(&state) }
    }
}

impl NoticeKeys for Endpoint {
    fn release_notice_key(&self, key: u32) {
        let mut state = self.state.lock();
        let pending_notice = state.notices.try_remove(key as usize);
        shrink_table(&mut state.notices);
        self.increment_generation();
        if state.notices.is_empty() {
            self.inbox.notices.set_capacity(0, ENTRIES_KEPT);
        }
        drop(state);
        // Outside the lock: this may be the last owner, and drop the notice.
        drop(pending_notice);
    }

    fn has_left(&self) -> bool {
        self.state.lock().has_left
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
        let mut producer = Producer::new(Lane::new(capacity, Arc::default(), None));
        producer.close();
        Self { producer, key: u32::MAX }
    }
}
