//! A receiver keeps a waker between its waits only where that keeps no task alive.

use std::sync::Arc;

use mainspring::{Engine, Receiver, Sender};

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
