//! A lane's side of allotments: numbers that a thread claims for messages without the lock of their shard.
//!
//! `board/allotments.rs` has the protocol with the holder of the shard. Here, the two threads that can allot for
//! one lane keep clear of each other: the sweeper, and the writer of a lane with a bell. Neither waits.
//!
//! ```text
//!   sweeper                                        writer
//!     shows its allotment in `swept`               takes the writer's lock
//!     finds the writer's lock free, or gives up      takes what is in `swept`, and cancels it: its *rival*
//!     claims                                         looks the rival up before each attempt to claim
//! ```
//!
//! **The writer overrules the sweeper.** If the writer's claim is first, the sweeper finds its own cancelled. If the
//! sweeper's claim is first, the writer finds it, also if the sweeper is suspended before it could note it here.

use super::LaneState;
use crate::engine::clock::{ClockCell, RangeCell, Seq, SeqState};
use crate::engine::wait::{CombiningGuard, CombiningLock, Node, Stack, Taken};
use crate::sync::atomic::AtomicU64;
use crate::sync::{Arc, Count, Ordering::Relaxed, SPARE_ALLOTMENTS};

/// The numbers for the messages of one source from the position `start` on, and before `end`.
#[derive(Debug, Default)]
pub(crate) struct Allotment {
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// The time of the claim, or 0 without timestamps.
    pub(crate) at: u64,
    pub(crate) numbers: RangeCell,
}

/// An allotment, as the list of a shard has it.
#[derive(Default)]
pub(crate) struct ListedAllotment {
    pub(crate) allotment: Arc<Allotment>,
    /// The source, if it is a lane with a bell. The dispatcher may not know it yet.
    pub(crate) lane: Option<Arc<LaneState>>,
    /// The id of any other source.
    pub(crate) id: u32,
    pub(crate) owner: SpareOwner,
    /// The lane is open for [stamps](super::stamps), if the claimer wins the numbers.
    pub(crate) opens: bool,
}

/// Which side gets the memory of an allotment back.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum SpareOwner {
    #[default]
    Sweeper,
    Writer,
    /// A writer that must not allocate.
    PreparedWriter,
}

/// An allotment with the memory for its place in a list.
pub(crate) type AllotmentNode = Box<Node<ListedAllotment>>;

/// The node by which the sweeper shows an allotment to the writer.
pub(crate) type ShownNode = Box<Node<Option<Arc<Allotment>>>>;

/// How far the messages of one lane have allotted numbers, and the lane's spare allotments.
#[derive(Default)]
pub(super) struct LaneAllotments {
    /// Numbers were allotted up to this position.
    end: AtomicU64,
    /// The number of the last message before it.
    last_seq: AtomicU64,
    /// With timestamps: when the oldest allotment was made that is not handed out.
    first_at: Count,
    swept: Stack<Option<Arc<Allotment>>>,
    /// The writer's allotments that were handed out.
    returned: Stack<ListedAllotment>,
    /// The clones of a `SharedSender` take turns here.
    writer: CombiningLock<Allotter>,
}

/// What a writer keeps between its allotments.
#[derive(Default)]
pub(crate) struct Allotter {
    /// The sweeper's last allotment, until its claim is decided.
    rival: Option<Arc<Allotment>>,
    spares: Taken<ListedAllotment>,
}

impl LaneState {
    /// Returns how many messages have numbers: assigned, allotted or stamped. The last stamp may be under way.
    #[inline]
    pub(crate) fn numbered(&self) -> u64 {
        let allotted = self.noted_end();
        self.assigned().max(allotted).max(self.stamps_end())
    }

    #[inline]
    fn noted_end(&self) -> u64 {
        // Acquire: pairs with `note_numbers`, for the number.
        self.allotted.end.load(ord!("lane.allotted.read", Acquire))
    }

    /// For reports: returns up to which position numbers were allotted.
    pub(super) fn allotted_end(&self) -> u64 {
        // Relaxed: a report.
        self.allotted.end.load(Relaxed)
    }

    /// Whether a message has no number.
    #[inline]
    pub(crate) fn is_behind(&self) -> bool {
        self.published().0 > self.numbered()
    }

    /// Whether the writer has ended, and no message waits for a number. A sender with a bell leaves the pass that
    /// releases its lane to the receiver.
    pub(crate) fn is_finished(&self) -> bool {
        self.is_released() || self.has_bell() && self.published().1 && !self.is_behind()
    }

    /// Returns the number of the last message before `tail`, if it has one. Only with a bell does an allotment count,
    /// and a stamp only after the writer has [noted](Self::note_last_stamp) it.
    #[inline]
    pub(crate) fn seq_for_writer(&self, tail: u64) -> Option<u64> {
        let is_allotted = || self.has_bell() && self.noted_end() >= tail;
        // Relaxed: `noted_end` has acquired it.
        let allotted = || self.allotted.last_seq.load(Relaxed);
        self.seq_of_last(tail).or_else(|| is_allotted().then(allotted))
    }

    /// Notes that an allotment has got the numbers up to `last`. Several threads can note the same one.
    pub(crate) fn note_allotted(&self, allotment: &Allotment, last: u64) {
        if allotment.at > 0 && allotment.start == self.assigned_relaxed() {
            self.allotted.first_at.raise(allotment.at);
        }
        self.note_numbers(allotment.end, last);
    }

    /// Notes the number of the last stamp. Only its writer knows that, until it is handed out.
    pub(crate) fn note_last_stamp(&self, seq: Seq) {
        self.note_numbers(self.stamps_end(), seq.get());
    }

    fn note_numbers(&self, end: u64, last: u64) {
        // Relaxed: released below.
        self.allotted.last_seq.fetch_max(last, Relaxed);
        // Release: pairs with `noted_end`.
        self.allotted.end.fetch_max(end, ord!("lane.allotted.publish", Release));
    }

    /// With timestamps: when the oldest message got its number that is allotted or stamped, and not handed out.
    pub(crate) fn allotted_at(&self) -> Option<u64> {
        let at = self.allotted.first_at.get();
        let allotted_at = || (self.allotted_end() > self.assigned_relaxed()).then_some(at);
        self.stamped_at().or_else(allotted_at).filter(|&at| at > 0)
    }

    // ── the sweeper's side ─────────────────────────────────────────────────────────────────────────────────

    /// Whether the writer is not allotting. Otherwise it does so once more, for all that it has published by then.
    pub(crate) fn is_left_to_sweeper(&self) -> bool {
        self.allotted.writer.is_free_or_request()
    }

    /// Shows an allotment to the writer. The sweeper may claim it if the lane [is left](Self::is_left_to_sweeper) to
    /// it afterwards.
    pub(crate) fn show(&self, node: ShownNode) {
        self.allotted.swept.push(node);
    }

    /// Takes back what was [shown](Self::show), after its claim was decided and noted. `give_back` gets the memory.
    pub(crate) fn hide(&self, give_back: impl Fn(ShownNode)) {
        // The lock passes the note on to the writer, which would not find the allotment any more.
        if self.is_left_to_sweeper() {
            self.take_shown(give_back);
        }
    }

    /// Takes all that was shown, and returns the last.
    #[inline]
    fn take_shown(&self, give_back: impl Fn(ShownNode)) -> Option<Arc<Allotment>> {
        let (mut shown, mut last) = (self.allotted.swept.take(), None);
        while let Some(mut node) = shown.next_node() {
            last = node.value.take();
            give_back(node);
        }
        last
    }

    // ── the writer's side ──────────────────────────────────────────────────────────────────────────────────

    /// Takes the writer's lock, and cancels the sweeper's claim. None if a clone has the lock, and allots once more.
    /// `give_back` gets the memory by which that was shown.
    #[inline]
    pub(crate) fn lock_allotter(
        &self,
        give_back: impl Fn(ShownNode),
    ) -> Option<CombiningGuard<'_, Allotter>> {
        let mut allotter = self.allotted.writer.lock_or_request()?;
        // One thread sweeps at a time, so the earlier ones are decided and noted.
        if let Some(rival) = self.take_shown(give_back) {
            rival.numbers.cancel();
            allotter.rival = Some(rival);
        }
        Some(allotter)
    }

    /// Allocates all allotments that a writer can need: one for each slot, and two for attempts that fail.
    pub(crate) fn prepare_all_allotments(&self, capacity: usize) {
        self.add_spares(capacity + 2, SpareOwner::PreparedWriter);
    }

    /// Allocates two: for a message, and for an attempt that fails. A writer that needs more allocates them then.
    pub(in crate::engine::lane) fn prepare_allotments(&self) {
        self.add_spares(SPARE_ALLOTMENTS.min(2), SpareOwner::Writer);
    }

    fn add_spares(&self, count: usize, owner: SpareOwner) {
        let spare = || Node::new(ListedAllotment { owner, ..Default::default() });
        (0..count).for_each(|_| self.return_spare(spare()));
    }

    /// Gives the writer the memory of an allotment, which names no lane.
    pub(crate) fn return_spare(&self, node: AllotmentNode) {
        self.allotted.returned.push(node);
    }
}

impl Allotter {
    /// Notes the numbers of the rival, if it has got them. False while it still can.
    #[inline]
    pub(crate) fn look_up_rival(&self, lane: &LaneState, clock: &ClockCell) -> bool {
        let Some(rival) = &self.rival else { return true };
        let state = rival.numbers.get(clock);
        state.seq().inspect(|last| lane.note_allotted(rival, last.get()));
        state != SeqState::Pending
    }

    /// Forgets the rival, if its claim is decided.
    pub(crate) fn settle_rival(&mut self, lane: &LaneState, clock: &ClockCell) {
        if self.look_up_rival(lane, clock) {
            self.rival = None;
        }
    }

    /// Returns memory for an allotment of this lane.
    pub(crate) fn take_spare(&mut self, lane: &LaneState) -> AllotmentNode {
        let spare = self.spares.next_node().or_else(|| {
            self.spares = lane.allotted.returned.take();
            self.spares.next_node()
        });
        let owner = SpareOwner::Writer;
        spare.unwrap_or_else(|| Node::new(ListedAllotment { owner, ..Default::default() }))
    }
}

impl ListedAllotment {
    /// Puts an allotment into this memory. Returns the claimer's reference to it.
    #[inline]
    pub(crate) fn fill(&mut self, start: u64, end: u64, at: u64) -> Arc<Allotment> {
        let new = Allotment { start, end, at, numbers: RangeCell::default() };
        match Arc::get_mut(&mut self.allotment) {
            Some(place) => *place = new,
            None => self.allotment = Arc::new(new),
        }
        self.allotment.clone()
    }

    /// Returns the dispatcher's id of the source. The allotment's claim has begun.
    pub(crate) fn source_id(&self) -> usize {
        let of_lane = |lane: &Arc<LaneState>| lane.id().expect("a lane joins before it allots");
        self.lane.as_ref().map_or(self.id, of_lane) as usize
    }
}
