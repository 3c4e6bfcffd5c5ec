//! The clock alone: claims from its counter, the numbers of cells, and the record with the time.

use std::sync::Arc;

use loom::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use loom::thread;
use mainspring::Seq;
use mainspring::parts::{ClockCell, ClockRecord, SeqCell, SeqState};

use crate::harness::{models, must_reach, reach};

models! {
    a_cell_has_its_number_when_the_clock_covers_it, 3, 100;
    a_cell_keeps_its_number_when_the_tag_moves_on, 2, 100;
    a_seat_that_is_used_again_misleads_no_reader, 2, 100;
    a_later_proposal_hides_no_number, 2, 100;
    a_late_confirmation_confirms_no_loser, 2, 100;
    a_known_number_is_covered_by_the_clock, 2, 100;
    a_confirmed_number_is_covered_by_the_clock, 2, 100;
    a_cell_is_numbered_or_refused_at_the_close, 2, 20;
    a_run_sees_what_came_before_lower_numbers, 2, 4;
    clock_record_is_never_torn, 2, 100;
    clock_record_never_falls, 2, 100;
}

/// A clock, and the cells of `N` events.
struct Events<const N: usize> {
    clock: ClockCell,
    cells: [SeqCell; N],
}

impl<const N: usize> Events<N> {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            clock: ClockCell::new(0),
            cells: std::array::from_fn(|_| SeqCell::default()),
        })
    }

    /// Claims the numbers of these cells on another thread, one after the other.
    fn claim(self: &Arc<Self>, cells: &'static [usize]) -> thread::JoinHandle<Vec<Seq>> {
        let events = self.clone();
        let claim = move |&cell: &usize| events.cells[cell].claim(&events.clock).unwrap();
        thread::spawn(move || cells.iter().map(claim).collect())
    }

    /// Reads the clock, and then a cell. Returns a check against the number that the cell has in the end.
    fn look(&self, cell: usize) -> impl FnOnce(Seq) + use<N> {
        let before = Seq::new(self.clock.now());
        let found = self.cells[cell].get(&self.clock).seq();
        move |real| match found {
            Some(seq) => assert_eq!(seq, real, "another event's number"),
            None => assert!(real > before, "the clock was at {before}, and {real} was not found"),
        }
    }
}

/// A run competes for the same number.
fn a_cell_has_its_number_when_the_clock_covers_it() {
    must_reach(&["the run was first", "the cell was first"]);
    let events = Events::<1>::new();
    let claimer = events.claim(&[0]);
    let run = events.clock.claim_run(1);
    let check = events.look(0);
    let seq = claimer.join().unwrap()[0];
    check(seq);
    assert_eq!(seq.get() + run, 3, "each number once");
    reach(if run == 1 { "the run was first" } else { "the cell was first" });
}

/// A second claimer replaces the tag before the first has written its number.
fn a_cell_keeps_its_number_when_the_tag_moves_on() {
    let events = Events::<2>::new();
    let claimers = [events.claim(&[0]), events.claim(&[1])];
    let check = events.look(0);
    let [first, second] = claimers.map(|claimer| claimer.join().unwrap()[0]);
    check(first);
    assert_eq!(first.get() + second.get(), 3, "each number once");
}

/// The third claim has the seat of the first, and a run makes it lose a proposal.
fn a_seat_that_is_used_again_misleads_no_reader() {
    let events = Events::<3>::new();
    let claimer = events.claim(&[0, 1, 2]);
    let first = events.look(0);
    events.clock.claim_run(1);
    let (second, third) = (events.look(1), events.look(2));
    let numbers = claimer.join().unwrap();
    first(numbers[0]);
    second(numbers[1]);
    third(numbers[2]);
}

/// The reader has replaced the tag. It finds the first cell without its number, and the next proposal in its seat.
fn a_later_proposal_hides_no_number() {
    let events = Events::<3>::new();
    let claimer = events.claim(&[0, 1]);
    let reader = thread::spawn(move || {
        events.cells[2].claim(&events.clock);
        events.look(0)
    });
    let check = reader.join().unwrap();
    check(claimer.join().unwrap()[0]);
}

/// A claimer has read an old tag, whose seat has a new proposal by now. That proposal loses against a run.
fn a_late_confirmation_confirms_no_loser() {
    let events = Events::<4>::new();
    let claimer = events.claim(&[0, 1, 2]);
    let own = events.cells[3].claim(&events.clock).unwrap();
    let checks = [0, 1, 2].map(|cell| events.look(cell));
    let numbers = claimer.join().unwrap();
    assert!(!numbers.contains(&own));
    checks.into_iter().zip(numbers).for_each(|(check, seq)| check(seq));
}

/// A thread claims the first cell, a second one does `other`, and a third reads that cell and then the clock.
fn read_beside(other: fn(&Events<2>)) {
    must_reach(&["known"]);
    let events = Events::<2>::new();
    let read: fn(&Events<2>) = |events| {
        if let Some(seq) = events.cells[0].get(&events.clock).seq() {
            reach("known");
            assert!(events.clock.now() >= seq.get(), "the clock is below {seq}");
        }
    };
    let claimer = events.claim(&[0]);
    let threads = [other, read].map(|work| {
        let events = events.clone();
        thread::spawn(move || work(&events))
    });
    claimer.join().unwrap();
    threads.into_iter().for_each(|thread| thread.join().unwrap());
}

/// The reader has the number from the claimer, from the seat, or from another reader.
fn a_known_number_is_covered_by_the_clock() {
    read_beside(|events| _ = events.cells[0].get(&events.clock));
}

/// The reader has the number from a proposal that the next claimer has confirmed.
fn a_confirmed_number_is_covered_by_the_clock() {
    read_beside(|events| _ = events.cells[1].claim(&events.clock));
}

/// What the closing thread finds is final.
fn a_cell_is_numbered_or_refused_at_the_close() {
    must_reach(&["numbered", "refused"]);
    let events = Events::<1>::new();
    let claimer = thread::spawn({
        let events = events.clone();
        move || events.cells[0].claim(&events.clock)
    });
    events.clock.close();
    let (last, found) = (events.clock.now(), events.cells[0].get(&events.clock).seq());
    assert_eq!(claimer.join().unwrap(), found);
    assert_eq!((events.clock.now(), last), (last, u64::from(found.is_some())));
    if found.is_none() {
        assert_eq!(events.cells[0].get(&events.clock), SeqState::Withdrawn);
    }
    reach(if found.is_some() { "numbered" } else { "refused" });
}

/// Each of two threads writes, and claims: one for a run, one for a mark.
fn a_run_sees_what_came_before_lower_numbers() {
    let state = Arc::new((ClockCell::new(0), AtomicUsize::new(0), AtomicUsize::new(0)));
    let marker = thread::spawn({
        let state = state.clone();
        move || {
            state.1.store(1, Relaxed);
            if state.0.claim_one() == Some(2) {
                assert_eq!(state.2.load(Relaxed), 1, "what came before the run");
            }
        }
    });
    state.2.store(1, Relaxed);
    if state.0.claim_run(1) == 2 {
        assert_eq!(state.1.load(Relaxed), 1, "what came before the mark");
    }
    marker.join().unwrap();
}

/// A reader sees both words of one publication, although another thread fills the same buffer again.
fn clock_record_is_never_torn() {
    let record = Arc::new(ClockRecord::new(0));
    let writers = [1, 2].map(|seq| {
        let record = record.clone();
        thread::spawn(move || record.publish(seq, 10 * seq))
    });
    // On the last thread, so that the first executions read after both writers.
    let reader = thread::spawn({
        let record = record.clone();
        move || record.read()
    });
    let (seq, at) = reader.join().unwrap();
    assert_eq!(at, seq * 10, "words of two publications");
    writers.into_iter().for_each(|writer| writer.join().unwrap());
    assert_eq!(record.read(), (2, 20));
}

/// A writer with an older record comes late. A buffer that is not installed is never read.
fn clock_record_never_falls() {
    let record = Arc::new(ClockRecord::new(0));
    let writer = thread::spawn({
        let record = record.clone();
        move || [1, 3].map(|seq| record.publish(seq, 10 * seq))
    });
    record.publish(2, 20);
    let (first, second) = (record.read(), record.read());
    assert!(first <= second && first.1 == 10 * first.0, "{first:?}, then {second:?}");
    writer.join().unwrap();
    assert_eq!(record.read(), (3, 30));
}
