//! All clients of a listener share one limit of memory.

use std::net::TcpStream;

use mainspring::object::*;
use tungstenite::protocol::frame::FrameSocket;
use tungstenite::protocol::frame::coding::{Control, OpCode};
use tungstenite::{Message, WebSocket};

use super::decoding::{ATTACH, READY, frames};
use super::support::*;

const MIB: usize = 1 << 20;

fn limited(root: &Exchange, bytes: usize) -> WebsocketListener {
    WebsocketListener::builder().memory_max(bytes).bind(root.clone(), FREE_PORT).unwrap()
}

fn used(listener: &WebsocketListener) -> usize {
    let metrics = listener.open_metrics();
    let line = metrics.lines().find_map(|it| it.strip_prefix("mainspring_listener_memory_bytes "));
    line.unwrap().parse().unwrap()
}

fn filled(byte: u8, len: usize) -> ObjectState {
    ObjectState::new(vec![byte; len].into())
}

#[test]
fn contracts_and_clients_beyond_the_limit_are_refused_until_memory_is_free() {
    let root = Exchange::new();
    let listener = limited(&root, MIB);
    let (bystander, _first) = client(listener.url(), "bystander");
    let mut observed = Observer::new(&bystander);
    let (_contract, sink) = expose(&root);

    // The denial keeps its cause on the way through a router.
    let (router, upstream) = client(listener.url(), "router");
    let below = listen(&router);
    let (greedy, _second) = client(below.url(), "greedy");
    let observe = |number| greedy.object_observe_contract((format!("{number:2000}"),)).build();
    let contracts: Vec<_> = (0..500).map(observe).collect();
    settle(&greedy);
    assert_eq!([0, 499].map(|at| contracts[at].denial()), [None, Some(Denial::OutOfMemory)]);
    assert!((MIB / 2..MIB).contains(&used(&listener)));

    let (late, connector) = client(listener.url(), "late");
    wait_for_close(&connector, CloseReason::OutOfMemory);
    sink.publish(state(1)).unwrap();
    observed.expect(1, None);
    drop(upstream);
    settle(&late);
    assert!(used(&listener) < MIB / 4);
}

#[test]
fn a_state_counts_once_for_all_its_observers_and_only_until_it_is_replaced() {
    let listener = limited(&Exchange::new(), 4 * MIB);
    let clients = [(); 8].map(|()| client(listener.url(), "client"));
    let mut observers = clients.each_ref().map(|it| Observer::new(&it.0));
    let (_contract, sink) = expose(&clients[0].0);
    for byte in 0..10 {
        sink.publish(filled(byte, MIB / 2)).unwrap();
        for observer in &mut observers {
            assert_eq!(observer.states.recv_timeout(LONG).unwrap().data[0], byte);
        }
    }
    assert!(!listener.open_metrics().contains(r#"code="4009""#));
}

#[test]
fn large_differences_close_no_observer() {
    let root = Exchange::new();
    let listener = limited(&root, 6 * MIB);
    let clients = [(); 16].map(|()| client(listener.url(), "client"));
    let mut observers = clients.each_ref().map(|it| Observer::new(&it.0));
    let (_contract, sink) = expose(&root);
    let (mut data, mut random) = (vec![0; MIB], fastrand::Rng::with_seed(1));
    for changed in [MIB, MIB * 2 / 5] {
        random.fill(&mut data[..changed]);
        sink.publish(ObjectState::new(data.clone().into())).unwrap();
        for observer in &mut observers {
            assert!(*observer.states.recv_timeout(LONG).unwrap().data == data);
        }
    }
    assert!(!listener.open_metrics().contains(r#"code="4009""#));
}

#[test]
fn a_state_of_the_root_counts_only_while_a_client_observes_it() {
    let root = Exchange::new();
    let listener = limited(&root, 4 * MIB);
    let _keeps_the_state = Observer::new(&root);
    let (_contract, sink) = expose(&root);
    sink.publish(filled(0, 3 * MIB)).unwrap();

    let (reader, connector) = client(listener.url(), "reader");
    let mut observer = Observer::new(&reader);
    observer.states.recv_timeout(LONG).unwrap();
    assert!(used(&listener) > 3 * MIB);
    drop(connector);

    let (late, _connector) = client(listener.url(), "late");
    settle(&late);
    assert!(used(&listener) < MIB);
}

#[test]
fn states_that_outlive_their_exposers_count_and_the_one_beyond_the_limit_is_not_confirmed() {
    let root = Exchange::new();
    let listener = limited(&root, 4 * MIB);
    let _observers = [0, 1, 2].map(|name| root.object_observe_contract((name,)).build());
    for name in 0..3 {
        let (exchange, connector) = client(listener.url(), "exposer");
        let mut contract = exchange.object_expose_contract((name,)).build();
        let sink = contract.recv_timeout(LONG).unwrap();
        sink.publish(filled(0, MIB + MIB / 8)).unwrap();
        if name < 2 {
            assert!(connector.leave(LONG).wait());
        } else {
            wait_for_close(&connector, CloseReason::OutOfMemory);
            assert!(!connector.leave(std::time::Duration::ZERO).wait());
        }
    }
    assert_eq!(root.snapshot().objects.iter().filter(|it| it.state.is_some()).count(), 2);
}

/// Connects without a connector, and observes the tag `1`. Returns the frames up to the listener's `Ready`.
fn observe_by_frames(listener: &WebsocketListener) -> (WebSocket<TcpStream>, Vec<u8>) {
    let tcp = TcpStream::connect(listener.address()).unwrap();
    tcp.set_read_timeout(Some(LONG)).unwrap();
    let mut socket = tungstenite::client(listener.url(), tcp).unwrap().0;
    for message in [Hello::default().write(), frames(&[ATTACH, &[4, 0, 0, 1, 1, b'1', 0], READY])] {
        socket.send(Message::binary(message)).unwrap();
    }
    let mut answer = Vec::new();
    while !answer.ends_with(&frames(&[READY])) {
        if let Message::Binary(data) = socket.read().unwrap() {
            answer.extend(data);
        }
    }
    (socket, answer)
}

#[test]
fn a_tag_that_outgrows_the_limit_closes_its_observer_and_is_denied_in_the_older_form() {
    let root = Exchange::new();
    let listener = limited(&root, MIB);
    let (mut socket, _) = observe_by_frames(&listener);
    let _objects: Vec<_> =
        (0..5000).map(|name| root.object_expose_contract(([1], name)).build()).collect();
    // This reader answers no ping. The listener may have closed its socket, and a pong would reset the connection.
    let mut reader = FrameSocket::new(socket.get_mut());
    let code = loop {
        let frame = reader.read(None).unwrap().unwrap();
        if frame.header().opcode == OpCode::Control(Control::Close) {
            break u16::from_be_bytes([frame.payload()[0], frame.payload()[1]]);
        }
    };
    assert_eq!((code, used(&listener)), (4009, 0));

    // A client that knows no limit of memory ignores the last byte.
    let too_many_contracts = [30, 0, 0, 1, 1];
    assert!(observe_by_frames(&listener).1.ends_with(&frames(&[&too_many_contracts, READY])));
}
