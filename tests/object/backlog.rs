//! A contract for a tag gets the last state of an object that lived briefly, or says that it has not.

use mainspring::object::*;

use super::sites::Sites;
use super::support::*;

/// An object comes, gets one state, and goes.
fn report(exchange: &Exchange, object: u64, state: ObjectState) {
    let mut contract = exchange.object_expose_contract((["tag"], object)).build();
    ready(&mut contract).unwrap().publish(state).unwrap();
}

fn report_from(sites: &mut Sites, place: usize, object: u64, state: ObjectState) {
    sites.expose(place, (["tag"], object)).1.publish(state).unwrap();
}

/// The last state of each stream that the contract has now.
fn last_states(observer: &mut TagObserveContract) -> Vec<ObjectState> {
    all_ready(observer).iter_mut().filter_map(|stream| all_ready(stream).pop()).collect()
}

fn numbers(observer: &mut TagObserveContract) -> Vec<u64> {
    last_states(observer).iter().map(number).collect()
}

#[test]
fn objects_that_end_between_two_polls_come_in_order() {
    let exchange = Exchange::new();
    let mut observer = exchange.tag_observe_contract("tag").build();
    [1, 2, 1].into_iter().zip(1..).for_each(|(object, it)| report(&exchange, object, state(it)));
    drop(exchange.object_observe_contract((["tag"], "without a state")).build());
    let mut living = exchange.object_expose_contract((["tag"], 1)).build();
    let sink = ready(&mut living).unwrap();
    sink.publish(state(4)).unwrap();

    let mut streams = all_ready(&mut observer);
    let read = streams.iter_mut().map(|it| (number(&ready(it).unwrap()), has_ended(it)));
    assert_eq!(read.collect::<Vec<_>>(), [(1, true), (2, true), (3, true), (4, false)]);
    assert_eq!((observer.missed(), exchange.snapshot().objects.len()), (0, 1));
}

#[test]
fn an_observer_that_does_not_poll_keeps_the_newest_objects_and_counts_the_others() {
    let exchange = Exchange::new();
    let mut observer = exchange.tag_observe_contract("tag").build();
    (0..10_007).for_each(|it| report(&exchange, it, state(it)));
    assert_eq!(numbers(&mut observer), Vec::from_iter(7..10_007));
    assert_eq!(observer.missed(), 7);

    let large = ObjectState::new(vec![0; 16 << 20].into());
    (0..6).for_each(|it| report(&exchange, it, large.clone()));
    assert_eq!((last_states(&mut observer).len(), observer.missed()), (4, 9));
    report(&exchange, 0, large.clone());
    drop(observer);
    assert_eq!(std::sync::Arc::strong_count(&large.data), 1);
}

#[test]
fn brief_objects_reach_other_nodes() {
    for (from, to) in [(0, 1), (1, 0), (1, 2)] {
        let mut sites = Sites::new(3);
        let mut observer = sites.nodes[to].tag_observe_contract("tag").build();
        sites.settle();
        (0..20).for_each(|it| report_from(&mut sites, from, it, state(it)));
        sites.settle();
        assert_eq!(numbers(&mut observer), Vec::from_iter(0..20), "from {from} to {to}");
        assert!(sites.nodes.iter().all(|node| node.snapshot().objects.is_empty()));
    }
}

#[test]
fn the_newest_of_several_brief_lives_arrives() {
    let mut sites = Sites::new(2);
    let mut observer = sites.nodes[1].tag_observe_contract("tag").build();
    sites.settle();
    (1..=5).for_each(|it| report(&sites.nodes[0], 0, state(it)));
    let _next_life = sites.nodes[0].object_observe_contract((["tag"], 0)).build();
    sites.settle();
    assert_eq!(numbers(&mut observer), [5]);
}

#[test]
fn two_contracts_of_a_node_get_an_ended_object_once_and_in_order() {
    const SHARED: u64 = 100;
    let mut sites = Sites::new(2);
    let mut observers =
        ["tag", "other"].map(|tag| sites.nodes[1].tag_observe_contract(tag).build());
    sites.settle();
    // Long names fill the batches, so the contract for the first tag falls behind.
    let publish = |tags: &[&str], name: String, value| {
        let object = ObjectDescriptor::new(tags.iter().copied(), name).unwrap();
        let mut contract = sites.nodes[0].object_expose_contract(object).build();
        ready(&mut contract).unwrap().publish(state(value)).unwrap();
    };
    for life in 0..2 {
        (0..200).for_each(|it| publish(&["tag"], format!("{life}{it:01000}"), 0));
        publish(&["tag", "other"], "shared".to_owned(), SHARED + life);
    }
    sites.settle();

    let [mut slow, fast] = observers.each_mut().map(numbers);
    assert_eq!(slow.extract_if(.., |it| *it == 0).count(), 400);
    assert_eq!([slow, fast], [[SHARED + 1]; 2]);
}

#[test]
fn a_last_state_that_is_lost_in_a_break_comes_again() {
    let mut sites = Sites::new(2);
    let mut observer = sites.nodes[1].tag_observe_contract("tag").build();
    sites.settle();
    sites.stopped.insert(1);
    report_from(&mut sites, 0, 1, state(1));
    sites.settle();
    sites.disconnect(0, 1);
    report_from(&mut sites, 0, 2, state(2));
    sites.stopped.clear();
    sites.heal();
    sites.settle();
    assert_eq!((numbers(&mut observer), observer.gaps()), (vec![1, 2], 0));
}

#[test]
fn what_waits_for_a_stopped_node_is_bounded_and_the_rest_is_counted() {
    let mut sites = Sites::new(2);
    let mut observer = sites.nodes[1].tag_observe_contract("tag").build();
    sites.settle();
    sites.stopped.insert(1);
    let large = ObjectState::new(vec![0; 16 << 20].into());
    (0..30).for_each(|it| report_from(&mut sites, 0, it, large.clone()));

    sites.stopped.clear();
    let mut streams = Vec::new();
    while sites.carry(0, 1) | sites.carry(1, 0) | sites.carry(0, 1) {
        streams.extend(all_ready(&mut observer));
    }
    let received = streams.iter().filter(|stream| stream.current().is_some()).count();
    assert!((8..=10).contains(&received), "{received}");
    assert_eq!(observer.missed(), 30 - received as u64);
}

#[test]
fn a_last_state_waits_at_a_new_home_for_an_observer_that_attaches_later() {
    let mut sites = Sites::new(4);
    let mut observer = sites.nodes[3].tag_observe_contract("tag").build();
    let (exposer, sink) = sites.expose(2, OBJECT);
    sites.split(&[0]);
    sink.publish(state(1)).unwrap();
    drop(exposer);
    sites.carry(3, 1);
    sites.stopped.insert(3);
    sites.run(1000);
    sites.stopped.clear();
    sites.run(1000);
    assert_eq!(numbers(&mut observer), [1]);
}

#[test]
fn a_time_without_a_home_is_a_gap_unless_the_home_has_left_in_order() {
    let mut sites = Sites::new(5);
    let observer = sites.nodes[4].tag_observe_contract("tag").build();
    sites.sites[0].leave();
    sites.run(1000);
    sites.stopped.insert(0);
    assert_eq!(observer.gaps(), 0);

    // The home gives the observer's node up.
    sites.disconnect(1, 4);
    sites.sites[1].remove(4);
    sites.link(1, 4);
    sites.run(1000);
    assert_eq!(observer.gaps(), 1);

    sites.split(&[1]);
    sites.run(1000);
    assert_eq!(observer.gaps(), 2);
}

#[test]
fn a_short_break_before_the_first_object_is_no_gap() {
    let mut sites = Sites::new(2);
    let mut observer = sites.nodes[1].tag_observe_contract("tag").build();
    sites.settle();
    sites.disconnect(0, 1);
    report(&sites.nodes[0], 1, state(1));
    sites.heal();
    sites.settle();
    assert_eq!((numbers(&mut observer), observer.gaps()), (vec![1], 0));
}
