//! How subscriptions begin and end: nothing from before, nothing lost at the start, and the rest is finished.

use std::thread;
use std::time::Duration;

use mainspring::node::{ReachedError, Unreached};
use mainspring::{Drive, Engine, Reason, SendTimeoutError, TrySendError};

use super::support::{LONG, Nodes, connect, done, messages_of, pair, read_to_end};
use crate::effort::repeats;

#[test]
fn a_topic_that_is_opened_has_the_subscriptions_that_wait_for_it() {
    let (here, there) = pair();
    for name in (0..20).map(|number| format!("answers {number}")) {
        let answers = here.topic::<u32>(&name).unwrap();
        let mut receiver = answers.subscribe().unwrap();
        done(answers.attached(&receiver, LONG)).unwrap();
        there.topic::<u32>(&name).unwrap().broadcaster().send(7).unwrap();
        assert_eq!(receiver.recv_timeout(LONG).unwrap().1, 7);
    }
}

#[test]
fn a_new_node_finds_all_running_subscribers() {
    let nodes = Nodes::new();
    let seed = nodes.start("seed", &[]);
    let workers = ["a", "b", "c"].map(|name| nodes.start(name, &[seed.address()]));
    let _receivers = workers.each_ref().map(|node| {
        let topic = node.topic::<u32>("jobs").unwrap();
        let receiver = topic.subscribe().unwrap();
        done(topic.attached(&receiver, LONG)).unwrap();
        receiver
    });
    let boss = nodes.start("boss", &[seed.address()]);
    let topic = boss.topic::<u32>("jobs").unwrap();
    done(topic.wait_for_running_subscribers(LONG)).unwrap();
    assert_eq!(topic.subscribers().len(), 3);
}

#[test]
fn both_waits_name_the_node_of_a_refused_subscription() {
    let (here, there) = pair();
    let _connected = connect::<u32>(&here, &there);
    let topic = here.topic_options().schema("new").open::<u32>("jobs").unwrap();
    let remote = there.topic_options().schema("old").open::<u32>("jobs").unwrap();
    let (receiver, brief) = (remote.subscribe().unwrap(), Duration::from_millis(300));
    let unreached = [&here, &there].map(|node| Err(Unreached::Nodes(vec![node.id().clone()])));
    let waits = [remote.attached(&receiver, brief), topic.wait_for_running_subscribers(brief)];
    assert_eq!(waits.map(done), unreached);
}

#[test]
fn a_new_subscription_gets_nothing_from_before() {
    let (here, there) = pair();
    let mut sender = here.topic::<u32>("messages").unwrap().broadcaster();
    sender.send_batch(0..10).unwrap();
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let old = sender.stamped().unwrap();
    sender.send(10).unwrap();
    assert_eq!(receiver.recv_timeout(LONG).unwrap().1, 10);
    assert_eq!((topic.stats().unheard, receiver.missed()), (10, 0));
    let reached = there.topic::<u32>("messages").unwrap().reached(&receiver, here.id(), old);
    assert_eq!(done(reached), Err(ReachedError::Interrupted));
    assert_eq!(done(there.cluster_stats())[0].topics[0].unheard, 10);
}

#[test]
fn a_new_subscription_gets_nothing_that_only_lacks_its_number() {
    let engine = Engine::builder().drive(Drive::manual(|| ())).build().unwrap();
    let node = Nodes::new().builder("here", &[]).start(&engine).unwrap();
    let topic = node.topic::<u32>("messages").unwrap();
    let (mut sender, mut outbox) = (topic.broadcaster(), engine.outbox());
    let all = outbox.add_group(topic.group()).unwrap();
    let mut send = |number| sender.send(number).and_then(|()| outbox.send_all(all, number));
    send(1).unwrap();
    let mut receiver = topic.subscribe().unwrap();
    send(2).unwrap();
    engine.run_until_idle();
    let got: Vec<_> = std::iter::from_fn(|| receiver.try_recv().ok()).map(|it| it.1).collect();
    assert_eq!((got, topic.stats().unheard), (vec![2, 2], 2));
}

#[test]
fn a_publisher_loses_nothing_between_two_subscribers() {
    let (here, there) = pair();
    let topic = here.topic::<u32>("messages").unwrap();
    let (mut publisher, mut undelivered) = (topic.publisher(), topic.undelivered());
    assert_eq!(publisher.try_send(0), Err(TrySendError::NoMember(0)));
    assert_eq!(publisher.send_or_return(0).unwrap_err().reason, Reason::NoMember);
    assert_eq!(publisher.send_timeout(0, Duration::ZERO), Err(SendTimeoutError::Timeout(0)));

    // Until the node has left.
    let sending = thread::spawn(move || (0..).find(|&number| publisher.send(number).is_err()));
    let mut known = Vec::new();
    for _ in 0..10 {
        let mut receiver = there.topic::<u32>("messages").unwrap().subscribe().unwrap();
        known.extend(receiver.messages().take(100).map(|(_, number)| number));
        drop(receiver);
        done(topic.flush()).unwrap_err();
        known.extend(messages_of(&mut undelivered));
    }
    done(here.leave(LONG));
    known.extend(messages_of(&mut undelivered));
    known.sort_unstable();
    known.dedup();
    assert!(known.into_iter().eq(0..sending.join().unwrap().unwrap()));
    assert_eq!(topic.stats().unheard, 0);
}

#[test]
fn a_publisher_that_waits_ends_with_the_engine() {
    let node = Nodes::new().start("here", &[]);
    let mut publisher = node.topic::<u32>("messages").unwrap().publisher();
    let sending = thread::spawn(move || publisher.send_timeout(7, LONG));
    assert_eq!(node.engine().close(LONG).left, []);
    assert_eq!(sending.join().unwrap(), Err(SendTimeoutError::Closed(7)));
}

#[test]
fn a_worker_that_leaves_delivers_its_answers() {
    let (gateway, worker) = pair();
    let mut answers = gateway.topic::<u32>("answers").unwrap().subscribe().unwrap();
    let (requests, inbox) = connect::<u32>(&gateway, &worker);
    let [checked, replies] = ["checked", "answers"].map(|name| worker.topic::<u32>(name).unwrap());
    done(replies.wait_for_subscribers(1)).unwrap();
    let second_step = checked.subscribe().unwrap();
    requests.broadcaster().send_batch(0..3000).unwrap();

    let left = worker.leave(LONG);
    for (mut inbox, topic) in [(inbox, &checked), (second_step, &replies)] {
        let mut sender = topic.broadcaster();
        thread::spawn(move || inbox.messages().for_each(|(_, it)| sender.send(it).unwrap()));
    }
    for number in 0..3000 {
        assert_eq!(answers.recv_timeout(LONG).unwrap().1, number);
    }
    assert!(answers.try_recv().is_err());
    assert!(done(left) && done(worker.leave(LONG)));
    assert!(done(gateway.leave(LONG)));
    assert_eq!((read_to_end(&mut answers).len(), answers.missed()), (0, 0));
}

#[test]
fn a_node_that_has_left_accepts_no_message() {
    let node = Nodes::new().start("here", &[]);
    let topic = node.topic::<u32>("messages").unwrap();
    let (mut sender, mut outbox) = (topic.broadcaster(), node.engine().outbox());
    let all = outbox.add_group(topic.group()).unwrap();
    outbox.send_all(all, 0).unwrap();
    assert!(done(node.leave(Duration::ZERO)));
    assert!(sender.send(1).is_err() && topic.broadcaster().send(2).is_err());
    assert!(outbox.send_all(all, 3).is_err() && topic.publisher().send(4).is_err());
}

#[test]
fn a_leave_with_unfinished_work_fails() {
    let (here, there) = pair();
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let mut undelivered = topic.undelivered();
    topic.broadcaster().send_batch(0..3).unwrap();
    receiver.messages().nth(1).unwrap();
    assert!(!done(there.leave(Duration::from_millis(50))));
    done(topic.flush()).unwrap_err();
    assert_eq!(messages_of(&mut undelivered), [1, 2]);
}

#[test]
fn one_subscription_drains_while_another_goes_on() {
    let (here, there) = pair();
    let (topic, mut first) = connect::<u32>(&here, &there);
    let remote = there.topic::<u32>("messages").unwrap();
    let mut second = remote.subscribe_with_origin().unwrap();
    done(topic.wait_for_subscribers(2)).unwrap();
    topic.broadcaster().send_batch(0..3000).unwrap();

    let drained = remote.drain(&first);
    assert_eq!(read_to_end(&mut first), Vec::from_iter(0..3000));
    assert!(done(drained));
    topic.broadcaster().send(3000).unwrap();
    assert_eq!(second.messages().nth(3000).unwrap().1.message, 3000);

    let drained = remote.drain(&second);
    drop(second); // with the last message
    assert!(!done(drained));
    assert_eq!(topic.stats().undelivered, 1);
}

#[test]
fn a_subscriber_that_closes_gets_what_was_sent_and_counts_no_more() {
    let (here, there) = pair();
    let topic = here.topic::<u32>("messages").unwrap();
    let all = topic.broadcaster().into_shared();
    for node in [&here, &there] {
        let theirs = node.topic::<u32>("messages").unwrap();
        let (mut bare, mut tagged) =
            (theirs.subscribe().unwrap(), theirs.subscribe_with_origin().unwrap());
        done(topic.wait_for_subscribers(2)).unwrap();
        bare.keep_open().unwrap();
        all.send_batch(0..500).unwrap();
        bare.close();
        tagged.close();
        assert_eq!(read_to_end(&mut bare), Vec::from_iter(0..500));
        assert_eq!(read_to_end(&mut tagged).len(), 500);
        assert!(all.wait_no_members(LONG));
    }
    assert_eq!(topic.stats().undelivered, 0);
}

#[test]
fn a_subscriber_that_closes_ends_its_other_senders_also_if_its_node_leaves_meanwhile() {
    for leaves in [false, true] {
        let (here, there) = pair();
        let (topic, mut receiver) = connect::<u32>(&here, &there);
        let mut own = there.engine().sender(&receiver.address()).unwrap();
        // More than the subscriber's lane holds, so that the drain waits for the reader.
        topic.broadcaster().send_batch(0..1500).unwrap();
        own.send(u32::MAX).unwrap();
        receiver.close();
        if leaves {
            drop(there);
        }
        assert!(read_to_end(&mut receiver).contains(&u32::MAX));
        assert!(own.send(0).is_err());
    }
}

#[test]
fn a_subscriber_that_has_to_leave_the_group_gets_the_rest_and_closes() {
    let (here, there) = pair();
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    topic.broadcaster().send_batch(0..3000).unwrap();
    assert!(topic.group().leave(&topic.subscribers()[0].address));
    assert_eq!(read_to_end(&mut receiver), Vec::from_iter(0..3000));
    assert_eq!((receiver.missed(), topic.stats().undelivered), (0, 0));
}

#[test]
fn a_local_subscriber_that_leaves_the_group_gets_the_rest_and_counts_no_more() {
    let node = Nodes::new().start("here", &[]);
    let topic = node.topic::<u32>("messages").unwrap();
    let (mut receiver, mut publisher) = (topic.subscribe().unwrap(), topic.publisher());
    publisher.send(1).unwrap();
    assert!(topic.group().leave(&receiver.address()));
    assert!(!topic.group().leave(&receiver.address()));
    assert_eq!(receiver.try_recv().unwrap().1, 1);
    assert_eq!(topic.wait_for_subscribers(1).wait_timeout(Duration::ZERO), None);
}

#[test]
fn an_idle_outbox_keeps_no_drained_subscriber_open() {
    let node = Nodes::new().start("here", &[]);
    let topic = node.topic::<u32>("messages").unwrap();
    let (mut receiver, mut outbox) = (topic.subscribe().unwrap(), node.engine().outbox());
    let workers = outbox.add_group(topic.group()).unwrap();
    outbox.send_next(workers, 1).unwrap();
    let drained = topic.drain(&receiver);
    assert_eq!(read_to_end(&mut receiver), [1]);
    assert!(done(drained));
    assert_eq!(outbox.send_next(workers, 2).unwrap_err().reason, Reason::NoMember);
}

#[test]
fn a_busy_outbox_loses_nothing_to_subscribers_that_drain() {
    let count = repeats(100_000) as u32;
    let node = Nodes::new().start("here", &[]);
    let topic = node.topic_options().capacity(16).open::<Box<u32>>("messages").unwrap();
    let (mut receiver, mut outbox) = (topic.subscribe().unwrap(), node.engine().outbox());
    let workers = outbox.add_group(topic.group()).unwrap();
    thread::spawn(move || {
        (0..count).for_each(|it| outbox.send_next(workers, it.into()).unwrap());
    });
    let mut got = Vec::new();
    while got.len() < count as usize {
        got.push(receiver.recv_timeout(LONG).unwrap().1);
        let next = topic.subscribe().unwrap();
        drop(topic.drain(&receiver));
        got.extend(read_to_end(&mut std::mem::replace(&mut receiver, next)));
    }
    got.sort_unstable();
    assert!(got.into_iter().map(|it| *it).eq(0..count));
}
