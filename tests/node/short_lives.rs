//! A program that starts, publishes and returns reaches each running subscriber, and sends its rest.

use std::thread;
use std::time::{Duration, Instant};

use mainspring::node::{Ask, Node};
use mainspring::{Engine, Receiver};
use tokio::runtime::Runtime;

use super::support::{LONG, Nodes, connect, done, messages_of, pair, start, until};

fn subscribe(node: &Node, topic: &str) -> Receiver<u32> {
    node.topic(topic).unwrap().subscribe().unwrap()
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

#[test]
fn a_new_publisher_reaches_each_running_subscriber_in_each_form() {
    let nodes = Nodes::new();
    let first = start(nodes.builder("first", &[]));
    let others = ["b", "c", "d"].map(|name| start(nodes.builder(name, &[first.address()])));
    let mut inboxes: Vec<_> =
        others.iter().chain([&first]).map(|it| subscribe(it, "prices")).collect();
    until(|| first.members().len() == 3);

    for round in 0..15 {
        let node = start(nodes.builder(&format!("feed {round}"), &[first.address()]));
        let mut feed = node.topic::<u32>("prices").unwrap().publisher();
        match round % 5 {
            0 => feed.send(round).unwrap(),
            1 => feed.send_keyed("key", round).unwrap(),
            2 => feed.send_timeout(round, LONG).unwrap(),
            3 => smol::block_on(feed.send_async(round)).unwrap(),
            _ => smol::block_on(feed.into_shared().send_keyed_async("key", round)).unwrap(),
        }
        assert_eq!(node.stats().topics[0].subscribers.len(), 4, "in round {round}");
        for inbox in &mut inboxes {
            let (seq, price) = inbox.recv_timeout(LONG).unwrap();
            inbox.handled(seq);
            assert_eq!(price, round);
        }
        assert!(done(node.leave(LONG)));
    }
}

#[test]
fn a_new_node_that_has_the_running_servers_asks_the_same_server_for_a_key() {
    let nodes = Nodes::new();
    let first = start(nodes.builder("first", &[]));
    let others = ["b", "c", "d"].map(|name| start(nodes.builder(name, &[first.address()])));
    for node in others.iter().chain([&first]) {
        let mut requests = node.service::<(), String>("owner").unwrap().serve().unwrap();
        let name = node.id().name().to_owned();
        thread::spawn(move || {
            requests.messages().for_each(|(_, ((), reply))| drop(reply.send(name.clone())));
        });
    }
    let owners_at = |node: &Node| {
        let service = node.service::<(), String>("owner").unwrap();
        done(service.wait_for_running_servers(LONG)).unwrap();
        Vec::from_iter((0..16).map(|key| service.ask_keyed(&key, ())))
    };
    let answers = |asks: Vec<Ask<String>>| Vec::from_iter(asks.into_iter().map(Ask::wait));
    until(|| first.members().len() == 3);
    let expected = answers(owners_at(&first));
    assert!(expected.iter().all(Result::is_ok));

    for round in 0..6 {
        let node = start(nodes.builder(&format!("asker {round}"), &[first.address()]));
        assert_eq!(answers(owners_at(&node)), expected, "in round {round}");
        assert!(done(node.leave(LONG)));
    }
}

#[test]
fn one_wait_serves_all_topics_also_those_that_are_opened_later() {
    let nodes = Nodes::new();
    let there = start(nodes.builder("there", &[]));
    let mut inboxes: Vec<_> = (0..300).map(|nth| subscribe(&there, &nth.to_string())).collect();
    let here = start(nodes.builder("here", &[there.address()]).subscriptions_max(300));
    let own = here.topic::<u32>("own").unwrap();
    let _own_inbox = own.subscribe().unwrap();
    own.publisher().send(0).unwrap();

    for (nth, inbox) in (0..).zip(&mut inboxes) {
        let topic = here.topic(&nth.to_string()).unwrap();
        topic.publisher().send_or_return(nth).unwrap();
        assert_eq!(inbox.recv_timeout(LONG).unwrap().1, nth);
    }
    here.abort();
}

/// So many subscriptions take several round trips, and the answer of their node only one.
#[test]
fn a_new_publisher_waits_for_the_last_subscription_of_a_member() {
    let (nodes, runtime) = (Nodes::new(), runtime());
    let names = Vec::from_iter((0..2000).map(|nth| nth.to_string()));
    let first = start(nodes.builder("first", &[]));
    let _older = Vec::from_iter(names.iter().map(|name| subscribe(&first, name)));

    // This runtime runs only within `block_on`.
    let began = Instant::now();
    let node = start(nodes.builder("feed", &[first.address()]).runtime(runtime.handle().clone()));
    let _own = subscribe(&node, "own");
    runtime.block_on(node.topic::<u32>("own").unwrap().publisher().send_async(7)).unwrap();
    // A node serves only 128 subscriptions of a peer.
    let topics = names.iter().step_by(20).map(|name| node.topic::<u32>(name).unwrap());
    let missing = topics.filter(|topic| topic.subscribers().is_empty()).count();
    // On a slow machine, the time for that wait can be up.
    assert!(missing == 0 || began.elapsed() >= Duration::from_secs(3), "{missing} are missing");
}

#[test]
fn leave_fails_if_a_member_has_not_answered_whether_or_not_it_returns() {
    for returns in [false, true] {
        let (nodes, frozen_runtime) = (Nodes::new(), runtime());
        let first = start(nodes.builder("first", &[]));
        let frozen = start(
            nodes.builder("frozen", &[first.address()]).runtime(frozen_runtime.handle().clone()),
        );
        let (missing, mut inbox) = (subscribe(&frozen, "prices"), subscribe(&first, "prices"));
        let missing = parking_lot::Mutex::new(missing);
        // This runtime runs only within `block_on`. The sleep gives its tasks a turn.
        let run_until = |holds: &dyn Fn() -> bool| {
            until(|| {
                frozen_runtime
                    .block_on(async { tokio::time::sleep(Duration::from_millis(1)).await });
                holds()
            });
        };
        run_until(&|| first.members().len() == 1);

        let node = start(nodes.builder("feed", &[first.address()]));
        let prices = node.topic::<u32>("prices").unwrap();
        prices.publisher().send(7).unwrap();
        let (seq, _) = inbox.recv_timeout(LONG).unwrap();
        inbox.handled(seq);
        run_until(&|| !returns || prices.subscribers().len() == 2);
        run_until(&|| {
            !returns || missing.lock().try_recv().is_err() && missing.lock().missed() == 1
        });
        assert!(!done(node.leave(Duration::from_secs(5))));
    }
}

#[test]
fn a_silent_address_and_a_subscriber_that_starts_later_are_no_loss() {
    let nodes = Nodes::new();
    let silent = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let here = start(nodes.builder("here", &[silent.local_addr().unwrap()]));
    let prices = here.topic::<u32>("prices").unwrap();
    let _own = prices.subscribe().unwrap();
    prices.publisher().try_send(7).unwrap();

    let later = start(nodes.builder("later", &[here.address()]));
    let mut inbox = subscribe(&later, "prices");
    done(prices.wait_for_subscribers(2)).unwrap();
    prices.publisher().try_send(8).unwrap();
    let (seq, price) = inbox.recv_timeout(LONG).unwrap();
    assert_eq!((price, inbox.missed()), (8, 0));
    inbox.handled(seq);
    assert!(done(here.leave(LONG)));
}

#[test]
fn a_blocking_send_on_the_nodes_own_runtime_does_not_wait_for_that_node() {
    let runtime = runtime();
    let node = start(Nodes::new().builder("here", &[]).runtime(runtime.handle().clone()));
    let mut inbox = subscribe(&node, "prices");
    let began = Instant::now();
    runtime.block_on(async { node.topic("prices").unwrap().publisher().send(7_u32).unwrap() });
    assert!(began.elapsed() < Duration::from_secs(2));
    assert_eq!(inbox.try_recv().unwrap().1, 7);
}

#[test]
fn a_dropped_node_sends_its_rest_to_a_subscriber_and_a_pool_also_within_a_runtime() {
    for is_in_runtime in [false, true] {
        let (here, there) = pair();
        let topic = there.topic::<u32>("rows").unwrap();
        let inboxes = [topic.subscribe(), topic.subscribe_options().pool("a").open()];
        let readers = inboxes.map(|inbox| thread::spawn(|| inbox.unwrap().into_iter().count()));
        let rows = here.topic::<u32>("rows").unwrap();
        done(rows.wait_for_subscribers(2)).unwrap();
        let publish = move || {
            let mut feed = rows.publisher();
            (0..1000).for_each(|row| feed.send(row).unwrap());
            drop(here);
        };
        if is_in_runtime {
            runtime().block_on(async { publish() });
        } else {
            publish();
        }

        there.abort();
        assert_eq!(readers.map(|reader| reader.join().unwrap()), [1000, 1000]);
    }
}

#[test]
fn a_drop_gives_up_on_a_subscriber_that_stands_still_and_an_abort_does_not_wait() {
    for aborts in [false, true] {
        let (here, there) = pair();
        let (topic, _stuck) = connect::<u32>(&here, &there);
        let mut undelivered = topic.undelivered();
        topic.publisher().send(7).unwrap();
        let began = Instant::now();
        if aborts {
            here.abort();
        } else {
            drop(here);
        }
        assert!(aborts || began.elapsed() >= Duration::from_secs(1));
        assert!(began.elapsed() < Duration::from_secs(4));
        assert_eq!(messages_of(&mut undelivered), [7]);
    }
}

#[test]
fn a_drop_ends_after_five_seconds_although_a_subscriber_goes_on() {
    let (here, there) = pair();
    let (topic, mut inbox) = connect::<u32>(&here, &there);
    topic.broadcaster().send_batch(0..1000).unwrap();
    let (began, dropping) = (Instant::now(), thread::spawn(move || drop(here)));
    // Only time makes a subscriber slow.
    let slow = inbox.messages().inspect(|_| thread::sleep(Duration::from_millis(50)));
    assert!(slow.take_while(|_| !dropping.is_finished()).count() < 1000);
    assert!(began.elapsed() >= Duration::from_secs(5));
}

#[test]
fn a_drop_waits_for_no_local_subscriber_and_no_pool_without_a_worker() {
    let node = Nodes::new().builder("here", &[]).start(&Engine::new()).unwrap();
    let jobs = node.topic_options().require_pool("absent").open::<u32>("jobs").unwrap();
    let _unread = (jobs.subscribe().unwrap(), jobs.subscribe_options().pool("a").open().unwrap());
    jobs.publisher().send(7).unwrap();
    let began = Instant::now();
    drop(node);
    assert!(began.elapsed() < Duration::from_secs(1));
}
