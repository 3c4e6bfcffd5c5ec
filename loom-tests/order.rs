//! O6: a send into a merge that has returned comes before a later one, whichever thread holds the shard meanwhile.

use loom::thread;
use mainspring::parts::{
    has_places, hold_shard_and_stop, idle_at_once, is_open, open_with_next_call, pass_each_shard,
    sweep,
};
use mainspring::{Address, Engine, Merge, Receiver, Sender};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;

models! {
    sends_keep_their_order_beside_the_receiver, 2, 8_000;
    sends_keep_their_order_beside_a_pass, 2, 5_000;
    a_pass_for_a_mark_finds_later_places, 2, 7_000;
    a_stamp_keeps_behind_a_place, 2, 14_000;
    a_stamped_batch_gets_its_numbers_once, 2, 14_000;
    a_broadcast_keeps_behind_a_place, 1, 700;
    a_sweep_keeps_behind_a_place, 1, 70;
    a_send_beside_the_making_of_its_merge_keeps_its_order, 2, 700;
    an_idle_lane_beside_the_making_of_its_merge_keeps_its_order, 2, 600;
    a_place_follows_a_shard_that_is_absorbed, 2, 800;
    a_stamped_send_behind_a_place_gets_its_number, 2, 1_300;
    a_new_lane_keeps_behind_its_original, 2, 900;
}

/// Returns a merge whose lanes have had a message each. A pass serves the first of them first.
fn used_merge(engine: &Engine) -> ([Sender<u64>; 2], Merge<u64>, Address<u64>) {
    let ((first, first_rx), (second, second_rx)) = (engine.channel(), engine.channel());
    let address = first_rx.address();
    let (mut senders, mut merge) = ([first, second], first_rx.merge(second_rx).unwrap());
    for tx in &mut senders {
        tx.send(0).unwrap();
        merge.try_recv().unwrap();
    }
    (senders, merge, address)
}

/// Sends 1 to the second input, and then 2 to the first.
fn send_both(
    engine: &Engine,
    mut senders: [Sender<u64>; 2],
) -> thread::JoinHandle<(bool, [Sender<u64>; 2])> {
    let engine = engine.clone();
    thread::spawn(move || {
        senders[1].send(1).unwrap();
        let has_placed = has_places(&engine);
        senders[0].send(2).unwrap();
        (has_placed, senders)
    })
}

fn assert_yields(merge: &mut Merge<u64>, values: &[u64]) {
    let received = Vec::from_iter(values.iter().map(|_| merge.try_recv().unwrap().1));
    assert_eq!(received, values);
}

fn sends_keep_their_order_beside_the_receiver() {
    must_reach(&["placed", "numbered"]);
    let engine = engine(2, 2);
    let (mut senders, mut merge, _) = used_merge(&engine);
    senders[0].send(0).unwrap();
    let sender = send_both(&engine, senders);
    assert_yields(&mut merge, &[0]);
    let (has_placed, _senders) = sender.join().unwrap();
    assert_yields(&mut merge, &[1, 2]);
    reach(if has_placed { "placed" } else { "numbered" });
}

fn beside_a_pass(prepare: fn(&mut Sender<u64>, &mut Merge<u64>)) {
    must_reach(&["placed", "numbered"]);
    let engine = engine(2, 2);
    let (mut senders, mut merge, _) = used_merge(&engine);
    prepare(&mut senders[0], &mut merge);
    let sender = send_both(&engine, senders);
    pass_each_shard(&engine);
    let (has_placed, _senders) = sender.join().unwrap();
    assert_yields(&mut merge, &[1, 2]);
    reach(if has_placed { "placed" } else { "numbered" });
}

fn sends_keep_their_order_beside_a_pass() {
    beside_a_pass(|_, _| ());
}

/// The pass has read the shard's flags for the mark, before the first place was left.
fn a_pass_for_a_mark_finds_later_places() {
    must_reach(&["placed"]);
    let engine = engine(2, 2);
    let (senders, mut merge, address) = used_merge(&engine);
    let (marker, source, mut gate) = (engine.marker(), [senders[0].source()], None);
    hold_shard_and_stop(&address, || gate = marker.gate(&source).ok());
    let sender = send_both(&engine, senders);
    pass_each_shard(&engine);
    let (has_placed, _senders) = sender.join().unwrap();
    assert_yields(&mut merge, &[1, 2]);
    if has_placed {
        reach("placed");
    }
}

fn open(tx: &mut Sender<u64>, merge: &mut Merge<u64>) {
    open_with_next_call(tx);
    tx.send(0).unwrap();
    merge.try_recv().unwrap();
    assert!(is_open(tx));
}

fn a_stamp_keeps_behind_a_place() {
    beside_a_pass(open);
}

/// The pass closes the lane if it finds the claim under way.
fn a_stamped_batch_gets_its_numbers_once() {
    must_reach(&["open", "closed"]);
    let engine = engine(2, 2);
    let ([mut tx, _other], mut merge, _) = used_merge(&engine);
    open(&mut tx, &mut merge);
    let sender = thread::spawn(move || tx.send_batch([1, 2]).map(|_| tx).unwrap());
    pass_each_shard(&engine);
    let tx = sender.join().unwrap();
    reach(if is_open(&tx) { "open" } else { "closed" });
    let received = [(); 2].map(|()| merge.try_recv().map(|(seq, value)| (seq.get(), value)));
    assert_eq!((received, engine.clock().now().get()), ([Ok((4, 1)), Ok((5, 2))], 5));
}

fn a_broadcast_keeps_behind_a_place() {
    let engine = engine(2, 2);
    let (group, (mut tx, rx)) = (engine.group(), engine.channel());
    let (mut all, address) = (group.broadcaster(), rx.address());
    let mut merge = group.subscribe().merge(rx).unwrap();
    hold_shard_and_stop(&address, || tx.send(1).unwrap());
    let sender = thread::spawn(move || all.send(2).map(|()| all).unwrap());
    let first = merge.try_recv().unwrap().1;
    let _all = sender.join().unwrap();
    assert_eq!((first, merge.try_recv().unwrap().1), (1, 2));
}

fn a_sweep_keeps_behind_a_place() {
    let engine = engine(2, 2);
    let ([mut first, mut second], mut merge, address) = used_merge(&engine);
    hold_shard_and_stop(&address, || second.send(1).unwrap());
    let sender = thread::spawn(move || first.send(2).map(|()| first).unwrap());
    sweep(&engine);
    let _first = sender.join().unwrap();
    assert_yields(&mut merge, &[1, 2]);
}

/// The first send can miss the flag of its lane. The second one begins when both other calls have returned.
fn a_send_beside_the_making_of_its_merge_keeps_its_order() {
    let engine = engine(2, 2);
    beside_the_making(&engine, engine.channel());
}

/// No pass finds the message until its sender has set the lane's bit.
fn an_idle_lane_beside_the_making_of_its_merge_keeps_its_order() {
    let engine = idle_at_once(Engine::builder().capacity(2)).build().unwrap();
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    rx.recv().unwrap();
    (0..4).for_each(|_| _ = pass_each_shard(&engine));
    beside_the_making(&engine, (tx, rx));
}

fn beside_the_making(engine: &Engine, (mut early, early_rx): (Sender<u64>, Receiver<u64>)) {
    let (mut late, late_rx) = engine.channel();
    let sender = thread::spawn(move || early.send(1).map(|()| early).unwrap());
    let mut merge = late_rx.merge(early_rx).unwrap();
    let _early = sender.join().unwrap();
    late.send(2).unwrap();
    assert_yields(&mut merge, &[1, 2]);
}

fn a_place_follows_a_shard_that_is_absorbed() {
    let engine = engine(2, 2);
    let (_others, heavier, heavier_address) = used_merge(&engine);
    let ([mut first, mut second], mut merge, address) = used_merge(&engine);
    let sender = thread::spawn(move || second.send(1).map(|()| second).unwrap());
    let _second = mainspring::parts::unite_and([&heavier_address, &address], || {
        let second = sender.join().unwrap();
        first.send(2).unwrap();
        second
    });
    assert_yields(&mut merge, &[1, 2]);
    drop(heavier);
}

/// No thread reads the merge.
fn a_stamped_send_behind_a_place_gets_its_number() {
    let engine = engine(2, 2);
    let ([mut first, mut second], _merge, address) = used_merge(&engine);
    hold_shard_and_stop(&address, || second.send(1).unwrap());
    let sender = thread::spawn(move || second.send(3).map(|()| second).unwrap());
    assert!(first.send_stamped(2).unwrap().get() >= 4);
    sender.join().unwrap();
}

/// O7, beside a pass that holds the shard.
fn a_new_lane_keeps_behind_its_original() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    let sender = thread::spawn(move || {
        tx.send(1).unwrap();
        let mut second = tx.new_lane();
        second.send_stamped(2).unwrap();
        (tx, second)
    });
    pass_each_shard(&engine);
    let _senders = sender.join().unwrap();
    assert_eq!([rx.try_recv().unwrap().1, rx.try_recv().unwrap().1], [1, 2]);
}
