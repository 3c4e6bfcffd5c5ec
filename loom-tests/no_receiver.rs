//! A receiver that closes itself or goes, beside senders that send, join, end, hold a permit, or wait for that.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_core::Stream;
use loom::thread;
use mainspring::{Seq, TryRecvError};

use crate::harness::{models, must_reach, reach};
use crate::isolation::while_suspended;
use crate::promises::engine;
use crate::shards::used_channel;
use crate::tasks::{ThreadWaker, block_on, poll};

models! {
    a_first_message_is_received_or_refused_by_a_receiver_that_closes, 2, 20;
    a_receiver_closes_beside_a_clone_that_comes_and_goes, 2, 20;
    a_suspended_close_meets_the_end_of_an_unused_clone, 1, 10;
    a_receiver_that_closes_joins_no_group, 2, 10;
    a_message_is_received_or_refused_by_a_follower_that_closes, 2, 10;
    a_sender_wakes_when_its_receiver_goes, 2, 10;
    a_shared_sender_wakes_when_it_is_fenced, 2, 10;
    a_shared_broadcaster_wakes_when_its_last_member_goes, 2, 10;
    a_publisher_wakes_when_its_last_reader_goes, 2, 5;
    a_publisher_wakes_when_a_close_begins, 2, 5;
    a_wait_for_the_end_outlasts_a_stamped_call, 1, 10;
    a_handle_gets_the_message_of_its_abandoned_stream, 2, 10;
    a_permit_is_sent_beside_a_stamped_call, 3, 10;
    a_shared_broadcaster_wakes_for_a_free_slot, 2, 10;
    a_shared_broadcaster_wakes_beside_a_permit, 2, 10;
}

fn a_first_message_is_received_or_refused_by_a_receiver_that_closes() {
    must_reach(&["received", "refused"]);
    let (tx, mut rx) = used_channel(&engine(2, 2));
    let mut clone = tx.new_lane();
    drop(tx);
    let sender = thread::spawn(move || (clone.send(1).is_ok(), clone));
    rx.close();
    let (is_sent, _clone) = sender.join().unwrap();
    reach(if is_sent { "received" } else { "refused" });
    assert_eq!(rx.try_recv().is_ok(), is_sent);
    assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
}

fn a_receiver_closes_beside_a_clone_that_comes_and_goes() {
    let (tx, mut rx) = used_channel(&engine(2, 2));
    let cloning = thread::spawn(move || {
        drop(tx.new_lane());
        [tx.new_lane(), tx]
    });
    rx.close();
    let senders = cloning.join().unwrap();
    assert!(senders.iter().all(|tx| tx.is_closed()));
    assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
}

/// The receiver can have posted the join of the clone, and not noted that yet. The passes make the lane idle.
fn a_suspended_close_meets_the_end_of_an_unused_clone() {
    let engine = mainspring::parts::idle_at_once(mainspring::Engine::builder()).build().unwrap();
    let (tx, rx) = used_channel(&engine);
    let (clone, jobs) = (tx.new_lane(), rx.into_shared());
    let closing = jobs.clone();
    while_suspended(
        move || closing.close(),
        || {
            (0..2).for_each(|_| _ = mainspring::parts::pass_each_shard(&engine));
            drop(clone);
        },
    );
    assert_eq!(jobs.try_recv(), Err(TryRecvError::Closed));
}

fn a_receiver_that_closes_joins_no_group() {
    must_reach(&["joined", "refused"]);
    let engine = engine(2, 2);
    let (group, mut rx) = (engine.group::<u64>(), engine.receiver());
    let (address, _all) = (rx.address(), group.broadcaster());
    let joining = thread::spawn(move || (group.join(&address).is_ok(), group));
    rx.close();
    let (has_joined, group) = joining.join().unwrap();
    reach(if has_joined { "joined" } else { "refused" });
    assert!(group.is_empty());
    assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
}

fn a_message_is_received_or_refused_by_a_follower_that_closes() {
    must_reach(&["received", "refused"]);
    let (mut forwarder, mut rx) = mainspring::Follower::new().channel();
    let forwarding = thread::spawn(move || (forwarder.forward(Seq::new(1), 1).is_ok(), forwarder));
    rx.close();
    let (is_sent, _forwarder) = forwarding.join().unwrap();
    reach(if is_sent { "received" } else { "refused" });
    assert_eq!(rx.try_recv().is_ok(), is_sent);
    assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
}

fn a_sender_wakes_when_its_receiver_goes() {
    let (mut tx, rx) = used_channel(&engine(2, 2));
    let dropping = thread::spawn(move || drop(rx));
    assert!(tx.wait_closed(Duration::MAX));
    dropping.join().unwrap();
}

fn a_shared_sender_wakes_when_it_is_fenced() {
    let engine = engine(2, 2);
    let (tx, _rx) = used_channel(&engine);
    let (source, tx) = ([tx.source()], tx.into_shared());
    let fencing = thread::spawn(move || drop(engine.marker().fence(&source)));
    block_on(Box::pin(tx.closed()));
    fencing.join().unwrap();
}

fn a_shared_broadcaster_wakes_when_its_last_member_goes() {
    let group = engine(2, 2).group::<u64>();
    let (member, all) = (group.subscribe(), group.broadcaster().into_shared());
    let dropping = thread::spawn(move || drop(member));
    assert!(all.wait_no_members(Duration::MAX));
    dropping.join().unwrap();
}

fn a_publisher_wakes_when_its_last_reader_goes() {
    let slot = engine(2, 2).slot::<u64>();
    let (publisher, latest) = (slot.publisher(), slot.latest());
    let dropping = thread::spawn(move || drop(latest));
    assert!(publisher.wait_closed(Duration::MAX));
    dropping.join().unwrap();
}

/// The unread message keeps the close from finishing.
fn a_publisher_wakes_when_a_close_begins() {
    let engine = engine(2, 2);
    let (mut tx, _rx) = used_channel(&engine);
    tx.send(1).unwrap();
    let slot = engine.slot::<u64>();
    let (publisher, _latest) = (slot.publisher(), slot.latest());
    let waiting = thread::spawn(move || (publisher.wait_closed(Duration::MAX), publisher));
    let mut close = Box::pin(engine.close_async(Duration::MAX));
    assert!(poll(&mut close, &ThreadWaker::new()).is_pending());
    assert!(waiting.join().unwrap().0);
}

/// The receiver can number the message before the queue first looks for that number. The queue has to park again.
fn a_wait_for_the_end_outlasts_a_stamped_call() {
    let (tx, mut rx) = used_channel(&engine(2, 2));
    let (tx, waker) = (tx.into_shared(), ThreadWaker::new());
    let (mut closed, clone) = (Box::pin(tx.closed()), tx.clone());
    (0..2).for_each(|_| assert!(poll(&mut closed, &waker).is_pending()));
    while_suspended(move || _ = clone.send_stamped(1).unwrap(), || _ = rx.try_recv());

    assert_eq!(Arc::strong_count(&waker), 2, "the task has not parked");
    drop(rx);
    assert_eq!(Arc::strong_count(&waker), 1, "the task was not woken");
}

/// The sender offers the first message to the stream, before or while the same handle calls `recv`.
fn a_handle_gets_the_message_of_its_abandoned_stream() {
    let (mut tx, rx) = used_channel(&engine(2, 2));
    let mut rx = rx.into_shared();
    let mut next = poll_fn(|cx| Pin::new(&mut rx).poll_next(cx));
    assert!(poll(&mut next, &ThreadWaker::new()).is_pending());
    let sending = thread::spawn(move || (tx.send_batch([1, 2]).is_ok(), tx));
    assert_eq!(rx.recv().unwrap().1, 1);
    let _tx = sending.join().unwrap();
    assert_eq!(rx.try_recv().unwrap().1, 2);
}

/// The stamped call has to learn the number of its own value, not that of the permit's.
fn a_permit_is_sent_beside_a_stamped_call() {
    must_reach(&["before", "behind"]);
    let (tx, mut rx) = used_channel(&engine(2, 2));
    let tx = tx.into_shared();
    let (permit, clone) = (tx.reserve().unwrap(), tx.clone());
    let stamping = thread::spawn(move || clone.send_stamped(1).unwrap());
    permit.send(2).unwrap();
    let stamped = stamping.join().unwrap();
    reach(if stamped == Seq::new(2) { "behind" } else { "before" });
    assert!([rx.try_recv(), rx.try_recv()].contains(&Ok((stamped, 1))));
}

/// The member frees the slot, and sends the value that waits.
fn a_shared_broadcaster_wakes_for_a_free_slot() {
    let group = engine(1, 2).group();
    let (mut member, all) = (group.subscribe(), group.broadcaster().into_shared());
    all.send_stamped(1).unwrap();
    let reading = thread::spawn(move || (member.try_recv(), member));
    all.send(2).unwrap();
    let (first, mut member) = reading.join().unwrap();
    assert_eq!([first, member.try_recv()], [Ok((Seq::new(1), 1)), Ok((Seq::new(2), 2))]);
}

/// The lane is full although it holds only one message.
fn a_shared_broadcaster_wakes_beside_a_permit() {
    let group = engine(2, 2).group::<u64>();
    let (mut member, all) = (group.subscribe(), group.broadcaster().into_shared());
    let _permit = all.reserve().unwrap();
    all.send_stamped(1).unwrap();
    let reading = thread::spawn(move || (member.try_recv(), member));
    all.send(2).unwrap();
    assert_eq!(reading.join().unwrap().1.try_recv(), Ok((Seq::new(2), 2)));
}
