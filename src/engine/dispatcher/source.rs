//! One source: an end of the engine that can send, as the dispatcher sees it.
//!
//! A source is the lane of a sender, the lane of a broadcaster, or an outbox with the lanes to its targets. In a
//! follower, a source is the lane of a forwarder, whose messages come with their sequence numbers.

use crate::engine::board::{Chain, Origin, QUEUE_LINK};
use crate::engine::lane::{ExplicitSeqs, GroupLane, LaneState, NO_POSITION, NewLane, TargetLog};
use crate::sync::Arc;

/// A turn assigns sequence numbers to at most this many messages of a source, so that the others do not wait for long.
pub(crate) const TURN_MAX: u64 = 1024;

/// The barrier between the suspension of writers and the decision where they end (`lane/close.rs`).
pub(super) fn reach_suspended_writers() {
    // Pairs with the light barrier of each writer: this pass sees what the writer has published, or the writer sees
    // that it is suspended, and waits.
    heavy!("pass.fence.heavy");
}

/// One source. A *position* counts the messages of its lane; of an outbox, the entries of its target log.
pub(super) struct SourceState {
    pub(super) kind: SourceKind,
    pub(super) phase: Phase,
    /// Messages before this position have their sequence numbers. The fast path can have numbered more.
    pub(super) assigned: u64,
    /// The pass may assign numbers up to this position: published before the pass polled the source.
    pub(super) tail: u64,
    /// The writer had ended when the pass polled the source, so `tail` is final.
    pub(super) ended: bool,
    /// The last pass that found something here.
    pub(super) active_pass: u64,
    /// Whether the source may become idle: the ready set has a bit for it.
    pub(super) can_idle: bool,
    /// What the last check found. See [`Changes::check`](super::topology::Changes::check).
    pub(super) checked: TopologyCheck,
    /// The gates that wait for the end of this source.
    pub(super) gates: Vec<usize>,
    /// The position at which the writer was revoked; [`NO_POSITION`] if it was not.
    pub(super) revoked_at: u64,
}

/// How much of a source was published before any change of the topology after `generation`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TopologyCheck {
    pub(super) tail: u64,
    pub(super) ended: bool,
    pub(super) generation: u64,
}

/// When passes poll a source. See [`active_set`](super::active_set).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// Each pass polls it.
    Active,
    /// Each pass polls it, until it becomes idle.
    Candidate,
    /// A pass polls it when its bit in the ready set is set.
    Idle,
}

#[repr(u8)] // a step tests the kind for each message
pub(super) enum SourceKind {
    Lane {
        lane: Arc<LaneState>,
        /// None if the receiver has gone.
        route: Option<Route>,
        /// Of a lane with a bell, until its first run.
        new: Option<NewLane>,
    },
    Broadcast(Broadcast),
    Outbox(OutboxState),
    /// In a follower.
    Forwarder(Box<ForwarderState>),
}

/// Where the runs of a lane go, and the key by which that receiver knows the lane.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    pub(super) destination: usize,
    pub(super) key: u32,
}

/// A lane that several receivers read.
pub(super) struct Broadcast {
    pub(super) lane: Arc<LaneState>,
    /// The lane of the sender that this broadcaster was before. All of its messages come first.
    pub(super) predecessor: Option<Arc<LaneState>>,
    pub(super) group: GroupLane,
    /// Which of the shard's runs of broadcasts was the lane's last one.
    pub(super) last_run: Option<u64>,
}

impl Broadcast {
    pub(super) fn new(
        lane: Arc<LaneState>,
        predecessor: Option<Arc<LaneState>>,
        group: GroupLane,
    ) -> Self {
        Self { lane, predecessor, group, last_run: None }
    }
}

/// An outbox: a log that names the target of each message, and one lane for each target.
pub(super) struct OutboxState {
    pub(super) log: Arc<TargetLog>,
    pub(super) targets: Vec<Option<OutboxTarget>>,
    /// A target is a group, or was one.
    pub(super) broadcasts: bool,
    /// Marks that come after messages without sequence numbers.
    pub(super) marks: Chain<QUEUE_LINK>,
}

impl OutboxState {
    pub(super) fn new(log: Arc<TargetLog>) -> Self {
        Self { log, targets: Vec::new(), broadcasts: false, marks: Chain::default() }
    }
}

pub(super) struct OutboxTarget {
    pub(super) lane: Arc<LaneState>,
    /// None if the receiver had gone before the target was added, if the lane is retired, or if the target is a group.
    pub(super) route: Option<Route>,
    /// The members, if the target is a group.
    pub(super) broadcast: Option<Box<Broadcast>>,
    /// Messages before this position have their sequence numbers, or never get one because the receiver has gone.
    pub(super) assigned: u64,
    /// The outbox has removed the target. The target ends when all of its messages have their numbers.
    pub(super) removed: bool,
    /// The owner of a group retires the lane. It is revoked when all of its messages have their numbers.
    pub(super) retires: bool,
    /// The target's messages in the current window.
    pub(super) mask: u64,
    /// The receiver's park count when the dispatcher last cleared the lane's wake-up flag.
    pub(super) park_count: Option<u32>,
}

impl OutboxTarget {
    pub(super) fn new(
        lane: Arc<LaneState>,
        route: Option<Route>,
        broadcast: Option<Box<Broadcast>>,
    ) -> Self {
        Self {
            lane,
            route,
            broadcast,
            assigned: 0,
            removed: false,
            retires: false,
            mask: 0,
            park_count: None,
        }
    }

    /// Whether the target was removed, and all of its messages have their numbers.
    pub(super) fn is_finished(&self) -> bool {
        // Above the tail if a pass has skipped a message that the writer has taken back.
        self.removed && self.assigned >= self.lane.published().0
    }
}

/// The lane of a forwarder, in a follower.
pub(super) struct ForwarderState {
    pub(super) explicit: Arc<ExplicitSeqs>,
    pub(super) recipients: Recipients,
    /// The forwarder will forward nothing up to this sequence number any more.
    pub(super) passed: u64,
    /// How far the forwarder had advanced without a message, as of the last poll.
    pub(super) advanced: u64,
    /// Tells this forwarder from an earlier one with the same index.
    pub(super) ticket: u64,
    /// Whether the merge has it in the queue of forwarders with messages.
    pub(super) is_queued: bool,
    /// Whether the merge has it in the list of forwarders that have published since the clock moved.
    pub(super) is_recent: bool,
}

/// The receivers of a forwarder.
pub(super) enum Recipients {
    One(Route),
    Group(Broadcast),
}

impl SourceState {
    pub(super) fn new(kind: SourceKind) -> Self {
        Self {
            kind,
            phase: Phase::Active,
            assigned: 0,
            tail: 0,
            ended: false,
            active_pass: 0,
            can_idle: false,
            checked: TopologyCheck::default(),
            gates: Vec::new(),
            revoked_at: NO_POSITION,
        }
    }

    /// The state that the writer publishes; of an outbox, that of its target log.
    pub(super) fn state(&self) -> &LaneState {
        match &self.kind {
            SourceKind::Lane { lane, .. } | SourceKind::Broadcast(Broadcast { lane, .. }) => lane,
            SourceKind::Outbox(outbox) => outbox.log.state(),
            SourceKind::Forwarder(forwarder) => forwarder.explicit.state(),
        }
    }

    /// An owner of the [`state`](Self::state).
    pub(super) fn origin(&self) -> Origin {
        match &self.kind {
            SourceKind::Lane { lane, .. } | SourceKind::Broadcast(Broadcast { lane, .. }) => {
                Origin::Lane(lane.clone())
            }
            SourceKind::Outbox(outbox) => Origin::Outbox(outbox.log.clone()),
            SourceKind::Forwarder(forwarder) => Origin::Lane(forwarder.explicit.state().clone()),
        }
    }

    /// The [`state`](Self::state), and the states of the lanes to an outbox's targets.
    pub(super) fn states(&self) -> impl Iterator<Item = &LaneState> {
        let targets = match &self.kind {
            SourceKind::Outbox(outbox) => &*outbox.targets,
            _ => &[],
        };
        std::iter::once(self.state()).chain(targets.iter().flatten().map(|target| &*target.lane))
    }

    /// The source's lanes to groups, unless it is a forwarder.
    pub(super) fn broadcasts(&self) -> impl Iterator<Item = &Broadcast> {
        let (own, targets) = match &self.kind {
            SourceKind::Broadcast(broadcast) => (Some(broadcast), &[][..]),
            SourceKind::Outbox(outbox) => (None, &*outbox.targets),
            _ => (None, &[][..]),
        };
        own.into_iter()
            .chain(targets.iter().flatten().filter_map(|target| target.broadcast.as_deref()))
    }

    /// The outbox that this source is known to be.
    pub(super) fn outbox(&self) -> &OutboxState {
        let SourceKind::Outbox(outbox) = &self.kind else {
            unreachable!("the source is an outbox")
        };
        outbox
    }

    /// The outbox that this source is known to be.
    pub(super) fn outbox_mut(&mut self) -> &mut OutboxState {
        let SourceKind::Outbox(outbox) = &mut self.kind else {
            unreachable!("the source is an outbox")
        };
        outbox
    }

    /// Reads how far the writer has come. True if the pass has something to do here.
    #[inline(always)]
    pub(super) fn poll(&mut self, pass: u64) -> bool {
        if let SourceKind::Forwarder(_) = self.kind {
            return self.poll_forwarder(pass);
        }
        let (tail, ended) = self.published();
        if tail == self.assigned && !ended {
            return false;
        }
        self.follow_fast_path();
        (self.tail, self.ended, self.active_pass) = (tail, ended, pass);
        tail != self.assigned || ended
    }

    /// Learns of the messages that the receiver has numbered on the fast path.
    #[inline]
    pub(super) fn follow_fast_path(&mut self) {
        if let SourceKind::Lane { lane, .. } = &self.kind {
            self.assigned = self.assigned.max(lane.assigned_relaxed());
        }
    }

    /// Reads how far a forwarder has come. True if it has published a message, advanced, or ended.
    fn poll_forwarder(&mut self, pass: u64) -> bool {
        let SourceKind::Forwarder(forwarder) = &mut self.kind else { return false };
        let state = forwarder.explicit.state();
        // In this order: the tail then covers every message that was forwarded before the advance.
        let advanced = state.advanced_to();
        let (tail, ended) = state.published();
        if (advanced, tail, ended) == (forwarder.advanced, self.tail, self.ended) {
            return false;
        }
        if tail > self.tail {
            forwarder.passed = forwarder.passed.max(forwarder.explicit.seq(tail - 1));
        }
        forwarder.passed = forwarder.passed.max(advanced);
        forwarder.advanced = advanced;
        (self.tail, self.ended, self.active_pass) = (tail, ended, pass);
        true
    }

    /// How far the writer has come, and whether that is the end.
    #[inline]
    pub(super) fn published(&self) -> (u64, bool) {
        let (tail, ended) = self.state().published();
        (tail.min(self.revoked_at), ended || self.is_revoked())
    }

    /// Whether a fence has ended the source.
    #[inline]
    pub(super) fn is_revoked(&self) -> bool {
        self.revoked_at != NO_POSITION
    }

    /// Leaves the rest of the source to the next pass.
    pub(super) fn postpone(&mut self) {
        self.tail = self.assigned;
        self.ended = false;
    }
}
