//! One exposer at a time, and which one.

use std::thread;

use futures_util::StreamExt;
use mainspring::object::*;

use super::support::*;

#[test]
fn two_expose_contracts_in_one_process() {
    let exchange = Exchange::new();
    let [mut small, mut large] =
        [1, 2].map(|it| exchange.object_expose_contract(OBJECT).with_capacity(it).build());
    let _observer = observe(&exchange);
    let sink = ready(&mut large).unwrap();
    assert!(ready(&mut small).is_none());
    drop(large);
    assert!(sink.has_ended() && ready(&mut small).is_some());
}

#[test]
fn exposer_drops_the_sink_and_keeps_the_contract() {
    let (exchange, mut pass) = with_time();
    let (_observer, (mut first, sink)) = (observe(&exchange), expose(&exchange));
    first.set_capacity(10);
    drop(sink);
    pass(99);
    assert!(ready(&mut first).is_none());
    pass(1);
    let mut second = exchange.object_expose_contract(OBJECT).build();
    drop(ready(&mut first).unwrap());
    let sink = ready(&mut second).unwrap();
    pass(1000);
    assert!(ready(&mut first).is_none());
    drop(sink);
    assert!(ready(&mut first).is_some());
}

#[test]
fn exposers_task_panics() {
    let exchange = Exchange::new();
    let ((_observer, mut stream), exposer) = (observe(&exchange), expose(&exchange));
    let failing = thread::spawn(move || {
        let (_contract, sink) = exposer;
        sink.publish(state(1)).unwrap();
        std::panic::resume_unwind(Box::new(()));
    });
    assert!(failing.join().is_err());
    assert_eq!(ready(&mut stream).unwrap().freshness.reason(), Some(StaleReason::ExposerLost));
    let (_contract, sink) = expose(&exchange);
    sink.publish(state(2)).unwrap();
    assert!(ready(&mut stream).unwrap().freshness.is_live());
}

#[test]
fn publish_from_a_fenced_sink() {
    let exchange = Exchange::new();
    let ((_observer, mut stream), (first, old)) = (observe(&exchange), expose(&exchange));
    first.set_capacity(0);
    let (_second, new) = expose(&exchange);
    old.publish(state(1)).unwrap();
    assert_eq!(number(&ready(&mut stream).unwrap()), 1);
    new.publish(state(2)).unwrap();
    assert_eq!(
        old.publish(state(3)),
        Err(SinkError { state: state(3), reason: SinkReason::Deposed })
    );
    drop(old);
    let last = ready(&mut stream).unwrap();
    assert_eq!((number(&last), last.freshness, stream.skipped()), (2, Freshness::Live, 0));
}

#[test]
fn a_successor_without_a_state_loses_its_turn_to_another_one() {
    let (exchange, mut pass) = with_time();
    let (_observer, (_first, old)) = (observe(&exchange), expose(&exchange));
    let larger = || exchange.object_expose_contract(OBJECT).with_capacity(2).build();
    let (mut second, mut third) = (larger(), larger());
    let late = ready(&mut second).unwrap();
    pass(4999);
    assert!(!late.has_ended());
    pass(1);
    assert!(late.has_ended() && old.publish(state(1)).is_ok() && ready(&mut second).is_none());

    // No further contract can take its place, so it keeps its sink until it gives up its capacity.
    let slow = ready(&mut third).unwrap();
    pass(3_600_000);
    assert!(!slow.has_ended());
    third.set_capacity(0);
    assert!(slow.has_ended() && !old.has_ended());
}

#[test]
fn a_successor_that_needs_a_minute_takes_over() {
    for (successors, seconds_max) in [(1, 60), (2, 135), (7, 135)] {
        let (exchange, mut pass) = with_time();
        let (_observer, (leaving, old)) = (observe(&exchange), expose(&exchange));
        let slow = (0..successors).map(|_| exchange.tag_expose_contract("tag").build());
        let (mut slow, mut working): (Vec<_>, Vec<_>) = (slow.collect(), Vec::new());
        leaving.set_capacity(0);
        for second in 0..=seconds_max {
            working.extend(slow.iter_mut().filter_map(ready).map(|sink| (sink, second + 60)));
            let done = working.iter().filter(|(sink, end)| *end == second && !sink.has_ended());
            done.for_each(|(sink, _)| sink.publish(state(1)).unwrap());
            pass(1000);
        }
        assert!(old.has_ended(), "with {successors} successors");
    }
}

/// Each exposer is elected in its turn. It goes, or it resigns and stays.
#[test]
fn twenty_thousand_exposers_of_one_object_are_elected_in_the_order_of_their_capacities() {
    const EXPOSERS: u32 = 20_000;
    for (is_for_tag, resigns) in [(false, false), (false, true), (true, false)] {
        let exchange = with_time().0;
        let expose = |capacity| match is_for_tag {
            true => exchange.tag_expose_contract("tag").with_capacity(capacity).build().boxed(),
            false => {
                exchange.object_expose_contract(OBJECT).with_capacity(capacity).build().boxed()
            }
        };
        let _observer = observe(&exchange);
        let exposers: Vec<_> = (1..=EXPOSERS).rev().map(expose).collect();
        let mut resigned = Vec::new();
        for mut exposer in exposers {
            ready(&mut exposer).unwrap().publish(state(1)).unwrap();
            resigned.extend(resigns.then_some(exposer));
        }
    }
}

#[test]
fn twenty_thousand_exposers_without_a_capacity_hide_no_exposer_of_another_node() {
    let mut sites = super::sites::Sites::new(2);
    let _observer = observe(&sites.nodes[0]);
    let idle = || sites.nodes[0].object_expose_contract(OBJECT).with_capacity(0).build();
    let mut idle: Vec<_> = std::iter::repeat_with(idle).take(20_000).collect();
    drop(sites.expose(1, OBJECT));
    sites.settle();
    assert!(idle.iter_mut().all(|contract| ready(contract).is_none()));
    idle[10_000].set_capacity(1);
    assert!(ready(&mut idle[10_000]).is_some());
}

/// Each exposer writes the number of its round until it is refused, on a thread beside its successor.
#[test]
fn no_reader_sees_two_exposers_or_a_gap_in_ten_thousand_planned_changes() {
    const ROUNDS: u64 = 10_000;
    let exchange = Exchange::new();
    let readers = [(); 2].map(|()| {
        let (contract, mut stream) = observe(&exchange);
        thread::spawn(move || {
            let mut last = state(0);
            while number(&last) < ROUNDS {
                let next = wait(&mut stream).unwrap();
                assert!(
                    next.freshness.is_live()
                        && next.version > last.version
                        && number(&next) >= number(&last)
                );
                last = next;
            }
            drop(contract);
        })
    });
    let (elected, sinks) = std::sync::mpsc::sync_channel::<(ObjectStateSink, u64)>(64);
    let writer = thread::spawn(move || {
        for (sink, round) in sinks {
            while sink.publish(state(round)).is_ok() {}
        }
    });
    let mut _exposer = None;
    for round in 1..=ROUNDS {
        let (contract, sink) = expose(&exchange);
        sink.publish(state(round)).unwrap();
        elected.send((sink, round)).unwrap();
        contract.set_capacity(0);
        _exposer = Some(contract);
    }
    drop(elected);
    readers.into_iter().chain([writer]).for_each(|thread| thread.join().unwrap());
}

fn observe_many(exchange: &Exchange, objects: u32) -> Vec<ObjectObserveContract> {
    (0..objects).map(|it| exchange.object_observe_contract((["tag"], it)).build()).collect()
}

fn take_over(contract: &mut TagExposeContract) -> Vec<ObjectStateSink> {
    all_ready(contract).into_iter().inspect(|sink| sink.publish(state(0)).unwrap()).collect()
}

#[test]
fn objects_are_shared_by_capacity() {
    let (exchange, mut pass) = with_time();
    let mut observers = observe_many(&exchange, 40);
    let mut small = exchange.tag_expose_contract("tag").build();
    let mut few = take_over(&mut small);
    let mut large = exchange.tag_expose_contract("tag").with_capacity(3).build();
    let many = take_over(&mut large);
    few.retain(|sink| !sink.has_ended());
    assert_eq!((few.len(), many.len()), (10, 30));
    observers.truncate(28); // all of them with the large one
    pass(100);
    exchange.rebalance();
    assert_eq!(take_over(&mut small).len(), 7);
}

/// More objects than one slice of a round.
#[test]
fn load_evens_out_without_a_call() {
    let (exchange, mut pass) = with_time();
    let mut exposers = [(); 2].map(|()| exchange.tag_expose_contract("tag").build());
    let mut observers: Vec<_> = observe_many(&exchange, 5000).into_iter().map(Some).collect();
    let [first, mut second] = exposers.each_mut().map(take_over);
    for _ in 0..50 {
        pass(100);
    }
    for sink in &first {
        observers[sink.descriptor().json().as_u64().unwrap() as usize] = None;
    }
    for _ in 0..15 {
        pass(100);
    }
    let moved = take_over(&mut exposers[0]);
    second.retain(|sink| !sink.has_ended());
    assert_eq!((moved.len(), second.len()), (1250, 1250));

    for _ in 0..50 {
        pass(100);
    }
    assert!(exposers.iter_mut().all(|exposer| ready(exposer).is_none()));
}

#[test]
fn objects_beyond_a_limit_wait() {
    let (exchange, mut pass) = with_time();
    let mut observers = observe_many(&exchange, 10);
    let mut exposer = exchange.tag_expose_contract("tag").with_limit(3).build();
    let first = take_over(&mut exposer);
    drop(observers.remove(0));
    pass(100);
    let second = take_over(&mut exposer);
    exposer.set_limit(5);
    assert_eq!([first.len(), second.len(), take_over(&mut exposer).len()], [3, 1, 2]);
}

#[test]
fn a_hundred_thousand_objects_re_elected_at_once() {
    let exchange = Exchange::new();
    let lost = exchange.tag_expose_contract("tag").with_capacity(u32::MAX).build();
    let mut standby = exchange.tag_expose_contract("tag").build();
    let _observers = observe_many(&exchange, 100_000);
    assert!(ready(&mut standby).is_none());
    drop(lost);
    let sinks = all_ready(&mut standby);
    assert_eq!(sinks.len(), 100_000);
    drop(standby);
}

#[test]
fn objects_that_wait_for_a_limit_take_turns() {
    let (exchange, mut pass) = with_time();
    let mut exposer = exchange.tag_expose_contract("tag").with_limit(1).build();
    let _observers = observe_many(&exchange, 20);
    for _ in 0..20 {
        let _sink = take_over(&mut exposer);
        pass(50);
    }
    assert!(exchange.snapshot().objects.iter().all(|object| object.state.is_some()));
}

#[test]
fn an_exposer_without_capacity_hands_over_when_another_comes_below_its_limit() {
    let (exchange, mut pass) = with_time();
    let mut other = exchange.tag_expose_contract("tag").with_limit(1).build();
    let first = observe_many(&exchange, 1);
    let (_observer, (leaving, sink)) = (observe(&exchange), expose(&exchange));
    leaving.set_capacity(0);
    drop(first);
    pass(100);
    assert!(take_over(&mut other).len() == 1 && sink.has_ended());
}
