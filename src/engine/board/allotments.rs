//! Allotments: numbers that a thread claims for the messages of a shard, without the shard's lock.
//!
//! A thread that is suspended while it holds a shard stops that shard's receivers. So the sweeper, and a `Sender` that
//! needs its numbers, only claim them. They leave the runs to the shard's next holder.
//!
//! ```text
//!   claimer                                limit         the shard's next holder
//!     reads the epoch                      the epoch       finds that the list is not empty
//!     lists an allotment                                  moves the limit to the floor, takes the list
//!     finds the shard's lock free                          settles all claims
//!     reads the clock, c                   c               hands out their messages
//!     claims the numbers                                   lifts the limit, and then the floor
//! ```
//!
//! **No message gets two numbers.** These rules see to that, and `lane/state/allotted.rs` for two claimers of one lane:
//!
//! - *The list first, then the lock.* A thread that locks the shard after the claimer has found it free finds the
//!   allotment, and settles it before it does anything else. A claimer that finds the shard held claims nothing.
//! - *Each attempt checks its start.* After each load of the clock's word, the range has to be the next of its lane.
//! - *The holder settles all at once.* It cancels each allotment, and looks all up. If one is undecided and next in
//!   its lane, the holder claims that range itself, which ends each other attempt (`clock/seq_cell.rs`).
//! - *In the order of the numbers.* The order of the list can be another one.
//!
//! **No receiver passes over an allotted message.** The claimer sets the shard's [limit](super::limit) before its
//! claim. A receiver may ignore the limit if each message in its lanes has its run.
//!
//! An allotment that gets numbers has at least one message of a lane, so the capacities of the lanes bound the list.

use smallvec::SmallVec;

use super::limit::{Epoch, Limit};
use crate::engine::clock::{ClockCell, SeqState};
use crate::engine::lane::{Allotment, AllotmentNode, ListedAllotment, ShownNode, SpareOwner};
use crate::engine::wait::{Node, Stack, Taken};
use crate::sync::atomic::AtomicBool;
use crate::sync::{Arc, CLOCK_SEATS, Ordering::Relaxed, SPARE_ALLOTMENTS};

/// The allotments that wait for the holder of one shard.
#[derive(Default)]
pub(crate) struct Allotments {
    /// Also covers the stamps of the shard's open lanes.
    pub(crate) limit: Limit,
    list: Stack<ListedAllotment>,
}

/// What other threads have to know of a shard. Written by the holder of the shard.
#[derive(Default)]
pub(crate) struct Description {
    /// Whether another pass follows the last one.
    needs_pass: AtomicBool,
    /// Whether an allotment may concern only some of the shard's receivers, or none.
    may_be_for_others: AtomicBool,
    /// Whether a source is a broadcaster or an outbox.
    has_branching: AtomicBool,
}

/// The memory of a few allotments, so that a sweep need not allocate.
pub(crate) struct Spares {
    listed: Stack<ListedAllotment>,
    shown: Stack<Option<Arc<Allotment>>>,
}

impl Allotments {
    /// Lists an allotment. The caller checks next that the shard is free.
    pub(crate) fn push(&self, node: AllotmentNode) -> Epoch {
        let epoch = self.limit.epoch();
        self.list.push(node);
        epoch
    }

    /// Whether there is an allotment. Then the holder has to [`take`](Self::take) it before it claims a number or
    /// changes a source.
    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        // The shard's lock orders it after the claimers that have found the shard free.
        !self.list.is_empty()
    }

    /// Takes all allotments. The caller has to lift the limit when it has handed them out.
    pub(crate) fn take(&self) -> Taken<ListedAllotment> {
        self.list.take()
    }
}

/// Adjacent numbers that were allotted for the messages of one source, from the position `start` on and before `end`.
#[derive(Clone, Copy)]
pub(crate) struct Claim {
    pub(crate) id: usize,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) last: u64,
    /// The time of the claim, or 0 without timestamps.
    pub(crate) at: u64,
}

pub(crate) type Claims = SmallVec<[Claim; 8]>;

impl Claim {
    pub(crate) fn first(&self) -> u64 {
        self.last + 1 - (self.end - self.start)
    }

    /// Adds this to some claims. If its numbers directly follow those of the last one, both become one run.
    #[inline]
    pub(crate) fn add_to(self, claims: &mut Claims) {
        match claims.last_mut() {
            Some(it) if (it.id, it.at, it.last + 1) == (self.id, self.at, self.first()) => {
                (it.end, it.last) = (self.end, self.last);
            }
            _ => claims.push(self),
        }
    }
}

/// Decides for good which allotments have numbers. Adds their claims to `won`, the lowest first.
///
/// `numbered` returns how many messages of a source were handed out, or are stamps. A writer can stamp behind a
/// allotment as soon as it has won that, so the result has to acquire such a claim.
#[inline]
pub(crate) fn settle_all(
    taken: &Taken<ListedAllotment>,
    won: &mut Claims,
    clock: &ClockCell,
    numbered: impl Fn(usize) -> u64,
) {
    // Each undecided claim has a seat of the clock.
    let mut open = SmallVec::<[(_, Claim, u64); CLOCK_SEATS]>::new();
    for listed in taken.values() {
        let Allotment { start, end, at, numbers: ref cell, .. } = *listed.allotment;
        let claim = |last| Claim { id: listed.source_id(), start, end, last, at };
        cell.cancel();
        match cell.get(clock) {
            SeqState::Assigned(last) => claim(last.get()).add_to(won),
            SeqState::Pending => open.push((cell, claim(0), 0)),
            SeqState::Withdrawn => {}
        }
    }

    if !open.is_empty() {
        let mut next = None;
        let last = clock.take_over(|| {
            open.retain(|(cell, claim, numbered_before)| {
                // Before the cell: a stamp behind the claim must not make it look like one that can never win.
                *numbered_before = numbered(claim.id);
                let state = cell.get(clock);
                won.extend(state.seq().map(|last| Claim { last: last.get(), ..*claim }));
                state == SeqState::Pending
            });
            let is_next = |&&(_, Claim { id, start, .. }, numbered): &&_| {
                let ends = won.iter().filter(|it| it.id == id).map(|it| it.end);
                start == ends.fold(numbered, u64::max)
            };
            next = open.iter().find(is_next).map(|&(_, claim, _)| claim);
            next.map(|claim| claim.end - claim.start)
        });
        won.extend(next.zip(last).map(|(claim, last)| Claim { last, ..claim }));
    }
    won.sort_unstable_by_key(|claim| claim.last);
}

impl Description {
    pub(crate) fn needs_pass(&self) -> bool {
        // Relaxed: the caller has found the shard free. A pass that has begun since settles its allotment first.
        self.needs_pass.load(Relaxed)
    }

    /// Whether an allotment that has set the [limit](Limit) may be for others than a given receiver.
    pub(crate) fn may_be_for_others(&self) -> bool {
        // Relaxed: written before the claimer found the shard free. An old value only keeps the cap.
        self.may_be_for_others.load(Relaxed)
    }

    /// Whether a source is a broadcaster or an outbox.
    pub(crate) fn has_branching(&self) -> bool {
        // Relaxed: it only chooses between passes and sweeps.
        self.has_branching.load(Relaxed)
    }

    /// Tells other threads what a pass has left.
    pub(crate) fn set(&self, needs_pass: bool, has_several: bool, has_branching: bool) {
        // Relaxed, all: the release of the shard publishes them.
        self.needs_pass.store(needs_pass, Relaxed);
        // A broadcast to a group without members is not for the shard's only receiver either.
        self.may_be_for_others.store(has_several || has_branching, Relaxed);
        self.has_branching.store(has_branching, Relaxed);
    }
}

impl Default for Spares {
    fn default() -> Self {
        let spares = Self { listed: Stack::default(), shown: Stack::default() };
        for _ in 0..SPARE_ALLOTMENTS {
            spares.listed.push(Node::new(ListedAllotment::default()));
            spares.shown.push(Node::new(None));
        }
        spares
    }
}

/// Takes a spare node whose value is free, or makes a new one. Leaves a few of the others.
fn take_spare<T: Default>(spares: &Stack<T>, is_free: impl Fn(&T) -> bool) -> Box<Node<T>> {
    let (mut taken, mut spare) = (spares.take(), None);
    for node in std::iter::from_fn(|| taken.next_node()).take(SPARE_ALLOTMENTS) {
        if spare.is_none() && is_free(&node.value) {
            spare = Some(node);
        } else {
            spares.push(node);
        }
    }
    spare.unwrap_or_else(|| Node::new(T::default()))
}

impl Spares {
    /// Returns memory for an allotment of the sweeper. A writer can still know an earlier one as its rival.
    pub(crate) fn take(&self) -> AllotmentNode {
        take_spare(&self.listed, |listed| Arc::strong_count(&listed.allotment) == 1)
    }

    /// Returns the node by which the sweeper shows an allotment to the writer of its lane.
    pub(crate) fn node_to_show(&self, allotment: Arc<Allotment>) -> ShownNode {
        let mut node = take_spare(&self.shown, |_| true);
        node.value = Some(allotment);
        node
    }

    /// Keeps the memory of such a node, which is empty.
    pub(crate) fn give_back_shown(&self, node: ShownNode) {
        if const { SPARE_ALLOTMENTS > 0 } {
            self.shown.push(node);
        }
    }

    /// Returns the memory of allotments to their claimers: a few, and all of those that must not allocate.
    pub(crate) fn give_back(&self, mut taken: Taken<ListedAllotment>) {
        for (nth, mut node) in std::iter::from_fn(|| taken.next_node()).enumerate() {
            match (node.value.owner, node.value.lane.take()) {
                (SpareOwner::PreparedWriter, Some(lane)) => lane.return_spare(node),
                _ if nth >= SPARE_ALLOTMENTS => {}
                (SpareOwner::Writer, Some(lane)) => lane.return_spare(node),
                _ => self.listed.push(node),
            }
        }
    }
}
