//! What a receiver publishes of its progress, for readers and for waiters.
//!
//! A receiver publishes its progress for each message, so it looks for waiters only while they ask for that:
//!
//! ```text
//!   UNFENCED ──a waiter──▶ REQUESTED ──its heavy barrier──▶ FENCED ──many publications without one──▶ UNFENCED
//! ```
//!
//! In each state but the first, the receiver passes a fence and then looks for waiters. A waiter that finds FENCED
//! needs no heavy barrier. The receiver that ends its fences looks for waiters once more, and wakes all of them.

use std::sync::Weak;

use crossbeam_utils::CachePadded;
use once_cell::race::OnceBox;

use crate::engine::clock::Seq;
use crate::engine::driver::{Shard, reach_publishers};
use crate::engine::lane::Inbox;
use crate::engine::wait::{ALL_REACHED, Parker, SeqWaiters, WaiterId};
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::{AtomicBool, AtomicU8, AtomicU64};
use crate::sync::{Arc, Count, FENCED_PROGRESS, Mutex};

/// In `fences`: there is no waiter.
const UNFENCED: u8 = 0;
/// In `fences`: a waiter has asked for fences, but the receiver may not know it yet.
const REQUESTED: u8 = 1;
/// In `fences`: the receiver passes them.
const FENCED: u8 = 2;

/// What a receiver publishes of its progress. Made by the first call of
/// [`Receiver::progress`](crate::Receiver::progress).
pub(crate) struct ProgressCell {
    pub(in crate::engine::receive) inbox: Arc<Inbox>,
    own: CachePadded<OwnProgress>,
    pub(in crate::engine::receive) waiters: SeqWaiters,
    /// The progress when the receiver was dropped.
    pub(super) handled_at_drop: AtomicU64,
    /// The receiver had closed by then, and had handled each of its messages.
    has_ended_cleanly: AtomicBool,
    /// How many results of `Receiver::progress` exist, each with its clones.
    pub(in crate::engine::receive) handles: Count,
    /// The highest progress that was returned to a reader.
    reported: CachePadded<AtomicU64>,
    /// With timestamps, for statistics: the sequence number of the message that the receiver has found and not handled;
    /// 0 if there is none.
    next: AtomicU64,
}

/// What the receiver writes often, and what readers look at each time: so it has a cache line of its own.
/// What an early end needs is seldom written, and fills the rest of that line.
struct OwnProgress {
    /// Everything up to here is handled.
    handled: AtomicU64,
    /// Whether the receiver passes a fence after each publication, as its waiters have asked.
    fences: AtomicU8,
    /// How many fences in a row have found no waiter. Only the receiver uses it.
    vain_fences: Count,
    /// Set when the receiver has ended early. Then `handled` is final.
    ended_early: OnceBox<()>,
    /// The receiver is a stage, so `stops_at` also limits its own progress.
    is_stage: AtomicBool,
    /// Not 0 if workers finish the receiver's messages. Then `handled` tells how far they have taken them.
    has_jobs: Count,
    /// The receiver may miss messages above this number, so no receiver behind it gets them.
    stops_at: AtomicU64,
    /// The first number after the receiver's last removal from a group, or its close as a member. Otherwise 0.
    missed_from: Count,
    /// Where the receivers behind this one park.
    followers: Mutex<Vec<Weak<Parker>>>,
    /// The receiver's name, for the notice of its early end.
    name: Option<Box<str>>,
}

impl ProgressCell {
    pub(crate) fn new(inbox: Arc<Inbox>, name: Option<Box<str>>, handled: u64) -> Arc<Self> {
        Arc::new(Self {
            inbox,
            own: CachePadded::new(OwnProgress {
                handled: AtomicU64::new(handled),
                fences: AtomicU8::new(UNFENCED),
                vain_fences: Count::default(),
                ended_early: OnceBox::new(),
                is_stage: AtomicBool::new(false),
                has_jobs: Count::default(),
                stops_at: AtomicU64::new(u64::MAX),
                missed_from: Count::default(),
                followers: Mutex::default(),
                name,
            }),
            waiters: SeqWaiters::default(),
            handled_at_drop: AtomicU64::new(0),
            has_ended_cleanly: AtomicBool::new(false),
            handles: Count::default(),
            reported: CachePadded::new(AtomicU64::new(0)),
            next: AtomicU64::new(0),
        })
    }

    pub(super) fn name(&self) -> Option<&str> {
        self.own.name.as_deref()
    }

    /// The receiver has handled everything up to `seq`, which never falls. Wakes the waiters that it concerns.
    #[inline]
    pub(crate) fn publish(&self, seq: u64) {
        // Release: pairs with `handled`, whose caller sees what the receiver did with its messages.
        self.own.handled.store(seq, ord!("progress.handled.publish", Release));
        // Pairs with the heavy barrier of a waiter: the waiter sees the new progress, or the receiver its request.
        light!("progress.light");
        // Relaxed: the barriers order it.
        if seq == u64::MAX || self.own.fences.load(Relaxed) != UNFENCED {
            self.look_for_waiters(seq);
        }
    }

    #[cold]
    fn look_for_waiters(&self, seq: u64) {
        // Pairs with the fence of a waiter: the waiter sees the new progress, or the receiver sees the waiter.
        fence!("progress.fence", SeqCst);
        // The end also concerns the waiters for nothing else. They add themselves under the list's lock before their
        // last look.
        if seq == u64::MAX || self.waiters.has_waiters() {
            self.own.vain_fences.set(0);
            self.wake_waiters(seq);
        } else if self.own.vain_fences.increment_alone() >= FENCED_PROGRESS {
            self.end_fences();
        }
    }

    fn end_fences(&self) {
        self.own.vain_fences.set(0);
        // Acquire: pairs with `add_waiter`: a waiter that has found FENCED is woken here. Relaxed on failure: the
        // fences go on.
        let ending = ord!("progress.end_fences", Acquire);
        if self.own.fences.compare_exchange(FENCED, UNFENCED, ending, Relaxed).is_ok()
            && self.waiters.has_waiters()
        {
            self.waiters.wake(ALL_REACHED);
        }
    }

    /// Adds a waiter for `seq`, and sees to it that the receiver passes fences. A fence and a last look have to follow.
    pub(crate) fn add_waiter(&self, parker: &Arc<Parker>, seq: u64) -> WaiterId {
        let id = self.waiters.add(parker, seq);
        // Release: pairs with `end_fences`, which then finds the waiter. So this writes also if nothing changes.
        let before = self.own.fences.fetch_max(REQUESTED, ord!("progress.request_fences", Release));
        if before != FENCED {
            reach_publishers();
        }
        if before == UNFENCED {
            // Relaxed: the barrier orders it. By swap, which passes on what other waiters have released.
            self.own.fences.swap(FENCED, Relaxed);
        }
        id
    }

    fn wake_waiters(&self, seq: u64) {
        // With nothing left, the receiver is at the clock, wherever that is: all waiters have to look.
        self.waiters.wake(if seq >= self.inbox.last_seq() { seq.max(ALL_REACHED) } else { seq });
    }

    /// Workers finish the receiver's messages from now on. A reader learns that with the next publication.
    pub(in crate::engine::receive) fn begin_jobs(&self) {
        self.own.has_jobs.set(1);
    }

    /// A job has ended. Wakes the waiters that it has held back.
    #[inline]
    pub(in crate::engine::receive) fn note_end_of_job(&self) {
        // No barrier: a waiter adds itself before it locks the list of jobs. So it finds the job ended, or this thread,
        // which has held that lock since, finds the waiter.
        if self.waiters.has_waiters() {
            self.wake_waiters(self.before_jobs(self.handled()));
        }
    }

    /// Limits a progress to the number before the oldest unfinished job. The progress was read before the call.
    #[inline]
    pub(crate) fn before_jobs(&self, passed: u64) -> u64 {
        if self.own.has_jobs.get() == 0 || passed == u64::MAX {
            return passed;
        }
        self.inbox.unhandled_or_new().oldest_job().map_or(passed, |job| passed.min(job - 1))
    }

    /// The receiver ends early: its progress stays where it is. The clock was read before the call.
    /// Wakes those who wait for this progress, but not the receivers behind it.
    pub(crate) fn end_early(&self, clock: u64) {
        self.publish(self.current(clock, self.inbox.last_seq()));
        self.own.ended_early.set(Box::new(())).ok();
        // No barrier: a waiter adds itself under the list's lock before its last look.
        self.waiters.wake(u64::MAX);
    }

    /// A receiver that parks here is behind this one from now on.
    pub(super) fn add_follower(&self, parker: &Arc<Parker>) {
        let mut followers = self.own.followers.lock();
        if followers.len() == followers.capacity() {
            followers.retain(|follower| follower.strong_count() > 0);
        }
        followers.push(Arc::downgrade(parker));
    }

    /// The receiver has ended early, or will stop. Has the receivers behind it look for that.
    pub(crate) fn announce_end(&self, shard: &Shard) {
        shard.global.ended_stage.set();
        let followers: Vec<_> =
            self.own.followers.lock().iter().filter_map(Weak::upgrade).collect();
        followers.iter().for_each(|parker| parker.wake());
    }

    /// The receiver is dropped: from now on its progress is infinite, unless it has [ended early](Self::end_early). The
    /// clock was read before the call. With `has_read_all`, the receiver has closed, and leaves no message unread.
    pub(crate) fn leave(&self, clock: u64, has_read_all: bool) {
        if let Some(unhandled) = self.inbox.unhandled() {
            unhandled.abandon_all();
        }
        if self.has_ended_early() {
            return;
        }
        // Relaxed: released by `publish`.
        self.handled_at_drop.store(self.current(clock, self.inbox.last_seq()), Relaxed);
        // Relaxed: released by `publish`.
        self.has_ended_cleanly.store(has_read_all && !self.has_unhandled_message(), Relaxed);
        self.publish(u64::MAX);
    }

    /// Whether the receiver was dropped after it had closed, and had handled each of its messages.
    pub(super) fn has_ended_cleanly(&self) -> bool {
        // Relaxed: the caller has acquired the last progress.
        self.has_ended_cleanly.load(Relaxed)
    }

    /// The receiver becomes a stage.
    pub(in crate::engine::receive) fn set_stage(&self) {
        // Relaxed: released by the next `publish`.
        self.own.is_stage.store(true, Relaxed);
        // The receivers behind it may have gone so far.
        self.raise_reported(self.handled());
    }

    /// Whether the receiver is a stage, at least as of the last progress that the caller has read.
    #[inline]
    pub(in crate::engine::receive) fn is_stage(&self) -> bool {
        // Relaxed: see `set_stage`.
        self.own.is_stage.load(Relaxed)
    }

    /// The receiver may miss messages above `seq`: a group is about to remove it, or it refuses them.
    pub(crate) fn stop_at(&self, seq: u64) {
        // Relaxed: see `stops_at`.
        self.own.stops_at.fetch_min(seq, Relaxed);
    }

    /// The number above which the receivers behind this one get nothing.
    #[inline]
    pub(super) fn stops_at(&self) -> Option<u64> {
        // Relaxed: written before the removal was submitted. So it is acquired with each number that a pass has
        // assigned after it has applied the removal.
        Some(self.own.stops_at.load(Relaxed)).filter(|&clock| clock != u64::MAX)
    }

    /// A pass has applied the receiver's removal from a group, or its close as a member, at this clock.
    pub(crate) fn note_removal(&self, clock: u64) {
        self.own.missed_from.set(clock + 1);
    }

    /// If `seq` may be a broadcast that the receiver has missed by that, returns the first such number. That
    /// ends with the next message for the receiver, from any source.
    pub(super) fn missed_from(&self, seq: u64) -> Option<u64> {
        let first = self.own.missed_from.get();
        ((1..=seq).contains(&first) && self.inbox.last_message_seq() < first).then_some(first)
    }

    pub(super) fn has_ended_early(&self) -> bool {
        self.own.ended_early.get().is_some()
    }

    /// Whether the receiver has handled everything that it was given, or will never handle more.
    pub(crate) fn is_caught_up(&self) -> bool {
        let given = self.inbox.last_seq();
        self.before_jobs(self.handled()) >= given || self.has_ended_early()
    }

    /// Whether the receiver was given a message that it has not handled, and can still handle.
    pub(crate) fn has_unhandled_message(&self) -> bool {
        self.before_jobs(self.handled()) < self.inbox.last_message_seq() && !self.has_ended_early()
    }

    /// The receiver has found this message and not handled it; with 0, it has found none.
    pub(crate) fn set_next(&self, next: u64) {
        // Relaxed: for statistics.
        self.next.store(next, Relaxed);
    }

    /// How far the receiver has come, whatever jobs are unfinished. The clock was read first, then `given`.
    #[inline]
    pub(crate) fn current(&self, clock: u64, given: u64) -> u64 {
        let handled = self.handled();
        let is_at_clock = handled >= given && !self.has_ended_early();
        let now = if is_at_clock { handled.max(clock) } else { handled };
        let limit = if self.is_stage() { self.stops_at() } else { None };
        self.raise_reported(limit.map_or(now, |limit| now.min(limit)))
    }

    /// How far the receiver has come at least, whatever the clock.
    #[inline]
    pub(super) fn published(&self) -> u64 {
        let handled = self.handled();
        // Only a removal could make a later reader find less. So no other progress has to be noted as reported.
        self.before_jobs(if self.is_stage() { self.current(0, u64::MAX) } else { handled })
    }

    /// For statistics, with timestamps: the sequence number of the oldest message that the receiver was given and has
    /// not handled. A little too low if the receiver moves meanwhile, or is within a batch.
    pub(crate) fn oldest_unhandled(&self, inbox: &Inbox) -> Option<u64> {
        let given = inbox.last_seq();
        let handled = self.handled();
        if self.before_jobs(handled) < handled {
            return Some(self.before_jobs(handled) + 1);
        }
        if handled >= given {
            return None;
        }
        // Relaxed: for statistics. The values may not fit together if the receiver goes on meanwhile.
        Some(match self.next.load(Relaxed) {
            0 => inbox
                .first_unread_seq()
                .filter(|&first| first > handled)
                .unwrap_or_else(|| inbox.last_known_seq().max(handled + 1)),
            next => next.max(handled + 1),
        })
    }

    fn handled(&self) -> u64 {
        // Acquire: pairs with `publish`.
        self.own.handled.load(ord!("progress.handled.read", Acquire))
    }

    /// Returns the higher of `now` and the highest progress that was returned before.
    fn raise_reported(&self, now: u64) -> u64 {
        // Acquire: pairs with the raise below. The reader that raised it saw what the receiver had done; so does this
        // one.
        let reported = self.reported.load(ord!("progress.reported.read", Acquire));
        if reported >= now {
            return reported;
        }
        // Release: passes on what this reader saw through `handled`. Another reader may have raised the value further
        // since the load. That is allowed: every value that was returned before this call began was loaded.
        self.reported.fetch_max(now, ord!("progress.reported.raise", Release));
        now
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// `Activity`: what a receiver does, for other threads to read.

/// The receiver has not run out of messages since it last began one.
const BUSY: u64 = 0;
/// Its last look has found nothing. That may have been a look of a merge, or of a future that was dropped.
const HAS_LOOKED: u64 = 1;
/// A `try_` call of the receiver itself has found nothing.
const HAS_POLLED: u64 = 2;

/// Only the receiver writes it. A reader takes it as advice, since a value may be outdated.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    last_begun: Count,
    begun: Count,
    empty_looks: Count,
    /// [`BUSY`], [`HAS_LOOKED`] or [`HAS_POLLED`].
    state: Count,
}

impl Activity {
    #[inline]
    pub(crate) fn note_begun(&self, seq: u64) {
        self.last_begun.set(seq);
        self.begun.increment_alone();
        self.state.set(BUSY);
    }

    pub(crate) fn note_empty_look(&self) {
        self.empty_looks.increment_alone();
        self.state.set(HAS_LOOKED);
    }

    /// A `try_` call has returned no message.
    pub(crate) fn note_empty_try(&self) {
        if self.has_run_out() {
            self.state.set(HAS_POLLED);
        }
    }

    /// Returns the sequence number of the last message that the receiver has begun.
    pub(crate) fn last_begun(&self) -> Seq {
        Seq::new(self.last_begun.get())
    }

    /// Returns how many messages the receiver has begun.
    pub(crate) fn begun(&self) -> u64 {
        self.begun.get()
    }

    /// Returns how many looks have found nothing.
    pub(crate) fn empty_looks(&self) -> u64 {
        self.empty_looks.get()
    }

    /// Whether the receiver has looked for a message since it last began one, and has found none.
    pub(crate) fn has_run_out(&self) -> bool {
        self.state.get() != BUSY
    }

    /// Whether the receiver's last call was a `try_` call that has found nothing.
    pub(crate) fn is_polling(&self) -> bool {
        self.state.get() == HAS_POLLED
    }
}
