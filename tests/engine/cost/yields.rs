//! Calls keep their core. Beside a thread that computes, each yield would cost them a time slice.

use std::thread;
use std::time::Duration;

use mainspring::{Engine, Merge, parts};

use crate::support::channels::used_channel;
use crate::support::{seq, to_the_end, until_kicked_since};

/// Longer than a thread polls.
const LIMIT: Duration = Duration::from_micros(300);

/// Runs on a new thread, which has learned nothing yet. A wait that polls has at least eight yields.
fn assert_stops_yielding(what: &'static str, mut times_out: impl FnMut() -> bool + Send + 'static) {
    const WAITS: u64 = 200;
    to_the_end(move || {
        let has_yielded = |_: &u64| {
            let before = parts::yields();
            assert!(times_out(), "{what}");
            parts::yields() > before
        };
        let yielding = (0..WAITS).filter(has_yielded).count() as u64;
        assert!(yielding < WAITS / 4, "{what}: {yielding} of {WAITS} waits have yielded");
    });
}

#[test]
fn each_blocking_call_stops_yielding_if_that_never_pays() {
    let engine = Engine::builder().capacity(1).build().unwrap();
    let receiver = || engine.receiver::<u8>();

    let mut plain = receiver();
    assert_stops_yielding("a receiver", move || plain.recv_timeout(LIMIT).is_err());
    let group = engine.group::<u8>();
    let (mut ahead, mut behind) = (group.subscribe(), group.subscribe());
    behind.behind(&[ahead.progress()]).unwrap();
    assert_stops_yielding("a stage", move || behind.recv_timeout(LIMIT).is_err());
    assert_stops_yielding("a member", move || ahead.recv_timeout(LIMIT).is_err());
    let mut merge = Merge::new([receiver(), receiver()]).unwrap();
    assert_stops_yielding("a merge", move || merge.recv_timeout(LIMIT).is_err());
    let worker = receiver().into_shared();
    assert_stops_yielding("a worker", move || worker.recv_timeout(LIMIT).is_err());

    let (mut tx, mut rx) = engine.channel();
    let progress = rx.progress();
    tx.send(0).unwrap();
    assert_stops_yielding("a full lane", move || tx.send_timeout(1, LIMIT).is_err());
    assert_stops_yielding("a progress", move || {
        progress.wait_handled_timeout(seq(1), LIMIT).is_err()
    });
    let (_reply, mut answer) = engine.reply::<u8>();
    assert_stops_yielding("an answer", move || answer.wait_timeout(LIMIT).is_err());
    let slot = engine.slot::<u8>();
    let mut latest = slot.latest();
    assert_stops_yielding("a slot", move || latest.wait_changed_timeout(LIMIT).is_err());
}

#[test]
fn clones_of_a_shared_sender_wait_for_each_other_without_a_yield() {
    let (tx, _rx) = Engine::builder().capacity(1 << 16).build().unwrap().channel();
    let tx = tx.into_shared();
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                (0..1 << 14).for_each(|value| tx.send(value).unwrap());
                assert_eq!(parts::yields(), 0);
            });
        }
    });
}

#[test]
fn a_try_waits_for_a_held_shard_without_a_yield() {
    let engine = Engine::new();
    let (mut tx, mut rx) = used_channel(&engine);
    tx.send(7).unwrap();
    let requests = parts::pass_requests(&engine);
    let trying = parts::hold_shard(&rx.address(), || {
        let trying = thread::spawn(move || (rx.try_recv(), parts::yields()));
        until_kicked_since(&engine, requests);
        trying
    });
    assert_eq!(trying.join().unwrap(), (Ok((seq(2), 7)), 0));
}
