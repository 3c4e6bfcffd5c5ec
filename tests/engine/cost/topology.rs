//! Handles that join and leave, and gates that wait for them, take few passes.

use mainspring::{Engine, TryRecvError, parts};

use crate::support::channels::{come_and_go, used_channel};
use crate::support::{by_hand, by_hand_with, passes_in};

#[test]
fn a_clone_that_never_sends_runs_no_pass_and_leaves_none_to_run() {
    let engine = Engine::new();
    let (tx, mut rx) = used_channel(&engine);
    assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
    let passes = parts::shard_passes(&rx.address());
    (0..1_000).for_each(|_| drop(tx.new_lane()));
    assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
    assert_eq!(parts::shard_passes(&rx.address()), passes);
}

/// Goal: a closed gate costs nothing: it requests no pass. Method: by hand, until idle.
#[test]
fn a_shut_gate_asks_for_no_pass() {
    let engine = by_hand();
    let (tx, _rx) = engine.channel::<u8>();
    let _gates: Vec<_> = (0..100).map(|_| engine.marker().gate(&[tx.source()]).unwrap()).collect();
    engine.run_until_idle();
    assert!(passes_in(&engine, || engine.run_until_idle()) <= 2);
}

/// Most runs of the full lanes are in the overflow queue. Beside them, a sender and an outbox have messages without
/// numbers.
#[test]
fn a_receiver_leaves_many_full_lanes_in_few_passes() {
    const LANES: u64 = 1000;
    let engine = by_hand_with(4, 16);
    let leaves = engine.receiver();
    let (mut tx, stays) = engine.options().capacity(128).channel().unwrap();
    let mut lanes: Vec<_> = (0..LANES).map(|_| engine.sender(&leaves.address()).unwrap()).collect();
    let mut out = engine.outbox();
    let [to_leaves, to_stays] = [&leaves, &stays].map(|rx| out.add(&rx.address()).unwrap());
    for lane in &mut lanes {
        (0..4).for_each(|value| lane.try_send(value).unwrap());
    }
    engine.run_until_idle();
    (0..50).for_each(|value| tx.send(value).unwrap());
    engine.run_until_idle();
    (0..50).for_each(|value| tx.send(value).unwrap());
    [to_stays, to_leaves, to_stays].into_iter().for_each(|to| out.send(to, 0).unwrap());

    let requests = parts::pass_requests(&engine);
    let passes = passes_in(&engine, || {
        drop(leaves);
        assert_eq!(parts::pass_requests(&engine) - requests, 1);
        engine.run_until_idle();
    });
    assert!(passes <= 3, "{passes} passes");

    let requests = parts::pass_requests(&engine);
    lanes.iter_mut().for_each(|lane| _ = lane.try_send(0).unwrap_err());
    assert_eq!(parts::pass_requests(&engine), requests, "for refused sends");

    let passes = passes_in(&engine, || {
        drop(lanes);
        engine.run_until_idle();
    });
    // Each pass applies 256 changes.
    assert!(passes <= 2 + LANES / 256 + 1, "{passes} passes");
}

#[test]
fn ended_lanes_with_unread_messages_make_no_pass_due() {
    const PASSES: u64 = 200;
    for inbox in [1, 2] {
        let engine = by_hand_with(2, inbox);
        let rx = engine.receiver();
        let _remaining = come_and_go(&engine, &rx);
        assert_eq!(passes_in(&engine, || (0..PASSES).for_each(|_| _ = engine.pass())), PASSES);
    }
}
