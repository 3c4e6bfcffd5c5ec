//! A task parks, and a send wakes it, without a pass.

use std::task::Waker;

use mainspring::{Engine, Merge, parts};

use crate::support::channels::{known_lanes, small_engine, used_senders};
use crate::support::executors::{block_on, poll_until_asleep};
use crate::support::passes_in;
use crate::support::waiters::{WAITERS, park_and_thin_out};

/// Parks a future, calls `send`, and completes the future.
fn park_and_receive(mut receiving: impl Future + Unpin, send: impl FnOnce()) {
    poll_until_asleep(&mut receiving, Waker::noop());
    send();
    block_on(receiving);
}

#[test]
fn a_send_to_a_parked_receiver_runs_no_pass() {
    let engine = small_engine();
    let mut rx = engine.receiver();
    let mut senders = used_senders(&engine, &mut rx, 100);
    for nth in 0..1_000 {
        let send = || senders[nth % 100].send(0).unwrap();
        park_and_receive(rx.recv_async(), || assert_eq!(passes_in(&engine, send), 0));
    }
}

#[test]
fn a_first_message_to_a_parked_receiver_runs_no_pass() {
    let engine = small_engine();
    let mut rx = engine.receiver::<u64>();
    let mut senders: Vec<_> = (0..100).map(|_| engine.sender(&rx.address()).unwrap()).collect();
    for tx in &mut senders {
        let send = || tx.send(0).unwrap();
        park_and_receive(rx.recv_async(), || assert_eq!(passes_in(&engine, send), 0));
    }
}

#[test]
fn a_send_to_a_parked_merge_runs_no_pass() {
    let engine = small_engine();
    let mut receivers = [engine.receiver(), engine.receiver()];
    let mut senders = receivers.each_mut().map(|rx| used_senders(&engine, rx, 1).remove(0));
    let mut merge = Merge::new(receivers).unwrap();
    for nth in 0..10 {
        let send = || senders[nth % 2].send(0).unwrap();
        park_and_receive(merge.recv_async(), || assert_eq!(passes_in(&engine, send), 0));
    }
}

/// Each sender wakes the task directly, once it has learned to pass fences.
#[test]
fn a_task_with_several_senders_parks_without_a_pass() {
    let (mut senders, mut rx) = known_lanes(&Engine::new(), 12);
    let address = rx.address();
    let mut passes_for = |messages| {
        let passes = parts::shard_passes(&address);
        for value in 0..messages {
            park_and_receive(rx.recv_async(), || senders[value * 5 % 12].send(value).unwrap());
        }
        parts::shard_passes(&address) - passes
    };
    passes_for(100);
    assert!(passes_for(2_000) < 2_000 / 20);
}

#[test]
fn only_the_first_message_of_an_outbox_to_a_parked_target_needs_a_pass() {
    let engine = Engine::new();
    let (mut out, mut rx) = (engine.outbox(), engine.receiver());
    let target = out.add(&rx.address()).unwrap();
    // A sweep numbers this message now and then.
    let (mut unread, _never_reads) = engine.channel();
    unread.send(0).unwrap();

    let passes = engine.stats().passes;
    for value in 0..200 {
        park_and_receive(rx.recv_async(), || out.try_send(target, value).unwrap());
    }
    assert_eq!(engine.stats().passes, passes + 1);
}

#[test]
fn a_broadcast_to_many_parked_members_takes_no_pass_and_no_yield() {
    let engine = Engine::new();
    let mut speaker = engine.group::<u8>().broadcaster();
    let mut members = Vec::from_iter((0..WAITERS).map(|_| speaker.group().subscribe()));
    let _parked = park_and_thin_out(members.iter_mut().map(|it| it.recv_async()), Waker::noop());

    let before = (engine.stats().passes, parts::yields());
    speaker.send(7).unwrap();
    assert_eq!((engine.stats().passes, parts::yields()), before);
}

#[test]
fn the_readers_of_a_slot_park_without_a_pass() {
    let engine = Engine::new();
    let slot = engine.slot();
    let mut readers = vec![slot.latest(); WAITERS];
    for state in 0..2 {
        readers.iter_mut().for_each(|reader| _ = reader.read());
        let passes = engine.stats().passes;
        let _parked = park_and_thin_out(readers.iter_mut().map(|it| it.changed()), Waker::noop());
        assert_eq!(engine.stats().passes, passes);
        slot.publisher().publish(state).unwrap();
    }
}
