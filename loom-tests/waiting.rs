//! Every wait ends. A failure is a deadlock, which loom finds; there is no time-out.

use loom::thread;
use mainspring::parts::{pass_each_shard, send_with_pass};
use mainspring::{Engine, Receiver};

use crate::harness::models;
use crate::promises::engine;
use crate::shards::used_channel;

models! {
    a_parked_receiver_wakes_for_each_message, 3, 400;
    a_parked_receiver_wakes_for_each_lane, 2, 2800;
    a_blocked_sender_wakes_for_a_free_slot, 2, 4000;
    a_wait_for_the_clock_ends_beside_a_busy_receiver, 2, 190;
    a_stamping_sender_gets_its_number, 2, 400;
    a_backlog_delays_no_other_target, 3, 600;
    a_receiver_of_events_wakes_for_the_clock, 2, 10;
    what_was_sent_before_is_found, 2, 20;
    a_try_finds_what_the_passes_of_another_thread_hand_out, 3, 100;
    a_batch_has_what_a_pass_has_missed, 3, 1000;
    a_batch_has_what_a_pass_has_missed_on_a_new_lane, 3, 1000;
    a_batch_has_what_a_pass_has_missed_in_an_outbox, 3, 1000;
}

/// Two messages; the receiver may park before each.
fn a_parked_receiver_wakes_for_each_message() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let receiver = thread::spawn(move || {
        for value in 0..2 {
            assert_eq!(rx.recv().unwrap().1, value);
        }
        rx
    });
    tx.send(0).unwrap();
    tx.send(1).unwrap();
    let _rx = receiver.join().unwrap();
}

/// Two senders: each finds the receiver parked, or another thread in a pass.
///
/// With a third preemption, the model has millions of executions and does not end within half an hour.
fn a_parked_receiver_wakes_for_each_lane() {
    let engine = engine(1, 1);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let mut tx2 = tx.new_lane();
    let receiver = thread::spawn(move || {
        rx.recv().unwrap();
        rx.recv().unwrap();
        rx
    });
    let sender = thread::spawn(move || {
        tx2.send(2).unwrap();
        tx2
    });
    tx.send(1).unwrap();
    let _rx = receiver.join().unwrap();
    let _tx2 = sender.join().unwrap();
}

/// A lane of one slot: the sender is parked until the receiver frees it.
fn a_blocked_sender_wakes_for_a_free_slot() {
    let engine = engine(1, 1);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let sender = thread::spawn(move || {
        for value in 0..2 {
            tx.send(value).unwrap();
        }
        tx
    });
    for value in 0..2 {
        assert_eq!(rx.recv().unwrap().1, value);
    }
    let _tx = sender.join().unwrap();
}

/// The receiver does nothing: only the waiter's flag makes the second sender request a pass.
fn a_wait_for_the_clock_ends_beside_a_busy_receiver() {
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel::<u64>();
    let clock = engine.clock();
    let waiter = thread::spawn(move || clock.wait_for(2.into()).unwrap());
    tx.send(0).unwrap();
    tx.send(1).unwrap();
    waiter.join().unwrap();
    drop((tx, rx));
}

/// The sender assigns the number itself, or waits for the pass of the receiver, which reads another lane first.
fn a_stamping_sender_gets_its_number() {
    let engine = engine(1, 1);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let mut first = tx.new_lane();
    send_with_pass(&mut first, 0).unwrap();
    let sender = thread::spawn(move || {
        let seq = tx.send_stamped(1).unwrap();
        assert_eq!(seq.get(), 2);
        tx
    });
    assert_eq!(rx.recv().unwrap().1, 0);
    assert_eq!(rx.recv().unwrap().1, 1);
    let _tx = sender.join().unwrap();
}

/// An outbox: a message for a parked receiver is behind one for a receiver that has a backlog, and never reads.
fn a_backlog_delays_no_other_target() {
    let engine = engine(4, 1);
    let (mut a, b) = (engine.receiver::<u64>(), engine.receiver::<u64>());
    let mut out = engine.outbox();
    let (to_a, to_b) = (out.add(&a.address()).unwrap(), out.add(&b.address()).unwrap());
    let mut filler = engine.sender(&b.address()).unwrap();
    send_with_pass(&mut filler, 0).unwrap();
    let sleeper = thread::spawn(move || {
        assert_eq!(a.recv().unwrap().1, 2);
        a
    });
    assert_eq!(out.send_batch(to_b, [1]).unwrap(), 1);
    out.send(to_a, 2).unwrap();
    let _a = sleeper.join().unwrap();
}

/// Nothing comes for the receiver but the clock.
fn a_receiver_of_events_wakes_for_the_clock() {
    let engine = engine(2, 2);
    let (mut tx, busy) = engine.channel::<u64>();
    let mut rx = engine.receiver::<u64>();
    let receiver = thread::spawn(move || {
        rx.recv_event().unwrap();
        rx
    });
    tx.send(0).unwrap();
    let _rx = receiver.join().unwrap();
    drop((tx, busy));
}

/// A call that does not wait finds a message that was sent before, although another thread runs a pass.
fn what_was_sent_before_is_found() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    pass_each_shard(&engine);
    let other = thread::spawn({
        let engine = engine.clone();
        move || pass_each_shard(&engine)
    });
    tx.send(1).unwrap();
    assert_eq!(rx.try_recv().map(|(_, value)| value), Ok(1));
    other.join().unwrap();
    drop(tx);
}

/// The receiver may never find the shard free. The first pass can have read the tail too early.
fn a_try_finds_what_the_passes_of_another_thread_hand_out() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    let receiver = thread::spawn(move || {
        tx.send(1).unwrap();
        assert_eq!(rx.try_recv().unwrap().1, 1);
        (tx, rx)
    });
    pass_each_shard(&engine);
    let _ends = receiver.join().unwrap();
}

fn a_batch_has_what_a_pass_has_missed() {
    let engine = engine(4, 4);
    let (mut tx, rx) = used_channel(&engine);
    send_and_take_batch_beside_pass(&engine, move |value| tx.send(value).unwrap(), rx);
}

fn a_batch_has_what_a_pass_has_missed_on_a_new_lane() {
    let engine = engine(4, 4);
    let (mut tx, rx) = engine.channel();
    send_and_take_batch_beside_pass(&engine, move |value| tx.send(value).unwrap(), rx);
}

fn a_batch_has_what_a_pass_has_missed_in_an_outbox() {
    let engine = engine(4, 4);
    let (mut outbox, mut rx) = (engine.outbox(), engine.receiver());
    let target = outbox.add(&rx.address()).unwrap();
    outbox.send(target, 0).unwrap();
    rx.recv().unwrap();
    send_and_take_batch_beside_pass(&engine, move |value| outbox.send(target, value).unwrap(), rx);
}

/// The pass can read the tail between the two sends, and hand out the first message while the batch waits.
fn send_and_take_batch_beside_pass(
    engine: &Engine,
    mut send: impl FnMut(u64) + Send + 'static,
    mut rx: Receiver<u64>,
) {
    let receiver = thread::spawn(move || {
        send(1);
        send(2);
        assert_eq!(rx.handle_batch(9, |_, _| ()), Ok(2));
        (send, rx)
    });
    pass_each_shard(engine);
    let _ends = receiver.join().unwrap();
}
