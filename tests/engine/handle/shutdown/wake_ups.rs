//! A close sleeps until an event ends what it waits for, and lets the other tasks of its thread run.

use std::pin::pin;
use std::sync::mpsc;
use std::task::Poll;
use std::thread;
use std::time::Duration;

use mainspring::{Closing, Engine, Receiver};

use crate::support::executors::{block_on, counter, only_own, poll_once};
use crate::support::{by_hand, to_the_end};

/// Has a close fall asleep, and checks that `event` itself wakes it. The engine has no thread that could.
#[track_caller]
fn assert_wakes<R>(engine: &Engine, event: impl FnOnce() -> R) {
    assert_wakes_close(engine.close_async(Duration::MAX), event);
}

#[track_caller]
fn assert_wakes_close<R>(closing: impl Future<Output = Closing>, event: impl FnOnce() -> R) {
    let (mut closing, (waker, wakes)) = (pin!(closing), counter());
    let mut polls = 0;
    while polls <= wakes.count() {
        assert!(poll_once(&mut closing, &waker).is_pending() && polls < 10, "it must fall asleep");
        polls += 1;
    }

    let before = wakes.count();
    let _kept = event();
    assert!(wakes.count() > before, "the close sleeps on");
    assert!(block_on(closing).is_clean());
}

/// Runs a test for a channel and for a member, each with two unread messages, in both drives without a thread.
fn for_each_receiver(test: fn(&Engine, Receiver<u32>)) {
    to_the_end(move || {
        for make in [Engine::new, by_hand] {
            let engine = make();
            let (mut tx, rx) = engine.channel();
            tx.send_batch([1, 2]).unwrap();
            engine.run_until_idle();
            test(&engine, rx);

            let engine = make();
            let group = engine.group();
            let (member, mut feed) = (group.subscribe(), group.broadcaster());
            feed.send_batch([1, 2]).unwrap();
            engine.run_until_idle();
            test(&engine, member);
        }
    });
}

#[test]
fn the_last_message_wakes_a_close() {
    for_each_receiver(|engine, mut rx| assert_wakes(engine, || (rx.recv(), rx.recv())));
    for_each_receiver(|engine, mut rx| assert_wakes(engine, || rx.handle_batch(2, |_, _| ())));
    for_each_receiver(|engine, mut rx| {
        rx.recv().unwrap();
        let lent = rx.recv_ref().unwrap();
        assert_wakes(engine, || drop(lent));
    });
    for_each_receiver(|engine, rx| {
        let rx = rx.into_shared();
        rx.recv().unwrap();
        assert_wakes(engine, || rx.recv());
    });
}

#[test]
fn a_progress_wakes_a_close_when_it_moves_or_is_dropped() {
    for_each_receiver(|engine, mut rx| {
        let _progress = rx.stage();
        let (last, _) = rx.messages().nth(1).unwrap();
        assert_wakes(engine, || rx.handled(last));
    });
    for_each_receiver(|engine, mut rx| {
        let progress = rx.progress();
        rx.messages().nth(1).unwrap();
        assert_wakes(engine, || drop(progress));
    });
    for_each_receiver(|engine, mut rx| {
        let _progress = rx.stage();
        rx.messages().nth(1).unwrap();
        assert_wakes(engine, || rx.into_shared());
    });
}

#[test]
fn the_end_of_a_thread_that_has_a_job_wakes_a_close() {
    for_each_receiver(|engine, mut rx| {
        let (_progress, rx) = (rx.progress(), &rx.into_shared());
        let ((took, has_taken), (stay, may_end)) = (mpsc::channel(), mpsc::channel::<()>());
        thread::scope(|scope| {
            let worker = scope.spawn(move || (took.send(rx.messages().nth(1)), may_end.recv()));
            has_taken.recv().unwrap();
            assert_wakes(engine, || {
                drop(stay);
                worker.join()
            });
        });
    });
}

#[test]
fn a_removal_wakes_a_close() {
    for engine in [Engine::new(), by_hand()] {
        let group = engine.group();
        let (member, mut feed) = (group.subscribe(), group.broadcaster());
        feed.send(1).unwrap();
        assert_wakes(&engine, || group.remove(&member.address()));
    }
}

#[test]
fn a_broadcast_that_overwrites_the_rest_of_a_former_member_wakes_a_close() {
    for engine in [Engine::new(), by_hand()] {
        let group = engine.options().capacity(2).group().unwrap();
        let (member, mut feed) = (group.subscribe_skipping(), group.broadcaster());
        feed.send(1).unwrap();
        group.leave(&member.address());
        feed.send(2).unwrap();
        assert_wakes_close(engine.close_when_quiet_async(Duration::MAX), || feed.send(3));
    }
}

#[test]
fn a_close_with_a_short_limit_ends_one_without() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, _rx) = engine.channel();
        tx.send(1).unwrap();
        let [long, short] =
            [Duration::MAX, Duration::from_millis(5)].map(|it| engine.close_async(it));
        let (long, short) = block_on(smol::future::zip(long, short));
        assert_eq!((long.left.len(), long), (1, short));
    });
}

#[test]
fn a_close_yields_between_many_channels() {
    let engine = Engine::new();
    let _idle: Vec<_> = (0..10_000).map(|_| engine.receiver::<u32>()).collect();
    let (mut closing, (waker, wakes)) = (pin!(engine.close_async(Duration::MAX)), counter());
    for yields in 0.. {
        assert_eq!(wakes.count(), yields);
        if let Poll::Ready(report) = poll_once(&mut closing, &waker) {
            return assert!(report.is_clean() && yields > 20, "{yields} yields");
        }
    }
}

#[test]
fn a_close_ends_in_paused_time() {
    if only_own() {
        return;
    }
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_time().start_paused(true).build().unwrap().block_on(async {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel();
        tx.send(1).unwrap();
        let worker = tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(1)).await;
            (rx.recv_async().await, rx)
        });
        let limit = Duration::from_secs(60);
        let report = tokio::time::timeout(limit, engine.close_async(limit)).await;
        assert!(report.unwrap().is_clean() && worker.await.unwrap().0.is_ok());
    });
}
