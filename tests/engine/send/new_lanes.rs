//! `new_lane` gives a handle with a capacity of its own, whose messages come after those of its original (O7).

use std::thread;
use std::time::Duration;

use mainspring::error::StampedError;
use mainspring::parts::hold_shard;
use mainspring::{Engine, Receiver, Sender, TryRecvError};

use crate::support::channels::read_all;
use crate::support::lanes::lanes;
use crate::support::{by_hand, engines, to_the_end};

const CAPACITY: u64 = 4;

/// Returns a channel whose sender has filled its lane.
fn full_channel(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (mut tx, rx) = engine.options().capacity(CAPACITY as usize).channel().unwrap();
    tx.send_batch(0..CAPACITY).unwrap();
    (tx, rx)
}

/// Has each of some new lanes send a message behind one of the lane before. Returns all handles.
macro_rules! chain {
    ($first:expr) => {{
        let mut handles = vec![$first];
        for value in 0..10 {
            handles.last_mut().unwrap().send(value).unwrap();
            handles.push(handles.last().unwrap().new_lane());
        }
        handles
    }};
}

#[test]
fn a_new_lane_is_empty_and_has_its_own_capacity() {
    let (tx, mut rx) = full_channel(&Engine::new());
    let mut second = tx.new_lane();
    assert_eq!((second.len(), second.stamped()), (0, Err(StampedError::NothingSent)));
    assert_eq!((CAPACITY..).find(|&value| second.try_send(value).is_err()), Some(2 * CAPACITY));
    assert!(read_all(&mut rx).into_iter().eq(0..2 * CAPACITY));
}

#[test]
fn a_new_lane_does_not_overtake_its_original() {
    for engine in engines().into_iter().chain([by_hand()]) {
        let ((tx, mut rx), group) = (engine.channel(), engine.group());
        let mut member = group.subscribe();
        let _senders = (chain!(tx), chain!(group.broadcaster()));
        engine.run_until_idle();
        assert!(read_all(&mut rx).into_iter().eq(0..10));
        assert!(read_all(&mut member).into_iter().eq(0..10));
    }
}

/// The new lane ends first, and a lane that ends reserves its numbers.
#[test]
fn a_new_lane_that_ends_at_once_does_not_overtake_its_original() {
    let (tx, mut rx) = full_channel(&Engine::new());
    tx.new_lane().send(CAPACITY).unwrap();
    assert!(read_all(&mut rx).into_iter().eq(0..=CAPACITY));
}

#[test]
fn new_lane_waits_for_no_shard() {
    to_the_end(|| {
        for engine in [Engine::new(), by_hand()] {
            let (early, mut rx) = engine.channel();
            // The later lane gets the lower id, by which a pass would serve it first.
            let mut tx = early.new_lane();
            tx.send(0).unwrap();
            drop(early);
            engine.run_until_idle();
            let _senders = hold_shard(&rx.address(), || chain!(tx));
            engine.run_until_idle();
            assert!(read_all(&mut rx).into_iter().eq([0].into_iter().chain(0..10)));
        }
    });
}

#[test]
fn the_last_sender_closes_the_receiver() {
    let (tx, mut rx) = full_channel(&Engine::new());
    let second = tx.new_lane();
    drop(tx);
    assert_eq!(
        (read_all(&mut rx).len() as u64, rx.try_recv()),
        (CAPACITY, Err(TryRecvError::Empty))
    );
    drop(second);
    assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
}

#[test]
fn after_an_end_a_new_lane_is_closed_and_no_message_is_lost() {
    let is_refused = |tx: &Sender<u64>| tx.new_lane().is_closed() && tx.new_lane().send(0).is_err();
    let sent = Vec::from_iter(0..CAPACITY);

    let (tx, mut rx) = full_channel(&Engine::new());
    rx.close();
    assert!(is_refused(&tx) && read_all(&mut rx) == sent);

    let (tx, rx) = full_channel(&Engine::new());
    assert!(rx.into_unread() == sent && is_refused(&tx));

    let engine = Engine::new();
    let (tx, mut rx) = full_channel(&engine);
    assert!(!engine.close(Duration::ZERO).is_clean());
    assert!(is_refused(&tx) && read_all(&mut rx) == sent);
}

#[test]
fn each_thread_that_goes_on_in_new_lanes_keeps_its_order() {
    const THREADS: usize = 4;
    const MESSAGES: usize = 500;
    for capacity in [1, 16] {
        let (tx, rx) = Engine::builder().capacity(capacity).build().unwrap().channel();
        let threads =
            Vec::from_iter(lanes![tx; THREADS].into_iter().enumerate().map(|(nth, mut tx)| {
                thread::spawn(move || {
                    for index in 0..MESSAGES {
                        tx.send((nth, index)).unwrap();
                        if index % 3 != 0 {
                            tx = tx.new_lane();
                        }
                    }
                })
            }));

        let mut counts = [0; THREADS];
        for (_, (nth, index)) in rx {
            assert_eq!(std::mem::replace(&mut counts[nth], index + 1), index);
        }
        assert_eq!(counts, [MESSAGES; THREADS]);
        threads.into_iter().for_each(|thread| thread.join().unwrap());
    }
}

#[test]
fn a_weak_sender_has_the_order_of_its_lane_and_does_not_keep_it_open() {
    let (tx, mut rx) = Engine::new().channel();
    let jobs = tx.into_shared();
    let weak = jobs.downgrade().clone();
    jobs.send_batch(0..500).unwrap();
    weak.upgrade().unwrap().send(500).unwrap();

    let upgraded = weak.upgrade().unwrap();
    drop(jobs);
    assert!(read_all(&mut rx).into_iter().eq(0..=500) && !rx.is_closed());
    drop(upgraded);
    assert!(weak.upgrade().is_none() && rx.is_closed());
}
