//! Peers that send what no client sends, or nothing. Each loses its own connection, and a real client notices nothing.

use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

use mainspring::object::*;
use tungstenite::{Message, WebSocket};

use super::decoding::{ATTACH, OBSERVE, READY, frames};
use super::support::*;

struct Scene {
    root: Exchange,
    listener: WebsocketListener,
    bystander: (Exchange, WebsocketConnector),
    rooms: TagObserveContract,
}

impl Scene {
    fn new(builder: ListenerBuilder) -> Self {
        let root = Exchange::new();
        let listener = builder.bind(root.clone(), FREE_PORT).unwrap();
        let bystander = client(listener.url(), "bystander");
        let rooms = bystander.0.tag_observe_contract("room").build();
        settle(&bystander.0);
        Self { root, listener, bystander, rooms }
    }

    fn socket(&self) -> WebSocket<TcpStream> {
        let tcp = TcpStream::connect(self.listener.address()).unwrap();
        tcp.set_read_timeout(Some(LONG)).unwrap();
        tungstenite::client(self.listener.url(), tcp).unwrap().0
    }

    fn admitted(&self) -> WebSocket<TcpStream> {
        let mut socket = self.socket();
        let hello =
            Hello { name: "stranger".into(), instance: fastrand::u64(..), ..Hello::default() };
        socket.send(Message::binary(hello.write())).unwrap();
        assert!(socket.read().unwrap().into_data().starts_with(b"mainspring\x01"));
        socket
    }

    fn assert_undisturbed(self) {
        keep_exposing(&self.root, 1);
        Observer::new(&self.bystander.0).expect(1, None);
        assert_eq!(self.rooms.gaps(), 0);
    }
}

#[track_caller]
fn assert_closed(mut socket: WebSocket<TcpStream>, reason: CloseReason) {
    loop {
        if let Message::Close(frame) = socket.read().unwrap() {
            let frame = frame.unwrap();
            return assert_eq!(
                (frame.code.into(), &*frame.reason),
                (reason.code(), &*reason.to_string())
            );
        }
    }
}

#[test]
fn a_wrong_first_message_is_answered_with_a_code_and_a_reason() {
    let scene = Scene::new(WebsocketListener::builder());
    let long_name = Hello { name: "n".repeat(256), ..Hello::default() };
    for (message, reason) in [
        (Message::text("hello"), CloseReason::Malformed),
        (Message::binary(&b"\x00\x01 any bytes"[..]), CloseReason::Malformed),
        (Message::binary(&b"mainspring\x01\xff"[..]), CloseReason::Malformed),
        (Message::binary(&b"mainspring\x00\0\0\0\0"[..]), CloseReason::Version),
        (Message::binary(long_name.write()), CloseReason::TooLarge),
        (Message::binary(vec![0; 100_000]), CloseReason::TooLarge),
    ] {
        let mut socket = scene.socket();
        socket.send(message).unwrap();
        assert_closed(socket, reason);
    }
    scene.assert_undisturbed();
}

#[test]
fn a_later_client_is_answered_in_this_version() {
    let scene = Scene::new(WebsocketListener::builder());
    let mut socket = scene.socket();
    socket.send(Message::binary(&b"mainspring\x07\0\0\0\0 and more"[..])).unwrap();
    assert!(socket.read().unwrap().into_data().starts_with(b"mainspring\x01"));
}

#[test]
fn a_frame_that_no_client_sends_ends_its_connection() {
    let scene = Scene::new(WebsocketListener::builder());
    let status_with_a_high_term = [0, 1, 1, 2, 0xff, 0x7f, 1, 1];
    let have = [7, 1, b'1', 9, 9, 9];
    let large_of_a_gibibyte = [15, 0, 0x80, 0x80, 0x80, 0x80, 4, 1, 0, 0, 1, 0, 0, 0];
    let piece = [32, 1, 2, 3];
    for (wrong, reason) in [
        (&status_with_a_high_term[..], CloseReason::Malformed),
        (&have, CloseReason::Malformed),
        (&piece, CloseReason::Malformed),
        (ATTACH, CloseReason::Malformed),
        (&[200], CloseReason::Malformed),
        (&large_of_a_gibibyte, CloseReason::TooLarge),
    ] {
        let mut socket = scene.admitted();
        socket.send(Message::binary(frames(&[ATTACH, OBSERVE, READY, wrong]))).unwrap();
        assert_closed(socket, reason);
    }

    let mut socket = scene.admitted();
    socket.get_mut().write_all(b"\x81\x81\0\0\0\0\xff").unwrap();
    assert_closed(socket, CloseReason::NotUtf8);

    // The header of a WebSocket frame of 2^62 bytes.
    let mut socket = scene.admitted();
    socket.get_mut().write_all(&[0x82, 0xff, 0x40, 0, 0, 0, 0, 0, 0, 0, 1, 2, 3, 4]).unwrap();
    assert_closed(socket, CloseReason::TooLarge);

    assert!(scene.root.snapshot().is_home && scene.root.snapshot().objects.is_empty());
    scene.assert_undisturbed();
}

#[test]
fn an_observer_cannot_write_its_object() {
    let scene = Scene::new(WebsocketListener::builder());
    let mut observe = scene.root.object_observe_contract((1,)).build();
    let mut socket = scene.admitted();
    socket.send(Message::binary(frames(&[ATTACH, OBSERVE, READY]))).unwrap();
    while !socket.read().unwrap().into_data().ends_with(&frames(&[READY])) {}

    let update_of_the_first_channel = [14, 1, 0, 0, 0, 0, 0, 0, b'9'];
    socket.send(Message::binary(frames(&[&update_of_the_first_channel]))).unwrap();
    assert_closed(socket, CloseReason::Malformed);
    assert_eq!(observe.recv().unwrap().current(), None);
}

#[test]
fn bytes_that_are_no_request_get_a_status() {
    let scene = Scene::new(WebsocketListener::builder().page());
    let endless = format!("GET / HTTP/1.1\r\nCookie: {}", "c".repeat(40_000));
    let no_key = "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\n\r\n";
    let post = "POST /objects HTTP/1.1\r\nHost: localhost\r\n\r\n";
    for (request, status) in
        [("\x16\x03\x01 TLS", 400), (&endless, 431), (no_key, 400), (post, 405)]
    {
        assert_eq!(send(&scene.listener, request.as_bytes()).0, status);
    }
    assert_eq!(get(&scene.listener, "/../Cargo.toml", &[]).0, 404);
    scene.assert_undisturbed();
}

#[test]
fn silence_ends_a_connection_before_and_after_the_first_message() {
    let scene = Scene::new(WebsocketListener::builder().idle_timeout(Duration::from_secs(3)));
    let (mut plain, opened, admitted) =
        (TcpStream::connect(scene.listener.address()).unwrap(), scene.socket(), scene.admitted());

    // The socket would answer the pings as it reads them.
    assert_closed(opened, CloseReason::Silent);
    let mut sent = Vec::new();
    std::io::Read::read_to_end(&mut admitted.get_ref(), &mut sent).unwrap();
    assert!(sent.ends_with(CloseReason::Silent.to_string().as_bytes()));
    assert_eq!(std::io::Read::read(&mut plain, &mut [0]).unwrap(), 0);
    scene.assert_undisturbed();
}

#[test]
fn a_client_that_never_reads_is_closed_and_delays_no_other() {
    let scene = Scene::new(WebsocketListener::builder().idle_timeout(Duration::from_secs(3)));
    let mut socket = scene.admitted();
    socket.send(Message::binary(frames(&[ATTACH, OBSERVE, READY]))).unwrap();
    let mut offer = scene.root.object_expose_contract((1,)).build();
    let sink = offer.recv_timeout(LONG).unwrap();
    let mut reader = scene.bystander.0.object_observe_contract((1,)).build();
    let mut states = reader.recv().unwrap();

    let mut rng = fastrand::Rng::with_seed(1);
    while scene.listener.clients().len() == 2 {
        // The stranger is not silent, and its pongs answer no ping.
        socket.send(Message::Pong(rng.u64(1 << 60..).to_le_bytes().to_vec().into())).ok();
        socket.send(Message::binary(Vec::new())).ok();
        let data = DataBytes::new((0..10_000).map(|_| rng.u8(..)).collect());
        sink.publish(ObjectState::new(data.clone())).unwrap();
        assert_eq!(states.recv_timeout(LONG).unwrap().data, data);
    }
    assert!(scene.listener.open_metrics().contains(r#"listener_closed_total{code="4006"} 1"#));
    scene.assert_undisturbed();
}
