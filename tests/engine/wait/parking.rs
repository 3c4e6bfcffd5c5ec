//! A parked receiver is woken for each message, while its sender begins and ends to pass fences.

use std::task::Poll;
use std::thread;

use mainspring::{Engine, parts};

use crate::support::channels::{STREAM, stream};
use crate::support::executors::{counter, poll_once, poll_until_asleep};
use crate::support::{repeats, to_the_end, until_kicked_since};

#[test]
fn a_task_that_parks_after_a_stream_is_woken() {
    let (mut tx, mut rx) = Engine::new().channel();
    for count in [1, 1, STREAM, 1, 1] {
        stream(&mut tx, &mut rx, count);

        let ((waker, wakes), mut receiving) = (counter(), rx.recv_async());
        poll_until_asleep(&mut receiving, &waker);
        assert!(parts::passes_fences(&tx), "without a fence, the sender could miss the task");
        let before = wakes.count();
        tx.send(7).unwrap();
        assert_eq!(wakes.count(), before + 1);
        assert!(matches!(poll_once(&mut receiving, &waker), Poll::Ready(Ok((_, 7)))));
    }
}

#[test]
fn a_member_that_parks_often_wakes_for_each_broadcast() {
    to_the_end(|| {
        let engine = Engine::new();
        let group = engine.group::<u64>();
        let (mut member, mut tx) = (group.subscribe(), group.broadcaster());
        for value in 0..repeats(200) {
            let requests = parts::pass_requests(&engine);
            let waiting = thread::spawn(move || (member.recv().unwrap().1, member));
            until_kicked_since(&engine, requests);
            tx.send(value).unwrap();
            let received;
            (received, member) = waiting.join().unwrap();
            assert_eq!(received, value);
        }
    });
}

/// Streams and single messages alternate, so the sender begins and ends its fences while the receiver parks.
#[test]
fn a_thread_wakes_for_each_message_while_fences_come_and_go() {
    to_the_end(|| {
        let engine = Engine::new();
        let ((mut tx, mut rx), (mut done, mut at_sender)) = (engine.channel(), engine.channel());
        let receiver = thread::spawn(move || {
            for (_, is_last) in rx.messages() {
                if is_last {
                    done.send(()).unwrap();
                }
            }
        });
        for round in 0..repeats(400) {
            let count = if round % 4 == 0 { STREAM } else { 0 };
            (0..count).for_each(|_| tx.send(false).unwrap());
            let requests = parts::pass_requests(&engine);
            tx.send(true).unwrap();
            at_sender.recv().unwrap();
            if round % 2 == 0 {
                until_kicked_since(&engine, requests);
            }
        }
        drop(tx);
        receiver.join().unwrap();
    });
}
