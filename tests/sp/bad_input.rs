//! A peer that breaks the rules loses its own pipe and is counted. Other peers are served throughout.

use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;

use mainspring::sp::ConfigOption::*;
use mainspring::sp::*;

use crate::decoding::UPGRADE;
use crate::descriptors::allow_many_descriptors;
use crate::support::*;

/// A REP with a good client, and an endpoint for bad ones.
struct Server {
    rep: Socket,
    client: Socket,
    url: String,
    net: Net,
}

impl Server {
    fn new(scheme: &str, option: ConfigOption) -> Self {
        let mut net = Net::new();
        let mut rep = net.socket::<Rep>();
        let client = net.peer::<Req>(&mut rep);
        rep.set_option(option).unwrap();
        let url = rep.bind(&net.url(scheme)).unwrap().url().to_owned();
        Self { rep, client, url, net }
    }

    fn serve(&mut self) {
        pass(&mut self.client, &mut self.rep, "ping");
        pass(&mut self.rep, &mut self.client, "pong");
    }

    #[track_caller]
    fn assert_refused(mut self, stream: impl Read, fault: Fault) {
        self.serve();
        assert_closed(stream);
        assert_eq!(self.rep.stats().faults, [(fault, 1)].into());
        self.serve();
    }
}

#[track_caller]
fn refuses(scheme: &str, option: ConfigOption, bytes: &[&[u8]], fault: Fault) {
    let server = Server::new(scheme, option);
    let stream = stranger(&server.url, &bytes.concat());
    server.assert_refused(stream, fault);
}

const LIMIT: ConfigOption = RecvMaxSize(100);
const REQ: &[u8] = b"\0SP\0\0\x30\0\0";

#[test]
fn a_wrong_handshake() {
    for bytes in [&b"G"[..], b"\0SP\x01", b"\0SP\0\0\x30\0\x01"] {
        refuses("tcp", LIMIT, &[bytes], Fault::Handshake);
    }
    refuses("tcp", LIMIT, &[&greeting(0x50)], Fault::Mismatch);
    refuses("ws", LIMIT, &[REQ], Fault::Handshake);
    refuses("ws", LIMIT, &[b"GET / HTTP/1.1\r\n\r\n"], Fault::Handshake);
    refuses("ws", LIMIT, &[b"GET /", &[b'a'; 16 << 10]], Fault::Handshake);
    refuses("ws", LIMIT, &[UPGRADE.replace("-Protocol", "-Other").as_bytes()], Fault::Mismatch);
    refuses("tls+tcp", LIMIT, &[REQ], Fault::Tls("the peer breaks the protocol"));
}

#[test]
fn another_protocol_or_a_long_message_on_every_transport() {
    for scheme in SCHEMES {
        let mut server = Server::new(scheme, LIMIT);
        let (push, mut req) = (server.net.socket::<Push>(), server.net.socket::<Req>());
        push.connect(&server.url).unwrap();
        req.connect(&server.url).unwrap();
        until_fault(&mut server.rep, Fault::Mismatch);
        pass(&mut req, &mut server.rep, &"x".repeat(96));
        req.send(&[0; 97]).unwrap();
        until_fault(&mut server.rep, Fault::TooLarge);
        server.serve();
    }
}

#[test]
fn a_bad_frame_or_header() {
    for length in [101, 1 << 40, u64::MAX] {
        refuses("tcp", LIMIT, &[REQ, &length.to_be_bytes()], Fault::TooLarge);
    }
    for request in [&[0x80, 0, 0][..], &[0; 12], &[]] {
        refuses("tcp", LIMIT, &[REQ, &frame(request)], Fault::Malformed);
    }
    let server = Server::new("ipc", LIMIT);
    let mut stream = UnixStream::connect(&server.url["ipc://".len()..]).unwrap();
    stream.set_read_timeout(Some(LONG)).unwrap();
    stream.write_all(&[REQ, &[2]].concat()).unwrap();
    server.assert_refused(stream, Fault::Malformed);
}

#[test]
fn a_bad_websocket_frame() {
    let endless = [&b"\x02\x80mask"[..], &b"\x00\x81maskx".repeat(101)].concat();
    for (bytes, fault) in [
        (&b"\x82\x04\x80abc"[..], Fault::Malformed),    // no mask
        (b"\x81\x84\0\0\0\0\xffabc", Fault::Malformed), // text, but no UTF-8
        (b"\xc2\x84\0\0\0\0\x80abc", Fault::Malformed), // a reserved bit
        (b"\x80\x84\0\0\0\0\x80abc", Fault::Malformed), // continues nothing
        (b"\x89\xfe\x01\x00mask", Fault::Malformed),    // a long ping
        (b"\x82\xff\x7f\0\0\0\0\0\0\0mask", Fault::TooLarge),
        (&endless, Fault::TooLarge),
    ] {
        refuses("ws", LIMIT, &[UPGRADE.as_bytes(), bytes], fault);
    }
}

#[test]
fn silence_in_a_handshake_or_a_frame() {
    for scheme in ["tcp", "ws", "tls+tcp"] {
        refuses(scheme, HandshakeTimeout(SHORT), &[], Fault::HandshakeTimeout);
    }
    refuses("tcp", FrameTimeout(SHORT), &[REQ, &[0; 3]], Fault::FrameTimeout);
    refuses("tcp", FrameTimeout(SHORT), &[REQ, &frame(b"half")[..10]], Fault::FrameTimeout);
    refuses("ws", FrameTimeout(SHORT), &[UPGRADE.as_bytes(), b"\x02\x80mask"], Fault::FrameTimeout);
}

#[test]
fn an_end_within_a_frame_whose_length_no_memory_could_hold() {
    let server = Server::new("tcp", RecvMaxSize(0));
    let stream = stranger(&server.url, &[REQ, &[0xff; 300_000]].concat());
    stream.shutdown(Shutdown::Write).unwrap();
    server.assert_refused(stream, Fault::Truncated);
}

#[test]
fn a_body_that_comes_byte_by_byte_is_served_only_within_the_timeout() {
    let mut server = Server::new("tcp", FrameTimeout(LONG));
    let mut stream = stranger(&server.url, &[]);
    for byte in [REQ, &frame(b"\x80\0\0\0slow")].concat() {
        server.serve();
        stream.write_all(&[byte]).unwrap();
    }
    expect(&mut server.rep, "slow");

    let mut server = Server::new("tcp", FrameTimeout(SHORT));
    let mut stream = stranger(&server.url, &[REQ, &1_000_000_u64.to_be_bytes()].concat());
    assert!((0..100_000).any(|_| {
        server.serve();
        stream.write_all(b"x").is_err()
    }));
    server.assert_refused(stream, Fault::FrameTimeout);
}

#[test]
fn nine_tags_are_dropped_and_eight_come_back() {
    let request = |tags: usize| frame(&[&vec![1; 4 * tags - 4][..], b"\x80\0\0\0echo"].concat());
    let mut server = Server::new("tcp", LIMIT);
    let mut stream = stranger(&server.url, &[REQ, &request(9), &request(8)].concat());
    expect(&mut server.rep, "echo");
    server.rep.send("echo").unwrap();
    let mut answer = [0; 52];
    stream.read_exact(&mut answer).unwrap();
    assert_eq!(answer[..], [greeting(0x31), request(8)].concat());
    assert_eq!(server.rep.stats().dropped, 1);
}

#[test]
fn what_a_peer_sends_to_a_push_is_discarded() {
    let mut net = Net::new();
    let mut push = net.socket::<Push>();
    let bytes = [greeting(0x51), frame(b"noise").repeat(5000)].concat();
    let _peer = stranger(push.bind(ANY_PORT).unwrap().url(), &bytes);
    assert_eq!(until(&mut push, |stats| stats.received.messages == 5000).pipes.len(), 1);
}

#[test]
fn a_peer_too_many() {
    refuses("tcp", MaxPipes(1), &[REQ], Fault::TooMany);
}

#[test]
fn ten_thousand_silent_connections() {
    allow_many_descriptors();
    let mut server = Server::new("tcp", LIMIT);
    let mut silent = Vec::new();
    while silent.len() < 10_000 {
        silent.extend((0..100).map(|_| stranger(&server.url, &[])));
        let seen = |stats: &Stats| stats.handshakes + count(stats, Fault::TooMany) as usize;
        assert!(until(&mut server.rep, |stats| seen(stats) == silent.len()).handshakes <= 1024);
        server.serve();
    }
    assert_closed(&silent[0]);
    server.client = server.net.socket::<Req>();
    server.client.connect(&server.url).unwrap();
    server.serve();
}

#[test]
fn a_message_behind_many_websocket_pongs_is_served() {
    let mut server = Server::new("ws", LIMIT);
    let (pongs, request) = (b"\x8a\x80mask".repeat(5000), b"\x82\x88\0\0\0\0\x80\0\0\0last");
    let _peer = stranger(&server.url, &[UPGRADE.as_bytes(), &pongs, request].concat());
    expect(&mut server.rep, "last");
}
