//! Shards: the parts of the dispatcher. Each has a lock of its own, and assigns numbers for its own receivers.
//!
//! ```text
//!   channel ──▶ shard A ─┐
//!   group ────▶ shard B ─┼──▶ one clock
//!   outbox ───▶ shard C ─┘        after `Outbox::add` of the channel's receiver:   C ──successor──▶ A
//! ```
//!
//! Each receiver, group and outbox begins with a shard of its own. A sender has the shard of its receiver, and a
//! subscriber that of its group. With manual passes and in a follower, the engine has one shard.
//!
//! **Uniting.** A broadcast, the order of an outbox and a merge each need one pass over several inboxes. So the call
//! that connects two shards [unites](Shard::unite) them, for good. The heavier one absorbs the other, and becomes
//! its *successor*. Handles keep the shard that they have, and each call follows the successors. A chain of n
//! successors takes 2ⁿ shards.
//!
//! **No request is lost.** The absorbed shard's lock is retired while both lists of changes and both queues of marks
//! are locked. So a thread that adds a change or a mark is either before the move, or finds the lock retired. A request
//! for a pass that was left before is served by the pass that follows the move.

use std::sync::Arc;

use smallvec::SmallVec;

use super::lock::DispatcherGuard;
use super::{Alive, EngineState, Shard};
use crate::engine::board::{BoardGuard, TopologyGuard};
use crate::engine::dispatcher::Dispatcher;
use crate::sync::{self, WAKE_BATCH};

/// A shard, and its lock.
pub(super) struct Locked<'a> {
    pub(super) shard: &'a Shard,
    pub(super) dispatcher: DispatcherGuard<'a>,
}

impl Locked<'_> {
    /// Unlocks the shard, and has the pass run that was requested meanwhile.
    #[inline]
    pub(super) fn release(self) {
        if self.dispatcher.release() {
            self.shard.request_pass();
        }
    }

    /// Unlocks the shard, and wakes the receivers and writers that a pass or a step has noted. True if a pass was
    /// requested meanwhile.
    ///
    /// Their list is the dispatcher's, so this locks the shard again for each batch, and allocates nothing. If another
    /// thread holds the shard by then, its pass wakes the rest.
    #[must_use = "the requester relies on it"]
    pub(super) fn release_and_wake(mut self) -> bool {
        let mut is_requested = false;
        while let Some(first) = self.dispatcher.next_parked() {
            let Self { shard, mut dispatcher } = self;
            let mut others = SmallVec::<[_; WAKE_BATCH - 1]>::new();
            while others.len() < WAKE_BATCH - 1
                && let Some(parker) = dispatcher.next_parked()
            {
                others.push(parker);
            }
            is_requested |= dispatcher.release();

            first.wake();
            others.iter().for_each(|parker| parker.wake());
            let may_have_more = others.len() == WAKE_BATCH - 1;
            // A parker may be the last owner of a waker.
            drop((first, others));
            match may_have_more.then(|| shard.lock_or_request()).flatten() {
                Some(again) => self = again,
                None => return is_requested,
            }
        }
        self.dispatcher.release() | is_requested
    }
}

/// A shard that has absorbed another. Dropping this requests a pass: for what was moved, and for the requests that were
/// left with either lock.
pub(crate) struct United(Arc<Shard>);

impl Drop for United {
    fn drop(&mut self) {
        self.0.request_pass();
    }
}

impl Shard {
    /// Returns the shard for a new receiver, group or outbox. Only the ends of a sharded engine can spin.
    pub(crate) fn new_shard(self: &Arc<Self>, spins: bool) -> Arc<Self> {
        if self.is_sharded() { Self::add_to(self.engine.clone(), spins) } else { self.clone() }
    }

    /// Adds an empty shard to an engine.
    pub(super) fn add_to(engine: Arc<EngineState>, spins: bool) -> Arc<Self> {
        let shard = Arc::new_cyclic(|this| Self::new(engine, this.clone(), spins));
        shard.engine.shards.add(&shard);
        // The thread that ends the engine finds this shard in the list, or has set the flag before.
        if shard.engine.shutdown.get().is_some() {
            shard.pass_or_request();
        }
        shard
    }

    /// Whether the engine can have several shards.
    #[inline]
    pub(crate) fn is_sharded(&self) -> bool {
        self.engine.settings.is_sharded
    }

    /// Whether both are shards of one engine.
    pub(crate) fn is_of_same_engine(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.engine, &other.engine)
    }

    /// Returns the shard that does this one's work now: itself, or its last successor.
    #[inline]
    pub(crate) fn live(&self) -> &Self {
        if self.board.lock.is_retired() { self.last_successor() } else { self }
    }

    pub(super) fn last_successor(&self) -> &Self {
        let mut shard = self;
        while shard.board.lock.is_retired() {
            shard = shard.successor.get().expect("it is set before the lock is retired");
        }
        shard
    }

    /// Returns all shards of the engine. Some may have successors.
    pub(crate) fn shards(&self) -> Alive<Self> {
        self.engine.shards.all()
    }

    /// Lends the whole shard to the holder of its lock.
    #[inline]
    pub(super) fn open<'a>(&'a self, held: BoardGuard<'a>) -> Locked<'a> {
        Locked { shard: self, dispatcher: self.dispatcher.open(held) }
    }

    /// Locks the shard if it is free.
    #[inline]
    pub(super) fn try_lock(&self) -> Option<Locked<'_>> {
        let shard = self.live();
        shard.board.lock.try_lock().map(|held| shard.open(held))
    }

    /// Locks the shard, or asks its holder to run a pass.
    pub(super) fn lock_or_request(&self) -> Option<Locked<'_>> {
        let mut shard = self;
        loop {
            if let Some(held) = shard.board.lock.lock_or_request() {
                return Some(shard.open(held));
            }
            if !shard.board.lock.is_retired() {
                return None;
            }
            shard = shard.last_successor();
        }
    }

    /// Locks the shard's list of changes.
    pub(crate) fn lock_topology(&self) -> TopologyGuard<'_, Dispatcher> {
        let mut shard = self;
        loop {
            let topology = shard.board.topology.lock();
            if !shard.board.lock.is_retired() {
                return topology;
            }
            shard = shard.last_successor();
        }
    }

    /// Makes two shards of one engine one. Waits while another thread runs a pass of either.
    ///
    /// The caller adds its change before it drops the result, so that one pass serves both.
    pub(crate) fn unite(&self, other: &Self) -> Option<United> {
        let mut backoff = sync::Backoff::default();
        // A shard of an engine that has ended closes what is added to it.
        while !std::ptr::eq(self.live(), other.live()) && self.engine.shutdown.get().is_none() {
            match (self.try_lock(), other.try_lock()) {
                (Some(a), Some(b)) if a.dispatcher.weight() >= b.dispatcher.weight() => {
                    return Some(absorb(a, b));
                }
                (Some(a), Some(b)) => return Some(absorb(b, a)),
                // One lock is not kept during the wait for the other.
                (Some(one), None) | (None, Some(one)) => one.release(),
                (None, None) => {}
            }
            backoff.wait();
        }
        None
    }
}

fn absorb(mut kept: Locked<'_>, mut absorbed: Locked<'_>) -> United {
    let (to, from) = (kept.shard, absorbed.shard);
    let mut lists = [to.board.topology.lock(), from.board.topology.lock()];
    kept.dispatcher.absorb(&mut absorbed.dispatcher, lists.each_mut());

    let successor = to.this.upgrade().expect("a shard that is in use has an owner");
    from.successor.get_or_init(|| successor.clone());
    to.board.marks.absorb(&from.board.marks, || absorbed.dispatcher.retire());
    // A send that has not found the lock retired has left its place by now. Any other leaves it with the successor.
    if from.board.marks.begin_places() {
        lists[0].list_places(&from.board.topology.places);
        to.board.marks.note_place();
    }
    drop(lists);
    // A waiter that has kept a result of the old floor is before this, or finds the lock retired.
    to.board.floor.keep(from.board.floor.keep(0));

    // `United` requests a pass anyway.
    _ = kept.dispatcher.release();
    United(successor)
}
