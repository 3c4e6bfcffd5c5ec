//! Many topics: their names, the subscriptions that wait for them, and their end when nothing uses them.

use mainspring::node::{Event, Node, TopicError, Undeliverable};

use super::support::{LONG, Nodes, done, pair, start, wait_for};
use super::ways::eventually;

fn names(node: &Node) -> Vec<String> {
    node.stats().topics.into_iter().map(|topic| topic.name).collect()
}

#[test]
fn names_of_255_bytes_differ_in_their_last_byte() {
    let (here, there) = pair();
    let [first, second] = ["a", "b"].map(|last| "é".repeat(127) + last);
    let subscribe = |name| there.topic::<u32>(name).unwrap().subscribe().unwrap();
    let mut receivers = [subscribe(&first), subscribe(&second)];
    here.topic::<u32>(&first).unwrap().publisher().send_timeout(1, LONG).unwrap();
    here.topic::<u32>(&second).unwrap().publisher().send_timeout(2, LONG).unwrap();
    assert_eq!(receivers.each_mut().map(|it| it.recv_timeout(LONG).unwrap().1), [1, 2]);
    assert_eq!(here.topic::<u32>(&(first + "a")).unwrap_err(), TopicError::Name);
}

#[test]
fn subscriptions_take_no_place_at_a_node_that_lacks_their_topics() {
    const TOPICS: usize = 500;
    let nodes = Nodes::new();
    let start = |name, join| start(nodes.builder(name, join).subscriptions_max(1));
    let collector = start("collector", &[]);
    let open = |node: &Node, number: usize| node.topic::<u32>(&number.to_string()).unwrap();
    let mut receivers: Vec<_> =
        (0..TOPICS).map(|it| open(&collector, it).subscribe().unwrap()).collect();
    let address = [collector.address()];
    let sensor = start("sensor", &address);
    wait_for(&mut collector.events(), |event| matches!(event, Event::MemberUp(_)));

    let last = TOPICS - 1;
    done(open(&collector, last).attached(&receivers[last], LONG)).unwrap();
    open(&sensor, last).broadcaster().send(7).unwrap();
    assert_eq!(receivers[last].recv_timeout(LONG).unwrap().1, 7);

    // The one place is taken now.
    done(open(&collector, 0).attached(&receivers[0], LONG)).unwrap();
    let first = open(&sensor, 0);
    wait_for(&mut sensor.events(), |event| matches!(event, Event::Refused { .. }));
    assert!(first.subscribers().is_empty());
}

#[test]
fn a_topic_is_freed_when_nothing_uses_it() {
    let (here, there) = pair();
    let open = |name| here.topic::<u32>(name).unwrap();
    let mut outbox = here.engine().outbox();
    outbox.add_group(open("outbox").group()).unwrap();
    let remote = there.topic::<u32>("remote").unwrap().subscribe().unwrap();
    done(open("remote").wait_for_subscribers(1)).unwrap();
    let uses = (
        (open("broadcaster").broadcaster(), open("group").group().clone(), open("handle")),
        (open("member").group().subscribe(), outbox, open("publisher").publisher(), remote),
        (open("subscriber").subscribe(), open("undelivered").undelivered()),
        open("wait").wait_for_subscribers(1),
    );

    // Twice, so that each of the others has had its time.
    for _ in 0..2 {
        open("unused").broadcaster().send(1).unwrap();
        eventually(|| !names(&here).contains(&"unused".to_owned()));
    }
    let used =
        "broadcaster group handle member outbox publisher remote subscriber undelivered wait";
    assert_eq!(names(&here).join(" "), used);
    drop(uses);
    eventually(|| names(&here).is_empty() && names(&there).is_empty());

    // The name is free for another type, and no gap comes of the earlier topic.
    let topic = there.topic::<String>("unused").unwrap();
    let mut receiver = topic.subscribe().unwrap();
    done(topic.attached(&receiver, LONG)).unwrap();
    open("handle").broadcaster().send(1).unwrap();
    eventually(|| names(&here).is_empty());
    here.topic::<String>("unused").unwrap().broadcaster().send("new".to_owned()).unwrap();
    assert_eq!(receiver.recv_timeout(LONG).unwrap().1, "new");
    assert_eq!(receiver.missed(), 0);
}

#[test]
fn settings_outlast_their_topic_unless_it_is_temporary() {
    let (here, there) = pair();
    here.topic_options().message_max(4).open::<String>("kept").unwrap();
    here.topic_options().message_max(4).temporary().open::<String>("forgotten").unwrap();
    eventually(|| names(&here).is_empty());

    assert_eq!(here.topic::<u32>("kept").unwrap_err(), TopicError::OtherType);
    let [mut kept, mut forgotten] = ["kept", "forgotten"].map(|name| {
        let receiver = there.topic::<String>(name).unwrap().subscribe().unwrap();
        let topic = here.topic::<String>(name).unwrap();
        let undelivered = topic.undelivered();
        topic.publisher().send_timeout("rather long".to_owned(), LONG).unwrap();
        (receiver, undelivered)
    });
    assert!(matches!(kept.1.recv_timeout(LONG).unwrap().1.reason, Undeliverable::TooLarge { .. }));
    assert_eq!(forgotten.0.recv_timeout(LONG).unwrap().1, "rather long");
}
