//! The way between two nodes: how much it carries at once, and what happens while it is cut.

use std::time::{Duration, Instant};

use bytes::Bytes;
use mainspring::cluster::Config;
use mainspring::node::{Builder, Ended, Event, Gap, Node, ReachedError, Undeliverable};
use mainspring::{Engine, Receiver};

use super::support::{
    LONG, Nodes, Relay, behind_relay, connect, done, messages_of, start, wait_for,
};

/// Two nodes whose datagrams all pass a relay. They never declare each other dead.
pub(crate) struct Way {
    pub(crate) here: Node,
    pub(crate) there: Node,
    relays: [Relay; 2],
}

impl Way {
    pub(crate) fn new(
        here: impl Fn(Builder) -> Builder,
        there: impl Fn(Builder) -> Builder,
    ) -> Self {
        let nodes = Nodes::new();
        let start = |builder: Builder| behind_relay(builder.membership(patient()), &Engine::new());
        let (there, relay) = start(there(nodes.builder("there", &[])));
        let (here, way_back) = start(here(nodes.builder("here", &[relay.address])));
        eventually(|| !here.members().is_empty() && !there.members().is_empty());
        Self { here, there, relays: [relay, way_back] }
    }

    pub(crate) fn cut(&self, is_cut: bool) {
        self.relays.iter().for_each(|relay| relay.lose(if is_cut { 100 } else { 0 }));
    }

    fn largest_datagram(&self) -> usize {
        self.relays.iter().map(Relay::largest_datagram).max().unwrap()
    }
}

/// A membership that declares no node dead within a test.
fn patient() -> Config {
    Config { probe_period: 100 * LONG, probe_timeout: 10 * LONG, ..Config::lan() }
}

/// Waits for a state of which no event tells.
#[track_caller]
pub(crate) fn eventually(holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < LONG, "it never holds");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[track_caller]
fn next_gap(receiver: &mut Receiver<u32>) -> Gap {
    loop {
        match receiver.recv_event_timeout(LONG).unwrap() {
            mainspring::Event::Notice(_, notice) => return notice.get::<Gap>().unwrap().clone(),
            mainspring::Event::Message(_, message) => panic!("{message} comes before a gap"),
            _ => {}
        }
    }
}

#[test]
fn a_raised_limit_lets_more_bytes_be_on_their_way() {
    let raise = |builder: Builder| builder.unhandled_max(8 << 20);
    let way = Way::new(raise, raise);
    let open = |node: &Node| node.topic_options().capacity(2).open::<Bytes>("bulk").unwrap();
    let _stuck = open(&way.there).subscribe().unwrap();
    let mut publisher = open(&way.here).publisher();
    for _ in 0..60 {
        publisher.send_timeout(vec![1; 100_000].into(), LONG).unwrap();
    }
    eventually(|| way.relays.iter().map(Relay::bytes).sum::<usize>() > 6_000_000);
}

#[test]
fn datagrams_grow_up_to_the_lower_limit_of_the_two_nodes() {
    let free = Way::new(|it| it, |it| it);
    eventually(|| free.largest_datagram() == 6500);

    let limited = Way::new(|it| it, |it| it.datagram_max(1400));
    let (topic, mut receiver) = connect::<Bytes>(&limited.here, &limited.there);
    let mut publisher = topic.publisher();
    for _ in 0..20 {
        publisher.send(vec![1; 20_000].into()).unwrap();
        receiver.recv_timeout(LONG).unwrap();
    }
    assert!((1201..=1400).contains(&limited.largest_datagram()));
}

#[test]
fn only_the_first_connection_with_a_host_searches_for_the_largest_datagram() {
    const FIRST_PROBE: usize = usize::midpoint(1200, 6500);
    let nodes = Nodes::new();
    let start_node = |name, join: &[_]| start(nodes.builder(name, join).membership(patient()));
    let hub = start_node("hub", &[]);
    // Each new node searches. The hub does so only once.
    let _members = [("first", 2), ("second", 1)].map(|(name, searches)| {
        let relay = Relay::new(hub.address());
        let node = start_node(name, &[relay.address]);
        eventually(|| relay.datagrams_of(6500) >= 2);
        assert_eq!(relay.datagrams_of(FIRST_PROBE), searches, "{name}");
        // The answer comes behind the acknowledgement of the last probe.
        eventually(|| done(hub.cluster_stats()).iter().any(|stats| stats.id.name() == name));
        (node, relay)
    });
}

#[test]
fn a_way_that_stays_cut_ends_the_subscription_at_both_members() {
    // The connection itself would last.
    let hasty = |it: Builder| it.cut_timeout(Duration::from_secs(2)).idle_timeout(10 * LONG);
    let way = Way::new(hasty, hasty);
    let (topic, mut receiver) = connect::<u32>(&way.here, &way.there);
    let (mut sender, mut undelivered) = (topic.broadcaster(), topic.undelivered());
    sender.send(1).unwrap();
    assert_eq!(receiver.recv_timeout(LONG).unwrap().1, 1);
    assert!(receiver.try_recv().is_err());
    done(topic.flush()).unwrap();

    way.cut(true);
    sender.send(2).unwrap();
    // In place of a keep-alive, which is due only after minutes.
    let _asking = way.there.topic::<u32>("other").unwrap().subscribe().unwrap();
    let (mut here, mut there) = (way.here.events(), way.there.events());
    wait_for(&mut here, |it| matches!(it, Event::Unsubscribed { reason: Ended::Cut, .. }));
    wait_for(&mut there, |it| matches!(it, Event::Lost { reason: Ended::Cut, .. }));
    let (report, gap) = (undelivered.recv_timeout(LONG).unwrap().1, next_gap(&mut receiver));
    let cut = Undeliverable::Ended(Ended::Cut);
    assert_eq!((report.message, &report.reason), (2, &cut));
    assert_eq!((gap.reason, gap.count, gap.was_silent), (cut, None, false));
    assert!(topic.subscribers().is_empty());
    assert_eq!(way.here.members(), [way.there.id().clone()]);

    way.cut(false);
    topic.publisher().send_timeout(3, LONG).unwrap();
    assert_eq!(receiver.messages().next().unwrap().1, 3);
}

#[test]
fn a_subscriber_that_has_missed_the_whole_life_of_a_topic_is_told() {
    let short = |it: Builder| it.idle_timeout(Duration::from_secs(1)).cut_timeout(Duration::MAX);
    let way = Way::new(short, short);
    let topic = way.there.topic::<u32>("brief").unwrap();
    let mut receiver = topic.subscribe().unwrap();
    done(topic.attached(&receiver, LONG)).unwrap();

    way.cut(true);
    eventually(|| way.here.stats().peers[0].round_trip.is_none());
    // Meanwhile the waiting subscription ends with its connection.
    drop(way.here.topic::<u32>("other"));
    eventually(|| way.here.stats().topics.is_empty());
    let lost = way.here.topic::<u32>("brief").unwrap().broadcaster().send_stamped(7).unwrap();
    eventually(|| way.here.stats().topics.is_empty());

    way.cut(false);
    assert_eq!(&next_gap(&mut receiver).node, way.here.id());
    assert_eq!(done(topic.reached(&receiver, way.here.id(), lost)), Err(ReachedError::Interrupted));
}

#[test]
fn a_removal_reaches_a_subscriber_that_comes_back_after_the_topic_is_freed() {
    let short = |it: Builder| it.idle_timeout(Duration::from_secs(1)).cut_timeout(Duration::MAX);
    let way = Way::new(short, short);
    let (topic, mut receiver) = connect::<u32>(&way.here, &way.there);
    way.cut(true);
    eventually(|| way.here.stats().peers[0].round_trip.is_none());
    assert!(topic.remove(&topic.subscribers()[0].address));
    drop(topic);
    eventually(|| way.here.stats().topics.is_empty());

    way.cut(false);
    assert_eq!(receiver.recv_timeout(LONG), Err(mainspring::RecvTimeoutError::Closed));
}

#[test]
fn the_end_of_the_runtime_closes_the_receivers_and_reports_what_is_open() {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(1).enable_all().build().unwrap();
    let way = Way::new(|it| it.runtime(runtime.handle().clone()), |it| it);
    let (orders, mut unhandled) = connect::<u32>(&way.here, &way.there);
    let mut undelivered = orders.undelivered();
    orders.publisher().send(7).unwrap();
    assert_eq!(unhandled.recv_timeout(LONG).unwrap().1, 7);
    let mut answers = way.here.topic::<u32>("answers").unwrap().subscribe().unwrap();
    way.there.topic::<u32>("answers").unwrap().publisher().send(8).unwrap();
    assert_eq!(answers.recv_timeout(LONG).unwrap().1, 8);

    drop(runtime); // the node is still there
    assert!(!next_gap(&mut answers).was_silent);
    assert_eq!(answers.recv_timeout(LONG), Err(mainspring::RecvTimeoutError::Closed));
    assert_eq!(messages_of(&mut undelivered), [7]);
    assert!(undelivered.is_closed());
    assert!(orders.publisher().send(9).is_err() && orders.subscribe().is_err());
}
