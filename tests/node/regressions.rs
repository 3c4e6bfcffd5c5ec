//! Faults that must not return. Some of these tests pause: they check that nothing happens meanwhile.

use std::time::{Duration, Instant};

use mainspring::cluster::Config;
use mainspring::node::{Event, ReachedError};
use mainspring::{Engine, Seq};

use super::support::{LONG, Nodes, behind_relay, connect, wait_for};

const SOON: Duration = Duration::from_secs(20);

#[test]
fn a_wait_for_subscribers_ends_with_the_node() {
    let node = Nodes::new().start("here", &[]);
    let topic = node.topic::<u32>("messages").unwrap();
    let mut waiting = topic.wait_for_subscribers(1);
    drop(node);
    assert!(waiting.wait_timeout(SOON).is_some());
}

#[test]
fn a_wait_for_a_far_number_holds_up_no_other_wait() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let here = nodes.start("here", &[there.address()]);
    let (topic, receiver) = connect::<u32>(&here, &there);
    let remote = there.topic::<u32>("messages").unwrap();
    let mut far = remote.reached(&receiver, here.id(), Seq::new(1 << 40));
    assert!(far.wait_timeout(Duration::from_millis(200)).is_none());
    drop(far);
    let written = topic.broadcaster().send_stamped(7).unwrap();
    let reached = remote.reached(&receiver, here.id(), written).wait_timeout(SOON);
    assert!(reached.is_some());
}

#[test]
fn a_flush_does_not_wait_for_the_reader_of_what_is_undelivered() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let here = nodes.start("here", &[there.address()]);
    let (topic, receiver) = connect::<u32>(&here, &there);
    let mut undelivered = topic.undelivered();
    topic.broadcaster().send_batch(0..5000).unwrap();
    let mut flushed = topic.flush();
    drop(receiver);
    let is_flushed = flushed.wait_timeout(SOON).is_some();
    let count =
        std::iter::from_fn(|| undelivered.recv_timeout(Duration::from_secs(1)).ok()).count();
    assert!(is_flushed, "{count} are undelivered");
}

#[test]
fn a_subscriber_that_pauses_keeps_its_subscription_over_a_new_connection() {
    let nodes = Nodes::new();
    let start = |name: &str, join: &[std::net::SocketAddr]| {
        let builder = nodes.builder(name, join).membership(Config::lan());
        behind_relay(builder.idle_timeout(Duration::from_millis(600)), &Engine::new())
    };
    let (there, relay) = start("there", &[]);
    let (here, way_back) = start("here", &[relay.address]);
    let _ = there.topic_options().capacity(8).open::<u32>("messages").unwrap();
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let mut events = here.events();
    topic.broadcaster().send_batch(0..1000).unwrap();
    assert_eq!(receiver.recv_timeout(SOON).unwrap().1, 0);
    for loss in [100, 0] {
        relay.lose(loss);
        way_back.lose(loss);
        let is_cut = loss > 0;
        wait_for(&mut events, |event| match event {
            Event::Disconnected { .. } => is_cut,
            Event::Connected { .. } => !is_cut,
            _ => false,
        });
    }
    // The subscriber is busy with its first message.
    let ended = std::iter::from_fn(|| events.recv_timeout(Duration::from_secs(12)).ok())
        .find(|(_, event)| matches!(event, Event::Unsubscribed { .. }));
    for number in 1..1000 {
        assert_eq!(receiver.recv_timeout(SOON).unwrap().1, number);
    }
    assert_eq!(ended, None); // the receiver was there all the time
}

#[test]
fn a_message_behind_a_gap_has_the_right_number() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let here = nodes.start("here", &[there.address()]);
    // The two nodes have different limits, so the first message is missing.
    let remote = there.topic_options().message_max(100).open::<String>("messages").unwrap();
    let mut receiver = remote.subscribe_with_origin().unwrap();
    let mut events = here.events();
    let topic = here.topic::<String>("messages").unwrap();
    let is_subscribed = |event: &Event| matches!(event, Event::Subscribed { .. });
    wait_for(&mut events, is_subscribed);
    let mut sender = topic.broadcaster();
    let lost = sender.send_stamped("x".repeat(200)).unwrap();
    let seq = sender.send_stamped("short".to_owned()).unwrap();
    let received = receiver.recv_timeout(SOON).unwrap().1;
    let reached = remote.reached(&receiver, here.id(), lost).wait_timeout(SOON);
    assert_eq!((received.seq, reached), (seq, Some(Err(ReachedError::Interrupted))));
}

/// The same without different limits: only the publisher holds the other node for down.
#[test]
fn a_subscriber_that_was_held_for_down_knows_that_it_has_missed_messages() {
    let nodes = Nodes::new();
    let patient = nodes.builder("there", &[]).membership(Config::lan());
    let (there, relay) = behind_relay(patient, &Engine::new());
    let (here, way_back) = behind_relay(nodes.builder("here", &[relay.address]), &Engine::new());
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let remote = there.topic::<u32>("messages").unwrap();
    let (mut events, mut undelivered) = (here.events(), topic.undelivered());
    let mut sender = topic.broadcaster();
    // The subscriber has its answer.
    assert!(remote.reached(&receiver, here.id(), Seq::new(1)).wait_timeout(SOON).is_some());
    relay.lose(100);
    way_back.lose(100);
    let lost = sender.send_stamped(1).unwrap();
    assert_eq!(undelivered.recv_timeout(LONG).unwrap().1.message, 1);
    relay.lose(0);
    way_back.lose(0);
    while events.try_recv().is_ok() {}
    wait_for(&mut events, |event| matches!(event, Event::Subscribed { .. }));
    sender.send(2).unwrap();
    assert_eq!(receiver.recv_timeout(SOON).unwrap().1, 2);
    assert_eq!(receiver.missed(), 1);
    let reached = remote.reached(&receiver, here.id(), lost).wait_timeout(SOON);
    assert_eq!(reached, Some(Err(ReachedError::Interrupted)));
}

#[test]
fn a_topic_of_a_closed_engine_does_not_panic() {
    let nodes = Nodes::new();
    let engine = Engine::new();
    let here = nodes.builder("here", &[]).start(&engine).unwrap();
    let topic = here.topic::<u32>("messages").unwrap();
    assert_eq!(engine.close(Duration::from_secs(1)).left, []);
    assert!(topic.subscribe().is_ok_and(|mut receiver| receiver.recv().is_err()));
    assert!(topic.subscribe_with_origin().is_err());
    assert!(topic.undelivered().recv().is_err());
    assert!(here.topic::<u32>("other").is_ok());
    let there = nodes.start("there", &[here.address()]);
    let _late = there.topic::<u32>("messages").unwrap().subscribe().unwrap();
    let mut events = there.events();
    wait_for(&mut events, |event| matches!(event, Event::Lost { .. }));
}

/// Fills the lanes to a subscriber that does not read, from several threads' broadcasters. Returns how many were sent.
fn fill(topic: &mainspring::node::Topic<u32>) -> (Vec<mainspring::Broadcaster<u32>>, usize) {
    let mut senders: Vec<_> = (0..4).map(|_| topic.broadcaster()).collect();
    let mut sent = 0;
    for sender in &mut senders {
        while sender.send_timeout(sent as u32, Duration::from_millis(100)).is_ok() {
            sent += 1;
        }
    }
    (senders, sent)
}

#[test]
fn each_message_of_several_senders_is_handled_or_undelivered() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let builder = nodes.builder("here", &[there.address()]).unhandled_max(1);
    let here = builder.start(&Engine::new()).unwrap();
    let (topic, receiver) = connect::<u32>(&here, &there);
    let (_senders, sent) = fill(&topic);
    let mut events = here.events();
    drop(receiver);
    wait_for(&mut events, |event| matches!(event, Event::Unsubscribed { .. }));
    assert_eq!(here.stats().topics[0].undelivered, sent as u64);
}

#[test]
fn each_message_that_was_sent_before_a_node_leaves_arrives() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let builder = nodes.builder("here", &[there.address()]).unhandled_max(1);
    let here = builder.start(&Engine::new()).unwrap();
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let mut undelivered = topic.undelivered();
    let (_senders, sent) = fill(&topic);
    let leaving = here.leave(LONG);
    let got = std::iter::from_fn(|| receiver.recv_timeout(Duration::from_secs(1)).ok()).count();
    let is_settled = leaving.wait();
    let came_back = std::iter::from_fn(|| undelivered.try_recv().ok()).count();
    assert_eq!((got + came_back, is_settled), (sent, true));
}

#[test]
fn what_was_just_sent_arrives_before_a_node_leaves() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    for round in 0..5 {
        let here = nodes.start(&format!("here {round}"), &[there.address()]);
        let (topic, mut receiver) = connect::<u32>(&here, &there);
        let mut senders: Vec<_> = (0..4).map(|_| topic.broadcaster()).collect();
        let reading = std::thread::spawn(move || {
            let mut got = 0;
            while receiver.recv_timeout(Duration::from_millis(500)).is_ok() {
                got += 1;
            }
            got
        });
        let mut sent = 0;
        for number in 0..100 {
            for sender in &mut senders {
                sender.send(number).unwrap();
                sent += 1;
            }
        }
        let is_settled = here.leave(LONG).wait();
        assert_eq!((reading.join().unwrap(), is_settled), (sent, true), "round {round}");
    }
}

#[test]
fn a_refused_subscription_gets_a_place_that_is_free_again() {
    let nodes = Nodes::new();
    let here = nodes.builder("here", &[]).subscriptions_max(1).start(&Engine::new()).unwrap();
    let there = nodes.start("there", &[here.address()]);
    let (topic, receiver) = connect::<u32>(&here, &there);
    let _second = there.topic::<u32>("messages").unwrap().subscribe().unwrap();
    let mut events = here.events();
    wait_for(&mut events, |event| matches!(event, Event::Refused { .. }));
    drop(receiver);
    wait_for(&mut events, |event| matches!(event, Event::Unsubscribed { .. }));
    assert!(topic.wait_for_subscribers(1).wait_timeout(LONG).is_some());
}

#[test]
fn a_wait_for_subscribers_does_not_count_one_that_has_gone() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let here = nodes.start("here", &[there.address()]);
    let (topic, receiver) = connect::<u32>(&here, &there);
    drop(receiver);
    wait_for(&mut here.events(), |event| matches!(event, Event::Unsubscribed { .. }));
    assert!(topic.subscribers().is_empty());
    assert!(topic.wait_for_subscribers(1).wait_timeout(Duration::from_millis(500)).is_none());
}

#[test]
fn a_node_leaves_in_time_though_nobody_reads_what_is_undelivered() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let here = nodes.start("here", &[there.address()]);
    let (topic, receiver) = connect::<u32>(&here, &there);
    let _undelivered = topic.undelivered();
    topic.broadcaster().send_batch(0..5000).unwrap();
    drop(receiver);
    wait_for(&mut here.events(), |event| matches!(event, Event::Unsubscribed { .. }));
    let began = Instant::now();
    let is_settled = here.leave(SOON).wait();
    assert!(began.elapsed() < SOON, "{is_settled} after {:?}", began.elapsed());
}

/// A third node removes a stuck subscriber, whose node has several threads.
#[test]
fn a_removal_elsewhere_does_not_stop_a_publisher() {
    let nodes = Nodes::new();
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(3).enable_all().build().unwrap();
    let there = nodes.builder("there", &[]).runtime(runtime.handle().clone());
    let there = there.start(&Engine::new()).unwrap();
    let here = nodes.start("here", &[there.address()]);
    let third = nodes.start("third", &[there.address()]);
    let topic = |node: &mainspring::node::Node| {
        node.topic_options().capacity(8).open::<bytes::Bytes>("messages").unwrap()
    };
    let (to_here, to_third, remote) = (topic(&here), topic(&third), topic(&there));
    let message = bytes::Bytes::from(vec![1; 50_000]);
    let mut events = [here.events(), third.events()];
    let began = Instant::now();
    for round in 0..40 {
        if began.elapsed() > Duration::from_secs(3) {
            break;
        }
        let receiver = remote.subscribe().unwrap();
        for topic in [&to_here, &to_third] {
            topic.wait_for_subscribers(1).wait_timeout(SOON).unwrap().unwrap();
        }
        let mut sender = to_here.broadcaster();
        while sender.send_timeout(message.clone(), Duration::from_millis(30)).is_ok() {}
        assert!(to_third.remove(&to_third.subscribers()[0].address));
        let until = Instant::now() + SOON;
        for events in &mut events {
            let next = || events.recv_timeout(until.saturating_duration_since(Instant::now())).ok();
            if !std::iter::from_fn(next).any(|(_, it)| matches!(it, Event::Unsubscribed { .. })) {
                let stats = here.stats().topics;
                std::mem::forget(here); // its end would wait for ever
                panic!("the publisher hangs in round {round}: {stats:?}");
            }
        }
        assert!(to_here.subscribers().is_empty());
        drop(receiver);
    }
}

/// The network fails for moments that are just long enough for a node to hold the other one for down.
#[test]
fn a_subscription_follows_a_node_that_was_held_for_down() {
    let nodes = Nodes::new();
    let hasty = Config { suspicion_periods: 0.0, ..super::support::hasty() };
    let start = |name: &str, join: &[std::net::SocketAddr]| {
        behind_relay(nodes.builder(name, join).membership(hasty.clone()), &Engine::new())
    };
    let (there, relay) = start("there", &[]);
    let (here, way_back) = start("here", &[relay.address]);
    let _receiver = here.topic::<u32>("messages").unwrap().subscribe().unwrap();
    let topic = there.topic::<u32>("messages").unwrap();
    let mut events = here.events();
    let mut downs = 0;
    for round in 0..10 {
        for loss in [100, 0] {
            relay.lose(loss);
            way_back.lose(loss);
            std::thread::sleep(Duration::from_millis(if loss > 0 {
                150 + 22 * round
            } else {
                600
            }));
        }
        while let Ok((_, event)) = events.try_recv() {
            downs += usize::from(matches!(event, Event::MemberDown { .. }));
        }
        let is_connected = || here.stats().peers.iter().any(|peer| peer.round_trip.is_some());
        if is_connected() && topic.subscribers().is_empty() {
            std::thread::sleep(Duration::from_secs(3));
            let is_deaf = is_connected() && topic.subscribers().is_empty();
            assert!(!is_deaf, "deaf in round {round}, after {downs} times down");
        }
    }
}

#[test]
fn a_subscriber_with_origins_has_what_its_own_node_has_reached() {
    let node = Nodes::new().start("here", &[]);
    let topic = node.topic::<u32>("messages").unwrap();
    let (mut receiver, mut sender) = (topic.subscribe_with_origin().unwrap(), topic.broadcaster());
    for number in 0..200 {
        let written = sender.send_stamped(number).unwrap();
        let local =
            topic.reached(&receiver, node.id(), written).wait_timeout(SOON).unwrap().unwrap();
        let (seq, received) = receiver.try_recv().unwrap();
        assert!(seq <= local && received.message == number);
    }
}

#[test]
fn a_node_that_has_left_is_not_dialled() {
    let nodes = Nodes::new();
    // The promise has to outlast the membership's record that the visitor has left.
    let forgetful = Config { forget_after: Duration::from_secs(3), ..super::support::hasty() };
    let here = nodes.builder("here", &[]).membership(forgetful).start(&Engine::new()).unwrap();
    let mut events = here.events();
    let (visitor, relay) =
        behind_relay(nodes.builder("visitor", &[here.address()]), &Engine::new());
    wait_for(&mut events, |event| matches!(event, Event::MemberUp(_)));
    visitor.leave(LONG).wait();
    wait_for(&mut events, |event| matches!(event, Event::MemberDown { .. }));

    // A dial that has begun before may take this long.
    std::thread::sleep(Duration::from_secs(5));
    let before = relay.bytes();
    std::thread::sleep(Duration::from_secs(4));
    assert_eq!(relay.bytes(), before);
}

#[test]
fn a_blocking_send_finds_its_subscriber_in_a_task_without_budget() {
    let node = Nodes::new().start("here", &[]);
    let topic = node.topic::<u32>("messages").unwrap();
    let mut publisher = topic.publisher();
    std::thread::spawn(move || {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
            while tokio::task::coop::has_budget_remaining() {
                tokio::task::coop::consume_budget().await;
            }
            publisher.send(7).unwrap();
        });
    });
    std::thread::sleep(Duration::from_millis(200));
    assert_eq!(topic.subscribe().unwrap().recv_timeout(SOON).unwrap().1, 7);
}
