//! O1 to O5, over the real engine with a fixed topology: two or three threads, lanes and inboxes of one or two.
//!
//! O4 and O5 are one check: everything that a receiver gets, message or clock, has a higher number than all before. A
//! message that a clock should have covered would come later with a lower number.

use std::mem::ManuallyDrop;

use loom::thread;
use mainspring::parts::WithInbox;
use mainspring::parts::send_with_pass;
use mainspring::{Engine, Event, Outbox, Receiver, Sender, Seq, Target};

use crate::harness::{models, must_reach, reach};

models! {
    o1_dense, 2, 80;
    o2_per_handle_of_an_outbox, 2, 3000;
    o3_causal_after_the_clock, 2, 10;
    o5_clock_safety, 2, 5000;
    o5_with_a_backlog, 2, 200;
    o5_with_overflow, 3, 2500;
    o5_with_overflow_at_once, 2, 1000;
    o5_joining_late, 2, 700;
    o5_of_an_outbox, 2, 10_000;
    slots_are_not_reused_too_early, 2, 4000;
    o4_by_several_targets_of_an_ended_outbox, 2, 1000;
    a_mark_in_the_overflow_of_an_outbox_comes_before, 2, 100;
}

/// An engine whose lanes and inboxes have these sizes.
pub(crate) fn engine(capacity: usize, inbox: usize) -> Engine {
    Engine::builder().capacity(capacity).inbox(inbox).build().unwrap()
}

/// Receives at most `looks` times, and checks that the numbers rise.
fn watch(receiver: &mut Receiver<u64>, looks: usize) -> Vec<(Seq, Option<u64>)> {
    let mut told = Vec::new();
    for _ in 0..looks {
        match receiver.try_recv_event() {
            Ok(Event::Message(seq, value)) => told.push((seq, Some(value))),
            Ok(Event::Clock(seq)) => told.push((seq, None)),
            _ => {}
        }
    }
    check_rising(&told);
    told
}

fn check_rising(told: &[(Seq, Option<u64>)]) {
    assert!(told.is_sorted_by(|one, next| one.0 < next.0), "told in this order: {told:?}");
}

/// Receives the rest, when all senders are done.
fn finish(receiver: &mut Receiver<u64>, mut told: Vec<(Seq, Option<u64>)>) -> Vec<(Seq, u64)> {
    told.extend(watch(receiver, 8));
    check_rising(&told);
    told.into_iter().filter_map(|(seq, value)| Some((seq, value?))).collect()
}

/// Two senders, and one receiver that drives: every number once.
fn o1_dense() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let mut tx2 = tx.new_lane();
    let other = thread::spawn(move || {
        send_with_pass(&mut tx2, 20).unwrap();
        tx2
    });
    send_with_pass(&mut tx, 10).unwrap();
    let told = watch(&mut rx, 1);
    let _tx2 = other.join().unwrap();
    let messages = finish(&mut rx, told);
    let numbers: Vec<u64> = messages.iter().map(|(seq, _)| seq.get()).collect();
    assert_eq!(numbers, [1, 2]);
}

/// An outbox sends to two receivers, which read in the other order: the numbers keep the order sent.
fn o2_per_handle_of_an_outbox() {
    let engine = engine(2, 2);
    let (mut a, mut b) = (engine.receiver::<u64>(), engine.receiver::<u64>());
    let mut out = engine.outbox();
    let (to_a, to_b) = (out.add(&a.address()).unwrap(), out.add(&b.address()).unwrap());
    let author = thread::spawn(move || {
        out.send(to_a, 1).unwrap();
        out.send(to_b, 2).unwrap();
        out
    });
    let told_b = watch(&mut b, 1);
    let told_a = watch(&mut a, 1);
    let _out = author.join().unwrap();
    assert_eq!(finish(&mut a, told_a), [(Seq::new(1), 1)]);
    assert_eq!(finish(&mut b, told_b), [(Seq::new(2), 2)]);
}

/// A message that is sent after reading the clock at t has a higher number.
fn o3_causal_after_the_clock() {
    must_reach(&["the clock had moved"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let (mut tx2, mut rx2) = engine.channel::<u64>();
    let other = thread::spawn(move || {
        send_with_pass(&mut tx, 1).unwrap();
        tx
    });
    let clock = engine.clock();
    let reader = thread::spawn(move || {
        let now = clock.now();
        send_with_pass(&mut tx2, 2).unwrap();
        (now, tx2)
    });
    let (now, _tx2) = reader.join().unwrap();
    if now > Seq::ZERO {
        reach("the clock had moved");
    }
    let _tx = other.join().unwrap();
    let seq = rx2.recv().unwrap().0;
    assert!(seq > now, "sent after the clock stood at {now}, numbered {seq}");
    rx.recv().unwrap();
}

/// A receiver reads while a thread sends to it and to another.
fn o5_clock_safety() {
    must_reach(&["a clock between messages"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let (mut elsewhere, _other) = engine.channel::<u64>();
    let sender = thread::spawn(move || {
        send_with_pass(&mut elsewhere, 1).unwrap();
        send_with_pass(&mut tx, 2).unwrap();
        (tx, elsewhere)
    });
    let told = watch(&mut rx, 2);
    let _ends = sender.join().unwrap();
    if matches!(told.first(), Some((_, None))) {
        reach("a clock between messages");
    }
    assert_eq!(finish(&mut rx, told).len(), 1);
}

/// An inbox of one entry, two lanes: the second run goes to the overflow queue, and no clock passes over it.
fn o5_with_a_backlog() {
    let engine = engine(2, 1);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let mut tx2 = tx.new_lane();
    send_with_pass(&mut tx2, 1).unwrap();
    let sender = thread::spawn(move || {
        send_with_pass(&mut tx, 2).unwrap();
        tx
    });
    let told = watch(&mut rx, 2);
    let _tx = sender.join().unwrap();
    assert_eq!(finish(&mut rx, told).len(), 2);
}

/// The same, but the second lane ends: its last run goes to the overflow queue.
fn o5_with_overflow() {
    let engine = engine(2, 1);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let mut tx2 = tx.new_lane();
    send_with_pass(&mut tx2, 1).unwrap();
    let sender = thread::spawn(move || {
        tx.send(2).unwrap();
        tx.send(3).unwrap();
    });
    let told = watch(&mut rx, 2);
    sender.join().unwrap();
    tx2.send(4).unwrap();
    let values: Vec<u64> = finish(&mut rx, told).into_iter().map(|(_, value)| value).collect();
    assert_eq!(values, [1, 2, 3, 4]);
}

/// The lane that ends has been read before, so its message requests no pass: its end does, or the receiver runs one.
fn o5_with_overflow_at_once() {
    must_reach(&["received while the sender is at it"]);
    let engine = engine(2, 1);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let mut tx2 = tx.new_lane();
    tx.send(0).unwrap();
    rx.recv().unwrap();
    send_with_pass(&mut tx2, 1).unwrap();
    let sender = thread::spawn(move || tx.send(2).unwrap());
    let told = watch(&mut rx, 2);
    if told.iter().any(|(_, value)| *value == Some(2)) {
        reach("received while the sender is at it");
    }
    sender.join().unwrap();
    let values: Vec<u64> = finish(&mut rx, told).into_iter().map(|(_, value)| value).collect();
    assert_eq!(values, [1, 2]);
}

/// A lane joins and sends while its receiver reads; another message moves the clock.
fn o5_joining_late() {
    let engine = engine(2, 2);
    let (elsewhere, mut rx) = (engine.receiver::<u64>(), engine.receiver::<u64>());
    let (to_elsewhere, to_rx) = (elsewhere.address(), rx.address());
    let sender = thread::spawn({
        let engine = engine.clone();
        move || {
            let mut tx = engine.sender(&to_rx).unwrap();
            send_with_pass(&mut tx, 1).unwrap();
            let mut other = engine.sender(&to_elsewhere).unwrap();
            send_with_pass(&mut other, 2).unwrap();
            (tx, other)
        }
    });
    let told = watch(&mut rx, 1);
    let _ends = sender.join().unwrap();
    assert_eq!(finish(&mut rx, told).len(), 1);
}

fn pair_with_outbox(
    capacity: usize,
    inbox: usize,
) -> (Receiver<u64>, Receiver<u64>, Outbox, [Target<u64>; 2]) {
    let engine = engine(capacity, inbox);
    let (a, b) = (engine.receiver::<u64>(), engine.receiver::<u64>());
    let mut out = engine.outbox();
    let targets = [out.add(&a.address()).unwrap(), out.add(&b.address()).unwrap()];
    (a, b, out, targets)
}

/// One receiver reads what an outbox sends to two of them; the other's ring is too small for its runs.
fn o5_of_an_outbox() {
    let (mut a, mut b, mut out, [to_a, to_b]) = pair_with_outbox(4, 1);
    let author = thread::spawn(move || {
        out.send(to_b, 1).unwrap();
        out.send(to_a, 2).unwrap();
        out.send(to_b, 3).unwrap();
        out.send(to_a, 4).unwrap();
    });
    let told = watch(&mut a, 1);
    author.join().unwrap();
    assert_eq!(finish(&mut a, told), [(Seq::new(2), 2), (Seq::new(4), 4)]);
    assert_eq!(finish(&mut b, Vec::new()), [(Seq::new(1), 1), (Seq::new(3), 3)]);
}

/// A lane of one slot: the sender waits for the slot, and writes it only when the value was moved out.
fn slots_are_not_reused_too_early() {
    let engine = engine(1, 1);
    let (mut tx, mut rx): (Sender<Box<u64>>, _) = engine.channel();
    let sender = thread::spawn(move || {
        for value in 0..2 {
            tx.send(Box::new(value)).unwrap();
        }
        tx
    });
    for value in 0..2 {
        assert_eq!(*rx.recv().unwrap().1, value);
    }
    let _tx = sender.join().unwrap();
}

/// O4 where an outbox reaches a receiver by two ways, and ends when the ring is full: the receiver takes the rest
/// while it is still being numbered.
fn o4_by_several_targets_of_an_ended_outbox() {
    let engine = engine(4, 1);
    let group = engine.group::<u64>();
    let mut rx = group.subscribe();
    let mut first = engine.sender(&rx.address()).unwrap();
    let mut out = engine.outbox();
    let to = out.add(&rx.address()).unwrap();
    let all = out.add_group(&group).unwrap();
    first.send_stamped(0).unwrap();
    out.send(to, 1).unwrap();
    out.send_all(all, 2).unwrap();
    out.send(to, 3).unwrap();
    drop(first);
    let author = thread::spawn(move || drop(out));
    let received: Vec<_> = rx.messages().collect();
    assert_eq!(received, (0..4).map(|n| ((n + 1).into(), n)).collect::<Vec<_>>());
    author.join().unwrap();
}

/// The same with a mark between its messages: a thread that has the later message finds the number of the mark.
fn a_mark_in_the_overflow_of_an_outbox_comes_before() {
    let engine = engine(4, 1);
    let mut rx = engine.receiver();
    let mut first = engine.sender(&rx.address()).unwrap();
    let mut out = engine.outbox();
    let to = out.add(&rx.address()).unwrap();
    first.send_stamped(None).unwrap();
    out.send(to, None).unwrap();
    // Never dropped. Loom does not know that the last owner of an `Arc` sees what the others did: a lane whose last
    // owner is the author would drop the message once more.
    let mark = ManuallyDrop::new(out.submit());
    out.send(to, Some(mark)).unwrap();
    drop(first);
    let author = thread::spawn(move || drop(out));
    let numbers = rx.messages().map(|(number, mark)| {
        let mark = mark.map(|mark| mark.seq().expect("it comes before"));
        (number.get(), mark.map(|mark| mark.get()))
    });
    assert_eq!(numbers.collect::<Vec<_>>(), [(1, None), (2, None), (4, Some(3))]);
    author.join().unwrap();
}
