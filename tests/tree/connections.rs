//! One listener and its clients: breaks, restarts, limits, TLS and the end.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use mainspring::Engine;
use mainspring::object::StaleReason::{ExposerLost, HomeLost};
use mainspring::object::*;

use super::support::*;

#[test]
fn clients_may_start_before_their_listener_and_have_contracts_before_they_connect() {
    let wire = Wire::new();
    let (exposer, observer) = (Exchange::new(), Exchange::new());
    // Each has been a root, with states of higher numbers than the listener will have.
    let mut observed = Observer::new(&observer);
    let (local, sink) = expose(&observer);
    (1..=50).for_each(|number| sink.publish(state(number)).unwrap());
    observed.expect(50, None);
    drop(local);
    keep_exposing(&exposer, 7);

    let connectors =
        [&exposer, &observer].map(|it| WebsocketConnector::new(it.clone(), &wire.url).unwrap());
    status(&connectors[0], |it| {
        matches!(it, UpstreamStatus::Down(it) if !it.is_refusal()).then_some(())
    });
    let listener = listen(&Exchange::new());
    wire.lead_to(&listener);
    observed.expect(7, None);
}

#[test]
fn states_are_stale_while_the_listener_restarts_and_their_versions_go_on_rising() {
    let mut listener = listen(&Exchange::new());
    let wire = Wire::to(&listener);
    let ((exposer, _one), (observer, _other)) = (client(&wire.url, "a"), client(&wire.url, "b"));
    let mut observed = Observer::new(&observer);
    let rooms = observer.tag_observe_contract("room").build();
    keep_exposing(&exposer, 7);

    for restarts in 0..3 {
        observed.expect(7, None);
        settle(&observer);
        assert_eq!(rooms.gaps(), restarts);
        wire.break_for_clients();
        observed.expect(7, Some(HomeLost));
        listener = listen(&Exchange::new());
        wire.lead_to(&listener);
    }
}

#[test]
fn pings_find_a_dead_peer_on_both_sides_and_keep_an_idle_one() {
    let root = Exchange::new();
    let builder = WebsocketListener::builder().idle_timeout(Duration::from_secs(3));
    let listener = builder.bind(root.clone(), FREE_PORT).unwrap();
    let wire = Wire::to(&listener);
    let (exchange, _connector) = client(&wire.url, "far");
    let (mut above, mut below) = (Observer::new(&root), Observer::new(&exchange));
    let (_contract, sink) = expose(&exchange);
    sink.publish(state(1)).unwrap();
    above.expect(1, None);
    below.expect(1, None);
    assert!(
        below.states.recv_timeout(Duration::from_secs(5)).is_err(),
        "an idle connection has ended"
    );

    wire.silence();
    above.expect(1, Some(ExposerLost));
    below.expect(1, Some(HomeLost));
}

/// Returns a listener, and a client that `connect` starts at a slow proxy. The proxy serves no second connection.
fn behind_slow_proxy<C>(
    root: &Exchange,
    connect: impl FnOnce(&str) -> C,
) -> (WebsocketListener, C) {
    let builder = WebsocketListener::builder().idle_timeout(Duration::from_secs(3));
    let listener = builder.bind(root.clone(), FREE_PORT).unwrap();
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = connect(&format!("ws://{}", proxy.local_addr().unwrap()));
    let mut near = proxy.accept().unwrap().0;
    let mut far = TcpStream::connect(listener.address()).unwrap();
    let (mut from, mut to) = (near.try_clone().unwrap(), far.try_clone().unwrap());
    thread::spawn(move || std::io::copy(&mut from, &mut to));
    thread::spawn(move || {
        // The sleep is the slow line. In these six seconds, the proxy frees too little of its socket's buffer to
        // unblock the listener, and passes less than one piece of the state in each idle timeout.
        for _ in 0..60 {
            let mut bytes = [0; 700];
            let len = far.read(&mut bytes)?;
            near.write_all(&bytes[..len])?;
            thread::sleep(Duration::from_millis(100));
        }
        std::io::copy(&mut far, &mut near)
    });
    (listener, client)
}

#[test]
fn a_steady_reader_stays_connected_while_its_proxy_takes_nothing() {
    let root = Exchange::new();
    let _objects: Vec<_> =
        (0..250).map(|it| root.object_expose_contract((format!("{it:4000}"),)).build()).collect();
    let (_one, snapshot) =
        behind_slow_proxy(&root, |url| WebsocketConnector::builder().snapshot(url).unwrap());
    let (_other, (exchange, _connector)) = behind_slow_proxy(&root, |url| client(url, "slow"));

    let mut observed = Observer::new(&exchange);
    let (_contract, sink) = expose(&root);
    sink.publish(ObjectState::new(vec![7; 8 << 20].into())).unwrap();
    assert!(snapshot.wait().unwrap().objects.len() >= 250);
    assert_eq!(observed.states.recv_timeout(LONG).unwrap().data.len(), 8 << 20);
}

#[test]
fn a_client_that_returns_replaces_its_old_connection_at_once() {
    let root = Exchange::new();
    let builder = WebsocketListener::builder().idle_timeout(Duration::from_secs(3600));
    let listener = builder.clients_max(1).bind(root.clone(), FREE_PORT).unwrap();
    let wire = Wire::to(&listener);
    let (exchange, _connector) = client(&wire.url, "exposer");
    let mut observed = Observer::new(&root);
    let (mut contract, sink) = expose(&exchange);
    sink.publish(state(1)).unwrap();
    observed.expect(1, None);

    wire.break_for_clients();
    sink.publish(state(2)).unwrap();
    wire.lead_to(&listener);
    // The sink goes on if the old connection has ended by then. Otherwise a new one comes.
    thread::spawn(move || {
        let _next = contract.recv().inspect(|sink| sink.publish(state(2)).unwrap());
        contract.recv()
    });
    observed.expect(2, None);
    assert_eq!(listener.clients().len(), 1);
}

#[test]
fn large_states_travel_in_pieces_and_as_differences() {
    let listener = listen(&Exchange::new());
    let ((exposer, _one), (observer, _other)) =
        (client(listener.url(), "a"), client(listener.url(), "b"));
    let mut observed = Observer::new(&observer);
    let (_contract, sink) = expose(&exposer);

    let mut rng = fastrand::Rng::with_seed(1);
    let mut data: Vec<u8> = (0..3 << 20).map(|_| rng.u8(..)).collect();
    for len in [3 << 20, (3 << 20) - 1, 32 << 10, (16 << 10) + 1, 0] {
        data.truncate(len);
        data.iter_mut().step_by(1000).for_each(|byte| *byte ^= 1);
        sink.publish(ObjectState::new(data.clone().into())).unwrap();
        assert!(*observed.states.recv_timeout(LONG).unwrap().data == data, "{len} bytes");
    }
}

#[test]
fn a_client_takes_the_limit_of_its_listener() {
    let root = Exchange::builder().state_max(100).on(&Engine::new());
    let (listener, wire) = (listen(&root), Wire::new());
    let mut observed = Observer::new(&root);

    // This state is taken under the client's own limit.
    let exchange = Exchange::new();
    let _local = Observer::new(&exchange);
    let (mut contract, mut sink) = expose(&exchange);
    let large = ObjectState::new(vec![0; 101].into());
    sink.publish(large.clone()).unwrap();
    let connector = WebsocketConnector::new(exchange.clone(), &wire.url).unwrap();
    wire.lead_to(&listener);
    assert!(sink.wait_ended_timeout(LONG));
    assert_eq!(sink.unconfirmed().unwrap().data, large.data);

    let sink = contract.recv_timeout(LONG).unwrap();
    assert_eq!(sink.publish(large.clone()).unwrap_err().reason, SinkReason::TooLarge { max: 100 });
    sink.publish(state(1)).unwrap();
    observed.expect(1, None);
    drop(connector);
    sink.publish(large).unwrap();
}

#[test]
fn an_exchange_has_one_upstream_and_elects_again_without_it() {
    let root = Exchange::new();
    let listener = listen(&root);
    let (exchange, connector) = client(listener.url(), "client");
    let second = WebsocketConnector::new(exchange.clone(), listener.url());
    assert!(matches!(second, Err(WebsocketError::NoRoot)));

    let mut observed = Observer::new(&exchange);
    keep_exposing(&root, 1);
    observed.expect(1, None);
    keep_exposing(&exchange, 2);
    drop(connector);
    observed.expect(2, None);

    // The root's exposer is the older one.
    let _watcher = Observer::new(&root);
    let _connector = WebsocketConnector::new(exchange, listener.url()).unwrap();
    observed.expect(1, None);
}

#[test]
fn leaving_delivers_the_last_state_or_says_that_it_has_not() {
    for is_cut in [false, true] {
        let root = Exchange::new();
        let listener = listen(&root);
        let wire = Wire::to(&listener);
        let (exchange, connector) = client(&wire.url, "client");
        let mut observed = Observer::new(&root);
        let (mut contract, sink) = expose(&exchange);
        if is_cut {
            wire.silence();
        }
        sink.publish(state(9)).unwrap();

        let within = if is_cut { Duration::from_millis(100) } else { LONG };
        assert_eq!(connector.leave(within).wait(), !is_cut);
        assert_eq!(sink.unconfirmed().is_some(), is_cut);
        assert!(contract.recv().is_none());
        if !is_cut {
            observed.expect(9, Some(ExposerLost));
        }
    }
}

#[test]
fn a_last_state_that_a_restart_has_lost_counts_until_a_later_one_is_accepted() {
    for is_sent_again in [false, true] {
        let roots = [Exchange::new(), Exchange::new()];
        let listeners = roots.each_ref().map(listen);
        let wire = Wire::to(&listeners[0]);
        let (exchange, connector) = client(&wire.url, "exposer");
        let _observed = Observer::new(&roots[0]);
        let (mut contract, mut sink) = expose(&exchange);

        wire.break_for_clients();
        sink.publish(state(2)).unwrap();
        wire.lead_to(&listeners[1]);
        assert!(sink.wait_ended_timeout(LONG), "the new root has no observer");
        settle(&exchange);

        let _observed = is_sent_again.then(|| Observer::new(&roots[1]));
        let next = is_sent_again.then(|| contract.recv_timeout(LONG).unwrap());
        next.iter().for_each(|sink| sink.publish(state(2)).unwrap());
        assert_eq!(connector.leave(LONG).wait(), is_sent_again);
    }
}

#[test]
fn a_listener_that_is_dropped_sends_what_is_due_and_frees_its_port() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    for builder in [
        WebsocketListener::builder(),
        WebsocketListener::builder().runtime(runtime.handle().clone()),
    ] {
        let root = Exchange::new();
        // No other test listens at this address, so none can take the port.
        let bound = builder.clone().bind(root.clone(), "ws://[::1]:0");
        let listener = bound.or_else(|_| builder.bind(root.clone(), FREE_PORT)).unwrap();
        let (exchange, _connector) = client(listener.url(), "client");
        let mut observed = Observer::new(&exchange);
        let (_contract, sink) = expose(&root);
        settle(&exchange);

        sink.publish(state(3)).unwrap();
        let address = listener.address();
        drop(listener);
        TcpListener::bind(address).unwrap();
        observed.expect(3, Some(HomeLost));
    }
}

#[test]
fn wss_needs_a_certificate_that_the_client_trusts() {
    let [own, other] =
        [(); 2].map(|()| rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap());
    let builder = WebsocketListener::builder()
        .identity(own.cert.pem().as_bytes(), own.signing_key.serialize_pem().as_bytes());
    assert!(matches!(
        builder.clone().bind(Exchange::new(), FREE_PORT),
        Err(WebsocketError::Tls(_))
    ));
    let root = Exchange::new();
    let listener = builder.bind(root.clone(), "wss://127.0.0.1:0").unwrap();
    let trusting = |pem: String| {
        client_with(WebsocketConnector::builder().trust(pem.as_bytes()), listener.url())
    };

    let (exchange, _connector) = trusting(own.cert.pem());
    keep_exposing(&root, 4);
    Observer::new(&exchange).expect(4, None);

    let error = status(&trusting(other.cert.pem()).1, |status| match status {
        UpstreamStatus::Down(error) => Some(error),
        _ => None,
    });
    assert!(error.is_refusal() && error.to_string().contains("no trusted authority"), "{error}");

    let (chain, key) = (other.cert.pem(), other.signing_key.serialize_pem());
    assert!(listener.set_identity(own.cert.pem().as_bytes(), key.as_bytes()).is_err());
    listener.set_identity(chain.as_bytes(), key.as_bytes()).unwrap();
    settle(&trusting(chain).0);
}

#[tokio::test]
async fn a_listener_and_a_connector_start_and_end_within_a_runtime() {
    let listener = WebsocketListener::new(Exchange::new(), FREE_PORT).await.unwrap();
    let taken = WebsocketListener::new(Exchange::new(), listener.url()).await;
    assert!(matches!(taken, Err(WebsocketError::Bind { .. })));

    let own = WebsocketConnector::builder();
    for builder in [own.clone(), own.runtime(tokio::runtime::Handle::current())] {
        let (exchange, connector) = client_with(builder, listener.url());
        exchange.settled().await;
        assert!(connector.leave(LONG).await);
    }
}
