//! The handshake refuses a node with an outdated protocol, and the reasons on the wire keep their numbers.

use std::net::SocketAddr;

use mainspring::Engine;
use mainspring::node::{Ended, Event, Gap, Json, Node, Refusal, Undeliverable};
use mainspring::supervise::Reason;
use serde::Serialize;

use super::stranger::{
    Credentials, HELLO, Hello, OFFER, SOON, Stranger, accepted, extended_frame, frame, read_frame,
    runtime,
};
use super::support::{LONG, wait_for};

const WINDOW: u32 = 1 << 20;

/// No introduction, a revision without the optional name, and the revision before ours.
const OUTDATED: [&[u8]; 3] = [&[], &[31], &[30, 0]];

/// The variant 1 of `Welcome` and of `Subscribed`, with the number and the fields of a refusal.
fn refused(number: u8, fields: impl Serialize) -> Vec<u8> {
    postcard::to_vec(&(1_u8, number, fields)).unwrap()
}

/// Checks that a node reports an outdated peer, says what to do, and has not taken the peer in.
#[track_caller]
fn assert_outdated(node: &Node, has_dialled: bool) {
    let event = wait_for(&mut node.events(), |it| matches!(it, Event::Refused { .. }));
    let Event::Refused { has_asked, reason, .. } = &event else { unreachable!() };
    assert_eq!((reason, *has_asked), (&Refusal::Outdated, has_dialled));
    assert!(event.to_string().ends_with("upgrade that node first"), "{event}");
    assert_eq!(node.stats().peers, []);
}

#[test]
fn a_dialler_with_a_lower_revision_is_refused() {
    let credentials = Credentials::new();
    for introduction in OUTDATED {
        let here = credentials.builder("here").start(&Engine::new()).unwrap();
        let hello = Hello { introduction, ..HELLO };
        let stranger = Stranger::greet(&credentials, here.address(), WINDOW, &hello);
        assert_eq!(stranger.welcome, refused(2, ()), "{introduction:?}");
        stranger.connection.close(1_u32.into(), b"");
        assert_outdated(&here, false);
    }
}

#[test]
fn a_dialled_node_with_a_lower_revision_is_refused() {
    let (credentials, runtime) = (Credentials::new(), runtime());
    let _entered = runtime.enter();
    for introduction in OUTDATED {
        let endpoint = credentials.listen();
        let address = endpoint.local_addr().unwrap();
        let builder = credentials.builder("here").join([address.to_string()]);
        let here = builder.start(&Engine::new()).unwrap();
        let answering = async {
            let connection = endpoint.accept().await.unwrap().await.unwrap();
            let (mut send, mut recv) = connection.accept_bi().await.unwrap();
            assert!(read_frame(&mut recv).await.ends_with(&[31, 0]));
            let welcome = extended_frame(&(0_u8, ("stranger", 1_u64), address), introduction);
            send.write_all(&welcome).await.unwrap();
            connection.closed().await;
        };
        runtime.block_on(tokio::time::timeout(SOON, answering)).unwrap();
        assert_outdated(&here, true);
    }
}

#[test]
fn a_node_states_its_revision_and_accepts_a_higher_one() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").start(&Engine::new()).unwrap();
    let hello = Hello { introduction: &[32, 0, 9, 9], ..HELLO };
    let stranger = Stranger::greet(&credentials, here.address(), WINDOW, &hello);
    let welcome = (0_u8, here.id(), here.address(), [31_u8, 0]);
    assert_eq!(stranger.welcome, postcard::to_vec(&welcome).unwrap());
    wait_for(&mut here.events(), |it| matches!(it, Event::Connected { .. }));
}

#[test]
fn a_node_writes_each_refusal_under_its_number() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").subscriptions_max(1).start(&Engine::new()).unwrap();
    let greet = |hello| Stranger::greet(&credentials, here.address(), WINDOW, &hello);
    assert_eq!(greet(Hello { cluster: "x", ..HELLO }).welcome, refused(3, ("default", "x")));
    assert_eq!(
        greet(Hello { name: "here", ..HELLO }).welcome,
        refused(4, ("here", here.address()))
    );

    let _topic = here.topic_options().schema("a").open::<u32>("topic").unwrap();
    let _json = here.topic_options().open_with::<u32>("json", Json).unwrap();
    let _service = here.service::<u32, u32>("service").unwrap();
    let stranger = greet(HELLO);
    let answer = |(_send, mut recv)| stranger.runtime.block_on(read_frame(&mut recv));
    let other_schema = stranger.subscribe_as("topic", 1, Some("b"), OFFER);
    assert_eq!(answer(other_schema), refused(5, ("topic", "a", "b")));
    assert_eq!(answer(stranger.subscribe("json", 2)), refused(9, ("json", "json", "postcard")));
    assert_eq!(answer(stranger.subscribe("service", 3)), refused(11, "service"));

    // `Waiting` is the variant 3, with no number of a freed topic, an empty offer and no answers.
    assert_eq!(answer(stranger.subscribe("unknown", 4)), [3, 0, 0, 0]);

    let (_send, mut recv) = stranger.subscribe("topic", 5);
    assert_eq!(stranger.runtime.block_on(read_frame(&mut recv))[0], 0);
    assert_eq!(answer(stranger.subscribe("topic", 6)), refused(6, 1_u8));
}

#[test]
fn a_node_reads_each_refusal_by_its_number() {
    let [topic, expected, found] = ["t", "a", "b"].map(|text| move || text.to_owned());
    let address = SocketAddr::from(([127, 0, 0, 1], 7));
    let credentials = Credentials::new();
    for (bytes, refusal) in [
        (refused(2, ()), Refusal::OtherProtocol),
        (refused(3, ("a", "b")), Refusal::OtherCluster { expected: expected(), found: found() }),
        (refused(4, ("b", address)), Refusal::NameTaken { name: found(), address }),
        (
            refused(5, ("t", "a", "b")),
            Refusal::OtherSchema { topic: topic(), expected: expected(), found: found() },
        ),
        (refused(6, 7_u8), Refusal::TooManySubscriptions { max: 7 }),
        (
            refused(9, ("t", "a", "b")),
            Refusal::OtherCodec { topic: topic(), expected: expected(), found: found() },
        ),
        (refused(11, "t"), Refusal::Service { topic: topic() }),
        (refused(12, ()), Refusal::OtherProtocol),
    ] {
        let here = credentials.builder("here").start(&Engine::new()).unwrap();
        let _receiver = here.topic::<u32>("t").unwrap().subscribe().unwrap();
        let stranger = Stranger::connect(&credentials, here.address(), WINDOW);
        let (mut send, _recv) = stranger.runtime.block_on(stranger.connection.accept_bi()).unwrap();
        stranger.runtime.block_on(send.write_all(&extended_frame(&(), &bytes))).unwrap();
        let event = wait_for(&mut here.events(), |it| matches!(it, Event::Refused { .. }));
        assert!(matches!(&event, Event::Refused { reason, .. } if *reason == refusal), "{event}");
    }
}

#[test]
fn the_reasons_for_the_end_of_a_link_keep_their_numbers() {
    use Ended::{Down, Dropped, Left, Removed, Undecodable};
    let credentials = Credentials::new();
    // The last code is one of a later version.
    for (code, ended) in (1_u8..).zip([Dropped, Removed, Left, Down, Undecodable, Down]) {
        let here = credentials.builder("here").start(&Engine::new()).unwrap();
        let mut receiver = here.topic::<u32>("t").unwrap().subscribe().unwrap();
        let mut next_gap = || loop {
            if let mainspring::Event::Notice(_, notice) = receiver.recv_event_timeout(SOON).unwrap()
            {
                return notice.get::<Gap>().unwrap().reason.clone();
            }
        };
        let stranger = Stranger::connect(&credentials, here.address(), WINDOW);
        let (mut send, _recv) = stranger.runtime.block_on(stranger.connection.accept_bi()).unwrap();

        // As the cause of a skipped message, the reason counts from 0.
        let skipped = vec![0, 16, 3, 1, 0, code - 1];
        stranger.runtime.block_on(send.write_all(&[accepted(), skipped].concat())).unwrap();
        assert_eq!(next_gap(), Undeliverable::Ended(ended), "{code}");

        // The reset has 1 plus the count of the link's messages above the reason.
        let _entered = stranger.runtime.enter();
        send.reset((9 << 8 | u32::from(code)).into()).unwrap();
        assert_eq!(next_gap(), Undeliverable::Ended(ended), "{code}");
    }
}

#[test]
fn the_reasons_for_the_end_of_a_device_keep_their_numbers() {
    let credentials = Credentials::new();
    // A report has a device, an optional name, the reason and an optional sequence number.
    let cause: &[u8] = &[1, 0, 1, 0];
    let text: &[u8] = &[1, b'x'];
    let reasons: [(&str, &[&[u8]]); 12] = [
        ("Returned", &[]),
        ("Stopped", &[]),
        ("Error", &[text]),
        ("Panic", &[text, &[0]]),
        ("Cancelled", &[]),
        ("Killed", &[]),
        ("Overdue", &[]),
        ("Linked", &[&[1], cause]),
        ("NotReady", &[]),
        ("StartFailed", &[text, cause]),
        ("GaveUp", &[text, cause]),
        ("NodeLost", &[text]),
    ];
    for (number, (name, fields)) in (0..).zip(reasons) {
        let here = credentials.builder("here").start(&Engine::new()).unwrap();
        let stranger = Stranger::connect(&credentials, here.address(), WINDOW);
        let (line, monitor, (mut send, _recv)) = stranger.accept_monitor(&here);
        let report = [vec![1, 0, number], fields.concat(), vec![0]].concat();
        let ended = [frame(&(monitor, 3_u8, report.len())), report].concat();
        stranger.runtime.block_on(send.write_all(&ended)).unwrap();

        let reason = line.ended().wait_timeout(LONG).unwrap().reason;
        assert!(format!("{reason:?}").starts_with(name), "{number} is {reason:?}");
        assert!(number != 2 || reason == Reason::Error("x".into()), "{reason:?}");
    }
}
