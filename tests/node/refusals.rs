//! Nodes and subscriptions that are refused: both ends are told why, and no message gets through.

use std::time::Duration;

use mainspring::node::{Event, Node, Refusal, Secret, StartError};
use mainspring::{Engine, Receiver};

use super::support::{LONG, Nodes, connect};

fn next_refusal(events: &mut Receiver<Event>) -> Refusal {
    loop {
        if let Event::Refused { reason, .. } = events.recv_timeout(LONG).unwrap().1 {
            return reason;
        }
    }
}

#[test]
fn another_secret_lets_no_message_in_or_out() {
    let (ours, theirs) = (Nodes::new(), Nodes::new());
    let here = ours.start("here", &[]);
    let mut events = here.events();
    let stranger = theirs.start("stranger", &[here.address()]);
    let topics = [&here, &stranger].map(|node| node.topic::<u32>("messages").unwrap());
    let mut receivers = topics.each_ref().map(|topic| topic.subscribe().unwrap());
    assert_eq!(next_refusal(&mut events), Refusal::OtherSecret);
    assert_eq!(next_refusal(&mut stranger.events()), Refusal::OtherSecret);
    for topic in &topics {
        assert!(topic.wait_for_subscribers(2).wait_timeout(Duration::from_millis(300)).is_none());
        topic.broadcaster().send(1).unwrap();
    }
    for receiver in &mut receivers {
        assert_eq!(receiver.recv_timeout(LONG).unwrap().1, 1); // its own
        assert!(receiver.recv_timeout(Duration::from_millis(100)).is_err());
    }
    assert!(here.members().is_empty() && stranger.members().is_empty());
}

#[test]
fn clusters_with_different_names_do_not_mix() {
    let nodes = Nodes::new();
    let here = nodes.start("here", &[]);
    let mut events = here.events();
    let builder = nodes.builder("there", &[here.address()]).cluster("another");
    let there = builder.start(&Engine::new()).unwrap();
    for events in [&mut events, &mut there.events()] {
        let refusal = next_refusal(events);
        assert!(refusal.to_string().contains("\"another\""), "{refusal}");
    }
}

#[test]
fn a_name_belongs_to_the_node_that_answers() {
    let nodes = Nodes::new();
    let contact = nodes.start("contact", &[]);
    let first = nodes.start("worker", &[contact.address()]);
    let _ = connect::<u32>(&contact, &first);
    let mut events = contact.events();
    let second = nodes.start("worker", &[contact.address()]);
    for events in [&mut events, &mut second.events()] {
        let expected = Refusal::NameTaken { name: "worker".to_owned(), address: first.address() };
        assert_eq!(next_refusal(events), expected);
    }
    assert_eq!(contact.members(), [first.id().clone()]);
    drop(first);
    // The second one tries on, and gets in.
    while contact.members() != [second.id().clone()] {
        events.recv_timeout(LONG).unwrap();
    }
}

#[test]
fn schemas_are_compared() {
    let nodes = Nodes::new();
    let here = nodes.start("here", &[]);
    let there = nodes.start("there", &[here.address()]);
    let open =
        |node: &Node, schema| node.topic_options().schema(schema).open::<u32>("messages").unwrap();
    let (topic, remote) = (open(&here, "order/2"), open(&there, "order/1"));
    let mut events = [here.events(), there.events()];
    let _receiver = remote.subscribe().unwrap();
    for events in &mut events {
        let refusal = next_refusal(events).to_string();
        assert!(refusal.contains("\"order/2\"") && refusal.contains("\"order/1\""), "{refusal}");
    }
    assert_eq!(topic.group().len(), 0);
}

/// Without schemas, the first message tells.
#[test]
fn a_message_of_another_type_is_refused_at_both_ends() {
    let nodes = Nodes::new();
    let here = nodes.start("here", &[]);
    let there = nodes.start("there", &[here.address()]);
    let mut events = [here.events(), there.events()];
    let receiver = there.topic::<String>("messages").unwrap().subscribe().unwrap();
    let topic = here.topic::<u32>("messages").unwrap();
    let mut undelivered = topic.undelivered();
    assert!(topic.wait_for_subscribers(1).wait_timeout(LONG).is_some());
    topic.broadcaster().send(5).unwrap(); // as a text, it would have five bytes
    assert!(matches!(next_refusal(&mut events[1]), Refusal::Undecodable { .. }));
    assert_eq!(undelivered.recv_timeout(LONG).unwrap().1.message, 5);
    assert!(!receiver.is_closed());
}

#[test]
fn a_node_that_others_can_reach_needs_a_secret() {
    let start = |address: &str| Node::builder().listen(address).start(&Engine::new()).unwrap_err();
    let error = start("0.0.0.0:0");
    assert!(matches!(error, StartError::NoSecret { .. }), "{error}");
    assert!(error.to_string().contains("mainspring secret"));
    assert!(matches!(start("nonsense"), StartError::Address { .. }));
    assert!("0123".parse::<Secret>().is_err());
    let error = Node::builder().name("").start(&Engine::new()).unwrap_err();
    assert!(matches!(error, StartError::Name(_)));
    let files = Node::builder().certificates("none", "none", "none");
    let error = files.start(&Engine::new()).unwrap_err().to_string();
    assert!(error.starts_with("none: "), "{error}");
}

#[test]
fn a_certificate_file_that_is_none_is_named_with_its_fault() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (text, fault) in [
        ("a note", "it has no fitting section in PEM form, and needs a certificate"),
        ("-----BEGIN CERTIFICATE-----\nAAAA\n", "a PEM section has no END line"),
        ("-----BEGIN CERTIFICATE-----\n!\n-----END CERTIFICATE-----\n", "a PEM section is damaged"),
    ] {
        std::fs::write(&file, text).unwrap();
        let builder = Node::builder().certificates(file.path(), file.path(), file.path());
        let error = builder.start(&Engine::new()).unwrap_err();
        assert_eq!(error.to_string(), format!("{}: {fault}", file.path().display()));
    }
}
