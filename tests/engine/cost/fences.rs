//! A handle that parks often asks the other side for fences, and spares it the fences again in a stream.

use std::task::Waker;
use std::time::Duration;

use mainspring::{Engine, Receiver, RecvTimeoutError, Sender, TryRecvError, parts};

use crate::support::channels::{STREAM, small_engine, stream, used_senders};
use crate::support::executors::{counter, poll_until_asleep};

fn park_briefly(rx: &mut Receiver<u64>) {
    assert_eq!(rx.recv_timeout(Duration::ZERO), Err(RecvTimeoutError::Timeout));
}

#[test]
fn a_sender_passes_fences_only_while_its_thread_parks_often() {
    let (mut tx, mut rx) = Engine::new().channel();
    stream(&mut tx, &mut rx, 100);
    assert!(!parts::passes_fences(&tx), "before a park");
    park_briefly(&mut rx);
    for _ in 0..STREAM / 100 {
        stream(&mut tx, &mut rx, 100);
        park_briefly(&mut rx);
        assert!(parts::passes_fences(&tx));
    }
    stream(&mut tx, &mut rx, STREAM);
    assert!(!parts::passes_fences(&tx), "after a stream");
    park_briefly(&mut rx);
    tx.send_batch([1, 2]).unwrap();
    rx.recv().unwrap();
    assert!(!parts::passes_fences(&tx), "after a park that follows a stream");
}

#[test]
fn a_stream_ends_the_fences_that_a_task_has_asked_for() {
    let (mut tx, mut rx) = Engine::new().channel();
    for _ in 0..2 {
        stream(&mut tx, &mut rx, 1);
        poll_until_asleep(&mut rx.recv_async(), Waker::noop());
        stream(&mut tx, &mut rx, 1);
    }
    stream(&mut tx, &mut rx, STREAM);
    assert!(!parts::passes_fences(&tx));
}

#[test]
fn a_receiver_passes_fences_only_while_its_sender_parks_often() {
    let (mut tx, mut rx) = Engine::builder().capacity(2).build().unwrap().channel();
    let park_at_full_lane = |tx: &mut Sender<u64>, rx: &mut Receiver<u64>| {
        tx.send_batch([1, 2]).unwrap();
        // Before its messages have numbers, a task asks for fences at once.
        tx.stamped().unwrap();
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
        stream(&mut tx, &mut rx, 100);
        park_at_full_lane(&mut tx, &mut rx);
        assert!(parts::receiver_passes_fences(&tx));
    }
    stream(&mut tx, &mut rx, STREAM);
    assert!(!parts::receiver_passes_fences(&tx), "after a stream");
    park_at_full_lane(&mut tx, &mut rx);
    assert!(!parts::receiver_passes_fences(&tx), "after a park that follows a stream");
}

#[test]
fn a_task_at_a_full_lane_passes_a_heavy_barrier_only_within_a_run() {
    for has_run in [false, true] {
        let engine = Engine::builder().capacity(2).build().unwrap();
        let (mut tx, mut rx) = engine.channel();
        stream(&mut tx, &mut rx, STREAM);
        tx.send_batch([1, 2]).unwrap();
        if has_run {
            // The pass hands the run out, so only the lane tells of it.
            engine.run_until_idle();
        }
        let before = parts::heavy_barriers();
        poll_until_asleep(&mut tx.send_async(3), Waker::noop());
        assert_eq!(parts::heavy_barriers() > before, has_run);
    }
}

#[test]
fn a_broadcaster_passes_fences_only_in_streams_that_may_be_short() {
    let group = Engine::new().group::<u64>();
    let (mut members, mut tx) = ([group.subscribe(), group.subscribe()], group.broadcaster());
    // Returns whether the stream has ended with fences, and how many heavy barriers the parks after it have passed.
    let mut stream_and_park = |count: u64| {
        // A burst begins it.
        (0..3).for_each(|value| tx.send(value).unwrap());
        members
            .iter_mut()
            .for_each(|member| assert_eq!(member.try_handle_batch(9, |_, _| ()), Ok(3)));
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
    let ends = [5, 5, STREAM, 5, 5].map(&mut stream_and_park);
    assert_eq!(ends, [(true, 0), (true, 0), (false, 1), (false, 1), (true, 0)]);
}

#[test]
fn lanes_that_have_streamed_ring_again_for_a_receiver_that_only_polls() {
    let engine = small_engine();
    let mut rx = engine.receiver();
    let mut senders = used_senders(&engine, &mut rx, 12);
    for value in 0..2_000 {
        senders.iter_mut().for_each(|tx| tx.send(value).unwrap());
        assert_eq!(rx.try_handle_batch(12, |_, _| ()), Ok(12));
    }
    assert!(!senders.iter().any(parts::passes_fences));

    assert!((0..2_000).all(|_| rx.try_recv() == Err(TryRecvError::Empty)));
    assert!(senders.iter().all(parts::passes_fences));
}
