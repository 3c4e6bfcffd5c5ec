//! A clone takes over the lane of a dropped one: beside the receiver, other clones, and each event that ends the lane.

use std::time::Duration;

use loom::thread;
use mainspring::parts::{has_taken_over, sweep};
use mainspring::{Engine, Receiver, Sender, TryRecvError};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;

models! {
    a_takeover_beside_the_read_that_frees_its_slot, 2, 10;
    a_takeover_of_an_unread_message_beside_the_receiver, 2, 10;
    a_takeover_beside_the_drop_of_its_lane, 2, 4;
    a_takeover_wakes_its_receiver, 2, 10;
    a_takeover_beside_a_receiver_that_leaves, 2, 10;
    a_takeover_beside_the_end_of_the_engine, 1, 10;
    the_last_two_clones_end_the_spares, 2, 2;
    a_spare_does_not_outlast_a_fence, 1, 2;
    a_receiver_leaves_beside_the_end_of_its_sender, 2, 10;
}

/// Returns a channel for one message. The sender has one spare, whose message 0 is unread.
fn with_spare(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (tx, rx) = engine.options().capacity(1).channel().unwrap();
    // A lane stays only after another one was missed.
    drop(tx.clone());
    tx.clone().send(0).unwrap();
    sweep(engine);
    (tx, rx)
}

fn with_empty_spare(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (tx, mut rx) = with_spare(engine);
    rx.try_recv().unwrap();
    (tx, rx)
}

/// Sends a value by a clone, on a thread of its own. Returns whether it was sent, and the clone.
fn visit(tx: Sender<u64>, value: u64) -> thread::JoinHandle<(bool, Sender<u64>, Sender<u64>)> {
    thread::spawn(move || {
        let mut clone = tx.clone();
        (clone.try_send(value).is_ok(), clone, tx)
    })
}

fn next(rx: &mut Receiver<u64>) -> Result<u64, TryRecvError> {
    rx.try_recv().map(|(_, value)| value)
}

fn note_lane_of(clone: &Sender<u64>) {
    must_reach(&["taken over", "new"]);
    reach(if has_taken_over(clone) { "taken over" } else { "new" });
}

fn a_takeover_beside_the_read_that_frees_its_slot() {
    let (tx, mut rx) = with_spare(&engine(2, 2));
    let visitor = visit(tx, 1);
    assert_eq!(next(&mut rx), Ok(0));
    let (is_sent, clone, _tx) = visitor.join().unwrap();
    note_lane_of(&clone);
    assert_eq!((is_sent, next(&mut rx)), (true, Ok(1)));
}

/// The lane has two slots, and the clone may fill only one.
fn a_takeover_of_an_unread_message_beside_the_receiver() {
    let (tx, mut rx) = with_spare(&engine(2, 2));
    tx.clone().send(1).unwrap();
    assert_eq!(next(&mut rx), Ok(0));

    let visitor = visit(tx, 2);
    assert_eq!(next(&mut rx), Ok(1));
    let (is_sent, mut clone, _tx) = visitor.join().unwrap();
    assert!(is_sent && has_taken_over(&clone));
    assert!(clone.try_send(3).unwrap_err().is_full());
    assert_eq!((clone.len(), next(&mut rx)), (1, Ok(2)));
}

/// The lock of the spares passes the write end on.
fn a_takeover_beside_the_drop_of_its_lane() {
    let (tx, mut rx) = with_spare(&engine(2, 2));
    let mut earlier = tx.clone();
    let leaver = thread::spawn(move || earlier.send(1).unwrap());
    let mut clone = tx.clone();
    note_lane_of(&clone);
    let is_behind_earlier = has_taken_over(&clone);
    if is_behind_earlier {
        clone.send(2).unwrap();
    }
    leaver.join().unwrap();
    let received = std::iter::from_fn(|| next(&mut rx).ok());
    assert!(received.eq(0..2 + u64::from(is_behind_earlier)));
}

/// W1.
fn a_takeover_wakes_its_receiver() {
    let (tx, mut rx) = with_empty_spare(&engine(2, 2));
    let visitor = visit(tx, 1);
    assert_eq!(rx.recv().unwrap().1, 1);
    assert!(has_taken_over(&visitor.join().unwrap().1));
}

/// E1: the slot of the unread message is not free while the leaving receiver moves that out.
fn a_takeover_beside_a_receiver_that_leaves() {
    must_reach(&["sent", "returned"]);
    let (tx, mut rx) = with_spare(&engine(2, 2));
    tx.clone().send(1).unwrap();
    assert_eq!(next(&mut rx), Ok(0));

    let visitor = visit(tx, 2);
    let unread = rx.into_unread();
    let (is_sent, ..) = visitor.join().unwrap();
    assert_eq!(unread, Vec::from_iter(1..2 + u64::from(is_sent)));
    reach(if is_sent { "sent" } else { "returned" });
}

/// E3: the value is counted in the report, or comes back.
fn a_takeover_beside_the_end_of_the_engine() {
    must_reach(&["sent", "refused"]);
    let engine = engine(2, 2);
    let (tx, mut rx) = with_empty_spare(&engine);
    let visitor = visit(tx, 1);
    let report = engine.close(Duration::ZERO);
    let (is_sent, ..) = visitor.join().unwrap();
    if is_sent {
        assert_eq!(report.left[0].unread + report.left[0].unnumbered, 1);
    } else {
        assert_eq!(next(&mut rx), Err(TryRecvError::Closed));
    }
    reach(if is_sent { "sent" } else { "refused" });
}

/// E2.
fn the_last_two_clones_end_the_spares() {
    let (tx, mut rx) = with_empty_spare(&engine(2, 2));
    let clone = tx.clone();
    let leaver = thread::spawn(move || drop(clone));
    drop(tx);
    leaver.join().unwrap();
    assert_eq!(next(&mut rx), Err(TryRecvError::Closed));
}

/// A clone is dropped while the only other sender is named for its fence.
fn a_spare_does_not_outlast_a_fence() {
    let engine = engine(2, 2);
    let (tx, mut rx) = with_empty_spare(&engine);
    let clone = tx.clone();
    let leaver = thread::spawn(move || drop(clone));
    let source = tx.source();
    leaver.join().unwrap();
    engine.marker().fence(&[source]).unwrap().wait().unwrap();
    assert_eq!(next(&mut rx), Err(TryRecvError::Closed));
}

/// E1: a receiver that finds the end of the lane passes no barrier, and still finds the last message.
fn a_receiver_leaves_beside_the_end_of_its_sender() {
    must_reach(&["sent", "returned"]);
    let (mut tx, rx) = engine(2, 2).channel();
    let sender = thread::spawn(move || tx.send(1).is_ok());
    let unread = rx.into_unread();
    let is_sent = sender.join().unwrap();
    assert_eq!(unread, Vec::from_iter(is_sent.then_some(1)));
    reach(if is_sent { "sent" } else { "returned" });
}
