//! Beside traffic, a watcher sweeps for the waiters of the clock. When its watch ends, the lanes' flags take over.

use loom::thread;
use mainspring::{Seq, parts};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;
use crate::shards::used_channel;

models! {
    a_watcher_learns_of_unread_messages, 2, 300;
    a_waiter_that_comes_as_a_watch_ends_gets_the_flags, 2, 20;
    a_pass_as_a_watch_ends_leaves_the_flags_set, 2, 300;
}

/// The pass of the second message asks the waiter to watch. Its watch begins and ends beside the others.
fn a_watcher_learns_of_unread_messages() {
    must_reach(&["a watcher"]);
    let engine = engine(4, 4);
    let (mut tx, _rx) = used_channel(&engine);
    let clock = engine.clock();
    let waiter = thread::spawn(move || clock.wait_for(Seq::new(4)));
    for value in 2..=4 {
        tx.send(value).unwrap();
        if parts::has_watcher(&engine) {
            reach("a watcher");
        }
    }
    assert_eq!(waiter.join().unwrap(), Ok(Seq::new(4)));
}

fn a_waiter_that_comes_as_a_watch_ends_gets_the_flags() {
    let engine = engine(2, 2);
    let (mut tx, _rx) = used_channel(&engine);
    let clock = engine.clock();
    let waiter =
        parts::while_watching(&engine, || thread::spawn(move || clock.wait_for(Seq::new(2))));
    tx.send(2).unwrap();
    assert_eq!(waiter.join().unwrap(), Ok(Seq::new(2)));
}

/// The pass may clear the lane's flag, since it has found a watcher when it began.
fn a_pass_as_a_watch_ends_leaves_the_flags_set() {
    let engine = engine(4, 4);
    let (mut tx, _rx) = used_channel(&engine);
    let clock = engine.clock();
    let waiter = thread::spawn(move || clock.wait_for(Seq::new(3)));
    let passing = parts::while_watching(&engine, || {
        thread::spawn(move || (parts::send_with_pass(&mut tx, 2), tx))
    });
    let (_, mut tx) = passing.join().unwrap();
    tx.send(3).unwrap();
    assert_eq!(waiter.join().unwrap(), Ok(Seq::new(3)));
}
