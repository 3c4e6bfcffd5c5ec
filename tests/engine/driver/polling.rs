//! Loops that poll, and tasks with several senders: they run no pass, and their cost does not grow with the engine.

use std::task::Poll;

use mainspring::{Engine, Receiver, Sender, TryRecvError, TrySendError, parts};

use crate::support::executors::{counter, poll_once, poll_until_asleep};

const POLLS: usize = 2_000;

/// A receiver that has had a message from each of its senders.
fn known_lanes(engine: &Engine, count: usize) -> (Vec<Sender<usize>>, Receiver<usize>) {
    let (tx, mut rx) = engine.channel();
    let mut senders = vec![tx; count];
    for (value, tx) in senders.iter_mut().enumerate() {
        tx.send(value).unwrap();
        assert_eq!(rx.try_recv().unwrap().1, value);
    }
    (senders, rx)
}

/// Goal: an empty poll leaves the shard alone: that of a receiver, of a subscriber, and of a merge, in each form.
#[test]
fn a_repeated_empty_poll_runs_no_pass() {
    let engine = Engine::new();
    let (_senders, mut rx) = known_lanes(&engine, 3);
    let group = engine.group();
    let (mut member, mut all) = (group.subscribe(), group.broadcaster());
    let ((_left, left), (_right, right)) = (engine.channel::<u8>(), engine.channel());
    let mut merge = left.merge(right).unwrap();
    all.send(1).unwrap();
    assert!(member.try_recv().is_ok());

    let passes = parts::passes(&engine);
    for _ in 0..POLLS {
        assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
        assert_eq!(rx.try_recv_batch(9, |_, _| ()), Err(TryRecvError::Empty));
        assert_eq!(member.try_recv_ref().err(), Some(TryRecvError::Empty));
        assert_eq!(merge.try_recv(), Err(TryRecvError::Empty));
    }
    assert_eq!(parts::passes(&engine), passes);
}

/// Goal: after empty polls, a poll finds the message of each sender, of a new one, and the end. Method: with so few
/// lanes that the receiver watches them, and with more.
#[test]
fn a_poll_finds_each_change_after_empty_ones() {
    for count in [1, 2, 64, 65, 200] {
        let (mut senders, mut rx) = known_lanes(&Engine::new(), count);
        for value in (0..=count).rev().chain(0..=count) {
            assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
            match senders.get_mut(value) {
                Some(tx) => tx.send(value).unwrap(),
                None => senders[0].clone().send(value).unwrap(),
            }
            assert_eq!(rx.try_recv().unwrap().1, value);
        }
        assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
        drop(senders);
        assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
    }
}

#[test]
fn a_loop_over_several_lanes_takes_the_fast_path() {
    let engine = Engine::new();
    let (mut senders, mut rx) = known_lanes(&engine, 12);
    let passes = parts::shard_passes(&rx.address());
    for value in 0..POLLS {
        senders[value * 5 % 12].send(value).unwrap();
        assert_eq!(rx.try_recv().unwrap().1, value);
    }
    assert!(parts::shard_passes(&rx.address()) - passes < POLLS as u64 / 20);
}

#[test]
fn a_loop_at_a_full_lane_runs_one_pass() {
    let (mut tx, rx) = Engine::builder().capacity(2).build().unwrap().channel();
    tx.send_batch([1, 2]).unwrap();
    let passes = parts::shard_passes(&rx.address());
    (0..POLLS).for_each(|_| assert_eq!(tx.try_send(3), Err(TrySendError::Full(3))));
    assert!(parts::shard_passes(&rx.address()) - passes <= 1);
}

/// Goal: each of several senders wakes a parked task directly, once it has learned to pass fences.
#[test]
fn a_task_with_several_senders_parks_without_a_pass() {
    let engine = Engine::new();
    let (mut senders, mut rx) = known_lanes(&engine, 12);
    let address = rx.address();
    let mut passes_for = |messages| {
        let passes = parts::shard_passes(&address);
        for value in 0..messages {
            let ((waker, wakes), mut receiving) = (counter(), rx.recv_async());
            poll_until_asleep(&mut receiving, &waker);
            let before = wakes.count();
            senders[value * 5 % 12].send(value).unwrap();
            assert_eq!(wakes.count(), before + 1);
            let found = poll_once(&mut receiving, &waker).map_ok(|(_, value)| value);
            assert_eq!(found, Poll::Ready(Ok(value)));
        }
        parts::shard_passes(&address) - passes
    };
    passes_for(100);
    assert!(passes_for(POLLS) < POLLS as u64 / 20);
}

/// Goal: empty polls number the unread messages of all other channels, and each poll only a few of them.
#[test]
fn polls_move_the_clock_in_small_steps() {
    for count in [10, 1_000] {
        let engine = Engine::builder().capacity(2).inbox(2).build().unwrap();
        let (_tx, mut rx) = known_lanes(&engine, 1);
        let mut others: Vec<_> = (0..count).map(|_| known_lanes(&engine, 1)).collect();
        // The sweeper takes the last of them into its list.
        parts::sweep(&engine);
        others.iter_mut().for_each(|(senders, _)| senders[0].send(0).unwrap());

        let (clock, all) = (engine.clock(), 2 * count + 1);
        for _ in 0..1_000 * count {
            let before = clock.now().get();
            assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
            assert!(clock.now().get() - before <= 8);
        }
        assert_eq!(clock.now().get(), all);
    }
}
