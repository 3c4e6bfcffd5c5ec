//! Slots: states are published while other threads read, pin, take over, wait.

use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use loom::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use loom::sync::{Arc, Mutex};
use loom::thread;
use mainspring::parts::{ClockCell, ReadPoints};
use mainspring::{Cut, Seq, publish_all};

use crate::harness::{models, must_reach, reach};
use crate::marks::by_hand;
use crate::promises::engine;
use crate::tasks::block_on;

models! {
    a_state_is_read_whole_with_its_number, 3, 1000;
    a_pending_state_hides_no_other, 4, 10_000;
    a_reader_of_the_clock_sees_the_state, 3, 20;
    the_last_owner_of_a_state_drops_it, 4, 200;
    a_wait_for_a_change_ends_with_it, 3, 500;
    a_task_that_waits_for_a_change_ends_with_it, 3, 50;
    a_wait_for_a_change_ends_with_the_engine, 2, 50;
    a_wait_for_a_change_ends_with_the_publisher, 2, 300;
    the_end_comes_after_the_last_state, 3, 2;
    a_state_beside_the_end_is_read_or_comes_back, 2, 200;
    no_state_of_a_fenced_publisher_comes_after_the_fence, 5, 20;
    a_batch_is_seen_whole_or_comes_back, 5, 800;
    a_cut_sees_a_batch_whole, 3, 10_000;
    a_state_goes_with_its_cut, 2, 10;
    a_state_is_kept_for_a_cut, 3, 5000;
    a_state_kept_for_a_cut_is_dropped_with_it, 4, 100;
    a_read_point_is_where_states_are_kept, 3, 1000;
    a_read_point_is_no_lower_than_what_was_read, 3, 100;
    a_helped_reader_sees_what_its_helper_saw, 3, 1000;
}

/// Two states are published, the memory of the first is used again; a thread reads twice.
fn a_state_is_read_whole_with_its_number() {
    must_reach(&["before", "after"]);
    let engine = engine(1, 1);
    let slot = engine.slot();
    let mut publisher = slot.publisher();
    publisher.publish(1_u64).unwrap();
    let reader = thread::spawn({
        let (mut latest, other) = (slot.latest(), slot.latest());
        move || {
            let first = latest.read().unwrap().clone();
            let second = other.get().unwrap();
            reach(if *first == 1 { "before" } else { "after" });
            assert!(second.seq() >= first.seq());
            for state in [first, second] {
                assert_eq!(state.seq(), Seq::new(*state));
            }
        }
    });
    for state in 2..=4 {
        publisher.publish(state).unwrap();
    }
    drop(publisher);
    reader.join().unwrap();
}

/// A reader meets a state that has no number yet, while the publisher removes the state before it.
fn a_pending_state_hides_no_other() {
    must_reach(&["the first", "a later one"]);
    let engine = engine(1, 1);
    let slot = engine.slot();
    let mut publisher = slot.publisher();
    publisher.publish(1_u64).unwrap();
    let reader = thread::spawn({
        let latest = slot.latest();
        move || {
            let state = latest.get().expect("one has its number");
            reach(if *state == 1 { "the first" } else { "a later one" });
            assert_eq!(state.seq(), Seq::new(*state));
        }
    });
    publish_all(&mut [publisher.stage(2)]).unwrap();
    publisher.publish(3).unwrap();
    reader.join().unwrap();
}

/// A thread that reads a state's number off the clock finds the state.
fn a_reader_of_the_clock_sees_the_state() {
    must_reach(&["the clock covers it"]);
    let engine = by_hand();
    let slot = engine.slot();
    let reader = thread::spawn({
        let (clock, latest) = (engine.clock(), slot.latest());
        move || {
            if clock.now() >= Seq::new(1) {
                reach("the clock covers it");
                assert_eq!(*latest.get().expect("it has its number"), 7);
            }
        }
    });
    slot.publisher().publish(7).unwrap();
    reader.join().unwrap();
}

/// Each value is dropped once, and none is left when all owners have gone.
fn the_last_owner_of_a_state_drops_it() {
    must_reach(&["by a reader", "by the publisher"]);
    struct Counted(Arc<AtomicUsize>);
    impl Drop for Counted {
        fn drop(&mut self) {
            self.0.fetch_add(1, Relaxed);
        }
    }
    let dropped = Arc::new(AtomicUsize::new(0));
    let engine = engine(1, 1);
    let slot = engine.slot();
    let mut publisher = slot.publisher();
    publisher.publish(Counted(dropped.clone())).unwrap();
    let reader = thread::spawn({
        let (latest, dropped) = (slot.latest(), dropped.clone());
        move || {
            let state = latest.get().unwrap();
            let before = dropped.load(Relaxed);
            drop(state);
            if dropped.load(Relaxed) > before {
                reach("by a reader");
            }
        }
    });
    let before = dropped.load(Relaxed);
    publisher.publish(Counted(dropped.clone())).unwrap();
    if dropped.load(Relaxed) > before {
        reach("by the publisher");
    }
    reader.join().unwrap();
    drop((publisher, slot));
    assert_eq!(dropped.load(Relaxed), 2);
}

/// The number is there when the state is.
fn a_wait_for_a_change_ends_with_it() {
    let engine = engine(1, 1);
    let slot = engine.slot();
    let mut latest = slot.latest();
    let mut publisher = slot.publisher();
    let waiter = thread::spawn(move || **latest.wait_changed().unwrap());
    publisher.publish(7).unwrap();
    assert_eq!(waiter.join().unwrap(), 7);
}

/// The last publisher is dropped.
fn a_wait_for_a_change_ends_with_the_publisher() {
    must_reach(&["with the last state"]);
    let engine = engine(1, 1);
    let slot = engine.slot();
    let mut latest = slot.latest();
    let mut publisher = slot.publisher();
    drop(slot);
    let waiter = thread::spawn(move || {
        if latest.wait_changed().is_ok() {
            reach("with the last state");
            assert!(latest.wait_changed().is_err());
        }
        latest.seen()
    });
    publisher.publish(7).unwrap();
    drop(publisher);
    assert_eq!(waiter.join().unwrap(), Seq::new(1), "the last state comes before the end");
}

/// The reader looks once, so only the count of the publishers can tell it of the state.
fn the_end_comes_after_the_last_state() {
    must_reach(&["closed"]);
    let slot = engine(1, 1).slot();
    let (mut publisher, latest) = (slot.publisher(), slot.latest());
    drop(slot);
    let reader = thread::spawn(move || {
        if latest.is_closed() {
            reach("closed");
            assert_eq!(latest.get().as_deref(), Some(&7));
        }
        latest
    });
    publisher.publish(7).unwrap();
    drop(publisher);
    reader.join().unwrap();
}

/// The engine ends between the publisher's check and its claim.
fn a_state_beside_the_end_is_read_or_comes_back() {
    must_reach(&["published", "refused"]);
    let engine = engine(1, 1);
    let slot = engine.slot();
    let (mut publisher, latest) = (slot.publisher(), slot.latest());
    publisher.publish(1).unwrap();
    let author = thread::spawn(move || (publisher.publish(2), publisher));
    drop(engine.close(Duration::ZERO));
    let meanwhile = *latest.get().unwrap();

    match author.join().unwrap().0 {
        Ok(_) => {
            reach("published");
            assert_eq!(*latest.get().unwrap(), 2);
        }
        Err(refused) => {
            reach("refused");
            assert_eq!((refused.into_inner(), meanwhile, *latest.get().unwrap()), (2, 1, 1));
        }
    }
}

/// A thread publishes while another takes over.
fn no_state_of_a_fenced_publisher_comes_after_the_fence() {
    must_reach(&["fenced", "in time"]);
    let engine = engine(1, 1);
    let slot = engine.slot();
    let mut first = slot.publisher();
    let author = thread::spawn(move || match first.publish(1) {
        Ok(number) => Some(number),
        Err(refused) => {
            assert_eq!(refused.into_inner(), 1);
            None
        }
    });
    let mut second = slot.publisher();
    let own = second.publish(2).unwrap();
    let fence = second.began().unwrap();
    assert!(fence < own);
    match author.join().unwrap() {
        Some(number) => {
            reach("in time");
            assert!(number < fence);
        }
        None => reach("fenced"),
    }
    assert_eq!(**slot.latest().read().unwrap(), 2);
}

/// A thread publishes in two slots while another takes one of them over.
fn a_batch_is_seen_whole_or_comes_back() {
    must_reach(&["fenced", "in time"]);
    let engine = engine(1, 1);
    let (left, right) = (engine.slot(), engine.slot());
    let (mut a, mut b) = (left.publisher(), right.publisher());
    let author = thread::spawn(move || {
        let outcome = publish_all(&mut [a.stage(1), b.stage(2)]);
        let back = (a.unstage(), b.unstage());
        match outcome {
            Ok(number) => {
                assert_eq!(back, (None, None));
                Some(number)
            }
            Err(_) => {
                assert_eq!(back, (Some(1), Some(2)));
                None
            }
        }
    });
    let second = right.publisher();
    let number = author.join().unwrap();
    let at = |state: Option<mainspring::Snapshot<i32>>| state.map(|state| (*state, state.seq()));
    let seen = (at(left.latest().get()), at(right.latest().get()));
    match number {
        Some(number) => {
            reach("in time");
            assert!(number < second.began().unwrap());
            assert_eq!(seen, (Some((1, number)), Some((2, number))));
        }
        None => {
            reach("fenced");
            assert_eq!(seen, (None, None));
        }
    }
}

/// A thread publishes in two slots while another cuts, having read one of them.
fn a_cut_sees_a_batch_whole() {
    must_reach(&["before", "after"]);
    let engine = engine(1, 1);
    let (left, right) = (engine.slot(), engine.slot());
    let (mut a, mut b) = (left.publisher(), right.publisher());
    publish_all(&mut [a.stage(1), b.stage(1)]).unwrap();
    let reader = thread::spawn({
        let (mut left, right) = (left.latest(), right.latest());
        move || {
            left.read();
            let cut = Cut::take(&[&left]).unwrap();
            assert!(cut.seq() >= left.seen());
            let at = |latest| *cut.read(latest).unwrap().expect("it was there before");
            let (one, other) = (at(&right), at(&left));
            assert_eq!(one, other);
            reach(if one == 1 { "before" } else { "after" });
        }
    });
    publish_all(&mut [a.stage(2), b.stage(2)]).unwrap();
    reader.join().unwrap();
}

/// A thread publishes twice, while another cuts.
fn a_state_is_kept_for_a_cut() {
    must_reach(&["kept", "the newest"]);
    let engine = engine(1, 1);
    let slot = engine.slot();
    let mut publisher = slot.publisher();
    publisher.publish(1_u64).unwrap();
    let reader = thread::spawn({
        let (engine, latest) = (engine.clone(), slot.latest());
        move || {
            let cut = engine.cut().unwrap();
            let state = cut.read(&latest).unwrap().expect("it was there before");
            assert_eq!((Seq::new(*state), state.seq()), (cut.seq(), cut.seq()));
            let newest = latest.get().unwrap();
            reach(if *newest > *state { "kept" } else { "the newest" });
            assert!(*newest >= *state);
        }
    });
    publisher.publish(2).unwrap();
    publisher.publish(3).unwrap();
    // In the memory of the second state, which no reader may use any more.
    publisher.publish(4).unwrap();
    reader.join().unwrap();
}

/// A thread publishes while another drops a cut.
fn a_state_kept_for_a_cut_is_dropped_with_it() {
    let engine = engine(1, 1);
    let slot = engine.slot();
    let mut publisher = slot.publisher();
    publisher.publish(Arc::new(1)).unwrap();
    let cut = engine.cut().unwrap();
    let author = thread::spawn(move || {
        publisher.publish(Arc::new(2)).unwrap();
        publisher
    });
    let kept = Mutex::new(Some(cut));
    drop(kept.lock().unwrap().take());
    let _publisher = author.join().unwrap();
    assert_eq!(mainspring::parts::version_count(&slot.latest()), 1);
}

/// The clock moves, and a thread removes a state whose successor the clock covers, unless it is pinned; another pins, a
/// third helps.
fn a_read_point_is_where_states_are_kept() {
    must_reach(&["taken out", "kept"]);
    let (clock, pins) = (Arc::new(ClockCell::new(0)), Arc::new(ReadPoints::default()));
    let pruner = thread::spawn({
        let (clock, pins) = (clock.clone(), pins.clone());
        move || {
            clock.claim_run(1);
            let kept = pins.view(&clock).contains_any(Seq::ZERO, Seq::new(1));
            reach(if kept { "kept" } else { "taken out" });
            kept
        }
    });
    let helper = thread::spawn({
        let (clock, pins) = (clock.clone(), pins.clone());
        move || _ = pins.view(&clock)
    });
    let (_, at) = pins.acquire(&clock).unwrap();
    let kept = pruner.join().unwrap();
    helper.join().unwrap();
    assert!(kept || at == Seq::new(1), "the state before 1 is read and was taken out");
}

/// A thread moves the clock, and takes a read point; another helps.
fn a_read_point_is_no_lower_than_what_was_read() {
    must_reach(&["helped"]);
    let (clock, pins) = (Arc::new(ClockCell::new(0)), Arc::new(ReadPoints::default()));
    let helper = thread::spawn({
        let (clock, pins) = (clock.clone(), pins.clone());
        move || {
            if pins.view(&clock).contains_any(Seq::ZERO, Seq::new(3)) {
                reach("helped");
            }
        }
    });
    for seen in [1, 2] {
        clock.claim_run(1);
        let (key, at) = pins.acquire(&clock).unwrap();
        assert_eq!(at, Seq::new(seen));
        pins.release(key);
    }
    helper.join().unwrap();
}

/// A state is there before the clock moves; a thread pins the clock, another helps.
fn a_helped_reader_sees_what_its_helper_saw() {
    must_reach(&["before", "after"]);
    let (clock, pins) = (Arc::new(ClockCell::new(0)), Arc::new(ReadPoints::default()));
    let state = Arc::new(AtomicUsize::new(0));
    let author = thread::spawn({
        let (clock, state) = (clock.clone(), state.clone());
        move || {
            state.store(1, Relaxed);
            clock.claim_run(1);
        }
    });
    let helper = thread::spawn({
        let (clock, pins) = (clock.clone(), pins.clone());
        move || _ = pins.view(&clock)
    });
    let (_, at) = pins.acquire(&clock).unwrap();
    if at == Seq::new(1) {
        reach("after");
        assert_eq!(state.load(Relaxed), 1, "the clock covers it");
    } else {
        reach("before");
    }
    author.join().unwrap();
    helper.join().unwrap();
}

/// The publisher lists the slot for the end of the cut, while the cut ends.
fn a_state_goes_with_its_cut() {
    let engine = engine(1, 1);
    let slot = engine.slot();
    let (mut publisher, _before_all_states) = (slot.publisher(), engine.cut().unwrap());
    publisher.publish(1_u64).unwrap();
    let cut = engine.cut().unwrap();
    let reader = thread::spawn(move || drop(cut));
    publisher.publish(2).unwrap();
    reader.join().unwrap();
    assert_eq!(mainspring::parts::version_count(&slot.latest()), 1);
}

/// The task has read a state before, so its checks only compare the head of the list.
fn a_task_that_waits_for_a_change_ends_with_it() {
    let slot = engine(2, 2).slot();
    let (mut publisher, mut latest) = (slot.publisher(), slot.latest());
    publisher.publish(1).unwrap();
    latest.read();
    let reader = thread::spawn(move || **block_on(pin!(latest.changed())).unwrap());
    publisher.publish(2).unwrap();
    assert_eq!(reader.join().unwrap(), 2);
}

/// Another reader begins a round, or joins this one's, and leaves it again.
fn a_wait_for_a_change_ends_with_the_engine() {
    let engine = engine(2, 2);
    let slot = engine.slot::<u8>();
    let (mut staying, mut leaving) = (slot.latest(), slot.latest());
    let reader = thread::spawn(move || block_on(pin!(staying.changed())).is_err());
    assert!(pin!(leaving.changed()).poll(&mut Context::from_waker(Waker::noop())).is_pending());
    drop(engine.close(Duration::ZERO));
    assert!(reader.join().unwrap());
}
