//! Idle lanes, which no pass polls: their messages are found all the same.
//!
//! The engine of these models makes a lane idle as soon as a pass finds it silent.

use std::sync::Arc;

use loom::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use loom::thread;
use mainspring::parts::WithInbox;
use mainspring::parts::{ReadySet, hold_shard, idle_at_once, pass_each_shard};
use mainspring::{Engine, Receiver, Sender};

use crate::harness::{models, must_reach, reach};

models! {
    a_ready_source_is_found, 3, 300;
    a_lane_that_turns_idle_is_read, 2, 1000;
    a_new_lane_finds_its_place_in_the_ready_set, 2, 10;
    idle_lanes_are_read, 2, 1000;
    an_idle_outbox_is_read, 2, 80;
    a_lane_that_joins_while_a_clock_waiter_watches, 2, 100;
    a_wait_for_the_clock_ends_beside_a_lane_that_turns_idle, 2, 40;
    an_idle_lane_ends, 2, 100;
}

/// Two lanes of one leaf set their bits while the set is taken: each is taken once more afterwards, and its publication
/// is visible then.
fn a_ready_source_is_found() {
    must_reach(&["taken while others speak up"]);
    let set = Arc::new(ReadySet::default());
    let published = Arc::new([AtomicUsize::new(0), AtomicUsize::new(0)]);
    assert!(set.reserve(0) && set.reserve(1));
    let authors: Vec<_> = (0..2)
        .map(|lane| {
            let (set, published) = (set.clone(), published.clone());
            thread::spawn(move || {
                published[lane].store(1, Relaxed);
                set.set_ready(lane);
            })
        })
        .collect();
    let mut taken = [false; 2];
    let mut take = || {
        set.drain(|lane| {
            assert_eq!(published[lane].load(Relaxed), 1, "spoke up, and nothing is there");
            taken[lane] = true;
        });
        taken.iter().filter(|taken| **taken).count()
    };
    if take() == 1 {
        reach("taken while others speak up");
    }
    for author in authors {
        author.join().unwrap();
    }
    assert_eq!(take(), 2, "spoke up, and was not taken");
}

fn engine() -> Engine {
    idle_at_once(Engine::builder().capacity(2).inbox(2)).build().unwrap()
}

/// A lane that has sent once.
fn warm_lane(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    assert_eq!(rx.recv().unwrap().1, 0);
    (tx, rx)
}

/// A pass runs while a message is sent, so that the lane becomes idle meanwhile; its receiver is parked.
fn a_lane_that_turns_idle_is_read() {
    let engine = engine();
    let (mut tx, mut rx) = warm_lane(&engine);
    let receiver = thread::spawn(move || {
        assert_eq!(rx.recv().unwrap().1, 1);
        rx
    });
    let passer = thread::spawn(move || {
        pass_each_shard(&engine);
        pass_each_shard(&engine);
    });
    tx.send(1).unwrap();
    let _rx = receiver.join().unwrap();
    passer.join().unwrap();
    drop(tx);
}

/// Two idle lanes of one receiver send at once.
fn idle_lanes_are_read() {
    let engine = engine();
    let (mut tx, mut rx) = warm_lane(&engine);
    // A clone joins with its first message.
    let mut tx2 = tx.new_lane();
    tx2.send(0).unwrap();
    rx.recv().unwrap();
    for _ in 0..4 {
        pass_each_shard(&engine);
    }
    let sender = thread::spawn(move || {
        tx2.send(2).unwrap();
        tx2
    });
    let receiver = thread::spawn(move || {
        rx.recv().unwrap();
        rx.recv().unwrap();
        rx
    });
    tx.send(1).unwrap();
    let _ends = (sender.join().unwrap(), receiver.join().unwrap());
}

/// The order ring is idle; the flags of a target's lane and of the ring both lead there.
fn an_idle_outbox_is_read() {
    let engine = engine();
    let (mut a, mut b) = (engine.receiver::<u64>(), engine.receiver::<u64>());
    let mut out = engine.outbox();
    let (to_a, to_b) = (out.add(&a.address()).unwrap(), out.add(&b.address()).unwrap());
    out.send(to_a, 0).unwrap();
    assert_eq!(a.recv().unwrap().1, 0);
    for _ in 0..4 {
        pass_each_shard(&engine);
    }
    let receiver = thread::spawn(move || {
        assert_eq!(a.recv().unwrap().1, 1);
        a
    });
    out.send(to_b, 2).unwrap();
    out.send(to_a, 1).unwrap();
    let _a = receiver.join().unwrap();
    assert_eq!(b.recv().unwrap().1, 2);
    drop(out);
}

/// A parked clock waiter makes lanes idle at once, except a lane whose sender may not know its index yet.
fn a_lane_that_joins_while_a_clock_waiter_watches() {
    let engine = crate::promises::engine(2, 2);
    let (tx, rx) = warm_lane(&engine);
    let address = rx.address();
    let joins = thread::spawn({
        let engine = engine.clone();
        move || {
            let mut late = engine.sender(&address).unwrap();
            late.send(1).unwrap();
            late
        }
    });
    engine.clock().wait_for(2.into()).unwrap();
    let _late = joins.join().unwrap();
    drop((tx, rx));
}

/// A pass that finds a clock waiter and nothing else makes the lane a candidate; its receiver is busy.
fn a_wait_for_the_clock_ends_beside_a_lane_that_turns_idle() {
    let engine = engine();
    let (mut tx, rx) = warm_lane(&engine);
    let clock = engine.clock();
    let waiter = thread::spawn(move || clock.wait_for(2.into()).unwrap());
    tx.send(1).unwrap();
    waiter.join().unwrap();
    drop((tx, rx));
}

/// The end of an idle lane, with a last message, closes its receiver.
fn an_idle_lane_ends() {
    let engine = engine();
    let (mut tx, mut rx) = warm_lane(&engine);
    for _ in 0..4 {
        pass_each_shard(&engine);
    }
    let receiver = thread::spawn(move || {
        assert_eq!(rx.recv().unwrap().1, 1);
        assert!(rx.recv().is_err());
        rx
    });
    tx.send(1).unwrap();
    drop(tx);
    receiver.join().unwrap();
}

/// A pass makes the lane's place in the ready set, and gives the lane its index, while the sender sends.
fn a_new_lane_finds_its_place_in_the_ready_set() {
    let engine = idle_at_once(Engine::builder().capacity(1).inbox(1));
    let engine = engine.build().unwrap();
    let mut rx = engine.receiver::<u64>();
    let to = rx.address();
    // The pass that the new sender requests follows when the shard is released.
    let sender = hold_shard(&to, || {
        let mut tx = engine.sender(&to).unwrap();
        thread::spawn(move || (tx.send(1).unwrap(), tx))
    });
    pass_each_shard(&engine);
    let _tx = sender.join().unwrap();
    assert_eq!(rx.try_recv().unwrap().1, 1);
}
