//! What users of such systems have met: connections that break, nodes that stop, start again or are cut off.

use std::net::SocketAddr;
use std::time::Duration;

use mainspring::cluster::Config;
use mainspring::node::{Down, Event, Node, ReachedError};
use mainspring::{Engine, Seq};

use super::support::{
    LONG, Nodes, Relay, behind_relay, connect, free_address, hasty, pair, wait_for,
};

fn cut(ways: &[&Relay], is_cut: bool) {
    ways.iter().for_each(|way| way.lose(if is_cut { 100 } else { 0 }));
}

#[test]
fn nodes_may_start_in_any_order() {
    // A node that is declared dead on a busy machine would miss a broadcast.
    let suspicion_periods = LONG.div_duration_f64(hasty().probe_period);
    let patient = Config { suspicion_periods, ..hasty() };
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let nodes = Nodes::new();
        let addresses = [(); 3].map(|()| free_address());
        let started = order.map(|index: usize| {
            let builder = nodes.builder(["a", "b", "c"][index], &addresses);
            let builder = builder.membership(patient.clone());
            builder.listen(addresses[index].to_string()).start(&Engine::new()).unwrap()
        });
        let topics = started.each_ref().map(|node| node.topic::<u32>("messages").unwrap());
        let mut receivers = topics.each_ref().map(|topic| topic.subscribe().unwrap());
        for (number, topic) in (0..).zip(&topics) {
            assert!(topic.wait_for_subscribers(3).wait_timeout(LONG).is_some(), "{order:?}");
            topic.broadcaster().send(number).unwrap();
            for receiver in &mut receivers {
                assert_eq!(receiver.recv_timeout(LONG).unwrap().1, number);
            }
        }
    }
}

#[test]
fn two_nodes_that_dial_each_other_at_once_end_up_with_one_connection() {
    for _ in 0..8 {
        let nodes = Nodes::new();
        let addresses = [(); 2].map(|()| free_address());
        let start = |name: &str, own: SocketAddr, other: SocketAddr| {
            nodes.builder(name, &[other]).listen(own.to_string()).start(&Engine::new()).unwrap()
        };
        let (first, second) = std::thread::scope(|scope| {
            let first = scope.spawn(|| start("a", addresses[0], addresses[1]));
            (start("b", addresses[1], addresses[0]), first.join().unwrap())
        });
        let (topic, mut receiver) = connect::<u32>(&first, &second);
        let mut sender = topic.broadcaster();
        for number in 0..100 {
            sender.send(number).unwrap();
            assert_eq!(receiver.recv_timeout(LONG).unwrap().1, number);
        }
    }
}

/// Sends numbers while the network does what it does, and checks that each arrives once.
fn check_traffic(here: &Node, there: &Node, count: u32, mut disturb: impl FnMut(u32)) {
    let (topic, mut receiver) = connect::<u32>(here, there);
    let mut sender = topic.broadcaster();
    let sending = std::thread::spawn(move || {
        for number in 0..count {
            sender.send(number).unwrap();
            if number % 100 == 0 {
                sender.stamped().unwrap();
            }
        }
    });
    for number in 0..count {
        assert_eq!(receiver.recv_timeout(LONG).unwrap().1, number);
        disturb(number);
    }
    sending.join().unwrap();
}

#[test]
fn a_fifth_of_the_datagrams_may_be_lost() {
    let nodes = Nodes::new();
    // A run of losses makes QUIC pause for longer than a hasty suspicion lasts, which would end the subscription.
    let patient = Config { suspicion_periods: LONG.as_secs_f64(), ..Config::lan() };
    let builder = |name, join: &[SocketAddr]| {
        nodes.builder(name, join).membership(patient.clone()).cut_timeout(Duration::MAX)
    };
    let (there, relay) = behind_relay(builder("there", &[]), &Engine::new());
    let here = builder("here", &[relay.address]).start(&Engine::new()).unwrap();
    relay.lose(20);
    check_traffic(&here, &there, 20_000, |_| {});
}

#[test]
fn subscriptions_go_on_after_a_cut_that_breaks_the_connection() {
    let nodes = Nodes::new();
    // The cut is over before a member is declared dead, also on a busy machine.
    let patient = Config { suspicion_periods: LONG.as_secs_f64(), ..Config::lan() };
    let start = |name: &str, join: &[SocketAddr]| {
        let builder =
            nodes.builder(name, join).membership(patient.clone()).cut_timeout(Duration::MAX);
        behind_relay(builder.idle_timeout(Duration::from_millis(600)), &Engine::new())
    };
    let (there, relay) = start("there", &[]);
    let (here, way_back) = start("here", &[relay.address]);
    let mut events = here.events();
    check_traffic(&here, &there, 30_000, |number| {
        if number % 10_000 == 5000 {
            cut(&[&relay, &way_back], true);
            wait_for(&mut events, |event| matches!(event, Event::Disconnected { .. }));
            cut(&[&relay, &way_back], false);
            wait_for(&mut events, |event| matches!(event, Event::Connected { .. }));
        }
    });
}

#[test]
fn a_cut_that_outlasts_the_suspicion_ends_the_subscription_and_begins_another() {
    let nodes = Nodes::new();
    let (there, relay) = behind_relay(nodes.builder("there", &[]), &Engine::new());
    let (here, way_back) = behind_relay(nodes.builder("here", &[relay.address]), &Engine::new());
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let remote = there.topic::<u32>("messages").unwrap();
    let mut sender = topic.broadcaster();
    sender.send(1).unwrap();
    assert_eq!(receiver.recv_timeout(LONG).unwrap().1, 1);
    assert!(receiver.try_recv().is_err()); // so it has handled the first message
    assert!(topic.flush().wait_timeout(LONG).is_some());
    let (mut events, mut undelivered) = (here.events(), topic.undelivered());
    cut(&[&relay, &way_back], true);
    let lost = sender.send_stamped(2).unwrap();
    wait_for(&mut events, |event| matches!(event, Event::MemberDown { cause: Down::Failed, .. }));
    let came_back = undelivered.recv_timeout(LONG).unwrap().1;
    assert_eq!(came_back.message, 2);
    cut(&[&relay, &way_back], false);
    wait_for(&mut events, |event| matches!(event, Event::Subscribed { .. }));
    let after = sender.send_stamped(3).unwrap();
    assert_eq!(receiver.recv_timeout(LONG).unwrap().1, 3);
    // The subscriber does not believe that it has everything.
    let reached = |seq| remote.reached(&receiver, here.id(), seq).wait_timeout(LONG).unwrap();
    assert_eq!(reached(lost), Err(ReachedError::Interrupted));
    assert!(reached(after).is_ok());
}

#[test]
fn a_publisher_that_starts_again_is_another_one() {
    let nodes = Nodes::new();
    let there = nodes.start("there", &[]);
    let mut receiver = there.topic::<u32>("messages").unwrap().subscribe_with_origin().unwrap();
    let mut lives = Vec::new();
    for round in 0..3 {
        let here = nodes.start("here", &[there.address()]);
        let topic = here.topic::<u32>("messages").unwrap();
        assert!(topic.wait_for_subscribers(1).wait_timeout(LONG).is_some());
        let mut sender = topic.broadcaster();
        for number in 0..10 {
            // The numbers of each run begin anew.
            let seq = sender.send_stamped(10 * round + number).unwrap();
            let received = receiver.recv_timeout(LONG).unwrap().1;
            assert_eq!((received.message, received.seq), (10 * round + number, seq));
            assert_eq!(received.node, *here.id());
        }
        lives.push(here.id().clone());
    }
    assert!(lives.is_sorted());
    let remote = there.topic::<u32>("messages").unwrap();
    let reached = remote.reached(&receiver, &lives[0], Seq::new(1 << 40)).wait_timeout(LONG);
    assert_eq!(reached, Some(Err(ReachedError::NoNode)));
}

#[test]
fn as_many_stuck_subscriptions_as_are_allowed_hold_up_only_themselves() {
    const STUCK: usize = 127;
    let (here, there) = pair();
    let topic = |node: &Node, name: &str| {
        node.topic_options().capacity(8).open::<bytes::Bytes>(name).unwrap()
    };
    let stuck: Vec<_> = (0..STUCK).map(|_| topic(&there, "stuck").subscribe().unwrap()).collect();
    let mut fast = topic(&there, "fast").subscribe().unwrap();
    let (to_stuck, to_fast) = (topic(&here, "stuck"), topic(&here, "fast"));
    assert!(to_stuck.wait_for_subscribers(STUCK).wait_timeout(LONG).is_some());
    assert!(to_fast.wait_for_subscribers(1).wait_timeout(LONG).is_some());
    let message = bytes::Bytes::from(vec![1; 50_000]);
    let mut sender = to_stuck.broadcaster();
    while sender.send_timeout(message.clone(), Duration::from_millis(500)).is_ok() {}
    let mut sender = to_fast.broadcaster();
    for _ in 0..1000 {
        sender.send(message.clone()).unwrap();
        assert_eq!(fast.recv_timeout(LONG).unwrap().1, message);
    }
    drop(stuck);
}

#[test]
fn a_node_has_a_limited_number_of_subscriptions() {
    let nodes = Nodes::new();
    let here = nodes.builder("here", &[]).subscriptions_max(3).start(&Engine::new()).unwrap();
    let there = nodes.start("there", &[here.address()]);
    let mut events = [here.events(), there.events()];
    let topic = there.topic::<u32>("messages").unwrap();
    let mut receivers: Vec<_> = (0..5).map(|_| topic.subscribe().unwrap()).collect();
    let publisher = here.topic::<u32>("messages").unwrap();
    assert!(publisher.wait_for_subscribers(3).wait_timeout(LONG).is_some());
    for events in &mut events {
        let refused = wait_for(events, |event| matches!(event, Event::Refused { .. }));
        assert!(refused.to_string().contains("3 subscriptions"), "{refused}");
    }
    publisher.broadcaster().send(7).unwrap();
    let got = receivers.iter_mut().filter_map(|it| it.recv_timeout(Duration::from_secs(1)).ok());
    assert_eq!(got.count(), 3);
}
