//! The progress of a receiver is true, shows its effects, and wakes the waits for it.

use loom::sync::Arc;
use loom::sync::atomic::{AtomicU64, Ordering::Relaxed};
use loom::thread;
use mainspring::parts::send_with_pass;
use mainspring::{RecvError, Seq};

use crate::harness::{models, must_reach, reach};
use crate::isolation::while_suspended;
use crate::promises::engine;
use crate::shards::stamp_by_pass;

models! {
    progress_is_true_beside_a_receiver, 2, 100;
    progress_that_was_read_is_visible_to_others, 2, 40;
    a_wait_for_progress_ends, 3, 50;
    a_wait_for_a_parked_receiver_ends_with_the_clock, 2, 190;
    a_dependent_receiver_wakes_for_progress, 3, 10_000;
    a_dependent_receiver_wakes_for_an_end, 2, 40;
    a_dependent_receiver_wakes_for_an_early_end, 2, 10;
    a_dependent_receiver_wakes_for_the_end_of_a_job, 2, 10;
    nothing_passes_a_dead_stage, 2, 100;
    a_dependent_receiver_wakes_when_a_floor_is_lifted, 3, 50;
    a_report_beside_a_drop_stays_at_the_clock, 1, 10;
}

/// The receiver takes a message, has an effect, and asks for more; the number of another receiver follows. A thread
/// that reads this progress sees the effect.
fn progress_is_true_beside_a_receiver() {
    must_reach(&["told 1", "told 2"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let (mut elsewhere, _other) = engine.channel::<u64>();
    let progress = rx.progress();
    let done = Arc::new(AtomicU64::new(0));
    let receiver = thread::spawn({
        let done = done.clone();
        move || {
            send_with_pass(&mut tx, 1).unwrap();
            send_with_pass(&mut elsewhere, 2).unwrap();
            if rx.try_recv().is_ok() {
                done.store(1, Relaxed);
            }
            assert!(rx.try_recv().is_err());
            (rx, tx, elsewhere)
        }
    });
    let mut before = Seq::ZERO;
    for _ in 0..2 {
        let now = progress.now();
        assert!(now >= before);
        if now.get() >= 1 {
            reach(if now.get() == 1 { "told 1" } else { "told 2" });
            assert_eq!(done.load(Relaxed), 1);
        }
        before = now;
    }
    let _ends = receiver.join().unwrap();
}

/// A thread reads that the receiver was at the clock; then the receiver gets a message; another thread reads the same
/// progress, and sees the same.
fn progress_that_was_read_is_visible_to_others() {
    must_reach(&["both were told"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let (progress, clone) = (rx.progress(), rx.progress());
    let done = Arc::new(AtomicU64::new(0));
    stamp_by_pass(&mut tx, 1);
    assert!(rx.try_recv().is_ok());
    let receiver = thread::spawn({
        let done = done.clone();
        move || {
            done.store(1, Relaxed);
            assert!(rx.try_recv().is_err());
            rx
        }
    });
    let watcher = thread::spawn(move || progress.now() == Seq::new(1));
    let told = clone.now() == Seq::new(1);
    if told {
        assert_eq!(done.load(Relaxed), 1);
    }
    if watcher.join().unwrap() && told {
        reach("both were told");
    }
    let _rx = receiver.join().unwrap();
    drop(tx);
}

/// The waiting thread is parked, or not yet, while the receiver asks for more. No other thread acts.
fn a_wait_for_progress_ends() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let progress = rx.progress();
    stamp_by_pass(&mut tx, 1);
    assert!(rx.recv().is_ok());
    let watcher = thread::spawn(move || progress.wait_handled(1.into()).unwrap());
    assert!(rx.try_recv().is_err());
    watcher.join().unwrap();
    drop((tx, rx));
}

/// The receiver is idle and has no message: the clock alone moves its progress.
fn a_wait_for_a_parked_receiver_ends_with_the_clock() {
    let engine = engine(2, 2);
    let mut rx = engine.receiver::<u64>();
    let (mut elsewhere, other) = engine.channel::<u64>();
    let progress = rx.progress();
    let watcher = thread::spawn(move || progress.wait_handled(2.into()).unwrap());
    elsewhere.send(1).unwrap();
    elsewhere.send(2).unwrap();
    watcher.join().unwrap();
    drop((rx, elsewhere, other));
}

/// A receiver parks without a message, or with one that it may not have yet, until the other has asked for more.
fn a_dependent_receiver_wakes_for_progress() {
    let engine = engine(2, 2);
    let (mut tx, mut first) = engine.channel::<u64>();
    let (mut tx2, mut rx) = engine.channel::<u64>();
    let done = Arc::new(AtomicU64::new(0));
    rx.behind(&[first.progress()]).unwrap();
    stamp_by_pass(&mut tx, 1);
    assert!(first.recv().is_ok());
    let follower = thread::spawn({
        let done = done.clone();
        move || {
            assert_eq!(rx.recv().unwrap().0, 2.into());
            assert_eq!(done.load(Relaxed), 1);
            rx
        }
    });
    tx2.send(2).unwrap();
    done.store(1, Relaxed);
    assert!(first.try_recv().is_err());
    let _rx = follower.join().unwrap();
    drop((tx, tx2, first));
}

/// The same, where the other dies instead. The receiver gets a notice in place of its message.
fn a_dependent_receiver_wakes_for_an_early_end() {
    let engine = engine(2, 2);
    let (mut tx, mut first) = engine.channel::<u64>();
    let (mut tx2, mut rx) = engine.channel::<u64>();
    rx.behind(&[first.progress()]).unwrap();
    stamp_by_pass(&mut tx, 1);
    assert!(first.recv().is_ok());
    stamp_by_pass(&mut tx2, 2);
    let follower = thread::spawn(move || {
        assert_eq!(rx.recv(), Err(RecvError::Notice));
        rx
    });
    drop(first);
    let _rx = follower.join().unwrap();
    drop((tx, tx2));
}

/// The same, where the other is shared, and one of its workers finishes the job or dies.
fn a_dependent_receiver_wakes_for_the_end_of_a_job() {
    for is_lost in [false, true] {
        let engine = engine(2, 2);
        let group = engine.group::<u64>();
        let (mut first, mut rx, mut tx) =
            (group.subscribe(), group.subscribe(), group.broadcaster());
        rx.behind(&[first.progress()]).unwrap();
        tx.send_stamped(1).unwrap();
        drop(tx);
        let worker = first.into_shared();
        let _spare = worker.clone();
        let (job, _) = worker.recv().unwrap();
        let follower = thread::spawn(move || (rx.recv().is_err(), rx));
        if !is_lost {
            worker.handled(job);
        }
        drop(worker);
        assert_eq!(follower.join().unwrap().0, is_lost);
    }
}

/// The same, where the other retires instead.
fn a_dependent_receiver_wakes_for_an_end() {
    let engine = engine(2, 2);
    let (mut tx, mut first) = engine.channel::<u64>();
    let (mut tx2, mut rx) = engine.channel::<u64>();
    rx.behind(&[first.progress()]).unwrap();
    stamp_by_pass(&mut tx, 1);
    assert!(first.recv().is_ok());
    stamp_by_pass(&mut tx2, 2);
    let follower = thread::spawn(move || {
        assert_eq!(rx.recv().unwrap().0, 2.into());
        rx
    });
    first.retire();
    let _rx = follower.join().unwrap();
    drop((tx, tx2));
}

/// A stage leaves while its group gets a message. The receiver behind it never gets the message, and wakes to hear why.
fn nothing_passes_a_dead_stage() {
    let engine = engine(2, 2);
    let group = engine.group::<u64>();
    let (mut stage, mut rx) = (group.subscribe(), group.subscribe());
    rx.behind(&[stage.stage()]).unwrap();
    let mut all = group.broadcaster();
    engine.pass();
    let stage = thread::spawn(move || drop(stage));
    all.send(1).unwrap();
    assert_eq!(rx.recv(), Err(RecvError::Notice));
    stage.join().unwrap();
    drop((all, group));
}

/// The receiver ahead is idle, and publishes nothing. But a claim for another receiver of its shard lowers its floor.
fn a_dependent_receiver_wakes_when_a_floor_is_lifted() {
    let engine = engine(2, 2);
    let group = engine.group::<u64>();
    let (mut ahead, other) = (group.subscribe(), group.subscribe());
    let mut to_other = engine.sender(&other.address()).unwrap();
    let (mut tx, mut rx) = engine.channel::<u64>();
    rx.behind(&[ahead.progress()]).unwrap();
    let claiming = thread::spawn(move || (stamp_by_pass(&mut to_other, 1), to_other));
    stamp_by_pass(&mut tx, 2);
    assert_eq!(rx.recv().unwrap().1, 2);
    let _to_other = claiming.join().unwrap();
}

/// A receiver that has closed is dropped without waiting for a report. That report never shows its infinite progress.
fn a_report_beside_a_drop_stays_at_the_clock() {
    must_reach(&["reported", "left out"]);
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel::<u64>();
    let _progress = rx.progress();
    stamp_by_pass(&mut tx, 1);
    drop(tx);
    assert_eq!(rx.messages().count(), 1);
    let report = move || {
        if let [receiver] = &engine.stats().receivers[..] {
            reach("reported");
            assert_eq!(receiver.handled, Some(Seq::new(1)));
        } else {
            reach("left out");
        }
    };
    while_suspended(report, || drop(rx));
}
