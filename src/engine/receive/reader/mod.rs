//! The messages that were handed out to a receiver: of the current run, then of the inbox, then of its overflow queue.
//!
//! A [`RunReader`] keeps the read ends of the lanes that have had a run. It fetches a lane from the [`Endpoint`]'s
//! table at the lane's first run, and drops it after the last.
//!
//! [`next_run`] finds the run or notice that comes next. [`run_seqs`] has the numbers within a run. [`news`] finds
//! a lane with new messages without a pass, and [`own_runs`] numbers them. [`wake_ups`] prepares the lanes for a park.
//! [`gaps`] passes over what a skipping member has lost. [`pacing`] pauses after a burst from a shared lane.
//! [`key_set`] is a set of lanes.

mod gaps;
mod key_set;
mod news;
mod next_run;
mod own_runs;
mod pacing;
mod run_seqs;
mod wake_ups;

use super::endpoint::{Endpoint, IncomingLane, Watch};
use crate::engine::board::{Board, Global};
use crate::engine::clock::Seq;
use crate::engine::driver::{Pace, Shard};
use crate::engine::lane::{
    Consumer, Inbox, InboxReader, Lane, LaneState, MessageRef, Notice, PendingNotice, Queued, Run,
    SenderFences, TakenRuns,
};
use crate::engine::wait::{Parker, RungKeys};
use crate::sync::{Arc, Local, Mechanism, is_sparse, shrink_list};
use gaps::Gap;
use key_set::KeySet;
use run_seqs::RunSeqs;

/// A run up to this length says that messages come one by one, so the receiver spins for the next.
const ONE_BY_ONE_MAX: u64 = 8;

/// When messages come in bursts, all from one lane, the fast path is worthwhile for half as many messages as in the
/// last run, and always for this many. For fewer it is not, if they come as fast as they are read: each look at the
/// lane takes the cache line of its sender. But a receiver that waits for more messages than come stays behind by that
/// many.
const BURST_THRESHOLD_MAX: u64 = 32;

/// A receiver that prefaults has the memory for so many lanes from the beginning.
const LANES_RESERVED: usize = 63;

/// In `fast_path_tail`: the fast path is never worthwhile.
const NEVER: u64 = u64::MAX;

/// See the module's documentation. What the fast path needs for each message comes first.
#[repr(C)]
pub(super) struct RunReader<T> {
    /// The lane of the last run. The run may be consumed.
    current: Option<CurrentLane<T>>,
    /// The fast path is worthwhile when the tail of the current lane has reached this.
    fast_path_tail: u64,
    /// Messages come one by one.
    is_one_by_one: bool,
    /// The receiver has parked since it last took a single message of [another lane](Self::take_from_rung_lane).
    was_parked: bool,
    /// Set before the first use of `notice` or `taken`. Most receivers never read the cache lines of those two.
    may_hold_back: bool,
    /// A blocking call [pauses](pacing) before it looks for the next run.
    is_pause_due: bool,
    pub(super) pace: Pace,
    shard: Arc<Shard>,
    /// Two parts of `shard`, one load closer.
    board: Arc<Board>,
    global: Arc<Global>,
    inbox: InboxReader,
    /// The parker of the inbox, with the doorbell.
    parker: Arc<Parker>,
    rung: RungKeys,

    /// The notice that comes next, and its sequence number.
    notice: Option<(u64, NextNotice)>,
    /// The runs that were taken from the inbox and not read yet: of its overflow queue, or behind a notice.
    taken: TakenRuns,
    /// The other lanes that have had a run, by key. The current lane has an empty place, unless it is the only one.
    other_lanes: Vec<Option<Consumer<T>>>,
    /// How many lanes `other_lanes` has.
    other_lane_count: usize,
    /// Everything up to this sequence number was taken or skipped, as of the last run.
    consumed_up_to: u64,
    /// The lanes without a bell that have had a run since the receiver last parked. A pass may have cleared their
    /// wake-up flags.
    lanes_to_rearm: KeySet,
    /// The lanes with a bell whose senders do not ring. The receiver reads their tails.
    streaming: KeySet,
    /// How many tails of streaming lanes were read in vain, beyond the first few of each look.
    vain_reads: usize,
    pub(super) endpoint: Arc<Endpoint>,
    watch: Watch,
    /// The first message that was lost, by a removal or by a panic of its `clone`. A stage takes it from here.
    pub(super) first_lost: Option<Seq>,
    /// The highest number that the receiver has read as handed out.
    handed_out: u64,
    /// None unless the receiver is a skipping member.
    gap: Option<Box<Gap>>,
}

enum NextNotice {
    Sent(Arc<PendingNotice>),
    Gap(Notice),
}

/// A lane and its current run. The consumer knows how much of the run is left.
struct CurrentLane<T> {
    key: u32,
    last: bool,
    lane: Consumer<T>,
    seqs: RunSeqs,
}

impl<T: Send + 'static> RunReader<T> {
    pub(super) fn new(shard: Arc<Shard>, endpoint: Arc<Endpoint>) -> Self {
        let inbox = InboxReader::new(endpoint.inbox.clone());
        let parker = endpoint.inbox.parker().clone();
        let mut reader = Self {
            taken: TakenRuns::default(),
            gap: endpoint.inbox.skips().then(Gap::new),
            may_hold_back: endpoint.inbox.skips(),
            board: shard.board().clone(),
            global: shard.global.clone(),
            shard,
            endpoint,
            inbox,
            current: None,
            fast_path_tail: NEVER,
            is_one_by_one: false,
            is_pause_due: false,
            pace: Pace::AtOnce,
            other_lanes: Vec::new(),
            other_lane_count: 0,
            consumed_up_to: 0,
            first_lost: None,
            handed_out: 0,
            notice: None,
            lanes_to_rearm: KeySet::default(),
            streaming: KeySet::default(),
            vain_reads: 0,
            rung: RungKeys::default(),
            was_parked: false,
            parker,
            watch: Watch::default(),
        };
        if reader.endpoint.prefaults {
            reader.reserve_lanes();
        }
        reader
    }

    /// Allocates what the first messages of the first lanes would, and the first backlog.
    pub(super) fn reserve_lanes(&mut self) {
        self.other_lanes.resize_with(self.other_lanes.len().max(LANES_RESERVED), || None);
        self.streaming.reserve(LANES_RESERVED as u32 - 1);
        self.lanes_to_rearm.reserve(LANES_RESERVED as u32 - 1);
        self.watch.reserve(LANES_RESERVED);
        self.taken.preallocate();
    }

    pub(super) fn inbox(&self) -> &Arc<Inbox> {
        self.inbox.inbox()
    }

    /// Takes the next message of the current run, and frees its slot.
    #[inline(always)]
    pub(super) fn take_from_run(&mut self) -> Option<(Seq, T)> {
        let CurrentLane { lane, seqs, .. } = self.current.as_mut()?;
        lane.pop(|| Seq::new(seqs.next()), &mut self.first_lost)
    }

    /// [Takes](Self::take_from_run) the next message, unless it has to be cloned.
    #[inline(always)]
    pub(super) fn take_plain(&mut self) -> Option<(Seq, T)> {
        let CurrentLane { lane, seqs, .. } = self.current.as_mut()?;
        lane.pop_moved(|| Seq::new(seqs.next()))
    }

    /// [Takes](Self::take_plain) the next message, and runs no user code. If there is a `parker` afterwards, the caller
    /// has to wake a sender that is parked there.
    #[inline]
    pub(super) fn take_under_lock(&mut self, parker: &mut Option<Arc<Parker>>) -> Option<(Seq, T)> {
        let CurrentLane { lane, seqs, .. } = self.current.as_mut()?;
        let note_parker = |lane: &LaneState| *parker = lane.sender_to_wake();
        lane.pop_moved_and(|| Seq::new(seqs.next_after_gap()), note_parker)
    }

    /// Takes the next message of the current run if it was recalled. Otherwise the caller has to begin it at once.
    pub(super) fn take_if_recalled(&mut self) -> Option<(Seq, T)> {
        if self.current.as_ref()?.lane.begin_unless_recalled() { None } else { self.take_plain() }
    }

    /// Whether the current run has a message left. If so, the caller has to [lend](Self::lend) it at once.
    #[inline]
    pub(super) fn begin_lending(&mut self) -> bool {
        self.current.as_mut().is_some_and(|current| current.lane.begin_lending())
    }

    /// Lends the next message, after [`begin_lending`](Self::begin_lending) has returned true.
    #[inline]
    pub(super) fn lend(&mut self) -> Option<(Seq, MessageRef<'_, T>)> {
        let CurrentLane { lane, seqs, .. } = self.current.as_mut()?;
        Some((Seq::new(seqs.next()), lane.lend()))
    }

    /// Lends some messages of the current run to `f`, `max` at most. Returns how many.
    ///
    /// A receiver with dependencies has a `limit`. It is lent no message above that, and none after its removal.
    #[inline(always)]
    pub(super) fn lend_chunk(
        &mut self,
        max: usize,
        limit: Option<u64>,
        mut f: impl FnMut(Seq, &T),
    ) -> usize {
        let Some(CurrentLane { lane, seqs, .. }) = &mut self.current else { return 0 };
        let (lane, mut seqs) = (ChunkGuard(lane), Local::of(seqs));
        let allowed = limit.map_or(u64::MAX, |limit| seqs.value.count_up_to(limit));
        let (max, seqs, stops_early) = (allowed.min(max as u64), &mut seqs.value, limit.is_some());
        match seqs.is_contiguous() {
            true => lane.0.lend_chunk(max, stops_early, |it| f(Seq::new(seqs.next_adjacent()), it)),
            false => lane.0.lend_chunk(max, stops_early, |it| f(Seq::new(seqs.next()), it)),
        }
    }

    /// Passes some messages of the current run to `f`: `max` at most, and none above `until`. Returns how many.
    #[inline(always)]
    pub(super) fn take_chunk(&mut self, max: usize, until: u64, f: impl FnMut(Seq, T)) -> usize {
        let Some(CurrentLane { lane, seqs, .. }) = &mut self.current else { return 0 };
        let (lane, mut seqs) = (ChunkGuard(lane), Local::of(seqs));
        let (max, seqs) = (seqs.value.count_up_to(until).min(max as u64), &mut seqs.value);
        let lost = &mut self.first_lost;
        // The compiler can vectorise the first loop.
        match seqs.is_contiguous() {
            true => lane.0.pop_chunk(max, || Seq::new(seqs.next_adjacent()), lost, f),
            false => lane.0.pop_chunk(max, || Seq::new(seqs.next()), lost, f),
        }
    }

    /// The lane that still holds messages which were lent and forgotten, and how many. They count as received.
    pub(super) fn forgotten(&self) -> Option<(*const LaneState, u64)> {
        let lane = &self.current.as_ref()?.lane;
        Some((std::ptr::from_ref(lane.state()), lane.forgotten())).filter(|(_, count)| *count > 0)
    }

    /// Frees the slot of a message that was lent and forgotten, so that it counts as received.
    #[inline]
    pub(super) fn release_slots(&mut self) {
        if let Some(current) = &mut self.current {
            current.lane.release_slots();
        }
    }

    /// Whether the current run has a message left.
    #[inline]
    pub(super) fn has_more(&self) -> bool {
        self.current.as_ref().is_some_and(|current| current.lane.has_more())
    }

    /// Goes on to the next run if the current one is consumed. False if there is no message.
    #[inline(always)]
    pub(super) fn find_run(&mut self) -> bool {
        self.has_more() || self.find_next_run()
    }

    fn find_next_run(&mut self) -> bool {
        loop {
            if let Some(current) = &mut self.current {
                if current.lane.has_more() {
                    return true;
                }
                if let Some(rest) = current.finish_run(&self.endpoint, &mut self.first_lost) {
                    self.taken.put_back(Queued::Run(rest));
                }
                self.consumed_up_to = self.consumed_up_to.max(current.seqs.passed);
                if current.last {
                    self.finish_lane();
                }
            }
            if !self.next_run() {
                return false;
            }
        }
    }

    /// Whether there is a message or a notice.
    pub(super) fn find_next(&mut self) -> bool {
        self.find_run() || self.notice.is_some()
    }

    /// Drops the current lane, whose last run is consumed.
    #[cold]
    fn finish_lane(&mut self) {
        let Some(current) = self.current.take() else { return };
        current.lane.finish();
        self.rung.watch(None);
        self.fast_path_tail = NEVER;
        self.is_one_by_one = false;
        // First the lane, then its key, which another lane can get.
        let key = current.key;
        drop(current);
        self.endpoint.remove_lane(key);

        if is_sparse(self.other_lane_count, self.other_lanes.capacity()) {
            let len = self.other_lanes.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
            self.other_lanes.truncate(len.max(LANES_RESERVED));
            shrink_list(&mut self.other_lanes, 0);
        }
    }

    /// Begins a run, which may be its lane's first.
    #[inline]
    fn begin_run(&mut self, Run { key, len, first_seq, mask, last, .. }: Run) {
        if self.current.as_ref().is_none_or(|current| current.key != key) {
            self.switch_lane(key);
        }
        self.set_run(u64::from(len), last, first_seq, mask);
    }

    /// Begins a run of the current lane.
    #[inline]
    fn set_run(&mut self, len: u64, last: bool, first_seq: u64, mask: u64) {
        let Some(current) = &mut self.current else { return };
        current.lane.grant(len);
        // A task that is still parked relies on the rings: a `try_` call can come between two polls of a `Stream`.
        if current.lane.fences.are_unused(current.lane.granted()) && !self.parker.has_waiter() {
            current.lane.with_fences(SenderFences::end);
        }
        current.last = last;
        current.seqs = RunSeqs::new(first_seq, mask);
        // Sequence numbers between those of the run belong to other targets of the same outbox.
        let is_bursty = len.max(u64::from(u64::BITS - mask.leading_zeros())) > ONE_BY_ONE_MAX
            && Mechanism::Coalescing.is_on();
        self.pace = match (is_bursty, mask) {
            (false, _) => Pace::AtOnce,
            (true, 0) => Pace::AfterPause,
            (true, _) => Pace::AfterYield,
        };
        let is_plain = !last && current.lane.fences.has_bell;
        self.is_one_by_one = is_plain && !is_bursty;
        self.fast_path_tail = match is_plain {
            true if self.is_one_by_one => current.lane.granted() + 1,
            true if self.other_lane_count == 0 => {
                current.lane.granted() + BURST_THRESHOLD_MAX.min(len / 2)
            }
            _ => NEVER,
        };
        if !current.lane.fences.has_bell {
            self.lanes_to_rearm.insert(current.key);
        } else if !current.lane.fences.are_on() {
            self.streaming.insert(current.key);
        }
        self.is_pause_due = is_bursty && is_plain && self.needs_pause_after(len);
    }

    /// Makes a lane the current one.
    #[inline]
    fn switch_lane(&mut self, key: u32) {
        let known = self.other_lanes.get_mut(key as usize).and_then(Option::take);
        self.other_lane_count -= usize::from(known.is_some());
        let lane = known.unwrap_or_else(|| self.fetch_lane(key));
        self.rung.watch(Some(key));
        let next = CurrentLane { key, last: false, lane, seqs: RunSeqs::default() };
        if let Some(current) = self.current.replace(next) {
            self.other_lanes[current.key as usize] = Some(current.lane);
            self.other_lane_count += 1;
        }
    }

    /// Makes the read end of a lane, at its first run.
    #[cold]
    fn fetch_lane(&mut self, key: u32) -> Consumer<T> {
        // Most receivers have one lane, and need no table. The second lane also makes a place for the first.
        let is_only = self.current.is_none() && self.other_lane_count == 0;
        if !is_only {
            let highest = self.current.as_ref().map_or(key, |current| current.key.max(key));
            self.other_lanes.resize_with(self.other_lanes.len().max(highest as usize + 1), || None);
        }
        let IncomingLane { lane, cursor } = self.endpoint.lane(key);
        let mut lane = Consumer::new(Lane::of(lane), cursor);
        let set = if lane.fences.has_bell { &mut self.streaming } else { &mut self.lanes_to_rearm };
        set.reserve(key);

        // The receiver reads the tail of its only lane anyway. Rings are then of use only for parks.
        if is_only && lane.fences.has_bell && self.inbox.park_count() == 0 {
            lane.with_fences(SenderFences::end);
        }
        lane
    }

    /// Whether the current lane has so many messages without a sequence number that the fast path is worthwhile.
    #[inline]
    pub(super) fn is_fast_path_worthwhile(&self) -> bool {
        // The mark of a lane's end makes its word higher than each position. The claim leaves such a lane to a pass.
        let lane = self.current.as_ref().filter(|_| self.fast_path_tail != NEVER);
        lane.is_some_and(|current| current.lane.state().tail_word() >= self.fast_path_tail)
    }

    /// Whether the receiver may assign the current lane's sequence numbers itself.
    #[inline]
    pub(super) fn supports_fast_path(&self) -> bool {
        self.fast_path_tail != NEVER
    }

    /// Whether the sender of a lane finds a flag after each message that only a pass clears.
    pub(super) fn needs_pass(&self, key: u32) -> bool {
        self.known_lane(key).is_some_and(|lane| lane.state().needs_pass())
    }

    /// Whether messages come one by one, so the next is worth spinning for in the same lane.
    #[inline]
    pub(super) fn is_one_by_one(&self) -> bool {
        self.is_one_by_one
    }

    /// Whether something was handed out beyond the current run. Certain only if the caller holds the shard, or has
    /// passed a barrier that pairs with the passes'.
    #[inline(always)]
    pub(super) fn has_pending(&self) -> bool {
        self.holds_back() | self.inbox.has_next()
    }

    /// Everything up to this sequence number was taken, or skipped: because the receiver was removed from the group, or
    /// because the message's `clone` panicked.
    pub(super) fn consumed_up_to(&self) -> u64 {
        let at_hand = self.current.as_ref().map_or(0, |current| current.seqs.passed);
        self.consumed_up_to.max(at_hand)
    }

    /// The sequence number of the next message of the current run.
    #[inline]
    pub(super) fn seq_at_hand(&mut self) -> Option<u64> {
        self.current.as_mut().filter(|it| it.lane.has_more()).map(|it| it.seqs.peek())
    }

    /// The sequence number of the next message or notice that is there.
    pub(super) fn next_seq(&mut self) -> Option<u64> {
        if !self.find_run() {
            return self.notice_seq();
        }
        self.current.as_mut().map(|current| current.seqs.peek())
    }
}

impl<T: Send + 'static> CurrentLane<T> {
    /// Ends the run: frees the slot of a message that was lent and forgotten, and counts the messages that a removal
    /// has taken away. Returns the rest of the run if a skipping member has lost its next message.
    fn finish_run(&mut self, endpoint: &Endpoint, first_lost: &mut Option<Seq>) -> Option<Run> {
        self.lane.release_slots();
        let missed = Some(self.lane.take_missed()).filter(|&missed| missed > 0)?;
        let first_seq = self.seqs.peek();
        if self.lane.lost_ahead().is_some() {
            return Some(Run { key: self.key, len: missed as u32, first_seq, ..Run::default() });
        }
        first_lost.get_or_insert(Seq::new(first_seq));
        for _ in 0..missed {
            self.seqs.next();
        }
        endpoint.add_missed(missed);
        None
    }
}

/// Frees the slots of a chunk when it ends, also by a panic.
struct ChunkGuard<'a, T>(&'a mut Consumer<T>);

impl<T> Drop for ChunkGuard<'_, T> {
    #[inline(always)]
    fn drop(&mut self) {
        self.0.release_slots();
    }
}
