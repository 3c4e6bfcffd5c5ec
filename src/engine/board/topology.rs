//! Changes of the topology: which sources and receivers exist, and which source sends to which receiver.
//!
//! A sender with a bell has [`posts`](super::posts) instead.
//!
//! Any thread can submit a change: a join, a leave, an end. The [`Topology`] of its shard appends it to a list and
//! increments a generation. The next pass finds the generation changed, and applies the list. Only the holder of the
//! shard reads the result, so there are no snapshots and no epochs.

use std::collections::VecDeque;

use super::due_pass::DuePass;
use super::mark::Origin;
use crate::engine::lane::{
    Cursor, ExplicitSeqs, GroupBacklog, GroupLane, Inbox, LaneSource, LaneState, TargetLog,
};
use crate::sync::atomic::{AtomicBool, AtomicU64};
use crate::sync::{Arc, Guard, Mutex, Ordering::Relaxed};

/// A change of the topology.
pub(crate) enum Change {
    /// A receiver joins the engine, and maybe a group.
    AddReceiver { inbox: Arc<Inbox>, join: Join },
    /// A source joins, or an outbox adds a target.
    AddWriter { writer: NewWriter, readers: Readers },
    /// A receiver joins a group.
    AddMembers { join: Join },
    /// A member leaves a group, or is removed. Boxed, since each shard keeps the memory for a few changes.
    RemoveMembers { leave: Box<Leave> },
    /// A member does not poll the lanes of this group any more.
    EndStreams { backlog: Arc<GroupBacklog> },
    /// A group with members was dropped.
    RemoveGroup { backlog: Arc<GroupBacklog> },
    /// A source without a bell has ended. Its tail has this too, but passes poll no idle source.
    EndSource { source: Origin },
    /// An outbox has removed a target, as the tail of that lane says.
    RemoveTarget { log: Arc<TargetLog>, target: u16 },
    /// The owner of a group ends this lane of an outbox: its member has left, or the group is closed.
    RetireTarget { log: Arc<TargetLog>, lane: Arc<LaneState> },
    /// A receiver has left.
    RemoveReceiver { inbox: Arc<Inbox> },
}

/// What writes a lane that joins.
pub(crate) enum NewWriter {
    /// A sender without a bell, or a broadcaster. If that was made from a sender, its messages come after those of the
    /// sender's lane `after`, which has ended.
    Lane {
        lane: Arc<LaneState>,
        after: Option<Arc<LaneState>>,
    },
    Forwarder(Arc<ExplicitSeqs>),
    Outbox(Arc<TargetLog>),
    /// An outbox that has joined before. Its log names the lane by `index`.
    Target {
        log: Arc<TargetLog>,
        index: u16,
        lane: Arc<LaneState>,
    },
}

/// What reads a lane that joins.
pub(crate) enum Readers {
    /// Of the log of an outbox; and of a sender whose receiver had closed, for whose end a gate can still wait.
    None,
    /// `key` is the lane's key at the receiver.
    One {
        inbox: Arc<Inbox>,
        key: u32,
    },
    Group(GroupLane),
}

/// How a receiver joins a group.
#[derive(Default)]
pub(crate) struct Join {
    pub(crate) member: Option<Arc<Cursor>>,
    /// The broadcasts that the receiver must not get, and that may have no sequence numbers yet.
    pub(crate) sent: Vec<Sent>,
}

/// How a membership ends.
pub(crate) struct Leave {
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) member: Option<Arc<Cursor>>,
    /// The broadcasts that the receiver still gets, and that may have no sequence numbers yet.
    pub(crate) sent: Vec<Sent>,
    /// For a stage that closes: the pass calls this with the clock, when these broadcasts have their numbers.
    pub(crate) stop_stage: Option<Box<dyn FnOnce(u64) + Send + Sync>>,
}

/// What a broadcaster, or an outbox, had sent at one moment.
#[derive(Clone)]
pub(crate) struct Sent {
    pub(crate) origin: Origin,
    pub(crate) tail: u64,
}

impl Sent {
    /// Reads how far the writer of a lane has come.
    pub(crate) fn on(LaneSource { state, target_log }: LaneSource) -> Self {
        let origin = target_log.map_or(Origin::Lane(state), Origin::Outbox);
        Self { tail: origin.state().published().0, origin }
    }

    /// Whether each of these messages has its sequence number, or never gets one.
    pub(crate) fn is_assigned(&self) -> bool {
        let state = self.origin.state();
        // The tail falls if the writer takes a message back.
        state.is_released() || state.assigned() >= state.published().0.min(self.tail)
    }
}

/// The list of changes that no pass has applied yet.
#[derive(Default)]
pub(crate) struct Topology {
    /// How often the list has changed.
    generation: AtomicU64,
    /// For a follower: passes commit every sequence number up to this one. Read and written under the list's lock.
    promised: AtomicU64,
    changes: Mutex<VecDeque<Change>>,
    pub(crate) due_pass: DuePass,
    /// No pass applies changes any more, so the list stays empty. Read and written under its lock.
    is_closed: AtomicBool,
}

/// The locked list, to which a change can be added.
pub(crate) struct TopologyGuard<'a> {
    topology: &'a Topology,
    changes: Guard<'a, VecDeque<Change>>,
}

impl TopologyGuard<'_> {
    /// Adds a change, and returns how many are pending. The caller requests a pass afterwards.
    pub(crate) fn push(mut self, change: Change) -> usize {
        let topology = self.topology;
        // Relaxed: under the list's lock.
        if topology.is_closed.load(Relaxed) {
            // The lock first: the change may be the last owner of a waker.
            drop(self);
            return 0;
        }
        if let Change::AddWriter { writer: NewWriter::Forwarder(explicit_seqs), .. } = &change {
            // Relaxed: under the list's lock. No pass promises more before it has applied this change.
            explicit_seqs.state().advance_to(topology.promised.load(Relaxed));
        }
        self.changes.push_back(change);
        topology.increment_generation();
        topology.due_pass.set();
        self.changes.len()
    }

    /// Moves the changes of another shard here. `earlier` has those that the other shard had taken from its list.
    pub(crate) fn absorb(&mut self, earlier: &mut VecDeque<Change>, other: &mut Self) {
        self.changes.append(earlier);
        self.changes.append(&mut other.changes);
        self.topology.increment_generation();
        self.topology.due_pass.set();
        other.topology.due_pass.set();
    }
}

impl Topology {
    /// An empty list. A follower has committed every sequence number up to `promised`.
    pub(super) fn new(promised: u64) -> Self {
        Self { promised: AtomicU64::new(promised), ..Self::default() }
    }

    /// Returns how often the list has changed.
    #[inline]
    pub(crate) fn generation(&self) -> u64 {
        // Relaxed: a caller that relies on seeing a change has synchronised with the thread that submitted it: by the
        // request for a pass that followed, or by a tail that was published later. The list itself has a lock.
        self.generation.load(Relaxed)
    }

    fn increment_generation(&self) {
        // Relaxed: see `generation`. The lock admits one writer.
        self.generation.store(self.generation() + 1, Relaxed);
    }

    /// Locks the list.
    pub(crate) fn lock(&self) -> TopologyGuard<'_> {
        TopologyGuard { topology: self, changes: self.changes.lock() }
    }

    /// Promises that a follower commits every sequence number up to `seq`. False if the list has changed since
    /// `generation`: then a forwarder may have joined to which a lower number was promised.
    pub(crate) fn promise(&self, seq: u64, generation: u64) -> bool {
        let _changes = self.changes.lock();
        let is_unchanged = self.generation() == generation;
        if is_unchanged {
            // Relaxed: under the list's lock.
            self.promised.store(seq, Relaxed);
        }
        is_unchanged
    }

    /// Swaps the list with `changes`, which is empty. Returns the generation that the changes lead to.
    pub(crate) fn take(&self, changes: &mut VecDeque<Change>) -> u64 {
        let mut pending = self.changes.lock();
        std::mem::swap(&mut *pending, changes);
        self.generation()
    }

    /// Swaps the list with `changes`, which is empty, and closes it. No change can be added after this.
    pub(crate) fn take_last(&self, changes: &mut VecDeque<Change>) {
        let mut pending = self.changes.lock();
        // Relaxed: under the list's lock.
        self.is_closed.store(true, Relaxed);
        std::mem::swap(&mut *pending, changes);
    }

    /// How many changes no pass has applied yet.
    pub(crate) fn pending(&self) -> usize {
        self.changes.lock().len()
    }
}
