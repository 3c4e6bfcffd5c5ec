//! One text for Prometheus has the engine, the node and the members, and none of its counters falls.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use mainspring::Receiver;
use mainspring::node::{Event, Node, Topic};

use super::support::{LONG, connect, done, pair, until, wait_for};

/// Checks the form of a text, and returns its samples.
fn samples(text: &str) -> BTreeMap<String, f64> {
    let body = text.strip_suffix("# EOF\n").unwrap();
    let (mut families, mut family, mut samples) = (BTreeSet::new(), "", BTreeMap::new());
    for line in body.lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["#", "HELP", name, ..] => {
                assert!(families.insert(name), "{name} comes twice");
                family = name;
            }
            ["#", "TYPE" | "UNIT", name, _] => assert_eq!(name, family),
            _ => {
                let (name, value) = line.rsplit_once(' ').unwrap();
                assert!(name.starts_with(family), "{line} is not of {family}");
                assert_eq!(samples.insert(name.to_owned(), value.parse().unwrap()), None, "{line}");
            }
        }
    }
    samples
}

/// Sends ten messages, and waits until each receiver has handled them.
fn send_ten(topic: &Topic<u32>, receivers: &mut [Receiver<u32>]) {
    let mut publisher = topic.publisher();
    (0..10).for_each(|number| publisher.send(number).unwrap());
    for receiver in receivers {
        (0..10).for_each(|_| _ = receiver.recv_timeout(LONG).unwrap());
        assert!(receiver.try_recv().is_err());
    }
    done(topic.flush()).unwrap();
}

#[test]
fn one_text_has_the_engine_the_node_and_the_members() {
    let (here, there) = pair();
    let (topic, receiver) = connect::<u32>(&here, &there);
    send_ten(&topic, &mut [receiver]);
    wait_for(&mut here.events(), |event| matches!(event, Event::MemberUp(_)));

    let found = samples(&here.open_metrics());
    assert!(found["mainspring_clock"] >= 10.0);
    assert_eq!(found[r#"mainspring_topic_undelivered_total{topic="messages"}"#], 0.0);
    assert_eq!(found["mainspring_members"], 1.0);
    assert_eq!(found[r#"mainspring_member_connected{node="there"}"#], 1.0);
    assert_eq!(found[r#"mainspring_node_events_total{kind="member_up"}"#], 1.0);

    let manual = include_str!("../../src/node/mod.rs");
    let engine = samples(&here.engine().stats().to_open_metrics());
    let family = |name: &str| name["mainspring_".len()..].split('{').next().unwrap().to_owned();
    let of_engine: BTreeSet<_> = engine.keys().map(|name| family(name)).collect();
    for name in found.keys().map(|name| family(name)).filter(|name| !of_engine.contains(name)) {
        assert!(manual.contains(&format!("`{name}`")) || name.starts_with("receiver_"), "{name}");
    }
}

#[test]
fn no_counter_falls_when_subscriptions_end_and_begin() {
    const SENT: &str = r#"mainspring_subscriber_sent_total{topic="messages",node="there"}"#;
    let (here, there) = pair();
    let mut events = here.events();
    let topic = here.topic::<u32>("messages").unwrap();
    let subscribe = || there.topic::<u32>("messages").unwrap().subscribe().unwrap();
    let mut highest = BTreeMap::new();
    let mut scrape = |node: &Node| {
        let mut counters = samples(&node.open_metrics());
        counters.retain(|name, _| name.contains("_total"));
        for (name, value) in &counters {
            let before = highest.insert(name.clone(), *value).unwrap_or(0.0);
            assert!(*value >= before, "{name} fell from {before} to {value}");
        }
        counters.get(SENT).copied()
    };

    for round in 0..3 {
        let mut receivers = vec![subscribe(), subscribe()];
        done(topic.wait_for_subscribers(2)).unwrap();
        send_ten(&topic, &mut receivers);
        let total = Some(f64::from(20 * (round + 1)));
        assert_eq!(scrape(&here), total);

        let asked = done(there.cluster_stats());
        let of_here = asked.iter().find(|stats| stats.id == *here.id()).unwrap();
        assert_eq!(samples(&of_here.to_open_metrics()).get(SENT).copied(), total);

        for expected in [total, None] {
            receivers.pop();
            wait_for(&mut events, |event| matches!(event, Event::Unsubscribed { .. }));
            assert_eq!(scrape(&here), expected);
        }
    }
}

#[test]
fn a_pool_shows_its_workers_and_the_number_and_age_of_its_waiting_jobs() {
    const HELD: &str = r#"mainspring_worker_held{topic="jobs",pool="a",node="there",id="w1"}"#;
    let of_pool = |text: &str| {
        let key = |name| format!(r#"mainspring_pool_{name}{{topic="jobs",pool="a"}}"#);
        ["workers", "waiting", "oldest_seconds"].map(|name| samples(text)[&key(name)])
    };
    let (here, there) = pair();
    let jobs = here.topic_options().capacity(16).open::<u32>("jobs").unwrap();
    let theirs = there.topic::<u32>("jobs").unwrap();
    let mut worker = theirs.subscribe_options().pool("a").id("w1").prefetch(2).open().unwrap();
    let (mut publisher, began) = (jobs.publisher(), Instant::now());
    // Some wait in the pool, and some in the lane.
    (0..30).for_each(|job| publisher.send(job).unwrap());
    let sent = Instant::now();
    worker.recv_timeout(LONG).unwrap();

    let of_here = || done(there.cluster_stats()).into_iter().find(|it| it.id == *here.id());
    // The second job of the worker counts, too, once the worker has said that it waits.
    until(|| of_here().is_some_and(|it| of_pool(&it.to_open_metrics())[..2] == [1.0, 29.0]));
    let (age_min, text) = (sent.elapsed().as_secs_f64(), here.open_metrics());
    assert!((age_min..began.elapsed().as_secs_f64()).contains(&of_pool(&text)[2]), "{text}");
    assert_eq!(samples(&text)[HELD], 2.0);

    (1..30).for_each(|_| _ = worker.recv_timeout(LONG).unwrap());
    assert!(worker.try_recv().is_err());
    done(jobs.flush()).unwrap();
    let text = here.open_metrics();
    assert_eq!((of_pool(&text), samples(&text)[HELD]), ([1.0, 0.0, 0.0], 0.0));
}
