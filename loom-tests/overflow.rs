//! Runs that go to the overflow queue of an inbox, and to its ring again: they stay in order, and wake the receiver.
//!
//! Each inbox has a ring of one entry.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use loom::thread;
use mainspring::parts::WithInbox;
use mainspring::{Drive, Engine, Receiver, RecvError, Seq};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;
use crate::shards::stamp_by_pass;
use crate::tasks::block_on;

models! {
    runs_return_from_the_overflow_queue_to_the_ring, 2, 5000;
    a_parked_receiver_wakes_for_the_overflow_queue, 3, 150;
    a_task_wakes_for_a_broadcast_in_the_overflow_queue, 3, 50;
    an_inbox_closes_after_its_overflow_queue, 2, 150;
}

/// The receiver runs no pass, so it gets each message through its inbox.
fn by_hand() -> Engine {
    Engine::builder().capacity(4).inbox(1).drive(Drive::manual(|| {})).build().unwrap()
}

/// Waits for the next message, which has this value and this number.
fn expect(rx: &mut Receiver<u64>, number: u64) {
    assert_eq!(rx.recv(), Ok((Seq::new(number), number)));
}

/// The ring and the queue have a run each. Two more runs come while the receiver empties both.
fn runs_return_from_the_overflow_queue_to_the_ring() {
    must_reach(&["behind the queue", "after the queue was emptied"]);
    let (mut odd, mut rx) = engine(2, 1).channel();
    let mut even = odd.new_lane();
    stamp_by_pass(&mut odd, 1);
    stamp_by_pass(&mut even, 2);
    // Not loom's: it must order nothing.
    let received = Arc::new(AtomicU64::new(0));
    let sender = thread::spawn({
        let received = received.clone();
        move || {
            let is_emptied = received.load(Relaxed) == 2;
            stamp_by_pass(&mut odd, 3);
            if is_emptied {
                reach("after the queue was emptied");
            } else if received.load(Relaxed) == 0 {
                reach("behind the queue");
            }
            stamp_by_pass(&mut even, 4);
            (odd, even)
        }
    });
    for number in 1..=4 {
        expect(&mut rx, number);
        received.store(number, Relaxed);
    }
    let _senders = sender.join().unwrap();
}

/// The receiver reads the ring and parks, while a pass finds the ring full. No pass follows.
fn a_parked_receiver_wakes_for_the_overflow_queue() {
    let engine = by_hand();
    let (mut tx, mut rx) = engine.channel();
    tx.send(1).unwrap();
    engine.run_until_idle();
    tx.send(2).unwrap();
    let receiver = thread::spawn(move || ((1..=2).for_each(|number| expect(&mut rx, number)), rx));
    engine.pass();
    let _rx = receiver.join().unwrap();
}

/// The member may take the queue's only run while the pass decides where the next one goes.
fn a_task_wakes_for_a_broadcast_in_the_overflow_queue() {
    let engine = by_hand();
    let group = engine.group();
    let (mut member, mut all) = (group.subscribe(), group.broadcaster());
    for number in 1..=2 {
        all.send(number).unwrap();
        engine.run_until_idle();
    }
    expect(&mut member, 1);
    all.send(3).unwrap();
    let reader = thread::spawn(move || {
        for number in 2..=3 {
            assert_eq!(block_on(member.recv_async()), Ok((Seq::new(number), number)));
        }
        member
    });
    engine.pass();
    let _member = reader.join().unwrap();
}

/// The pass that hands out the last run also closes the inbox.
fn an_inbox_closes_after_its_overflow_queue() {
    let engine = by_hand();
    let (mut tx, mut rx) = engine.channel();
    tx.send(1).unwrap();
    engine.run_until_idle();
    tx.send(2).unwrap();
    drop(tx);
    let receiver = thread::spawn(move || {
        (1..=2).for_each(|number| expect(&mut rx, number));
        assert_eq!(rx.recv(), Err(RecvError::Closed));
        rx
    });
    engine.run_until_idle();
    let _rx = receiver.join().unwrap();
}
