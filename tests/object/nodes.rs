//! Real nodes on the loopback interface.

use std::time::Duration;

use mainspring::Engine;
use mainspring::node::{Event, Node};
use mainspring::object::*;
use tempfile::TempDir;

use super::support::*;

const LONG: Duration = Duration::from_secs(60);

fn start(folder: &TempDir, name: &str) -> Node {
    Node::builder().state_dir(folder.path()).name(name).start(&Engine::new()).unwrap()
}

/// The first node is the home.
fn cluster() -> (TempDir, [(Node, Exchange); 3]) {
    let folder = TempDir::new().unwrap();
    let nodes =
        [("home", HomeOffer::Always), ("from", HomeOffer::IfAlone), ("to", HomeOffer::Never)];
    let nodes = nodes.map(|(name, offer)| {
        let node = start(&folder, name);
        let exchange = Exchange::builder().home(offer).of(&node).unwrap();
        while exchange.cluster_snapshot().wait().is_none_or(|it| it.node != "home") {}
        (node, exchange)
    });
    (folder, nodes)
}

#[test]
fn a_second_opening_with_another_setting_names_it() {
    type Set = fn(ExchangeBuilder) -> ExchangeBuilder;
    let settings: [(&str, Set); 5] = [
        ("quorum", |it| it.quorum(["a", "b", "c"], LONG)),
        ("state_max", |it| it.state_max(7)),
        ("linger", |it| it.linger(LONG)),
        ("contracts_max", |it| it.contracts_max(7)),
        ("home", |it| it.home(HomeOffer::Never)),
    ];
    let folder = TempDir::new().unwrap();
    let node = start(&folder, "a");
    let first = Exchange::of(&node);
    for (name, set) in settings {
        let error = set(Exchange::builder()).of(&node).unwrap_err();
        assert_eq!(error.setting, name);
        assert!(error.to_string().contains(name), "{error}");
    }

    // The refusals have changed nothing, and a default may be named.
    let second = Exchange::builder().home(HomeOffer::Always).of(&node).unwrap();
    let ((_observer, mut stream), (_exposer, sink)) = (observe(&first), expose(&second));
    sink.publish(state(1)).unwrap();
    assert_eq!(number(&wait(&mut stream).unwrap()), 1);
}

#[test]
fn a_second_opening_with_equal_settings_or_none_returns_the_exchange() {
    let folder = TempDir::new().unwrap();
    let node = start(&folder, "a");
    let with = |voters: [&str; 2], lease| Exchange::builder().quorum(voters, lease);
    let _observer = observe(&with(["a", "b"], LONG).state_max(7).of(&node).unwrap());

    let again = [with(["b", "a"], LONG), Exchange::builder().state_max(7), Exchange::builder()];
    for exchange in again.map(|it| it.of(&node).unwrap()).into_iter().chain([Exchange::of(&node)]) {
        assert_eq!(exchange.snapshot().objects.len(), 1);
    }
    for other in [with(["a", "c"], LONG), with(["a", "b"], LONG / 2)] {
        assert_eq!(other.of(&node).unwrap_err().setting, "quorum");
    }
}

#[test]
fn small_and_large_states_travel_through_the_home() {
    let (_folder, [_home, (_from, from), (node, to)]) = cluster();
    let ((_observer, mut stream), (_exposer, sink)) = (observe(&to), expose(&from));
    let mut rng = fastrand::Rng::with_seed(1);
    for len in [0, 100, 16 << 10, 20_000, 1 << 20, 5, 70_000] {
        let mut data = vec![0; len];
        rng.fill(&mut data);
        for data in [data.clone(), [&b"changed"[..], &data].concat()] {
            let sent = ObjectState::new(data.into()).with_format(["raw"]);
            sink.publish(sent.clone()).unwrap();
            let read = wait(&mut stream).unwrap();
            assert!(
                read.data == sent.data && read.format == sent.format && read.freshness.is_live()
            );
        }
    }
    let object = Exchange::of(&node).cluster_snapshot().wait().unwrap().objects.remove(0);
    assert_eq!(
        (object.exposer.unwrap(), object.observers),
        ("from".to_owned(), vec!["to".to_owned()])
    );
}

#[test]
fn a_node_that_leaves_sends_its_last_state_and_ends_its_contracts() {
    let (_folder, [_home, (node, from), (_to, to)]) = cluster();
    let ((_observer, mut stream), (mut exposer, sink)) = (observe(&to), expose(&from));
    sink.publish(ObjectState::new(vec![7; 1 << 20].into())).unwrap();
    assert!(node.leave(LONG).wait());
    assert_eq!(wait(&mut stream).unwrap().data.len(), 1 << 20);
    assert_eq!(sink.publish(state(1)).unwrap_err().reason, SinkReason::Closed);
    assert!(has_ended(&mut exposer));
    assert!(has_ended(&mut Exchange::of(&node).tag_observe_contract(1).build()));
}

#[test]
fn an_exposer_keeps_its_sink_when_the_home_is_dropped() {
    let (_folder, [home, (_from, from), (_to, to)]) = cluster();
    let ((_observer, mut stream), (_exposer, sink)) = (observe(&to), expose(&from));
    drop(home);
    sink.publish(state(1)).unwrap();
    let read = wait(&mut stream).unwrap();
    assert_eq!((number(&read), read.version.term, sink.has_ended()), (1, 2, false));
}

#[test]
fn a_settled_contract_has_its_sink() {
    let (_folder, [_home, (_from, from), (_to, to)]) = cluster();
    let _observer = observe(&to);
    to.settled().wait_timeout(LONG).unwrap();
    let mut exposer = from.object_expose_contract(OBJECT).build();
    from.settled().wait_timeout(LONG).unwrap();
    assert!(ready(&mut exposer).is_some());
}

#[test]
fn two_nodes_with_different_limits_name_the_cause_at_both_ends() {
    let folder = TempDir::new().unwrap();
    let nodes = [1, 2].map(|max| {
        let node = start(&folder, &max.to_string());
        (Exchange::builder().contracts_max(max).of(&node).unwrap(), node)
    });
    for (_, node) in &nodes {
        let mut events = node.events();
        let mut events = std::iter::repeat_with(|| events.recv_timeout(LONG).unwrap().1);
        let refused = events.find(|event| matches!(event, Event::Refused { .. })).unwrap();
        assert!(refused.to_string().contains(&format!("contracts_max is {} here", node.id())));
    }
    let _first = observe(&nodes[0].0);
    let second = nodes[0].0.tag_observe_contract(1).try_build();
    assert_eq!(second.unwrap_err(), ContractError::TooMany { max: 1 });
}

#[test]
fn a_home_whose_engine_is_closed_gives_up_its_office() {
    let (_folder, [(home, _), (_from, from), (node, to)]) = cluster();
    let ((_observer, mut stream), (_exposer, sink)) = (observe(&to), expose(&from));
    let _closing = home.engine().close(Duration::ZERO);
    sink.publish(state(1)).unwrap();
    assert_eq!(wait(&mut stream).unwrap().version.term, 2);
    drop(node);
    assert_eq!(wait(&mut stream).unwrap().freshness.reason(), Some(StaleReason::HomeLost));
}
