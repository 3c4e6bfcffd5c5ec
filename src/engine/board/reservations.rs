//! Reservations: numbers that a thread claims for the messages of a shard, without the shard's lock.
//!
//! A thread that is suspended while it holds a shard stops that shard's receivers. So the sweeper, and a `Sender` that
//! needs its numbers, only claim them. They leave the runs to the shard's next holder.
//!
//! ```text
//!   claimer                                `above`       the shard's next holder
//!     reads the epoch                      the epoch       finds that the list is not empty
//!     lists a reservation                                  moves `above` to the floor, takes the list
//!     finds the shard's lock free                          writes the next epoch
//!     reads the clock, c                   c               settles all claims
//!     claims the numbers                                   hands out their messages, and lifts the floor
//! ```
//!
//! **No message gets two numbers.** These rules see to that, and `lane/state/reserved.rs` for two claimers of one lane:
//!
//! - *The list first, then the lock.* A thread that locks the shard after the claimer has found it free finds the
//!   reservation, and settles it before it does anything else. A claimer that finds the shard held claims nothing.
//! - *Each attempt checks its start.* After each load of the clock's word, the range has to be the next of its lane.
//! - *The holder settles all at once.* It cancels each reservation, and looks all up. If one is undecided and next in
//!   its lane, the holder claims that range itself, which ends each other attempt (`clock/range_cell.rs`).
//! - *In the order of the numbers.* The order of the list can be another one.
//!
//! **No receiver passes over a reserved message.** `above` limits the clock of the shard's receivers, as the floor
//! does. It is written before the claim, and the floor takes its place until the runs are written. A receiver may
//! ignore `above` if each message in its lanes has its run.
//!
//! **No limit stays without a reason.** A claimer lowers `above` only if no holder has come since it read the epoch.
//!
//! **A sender that is ahead lists one reservation for many messages.** It has further cells, and the sender claims one
//! for each next message. That writes nothing of the shard. The holder cancels the first unused cell, which ends it.
//!
//! A reservation that gets numbers has at least one message of a lane, so the capacities of the lanes bound the list.

use smallvec::SmallVec;

use crate::engine::clock::{ClockCell, SeqState};
use crate::engine::lane::{ListedReservation, Reservation, ReservationNode, ShownNode, SpareOwner};
use crate::engine::wait::{Node, Stack, Taken};
use crate::sync::atomic::{AtomicBool, AtomicU64};
use crate::sync::{Arc, CLOCK_SEATS, Ordering::Relaxed, SPARE_RESERVATIONS};

/// In `above`: the first epoch. Lower values are numbers.
const FIRST_EPOCH: u64 = 3 << 62;

/// The reservations that wait for the holder of one shard, and the limit that they set for its receivers' clock.
pub(crate) struct Reservations {
    above: AtomicU64,
    list: Stack<ListedReservation>,
}

/// What `above` was before a claimer listed its reservation.
#[derive(Clone, Copy)]
pub(crate) struct Epoch(u64);

/// What other threads have to know of a shard. Written by the holder of the shard.
#[derive(Default)]
pub(crate) struct Description {
    /// Whether another pass follows the last one.
    needs_pass: AtomicBool,
    /// Whether a reservation may concern only some of the shard's receivers, or none.
    may_be_for_others: AtomicBool,
    /// Whether a source is a broadcaster or an outbox.
    has_branching: AtomicBool,
}

/// The memory of a few reservations, so that a sweep need not allocate.
pub(crate) struct Spares {
    listed: Stack<ListedReservation>,
    shown: Stack<Option<Arc<Reservation>>>,
}

impl Default for Reservations {
    fn default() -> Self {
        Self { above: AtomicU64::new(FIRST_EPOCH), list: Stack::default() }
    }
}

impl Reservations {
    /// Returns how much of a clock is below all reserved numbers. The caller has read the clock before, and reads the
    /// floor next. Wait-free.
    #[inline]
    pub(crate) fn cap(&self, clock: u64) -> u64 {
        let above = self.load();
        if above < FIRST_EPOCH { clock.min(above) } else { clock }
    }

    #[inline]
    fn load(&self) -> u64 {
        // Acquire: pairs with `take`. The floor is that holder's or a later one, and it has taken the list.
        self.above.load(ord!("reserved.read", Acquire))
    }

    // The claimer's side.

    /// Lists a reservation. The caller checks next that the shard is free.
    pub(crate) fn push(&self, node: ReservationNode) -> Epoch {
        let epoch = Epoch(self.load());
        self.list.push(node);
        epoch
    }

    /// Announces that the numbers of a listed reservation will be above `clock`. False if a holder has come meanwhile.
    pub(crate) fn lower(&self, Epoch(epoch): Epoch, clock: u64) -> bool {
        // A number is there for a reservation that is still listed.
        let lower = |above: u64| (above < FIRST_EPOCH || above == epoch).then(|| above.min(clock));
        // Relaxed, both: the claim releases it.
        self.above.fetch_update(Relaxed, Relaxed, lower).is_ok()
    }

    // The holder's side.

    /// Whether there is a reservation. Then the holder has to [`take`](Self::take) it before it claims a number or
    /// changes a source.
    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        // The shard's lock orders it after the claimers that have found the shard free.
        !self.list.is_empty()
    }

    /// Takes all reservations. The caller has set the floor to the [`cap`](Self::cap). `nth` counts its calls.
    pub(crate) fn take(&self, nth: u32) -> Taken<ListedReservation> {
        let taken = self.list.take();
        // Release: pairs with `load`.
        self.above.swap(FIRST_EPOCH + u64::from(nth), ord!("reserved.take", Release));
        taken
    }
}

/// Adjacent numbers that were reserved for the messages of one source, from the position `start` on and before `end`.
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

    /// Takes in a claim whose numbers directly follow, so that both become one run. False if they do not.
    fn extend(&mut self, next: &Self) -> bool {
        let follows = (next.id, next.at, next.first()) == (self.id, self.at, self.last + 1);
        if follows {
            (self.end, self.last) = (next.end, next.last);
        }
        follows
    }
}

/// Decides for good which cells of the reservations have numbers. Adds their claims to `won`, the lowest first.
///
/// `assigned` returns how many messages of a source were handed out.
#[inline]
pub(crate) fn settle_all(
    taken: &Taken<ListedReservation>,
    won: &mut Claims,
    clock: &ClockCell,
    assigned: impl Fn(usize) -> u64,
) {
    // Each undecided claim has a seat of the clock.
    let mut open = SmallVec::<[_; CLOCK_SEATS]>::new();
    for listed in taken.values() {
        let Reservation { mut start, mut end, at, ref numbers, ref further } = *listed.reservation;
        for cell in std::iter::once(numbers).chain(further) {
            let claim = |last| Claim { id: listed.source_id(), start, end, last, at };
            cell.cancel();
            match cell.get(clock) {
                SeqState::Assigned(last) => {
                    let claim = claim(last.get());
                    if !won.last_mut().is_some_and(|before| before.extend(&claim)) {
                        won.push(claim);
                    }
                }
                SeqState::Pending => open.push((cell, claim(0))),
                SeqState::Withdrawn(_) => break,
            }
            (start, end) = (end, end + 1);
        }
    }

    if !open.is_empty() {
        let mut next = None;
        let last = clock.take_over(|| {
            open.retain(|(cell, claim)| {
                let state = cell.get(clock);
                won.extend(state.seq().map(|last| Claim { last: last.get(), ..*claim }));
                state == SeqState::Pending
            });
            let numbered = |id| {
                won.iter().filter(|it| it.id == id).map(|it| it.end).fold(assigned(id), u64::max)
            };
            next = open.iter().map(|(_, claim)| *claim).find(|it| it.start == numbered(it.id));
            next.map(|claim| claim.end - claim.start)
        });
        won.extend(next.zip(last).map(|(claim, last)| Claim { last, ..claim }));
    }
    won.sort_unstable_by_key(|claim| claim.last);
}

impl Description {
    pub(crate) fn needs_pass(&self) -> bool {
        // Relaxed: the caller has found the shard free. A pass that has begun since settles its reservation first.
        self.needs_pass.load(Relaxed)
    }

    /// Whether a reservation that limits the [`cap`](Reservations::cap) may be for others than a given receiver.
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
        for _ in 0..SPARE_RESERVATIONS {
            spares.listed.push(Node::new(ListedReservation::default()));
            spares.shown.push(Node::new(None));
        }
        spares
    }
}

/// Takes a spare node whose value is free, or makes a new one. Leaves a few of the others.
fn take_spare<T: Default>(spares: &Stack<T>, is_free: impl Fn(&T) -> bool) -> Box<Node<T>> {
    let (mut taken, mut spare) = (spares.take(), None);
    for node in std::iter::from_fn(|| taken.next_node()).take(SPARE_RESERVATIONS) {
        if spare.is_none() && is_free(&node.value) {
            spare = Some(node);
        } else {
            spares.push(node);
        }
    }
    spare.unwrap_or_else(|| Node::new(T::default()))
}

impl Spares {
    /// Returns memory for a reservation of the sweeper. A writer can still know an earlier one as its rival.
    pub(crate) fn take(&self) -> ReservationNode {
        take_spare(&self.listed, |listed| Arc::strong_count(&listed.reservation) == 1)
    }

    /// Returns the node by which the sweeper shows a reservation to the writer of its lane.
    pub(crate) fn node_to_show(&self, reservation: Arc<Reservation>) -> ShownNode {
        let mut node = take_spare(&self.shown, |_| true);
        node.value = Some(reservation);
        node
    }

    /// Keeps the memory of such a node, which is empty.
    pub(crate) fn give_back_shown(&self, node: ShownNode) {
        if const { SPARE_RESERVATIONS > 0 } {
            self.shown.push(node);
        }
    }

    /// Returns the memory of reservations to their claimers: a few, and all of those that must not allocate.
    pub(crate) fn give_back(&self, mut taken: Taken<ListedReservation>) {
        for (nth, mut node) in std::iter::from_fn(|| taken.next_node()).enumerate() {
            match (node.value.owner, node.value.lane.take()) {
                (SpareOwner::PreparedWriter, Some(lane)) => lane.return_spare(node),
                _ if nth >= SPARE_RESERVATIONS || !node.value.reservation.further.is_empty() => {}
                (SpareOwner::Writer, Some(lane)) => lane.return_spare(node),
                _ => self.listed.push(node),
            }
        }
    }
}
