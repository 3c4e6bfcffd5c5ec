//! What topics promise: each message once, in order, on one clock.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use mainspring::node::{Ended, Event, Received, TopicError, Undeliverable};
use mainspring::{Engine, Event as EngineEvent, Seq};

use super::support::{LONG, Nodes, connect, start};

#[test]
fn each_subscriber_gets_the_messages_of_all_nodes_in_order() {
    let nodes = Nodes::new();
    let first = start(nodes.builder("a", &[]));
    let second = start(nodes.builder("b", &[first.address()]));
    let third = start(nodes.builder("c", &[first.address()]));
    let all = [&first, &second, &third];
    let topics = all.map(|node| node.topic::<(u32, u64)>("numbers").unwrap());
    let receivers = topics.each_ref().map(|topic| topic.subscribe().unwrap());
    for topic in &topics {
        assert!(topic.wait_for_subscribers(3).wait_timeout(LONG).is_some());
    }
    let senders = topics.each_ref().map(|topic| topic.broadcaster());
    std::thread::scope(|scope| {
        for (from, mut sender) in senders.into_iter().enumerate() {
            scope.spawn(move || {
                (0..5000).for_each(|number| sender.send((from as u32, number)).unwrap());
            });
        }
        for mut receiver in receivers {
            scope.spawn(move || {
                let mut next = [0; 3];
                for _ in 0..15_000 {
                    let (_, (from, number)) = receiver.recv_timeout(LONG).unwrap();
                    assert_eq!(number, next[from as usize]);
                    next[from as usize] += 1;
                }
            });
        }
    });
}

#[test]
fn equal_keys_reach_the_same_subscriber_from_every_node() {
    let nodes = Nodes::new();
    let first = nodes.start("a", &[]);
    let second = nodes.start("b", &[first.address()]);
    let topics = [&first, &second].map(|node| node.topic::<(u32, u64)>("work").unwrap());
    let mut receivers: Vec<_> =
        topics.iter().cycle().take(5).map(|topic| topic.subscribe().unwrap()).collect();
    for (from, topic) in topics.iter().enumerate() {
        assert!(topic.wait_for_subscribers(5).wait_timeout(LONG).is_some());
        let mut out = topic.group().subscribe(); // a member without an id of the topic does no harm
        assert!(out.try_recv().is_err());
        drop(out);
        let engine = [first.engine(), second.engine()][from];
        let mut out = engine.outbox();
        let work = out.add_group(topic.group()).unwrap();
        for key in 0..100 {
            out.send_keyed(work, &format!("key {key}"), (from as u32, key)).unwrap();
        }
    }
    let mut owners: BTreeMap<u64, Vec<(usize, u32)>> = BTreeMap::new();
    let mut got = 0;
    while got < 200 {
        for (index, receiver) in receivers.iter_mut().enumerate() {
            while let Ok((_, (from, key))) = receiver.recv_timeout(Duration::from_millis(20)) {
                owners.entry(key).or_default().push((index, from));
                got += 1;
            }
        }
    }
    assert_eq!(owners.len(), 100);
    for (key, owners) in owners {
        assert!(owners.iter().all(|(index, _)| *index == owners[0].0), "{key}: {owners:?}");
    }
}

#[test]
fn bytes_pass_through_and_origins_are_known() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let here = nodes.start("here", &[there.address()]);
    let mut receiver = there.topic::<Bytes>("raw").unwrap().subscribe_with_origin().unwrap();
    let topic = here.topic::<Bytes>("raw").unwrap();
    assert!(topic.wait_for_subscribers(1).wait_timeout(LONG).is_some());
    let mut sender = topic.broadcaster();
    for len in [0, 1, 127, 128, 20_000, 1 << 20] {
        let message = Bytes::from(vec![7; len]);
        let seq = sender.send_stamped(message.clone()).unwrap();
        let received = receiver.recv_timeout(LONG).unwrap().1;
        assert_eq!(received, Received { node: here.id().clone(), seq, message });
    }
    let mut local = there.topic::<Bytes>("raw").unwrap().broadcaster();
    let seq = local.send_stamped(Bytes::from_static(b"local")).unwrap();
    let received = receiver.recv_timeout(LONG).unwrap().1;
    assert_eq!((received.node, received.seq), (there.id().clone(), seq));
}

/// Read your writes: what was written on one node is read on another one.
#[test]
fn a_subscriber_knows_when_it_has_everything_up_to_a_remote_number() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let here = nodes.start("here", &[there.address()]);
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let remote = there.topic::<u32>("messages").unwrap();
    let mut sender = topic.broadcaster();
    for round in 0..50 {
        let written = sender.send_stamped(round).unwrap();
        // Nothing for this subscriber has the next number.
        let later = here.engine().marker().mark().unwrap();
        for seq in [written, later] {
            let mut reached = remote.reached(&receiver, here.id(), seq);
            let local = reached.wait_timeout(LONG).unwrap().unwrap();
            assert!(local > Seq::ZERO);
            if seq == written {
                assert_eq!(receiver.try_recv().unwrap().1, round);
                assert!(receiver.caught_up_to() >= local);
            }
        }
    }
    assert!(remote.reached(&receiver, there.id(), Seq::new(1)).wait_timeout(LONG).unwrap().is_ok());
}

#[test]
fn the_last_publisher_ends_and_another_begins() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let here = nodes.start("here", &[there.address()]);
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    for round in 0..3 {
        topic.broadcaster().send(round).unwrap(); // and is dropped
        assert_eq!(receiver.recv_timeout(LONG).unwrap().1, round);
    }
    // The topic itself keeps the receiver open.
    assert!(!receiver.is_closed());
    drop(there);
    assert!(receiver.recv_timeout(LONG).is_err());
    assert!(receiver.is_closed());
}

#[test]
fn what_is_not_handled_comes_back_with_a_reason() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let here = nodes.start("here", &[there.address()]);
    let options = here.topic_options().message_max(100);
    let topic = options.open::<String>("messages").unwrap();
    let mut undelivered = topic.undelivered();
    let (_, mut receiver) = connect::<String>(&here, &there);
    let mut sender = topic.broadcaster();
    sender.send("x".repeat(200)).unwrap();
    let too_large = undelivered.recv_timeout(LONG).unwrap().1;
    assert_eq!(too_large.reason, Undeliverable::TooLarge { len: 202 });
    assert_eq!(too_large.message.len(), 200);

    sender.send_batch((0..10).map(|number| number.to_string())).unwrap();
    for number in 0..4 {
        assert_eq!(receiver.recv_timeout(LONG).unwrap().1, number.to_string());
    }
    drop(receiver); // it has asked for the fourth, and not for the fifth
    for number in 3..10 {
        let message = undelivered.recv_timeout(LONG).unwrap().1;
        assert_eq!(message.message, number.to_string());
        assert_eq!(message.reason, Undeliverable::Ended(Ended::Dropped));
        assert_eq!(message.node, *there.id());
    }
    assert_eq!(here.stats().topics[0].undelivered, 8);
}

#[test]
fn a_removed_subscriber_is_gone_everywhere() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let here = nodes.start("here", &[there.address()]);
    let third = nodes.start("third", &[there.address()]);
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let other = third.topic::<u32>("messages").unwrap();
    assert!(other.wait_for_subscribers(1).wait_timeout(LONG).is_some());
    let mut sender = topic.broadcaster();
    // It does not read: in the end, the sender has to wait.
    while sender.send_timeout(1, Duration::from_millis(300)).is_ok() {}
    let slowest = topic.slowest().unwrap();
    assert_eq!(slowest.node, *there.id());
    assert!(slowest.behind > 1000);
    assert_eq!(sender.slowest().unwrap().member, slowest.address);
    assert!(topic.remove(&slowest.address));
    sender.send(2).unwrap();
    while receiver.recv_timeout(LONG).is_ok() {}
    assert!(receiver.is_closed());
    let mut events = third.events();
    while !other.subscribers().is_empty() {
        events.recv_timeout(LONG).unwrap(); // of the end of the subscription
    }
}

#[test]
fn a_node_leaves_when_its_messages_are_handled() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let here = nodes.start("here", &[there.address()]);
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    topic.broadcaster().send_batch(0..20_000).unwrap();
    let reading = std::thread::spawn(move || {
        let got: Vec<u32> = receiver.messages().map(|(_, number)| number).take(20_000).collect();
        assert!(got.into_iter().eq(0..20_000));
        receiver.try_recv().ok();
        receiver
    });
    assert!(here.leave(LONG).wait());
    let receiver = reading.join().unwrap();
    assert!(!receiver.is_closed()); // other nodes may still publish
    assert_eq!(here.topic::<u32>("messages").unwrap_err(), TopicError::Left);
    assert_eq!(topic.subscribe().unwrap_err(), TopicError::Left);
}

#[test]
fn a_closed_engine_ends_the_topics() {
    let nodes = Nodes::new();
    let engine = Engine::new();
    let here = nodes.builder("here", &[]).start(&engine).unwrap();
    let there = nodes.start("there", &[here.address()]);
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let mut events = there.events();
    topic.broadcaster().send(1).unwrap();
    assert!(engine.close(Duration::from_secs(1)).clock > Seq::ZERO);
    assert_eq!(receiver.recv_timeout(LONG).unwrap().1, 1);
    assert!(receiver.try_recv().is_err()); // so it has handled the last message
    loop {
        if let EngineEvent::Message(_, Event::Lost { node, .. }) =
            events.recv_event_timeout(LONG).unwrap()
        {
            assert_eq!(node, *here.id());
            break;
        }
    }
}
