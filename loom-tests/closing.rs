//! What happens when each end is dropped while the other is at work.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use loom::thread;
use mainspring::parts::{pass_each_shard, poison, send_with_pass, sweep};
use mainspring::{RecvError, SendError, Sender, Seq, TryRecvError};

use crate::harness::{models, must_reach, reach};
use crate::marks::by_hand;
use crate::promises::engine;
use crate::shards::used_channel;
use crate::tasks::block_on;

models! {
    a_value_sent_to_a_leaving_receiver_is_dropped_once, 3, 1200;
    a_full_sender_is_freed_by_a_leaving_receiver, 3, 100;
    a_stamping_sender_is_freed_by_a_leaving_receiver, 2, 3000;
    a_stamping_task_is_freed_by_a_leaving_receiver, 2, 3000;
    a_task_that_waits_for_its_number_wakes_for_the_drain, 3, 100;
    a_receiver_closes_after_the_last_message, 2, 3_000;
    a_pass_ends_no_lane_before_its_last_message, 2, 20;
    the_end_of_a_sender_hides_no_message, 2, 500;
    a_clone_that_joins_keeps_the_receiver_open, 2, 2_000;
    a_poisoned_engine_wakes_all_threads, 3, 50;
    a_closing_receiver_and_a_joining_sender_agree, 4, 1000;
    a_receiver_leaves_beside_the_end_of_its_sender, 2, 10;
}

/// Counts its drops.
pub(crate) struct Counted(pub Arc<AtomicUsize>);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// Two sends race with the receiver's drop: each value comes back or is dropped by the receiver, once.
fn a_value_sent_to_a_leaving_receiver_is_dropped_once() {
    must_reach(&["returned", "taken"]);
    let drops = Arc::new(AtomicUsize::new(0));
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel::<Counted>();
    let leaver = thread::spawn(move || drop(rx));
    let mut returned = 0;
    for nth in 0..2 {
        let before = drops.load(Ordering::Relaxed);
        let send = if nth == 0 { send_with_pass } else { Sender::send };
        match send(&mut tx, Counted(drops.clone())) {
            Ok(()) => reach("taken"),
            Err(error) => {
                reach("returned");
                returned += 1;
                assert!(drops.load(Ordering::Relaxed) - before <= 1, "dropped what came back");
                drop(error);
            }
        }
    }
    leaver.join().unwrap();
    // Dropped at once, though the lane is still there.
    assert_eq!(drops.load(Ordering::Relaxed), 2, "{returned} came back");
    drop((tx, engine));
}

/// A full lane of one slot: the sender's wait ends when the receiver goes, and its value comes back. It does not write
/// to the slot before the receiver has dropped the unread message there.
fn a_full_sender_is_freed_by_a_leaving_receiver() {
    let engine = engine(1, 1);
    let (mut tx, rx) = engine.channel();
    tx.send(Box::new(1)).unwrap();
    let leaver = thread::spawn(move || drop(rx));
    assert_eq!(*tx.send(Box::new(2)).unwrap_err().into_inner(), 2);
    assert!(tx.send(Box::new(3)).is_err());
    leaver.join().unwrap();
}

/// A sender that waits for a number gets it, or its value.
fn a_stamping_sender_is_freed_by_a_leaving_receiver() {
    stamp_beside_leaving_receiver(Sender::send_stamped);
}

/// Only the cell of its waker tells a task of the end of the drain. A thread also has the word on which it sleeps.
/// The drive is manual: otherwise the task would claim its number without a wait.
fn a_task_that_waits_for_its_number_wakes_for_the_drain() {
    must_reach(&["slept"]);
    let engine = by_hand();
    let (mut tx, rx) = engine.channel();
    engine.run_until_idle();
    let leaver = thread::spawn(move || drop(rx));
    assert_eq!(block_on(tx.send_stamped_async(7)).unwrap_err().into_inner(), 7);
    leaver.join().unwrap();
}

fn a_stamping_task_is_freed_by_a_leaving_receiver() {
    stamp_beside_leaving_receiver(|tx, value| block_on(tx.send_stamped_async(value)));
}

fn stamp_beside_leaving_receiver(
    stamp: impl Fn(&mut Sender<Counted>, Counted) -> Result<Seq, SendError<Counted>>,
) {
    must_reach(&["returned", "numbered"]);
    let drops = Arc::new(AtomicUsize::new(0));
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel::<Counted>();
    send_with_pass(&mut tx, Counted(drops.clone())).unwrap();
    // Otherwise the sender would begin with a sweep for its first message.
    sweep(&engine);
    let leaver = thread::spawn(move || drop(rx));
    match stamp(&mut tx, Counted(drops.clone())) {
        Ok(seq) => {
            reach("numbered");
            assert_eq!(seq.get(), 2);
        }
        Err(error) => {
            reach("returned");
            drop(error.into_inner());
        }
    }
    leaver.join().unwrap();
    drop((tx, engine));
    assert_eq!(drops.load(Ordering::Relaxed), 2);
}

/// The end of the last sender never overtakes what it sent.
fn a_receiver_closes_after_the_last_message() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let sender = thread::spawn(move || tx.send(1).unwrap());
    assert_eq!(rx.recv().unwrap().1, 1);
    assert_eq!(rx.recv(), Err(RecvError::Closed));
    sender.join().unwrap();
}

/// A thread that has not seen the message ends the last source: the message is received all the same.
fn the_end_of_a_sender_hides_no_message() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let tx2 = tx.new_lane();
    let sender = thread::spawn(move || tx.send(1).unwrap());
    let ender = thread::spawn(move || drop(tx2));
    let first = rx.try_recv();
    assert_ne!(first, Err(TryRecvError::Closed));
    sender.join().unwrap();
    ender.join().unwrap();
    assert_eq!(first.or_else(|_| rx.try_recv()).unwrap().1, 1);
}

/// A sender that finds the shard held allots no number. Then the pass has to find the message with the end.
fn a_pass_ends_no_lane_before_its_last_message() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    let sender = thread::spawn(move || tx.send(1).unwrap());
    pass_each_shard(&engine);
    sender.join().unwrap();
    assert_eq!(rx.try_recv(), Ok((Seq::new(2), 1)));
    assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
}

/// A clone is made, and the original ends; then the clone sends.
fn a_clone_that_joins_keeps_the_receiver_open() {
    let engine = engine(2, 2);
    let (tx, mut rx) = engine.channel::<u64>();
    let sender = thread::spawn(move || {
        let mut clone = tx.new_lane();
        drop(tx);
        clone.send(1).unwrap();
    });
    assert_eq!(rx.recv().unwrap().1, 1);
    assert_eq!(rx.recv(), Err(RecvError::Closed));
    sender.join().unwrap();
}

/// A pass panics (simulated) while a receiver and a full sender park: both are woken.
fn a_poisoned_engine_wakes_all_threads() {
    let engine = engine(1, 1);
    let (mut tx, rx) = engine.channel::<u64>();
    let (_quiet, mut rx2) = engine.channel::<u64>();
    tx.send(1).unwrap();
    let receiver = thread::spawn(move || {
        assert_eq!(rx2.recv(), Err(RecvError::Closed));
        rx2
    });
    poison(&engine);
    assert_eq!(tx.send(2).unwrap_err().into_inner(), 2);
    let _rx2 = receiver.join().unwrap();
    drop(rx);
}

/// By address: either the receiver is still open and gets the message, or the join is refused.
fn a_closing_receiver_and_a_joining_sender_agree() {
    must_reach(&["joined", "refused"]);
    let engine = engine(2, 2);
    let (tx, mut rx) = engine.channel::<u64>();
    let address = rx.address();
    let ender = thread::spawn(move || drop(tx));
    let joined = engine.sender(&address).map(|mut tx| tx.send(1).unwrap());
    ender.join().unwrap();
    match joined {
        Ok(()) => {
            reach("joined");
            assert_eq!(rx.recv().unwrap().1, 1);
        }
        Err(_) => reach("refused"),
    }
    assert_eq!(rx.recv(), Err(RecvError::Closed));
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
