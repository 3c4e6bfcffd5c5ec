//! One source: a handle that can send, as the dispatcher sees it.
//!
//! Each source has one lane state that passes poll, and ends in the same way. Its [kind](SourceKind) says where its
//! messages go.

use super::branch::BranchState;
use super::destinations::Route;
use crate::engine::lane::{LaneState, NO_POSITION, NewLane};
use crate::sync::Arc;

/// A turn assigns sequence numbers to at most this many messages of a source, so that the others do not wait for long.
pub(crate) const TURN_MAX: u64 = 1024;

/// The barrier between the suspension of writers and the decision where they end (`lane/close.rs`).
pub(crate) fn reach_suspended_writers() {
    // Pairs with the light barrier of each writer: this pass sees what the writer has published, or the writer sees
    // that it is suspended, and waits.
    heavy!("pass.fence.heavy");
}

/// One source. A *position* counts the messages that its writer has published.
pub(crate) struct SourceState {
    /// The tail and the flags of the writer.
    pub(crate) state: Arc<LaneState>,
    pub(crate) kind: SourceKind,
    pub(crate) phase: Phase,
    /// Messages before this position have their sequence numbers. The fast path can have numbered more.
    pub(crate) assigned: u64,
    /// The pass may assign numbers up to this position: published before the pass polled the source.
    pub(crate) tail: u64,
    /// The writer had ended when the pass polled the source, so `tail` is final.
    pub(crate) ended: bool,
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

/// Where the messages of a source go.
pub(crate) enum SourceKind {
    /// The lane of a sender, to one receiver.
    Lane {
        /// None if the receiver has gone.
        route: Option<Route>,
        /// Of a lane with a bell, until its first run.
        new: Option<NewLane>,
    },
    /// A [branch](super::branch) hands the messages out.
    Branch(BranchState),
    /// The messages come with their numbers, and the shard's [order](super::explicit) hands them out.
    Explicit {
        /// How far the writer had advanced without a message, as of the last poll.
        advanced: u64,
    },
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
pub(crate) enum Phase {
    /// Each pass polls it.
    Active,
    /// Each pass polls it, until it becomes idle.
    Candidate,
    /// A pass polls it when its bit in the ready set is set.
    Idle,
}

impl SourceState {
    pub(super) fn new(state: Arc<LaneState>, kind: SourceKind) -> Self {
        Self {
            state,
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

    /// Returns the state that passes poll, and those of a branch's further lanes.
    pub(super) fn states(&self) -> impl Iterator<Item = &LaneState> {
        let further = self.branch().into_iter().flat_map(|state| state.branch.lanes());
        std::iter::once(&*self.state).chain(further)
    }

    pub(super) fn branch(&self) -> Option<&BranchState> {
        if let SourceKind::Branch(branch) = &self.kind { Some(branch) } else { None }
    }

    pub(super) fn branch_mut(&mut self) -> Option<&mut BranchState> {
        if let SourceKind::Branch(branch) = &mut self.kind { Some(branch) } else { None }
    }

    /// Reads how far the writer has come. True if the pass has something to do here.
    #[inline(always)]
    pub(super) fn poll(&mut self, pass: u64) -> bool {
        if let SourceKind::Explicit { advanced } = self.kind {
            return self.poll_explicit(advanced, pass);
        }
        let (tail, ended) = self.published();
        if tail == self.assigned && !ended {
            return false;
        }
        self.follow_fast_path();
        (self.tail, self.ended, self.active_pass) = (tail, ended, pass);
        tail != self.assigned || ended
    }

    /// Learns of the messages that the receiver has numbered on the fast path, and of stamps.
    #[inline]
    pub(super) fn follow_fast_path(&mut self) {
        if let SourceKind::Lane { .. } = self.kind {
            self.assigned = self.assigned.max(self.state.assigned_relaxed());
        }
    }

    /// How far the writer has come, and whether that is the end.
    #[inline]
    pub(super) fn published(&self) -> (u64, bool) {
        let (tail, ended) = self.state.published();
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
