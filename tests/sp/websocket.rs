//! A WebSocket follows RFC 6455: it says why it closes, and checks both heads of the handshake.

use std::io::{Read, Write};
use std::net::Shutdown;

use mainspring::sp::ConfigOption::*;
use mainspring::sp::wire::{Codec, Input, Output, WebSocket};
use mainspring::sp::*;

use crate::decoding::{UPGRADE, decode, server};
use crate::support::*;

const ANY_WS_PORT: &str = "ws://127.0.0.1:0";

fn close_frame(code: u16) -> Vec<u8> {
    [&b"\r\n\r\n\x88\x02"[..], &code.to_be_bytes()].concat()
}

/// Returns all that a REP with this option says to a client that writes these bytes, and nothing more.
fn answer(option: ConfigOption, bytes: &[&[u8]]) -> Vec<u8> {
    let mut net = Net::new();
    let mut rep = net.socket::<Rep>();
    let _first = net.peer::<Req>(&mut rep);
    rep.set_option(option).unwrap();
    let mut stream = stranger(rep.bind(ANY_WS_PORT).unwrap().url(), &bytes.concat());
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    answer
}

#[test]
fn the_close_frame_names_the_cause() {
    const LIMIT: ConfigOption = RecvMaxSize(100);
    for (option, frame, code) in [
        (LIMIT, &b"\x82\x04\x80abc"[..], 1002),     // no mask
        (LIMIT, b"\x83\x80mask", 1002),             // a reserved opcode
        (LIMIT, b"\x82\x81\0\0\0\0x", 1002),        // a request without an id
        (LIMIT, b"\x81\x81\0\0\0\0\xff", 1007),     // text, but no UTF-8
        (LIMIT, b"\x82\xe5mask", 1009),             // 101 bytes
        (LIMIT, b"\x88\x81\0\0\0\0x", 1002),        // half a code
        (LIMIT, b"\x88\x82\0\0\0\0\x03\xed", 1002), // 1005 is not for the wire
        (LIMIT, b"\x88\x83\0\0\0\0\x03\xe8\xff", 1007),
        (LIMIT, b"\x88\x84\0\0\0\0\x0f\xa0ok", 4000),
        (FrameTimeout(SHORT), b"\x02\x80mask", 1008),
        (MaxPipes(1), b"", 1013),
    ] {
        let answer = answer(option, &[UPGRADE.as_bytes(), frame]);
        assert!(answer.ends_with(&close_frame(code)), "{code}: {}", answer.escape_ascii());
    }
}

#[test]
fn a_client_that_is_still_writing_gets_the_close_frame_and_no_reset() {
    let mut net = Net::new();
    let rep = net.socket::<Rep>();
    let mut stream = stranger(rep.bind(ANY_WS_PORT).unwrap().url(), UPGRADE.as_bytes());
    stream
        .write_all(&[&b"\x82\xff\0\0\0\0\0\x80\0\0mask"[..], &vec![0; 8 << 20]].concat())
        .unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    assert!(answer.ends_with(&close_frame(1009)));
}

#[test]
fn a_refusal_names_the_version_and_a_request_needs_its_host() {
    let refusal = |from, to| {
        let decoded = decode(&mut *server(2, 100).0, UPGRADE.replace(from, to).as_bytes(), 50);
        assert_eq!(decoded.fault, Some(Fault::Handshake));
        String::from_utf8(decoded.written).unwrap().to_lowercase()
    };
    let old = refusal("Version: 13", "Version: 8");
    assert!(old.starts_with("http/1.1 426") && old.contains("\r\nsec-websocket-version: 13\r\n"));
    assert!(refusal("Host: localhost\r\n", "").starts_with("http/1.1 400"));
    assert!(refusal("Host:", "Host: other\r\nHost:").starts_with("http/1.1 400"));
    assert!(old.contains("\r\nconnection: upgrade, close\r\n"));
}

#[test]
fn only_allowed_origins_and_clients_without_one_are_admitted() {
    let allowed = Some(vec!["https://app.example".to_owned()]);
    for (origins, header, status) in [
        (&allowed, "Origin: https://APP.example\r\n", b"101"),
        (&allowed, "", b"101"),
        (&allowed, "Origin: https://app.example.other.example\r\n", b"403"),
        (&allowed, "Origin: http://app.example\r\n", b"403"),
        (&allowed, "Origin: null\r\n", b"403"),
        (&allowed, "Origin: http://localhost\r\n", b"403"),
        (&Some(vec!["*".to_owned()]), "Origin: https://other.example\r\n", b"101"),
        (&Some(vec!["https://a.example:443".to_owned()]), "Origin: https://a.example\r\n", b"101"),
        (&None, "", b"101"),
        (&None, "Origin: http://127.0.0.1:8080\r\n", b"101"),
        (&None, "Origin: https://other.example\r\n", b"403"),
        (&None, "Origin: null\r\n", b"403"),
    ] {
        let mut net = Net::new();
        let mut rep = net.with::<Rep>([WsOrigins(origins.clone())]);
        let request = UPGRADE.replace("Host:", &format!("{header}Host:"));
        let mut stream = stranger(rep.bind(ANY_WS_PORT).unwrap().url(), request.as_bytes());
        let mut line = [0; 12];
        stream.read_exact(&mut line).unwrap();
        assert!(line.ends_with(status), "{header}");
        if status == b"403" {
            until_fault(&mut rep, Fault::Origin);
        }
    }
}

#[test]
fn a_page_that_points_its_own_name_at_a_socket_is_refused() {
    let request = |host: &str| {
        UPGRADE.replace("Host: localhost", &format!("Origin: http://{host}\r\nHost: {host}"))
    };
    let rebound = answer(WsOrigins(None), &[request("other.example:5555").as_bytes()]);
    assert!(rebound.starts_with(b"HTTP/1.1 403"));
    // Some clients that are no browsers name the address of their server as the origin.
    let own = answer(MaxPipes(1), &[request("192.0.2.1:5555").as_bytes()]);
    assert!(own.starts_with(b"HTTP/1.1 101"));
}

fn client() -> WebSocket {
    WebSocket::client(Req::default().kind(), 100, "ws://localhost:1".parse().unwrap())
}

fn written(mut output: Output) -> Vec<u8> {
    let mut bytes = Vec::new();
    output.drain(&mut bytes).unwrap();
    bytes
}

#[test]
fn a_client_checks_the_response() {
    for (from, to, fault) in [
        ("", "", None),
        ("connection: Upgrade", "connection: keep-alive, upgrade", None),
        ("101 Switching", "200 Switching", Some(Fault::Handshake)),
        ("upgrade: websocket", "upgrade: h2c", Some(Fault::Handshake)),
        ("connection: Upgrade", "connection: close", Some(Fault::Handshake)),
        ("Protocols\r\n", "Protocols\r\nSec-WebSocket-Extensions: x\r\n", Some(Fault::Handshake)),
        ("protocol: rep", "protocol: chat, rep", Some(Fault::Mismatch)),
    ] {
        let (mut client, mut output) = (client(), Output::default());
        client.handshake(&mut Input::default(), &mut output).unwrap();
        let response = decode(&mut *server(2, 100).0, &written(output), 50).written;
        let response = String::from_utf8(response).unwrap().replace(from, to);
        let decoded = decode(&mut client, &[response.as_bytes(), b"\x82\x01x"].concat(), 50);
        assert_eq!((decoded.fault, decoded.frames.len()), (fault, fault.is_none().into()), "{to}");
    }
}

#[test]
fn masks_do_not_follow_from_the_seed_of_the_program() {
    let [first, second] = [(); 2].map(|()| {
        fastrand::seed(1);
        let (mut client, mut output) = (client(), Output::default());
        (0..4).for_each(|_| client.encode(&Message::default(), &mut output));
        written(output)
    });
    assert_ne!(first, second);
    assert_ne!(first[..12], first[12..]);
}

#[test]
fn close_reports_a_message_that_the_peer_has_refused() {
    for scheme in ["ws", "wss"] {
        let mut net = Net::new();
        let mut push = net.with::<Push>([Linger(LONG)]);
        let mut pull = net.with::<Pull>([RecvMaxSize(1000)]);
        join(&mut pull, &mut push, &net.url(scheme));
        push.send(vec![0; 1_100_000]).unwrap();
        assert_fails!(push.close(), Unsent { .. });
    }
}

#[test]
fn the_code_of_the_peer_decides_whether_close_succeeds() {
    for (code, is_ok) in [(1000_u16, true), (1001, true), (1009, false), (4000, false)] {
        for is_lingering in [false, true] {
            let mut net = Net::new();
            let mut pair = net.with::<Pair>([Linger(LONG)]);
            let request = UPGRADE.replace("rep.sp", "pair.sp");
            let mut stream = stranger(pair.bind(ANY_WS_PORT).unwrap().url(), request.as_bytes());
            pair.send("x").unwrap();
            let peer = std::thread::spawn(move || {
                let last: &[u8] = if is_lingering { b"\x88\x02\x03\xe8" } else { b"\x82\x01x" };
                let (mut seen, mut byte) = (Vec::new(), [0]);
                while !seen.ends_with(last) {
                    stream.read_exact(&mut byte).unwrap();
                    seen.extend(byte);
                }
                // A message and a ping come before the Close frame.
                let frames = b"\x82\x81\0\0\0\0y\x89\x80mask\x88\x82\0\0\0\0";
                stream.write_all(&[&frames[..], &code.to_be_bytes()].concat()).unwrap();
            });
            if !is_lingering {
                until(&mut pair, |stats| stats.pipes.is_empty());
            }
            assert_eq!(pair.close().is_ok(), is_ok, "{code}, {is_lingering}");
            peer.join().unwrap();
        }
    }
}
