//! Senders that join and end by a post, beside the receiver's close, a gate and the end of the engine.

use std::sync::Arc;
use std::time::Duration;

use loom::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use loom::thread;
use mainspring::parts::{SourceCount, pass_each_shard, poison};
use mainspring::{Seq, TryRecvError};

use crate::harness::{models, must_reach, reach};
use crate::isolation::while_suspended;
use crate::promises::engine;
use crate::shards::{absorb, used_channel};

models! {
    a_receiver_closes_after_the_message_of_its_last_clone, 2, 100;
    a_pass_closes_no_input_before_a_posted_message, 2, 20;
    a_suspended_clone_joins_the_shard_that_has_absorbed_its_own, 1, 10;
    the_end_of_the_last_source_publishes_all_posts, 3, 2;
    a_parked_receiver_learns_of_the_end_of_an_unused_clone, 2, 20;
    a_sender_is_made_or_its_receiver_closes, 4, 7;
    a_gate_opens_for_a_sender_that_is_dropped_meanwhile, 2, 20;
    a_gate_finds_a_lane_that_another_thread_has_posted, 2, 20;
    a_first_message_is_received_or_returned_by_a_close, 2, 100;
    a_clone_learns_of_the_end_of_the_engine, 2, 20;
}

/// The pass that ends the first lane has taken the posts before the clone joins, sends and ends.
fn a_receiver_closes_after_the_message_of_its_last_clone() {
    let engine = engine(2, 2);
    let (tx, mut rx) = used_channel(&engine);
    let mut clone = tx.new_lane();
    drop(tx);
    let sender = thread::spawn(move || clone.send(1).unwrap());
    pass_each_shard(&engine);
    let early = rx.try_recv();
    assert_ne!(early, Err(TryRecvError::Closed));
    sender.join().unwrap();
    assert_eq!(early.or_else(|_| rx.try_recv()), Ok((Seq::new(2), 1)));
    assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
}

/// The same for a merge, which drops an input that has closed. The pass learns of the clone's end from the count of
/// sources alone.
fn a_pass_closes_no_input_before_a_posted_message() {
    let engine = engine(2, 2);
    let (tx, rx) = used_channel(&engine);
    let (mut clone, mut merge) = (tx.new_lane(), rx.map_then(|value| value, 2));
    assert_eq!(merge.try_recv(), Err(TryRecvError::Empty));
    drop(tx);
    let passer = thread::spawn(move || pass_each_shard(&engine));
    thread::yield_now();
    clone.send(1).unwrap();
    drop(clone);
    // The drop has requested another pass. The merge can look between the two.
    thread::yield_now();
    assert_eq!(merge.try_recv(), Ok((Seq::new(2), 1)));
    passer.join().unwrap();
}

/// The clone can have found its shard before that moves, and post afterwards.
fn a_suspended_clone_joins_the_shard_that_has_absorbed_its_own() {
    let engine = engine(2, 2);
    let (tx, mut rx) = used_channel(&engine);
    let (mut clone, mut kept) = (tx.new_lane(), None);
    while_suspended(move || clone.send(1).unwrap(), || kept = absorb(&engine, &rx).join().ok());
    assert_eq!(rx.try_recv(), Ok((Seq::new(2), 1)));
}

/// The count alone. In the engine, a light barrier comes before the end, and that is a fence in a model.
fn the_end_of_the_last_source_publishes_all_posts() {
    must_reach(&["ended"]);
    let state = Arc::new((SourceCount::default(), AtomicUsize::new(0)));
    let pass = thread::spawn({
        let state = state.clone();
        move || {
            if state.0.have_ended() {
                reach("ended");
                assert_eq!(state.1.load(Relaxed), 1, "a post is missing");
            }
        }
    });
    assert!(state.0.add());
    state.1.store(1, Relaxed);
    assert!(state.0.end());
    pass.join().unwrap();
}

fn a_parked_receiver_learns_of_the_end_of_an_unused_clone() {
    let engine = engine(2, 2);
    let (tx, mut rx) = used_channel(&engine);
    let clone = tx.new_lane();
    let dropping = thread::spawn(move || drop(clone));
    drop(tx);
    assert!(rx.recv().is_err());
    dropping.join().unwrap();
}

fn a_sender_is_made_or_its_receiver_closes() {
    must_reach(&["made", "refused"]);
    let engine = engine(2, 2);
    let (tx, mut rx) = used_channel(&engine);
    let dropping = thread::spawn(move || drop(tx));
    let made = engine.sender(&rx.address());
    dropping.join().unwrap();
    reach(if made.is_ok() { "made" } else { "refused" });
    let expected = if made.is_ok() { TryRecvError::Empty } else { TryRecvError::Closed };
    assert_eq!(rx.try_recv(), Err(expected));
}

/// The receiver does not read, so the drop or the gate has to see to the pass.
fn a_gate_opens_for_a_sender_that_is_dropped_meanwhile() {
    let engine = engine(2, 2);
    let (tx, _rx) = used_channel(&engine);
    let source = [tx.source()];
    let dropping = thread::spawn(move || drop(tx));
    let gate = engine.marker().gate(&source).unwrap();
    dropping.join().unwrap();
    assert_eq!(gate.seq(), Some(Seq::new(2)));
}

fn a_gate_finds_a_lane_that_another_thread_has_posted() {
    let engine = engine(2, 2);
    let (tx, _rx) = used_channel(&engine);
    let clone = Arc::new(tx.new_lane());
    let gating = thread::spawn({
        let (clone, marker) = (clone.clone(), engine.marker());
        move || marker.gate(&[clone.source()]).unwrap()
    });
    drop(clone.source());
    assert_eq!(gating.join().unwrap().seq(), None, "the sender has not ended");
}

/// The close does not know the lane when it begins. It has no time, so it ends at its first decision.
fn a_first_message_is_received_or_returned_by_a_close() {
    must_reach(&["received", "returned"]);
    let engine = engine(2, 2);
    let (tx, mut rx) = used_channel(&engine);
    let mut clone = tx.new_lane();
    let sender = thread::spawn(move || (clone.send(1).is_ok(), clone));
    let closing = engine.close_when_quiet(Duration::ZERO);
    let (is_sent, clone) = sender.join().unwrap();
    assert!(clone.is_closed());
    match (is_sent, rx.try_recv().is_ok()) {
        (true, true) => reach("received"),
        (true, false) => assert!(!closing.is_clean(), "a message is lost without a report"),
        (false, false) => reach("returned"),
        (false, true) => panic!("the message has come back, and was received"),
    }
}

fn a_clone_learns_of_the_end_of_the_engine() {
    let engine = engine(2, 2);
    let (tx, _rx) = used_channel(&engine);
    let cloning = thread::spawn(move || {
        let (unused, mut used) = (tx.new_lane(), tx.new_lane());
        used.send(1).ok();
        [unused, used]
    });
    poison(&engine);
    assert!(cloning.join().unwrap().iter().all(|clone| clone.is_closed()));
}
