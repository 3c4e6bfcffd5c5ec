//! A receiver keeps a waker between its waits only where that keeps no task alive.

use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::task::Waker;

use mainspring::{Engine, Merge, Receiver, Sender};

use crate::support::executors::{counter, poll_once, poll_until_asleep};

/// Parks for some messages, one by one. Returns how many wakers the receiver has after that, and after its drop.
fn count_kept_wakers() -> [usize; 2] {
    let (mut tx, mut rx): (Sender<u8>, Receiver<u8>) = Engine::new().channel();
    let (waker, wakes) = counter();
    let before = Arc::strong_count(&wakes);
    for message in 0..5 {
        let mut receiving = rx.recv_async();
        poll_until_asleep(&mut receiving, &waker);
        let woken = wakes.count();
        tx.send(message).unwrap();
        assert_eq!(wakes.count(), woken + 1);
        assert!(poll_once(&mut receiving, &waker).is_ready());
    }

    let kept = Arc::strong_count(&wakes) - before;
    drop(rx);
    [kept, Arc::strong_count(&wakes) - before]
}

#[test]
fn a_sender_that_takes_the_waker_of_a_forgotten_future_has_rung_all_the_same() {
    let (mut first, mut rx) = Engine::new().channel();
    let mut second = first.new_lane();
    for message in 0..8 {
        let mut receiving = ManuallyDrop::new(rx.recv_async());
        poll_until_asleep(&mut *receiving, Waker::noop());
        [&mut first, &mut second][message % 2].send(message).unwrap();
        assert_eq!(rx.try_recv().unwrap().1, message);
    }
}

#[test]
fn the_waker_of_a_forgotten_future_hides_no_message_from_a_merge() {
    let (mut tx, mut rx) = Engine::new().channel();
    tx.send(0).unwrap();
    rx.try_recv().unwrap();
    poll_until_asleep(&mut *ManuallyDrop::new(rx.recv_async()), Waker::noop());

    let mut merge = Merge::new([rx.unordered()]).unwrap();
    let ((waker, wakes), mut receiving) = (counter(), merge.recv_async());
    poll_until_asleep(&mut receiving, &waker);
    let before = wakes.count();
    tx.send(1).unwrap();
    assert_eq!(wakes.count(), before + 1);
    assert!(poll_once(&mut receiving, &waker).is_ready());
}

/// Such an executor may free an abandoned task, and its receiver, with the task's last waker.
#[test]
fn outside_of_tokio_it_keeps_none() {
    assert_eq!(count_kept_wakers(), [0, 0]);
}

#[test]
#[cfg(feature = "tokio")]
fn in_a_task_of_tokio_it_keeps_one_until_its_drop() {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let counted = runtime.block_on(runtime.spawn(async { count_kept_wakers() }));
    assert_eq!(counted.unwrap(), [1, 0]);
}
