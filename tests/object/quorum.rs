//! With a quorum, one side of a partition has exposers at most. `tests/tools/simulator` tries random faults.

use std::task::Waker;
use std::time::{Duration, Instant};

use mainspring::Engine;
use mainspring::node::Node;
use mainspring::object::*;

use super::sites::Sites;
use super::support::*;

const LEASE: Duration = Duration::from_secs(3);

/// The nodes 0, 1 and 2 vote.
fn sites(nodes: usize) -> Sites {
    Sites::of(vec![Exchange::builder().quorum(["0", "1", "2"], LEASE); nodes])
}

/// Returns the sink of a standby. The sink before it must have ended by then.
fn take_over(
    sites: &mut Sites,
    old: &ObjectStateSink,
    standby: &mut ObjectExposeContract,
) -> ObjectStateSink {
    for _ in 0..100 {
        if let Some(sink) = ready(standby) {
            assert_eq!(old.publish(state(0)).unwrap_err().reason, SinkReason::NoQuorum);
            return sink;
        }
        sites.run(50);
    }
    panic!("the standby was not elected");
}

#[test]
fn the_minority_stops_before_the_majority_elects() {
    // The exposer is cut off: as the home, with its home, and from its home.
    for (place, side) in [(0, &[0][..]), (3, &[0, 3, 4, 5]), (3, &[3])] {
        let mut sites = sites(6);
        sites.run(3000);
        let [(_near, near), (_far, far)] = [place, 1].map(|it| observe(&sites.nodes[it]));
        let (_exposer, sink) = sites.expose(place, OBJECT);
        sink.publish(state(1)).unwrap();
        let mut standby = sites.nodes[2].object_expose_contract(OBJECT).build();
        // Two voters are enough. The next home has no permit of its own to wait for.
        sites.disconnect(0, 1);
        sites.run(10_000);
        assert!(!sink.has_ended());

        sites.give_up(side);
        let new = take_over(&mut sites, &sink, &mut standby);
        new.publish(state(2)).unwrap();
        sites.split(side);
        sites.run(5000);
        assert_eq!(near.current().unwrap().freshness.reason(), Some(StaleReason::NoQuorum));

        // The majority of the voters wins, also against more nodes.
        sites.heal();
        sites.run(1000);
        for state in [near, far].map(|stream| stream.current().unwrap()) {
            assert!(number(&state) == 2 && state.freshness.is_live() && !new.has_ended());
        }
    }
}

#[test]
fn an_object_that_loses_its_observers_waits_for_the_permit_of_its_exposer() {
    let mut sites = sites(4);
    sites.run(3000);
    let observer = observe(&sites.nodes[0]);
    let (_exposer, sink) = sites.expose(3, OBJECT);
    sites.cut_off(&[3]);
    drop(observer);
    sites.run(200);
    let _observer = observe(&sites.nodes[0]);
    let mut standby = sites.nodes[0].object_expose_contract(OBJECT).build();
    drop(take_over(&mut sites, &sink, &mut standby));
}

#[test]
fn a_voter_that_starts_waits_for_the_time_of_a_lease() {
    let mut sites = sites(3);
    let _observer = observe(&sites.nodes[0]);
    let mut exposer = sites.nodes[0].object_expose_contract(OBJECT).build();
    sites.run(1900);
    assert!(ready(&mut exposer).is_none());
    sites.run(700);
    assert!(ready(&mut exposer).is_some());
}

#[test]
fn a_node_with_other_voters_or_without_a_quorum_is_refused() {
    let with = |voters: [&str; 2], lease| Exchange::builder().quorum(voters, lease);
    for (other, is_refused) in [
        (with(["b", "a"], LEASE), false),
        (with(["a", "c"], LEASE), true),
        (with(["a", "b"], 2 * LEASE), true),
        (Exchange::builder(), true),
    ] {
        let [mut one, mut other] = [with(["a", "b"], LEASE), other].map(|builder| {
            let (_, mut site) = builder.simulated(1, "a", Instant::now());
            site.connect(0, 2, "b", Waker::noop());
            site
        });
        let refusal = one.handle_stream(0, &other.transmit(0).unwrap().stream).err();
        assert_eq!(refusal, is_refused.then_some(Violation::OtherQuorum { has_home: false }));
    }
}

#[test]
fn the_sink_of_a_real_node_ends_when_its_majority_has_gone() {
    let folder = tempfile::tempdir().unwrap();
    let [(_node, exchange), voter] = ["a", "b"].map(|name| {
        let node =
            Node::builder().state_dir(folder.path()).name(name).start(&Engine::new()).unwrap();
        let exchange = Exchange::builder().quorum(["a", "b", "c"], LEASE / 2).of(&node).unwrap();
        (node, exchange)
    });
    let (_observer, (_exposer, mut sink)) = (observe(&exchange), expose(&exchange));
    drop(voter);
    assert_eq!(wait(&mut futures_util::StreamExt::skip(&mut sink, 1)), None);
    assert_eq!(sink.publish(state(1)).unwrap_err().reason, SinkReason::NoQuorum);
}
