//! A receiver that closes itself or goes, beside senders that send, join, end, hold a permit, or wait for that.

use std::time::Duration;

use loom::thread;
use mainspring::{Seq, TryRecvError};

use crate::harness::{models, must_reach, reach};
use crate::isolation::while_suspended;
use crate::promises::engine;
use crate::shards::used_channel;
use crate::tasks::block_on;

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
    a_permit_is_sent_beside_a_stamped_call, 3, 10;
    a_shared_broadcaster_wakes_for_a_free_slot, 2, 10;
}

fn a_first_message_is_received_or_refused_by_a_receiver_that_closes() {
    must_reach(&["received", "refused"]);
    let (tx, mut rx) = used_channel(&engine(2, 2));
    let mut clone = tx.clone();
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
        drop(tx.clone());
        [tx.clone(), tx]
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
    let (clone, jobs) = (tx.clone(), rx.into_shared());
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
