//! Ends that spin: each wait ends as it does for ends that park, and those that park beside them are still woken.
//!
//! `tests/allocation/hot.rs` shows that they make no system call and no allocation.

use std::task::Poll;
use std::thread;
use std::time::Duration;

use mainspring::{
    BuildError, Drive, Engine, Idle, RecvError, RecvTimeoutError, SendTimeoutError, TryRecvError,
    parts,
};

use crate::support::channels::spinning;
use crate::support::executors::{counter, poll_once, poll_until_asleep};
use crate::support::{seq, to_the_end};

const MOMENT: Duration = Duration::from_millis(1);

#[test]
fn only_the_default_drive_can_spin_and_each_can_prefault() {
    for drive in [Drive::thread(Idle::Park), Drive::manual(|| {})] {
        let engine = Engine::builder().drive(drive).build().unwrap();
        let options = || engine.options::<u64>();
        assert_eq!(options().spin().channel().unwrap_err(), BuildError::SpinNeedsCallers);
        assert_eq!(options().spin().group().unwrap_err(), BuildError::SpinNeedsCallers);

        let (mut tx, mut rx) = options().prefault().channel().unwrap();
        tx.send(7).unwrap();
        engine.run_until_idle();
        assert_eq!(rx.try_recv(), Ok((seq(1), 7)));
    }
}

#[test]
fn time_limits_end_a_wait() {
    to_the_end(|| {
        let (mut tx, mut rx) = spinning(&Engine::new(), 1);
        assert_eq!(rx.recv_timeout(MOMENT), Err(RecvTimeoutError::Timeout));
        assert_eq!(rx.recv_event_timeout(MOMENT), Err(RecvTimeoutError::Timeout));
        tx.send(1).unwrap();
        assert_eq!(tx.send_timeout(2, MOMENT), Err(SendTimeoutError::Timeout(2)));
        parts::hold_shard(&rx.address(), || {
            assert_eq!(rx.recv_timeout(MOMENT), Err(RecvTimeoutError::Timeout));
        });
        assert_eq!(rx.recv_timeout(Duration::ZERO), Ok((seq(1), 1)));
    });
}

#[test]
fn the_end_of_the_other_side_or_of_the_engine_ends_a_wait() {
    for closes_engine in [false, true] {
        to_the_end(move || {
            let engine = Engine::new();
            let ((silent, mut rx), (mut tx, deaf)) = (spinning(&engine, 1), spinning(&engine, 1));
            tx.send(1).unwrap();
            let receiver = thread::spawn(move || rx.recv());
            let sender = thread::spawn(move || tx.send(2));
            if closes_engine {
                assert!(!engine.close(MOMENT).is_clean());
            } else {
                drop((silent, deaf));
            }
            assert_eq!(receiver.join().unwrap(), Err(RecvError::Closed));
            match sender.join().unwrap() {
                Err(refused) => assert_eq!(refused.value, 2),
                // The send has met the slot that the leaving receiver has freed. Then that receiver takes the value.
                Ok(()) => assert_eq!((closes_engine, engine.stats().discarded), (false, 2)),
            }
        });
    }
}

#[test]
fn many_senders_and_shared_handles_lose_nothing() {
    to_the_end(|| {
        let (tx, rx) = spinning(&Engine::new(), 256);
        let (rx, shared) = (rx.into_shared(), tx.new_lane().into_shared());
        let own = [tx.new_lane(), tx]
            .map(|mut tx| thread::spawn(move || tx.send_batch(0..1_000).unwrap()));
        let shared = thread::spawn(move || (0..1_000).try_for_each(|value| shared.send(value)));
        assert_eq!(rx.messages().map(|(_, value)| value).sum::<u64>(), 3 * 499_500);
        assert_eq!(own.map(|sender| sender.join().unwrap()), [1_000; 2]);
        shared.join().unwrap().unwrap();
    });
}

#[test]
fn a_try_finds_what_was_sent_while_another_thread_holds_the_shard() {
    to_the_end(|| {
        let (mut tx, mut rx) = spinning(&Engine::new(), 4);
        let receiver = parts::hold_shard(&rx.address(), || {
            tx.send(1).unwrap();
            thread::spawn(move || rx.try_recv())
        });
        assert_eq!(receiver.join().unwrap(), Ok((seq(1), 1)));
    });
}

#[test]
fn tasks_park_and_are_woken_beside_spinning_ends() {
    let engine = Engine::new();
    let (mut tx, mut rx) = spinning(&engine, 4);
    let (clock, progress, (waker, wakes)) = (engine.clock(), rx.progress(), counter());
    let mut receiving = rx.recv_async();
    poll_until_asleep(&mut receiving, &waker);
    let before = wakes.count();
    tx.send(1).unwrap();
    assert_eq!(wakes.count(), before + 1);
    assert_eq!(poll_once(&mut receiving, &waker), Poll::Ready(Ok((seq(1), 1))));
    drop(receiving);

    let mut reached = Box::pin(clock.reached(seq(2)));
    poll_until_asleep(&mut reached, &waker);
    let before = wakes.count();
    tx.send(2).unwrap();
    assert_eq!(wakes.count(), before + 1);

    let waiter = thread::spawn(move || progress.wait_handled(seq(2)));
    assert_eq!((rx.recv(), rx.try_recv()), (Ok((seq(2), 2)), Err(TryRecvError::Empty)));
    assert_eq!(to_the_end(|| waiter.join().unwrap()), Ok(seq(2)));
}

#[test]
fn a_member_that_parks_is_woken_by_a_spinning_broadcaster() {
    to_the_end(|| {
        let engine = Engine::new();
        let quotes = engine.options::<u64>().capacity(64).spin().group().unwrap();
        let recorder = engine.receiver();
        quotes.join(&recorder.address()).unwrap();
        let mut feed = quotes.broadcaster();
        let members = [quotes.subscribe(), recorder]
            .map(|mut rx| thread::spawn(move || rx.messages().map(|(_, it)| it).eq(0..1_000)));
        (0..1_000).for_each(|quote| feed.send(quote).unwrap());
        drop(feed);
        assert!(members.into_iter().all(|member| member.join().unwrap()));
    });
}

#[test]
fn a_poll_or_a_spin_frees_the_slot_of_a_forgotten_message() {
    to_the_end(|| {
        let (mut tx, mut rx) = spinning(&Engine::new(), 1);
        for value in 0..3 {
            assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
            tx.try_send(value).unwrap();
            std::mem::forget(rx.recv_ref().unwrap());
        }
        let receiver = thread::spawn(move || rx.recv());
        tx.send(3).unwrap();
        assert_eq!(receiver.join().unwrap(), Ok((seq(4), 3)));
    });
}

#[test]
fn catching_up_moves_the_clock_over_other_channels() {
    to_the_end(|| {
        let engine = Engine::new();
        let ((_tx, mut rx), (mut other, _unread)) = (spinning(&engine, 1), engine.channel());
        other.send(0).unwrap();
        assert_eq!(rx.catch_up(seq(1), |_, _| ()), Ok(0));
    });
}
