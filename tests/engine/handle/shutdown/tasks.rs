//! A task closes the engine. A wait for a progress tells a worker that has died from a closed engine.

use std::pin::pin;
use std::time::Duration;

use mainspring::{Engine, HandledError, HandledTimeoutError, Progress};
use smol::future::zip;

use crate::support::executors::{block_on, counter, now_or_never, poll_until_asleep};
use crate::support::{by_hand, engines, seq, to_the_end};

#[test]
fn a_close_lets_the_tasks_of_its_thread_receive() {
    for engine in engines().into_iter().chain([by_hand()]) {
        to_the_end(move || {
            let (mut tx, mut rx) = engine.channel();
            tx.send_batch(0..500).unwrap();
            let receive = async {
                for value in 0..500 {
                    assert_eq!(rx.recv_async().await.unwrap().1, value);
                }
            };
            let (report, ()) = block_on(zip(engine.close_async(Duration::MAX), receive));
            assert!(report.is_clean() && tx.send(0).is_err(), "{report}");
        });
    }
}

#[test]
fn a_cancelled_close_refuses_messages_and_the_next_one_reports_what_is_left() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, _rx) = engine.channel();
        tx.send(1).unwrap();
        assert!(now_or_never(&mut pin!(engine.close_when_quiet_async(Duration::MAX))).is_none());
        assert!(!engine.is_closed() && !tx.is_closed());
        assert!(now_or_never(&mut pin!(engine.close_async(Duration::MAX))).is_none());
        assert!(engine.is_closed() && tx.is_closed());

        for _ in 0..2 {
            let report = block_on(engine.close_async(Duration::from_millis(10)));
            assert_eq!(report.left.iter().map(|left| left.unread).sum::<u64>(), 1);
        }
    });
}

#[test]
fn a_quiet_close_lets_a_task_send_on() {
    to_the_end(|| {
        let engine = Engine::new();
        let ((mut requests, mut first), (mut results, mut second)) =
            (engine.channel(), engine.channel());
        let _progress = first.progress();
        requests.send(1).unwrap();
        let stages = async {
            results.send(first.recv_async().await.unwrap().1).unwrap();
            zip(first.recv_async(), second.recv_async()).await.1
        };
        let (report, last) = block_on(zip(engine.close_when_quiet_async(Duration::MAX), stages));
        assert_eq!((report.is_clean(), last), (true, Ok((seq(2), 1))));
    });
}

#[test]
fn a_wait_fails_if_one_worker_dies_before_it_has_handled_the_message() {
    let engine = Engine::new();
    let ((mut to_first, mut first), (mut to_second, mut second)) =
        (engine.channel(), engine.channel());
    let both: Progress = [first.progress(), second.progress()].into_iter().collect();
    let sent = [to_second.send_stamped(1), to_first.send_stamped(2), to_second.send_stamped(3)];
    assert_eq!(sent, [1, 2, 3].map(|number| Ok(seq(number))));
    assert_eq!(
        (first.handle_batch(1, |_, _| ()), second.handle_batch(1, |_, _| ())),
        (Ok(1), Ok(1))
    );
    drop(first);

    poll_until_asleep(&mut Box::pin(both.wait_handled_async(seq(3))), &counter().0);
    let mut waiting = pin!(both.wait_handled_async(seq(3)));
    poll_until_asleep(&mut waiting, &counter().0);
    second.recv().unwrap();
    drop(second);
    let handled = seq(2);
    assert_eq!(block_on(waiting), Err(HandledError::Ended { handled }));
    assert_eq!(
        both.wait_handled_timeout(seq(3), Duration::ZERO),
        Err(HandledTimeoutError::Ended { handled })
    );
    assert_eq!(both.wait_handled(handled), Ok(handled));
}

#[test]
fn a_wait_tells_a_stage_that_has_ended_from_a_closed_engine() {
    let engine = Engine::new();
    let ((mut tx, mut stage), mut idle) = (engine.channel(), engine.receiver::<u64>());
    let (of_stage, of_idle) = (stage.stage(), idle.progress());
    let sent = tx.send_stamped(1).unwrap();
    drop(stage);
    assert_eq!(of_stage.wait_handled(sent), Err(HandledError::Ended { handled: seq(0) }));
    drop(engine.close(Duration::ZERO));
    assert_eq!(of_idle.wait_handled(seq(9)), Err(HandledError::Closed));
}
