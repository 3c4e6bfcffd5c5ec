//! Senders that ring their receiver's doorbell: it finds each message, in its turn, and wakes for it.

use std::task::{Poll, Waker};
use std::time::Duration;

use mainspring::{Engine, Event, Merge, Notice, RecvError, Sender, Seq, TryRecvError};

use crate::support::channels::{pass_on, small_engine, used_senders};
use crate::support::executors::{counter, poll_once, poll_until_asleep};

#[test]
fn a_poll_finds_the_lanes_that_have_streamed_and_become_silent() {
    let engine = small_engine();
    let mut rx = engine.receiver();
    let mut senders = used_senders(&engine, &mut rx, 12);
    for value in 0..2_000 {
        senders.iter_mut().for_each(|tx| tx.send(value).unwrap());
        assert_eq!(rx.try_handle_batch(12, |_, _| ()), Ok(12));
    }
    assert!((0..2_000).all(|_| rx.try_recv() == Err(TryRecvError::Empty)));
    senders.iter_mut().for_each(|tx| pass_on(tx, &mut rx, 1));
}

#[test]
fn a_busy_lane_does_not_delay_a_lane_that_has_rung() {
    let engine = small_engine();
    let mut rx = engine.receiver();
    let [mut busy, mut rare] = used_senders(&engine, &mut rx, 2).try_into().unwrap();
    for _ in 0..100 {
        pass_on(&mut busy, &mut rx, 0);
        rare.send(1).unwrap();
        let is_rare = |_: &u32| busy.send(0).is_ok() && rx.recv().unwrap().1 == 1;
        assert!((0..2).find(is_rare).is_some());
        while rx.try_recv().is_ok() {}
    }
}

#[test]
fn a_batch_has_the_messages_of_all_lanes_that_have_rung() {
    let engine = small_engine();
    let mut rx = engine.receiver();
    let mut senders = used_senders(&engine, &mut rx, 4);
    for _ in 0..300 {
        pass_on(&mut senders[0], &mut rx, 0);
        senders[1..].iter_mut().for_each(|tx| tx.send(1).unwrap());
        assert_eq!(rx.handle_batch(100, |_, _| ()), Ok(3));
    }
}

#[test]
fn a_send_wakes_its_receiver() {
    let engine = small_engine();
    let mut rx = engine.receiver();
    let mut senders = used_senders(&engine, &mut rx, 100);
    let (waker, wakes) = counter();
    for value in 0..1_000 {
        let mut receiving = rx.recv_async();
        poll_until_asleep(&mut receiving, &waker);
        let before = wakes.count();
        senders[value % 100].send(value as u64).unwrap();
        assert_eq!(wakes.count(), before + 1);
        assert!(
            matches!(poll_once(&mut receiving, &waker), Poll::Ready(Ok((_, it))) if it == value as u64)
        );
    }
}

#[test]
fn a_first_message_wakes_its_receiver() {
    let engine = small_engine();
    let mut rx = engine.receiver();
    let mut senders: Vec<_> = (0..100).map(|_| engine.sender(&rx.address()).unwrap()).collect();
    let (waker, wakes) = counter();
    for (value, tx) in (0_u64..).zip(&mut senders) {
        let mut receiving = rx.recv_async();
        poll_until_asleep(&mut receiving, &waker);
        let before = wakes.count();
        tx.send(value).unwrap();
        assert_eq!(wakes.count(), before + 1);
        assert_eq!(
            poll_once(&mut receiving, &waker),
            Poll::Ready(Ok((Seq::new(value + 1), value)))
        );
    }
}

#[test]
fn a_task_that_parks_without_a_pass_learns_of_a_closed_engine() {
    let engine = small_engine();
    let (mut tx, mut rx) = engine.channel();
    for value in 0..3 {
        poll_until_asleep(&mut rx.recv_async(), Waker::noop());
        pass_on(&mut tx, &mut rx, value);
    }
    assert!(engine.close(Duration::ZERO).is_clean());

    let mut receiving = rx.recv_async();
    let ready = (0..3).map(|_| poll_once(&mut receiving, Waker::noop())).find(Poll::is_ready);
    assert_eq!(ready, Some(Poll::Ready(Err(RecvError::Closed))));
}

#[test]
fn a_busy_lane_does_not_delay_a_new_lane() {
    for burst in [1, 100] {
        let (mut busy, mut rx) = Engine::new().channel();
        let mut receive_burst = |busy: &mut Sender<u64>| {
            busy.send_batch(vec![0; burst]).unwrap();
            (0..burst).map(|_| rx.recv().unwrap().1).sum::<u64>()
        };
        assert_eq!((0..10).map(|_| receive_burst(&mut busy)).sum::<u64>(), 0);
        let mut new = busy.new_lane();
        new.send(1).unwrap();
        assert_eq!((0..3).map(|_| receive_burst(&mut busy)).sum::<u64>(), 1);
    }
}

#[test]
fn a_run_in_the_inbox_comes_before_a_step() {
    let engine = small_engine();
    let (mut tx, mut rx) = engine.channel();
    (0..3).for_each(|value| pass_on(&mut tx, &mut rx, value));
    tx.send(3).unwrap();
    engine.pass();
    tx.send(4).unwrap();
    assert_eq!([rx.try_recv(), rx.try_recv()], [Ok((Seq::new(4), 3)), Ok((Seq::new(5), 4))]);
}

#[test]
fn a_notice_comes_before_a_single_message_of_any_lane() {
    let engine = small_engine();
    let mut rx = engine.receiver();
    let mut senders = used_senders(&engine, &mut rx, 2);
    poll_until_asleep(&mut rx.recv_async(), Waker::noop());
    for at in [0, 1, 1, 0] {
        senders.iter_mut().for_each(|tx| pass_on(tx, &mut rx, 0));
        engine.notify(&rx.address(), Notice::new(())).unwrap().wait().unwrap();
        senders[at].send(1).unwrap();
        assert_eq!(rx.try_recv(), Err(TryRecvError::Notice));
        assert!(matches!(rx.try_recv_event(), Ok(Event::Notice(..))));
        assert_eq!(rx.try_recv().unwrap().1, 1);
    }
}

#[test]
fn a_send_wakes_a_merge() {
    let engine = small_engine();
    let mut receivers = [engine.receiver(), engine.receiver()];
    let mut senders = receivers.each_mut().map(|rx| used_senders(&engine, rx, 1).remove(0));
    let mut merge = Merge::new(receivers).unwrap();
    let (waker, wakes) = counter();
    for value in 0..10 {
        let mut receiving = merge.recv_async();
        poll_until_asleep(&mut receiving, &waker);
        let before = wakes.count();
        senders[value % 2].send(value as u64).unwrap();
        assert_eq!(wakes.count(), before + 1);
        assert!(
            matches!(poll_once(&mut receiving, &waker), Poll::Ready(Ok((_, it))) if it == value as u64)
        );
    }
}

/// A receiver makes its table of lanes only for the second lane. Tries each sequence of five steps, in which one of
/// three senders sends or ends.
#[test]
fn a_receiver_finds_its_lanes_in_any_order_of_first_messages_and_ends() {
    const STEPS: u32 = 5;
    const CHOICES: usize = 6;
    let engine = small_engine();
    for sequence in 0..CHOICES.pow(STEPS) {
        let (_silent, mut rx) = engine.channel();
        let mut senders = [(); 3].map(|()| Some(engine.sender(&rx.address()).unwrap()));
        for step in 0..STEPS {
            let choice = sequence / CHOICES.pow(step) % CHOICES;
            match &mut senders[choice / 2] {
                Some(tx) if choice.is_multiple_of(2) => pass_on(tx, &mut rx, step.into()),
                sender => *sender = None,
            }
            assert_eq!(rx.try_recv(), Err(TryRecvError::Empty));
        }
        poll_until_asleep(&mut rx.recv_async(), Waker::noop());
    }
}
