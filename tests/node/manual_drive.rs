//! A subscription ends while its broadcasts wait for a pass, in an engine that only the program drives.

use std::time::{Duration, Instant};

use mainspring::node::{Node, Waiting};
use mainspring::{Drive, Engine};

use super::support::{LONG, Nodes, connect, done, messages_of, read_to_end, until};

/// The node "here", whose engine the test drives, and "there".
fn pair() -> (Node, Node) {
    let (nodes, engine) = (Nodes::new(), Engine::builder().drive(Drive::manual(|| ())).build());
    let start = |name, join, engine| {
        let builder = nodes.builder(name, join).membership(mainspring::cluster::Config::lan());
        builder.start(&engine).unwrap()
    };
    let there = start("there", &[], Engine::new());
    let join = [there.address()];
    (start("here", &join, engine.unwrap()), there)
}

#[track_caller]
fn drive<R>(node: &Node, mut waiting: Waiting<R>) -> R {
    let began = Instant::now();
    loop {
        node.engine().run_until_idle();
        if let Some(result) = waiting.wait_timeout(Duration::from_millis(1)) {
            return result;
        }
        assert!(began.elapsed() < LONG, "the wait ends");
    }
}

#[test]
fn a_local_subscriber_that_drains_gets_what_was_sent() {
    let (here, _there) = pair();
    let topic = here.topic::<u32>("messages").unwrap();
    let (mut receiver, mut publisher) = (topic.subscribe().unwrap(), topic.publisher());
    (0..3).for_each(|number| publisher.send(number).unwrap());
    drop(publisher);
    let mut drained = topic.drain(&receiver);
    assert_eq!(drained.wait_timeout(Duration::ZERO), None);
    here.engine().run_until_idle();
    let reading = std::thread::spawn(move || read_to_end(&mut receiver));
    assert!(drive(&here, drained));
    until(|| {
        here.engine().run_until_idle();
        reading.is_finished()
    });
    assert_eq!(reading.join().unwrap(), [0, 1, 2]);
}

#[test]
fn a_removed_subscriber_leaves_its_messages_in_the_account() {
    let (here, there) = pair();
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let (mut publisher, mut undelivered) = (topic.publisher(), topic.undelivered());
    receiver.stage();
    (0..3).for_each(|number| publisher.send(number).unwrap());
    assert!(topic.remove(&topic.subscribers()[0].address));
    assert_eq!(drive(&here, topic.flush()).unwrap_err().undelivered, 3);
    here.engine().run_until_idle();
    assert_eq!(messages_of(&mut undelivered), [0, 1, 2]);
    assert_eq!(topic.stats().unheard, 0);
}

#[test]
fn broadcasts_that_never_get_a_number_are_counted_as_undelivered() {
    let (here, there) = pair();
    let (topic, receiver) = connect::<u32>(&here, &there);
    let (mut publisher, undelivered) = (topic.publisher(), topic.undelivered());
    here.engine().run_until_idle();
    (0..3).for_each(|number| publisher.send(number).unwrap());
    drop(receiver);
    assert_eq!(done(topic.flush()).unwrap_err().undelivered, 3);
    assert_eq!((topic.stats().undelivered, undelivered.missed()), (3, 3));
}
