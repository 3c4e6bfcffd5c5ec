//! Tokens, rights, origins, hosts, and the limits of a client.

use mainspring::object::*;

use super::support::*;

fn with_token(name: &str, listener: &WebsocketListener) -> (Exchange, WebsocketConnector) {
    client_with(WebsocketConnector::builder().token(token(name)), listener.url())
}

fn guarded(
    exchange: &Exchange,
    entries: impl IntoIterator<Item = (&'static str, Rights)>,
) -> WebsocketListener {
    WebsocketListener::builder().tokens(tokens(entries)).bind(exchange.clone(), FREE_PORT).unwrap()
}

#[test]
fn a_listener_beyond_loopback_does_not_start_without_tokens() {
    let refused = WebsocketListener::builder().bind(Exchange::new(), "ws://0.0.0.0:0");
    assert!(matches!(refused, Err(WebsocketError::Unprotected(_))));
}

#[test]
fn the_token_of_a_router_serves_no_client_without_one() {
    let root = Exchange::new();
    let upstream = guarded(&root, [("admin", Rights::all())]);
    let (router, _connector) = with_token("admin", &upstream);
    let refused = WebsocketListener::builder().bind(router, FREE_PORT);
    assert!(matches!(refused, Err(WebsocketError::ProtectedExchange)));

    // This router gets its token when it has a client.
    let router = Exchange::new();
    let listener = WebsocketListener::builder().page().bind(router.clone(), FREE_PORT).unwrap();
    let (stranger, of_stranger) = client(listener.url(), "stranger");
    let mut observer = Observer::new(&stranger);
    settle(&stranger);
    keep_exposing(&root, 7);
    let connector = WebsocketConnector::builder().token(token("admin"));
    let _connector = connector.connect(router, upstream.url()).unwrap();

    wait_for_close(&of_stranger, CloseReason::NoToken);
    assert!(observer.states.recv_timeout(std::time::Duration::ZERO).is_err());
    assert_eq!(get(&listener, "/objects", &[]).0, 401);
}

#[test]
fn a_listener_with_tokens_refuses_other_clients() {
    let listener = guarded(&Exchange::new(), [("admin", Rights::all())]);
    wait_for_close(&client(listener.url(), "none").1, CloseReason::NoToken);
    wait_for_close(&with_token("stranger", &listener).1, CloseReason::WrongToken);

    let (exchange, connector) = with_token("admin", &listener);
    settle(&exchange);
    assert_eq!(listener.clients()[0].token_name.as_deref(), Some("admin"));
    let builder = WebsocketConnector::builder().token(token("admin"));
    let listening = WebsocketListener::builder().tokens(tokens([("admin", Rights::all())]));
    let shown =
        format!("{builder:?} {listening:?} {connector:?} {listener:?} {:?}", listener.clients());
    assert!(!shown.contains(&token_text("admin")), "{shown}");
}

#[test]
fn a_contract_needs_the_right_for_each_of_its_tags() {
    let root = Exchange::new();
    let listener =
        guarded(&root, [("sensor", Rights::none().observe(tag("settings")).expose(tag("room")))]);
    let (exchange, _connector) = with_token("sensor", &listener);

    let observe = |tags: &[&str]| exchange.object_observe_contract((tags.to_vec(), 1)).build();
    let expose = |tags: &[&str]| exchange.object_expose_contract((tags.to_vec(), 1)).build();
    let observers = [&["settings"][..], &["room"], &["settings", "secret"], &[]].map(observe);
    let exposers = [&["room"][..], &["settings"], &["room", "alarm"], &[]].map(expose);
    let of_tags = ["settings", "room"].map(|tag| {
        (exchange.tag_observe_contract(tag).build(), exchange.tag_expose_contract(tag).build())
    });
    settle(&exchange);

    let denied = Some(Denial::Forbidden);
    assert_eq!(observers.each_ref().map(|it| it.denial()), [None, denied, denied, denied]);
    assert_eq!(exposers.each_ref().map(|it| it.denial()), [None, denied, denied, denied]);
    assert_eq!(
        of_tags.each_ref().map(|it| [it.0.denial(), it.1.denial()]),
        [[None, denied], [denied, None]]
    );
    assert_eq!(root.snapshot().objects.len(), 2);
    assert_eq!(exchange.read(OBJECT, LONG), Err(ReadError::Denied(Denial::Forbidden)));
    exposers[1].set_capacity(2);
}

#[test]
fn a_denial_above_a_router_ends_only_that_contract_of_its_client() {
    let root = Exchange::new();
    let listener = guarded(&root, [("router", Rights::none().observe(tag("room")))]);
    let (router, _upstream) = with_token("router", &listener);
    let below = listen_open(&router);
    let (leaf, _connector) = client(below.url(), "leaf");
    keep_exposing(&root, 1);

    let mut observed = Observer::new(&leaf);
    let mut secrets = leaf.tag_observe_contract("secret").build();
    assert!(secrets.recv_timeout(LONG).is_err());
    assert_eq!(secrets.denial(), Some(Denial::Forbidden));
    observed.expect(1, None);
    assert_eq!((observed.contract.denial(), secrets.gaps()), (None, 0));
    assert_eq!(router.snapshot().tags.len(), 1);
}

#[test]
fn new_tokens_end_the_connections_whose_rights_are_gone() {
    let root = Exchange::new();
    let all = ["kept", "revoked", "narrowed"];
    let listener = guarded(&root, all.map(|name| (name, Rights::all())));
    let clients = all.map(|name| with_token(name, &listener));
    let [kept, _, mut narrowed] =
        clients.each_ref().map(|it| it.0.tag_observe_contract("room").build());
    clients.iter().for_each(|(exchange, _)| settle(exchange));

    listener
        .set_tokens(tokens([("kept", Rights::all()), ("narrowed", Rights::none().expose_all())]));
    wait_for_close(&clients[1].1, CloseReason::WrongToken);
    assert!(narrowed.recv_timeout(LONG).is_err());
    settle(&clients[0].0);
    assert_eq!((narrowed.denial(), kept.gaps()), (Some(Denial::Forbidden), 0));
}

#[test]
fn an_open_listener_gives_its_rights_to_clients_without_a_token() {
    let builder = WebsocketListener::builder().tokens(tokens([("admin", Rights::all())]));
    let listener =
        builder.open(Rights::none().observe_all()).bind(Exchange::new(), FREE_PORT).unwrap();
    let ((guest, _one), (admin, _other)) =
        (client(listener.url(), "guest"), with_token("admin", &listener));

    let offer = guest.object_expose_contract(OBJECT).build();
    settle(&guest);
    assert_eq!(offer.denial(), Some(Denial::Forbidden));
    keep_exposing(&admin, 1);
    Observer::new(&guest).expect(1, None);
}

#[test]
fn clients_and_their_contracts_have_limits() {
    let builder = WebsocketListener::builder().clients_max(1).contracts_max(2);
    let listener = builder.bind(Exchange::new(), FREE_PORT).unwrap();
    let (exchange, first) = client(listener.url(), "first");
    let contracts = [1, 2, 3].map(|name| exchange.object_observe_contract((name,)).build());
    settle(&exchange);
    assert_eq!(contracts.map(|it| it.denial()), [None, None, Some(Denial::TooManyContracts)]);

    let (waiting, second) = client(listener.url(), "second");
    wait_for_close(&second, CloseReason::Busy);
    drop(first);
    settle(&waiting);
}

#[test]
fn a_client_cannot_multiply_its_contracts_by_the_observers_of_a_tag() {
    let root = Exchange::new();
    let _observers: Vec<_> = (0..2000).map(|_| root.tag_observe_contract("room").build()).collect();
    let listener = WebsocketListener::builder().contracts_max(1000).bind(root, FREE_PORT).unwrap();
    let (exchange, _connector) = client(listener.url(), "greedy");

    // Each counts as 2,000 streams. All name one object, so the test takes little memory.
    let offer = || exchange.object_expose_contract(OBJECT).with_capacity(0).build();
    let mut offers: Vec<_> = (0..501).map(|_| offer()).collect();
    settle(&exchange);
    assert_eq!([499, 500].map(|at| offers[at].denial()), [None, Some(Denial::TooManyContracts)]);

    offers.truncate(499);
    let next = offer();
    settle(&exchange);
    assert_eq!(next.denial(), None);
}

#[test]
fn a_loopback_listener_refuses_foreign_origins_and_hosts() {
    let builder = WebsocketListener::builder()
        .allow_origin("https://app.example")
        .allow_host("Proxy.example");
    let listener = builder.page().bind(Exchange::new(), FREE_PORT).unwrap();
    let key = "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==";
    let upgrade = ["Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", key];

    for (headers, is_allowed) in [
        (&[][..], true),
        (&["Origin: http://localhost:5173"], true),
        (&["Origin: http://[::1]:8080", "Host: localhost"], true),
        (&["Origin: https://app.example", "Host: app.example"], true),
        (&["Origin: https://proxy.example", "Host: proxy.example"], true),
        (&["Origin: https://app.example:8443"], false),
        (&["Origin: http://localhost.other.example"], false),
        (&["Origin: null"], false),
        (&["Origin: http://rebound.example", "Host: rebound.example"], false),
        (&["Host: 127.0.0.1.other.example"], false),
    ] {
        let statuses = [
            get(&listener, "/", &[headers, &upgrade].concat()).0,
            get(&listener, "/objects", headers).0,
        ];
        assert_eq!(statuses, if is_allowed { [101, 200] } else { [403, 403] }, "{headers:?}");
    }
}
