//! The thread of `Drive::Thread`: it misses no message while it parks, and it ends with its engine.
//!
//! A thread that stays parked at the end of a model is a deadlock for loom.

use std::time::Duration;

use loom::thread;
use mainspring::{Drive, Engine, Idle, Seq};

use crate::harness::models;
use crate::shards::used_channel;

models! {
    a_parking_dispatcher_thread_misses_no_message, 2, 10_000;
    a_parking_dispatcher_thread_misses_no_first_message, 2, 2000;
    a_dispatcher_thread_wakes_a_parked_receiver, 1, 8000;
    a_dispatcher_thread_wakes_for_its_end, 2, 10;
    a_dispatcher_thread_ends_with_a_close, 2, 500;
}

fn with_thread() -> Engine {
    Engine::builder().capacity(2).drive(Drive::thread(Idle::Park)).build().unwrap()
}

/// Polls the clock. A waiter for the clock would have the messages numbered itself.
fn poll_until(engine: &Engine, seq: Seq) {
    let clock = engine.clock();
    let has_reached = (0..20).any(|_| {
        thread::yield_now();
        clock.now() >= seq
    });
    assert!(has_reached, "the dispatcher thread has missed a message");
}

/// The receiver does not read, and the lane's flag may be clear when the thread begins to park.
fn a_parking_dispatcher_thread_misses_no_message() {
    let engine = with_thread();
    let (mut tx, _rx) = used_channel(&engine);
    let before = engine.clock().now();
    tx.send(1).unwrap();
    poll_until(&engine, Seq::new(before.get() + 1));
    drop(engine);
}

/// The sweeper does not know the lane yet.
fn a_parking_dispatcher_thread_misses_no_first_message() {
    let engine = with_thread();
    let (mut tx, _rx) = engine.channel();
    tx.send(1).unwrap();
    poll_until(&engine, Seq::new(1));
    drop(engine);
}

/// The thread can number the message, or end, while the receiver parks.
fn a_dispatcher_thread_wakes_a_parked_receiver() {
    let engine = with_thread();
    let (mut tx, mut rx) = engine.channel();
    let sender = thread::spawn(move || {
        tx.send(0).unwrap();
        drop(engine);
        tx
    });
    assert_eq!(rx.recv().unwrap().1, 0);
    let _tx = sender.join().unwrap();
}

/// No claim wakes the thread, but only the drop of the last handle.
fn a_dispatcher_thread_wakes_for_its_end() {
    drop(with_thread());
}

/// The handle stays, so only the close can end the thread.
fn a_dispatcher_thread_ends_with_a_close() {
    let engine = with_thread();
    drop(engine.close(Duration::ZERO));
    std::mem::forget(engine);
}
