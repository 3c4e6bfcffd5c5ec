//! Steps: a receiver numbers the messages of its own lane, beside passes, other lanes and clock waiters.
//!
//! A receiver takes it if its last run was short, so each model begins with a received message.

use loom::thread;
use mainspring::parts::{pass_each_shard, send_with_pass};
use mainspring::{Engine, Event, Receiver, Sender, Seq};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;

models! {
    numbers_rise_in_a_step, 2, 1000;
    o5_in_a_step, 2, 100;
    o5_after_a_step, 2, 1000;
    o3_in_a_step, 2, 8;
    a_wait_for_the_clock_ends_with_a_step, 2, 200;
    a_request_meets_a_step, 2, 500;
    a_step_keeps_a_run_that_a_look_has_begun, 2, 1000;
}

/// A receiver that has had one message, and may take a step for the next.
fn brisk(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    assert_eq!(rx.recv().unwrap().1, 0);
    (tx, rx)
}

fn note(engine: &Engine) {
    if engine.stats().short_ways > 0 {
        reach("the short way");
    }
}

/// Two lanes of one receiver, one of which another thread's pass numbers: messages in the inbox come before those that
/// the receiver numbers itself.
fn numbers_rise_in_a_step() {
    must_reach(&["the short way"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = brisk(&engine);
    let mut tx2 = tx.new_lane();
    let other = thread::spawn({
        let engine = engine.clone();
        move || {
            tx2.send(20).unwrap();
            pass_each_shard(&engine);
            tx2
        }
    });
    let sender = thread::spawn(move || {
        tx.send(10).unwrap();
        tx
    });
    let numbers = [rx.recv().unwrap().0, rx.recv().unwrap().0];
    assert_eq!(numbers, [Seq::new(2), Seq::new(3)]);
    let _ends = (other.join().unwrap(), sender.join().unwrap());
    note(&engine);
}

/// The sender begins.
fn o5_in_a_step() {
    must_reach(&["the short way"]);
    receive_beside_another_channel(thread::yield_now);
}

/// The receiver begins. It has spun on its lane and parked before the message comes.
fn o5_after_a_step() {
    receive_beside_another_channel(|| ());
}

/// A message for another receiver moves the clock: the numbers rise, and a clock covers all earlier messages.
fn receive_beside_another_channel(before_receiving: fn()) {
    must_reach(&["a clock"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = brisk(&engine);
    let (mut elsewhere, _other) = engine.channel::<u64>();
    let sender = thread::spawn({
        let engine = engine.clone();
        move || {
            elsewhere.send(1).unwrap();
            pass_each_shard(&engine);
            tx.send(2).unwrap();
            (tx, elsewhere)
        }
    });
    before_receiving();
    let mut told = Seq::new(1);
    loop {
        let (seq, done) = match rx.recv_event().unwrap() {
            Event::Message(seq, value) => (seq, value == 2),
            Event::Clock(seq) => {
                reach("a clock");
                (seq, false)
            }
            _ => unreachable!(),
        };
        assert!(seq > told, "told {seq} after {told}");
        told = seq;
        if done {
            break;
        }
    }
    let _ends = sender.join().unwrap();
    note(&engine);
}

/// A thread that reads the clock at the number of a message in a step gets higher numbers.
fn o3_in_a_step() {
    must_reach(&["the short way"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = brisk(&engine);
    let (mut tx2, mut rx2) = engine.channel::<u64>();
    let clock = engine.clock();
    let other = thread::spawn(move || {
        let now = clock.now();
        send_with_pass(&mut tx2, 2).unwrap();
        (now, tx2)
    });
    tx.send(1).unwrap();
    assert_eq!(rx.recv().unwrap().1, 1);
    let (now, _tx2) = other.join().unwrap();
    assert!(rx2.recv().unwrap().0 > now);
    note(&engine);
}

/// A thread is parked until the clock comes to a number that a receiver assigns itself.
fn a_wait_for_the_clock_ends_with_a_step() {
    must_reach(&["the short way"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = brisk(&engine);
    let clock = engine.clock();
    let waiter = thread::spawn(move || clock.wait_for(2.into()).unwrap());
    tx.send(1).unwrap();
    assert_eq!(rx.recv().unwrap().1, 1);
    waiter.join().unwrap();
    note(&engine);
    drop((tx, rx));
}

/// Another receiver is parked, and its sender requests a pass while a step holds the lock.
fn a_request_meets_a_step() {
    must_reach(&["the short way"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = brisk(&engine);
    let (mut tx2, mut rx2) = engine.channel::<u64>();
    let sleeper = thread::spawn(move || {
        assert_eq!(rx2.recv().unwrap().1, 2);
        rx2
    });
    let sender = thread::spawn(move || {
        send_with_pass(&mut tx2, 2).unwrap();
        tx2
    });
    tx.send(1).unwrap();
    assert_eq!(rx.recv().unwrap().1, 1);
    let _ends = (sleeper.join().unwrap(), sender.join().unwrap());
    note(&engine);
    drop((tx, rx));
}

/// A receiver with a progress looks for a run once more after it has found no event. A pass can hand one out in
/// between, and another message can follow: a step must not number that one before the run is read.
fn a_step_keeps_a_run_that_a_look_has_begun() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = brisk(&engine);
    let _progress = rx.progress();
    let sender = thread::spawn({
        let engine = engine.clone();
        move || {
            tx.send(1).unwrap();
            pass_each_shard(&engine);
            tx.send(2).unwrap();
            tx
        }
    });
    for value in [1, 2] {
        assert_eq!(rx.recv_event(), Ok(Event::Message(Seq::new(value + 1), value)));
    }
    let _tx = sender.join().unwrap();
}
