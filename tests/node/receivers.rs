//! The receivers that a node creates in its engine have names, and are no backlog of the program.

use std::collections::BTreeSet;
use std::time::Instant;

use mainspring::Engine;
use mainspring::node::Node;
use tokio::runtime::{self, Runtime};

use crate::support::{LONG, Nodes, done, pair, start};

/// A node whose tasks run only while the test drives its runtime.
fn on_idle_runtime() -> (Runtime, Node) {
    let runtime = runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let node = start(Nodes::new().builder("alone", &[]).runtime(runtime.handle().clone()));
    (runtime, node)
}

#[track_caller]
fn assert_closes_at_once(engine: &Engine) {
    let stats = engine.stats();
    assert!(stats.receivers.iter().all(|it| it.depth == 0), "{stats}");
    let began = Instant::now();
    let closing = engine.close(LONG);
    assert!(closing.is_clean() && began.elapsed() < LONG, "{closing}");
}

#[test]
fn each_receiver_of_a_busy_node_has_a_name_and_none_delays_the_close() {
    let (here, there) = pair();
    let topic = here.topic_options().retain(10).open::<u32>("prices").unwrap();
    let remote = there.topic::<u32>("prices").unwrap();
    let _undelivered = topic.undelivered();
    let mut forwarded = topic.subscribe_with_origin().unwrap();
    let subscribers = [
        topic.subscribe(),
        topic.subscribe_options().pool("near").open(),
        remote.subscribe(),
        remote.subscribe_options().pool("far").open(),
    ];
    let mut readers = vec![std::thread::spawn(move || forwarded.messages().count())];
    for mut subscriber in subscribers.map(Result::unwrap) {
        readers.push(std::thread::spawn(move || subscriber.messages().count()));
    }
    let mut server = here.service::<u32, u32>("echo").unwrap().serve().unwrap();
    let serving = std::thread::spawn(move || {
        server.messages().for_each(|(_, (request, reply))| reply.send(request).unwrap());
    });
    let service = there.service::<u32, u32>("echo").unwrap();
    done(service.wait_for_servers(1)).unwrap();
    done(topic.wait_for_subscribers(5)).unwrap();

    let mut publisher = topic.publisher();
    (0..1000).for_each(|price| publisher.send(price).unwrap());
    service.ask(7).within(LONG).wait().unwrap();
    let names = |node: &Node| -> BTreeSet<String> {
        let receivers = node.engine().stats().receivers.into_iter();
        receivers.map(|it| it.name.expect("each receiver has a name").into()).collect()
    };
    let link = format!("prices at {}", there.id());
    for name in
        ["prices, retained", "prices, undelivered", "prices, forwarded", "prices, pool far", &link]
    {
        assert!(names(&here).contains(name), "{name} is not in {:?}", names(&here));
    }
    assert!(names(&there).contains("prices"));

    done(topic.flush()).unwrap();
    assert!(done(here.leave(LONG)) && done(there.leave(LONG)));
    serving.join().unwrap();
    readers.into_iter().for_each(|reader| assert_eq!(reader.join().unwrap(), 1000));
    assert_closes_at_once(here.engine());
    assert_closes_at_once(there.engine());
}

#[test]
fn messages_that_the_node_has_yet_to_retain_are_no_backlog() {
    let (_runtime, node) = on_idle_runtime();
    let topic = node.topic_options().retain(10).open::<u32>("prices").unwrap();
    topic.broadcaster().send(7).unwrap();
    assert_closes_at_once(node.engine());
}

#[test]
fn messages_that_the_node_has_never_retained_are_no_loss() {
    let (runtime, node) = on_idle_runtime();
    let engine = node.engine().clone();
    let topic = node.topic_options().retain(10).open::<u32>("prices").unwrap();
    topic.broadcaster().send(7).unwrap();
    drop((topic, node, runtime));
    assert_closes_at_once(&engine);
}

#[test]
fn messages_after_the_drop_of_a_forwarded_subscriber_are_no_loss() {
    let (runtime, node) = on_idle_runtime();
    let topic = node.topic::<u32>("prices").unwrap();
    let mut broadcaster = topic.broadcaster();
    drop(topic.subscribe_with_origin().unwrap());
    broadcaster.send(7).unwrap();
    runtime.block_on(async { node.leave(LONG).await });
    assert_closes_at_once(node.engine());
}
