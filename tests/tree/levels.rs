//! Trees of several levels, and trees below a cluster.

use std::time::Duration;

use mainspring::Engine;
use mainspring::node::{Node, Secret};
use mainspring::object::StaleReason::{ExposerLost, HomeLost};
use mainspring::object::*;

use super::support::*;

/// An exchange with an upstream and a listener.
struct Router {
    exchange: Exchange,
    listener: WebsocketListener,
    connector: WebsocketConnector,
}

impl Router {
    fn below(url: &str, name: &str) -> Self {
        let (exchange, connector) = client(url, name);
        Self { listener: listen(&exchange), exchange, connector }
    }

    fn leaf(&self, name: &str) -> (Exchange, WebsocketConnector) {
        client(self.listener.url(), name)
    }
}

fn names(exchange: &Exchange) -> Vec<String> {
    exchange.snapshot().objects.iter().map(|object| object.descriptor.json_to_string()).collect()
}

#[test]
fn one_exposer_is_elected_in_the_whole_tree_and_a_leaf_gets_only_what_concerns_it() {
    let root = Exchange::new();
    let listener = listen(&root);
    let routers = ["left", "right"].map(|name| Router::below(listener.url(), name));
    let [(first, leaving), (standby, _one)] =
        routers.each_ref().map(|router| router.leaf("exposer"));
    let (reader, _other) = routers[1].leaf("reader");
    let _foreign = [root.object_observe_contract(("foreign",)).build()];

    let mut observed = Observer::new(&reader);
    let (_contract, sink) = expose(&first);
    let mut next = standby.object_expose_contract(OBJECT).build();
    settle(&standby);
    assert!(next.recv_timeout(Duration::ZERO).is_err());
    sink.publish(state(1)).unwrap();
    observed.expect(1, None);

    assert_eq!(names(&root), [r#""foreign""#, r#""temperature""#]);
    for exchange in [&reader, &routers[0].exchange, &routers[1].exchange] {
        assert_eq!(names(exchange), [r#""temperature""#]);
    }
    assert_eq!(first.state(sink.descriptor()), None, "an exposer gets no states");

    drop(leaving);
    observed.expect(1, Some(ExposerLost));
    let sink = next.recv_timeout(LONG).unwrap();
    sink.publish(state(2)).unwrap();
    observed.expect(2, None);
}

#[test]
fn a_tag_is_served_on_demand_through_a_router() {
    let listener = listen(&Exchange::new());
    let router = Router::below(listener.url(), "router");
    let ((worker, _one), (asker, _other)) =
        (router.leaf("worker"), client(listener.url(), "asker"));
    let mut squares = worker.tag_expose_contract("square").build();
    let mut all = worker.tag_observe_contract("square").build();
    settle(&worker);

    let asking = std::thread::spawn(move || asker.read((["square"], 12), LONG));
    let mut sink = squares.recv_timeout(LONG).unwrap();
    sink.publish(state(sink.descriptor().json().as_u64().unwrap().pow(2))).unwrap();
    assert_eq!(asking.join().unwrap().unwrap().json::<u64>().unwrap(), 144);
    assert!(sink.wait_ended_timeout(LONG));
    assert_eq!(*all.recv_timeout(LONG).unwrap().recv_timeout(LONG).unwrap().data, b"144");
}

#[test]
fn a_router_that_is_cut_off_confirms_nothing_and_tells_its_leaves() {
    let root = Exchange::new();
    let listener = listen(&root);
    let wire = Wire::to(&listener);
    let router = Router::below(&wire.url, "router");
    let ((exposer, leaving), (reader, _connector)) =
        (router.leaf("exposer"), router.leaf("reader"));
    let (mut observed, rooms) =
        (Observer::new(&reader), reader.tag_observe_contract("room").build());
    let (_contract, sink) = expose(&exposer);
    sink.publish(state(1)).unwrap();
    observed.expect(1, None);
    settle(&reader);

    wire.break_for_clients();
    observed.expect(1, Some(HomeLost));
    sink.publish(state(2)).unwrap();
    let mut settled = reader.settled();
    assert!(!leaving.leave(Duration::from_millis(300)).wait());
    assert_eq!(*sink.unconfirmed().unwrap().data, b"2");
    assert_eq!(settled.wait_timeout(Duration::ZERO), None);

    wire.lead_to(&listener);
    settled.wait_timeout(LONG).unwrap();
    assert_eq!(rooms.gaps(), 1);
}

#[test]
fn a_state_has_arrived_only_if_the_root_has_passed_it_to_an_observer() {
    let listener = listen(&Exchange::new());
    let router = Router::below(listener.url(), "router");
    let (reader, _connector) = client(listener.url(), "reader");
    for is_observed in [true, false] {
        let (exposer, connector) = router.leaf("exposer");
        let mut observed = Some(Observer::new(&reader));
        let (_contract, sink) = expose(&exposer);
        observed.take_if(|_| !is_observed);
        settle(&reader);

        let last = state(5);
        exposer.require_arrival(&last);
        sink.publish(last).ok();
        assert_eq!(connector.leave(LONG).wait(), is_observed);
    }
}

#[test]
fn a_cycle_is_refused_and_the_tree_works_once_it_is_open() {
    for levels in 0..3 {
        let top = Exchange::new();
        let listener = listen(&top);
        let mut routers = Vec::<Router>::new();
        for _ in 0..levels {
            let router =
                Router::below(routers.last().map_or(&listener, |it| &it.listener).url(), "router");
            settle(&router.exchange);
            routers.push(router);
        }
        let lowest = routers.last().map_or((&top, &listener), |it| (&it.exchange, &it.listener));
        let closing = WebsocketConnector::new(top.clone(), lowest.1.url()).unwrap();
        wait_for_close(&closing, CloseReason::Cycle);

        drop(closing);
        keep_exposing(&top, 1);
        Observer::new(lowest.0).expect(1, None);
    }
}

#[test]
fn a_tree_has_sixteen_levels_at_most() {
    let listener = listen(&Exchange::new());
    let mut routers = vec![Router::below(listener.url(), "2")];
    for level in 3..=17 {
        let last = routers.last().unwrap();
        settle(&last.exchange);
        routers.push(Router::below(last.listener.url(), &level.to_string()));
    }
    wait_for_close(&routers[15].connector, CloseReason::TooDeep);
}

fn nodes(builder: impl Fn() -> ExchangeBuilder) -> [(Node, Exchange); 2] {
    let (node, mut join) = (Node::builder().secret(Secret::generate()), None);
    ["home", "member"].map(|name| {
        let node = node.clone().name(name).join(join.clone()).start(&Engine::new()).unwrap();
        join = Some(node.address().to_string());
        let exchange = builder().of(&node).unwrap();
        settle(&exchange);
        (node, exchange)
    })
}

#[test]
fn a_listener_of_a_node_does_not_start_without_tokens() {
    let [(_home, exchange), _member] = nodes(Exchange::builder);
    let refused = WebsocketListener::builder().bind(exchange, FREE_PORT);
    assert!(matches!(refused, Err(WebsocketError::ProtectedExchange)));
}

#[test]
fn each_node_can_listen_and_its_clients_outlast_a_change_of_the_home() {
    let [(home, at_home), (_member, at_member)] = nodes(Exchange::builder);
    let listeners = [listen_open(&at_home), listen_open(&at_member)];
    let refused = WebsocketConnector::new(at_home.clone(), listeners[1].url());
    assert!(matches!(refused, Err(WebsocketError::NoRoot)));
    let (near, closed) = client(listeners[0].url(), "near");
    let [(exposer, _one), (far, _other)] =
        ["exposer", "far"].map(|it| client(listeners[1].url(), it));

    let mut observers = [&near, &far].map(Observer::new);
    let (_contract, sink) = expose(&exposer);
    sink.publish(state(1)).unwrap();
    observers.iter_mut().for_each(|observed| observed.expect(1, None));

    assert!(home.leave(LONG).wait());
    wait_for_close(&closed, CloseReason::GoingAway);
    settle(&exposer);
    sink.publish(state(2)).unwrap();
    observers[1].expect(2, None);
    assert!(at_member.snapshot().is_home && !far.snapshot().is_home);
}

#[test]
fn the_clients_of_a_node_leave_it_its_own_contracts() {
    let [_home, (_member, exchange)] = nodes(|| Exchange::builder().contracts_max(4));
    let listener = listen_open(&exchange);
    let (client, _connector) = client(listener.url(), "greedy");
    let observe = |exchange: &Exchange, name| exchange.object_observe_contract((name,)).build();

    let many: Vec<_> = (0..20).map(|name| observe(&client, name)).collect();
    settle(&client);
    assert_eq!(many.iter().filter(|contract| contract.denial().is_none()).count(), 2);
    let _own = [0, 1, 2, 3].map(|name| observe(&exchange, name));
    settle(&exchange);
}

#[test]
fn a_cluster_with_a_quorum_takes_observers_but_no_exposers_from_clients() {
    let [(_home, exchange), _member] =
        nodes(|| Exchange::builder().quorum(["home"], Duration::from_secs(1)));
    let listener = listen_open(&exchange);
    let (client, _connector) = client(listener.url(), "client");
    let mut offer = client.object_expose_contract(OBJECT).build();
    assert!(offer.recv_timeout(LONG).is_err());
    assert_eq!(offer.denial(), Some(Denial::Quorum));

    keep_exposing(&exchange, 1);
    Observer::new(&client).expect(1, None);
}
