//! A sender allots its own numbers: beside its receiver, the sweeper, another sender, and a shard that moves.
//!
//! Each model checks that each message has one number, that the numbers have no gap, and that the receiver gets them in
//! order. The clock of a model has three seats, so its claims use seats again.
//!
//! With three threads and two preemptions, a whole `send_stamped` has many millions of executions. So one model
//! explores the allotment alone with two or three preemptions, and another one the whole call with one.

use std::sync::{Arc, Mutex};

use loom::thread;
use mainspring::parts::{allot_numbers, hold_shard, pass_each_shard, send_with_pass, sweep};
use mainspring::{Engine, Event, Receiver, Sender, Seq};

use crate::allotments::sweep_beside;
use crate::harness::{models, must_reach, reach};
use crate::isolation::while_suspended;
use crate::promises::engine;
use crate::shards::{absorb, used_channel};

models! {
    a_writer_allots_beside_its_receiver, 3, 100;
    a_writer_allots_beside_the_sweeper, 3, 100;
    a_writer_reads_the_number_that_the_sweeper_has_allotted, 2, 20;
    a_writer_allots_twice_beside_the_sweeper, 2, 100;
    a_shared_sender_stamps_beside_its_receiver, 2, 100;
    a_writer_allots_beside_the_sweeper_and_its_receiver, 3, 100;
    a_shared_sender_learns_of_the_number_that_the_sweeper_has_allotted, 2, 100;
    two_writers_allot_beside_their_receiver, 2, 100;
    two_writers_send_and_wait_beside_their_receiver, 1, 100;
    a_writer_sends_and_waits_beside_the_sweeper_and_its_receiver, 1, 100;
    a_writer_allots_before_its_lane_is_known, 2, 100;
    a_writer_allots_while_its_shard_moves, 2, 100;
    a_writer_allots_nothing_before_a_gate, 2, 100;
    a_writers_allotment_limits_the_clock_of_its_receiver, 2, 10;
    a_failed_allotment_does_not_limit_the_progress, 1, 100;
    a_waiter_for_progress_ends_after_an_allotment, 2, 100;
}

type Numbered = (Seq, u64);

/// Sends the values with `send_stamped` on a thread of its own. Returns each with the number that the sender was told.
fn stamp<const N: usize>(
    mut tx: Sender<u64>,
    values: [u64; N],
) -> thread::JoinHandle<([Numbered; N], Sender<u64>)> {
    thread::spawn(move || (values.map(|value| (tx.send_stamped(value).unwrap(), value)), tx))
}

/// Allots the numbers for what was sent, on a thread of its own.
fn allot_beside(tx: Sender<u64>) -> thread::JoinHandle<Sender<u64>> {
    thread::spawn(move || {
        allot_numbers(&tx);
        tx
    })
}

/// Receives the rest, and checks all that came after the number `before`. The senders were told `stamped`.
fn check(
    engine: &Engine,
    mut rx: Receiver<u64>,
    before: u64,
    early: Option<(Seq, u64)>,
    stamped: &[(Seq, u64)],
) {
    let rest = std::iter::from_fn(|| rx.try_recv().ok());
    let received: Vec<_> = early.into_iter().chain(rest).collect();
    let numbers = received.iter().map(|(seq, _)| seq.get());
    assert!(numbers.eq(before + 1..=engine.clock().now().get()), "{received:?}");
    assert!(stamped.iter().all(|it| received.contains(it)), "{stamped:?}, but {received:?}");
}

/// The lane has a plain message, too, which the receiver gets whatever the writer does.
fn a_writer_allots_beside_its_receiver() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    tx.send(1).unwrap();
    let writer = stamp(tx, [2]);
    let early = rx.try_recv().unwrap();
    let (stamped, _tx) = writer.join().unwrap();
    check(&engine, rx, 1, Some(early), &stamped);
}

fn a_writer_allots_beside_the_sweeper() {
    let engine = engine(2, 2);
    let (mut tx, rx) = used_channel(&engine);
    tx.send(1).unwrap();
    let writer = stamp(tx, [2]);
    sweep(&engine);
    let (stamped, _tx) = writer.join().unwrap();
    check(&engine, rx, 1, None, &stamped);
}

/// The writer can find the number without taking a lock.
fn a_writer_reads_the_number_that_the_sweeper_has_allotted() {
    let engine = engine(2, 2);
    let (mut tx, _rx) = used_channel(&engine);
    // Otherwise the writer would begin with a sweep for the first message.
    sweep(&engine);
    tx.send(1).unwrap();
    let writer = thread::spawn(move || (tx.stamped(), tx));
    sweep(&engine);
    assert_eq!(writer.join().unwrap().0, Ok(Seq::new(2)));
}

/// The sweeper's claim can outlast the writer's first call.
fn a_writer_allots_twice_beside_the_sweeper() {
    let engine = engine(4, 2);
    let (mut tx, rx) = used_channel(&engine);
    tx.send(1).unwrap();
    let writer = stamp(tx, [2, 3]);
    sweep(&engine);
    let (stamped, _tx) = writer.join().unwrap();
    check(&engine, rx, 1, None, &stamped);
}

fn a_writer_allots_beside_the_sweeper_and_its_receiver() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    tx.send(1).unwrap();
    let (writer, sweeper) = (allot_beside(tx), sweep_beside(&engine));
    let early = rx.try_recv().unwrap();
    let mut tx = writer.join().unwrap();
    sweeper.join().unwrap();
    check(&engine, rx, 1, Some(early), &[(tx.stamped().unwrap(), 1)]);
}

fn a_writer_sends_and_waits_beside_the_sweeper_and_its_receiver() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    tx.send(1).unwrap();
    let (writer, sweeper) = (stamp(tx, [2]), sweep_beside(&engine));
    let early = rx.try_recv().unwrap();
    let (stamped, _tx) = writer.join().unwrap();
    sweeper.join().unwrap();
    check(&engine, rx, 1, Some(early), &stamped);
}

/// The sender claims under its lock, or finds the shard held and waits in its queue. The receiver may be parked.
fn a_shared_sender_stamps_beside_its_receiver() {
    let engine = engine(2, 2);
    let (tx, mut rx) = used_channel(&engine);
    sweep(&engine);
    let shared = tx.into_shared();
    let writer = thread::spawn(move || (shared.send_stamped(1), shared));
    assert_eq!(rx.recv(), Ok((Seq::new(2), 1)));
    assert_eq!(writer.join().unwrap().0, Ok(Seq::new(2)));
}

/// The first attempt of the queue can find the shard held. The sweeper's claim wakes no writer.
fn a_shared_sender_learns_of_the_number_that_the_sweeper_has_allotted() {
    let engine = engine(2, 2);
    let (tx, rx) = used_channel(&engine);
    sweep(&engine);
    let shared = tx.into_shared();
    let writer = thread::spawn(move || (shared.send_stamped(1), shared));
    hold_shard(&rx.address(), thread::yield_now);
    sweep(&engine);
    assert_eq!(writer.join().unwrap().0, Ok(Seq::new(2)));
}

/// A receiver that has had one message from each of two senders.
fn two_used_lanes(engine: &Engine) -> ([Sender<u64>; 2], Receiver<u64>) {
    let (first, mut rx) = used_channel(engine);
    let mut second = first.new_lane();
    send_with_pass(&mut second, 0).unwrap();
    rx.try_recv().unwrap();
    // Otherwise each writer would begin with a sweep for that first message.
    sweep(engine);
    ([first, second], rx)
}

/// The writer that has listed its allotment first can claim last.
fn two_writers_allot_beside_their_receiver() {
    let engine = engine(2, 2);
    let ([mut first, mut second], mut rx) = two_used_lanes(&engine);
    first.send(1).unwrap();
    second.send(2).unwrap();
    let writers = [first, second].map(allot_beside);
    let early = rx.try_recv().unwrap();
    let [mut first, mut second] = writers.map(|writer| writer.join().unwrap());
    let stamped = [(first.stamped().unwrap(), 1), (second.stamped().unwrap(), 2)];
    check(&engine, rx, 2, Some(early), &stamped);
}

fn two_writers_send_and_wait_beside_their_receiver() {
    let engine = engine(2, 2);
    let ([first, second], mut rx) = two_used_lanes(&engine);
    let writers = [stamp(first, [1]), stamp(second, [2])];
    let early = rx.try_recv().ok();
    let [([one], _first), ([other], _second)] = writers.map(|writer| writer.join().unwrap());
    check(&engine, rx, 2, early, &[one, other]);
}

/// The holder adds the lane before it hands out the allotment.
fn a_writer_allots_before_its_lane_is_known() {
    let engine = engine(2, 2);
    let (tx, rx) = used_channel(&engine);
    let writer = stamp(tx.new_lane(), [1]);
    pass_each_shard(&engine);
    let (stamped, _clone) = writer.join().unwrap();
    check(&engine, rx, 1, None, &stamped);
}

/// The clone posts its join, too, which must not stay in the shard that has moved.
fn a_writer_allots_while_its_shard_moves() {
    let engine = engine(2, 2);
    let (tx, rx) = used_channel(&engine);
    let mut clone = tx.new_lane();
    let joiner = absorb(&engine, &rx);
    let stamped = [(clone.send_stamped(1).unwrap(), 1)];
    let _kept = joiner.join().unwrap();
    check(&engine, rx, 1, None, &stamped);
}

/// A gate without open sources is a mark that needs a pass. That pass may be due, or under way.
fn a_writer_allots_nothing_before_a_gate() {
    let engine = engine(2, 2);
    let (mut tx, rx) = used_channel(&engine);
    let (marker, ended) = (engine.marker(), [tx.new_lane().source()]);
    let gating = thread::spawn(move || marker.gate(&ended).unwrap().wait().unwrap());
    let sent = tx.send_stamped(1).unwrap();
    let gate = gating.join().unwrap();
    assert_eq!([sent.min(gate), sent.max(gate)], [Seq::new(2), Seq::new(3)]);
    assert_eq!({ rx }.try_recv(), Ok((sent, 1)));
}

/// O5: the receiver runs no pass here.
fn a_writers_allotment_limits_the_clock_of_its_receiver() {
    must_reach(&["the clock covers the message"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    let clock = engine.clock();
    let receiver = thread::spawn(move || {
        if clock.now() == Seq::new(2) {
            reach("the clock covers the message");
        }
        assert_eq!(rx.caught_up_to(), Seq::new(1));
        rx
    });
    tx.send_stamped(1).unwrap();
    assert_eq!(receiver.join().unwrap().try_recv_event(), Ok(Event::Message(Seq::new(2), 1)));
}

/// The receiver numbers the message while the writer is about to. Then it has handled all, and calls nothing more.
fn a_failed_allotment_does_not_limit_the_progress() {
    let engine = engine(2, 2);
    progress_follows_the_clock(&engine, used_channel(&engine));
}

/// Has the receiver try to take a stamped message while its writer is suspended, and then reads its progress.
pub(crate) fn progress_follows_the_clock(
    engine: &Engine,
    (tx, mut rx): (Sender<u64>, Receiver<u64>),
) {
    must_reach(&["received"]);
    // Not dropped with the call, since that needs another pass.
    let (progress, tx) = (rx.progress(), Arc::new(Mutex::new(tx)));
    let (writer, mut has_handled) = (tx.clone(), false);
    while_suspended(
        move || _ = writer.lock().unwrap().send_stamped(1).unwrap(),
        || has_handled = rx.try_recv().is_ok() && rx.try_recv().is_err(),
    );
    if has_handled {
        reach("received");
        let mark = engine.marker().mark().unwrap();
        assert_eq!(progress.now(), mark);
    }
}

/// The waiter runs no pass, and no claim wakes it while the allotment limits the progress.
fn a_waiter_for_progress_ends_after_an_allotment() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    let progress = rx.progress();
    tx.send_stamped(1).unwrap();
    let mark = engine.marker().mark().unwrap();
    let waiter = thread::spawn(move || progress.wait_handled(mark));
    assert!(rx.try_recv().is_ok() && rx.try_recv().is_err());
    pass_each_shard(&engine);
    assert_eq!(waiter.join().unwrap(), Ok(mark));
}
