//! Which sources a pass polls: the active ones, and idle ones whose writers have published something.
//!
//! ```text
//!            has a message               silent for some passes
//!   ┌─────────────────────── ACTIVE ──────────────────────┐
//!   │                          ▲                          ▼
//!   │ bit set, has a message   │ has a message        CANDIDATE ◀── joins
//!   └───────── IDLE ◀──────────┴──────────────────────────┘
//!                   still silent after the wake-up flag and a heavy barrier
//! ```
//!
//! Every pass polls the active sources and the candidates. An idle source costs a pass nothing. Its writer finds the
//! wake-up flag after it has published a message, sets the source's bit in the [`ReadySet`], and sees to a pass: it
//! requests one, or rings for its receiver.
//!
//! **No message is missed on the way to idle.** The dispatcher passes a heavy barrier after it has set the flag, and
//! before the poll that makes a candidate idle. If the writer reads its flags before the flag was set, then it has
//! published its message before the barrier, and that poll finds the message. Otherwise the writer sees the flag (and
//! the index that the dispatcher gave the lane), sets the bit, and sees to a pass. One barrier serves all candidates
//! of the moment. So the dispatcher waits until there are many, or until some passes have gone by, and polls them
//! meanwhile.
//!
//! The flags are set only just before that barrier. So a flag that is set has a barrier and a poll behind it, or will
//! have at once, and a waiter for the clock that finds it set needs no heavy barrier of its own.
//!
//! **The flag stays set** while a source is idle, also if its bit was set and a pass finds no message. The pass that
//! assigns numbers to its messages clears the flag.
//!
//! At most 262,144 sources of a shard can be idle. Each one beyond stays active.

use super::sources::{Phase, SourceState};
use crate::engine::wait::ReadySet;
use crate::sync::{DenseSlab, shrink_list};

/// So many sources of a shard never become idle. Most shards have no more, and need no ready set.
const ALWAYS_ACTIVE: usize = 4;

/// When sources become idle.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ActivityLimits {
    /// No source becomes idle while passes poll at most this many: that costs less than the requests for passes.
    pub(crate) active_min: usize,
    /// An active source becomes a candidate when it was silent for more passes than this.
    pub(crate) silent_passes: u64,
    /// The heavy barrier comes when the first candidate has waited for this many passes,
    pub(crate) probation_passes: u64,
    /// or when there are this many candidates.
    pub(crate) candidates_max: usize,
}

impl Default for ActivityLimits {
    fn default() -> Self {
        Self { active_min: 16, silent_passes: 64, probation_passes: 64, candidates_max: 64 }
    }
}

/// The sources that each pass polls.
#[derive(Default)]
pub(super) struct ActiveSet {
    limits: ActivityLimits,
    /// The active sources and the candidates.
    list: Vec<usize>,
    /// Where the next pass begins in the list.
    rotation: usize,
    /// Whether the list has sources that passes poll no more.
    is_stale: bool,
    /// How many sources have become candidates since the last barrier.
    candidates: usize,
    /// The pass in which the first of them did.
    first_candidate_pass: u64,
    /// The sources whose bit in the ready set was set.
    ready: Vec<usize>,
}

impl ActiveSet {
    pub(super) fn new(limits: ActivityLimits) -> Self {
        Self { limits, ..Self::default() }
    }

    /// Whether the source with this id may ever become idle.
    pub(super) fn may_idle(&self, id: usize) -> bool {
        id >= ALWAYS_ACTIVE.min(self.limits.active_min)
    }

    /// Allocates the memory that the bits of so many sources need.
    pub(super) fn reserve(&mut self, sources: usize) {
        if self.may_idle(sources - 1) {
            self.ready.reserve(sources);
        }
    }

    /// Frees the memory that so many sources do not need.
    pub(super) fn shrink(&mut self, sources: usize) {
        shrink_list(&mut self.list, sources);
        shrink_list(&mut self.ready, sources);
    }

    /// Adds a source that has joined.
    pub(super) fn join(&mut self, id: usize, source: &mut SourceState, pass: u64) {
        self.list.push(id);
        // Its writer may not have seen its index yet. So the source needs a barrier that is still to come.
        if source.can_idle {
            self.make_candidate(source, pass);
        }
    }

    /// Adds a source that was idle.
    pub(super) fn add(&mut self, id: usize, source: &mut SourceState) {
        source.phase = Phase::Active;
        self.list.push(id);
    }

    /// Notes that the list has a source that passes poll no more.
    pub(super) fn set_stale(&mut self) {
        self.is_stale = true;
    }

    /// Removes the sources that passes poll no more.
    #[inline]
    pub(super) fn remove_stale(&mut self, sources: &DenseSlab<SourceState>) {
        if std::mem::take(&mut self.is_stale) {
            self.list
                .retain(|&id| sources.get(id).is_some_and(|source| source.phase != Phase::Idle));
        }
    }

    fn make_candidate(&mut self, source: &mut SourceState, pass: u64) {
        source.phase = Phase::Candidate;
        if self.candidates == 0 {
            self.first_candidate_pass = pass;
        }
        self.candidates += 1;
    }

    /// Takes the bits of the ready set.
    #[inline]
    pub(super) fn drain_ready(&mut self, ready: &ReadySet) {
        ready.drain(|id| self.ready.push(id));
    }

    /// Polls the sources in the list and those whose bit was set. Adds the sources with messages to `work`.
    pub(super) fn poll(
        &mut self,
        sources: &mut DenseSlab<SourceState>,
        work: &mut Vec<usize>,
        pass: u64,
    ) {
        let has_passed_barrier = self.pass_due_barrier(sources, pass);
        for id in self.ready.drain(..) {
            // The bit may be older than the source that has this index now.
            if let Some(source) = sources.get_mut(id)
                && source.phase == Phase::Idle
                && source.poll(pass)
            {
                source.phase = Phase::Active;
                work.push(id);
            }
        }
        let activated = work.len();
        let is_crowded = self.list.len() > self.limits.active_min;
        self.rotation = if self.rotation < self.list.len() { self.rotation } else { 0 };
        for turn in 0..self.list.len() {
            let at = self.rotation + turn;
            let id = self.list[if at < self.list.len() { at } else { at - self.list.len() }];
            let source = &mut sources[id];
            if source.poll(pass) {
                // A source that sends as soon as it has joined needs no barrier.
                let is_new = source.phase == Phase::Candidate && source.assigned == 0;
                self.candidates -= usize::from(is_new && !has_passed_barrier);
                source.phase = Phase::Active;
                work.push(id);
            } else if source.phase == Phase::Candidate {
                if has_passed_barrier {
                    source.phase = Phase::Idle;
                    self.is_stale = true;
                }
            } else if is_crowded
                && pass - source.active_pass > self.limits.silent_passes
                && source.can_idle
            {
                self.make_candidate(source, pass);
            }
        }
        self.rotation += 1;
        self.list.extend_from_slice(&work[..activated]);
    }

    /// Sets the flags of the candidates and passes the barrier, if that is due. True if it was.
    #[inline]
    fn pass_due_barrier(&mut self, sources: &DenseSlab<SourceState>, pass: u64) -> bool {
        let is_due = self.candidates > 0
            && (self.candidates >= self.limits.candidates_max
                || pass - self.first_candidate_pass >= self.limits.probation_passes);
        if is_due {
            for source in self.list.iter().map(|&id| &sources[id]) {
                if source.phase == Phase::Candidate {
                    source.state.set_needs_pass();
                }
            }
            // Pairs with the light barrier of each writer: this poll finds what it has published, or it has seen the
            // flag.
            heavy!("pass.cold.heavy");
            self.candidates = 0;
        }
        is_due
    }

    /// Sets the wake-up flag of every source in the list.
    ///
    /// A thread or task is parked until the clock moves, and the pass has not moved it. Receivers may be busy and run
    /// no passes. So the next message of each source has to request one.
    ///
    /// Returns true if a flag was not set before. Then a message may have been published before its writer could see
    /// the flag, and another pass has to look.
    pub(super) fn set_flags(&self, sources: &DenseSlab<SourceState>) -> bool {
        let mut needs_barrier = false;
        for &id in &self.list {
            needs_barrier |= sources[id].state.set_needs_pass();
        }
        if needs_barrier {
            // Pairs with the light barrier of each writer, as in `pass_due_barrier`.
            heavy!("pass.watch.heavy");
        }
        needs_barrier
    }
}
