//! The combining lock alone, and a floor alone.

use std::sync::Arc;

use loom::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use loom::thread;
use mainspring::parts::{CombiningLock, Floor};

use crate::harness::{models, must_reach, reach};

models! {
    combining_lock_is_retired_with_its_requests, 3, 2;
    combining_lock_loses_no_request, 4, 200;
    combining_lock_loses_no_request_of_three, 2, 500;
    combining_lock_hands_the_value_on, 3, 10;
    combining_lock_publishes_its_poison, 3, 2;
    floor_of_a_later_pass_covers_earlier_runs, 3, 2;
    floor_that_is_kept_covers_its_runs, 3, 2;
    floor_orders_two_threads_that_keep_it, 3, 2;
}

/// The holder that retires the lock sees what a requester wrote, or the requester sees what the holder wrote.
fn combining_lock_is_retired_with_its_requests() {
    must_reach(&["a request", "retired"]);
    let state = Arc::new((CombiningLock::new(()), AtomicUsize::new(0), AtomicUsize::new(0)));
    let held = state.0.try_lock().expect("the lock is free");
    let requester = thread::spawn({
        let state = state.clone();
        move || {
            state.1.store(1, Relaxed);
            assert!(state.0.lock_or_request().is_none());
            let is_retired = state.0.is_retired();
            assert!(!is_retired || state.2.load(Relaxed) == 1, "what was done before the end");
            is_retired
        }
    });
    state.2.store(1, Relaxed);
    held.retire();
    let has_seen = state.1.load(Relaxed) == 1;
    let is_retired = requester.join().unwrap();
    assert!(is_retired || has_seen, "a request was lost");
    reach(if is_retired { "retired" } else { "a request" });
}

/// A thread that finds the lock poisoned sees the writes under it.
fn combining_lock_publishes_its_poison() {
    must_reach(&["the end"]);
    let (done, combine) = (Arc::new(AtomicUsize::new(0)), Arc::new(CombiningLock::new(())));
    let looker = thread::spawn({
        let (done, combine) = (done.clone(), combine.clone());
        move || {
            if combine.is_poisoned() {
                reach("the end");
                assert_eq!(done.load(Relaxed), 1, "what was done before the end");
            }
        }
    });
    if let Some(mut held) = combine.try_lock() {
        done.store(1, Relaxed);
        held.poison();
    }
    looker.join().unwrap();
}

fn combining_lock_loses_no_request() {
    requests_are_served(2);
}

/// Two threads can leave a request with the same holder.
fn combining_lock_loses_no_request_of_three() {
    requests_are_served(3);
}

/// A pass that begins after a request sees what was written before it, whichever thread runs the pass.
fn requests_are_served(count: usize) {
    let work: Arc<Vec<_>> = Arc::new((0..count).map(|_| AtomicUsize::new(0)).collect());
    let combine = Arc::new(CombiningLock::new(0_usize));
    let threads: Vec<_> = (0..count)
        .map(|me| {
            let (work, combine) = (work.clone(), combine.clone());
            thread::spawn(move || {
                work[me].store(1, Relaxed);
                let mut held = combine.lock_or_request();
                while let Some(mut value) = held {
                    *value = work.iter().map(|word| word.load(Relaxed)).sum();
                    held = if value.release() { combine.lock_or_request() } else { None };
                }
            })
        })
        .collect();
    for thread in threads {
        thread.join().unwrap();
    }
    let held = combine.try_lock().expect("the lock is free");
    assert_eq!(*held, count, "a request was not followed by a pass");
    assert!(!held.release());
}

/// The next holder sees the writes of the last; by `try_lock` as well.
fn combining_lock_hands_the_value_on() {
    let combine = Arc::new(CombiningLock::new(0_usize));
    let other = thread::spawn({
        let combine = combine.clone();
        move || add_if_free(&combine)
    });
    let mine = add_if_free(&combine) + add_if_free(&combine);
    let theirs = other.join().unwrap();
    let held = combine.try_lock().expect("the lock is free");
    assert_eq!(*held, mine + theirs);
    assert!(!held.release());
}

fn add_if_free(combine: &CombiningLock<usize>) -> usize {
    match combine.try_lock() {
        None => 0,
        Some(mut held) => {
            *held += 1;
            assert!(!held.release(), "no thread requests a pass");
            1
        }
    }
}

/// Runs `write` and `read` on a thread each. Both get one floor, and a word that stands for an inbox.
fn on_a_floor(write: fn(&Floor, &AtomicUsize), read: fn(&Floor, &AtomicUsize)) {
    must_reach(&["found"]);
    let state = Arc::new((Floor::default(), AtomicUsize::new(0)));
    state.0.begin_claims(0);
    let threads = [write, read].map(|work| {
        let state = state.clone();
        thread::spawn(move || work(&state.0, &state.1))
    });
    threads.into_iter().for_each(|thread| thread.join().unwrap());
}

fn find_the_first_run(floor: &Floor, inbox: &AtomicUsize) {
    if floor.cap(2) == 1 {
        reach("found");
        assert_eq!(inbox.load(Relaxed), 1, "the floor covers a run that is not there");
    }
}

/// The reader misses the end of the first pass, and reads the floor of the second.
fn floor_of_a_later_pass_covers_earlier_runs() {
    let two_passes = |floor: &Floor, inbox: &AtomicUsize| {
        inbox.store(1, Relaxed);
        floor.end_claims();
        floor.begin_claims(1);
    };
    on_a_floor(two_passes, find_the_first_run);
}

/// The reader has its result from another thread, while a pass holds the floor lower.
fn floor_that_is_kept_covers_its_runs() {
    let keep = |floor: &Floor, inbox: &AtomicUsize| {
        inbox.store(1, Relaxed);
        floor.keep(1);
    };
    on_a_floor(keep, find_the_first_run);
}

/// As a waiter that comes after the thread which absorbs the shard: it has to find the lock retired.
fn floor_orders_two_threads_that_keep_it() {
    on_a_floor(
        |floor, retired| {
            retired.store(1, Relaxed);
            floor.keep(1);
        },
        |floor, retired| {
            if floor.keep(2) == 1 {
                reach("found");
                assert_eq!(retired.load(Relaxed), 1, "what the first thread had done");
            }
        },
    );
}
