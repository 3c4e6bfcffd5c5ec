//! Two receivers read as one stream, while messages come and the clock moves; parked, and not.

use loom::thread;
use mainspring::parts::{self, send_with_pass};
use mainspring::{Event, Merge, Receiver, Seq};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;
use crate::shards::stamp_by_pass;

models! {
    a_merge_keeps_the_order, 3, 8000;
    a_merge_returns_no_clock_too_early, 2, 30;
    a_parked_merge_wakes_for_a_message, 2, 40;
    a_parked_merge_wakes_for_its_end, 2, 300;
    a_dependent_merge_wakes_for_progress, 2, 1300;
    a_silent_input_is_not_passed_over, 3, 100;
    a_silent_input_wakes_its_merge_again, 2, 100;
}

/// Receives once, and checks that the numbers rise.
fn look(all: &mut Merge<u64>, told: &mut Vec<(Seq, Option<u64>)>) {
    match all.try_recv_event() {
        Ok(Event::Message(seq, value)) => told.push((seq, Some(value))),
        Ok(Event::Clock(seq)) => told.push((seq, None)),
        _ => {}
    }
    assert!(told.is_sorted_by(|one, next| one.0 < next.0), "told in this order: {told:?}");
}

fn merge(one: Receiver<u64>, other: Receiver<u64>) -> Merge<u64> {
    // The senders take no numbers, so the merge and the passes do all the work. `order.rs` has the other kind.
    one.unordered().merge(other.unordered()).unwrap()
}

/// One sender for each receiver, used in turn, with numbers in between: the merge has the messages in that order.
fn a_merge_keeps_the_order() {
    must_reach(&["one now, one later"]);
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel::<u64>();
    let (mut tx2, rx2) = engine.channel::<u64>();
    // The later one is looked at first.
    let mut all = merge(rx2, rx);
    let author = thread::spawn(move || {
        stamp_by_pass(&mut tx, 1);
        send_with_pass(&mut tx2, 2).unwrap();
        (tx, tx2)
    });
    let mut values: Vec<u64> = all.try_recv().ok().map(|(_, value)| value).into_iter().collect();
    let now = values.len();
    let _senders = author.join().unwrap();
    while let Ok((_, value)) = all.try_recv() {
        values.push(value);
    }
    assert_eq!(values, [1, 2]);
    if now == 1 {
        reach("one now, one later");
    }
}

/// A message for one of them, and one for another receiver: the numbers rise.
fn a_merge_returns_no_clock_too_early() {
    must_reach(&["a clock before the message"]);
    let engine = engine(2, 2);
    let (_tx, rx) = engine.channel::<u64>();
    let (mut tx2, rx2) = engine.channel::<u64>();
    let (mut elsewhere, _other) = engine.channel::<u64>();
    let mut all = merge(rx, rx2);
    let author = thread::spawn(move || {
        send_with_pass(&mut tx2, 2).unwrap();
        tx2
    });
    send_with_pass(&mut elsewhere, 1).unwrap();
    let mut told = Vec::new();
    look(&mut all, &mut told);
    let _tx2 = author.join().unwrap();
    for _ in 0..3 {
        look(&mut all, &mut told);
    }
    assert_eq!(told.iter().filter(|(_, value)| value.is_some()).count(), 1);
    if told[0].1.is_none() {
        reach("a clock before the message");
    }
}

/// The merge is parked, or not yet, when the message comes: the wait tells the dispatcher which thread to wake.
fn a_parked_merge_wakes_for_a_message() {
    let engine = engine(1, 1);
    let (_tx, rx) = engine.channel::<u64>();
    let (mut tx2, rx2) = engine.channel::<u64>();
    let mut all = merge(rx, rx2);
    let receiver = thread::spawn(move || {
        assert_eq!(all.recv().unwrap().1, 2);
        all
    });
    tx2.send(2).unwrap();
    let _all = receiver.join().unwrap();
}

/// The last sender is dropped while the merge is parked, or not yet.
fn a_parked_merge_wakes_for_its_end() {
    let engine = engine(1, 1);
    let (tx, rx) = engine.channel::<u64>();
    drop(tx);
    let (tx2, rx2) = engine.channel::<u64>();
    let mut all = merge(rx, rx2);
    let receiver = thread::spawn(move || assert!(all.recv().is_err()));
    drop(tx2);
    receiver.join().unwrap();
}

/// One of its receivers is behind another, which asks for more while the merge is parked, or not yet.
fn a_dependent_merge_wakes_for_progress() {
    let engine = engine(2, 2);
    let (mut tx, mut first) = engine.channel::<u64>();
    let (mut tx2, mut rx) = engine.channel::<u64>();
    rx.behind(&[first.progress()]).unwrap();
    stamp_by_pass(&mut tx, 1);
    assert!(first.recv().is_ok());
    let mut all = Merge::from(rx);
    let receiver = thread::spawn(move || {
        assert_eq!(all.recv().unwrap().0, 2.into());
        all
    });
    send_with_pass(&mut tx2, 2).unwrap();
    assert!(first.try_recv().is_err());
    let _all = receiver.join().unwrap();
    drop((tx, tx2, first));
}

/// Both inputs are silent. A pass may number the first message before its sender has rung.
fn a_silent_input_is_not_passed_over() {
    must_reach(&["numbered before the other"]);
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel::<u64>();
    let (mut tx2, rx2) = engine.channel::<u64>();
    let mut all = merge(rx, rx2);
    assert!(all.try_recv().is_err());
    let sender = thread::spawn(move || (tx.send(1), tx));
    parts::pass_each_shard(&engine);
    stamp_by_pass(&mut tx2, 2);

    let first = all.try_recv().unwrap();
    let _tx = sender.join().unwrap();
    assert!(first.0 < all.try_recv().unwrap().0);
    if first.1 == 1 {
        reach("numbered before the other");
    }
}

/// The first message takes the input's waker. The input is silent again before the merge parks for the second.
fn a_silent_input_wakes_its_merge_again() {
    let engine = engine(2, 2);
    let (_tx, rx) = engine.channel::<u64>();
    let (mut tx2, rx2) = engine.channel::<u64>();
    let mut all = merge(rx, rx2);
    let sender = thread::spawn(move || (tx2.send(1), tx2.send(2), tx2));
    assert_eq!([all.recv().unwrap().1, all.recv().unwrap().1], [1, 2]);
    let _tx2 = sender.join().unwrap();
}
