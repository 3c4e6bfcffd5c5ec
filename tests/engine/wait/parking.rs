//! An end that parks often asks the other end for fences, and spares it the fences again in a stream.

use std::task::Poll;
use std::thread;
use std::time::Duration;

use mainspring::{Engine, Receiver, RecvTimeoutError, Sender, parts};

use crate::support::executors::{counter, poll_once, poll_until_asleep};
use crate::support::{repeats, to_the_end, until_kicked_since};

/// More messages than a sender passes fences for.
const STREAM: u64 = 3_000;

fn pass_on(tx: &mut Sender<u64>, rx: &mut Receiver<u64>, count: u64) {
    for value in 0..count {
        tx.send(value).unwrap();
        assert_eq!(rx.recv().unwrap().1, value);
    }
}

fn park_briefly(rx: &mut Receiver<u64>) {
    assert_eq!(rx.recv_timeout(Duration::ZERO), Err(RecvTimeoutError::Timeout));
}

#[test]
fn a_sender_passes_fences_only_while_its_thread_parks_often() {
    let (mut tx, mut rx) = Engine::new().channel();
    pass_on(&mut tx, &mut rx, 1);
    assert!(!parts::passes_fences(&tx), "before a park");
    park_briefly(&mut rx);
    for _ in 0..STREAM / 100 {
        pass_on(&mut tx, &mut rx, 100);
        park_briefly(&mut rx);
        assert!(parts::passes_fences(&tx));
    }
    pass_on(&mut tx, &mut rx, STREAM);
    assert!(!parts::passes_fences(&tx), "after a stream");
    park_briefly(&mut rx);
    tx.send_batch([1, 2]).unwrap();
    rx.recv().unwrap();
    assert!(!parts::passes_fences(&tx), "after a park that follows a stream");
}

#[test]
fn a_receiver_passes_fences_only_while_its_sender_parks_often() {
    let (mut tx, mut rx) = Engine::builder().capacity(2).build().unwrap().channel();
    let park_at_full_lane = |tx: &mut Sender<u64>, rx: &mut Receiver<u64>| {
        tx.send_batch([1, 2]).unwrap();
        let ((waker, wakes), mut sending) = (counter(), tx.send_async(3));
        poll_until_asleep(&mut sending, &waker);
        let before = wakes.count();
        rx.recv().unwrap();
        assert_eq!(wakes.count(), before + 1);
        rx.recv().unwrap();
    };
    park_at_full_lane(&mut tx, &mut rx);
    assert!(!parts::receiver_passes_fences(&tx), "after one park");
    for _ in 0..STREAM / 100 {
        pass_on(&mut tx, &mut rx, 100);
        park_at_full_lane(&mut tx, &mut rx);
        assert!(parts::receiver_passes_fences(&tx));
    }
    pass_on(&mut tx, &mut rx, STREAM);
    assert!(!parts::receiver_passes_fences(&tx), "after a stream");
    park_at_full_lane(&mut tx, &mut rx);
    assert!(!parts::receiver_passes_fences(&tx), "after a park that follows a stream");
}

#[test]
fn a_task_that_parks_after_a_stream_is_woken() {
    let (mut tx, mut rx) = Engine::new().channel();
    for count in [1, 1, STREAM, 1, 1] {
        pass_on(&mut tx, &mut rx, count);
        assert!(count < STREAM || !parts::passes_fences(&tx));

        let ((waker, wakes), mut receiving) = (counter(), rx.recv_async());
        poll_until_asleep(&mut receiving, &waker);
        assert!(parts::passes_fences(&tx));
        let before = wakes.count();
        tx.send(7).unwrap();
        assert_eq!(wakes.count(), before + 1);
        assert!(matches!(poll_once(&mut receiving, &waker), Poll::Ready(Ok((_, 7)))));
    }
}

#[test]
fn a_broadcaster_passes_fences_only_in_streams_that_may_be_short() {
    let group = Engine::new().group::<u64>();
    let (mut members, mut tx) = ([group.subscribe(), group.subscribe()], group.broadcaster());
    // Returns whether the stream has ended with fences, and how many heavy barriers the parks after it have passed.
    let mut stream = |count: u64| {
        // A burst begins it.
        (0..3).for_each(|value| tx.send(value).unwrap());
        members
            .iter_mut()
            .for_each(|member| assert_eq!(member.try_recv_batch(9, |_, _| ()), Ok(3)));
        for value in 0..count {
            tx.send(value).unwrap();
            members.iter_mut().for_each(|member| assert_eq!(member.recv().unwrap().1, value));
        }
        assert!(parts::is_streaming(&tx));
        let (passes_fences, before) =
            (parts::broadcaster_passes_fences(&tx), parts::heavy_barriers());
        members.iter_mut().for_each(park_briefly);
        assert!(!parts::is_streaming(&tx) && !parts::broadcaster_passes_fences(&tx));
        (passes_fences, parts::heavy_barriers() - before)
    };
    let ends = [5, 5, STREAM, 5, 5].map(&mut stream);
    assert_eq!(ends, [(true, 0), (true, 0), (false, 1), (false, 1), (true, 0)]);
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
