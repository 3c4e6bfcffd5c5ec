//! Loops that poll, and tasks with several senders: they find each message, and the polls move the clock.

use std::task::Poll;

use mainspring::parts::WithInbox;
use mainspring::{Engine, TryRecvError, parts};

use crate::support::channels::known_lanes;
use crate::support::executors::{counter, poll_once, poll_until_asleep};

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
                None => senders[0].new_lane().send(value).unwrap(),
            }
            assert_eq!(rx.try_recv().unwrap().1, value);
        }
        assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
        drop(senders);
        assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
    }
}

#[test]
fn each_of_several_senders_wakes_a_task() {
    let (mut senders, mut rx) = known_lanes(&Engine::new(), 12);
    for value in 0..2_100 {
        let ((waker, wakes), mut receiving) = (counter(), rx.recv_async());
        poll_until_asleep(&mut receiving, &waker);
        let before = wakes.count();
        senders[value * 5 % 12].send(value).unwrap();
        assert_eq!(wakes.count(), before + 1);
        let found = poll_once(&mut receiving, &waker).map_ok(|(_, value)| value);
        assert_eq!(found, Poll::Ready(Ok(value)));
    }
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
