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
//! A reservation that gets numbers has at least one message of a lane, so the capacities of the lanes bound the list.

use smallvec::SmallVec;

use crate::engine::clock::{ClockCell, SeqState};
use crate::engine::lane::{ListedReservation, Reservation, ReservationNode, ShownNode, SpareOwner};
use crate::engine::wait::{Node, Stack};
use crate::sync::atomic::{AtomicBool, AtomicU64};
use crate::sync::{Arc, CLOCK_SEATS, Ordering::Relaxed, SPARE_RESERVATIONS};

/// In `above`: the first epoch. Lower values are numbers.
const FIRST_EPOCH: u64 = 3 << 62;

/// See the module's documentation.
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

    /// Moves all reservations to `taken`. The caller has set the floor to the [`cap`](Self::cap). `nth` counts its
    /// calls.
    pub(crate) fn take(&self, nth: u32, taken: &mut Vec<ReservationNode>) {
        let mut list = self.list.take();
        taken.extend(std::iter::from_fn(|| list.next_node()));
        // Release: pairs with `load`.
        self.above.swap(FIRST_EPOCH + u64::from(nth), ord!("reserved.take", Release));
    }
}

/// Decides for good which reservations have numbers, and sorts them by these. Those without come first.
///
/// `assigned` returns how many messages of a source were handed out.
pub(crate) fn settle_all(
    taken: &mut [ReservationNode],
    clock: &ClockCell,
    assigned: impl Fn(usize) -> u64,
) {
    let mut is_any_open = false;
    for listed in taken.iter_mut().map(|node| &mut node.value) {
        listed.reservation.numbers.cancel();
        if look_up(listed, clock) {
            is_any_open = true;
        }
    }

    let mut next = 0;
    let find_len = || {
        next = find_open_and_next(taken, clock, &assigned)?;
        let reservation = &taken[next].value.reservation;
        Some(reservation.end - reservation.start)
    };
    if is_any_open && let Some(last) = clock.take_over(find_len) {
        taken[next].value.last = Some(last);
    }
    taken.sort_unstable_by_key(|node| node.value.last);
}

/// Notes the last number of a reservation, if it has one. True while its claim is undecided.
fn look_up(listed: &mut ListedReservation, clock: &ClockCell) -> bool {
    listed.last.is_none() && {
        let state = listed.reservation.numbers.get(clock);
        listed.last = state.seq().map(u64::from);
        state == SeqState::Pending
    }
}

/// Looks all reservations up. Returns the index of one that is undecided, and is the next of its lane.
fn find_open_and_next(
    taken: &mut [ReservationNode],
    clock: &ClockCell,
    assigned: impl Fn(usize) -> u64,
) -> Option<usize> {
    // Each has a seat of the clock.
    let open: SmallVec<[usize; CLOCK_SEATS]> =
        (0..taken.len()).filter(|&at| look_up(&mut taken[at].value, clock)).collect();
    open.into_iter().find(|&at| {
        let (id, start) = (taken[at].value.source_id(), taken[at].value.reservation.start);
        let won = taken.iter().map(|node| &node.value).filter(|it| it.last.is_some());
        let ends = won.filter(|it| it.source_id() == id).map(|it| it.reservation.end);
        start == ends.fold(assigned(id), u64::max)
    })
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
    pub(crate) fn give_back(&self, nodes: impl Iterator<Item = ReservationNode>) {
        for (nth, mut node) in nodes.enumerate() {
            match (node.value.owner, node.value.lane.take()) {
                (SpareOwner::PreparedWriter, Some(lane)) => lane.return_spare(node),
                _ if nth >= SPARE_RESERVATIONS => {}
                (SpareOwner::Writer, Some(lane)) => lane.return_spare(node),
                _ => self.listed.push(node),
            }
        }
    }
}
