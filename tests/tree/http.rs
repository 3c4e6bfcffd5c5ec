//! Requests and refusals follow RFC 6455, 9110 and 9112.

use std::net::TcpListener;

use mainspring::object::*;
use tungstenite::handshake::server::{Request, Response};

use super::support::*;

const UPGRADE: &str = "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
    Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n\r\n";

#[test]
fn each_form_of_a_request_gets_its_status() {
    let listener = WebsocketListener::builder().page().bind(Exchange::new(), FREE_PORT).unwrap();
    let status = |from: &str, to: &str| send(&listener, UPGRADE.replace(from, to).as_bytes()).0;
    for (from, to, expected) in [
        ("websocket", "h2c, WebSocket", 101),
        ("HTTP/1.1", "HTTP/1.0", 200),
        ("HTTP/1.1", "HTTP/2.0", 400),
        ("HTTP/1.1", "SMTP", 400),
        ("Host: localhost\r\n", "", 400),
        ("localhost", "me@localhost", 400),
        ("localhost", "localhost:port", 400),
        ("GET /", "GET localhost", 400),
        ("GET /", "GET http://localhost/", 101),
        ("GET /", "GET http://other.example/", 403),
        ("GET /", &format!("GET /{}", "x".repeat(40_000)), 431),
        ("GET", "POST", 400),
        ("AAAA==", "==", 400),
        (": 13", ": 8", 426),
    ] {
        assert_eq!(status(from, to), expected, "{from} as {to:.50}");
    }
    for (added, expected) in [
        ("Connection: keep-alive", 101),
        ("Content-Length: 0", 101),
        ("Content-Length: 5", 400),
        ("Host: localhost", 400),
        ("Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==", 400),
        ("Origin: http://localhost\r\nOrigin: http://other.example", 403),
        (&["A: b"; 200].join("\r\n"), 431),
    ] {
        assert_eq!(status("Host:", &format!("{added}\r\nHost:")), expected, "{added:.50}");
    }
    for unclear in ["Content-Length: 1, 2", "Content-Length: +1", "Transfer-Encoding: gzip"] {
        assert_eq!(get(&listener, "/", &[unclear]).0, 400, "{unclear}");
    }
    assert_eq!(send(&listener, b"BREW / HTTP/1.1\r\nHost: localhost\r\n\r\n").0, 501);
}

#[test]
fn a_refusal_has_the_headers_of_its_status_and_no_body_after_head() {
    let listener = listen(&Exchange::new());
    let old_version = send(&listener, UPGRADE.replace(": 13", ": 8").as_bytes());
    for (_, answer) in [old_version, get(&listener, "/", &[])] {
        for line in [
            "upgrade: websocket",
            "connection: upgrade, close",
            "sec-websocket-version: 13",
            "date: ",
        ] {
            assert!(answer.contains(&format!("\r\n{line}")), "{answer}");
        }
    }
    let (status, answer) = send(&listener, b"HEAD / HTTP/1.1\r\nno header\r\n\r\n");
    assert!(status == 400 && answer.ends_with("\r\n\r\n"), "{answer}");
}

#[test]
fn a_client_refuses_an_extension_that_it_has_not_asked_for() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("ws://{}", server.local_addr().unwrap());
    let snapshot = WebsocketConnector::builder().snapshot(url).unwrap();
    #[allow(clippy::result_large_err, reason = "tungstenite asks for this type")]
    let extend = |_: &Request, mut response: Response| {
        let extension = "permessage-deflate".parse().unwrap();
        response.headers_mut().insert("Sec-WebSocket-Extensions", extension);
        Ok(response)
    };
    let _socket = tungstenite::accept_hdr(server.accept().unwrap().0, extend).unwrap();
    assert!(snapshot.wait().unwrap_err().to_string().contains("extension"));
}

#[test]
fn a_host_or_an_origin_that_can_never_match_is_refused_at_the_start() {
    let bind = |builder: ListenerBuilder| builder.page().bind(Exchange::new(), FREE_PORT);
    for host in
        ["a.example:8443", "https://a.example", "*.example", ".example", "a,b", "ä.example", ""]
    {
        let bound = bind(WebsocketListener::builder().allow_host(host));
        assert!(matches!(bound, Err(WebsocketError::Host(_))), "{host}");
    }
    for origin in ["wss://a.example", "https://a.example:99999", "https://a,b", "https://:1"] {
        let bound = bind(WebsocketListener::builder().allow_origin(origin));
        assert!(matches!(bound, Err(WebsocketError::Origin(_))), "{origin}");
    }
    for host in ["A_b.example", "[2001:db8::1]"] {
        let listener = bind(WebsocketListener::builder().allow_host(host)).unwrap();
        assert_eq!(get(&listener, "/", &[&format!("Host: {host}:8443")]).0, 200, "{host}");
    }
}
