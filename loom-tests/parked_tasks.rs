//! Ends that park again and again: with a fence in place of a heavy barrier, and as tasks without a pass.

use loom::thread;
use mainspring::parts::receiver_passes_fences;
use mainspring::{Engine, Merge, Progress, Receiver, Sender, Seq};

use crate::harness::{models, must_reach};
use crate::promises::engine;
use crate::tasks::{ThreadWaker, block_on, poll};

models! {
    a_task_on_fences_wakes_for_a_message, 5, 40;
    a_thread_on_fences_wakes_for_a_message, 5, 80;
    a_thread_woken_by_one_lane_sees_the_other, 2, 100;
    a_parked_task_wakes_for_a_message, 3, 30;
    a_parked_task_wakes_for_another_lane, 5, 70;
    a_task_woken_by_one_lane_sees_the_other, 3, 100;
    a_parked_task_wakes_for_the_overflow_queue, 3, 100;
    a_parked_task_wakes_for_the_end, 2, 100;
    a_task_on_fences_wakes_for_its_last_lane, 3, 100;
    a_parked_task_wakes_for_an_outbox, 3, 50;
    a_subscriber_on_fences_wakes_for_a_message, 3, 50;
    a_merge_on_fences_wakes_for_a_message, 3, 50;
    a_task_that_parks_seldom_wakes_for_a_free_slot, 3, 10;
    a_sender_on_fences_wakes_for_a_free_slot, 3, 100;
    a_shared_sender_on_fences_wakes_for_a_free_slot, 2, 70;
    a_broadcaster_on_fences_wakes_for_its_slowest_member, 3, 10;
    a_waiter_on_fences_wakes_for_a_progress, 3, 100;
    a_waiter_meets_the_end_of_the_fences_of_a_progress, 3, 100;
}

/// A receiver of two lanes that has parked before, and has told their senders to pass fences. So it passes a fence
/// itself when it parks again.
fn has_fences(engine: &Engine) -> (Sender<u64>, Sender<u64>, Receiver<u64>) {
    let (mut tx1, mut rx) = engine.channel();
    let mut tx2 = tx1.new_lane();
    for _ in 0..2 {
        assert!(poll(&mut rx.recv_async(), &ThreadWaker::new()).is_pending());
        for tx in [&mut tx1, &mut tx2] {
            tx.send(0).unwrap();
            assert_eq!(rx.try_recv().unwrap().1, 0);
        }
    }
    (tx1, tx2, rx)
}

/// The same, after another wait and a message of the first lane. The receiver parks without a pass. It reads the tail
/// of the second lane itself, which has had the last run.
fn may_nap(engine: &Engine) -> (Sender<u64>, Sender<u64>, Receiver<u64>) {
    let (mut tx1, tx2, mut rx) = has_fences(engine);
    assert!(poll(&mut rx.recv_async(), &ThreadWaker::new()).is_pending());
    tx1.send(0).unwrap();
    assert_eq!(rx.try_recv().unwrap().1, 0);
    // This forgets an old bit of the second lane, which would send the next poll to the runner.
    assert!(rx.try_recv().is_err());
    (tx1, tx2, rx)
}

fn a_task_on_fences_wakes_for_a_message() {
    must_reach(&["slept"]);
    let (mut tx, _other, rx) = has_fences(&engine(2, 2));
    hears(rx, &mut tx);
}

/// The message comes in the lane of the last one, whose tail the receiver reads itself.
fn a_task_on_fences_wakes_for_its_last_lane() {
    must_reach(&["slept"]);
    let (_tx, mut other, rx) = has_fences(&engine(2, 2));
    hears(rx, &mut other);
}

/// An outbox has no bell: a pass wakes the task, which has parked without one.
fn a_parked_task_wakes_for_an_outbox() {
    must_reach(&["slept"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    assert!(poll(&mut rx.recv_async(), &ThreadWaker::new()).is_pending());
    tx.send(0).unwrap();
    assert_eq!(rx.try_recv().unwrap().1, 0);
    let mut outbox = engine.outbox();
    let target = outbox.add(&rx.address()).unwrap();

    let receiver = thread::spawn(move || (block_on(rx.recv_async()).unwrap().1, rx));
    outbox.send(target, 1).unwrap();
    assert_eq!(receiver.join().unwrap().0, 1);
}

/// A broadcaster has no bell: it passes a fence, and reads its flags again.
fn a_subscriber_on_fences_wakes_for_a_message() {
    must_reach(&["slept"]);
    let group = engine(4, 2).group();
    let (mut rx, mut all) = (group.subscribe(), group.broadcaster());
    mainspring::parts::let_stream(&all, true);
    all.send(0).unwrap();
    assert_eq!(rx.try_recv().unwrap().1, 0);
    let receiver = thread::spawn(move || (block_on(rx.recv_async()).unwrap().1, rx));
    all.send(1).unwrap();
    assert_eq!(receiver.join().unwrap().0, 1);
}

/// The sender wakes the input's parker, which wakes the merge.
fn a_merge_on_fences_wakes_for_a_message() {
    must_reach(&["slept"]);
    let (mut tx, rx) = engine(2, 2).channel();
    let mut merge = Merge::new([rx]).unwrap();
    assert!(poll(&mut merge.recv_async(), &ThreadWaker::new()).is_pending());
    tx.send(0).unwrap();
    assert_eq!(merge.try_recv().unwrap().1, 0);
    assert!(poll(&mut merge.recv_async(), &ThreadWaker::new()).is_pending());

    let receiver = thread::spawn(move || (block_on(merge.recv_async()).unwrap().1, merge));
    tx.send(1).unwrap();
    assert_eq!(receiver.join().unwrap().0, 1);
}

/// The task runs no pass, and finds its lane in the middle of a run.
fn a_task_that_parks_seldom_wakes_for_a_free_slot() {
    must_reach(&["slept"]);
    let (mut tx, mut rx) = engine(1, 2).channel();
    // With its number, the message can be read without a claim.
    tx.send_stamped(0).unwrap();
    let sender = thread::spawn(move || (block_on(tx.send_async(1)).unwrap(), tx));
    assert_eq!(rx.recv().unwrap().1, 0);
    let _tx = sender.join().unwrap();
}

/// A sender with a full lane that has parked twice, and has told its receiver to pass fences.
fn is_full_often(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (mut tx, rx) = engine.channel();
    tx.send(0).unwrap();
    for _ in 0..2 {
        assert!(poll(&mut tx.send_async(1), &ThreadWaker::new()).is_pending());
    }
    assert!(receiver_passes_fences(&tx));
    (tx, rx)
}

fn a_sender_on_fences_wakes_for_a_free_slot() {
    let (mut tx, mut rx) = is_full_often(&engine(1, 2));
    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
    assert_eq!(rx.recv().unwrap().1, 0);
    let _tx = sender.join().unwrap();
}

fn a_shared_sender_on_fences_wakes_for_a_free_slot() {
    let (tx, mut rx) = is_full_often(&engine(1, 2));
    let tx = tx.into_shared();
    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
    assert_eq!(rx.recv().unwrap().1, 0);
    let _tx = sender.join().unwrap();
}

/// The broadcaster has parked twice, so its next call needs only fences.
fn a_broadcaster_on_fences_wakes_for_its_slowest_member() {
    must_reach(&["slept"]);
    let group = engine(1, 2).group::<u64>();
    let (mut member, mut all) = (group.subscribe(), group.broadcaster());
    all.send(0).unwrap();
    for _ in 0..2 {
        assert!(poll(&mut all.send_async(1), &ThreadWaker::new()).is_pending());
        member.recv().unwrap();
        all.send_stamped(1).unwrap();
    }

    let sender = thread::spawn(move || (block_on(all.send_async(2)).unwrap(), all));
    assert_eq!(member.recv().unwrap().1, 1);
    let _all = sender.join().unwrap();
}

/// A receiver that has taken the first of three messages, and passes a fence when it publishes its progress. It ends
/// the fences after two publications without a waiter.
fn is_watched(engine: &Engine) -> (Sender<u64>, Receiver<u64>, Progress) {
    let (mut tx, mut rx) = engine.channel();
    let progress = rx.progress();
    tx.send_batch([1, 2, 3]).unwrap();
    tx.stamped().unwrap();
    rx.recv().unwrap();
    assert!(poll(&mut progress.wait_handled_async(Seq::new(1)), &ThreadWaker::new()).is_pending());
    (tx, rx, progress)
}

fn a_waiter_on_fences_wakes_for_a_progress() {
    must_reach(&["slept"]);
    let (_tx, mut rx, progress) = is_watched(&engine(4, 2));
    let waiter = thread::spawn(move || block_on(progress.wait_handled_async(Seq::new(1))).unwrap());
    rx.recv().unwrap();
    waiter.join().unwrap();
}

/// A receiver behind the watched one parks while that ends its fences, and needs the publication after that.
fn a_waiter_meets_the_end_of_the_fences_of_a_progress() {
    must_reach(&["slept"]);
    let engine = engine(4, 2);
    let (_tx, mut first, progress) = is_watched(&engine);
    let (mut tx, mut second) = engine.channel();
    second.behind(&[progress]).unwrap();
    tx.send_stamped(4).unwrap();
    first.recv().unwrap();

    let waiter = thread::spawn(move || (block_on(second.recv_async()).unwrap().1, second));
    first.recv().unwrap();
    assert!(first.try_recv().is_err());
    assert_eq!(waiter.join().unwrap().0, 4);
}

/// A receiver that has parked often. Its last run was of a lane that has ended, so it does not spin: that would let the
/// sender finish first.
fn parks_often(engine: &Engine) -> (Sender<u64>, Sender<u64>, Receiver<u64>) {
    let (tx, mut other, mut rx) = may_nap(engine);
    other.send(0).unwrap();
    tx.new_lane().send(0).unwrap();
    assert_eq!(std::iter::from_fn(|| rx.try_recv().ok()).count(), 2);
    for _ in 0..2 {
        assert!(poll(&mut rx.recv_async(), &ThreadWaker::new()).is_pending());
    }
    (tx, other, rx)
}

fn a_thread_on_fences_wakes_for_a_message() {
    let (mut tx, _other, mut rx) = parks_often(&engine(2, 2));
    let receiver = thread::spawn(move || (rx.recv().unwrap().1, rx));
    tx.send(1).unwrap();
    assert_eq!(receiver.join().unwrap().0, 1);
}

/// The wake-up for one lane meets the message of the other.
fn a_thread_woken_by_one_lane_sees_the_other() {
    let (mut tx, mut other, mut rx) = parks_often(&engine(2, 2));
    let receiver = thread::spawn(move || (rx.recv().unwrap().1 + rx.recv().unwrap().1, rx));
    tx.send(1).unwrap();
    other.send(2).unwrap();
    assert_eq!(receiver.join().unwrap().0, 3);
}

fn a_parked_task_wakes_for_a_message() {
    must_reach(&["slept"]);
    let (_other, mut tx, rx) = may_nap(&engine(2, 2));
    hears(rx, &mut tx);
}

fn a_parked_task_wakes_for_another_lane() {
    must_reach(&["slept"]);
    let (mut other, _tx, rx) = may_nap(&engine(2, 2));
    hears(rx, &mut other);
}

/// The wake-up for one lane meets the message of the other.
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

/// A pass finds the ring full while the task reads what is there, and parks without a pass. The source is an outbox: a
/// sender would wake the task by its doorbell.
fn a_parked_task_wakes_for_the_overflow_queue() {
    must_reach(&["slept"]);
    let engine = engine(2, 1);
    let (mut tx, _other, mut rx) = may_nap(&engine);
    let mut outbox = engine.outbox();
    let target = outbox.add(&rx.address()).unwrap();
    tx.send_stamped(1).unwrap();
    let receiver = thread::spawn(move || {
        assert_eq!(block_on(rx.recv_async()).unwrap().1, 1);
        assert_eq!(block_on(rx.recv_async()).unwrap().1, 2);
        rx
    });
    outbox.send(target, 2).unwrap();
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
