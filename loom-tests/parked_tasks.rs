//! Receivers that park again and again: with a fence in place of a heavy barrier, and as tasks without a pass.

use loom::thread;
use mainspring::{Engine, Receiver, Sender};

use crate::harness::{models, must_reach};
use crate::promises::engine;
use crate::tasks::{ThreadWaker, block_on, poll};

models! {
    a_task_on_fences_wakes_for_a_message, 3, 300;
    a_thread_on_fences_wakes_for_a_message, 3, 100;
    a_thread_woken_by_one_lane_sees_the_other, 2, 100;
    a_parked_task_wakes_for_a_message, 3, 30;
    a_parked_task_wakes_for_another_lane, 3, 100;
    a_task_woken_by_one_lane_sees_the_other, 3, 100;
    a_parked_task_wakes_for_a_sender_that_was_blocked, 3, 100;
    a_parked_task_wakes_for_the_end, 2, 100;
}

/// A receiver of two lanes that has parked before, and has told their senders to pass fences. So it passes a fence
/// itself when it parks again.
fn has_fences(engine: &Engine) -> (Sender<u64>, Sender<u64>, Receiver<u64>) {
    let (mut tx1, mut rx) = engine.channel();
    let mut tx2 = tx1.clone();
    for _ in 0..2 {
        assert!(poll(&mut rx.recv_async(), &ThreadWaker::new()).is_pending());
        for tx in [&mut tx1, &mut tx2] {
            tx.send(0).unwrap();
            assert_eq!(rx.try_recv().unwrap().1, 0);
        }
    }
    (tx1, tx2, rx)
}

/// The same, after another wait and a message of the first lane alone. So the flag of the second lane is still set, and
/// the receiver polls the first itself: it parks without a pass.
fn may_nap(engine: &Engine) -> (Sender<u64>, Sender<u64>, Receiver<u64>) {
    let (mut tx1, tx2, mut rx) = has_fences(engine);
    assert!(poll(&mut rx.recv_async(), &ThreadWaker::new()).is_pending());
    tx1.send(0).unwrap();
    assert_eq!(rx.try_recv().unwrap().1, 0);
    (tx1, tx2, rx)
}

fn a_task_on_fences_wakes_for_a_message() {
    must_reach(&["slept"]);
    let (mut tx, _other, rx) = has_fences(&engine(2, 2));
    hears(rx, &mut tx);
}

/// The receiver has parked so often that it relies on fences as a thread, too. The flags of both lanes are clear. Its
/// last run was of a lane that has ended, so it does not spin: that would let the sender finish first.
fn parks_often(engine: &Engine) -> (Sender<u64>, Sender<u64>, Receiver<u64>) {
    let (tx, mut other, mut rx) = may_nap(engine);
    other.send(0).unwrap();
    tx.clone().send(0).unwrap();
    assert_eq!(std::iter::from_fn(|| rx.try_recv().ok()).count(), 2);
    (tx, other, rx)
}

fn a_thread_on_fences_wakes_for_a_message() {
    let (mut tx, _other, mut rx) = parks_often(&engine(2, 2));
    let receiver = thread::spawn(move || (rx.recv().unwrap().1, rx));
    tx.send(1).unwrap();
    assert_eq!(receiver.join().unwrap().0, 1);
}

/// A sender sees it parked before it has set the flags of both lanes.
fn a_thread_woken_by_one_lane_sees_the_other() {
    let (mut tx, mut other, mut rx) = parks_often(&engine(2, 2));
    let receiver = thread::spawn(move || (rx.recv().unwrap().1 + rx.recv().unwrap().1, rx));
    tx.send(1).unwrap();
    other.send(2).unwrap();
    assert_eq!(receiver.join().unwrap().0, 3);
}

fn a_parked_task_wakes_for_a_message() {
    must_reach(&["slept"]);
    let (mut tx, _other, rx) = may_nap(&engine(2, 2));
    hears(rx, &mut tx);
}

fn a_parked_task_wakes_for_another_lane() {
    must_reach(&["slept"]);
    let (_tx, mut other, rx) = may_nap(&engine(2, 2));
    hears(rx, &mut other);
}

/// A sender sees it parked before it has set the flags of both lanes.
fn a_task_woken_by_one_lane_sees_the_other() {
    must_reach(&["slept"]);
    let (mut tx, mut other, mut rx) = has_fences(&engine(2, 2));
    let receiver = thread::spawn(move || {
        for _ in 0..2 {
            block_on(rx.recv_async()).unwrap();
        }
        rx
    });
    tx.send(1).unwrap();
    other.send(2).unwrap();
    let _rx = receiver.join().unwrap();
}

/// A pass finds the inbox full while the task reads what is there, and parks without a pass.
fn a_parked_task_wakes_for_a_sender_that_was_blocked() {
    must_reach(&["slept"]);
    let (mut tx, mut other, mut rx) = may_nap(&engine(2, 1));
    tx.send_stamped(1).unwrap();
    let receiver = thread::spawn(move || {
        assert_eq!(block_on(rx.recv_async()).unwrap().1, 1);
        assert_eq!(block_on(rx.recv_async()).unwrap().1, 2);
        rx
    });
    other.send(2).unwrap();
    let _rx = receiver.join().unwrap();
}

fn a_parked_task_wakes_for_the_end() {
    must_reach(&["slept"]);
    let (tx, other, mut rx) = may_nap(&engine(2, 2));
    drop(other);
    let receiver = thread::spawn(move || assert!(block_on(rx.recv_async()).is_err()));
    drop(tx);
    receiver.join().unwrap();
}

/// The task is parked, or nearly, while a 1 is sent; the sender stays, since its end would wake the task, too.
fn hears(mut rx: Receiver<u64>, tx: &mut Sender<u64>) {
    let receiver = thread::spawn(move || {
        assert_eq!(block_on(rx.recv_async()).unwrap().1, 1);
        rx
    });
    tx.send(1).unwrap();
    let _rx = receiver.join().unwrap();
}
